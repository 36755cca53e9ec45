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
func (l *Pool) Get(ctx context.Context, name, addr string) (*Client, error) {
	k := l.lookup(ctx, endpoint{name, addr})
	select {
	case <-k.ready:
		return k.client, k.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// TryGet returns the same connection as Get if there is a live one. Otherwise it starts
// to dial and returns nil. It never waits.
func (l *Pool) TryGet(ctx context.Context, name, addr string) *Client {
	k := l.lookup(ctx, endpoint{name, addr})
	select {
	case <-k.ready:
		return k.client
	default:
		return nil
	}
}

// TryGetFirst is like TryGet, but waits for the first dial to an endpoint and for the first dial
// after a connection has closed. Otherwise a request would be lost just because one of the nodes
// has just started. It waits until the dial has taken limit, and does not wait again for a peer
// whose last dial failed.
func (l *Pool) TryGetFirst(ctx context.Context, name, addr string, limit time.Duration) *Client {
	k := l.lookup(ctx, endpoint{name, addr})
	if wait := limit - time.Since(k.dialStarted); k.expectSuccess && wait > 0 {
		timer := time.NewTimer(wait)
		defer timer.Stop()
		select {
		case <-k.ready:
		case <-timer.C:
		case <-ctx.Done():
			return nil
		}
	}
	return l.TryGet(ctx, name, addr)
}

// lookup returns the entry of an endpoint, and starts to dial if there is none.
func (l *Pool) lookup(ctx context.Context, to endpoint) *pooledConn {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.conns[to]
	if k == nil || k.stale() {
		k = &pooledConn{ready: make(chan struct{}), dialStarted: time.Now(), expectSuccess: k == nil || k.err == nil}
		l.conns[to] = k
		if !l.bus.spawn(func() {
			// The dial is not canceled with ctx, because other callers wait for it too.
			k.client, k.err = l.bus.Connect(context.WithoutCancel(ctx), to.addr, l.purpose)
			if k.err == nil && to.name != "" && k.client.Peer.Name != to.name {
				k.client.Close()
				k.err = fmt.Errorf("dial %s at %s: %w: %s", to.name, to.addr, ErrOtherNode, k.client.Peer.Name)
				k.client = nil
			}
			close(k.ready)
		}) {
			k.err = net.ErrClosed
			close(k.ready)
		}
	}
	return k
}

// Drop closes the connection that Get would return. Call it when the peer does not respond on that
// connection.
func (l *Pool) Drop(name, addr string) {
	// This entry is already stale, and its error keeps TryGetFirst from waiting for the next dial.
	failed := &pooledConn{ready: make(chan struct{}), err: ErrLost}
	close(failed.ready)
	l.mu.Lock()
	k := l.conns[endpoint{name, addr}]
	l.conns[endpoint{name, addr}] = failed
	l.mu.Unlock()
	k.close()
}

// Close closes all connections.
func (l *Pool) Close() {
	l.mu.Lock()
	conns := l.conns
	l.conns = map[endpoint]*pooledConn{}
	l.mu.Unlock()
	for _, k := range conns {
		k.close()
	}
}

// stale reports whether k has to be replaced by a new dial.
func (k *pooledConn) stale() bool {
	select {
	case <-k.ready:
	default:
		return false
	}
	if k.err != nil {
		return time.Since(k.dialStarted) > retryDial
	}
	select {
	case <-k.client.Done():
		return true
	default:
		return false
	}
}

func (k *pooledConn) close() {
	if k == nil {
		return
	}
	select {
	case <-k.ready:
		if k.client != nil {
			k.client.Close()
		}
	default: // still dialing; Bus.Shutdown closes it
	}
}
