package etcd

import (
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"pingd/kv/etcd/inflight"
	"pingd/kv/etcd/v3api"
	"pingd/kv/socket"
)

var errTooMuchAnonymousInput = errors.New("too much input before authentication")

// connections tracks the open connections, and limits their number. A connection is replaceable
// until its client is known to have the right to use the server, so connections that are silent or
// have no credentials cannot lock others out.
type connections struct {
	limit     int
	limiter   socket.Limiter
	responses *inflight.Limiter
	rejected  atomic.Int64 // connections that were refused or displaced

	mu   sync.Mutex
	open map[*clientConn]struct{}
}

func newConnections(limit int, responses *inflight.Limiter) *connections {
	return &connections{limit: limit, responses: responses, open: map[*clientConn]struct{}{}}
}

// add registers a new connection. At the limit, it closes the connection and returns nil. Only one
// goroutine may call add.
func (cs *connections) add(raw net.Conn) *clientConn {
	conn := &clientConn{Conn: raw, owner: cs}
	slot, displaced := cs.limiter.Add(cs.limit, true /* replaceable */, conn.drop)
	if displaced || slot == nil {
		cs.rejected.Add(1)
	}
	if slot == nil {
		_ = socket.BelowTLS(raw).Close()
		return nil
	}
	conn.state.Addr = raw.RemoteAddr().String()
	conn.state.Slot = slot
	conn.state.Account = cs.responses.NewAccount(conn.drop)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.open[conn] = struct{}{}
	return conn
}

func (cs *connections) remove(conn *clientConn) {
	conn.state.Slot.Release()
	conn.state.Account.Close()
	cs.mu.Lock()
	defer cs.mu.Unlock()
	delete(cs.open, conn)
}

func (cs *connections) count() int {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return len(cs.open)
}

func (cs *connections) dropAll() {
	cs.mu.Lock()
	open := slices.Collect(maps.Keys(cs.open))
	cs.mu.Unlock()
	for _, conn := range open {
		conn.drop()
	}
}

// clientConn is the connection of a client.
type clientConn struct {
	net.Conn
	owner  *connections
	state  v3api.Conn
	peeked []byte // bytes that were read to find out the protocol, and that Read returns first
	isGRPC bool
}

// Read returns the peeked bytes, and then reads from the connection.
func (c *clientConn) Read(p []byte) (int, error) {
	if len(c.peeked) > 0 {
		n := copy(p, c.peeked)
		c.peeked = c.peeked[n:]
		return n, nil
	}
	n, err := c.Conn.Read(p)
	if c.isGRPC && !c.state.AllowInput(n) {
		return 0, errTooMuchAnonymousInput
	}
	return n, err
}

// Write writes to the connection, and tells the account that the client reads.
func (c *clientConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.state.Account.RecordWrite(n)
	return n, err
}

// CloseWrite lets net/http deliver an error response before it closes a connection with unread input.
func (c *clientConn) CloseWrite() error {
	if conn, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return conn.CloseWrite()
	}
	return nil
}

// Close closes the connection, and frees its slot and its reservations.
func (c *clientConn) Close() error {
	defer c.owner.remove(c)
	return c.Conn.Close()
}

// drop is like Close, but never blocks.
func (c *clientConn) drop() {
	_ = socket.BelowTLS(c.Conn).Close()
	c.owner.remove(c)
}
