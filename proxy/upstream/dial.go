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

// MaxRedials is how often an unanswered connection attempt is replaced by a new one.
const MaxRedials = 4

// RedialAfter returns how long to wait for the reply to a connection attempt before replacing it. The
// kernel repeats a lost SYN only after a second. The result is 0 if the server is not watched, so
// that its distance is unknown.
func (s *Server) RedialAfter() time.Duration {
	if s.liveness == nil {
		return 0
	}
	return 200*time.Millisecond + 4*s.liveness.RoundTrip()
}

var errRedial = errors.New("no reply to the connection attempt")

// dialRepeatedly connects to addr, and replaces attempts that get no reply. That applies only to the
// address that checks have reached: the other addresses of a name need their turn.
func (s *Server) dialRepeatedly(ctx context.Context, addr string) (net.Conn, error) {
	for redials := 0; ; redials++ {
		attempt, cancel := context.WithCancelCause(ctx)
		var timer atomic.Pointer[time.Timer]
		c, err := dial(attempt, addr, func(socket syscall.RawConn, to string) {
			s.Track(socket)
			wait := s.RedialAfter()
			if wait == 0 || redials == MaxRedials || s.State() != health.Up || to != s.Resolved().String() {
				return
			}
			timer.Store(time.AfterFunc(wait, func() {
				if !connected(socket) {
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
	if file := socketIn(addr); file != "" {
		return net.DialUnix("unix", nil, &net.UnixAddr{Name: file, Net: "unix"})
	}
	var socket atomic.Pointer[syscall.RawConn]
	d := net.Dialer{Control: func(_, to string, c syscall.RawConn) error {
		socket.Store(&c)
		track(c, to)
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
