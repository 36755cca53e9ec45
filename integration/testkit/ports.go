package testkit

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"sync"
	"syscall"
)

// reservation is a TCP socket that is bound to a port of 127.0.0.1 but does not listen. Connections
// to the port are refused, and the kernel does not hand it out as a free or an ephemeral port. A
// server that sets SO_REUSEADDR, as nearly all do, can still listen on it.
type reservation struct{ fd, port int }

// reserve reserves port, or a free one if it is 0.
func reserve(port int) (r reservation, err error) {
	// ForkLock keeps a child process from inheriting the socket before it is marked close-on-exec.
	syscall.ForkLock.RLock()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return r, os.NewSyscallError("socket", err)
	}
	at := &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}
	if runtime.GOOS != "linux" { // BSD lets a server share the port only with a socket for all addresses
		at.Addr = [4]byte{}
	}
	err = os.NewSyscallError("bind", syscall.Bind(fd, at))
	if err == nil { // only after bind, or two reservations could share the port
		err = os.NewSyscallError("setsockopt", syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))
	}
	if err == nil {
		var name syscall.Sockaddr
		name, err = syscall.Getsockname(fd)
		if in, ok := name.(*syscall.SockaddrInet4); ok {
			return reservation{fd: fd, port: in.Port}, nil
		}
		err = os.NewSyscallError("getsockname", err)
	}
	return r, errors.Join(err, syscall.Close(fd))
}

// PortSet holds reserved ports of 127.0.0.1. The zero value is empty and ready for use.
type PortSet struct {
	mu   sync.Mutex
	held []reservation
}

// The range in which consecutive ports are sought. Operating systems choose ephemeral ports above
// it.
const lowest, highest = 10_000, 32_000

// Reserve reserves n consecutive free ports and returns the first.
func (p *PortSet) Reserve(n int) (first int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	// Try to reserve a row of ports, and start again elsewhere if one of them is taken.
	for range 1000 {
		row := make([]reservation, 0, n)
		port := 0
		if n > 1 { // next to an ephemeral port, any port may be held by a client connection
			port = lowest + rand.IntN(highest-lowest)
		}
		for err = nil; err == nil && len(row) < n; port++ {
			var r reservation
			if r, err = reserve(port); err == nil {
				row, port = append(row, r), r.port
			}
		}
		if err == nil {
			p.held = append(p.held, row...)
			return row[0].port, nil
		}
		err = errors.Join(err, closeAll(row)) // the next port is in use
	}
	return 0, fmt.Errorf("reserve %d ports: %w", n, err)
}

// Release frees all ports of the set.
func (p *PortSet) Release() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	held := p.held
	p.held = nil
	return closeAll(held)
}

func closeAll(held []reservation) error {
	var errs []error
	for _, r := range held {
		errs = append(errs, os.NewSyscallError("close", syscall.Close(r.fd)))
	}
	return errors.Join(errs...)
}

// Addr returns an address of 127.0.0.1 that refuses connections until the test or one of its
// programs listens there. No one else gets it before the test ends.
func Addr(t TB) string {
	t.Helper()
	if Simulated(t) {
		ln := Listen(t)
		_ = ln.Close()
		return ln.Addr().String()
	}
	return fmt.Sprintf("127.0.0.1:%d", Ports(t, 1))
}

// Ports is Addr for n real ports in a row. It returns the first.
func Ports(t TB, n int) int {
	t.Helper()
	RequireE2E(t, "a real port")
	p := &PortSet{}
	first, err := p.Reserve(n)
	if err != nil {
		t.Fatalf("%v", err)
	}
	t.Cleanup(func() {
		if err := p.Release(); err != nil {
			t.Errorf("%v", err)
		}
	})
	return first
}
