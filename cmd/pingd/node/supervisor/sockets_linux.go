package supervisor

import (
	"bufio"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// States of a socket in /proc/net/tcp.
const (
	tcpEstablished = "01"
	tcpListen      = "0A"
)

// eachSocket calls f with the local port, the state and the inode of each TCP socket. It
// returns false if the kernel does not list them.
func eachSocket(f func(port int, state, inode string)) bool {
	found := false
	for _, name := range []string{"/proc/self/net/tcp", "/proc/self/net/tcp6"} {
		file, err := os.Open(name)
		if err != nil {
			continue // no IPv6
		}
		found = true
		for lines := bufio.NewScanner(file); lines.Scan(); {
			const localAddrField, stateField, inodeField = 1, 3, 9
			fields := strings.Fields(lines.Text())
			if len(fields) <= inodeField {
				continue
			}
			_, hex, _ := strings.Cut(fields[localAddrField], ":")
			if port, err := strconv.ParseUint(hex, 16, 16); err == nil { // fails for the heading
				f(int(port), fields[stateField], fields[inodeField])
			}
		}
		_ = file.Close()
	}
	return found
}

// countConnections returns the number of established connections to a local port, and whether it
// could be determined.
func countConnections(port int) (n int, known bool) {
	known = eachSocket(func(p int, state, _ string) {
		if p == port && state == tcpEstablished {
			n++
		}
	})
	return n, known
}

// listeningPorts returns the ports that the processes of a process group listen on.
func listeningPorts(group int) []int {
	inodes := map[string]bool{}
	processes, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, stat := range processes {
		text, err := os.ReadFile(stat)
		if err != nil {
			continue // it has exited
		}
		// The name in parentheses is followed by the state, the parent and the process group.
		rest := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
		if len(rest) < 3 || rest[2] != strconv.Itoa(group) {
			continue
		}
		files, _ := filepath.Glob(filepath.Join(filepath.Dir(stat), "fd", "*"))
		for _, f := range files {
			if target, err := os.Readlink(f); err == nil && strings.HasPrefix(target, "socket:[") {
				inodes[strings.Trim(target, "socket:[]")] = true
			}
		}
	}
	var ports []int
	eachSocket(func(port int, state, inode string) {
		if state == tcpListen && inodes[inode] && !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	})
	return ports
}
