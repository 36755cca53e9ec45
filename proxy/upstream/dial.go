package upstream

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"pingd/proxy/health"
)

// MaxRedials is how many times a connection attempt that gets no reply is replaced by a new
// attempt.
const MaxRedials = 4

// RedialAfter returns how long to wait for the reply to a connection attempt before replacing the
// attempt. The kernel would retransmit a lost SYN only after a second. The result is 0 if package
// liveness does not watch the backend, because its round-trip time is then unknown.
func (s *Server) RedialAfter() time.Duration {
	if s.liveness == nil {
		return 0
	}
	return 200*time.Millisecond + 4*s.liveness.RoundTrip()
}

var errRedial = errors.New("no reply to the connection attempt")

// dialRepeatedly connects to addr, and replaces attempts that get no reply. It does so only for the
// IP address that health checks have reached. Otherwise the dialer would never get to the other
// addresses of a host name.
func (s *Server) dialRepeatedly(ctx context.Context, addr string) (net.Conn, error) {
	for redials := 0; ; redials++ {
		attempt, cancel := context.WithCancelCause(ctx)
		var timer atomic.Pointer[time.Timer]
		c, err := dial(attempt, addr, func(socket syscall.RawConn, to string) { // to is the IP address and port
			s.Track(socket)
			wait := s.RedialAfter()
			// Replace an attempt only if the backend is watched and up, and attempts are left.
			if wait == 0 || redials == MaxRedials || s.State() != health.Up || to != s.Resolved().String() {
				return
			}
			timer.Store(time.AfterFunc(wait, func() {
				if !isConnected(socket) {
					cancel(errRedial)
				}
			}))
		})
		if t := timer.Load(); t != nil {
			t.Stop()
		}
		replaced := context.Cause(attempt) == errRedial
		cancel(nil)
		if err == nil || !replaced {
			return c, err
		}
	}
}

// dial connects to host:port or unix:FILE. It passes each TCP socket to track before it connects,
// with the IP address and port.
func dial(ctx context.Context, addr string, track func(socket syscall.RawConn, to string)) (net.Conn, error) {
	if file := unixSocketPath(addr); file != "" {
		return net.DialUnix("unix", nil, &net.UnixAddr{Name: file, Net: "unix"})
	}
	var socket atomic.Pointer[syscall.RawConn]
	d := net.Dialer{Control: func(_, to string, c syscall.RawConn) error {
		socket.Store(&c)
		track(c, to)
		return nil
	}}
	if parseLiteralAddr(addr) == nil { // for a host name, the dialer needs the deadline to divide it among the addresses
		return d.DialContext(ctx, "tcp", addr)
	}

	// A connection that was established before the deadline of ctx must succeed even if this
	// process notices it only later, because it was stopped or starved of CPU. The deadline
	// therefore aborts the attempt only if the socket is not connected.
	attempt, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	defer context.AfterFunc(ctx, func() {
		if s := socket.Load(); s == nil || context.Cause(ctx) != context.DeadlineExceeded || !isConnected(*s) {
			abort()
		}
	})()
	c, err := d.DialContext(attempt, "tcp", addr)
	if errors.Is(err, context.Canceled) {
		err = context.Cause(ctx)
	}
	return c, err
}

// isConnected reports whether the socket has a peer.
func isConnected(c syscall.RawConn) bool {
	var err error
	if c.Control(func(fd uintptr) { _, err = syscall.Getpeername(int(fd)) }) != nil {
		return false
	}
	return err == nil
}
