package admin

import (
	"context"
	"net"
	"net/http"

	"pingd/kv/socket"
)

// limitedListener accepts at most max connections. A new one replaces the one that has been
// idle longest, or has sent only part of a request. Otherwise unauthenticated connections
// could lock out operators and health checks.
type limitedListener struct {
	net.Listener
	max     int
	limiter socket.Limiter
}

// Accept returns the next connection for which there is a slot.
func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if c := l.admit(conn); c != nil {
			return c, nil
		}
		_ = conn.Close() // all others are being answered
	}
}

// admit returns conn with a slot, nil if there is none.
func (l *limitedListener) admit(conn net.Conn) *limitedConn {
	slot, _ := l.limiter.Add(l.max, true, func() { _ = conn.Close() })
	if slot == nil {
		return nil
	}
	return &limitedConn{conn, slot}
}

type limitedConn struct {
	net.Conn
	slot *socket.Slot
}

// Close closes the connection and releases its slot.
func (c *limitedConn) Close() error {
	c.slot.Release()
	return c.Conn.Close()
}

type slotKey struct{}

// withSlot is the server's ConnContext: it makes the slot of a connection known to handlers.
func withSlot(ctx context.Context, conn net.Conn) context.Context {
	if c, ok := socket.BelowTLS(conn).(*limitedConn); ok {
		return context.WithValue(ctx, slotKey{}, c.slot)
	}
	return ctx
}

// keepConn keeps the connection of a request from being replaced until next has answered.
func keepConn(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if slot, ok := r.Context().Value(slotKey{}).(*socket.Slot); ok {
			slot.SetReplaceable(false)
			defer slot.SetReplaceable(true)
		}
		next.ServeHTTP(w, r)
	})
}
