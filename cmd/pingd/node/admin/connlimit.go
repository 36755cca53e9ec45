package admin

import (
	"context"
	"net"
	"net/http"

	"pingd/kv/socket"
)

// limitedListener keeps at most max connections open. At the limit, a new connection replaces the
// connection that has been idle or sending an incomplete request for longest. Otherwise
// unauthenticated connections could lock out operators and health checks.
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
		_ = conn.Close() // every other connection is being served
	}
}

// admit assigns a slot, one of the max places, to conn. It returns nil if no slot is available. The
// limiter closes conn if it later gives the slot to another connection.
func (l *limitedListener) admit(conn net.Conn) *limitedConn {
	slot, _ := l.limiter.Add(l.max, true /* replaceable */, func() { _ = conn.Close() })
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

// withSlot is the server's ConnContext. It makes a connection's slot available to handlers.
func withSlot(ctx context.Context, conn net.Conn) context.Context {
	if c, ok := socket.BelowTLS(conn).(*limitedConn); ok {
		return context.WithValue(ctx, slotKey{}, c.slot)
	}
	return ctx
}

// protectFromEviction protects a request's connection from being replaced until next has responded.
// It runs after authentication, so a client without credentials cannot hold on to a slot.
func protectFromEviction(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if slot, ok := r.Context().Value(slotKey{}).(*socket.Slot); ok {
			slot.SetReplaceable(false)
			defer slot.SetReplaceable(true)
		}
		next.ServeHTTP(w, r)
	})
}
