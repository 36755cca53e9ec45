package node

import (
	"bytes"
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

// findPortOwners returns the processes that listen on the given ports, for use in error messages.
// proc is the mount point of /proc; without it the result is empty.
//
// The file descriptors of other users' processes cannot be read, but the user who owns a socket is
// known. If that user runs exactly one pingd process, that process is assumed to own the port.
func findPortOwners(proc string, ports []int) map[int]portOwner {
	sockets := map[string]int{}        // port by the target of a link in /proc/PID/fd
	users := map[int]string{}          // user ID by port
	hidden := map[string][]portOwner{} // pingd processes with unreadable descriptors, by user ID
	for _, table := range []string{"net/tcp", "net/tcp6"} {
		text, _ := os.ReadFile(filepath.Join(proc, table))
		for line := range bytes.Lines(text) {
			port, inode, uid, ok := parseListeningSocket(string(line))
			for _, p := range ports {
				if ok && p == port {
					sockets["socket:["+inode+"]"] = port
					users[port] = uid
				}
			}
		}
	}
	owners := map[int]portOwner{}
	if len(sockets) == 0 {
		return owners
	}
	dirs, _ := filepath.Glob(filepath.Join(proc, "[0-9]*"))
	for _, dir := range dirs {
		owner := portOwner{}
		var held []int
		files, readErr := os.ReadDir(filepath.Join(dir, "fd"))
		for _, f := range files {
			target, _ := os.Readlink(filepath.Join(dir, "fd", f.Name()))
			if port, ok := sockets[target]; ok {
				held = append(held, port)
			}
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
		for _, port := range held {
			owners[port] = owner
		}
	}
	for port, uid := range users {
		if _, known := owners[port]; !known && len(hidden[uid]) == 1 {
			owners[port] = hidden[uid][0]
		}
	}
	return owners
}

// parseListeningSocket parses a line of /proc/net/tcp. ok is false unless the socket is listening.
func parseListeningSocket(line string) (port int, inode, uid string, ok bool) {
	const (
		localAddrField = 1
		stateField     = 3
		uidField       = 7
		inodeField     = 9
		stateListen    = "0A"
	)
	f := strings.Fields(line)
	if len(f) <= inodeField || f[stateField] != stateListen {
		return 0, "", "", false
	}
	_, hex, _ := strings.Cut(f[localAddrField], ":")
	n, err := strconv.ParseUint(hex, 16, 16)
	return int(n), f[inodeField], f[uidField], err == nil
}
