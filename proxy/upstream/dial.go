package upstream

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"

	"pingd/proxy/liveness"
)

// dial connects to host:port or unix:FILE. It passes each TCP socket to track before it connects.
func dial(ctx context.Context, addr string, track func(liveness.RawSocket)) (net.Conn, error) {
	if file := socketIn(addr); file != "" {
		return net.DialUnix("unix", nil, &net.UnixAddr{Name: file, Net: "unix"})
	}
	var socket atomic.Pointer[syscall.RawConn]
	d := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		socket.Store(&c)
		track(c)
		return nil
	}}
	if literal(addr) == nil { // the time is divided among the addresses of a name
		return d.DialContext(ctx, "tcp", addr)
	}

	// A connection that was made before ctx's deadline counts, although this process may only notice
	// it later: it may have been stopped, or have had no CPU.
	attempt, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	defer context.AfterFunc(ctx, func() {
		if s := socket.Load(); s == nil || context.Cause(ctx) != context.DeadlineExceeded || !connected(*s) {
			end()
		}
	})()
	c, err := d.DialContext(attempt, "tcp", addr)
	if errors.Is(err, context.Canceled) {
		err = context.Cause(ctx)
	}
	return c, err
}

// connected reports whether the socket has a peer.
func connected(c syscall.RawConn) bool {
	var err error
	if c.Control(func(fd uintptr) { _, err = syscall.Getpeername(int(fd)) }) != nil {
		return false
	}
	return err == nil
}
