package transport

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"
)

// Pool keeps one request connection for each node and address, and dials it when it is
// needed. It is safe for concurrent use.
type Pool struct {
	bus     *Bus
	purpose Purpose

	mu    sync.Mutex
	conns map[endpoint]*pooledConn
}

// endpoint is a node at an address; without a name, any node there.
type endpoint struct{ name, addr string }

type pooledConn struct {
	ready  chan struct{} // closed once client or err is set
	client *Client
	err    error
	since  time.Time
	likely bool // to succeed: the dial before, if there was one, did
}

// NewPool returns an empty pool of connections for p.
func (b *Bus) NewPool(p Purpose) *Pool {
	return &Pool{bus: b, purpose: p, conns: map[endpoint]*pooledConn{}}
}

// retryDial is how long the error of a dial is returned to later calls, so that not
// each call to a dead peer dials.
const retryDial = 50 * time.Millisecond

// Get returns the connection to the named node at addr, or to any node there if name is
// empty. It dials if there is none. Its error is ErrOtherNode if another node is there.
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

// TryGetFirst is TryGet, but waits for the dial if it is the first one, or the first since a
// connection ended: a node that has just started, or whose peer has, is not connected yet. It waits
// until the dial has taken limit, and does not wait again for a peer that did not answer.
func (l *Pool) TryGetFirst(ctx context.Context, name, addr string, limit time.Duration) *Client {
	k := l.lookup(ctx, endpoint{name, addr})
	if wait := limit - time.Since(k.since); k.likely && wait > 0 {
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
		k = &pooledConn{ready: make(chan struct{}), since: time.Now(), likely: k == nil || k.err == nil}
		l.conns[to] = k
		if !l.bus.spawn(func() {
			// The dial does not end with ctx: other callers wait for it too.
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

// Drop closes the connection that Get would return, because the peer does not answer on it.
func (l *Pool) Drop(name, addr string) {
	failed := &pooledConn{ready: make(chan struct{}), err: ErrLost} // stale, and the next dial is not likely to succeed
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
	links := l.conns
	l.conns = map[endpoint]*pooledConn{}
	l.mu.Unlock()
	for _, k := range links {
		k.close()
	}
}

func (k *pooledConn) stale() bool {
	select {
	case <-k.ready:
	default:
		return false
	}
	if k.err != nil {
		return time.Since(k.since) > retryDial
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
	default: // still dialing: Shut closes it
	}
}
