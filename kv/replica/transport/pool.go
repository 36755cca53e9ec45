package transport

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"
)

// Pool keeps one Client for each node and address, and dials on demand. It is safe for concurrent
// use.
type Pool struct {
	bus     *Bus
	purpose Purpose

	mu    sync.Mutex
	conns map[endpoint]*pooledConn
}

// endpoint is a node at an address. An empty name matches any node at that address.
type endpoint struct{ name, addr string }

// pooledConn is a connection of a Pool, or a dial that is in progress or has failed.
type pooledConn struct {
	ready         chan struct{} // closed once client or err is set
	client        *Client
	err           error
	dialStarted   time.Time
	expectSuccess bool // this is the first dial, or the previous dial succeeded
}

// NewPool returns an empty pool of connections with purpose p.
func (b *Bus) NewPool(p Purpose) *Pool {
	return &Pool{bus: b, purpose: p, conns: map[endpoint]*pooledConn{}}
}

// retryDial is how long a failed dial is cached, so that not every call to a dead peer dials again.
const retryDial = 50 * time.Millisecond

// Get returns the connection to the named node at addr, and dials if there is none. An empty name
// accepts any node. Get returns ErrOtherNode if a different node is at addr.
func (p *Pool) Get(ctx context.Context, name, addr string) (*Client, error) {
	conn := p.lookup(ctx, endpoint{name, addr})
	select {
	case <-conn.ready:
		return conn.client, conn.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// TryGet returns the same connection as Get if there is a live one. Otherwise it starts
// to dial and returns nil. It never waits.
func (p *Pool) TryGet(ctx context.Context, name, addr string) *Client {
	conn := p.lookup(ctx, endpoint{name, addr})
	select {
	case <-conn.ready:
		return conn.client
	default:
		return nil
	}
}

// TryGetFirst is like TryGet, but waits for the first dial to an endpoint and for the first dial
// after a connection has closed. Otherwise a request would be lost just because one of the nodes
// has just started. It waits until the dial has taken limit, and does not wait again for a peer
// whose last dial failed.
func (p *Pool) TryGetFirst(ctx context.Context, name, addr string, limit time.Duration) *Client {
	conn := p.lookup(ctx, endpoint{name, addr})
	if wait := limit - time.Since(conn.dialStarted); conn.expectSuccess && wait > 0 {
		timer := time.NewTimer(wait)
		defer timer.Stop()
		select {
		case <-conn.ready:
		case <-timer.C:
		case <-ctx.Done():
			return nil
		}
	}
	return p.TryGet(ctx, name, addr)
}

// lookup returns the entry of an endpoint, and starts to dial if there is none.
func (p *Pool) lookup(ctx context.Context, to endpoint) *pooledConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	conn := p.conns[to]
	if conn == nil || conn.stale() {
		conn = &pooledConn{ready: make(chan struct{}), dialStarted: time.Now(), expectSuccess: conn == nil || conn.err == nil}
		p.conns[to] = conn
		if !p.bus.spawn(func() {
			// The dial is not canceled with ctx, because other callers wait for it too.
			conn.client, conn.err = p.bus.Connect(context.WithoutCancel(ctx), to.addr, p.purpose)
			if conn.err == nil && to.name != "" && conn.client.Peer.Name != to.name {
				conn.client.Close()
				conn.err = fmt.Errorf("dial %s at %s: %w: %s", to.name, to.addr, ErrOtherNode, conn.client.Peer.Name)
				conn.client = nil
			}
			close(conn.ready)
		}) {
			conn.err = net.ErrClosed
			close(conn.ready)
		}
	}
	return conn
}

// Drop closes the connection that Get would return. Call it when the peer does not respond on that
// connection.
func (p *Pool) Drop(name, addr string) {
	// This entry is already stale, and its error keeps TryGetFirst from waiting for the next dial.
	failed := &pooledConn{ready: make(chan struct{}), err: ErrLost}
	close(failed.ready)
	p.mu.Lock()
	conn := p.conns[endpoint{name, addr}]
	p.conns[endpoint{name, addr}] = failed
	p.mu.Unlock()
	conn.close()
}

// Close closes all connections.
func (p *Pool) Close() {
	p.mu.Lock()
	conns := p.conns
	p.conns = map[endpoint]*pooledConn{}
	p.mu.Unlock()
	for _, conn := range conns {
		conn.close()
	}
}

// stale reports whether c has to be replaced by a new dial.
func (c *pooledConn) stale() bool {
	select {
	case <-c.ready:
	default:
		return false
	}
	if c.err != nil {
		return time.Since(c.dialStarted) > retryDial
	}
	select {
	case <-c.client.Done():
		return true
	default:
		return false
	}
}

func (c *pooledConn) close() {
	if c == nil {
		return
	}
	select {
	case <-c.ready:
		if c.client != nil {
			c.client.Close()
		}
	default: // still dialing; Bus.Shutdown closes it
	}
}
