package hotrestart

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// systemNotifySocket is where the system instance of systemd receives notifications.
const systemNotifySocket = "/run/systemd/notify"

// StoreSocketsOf does what Keeper.Store does on behalf of the main process of a service, for versions
// of pingd that cannot. It stores the listening TCP sockets of that process that are bound to one of
// the addresses, and returns their number. It needs root and Linux 5.6.
func StoreSocketsOf(pid int, addrs []string) (stored int, err error) {
	entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		return 0, fmt.Errorf("list the sockets of process %d: %w", pid, err)
	}
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return 0, fmt.Errorf("open process %d: %w", pid, err)
	}
	defer unix.Close(process)
	// systemd finds the service by the sender of a message. Root may name another sender, as with
	// the flag --pid of systemd-notify(1).
	sender := unix.UnixCredentials(&unix.Ucred{Pid: int32(pid)})
	for _, entry := range entries {
		number, _ := strconv.Atoi(entry.Name()) // always a number
		if target, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", pid, number)); !strings.HasPrefix(target, "socket:") {
			continue
		}
		fd, err := unix.PidfdGetfd(process, number, 0)
		if errors.Is(err, unix.EBADF) {
			continue // closed meanwhile
		}
		if err != nil {
			return stored, fmt.Errorf("copy a socket of process %d: %w", pid, err)
		}
		if listensOnAny(fd, addrs) {
			err = storeFD(systemNotifySocket, fd, sender)
			if err == nil {
				stored++
			}
		}
		if err := errors.Join(err, unix.Close(fd)); err != nil {
			return stored, err
		}
	}
	return stored, nil
}

// listensOnAny reports whether a descriptor is a TCP listener on one of the addresses.
func listensOnAny(fd int, addrs []string) bool {
	if listens, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ACCEPTCONN); err != nil || listens == 0 {
		return false
	}
	var bound net.TCPAddr
	switch name, _ := unix.Getsockname(fd); name := name.(type) {
	case *unix.SockaddrInet4:
		bound = net.TCPAddr{IP: name.Addr[:], Port: name.Port}
	case *unix.SockaddrInet6:
		bound = net.TCPAddr{IP: name.Addr[:], Port: name.Port}
	default:
		return false
	}
	return slices.ContainsFunc(addrs, func(addr string) bool {
		want, err := net.ResolveTCPAddr("tcp", addr)
		return err == nil && want.Port == bound.Port && sameHost(want.IP, bound.IP)
	})
}
