package hotrestart

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// storedName is the name of all of pingd's sockets in the file descriptor store. The unit removes them
// by this name when a start fails.
const storedName = "listener"

// firstPassedFD is the first descriptor that systemd passes, see sd_listen_fds(3).
const firstPassedFD = 3

// Stored holds the sockets that systemd has kept during a restart. A nil Stored has none.
//
// A service has one process at a time, so the sockets cannot go directly from the old process to the new
// one. Instead the old process puts them into systemd's file descriptor store when the restart begins
// (Keeper.Store), and the new process takes them out when it starts (TakeStored). In between, the kernel
// queues new connections.
//
// The store is empty at all other times. If it held the sockets permanently, a process that keeps
// crashing would leave ports that accept connections and never respond. Instead, a crash or a stop
// closes the ports, and clients and load balancers switch to another machine at once.
type Stored struct {
	listeners []net.Listener
	packets   []*net.UDPConn
	addrs     []string // of all listeners, including those that were taken
}

// TakeStored returns the sockets that systemd has passed to this process, or nil, and removes them from
// the store. Call it before the process starts another program.
func TakeStored() (*Stored, error) {
	pid, _ := strconv.Atoi(os.Getenv("LISTEN_PID")) // 0 without the variable
	names := strings.Split(os.Getenv("LISTEN_FDNAMES"), ":")
	if pid != os.Getpid() || !slices.Contains(names, storedName) {
		return nil, nil
	}
	for _, variable := range []string{"LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES"} {
		_ = os.Unsetenv(variable) // fails only for an invalid name
	}
	s := &Stored{}
	for i, name := range names {
		if name == storedName {
			s.add(os.NewFile(uintptr(firstPassedFD+i), name))
		}
	}
	return s, notify(os.Getenv("NOTIFY_SOCKET"), "FDSTOREREMOVE=1\nFDNAME="+storedName, nil)
}

// add takes over a socket. During an upgrade the store may hold a socket twice; CloseUnused closes the copy.
func (s *Stored) add(f *os.File) {
	defer f.Close() // package net copies it
	if conn, err := net.FilePacketConn(f); err == nil {
		if udp, ok := conn.(*net.UDPConn); ok {
			s.packets = append(s.packets, udp)
			return
		}
		_ = conn.Close()
	}
	if ln, err := net.FileListener(f); err == nil {
		s.listeners = append(s.listeners, ln)
		s.addrs = append(s.addrs, ln.Addr().String())
	}
}

// Listener returns the stored socket that is equivalent to listening on addr (host:port or
// unix:FILE), or nil. ipVersion is "4" or "6" for a wildcard address that should serve only that IP
// version.
func (s *Stored) Listener(addr, ipVersion string) net.Listener {
	if s == nil || strings.HasSuffix(addr, ":0") {
		return nil
	}
	i := slices.IndexFunc(s.listeners, func(ln net.Listener) bool {
		if !boundTo(ln, addr) {
			return false
		}
		if bound, ok := ln.Addr().(*net.TCPAddr); ok {
			return !isWildcard(bound.IP) || s.ipVersion(bound) == ipVersion
		}
		// The socket file may be gone, because systemd empties a service's runtime directory during
		// a restart.
		_, err := os.Stat(ln.Addr().String())
		return err == nil
	})
	if i < 0 {
		return nil
	}
	ln := s.listeners[i]
	s.listeners = slices.Delete(s.listeners, i, i+1)
	return ln
}

// ipVersion returns "4" or "6" for a socket on a wildcard address that shares its port with a socket
// for the other version of IP, and otherwise "". IPV6_V6ONLY would tell the same, but many kernels
// cannot read that option from the Multipath TCP sockets that Go creates.
func (s *Stored) ipVersion(bound *net.TCPAddr) string {
	port := strconv.Itoa(bound.Port)
	switch {
	case !slices.Contains(s.addrs, "0.0.0.0:"+port) || !slices.Contains(s.addrs, "[::]:"+port):
		return ""
	case bound.IP.To4() != nil:
		return "4"
	}
	return "6"
}

// Packets returns the UDP socket that is bound to addr, or nil.
func (s *Stored) Packets(addr string) *Packets {
	if s == nil {
		return nil
	}
	i := slices.IndexFunc(s.packets, func(conn *net.UDPConn) bool { return conn.LocalAddr().String() == addr })
	if i < 0 {
		return nil
	}
	conn := s.packets[i]
	s.packets = slices.Delete(s.packets, i, i+1)
	return newPackets(conn, tag{})
}

// CloseUnused closes the sockets that neither Listener nor Packets has returned.
func (s *Stored) CloseUnused() {
	if s == nil {
		return
	}
	for _, ln := range s.listeners {
		_ = ln.Close() // its address is no longer configured
	}
	for _, conn := range s.packets {
		_ = conn.Close()
	}
	s.listeners, s.packets = nil, nil
}

// Keeper keeps copies of the descriptors of sockets, so that it can put them into systemd's file descriptor
// store. The roles cannot do that: the event loops close the listeners that they are given. A nil Keeper
// does nothing. It is not safe for concurrent use.
type Keeper struct {
	fds     []int
	packets []*Packets
}

// NewKeeper returns a Keeper for the sockets, or nil if systemd has not started this process. The
// sockets stay open until Close is called.
func NewKeeper(listeners []net.Listener, packets map[string]*Packets) (*Keeper, error) {
	if os.Getenv("NOTIFY_SOCKET") == "" || len(listeners) == 0 {
		return nil, nil
	}
	k := &Keeper{packets: slices.Collect(maps.Values(packets))}
	var sockets []any
	for _, ln := range listeners {
		sockets = append(sockets, ln)
	}
	for _, p := range packets {
		sockets = append(sockets, p.UDPConn)
	}
	for _, socket := range sockets {
		fd, err := dupFD(socket)
		if err != nil {
			k.Close()
			return nil, fmt.Errorf("keep a socket for a restart: %w", err)
		}
		k.fds = append(k.fds, fd)
	}
	return k, nil
}

// Store puts the sockets into the file descriptor store, and leaves new QUIC connections to the next
// process. Call it before the roles stop accepting connections.
func (k *Keeper) Store() (err error) {
	for _, fd := range k.fds {
		err = errors.Join(err, storeFD(os.Getenv("NOTIFY_SOCKET"), fd, nil))
	}
	for _, p := range k.packets {
		p.ignoresNew.Store(true)
	}
	if len(k.packets) > 0 {
		time.Sleep(quicHandshakeTime)
	}
	return err
}

// quicHandshakeTime is the time for QUIC handshakes in progress to finish. The proxy does not serve a
// connection whose handshake ends after its stop has begun.
const quicHandshakeTime = 500 * time.Millisecond

// Close closes the copies of the descriptors.
func (k *Keeper) Close() {
	if k == nil {
		return
	}
	for _, fd := range k.fds {
		_ = syscall.Close(fd) // a copy
	}
	k.fds = nil
}

// storeFD adds a descriptor to the store. credentials is a control message, or nil.
func storeFD(socket string, fd int, credentials []byte) error {
	return notify(socket, "FDSTORE=1\nFDNAME="+storedName, append(syscall.UnixRights(fd), credentials...))
}

// notify sends an sd_notify(3) message with socket control messages attached, which go-systemd
// cannot do.
func notify(socket, state string, control []byte) error {
	syscall.ForkLock.RLock()
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_DGRAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err == nil {
		defer syscall.Close(fd)
		err = syscall.Sendmsg(fd, []byte(state), control, &syscall.SockaddrUnix{Name: socket}, 0)
	}
	if err != nil {
		return fmt.Errorf("notify systemd at %s: %w", socket, err)
	}
	return nil
}
