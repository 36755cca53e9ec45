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
	name string // of its program
	data string // data directory of a pingd that runs a store

	service string // systemd's name for it; empty: started by hand
}

// ofService finds the name of a system's service in the control groups of a process.
var ofService = regexp.MustCompile(`(?m):/system\.slice/([^/]+)\.service$`)

// ownersOf returns the processes that listen on the given ports, as far as this user may know. The sockets of
// other users' processes are hidden, but a port of a user who runs one pingd is taken for that one's. proc is /proc; where there is none, the result is empty.
func ownersOf(proc string, ports []int) map[int]portOwner {
	sockets := map[string]int{} // ports by the link of a descriptor
	users := map[int]string{}   // who has each port
	hidden := map[string][]portOwner{}
	for _, table := range []string{"net/tcp", "net/tcp6"} {
		text, _ := os.ReadFile(filepath.Join(proc, table))
		for line := range bytes.Lines(text) {
			port, inode, uid, ok := listening(string(line))
			for _, p := range ports {
				if ok && p == port {
					sockets["socket:["+inode+"]"], users[port] = port, uid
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
		files, secret := os.ReadDir(filepath.Join(dir, "fd"))
		for _, f := range files {
			target, _ := os.Readlink(filepath.Join(dir, "fd", f.Name()))
			if port, ok := sockets[target]; ok {
				held = append(held, port)
			}
			if filepath.Base(target) == "stable.db" {
				owner.data = filepath.Dir(target)
			}
		}
		if held == nil && secret == nil {
			continue
		}
		owner.pid, _ = strconv.Atoi(filepath.Base(dir))
		name, _ := os.ReadFile(filepath.Join(dir, "comm"))
		owner.name = strings.TrimSpace(string(name))
		groups, _ := os.ReadFile(filepath.Join(dir, "cgroup"))
		if s := ofService.FindSubmatch(groups); s != nil {
			owner.service = string(s[1])
		}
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

// listening reads a line of /proc/net/tcp; ok is false for sockets that do not listen.
func listening(line string) (port int, inode, uid string, ok bool) {
	f := strings.Fields(line)
	const listens = "0A"
	if len(f) < 10 || f[3] != listens {
		return 0, "", "", false
	}
	_, hex, _ := strings.Cut(f[1], ":")
	n, err := strconv.ParseUint(hex, 16, 16)
	return int(n), f[9], f[7], err == nil
}
