package node

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
)

// portOwner is a process that listens on a port of this machine.
type portOwner struct {
	pid  int
	name string // the name of its program
	data string // the data directory, if it is a pingd that runs a store

	service string // its systemd service, or empty if it was started by hand
}

// systemdServicePattern finds the name of a systemd service in /proc/PID/cgroup.
var systemdServicePattern = regexp.MustCompile(`(?m):/system\.slice/([^/]+)\.service$`)

// findPortOwners returns the processes that keep the given addresses from being bound, for use in
// error messages. proc is the mount point of /proc; without it the result is empty.
//
// The file descriptors of other users' processes cannot be read, but the user who owns a socket is
// known. If that user runs exactly one pingd process, that process is assumed to own the port.
func findPortOwners(proc string, addrs []netip.AddrPort) map[netip.AddrPort]portOwner {
	sockets := map[string][]netip.AddrPort{} // the addresses that a socket blocks, by the target of its link in /proc/PID/fd
	users := map[netip.AddrPort]string{}     // user ID by address
	hidden := map[string][]portOwner{}       // pingd processes with unreadable descriptors, by user ID
	for _, table := range []string{"net/tcp", "net/tcp6"} {
		text, _ := os.ReadFile(filepath.Join(proc, table))
		for line := range bytes.Lines(text) {
			bound, inode, uid, ok := parseListeningSocket(string(line))
			for _, addr := range addrs {
				if ok && addressesConflict(bound, addr) {
					link := "socket:[" + inode + "]"
					sockets[link] = append(sockets[link], addr)
					users[addr] = uid
				}
			}
		}
	}
	owners := map[netip.AddrPort]portOwner{}
	if len(sockets) == 0 {
		return owners
	}
	dirs, _ := filepath.Glob(filepath.Join(proc, "[0-9]*"))
	for _, dir := range dirs {
		owner := portOwner{}
		var held []netip.AddrPort
		files, readErr := os.ReadDir(filepath.Join(dir, "fd"))
		for _, f := range files {
			target, _ := os.Readlink(filepath.Join(dir, "fd", f.Name()))
			held = append(held, sockets[target]...)
			if filepath.Base(target) == "stable.db" { // a store keeps this file open in its data directory
				owner.data = filepath.Dir(target)
			}
		}
		if held == nil && readErr == nil {
			continue
		}
		owner.pid, _ = strconv.Atoi(filepath.Base(dir))
		name, _ := os.ReadFile(filepath.Join(dir, "comm"))
		owner.name = strings.TrimSpace(string(name))
		groups, _ := os.ReadFile(filepath.Join(dir, "cgroup"))
		if s := systemdServicePattern.FindSubmatch(groups); s != nil {
			owner.service = string(s[1])
		}
		// At this point, a process that holds no port is a process whose descriptors could not be
		// read.
		if info, err := os.Stat(dir); held == nil && err == nil && owner.name == "pingd" {
			if stat, ok := info.Sys().(*syscall.Stat_t); ok {
				uid := strconv.FormatUint(uint64(stat.Uid), 10)
				hidden[uid] = append(hidden[uid], owner)
			}
		}
		for _, addr := range held {
			owners[addr] = owner
		}
	}
	for addr, uid := range users {
		if _, known := owners[addr]; !known && len(hidden[uid]) == 1 {
			owners[addr] = hidden[uid][0]
		}
	}
	return owners
}

// addressesConflict reports whether an existing listener on the address bound prevents a new listener on
// the address wanted. A wildcard in wanted covers both IPv4 and IPv6, as it does in net.Listen.
func addressesConflict(bound, wanted netip.AddrPort) bool {
	switch {
	case bound.Port() != wanted.Port():
		return false
	case wanted.Addr().IsUnspecified(), bound.Addr() == netip.IPv6Unspecified():
		return true
	case bound.Addr() == netip.IPv4Unspecified():
		return wanted.Addr().Is4()
	default:
		return bound.Addr() == wanted.Addr()
	}
}

// parseListeningSocket parses a line of /proc/net/tcp. ok is false unless the socket is listening.
func parseListeningSocket(line string) (bound netip.AddrPort, inode, uid string, ok bool) {
	const (
		localAddrField = 1
		stateField     = 3
		uidField       = 7
		inodeField     = 9
		stateListen    = "0A"
	)
	f := strings.Fields(line)
	if len(f) <= inodeField || f[stateField] != stateListen {
		return netip.AddrPort{}, "", "", false
	}
	bound, ok = parseSocketAddress(f[localAddrField])
	return bound, f[inodeField], f[uidField], ok
}

// parseSocketAddress parses a hexadecimal address such as 0100007F:1F90. The kernel prints the IP
// address as 32-bit words in the machine's byte order.
func parseSocketAddress(text string) (netip.AddrPort, bool) {
	ipText, portText, _ := strings.Cut(text, ":")
	ip, ipErr := hex.DecodeString(ipText)
	port, portErr := strconv.ParseUint(portText, 16, 16)
	for word := ip; len(word) >= 4; word = word[4:] {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	addr, ok := netip.AddrFromSlice(ip)
	return netip.AddrPortFrom(addr.Unmap(), uint16(port)), ok && ipErr == nil && portErr == nil
}
