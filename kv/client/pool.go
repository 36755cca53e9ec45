package client

import (
	"context"
	"errors"
	"math"
	"net"
	"sync"
	"time"
)

// Limits of the idle connections kept for each node.
const (
	maxIdle     = 8
	maxIdleTime = 5 * time.Minute // a connection that has been idle for longer is closed instead of reused
)

// Limits for take: how many connections to a node may be in use before a caller waits for one of them.
const (
	unlimited = math.MaxInt
	// racingLimit is for attempts that race another attempt of their call. While there is no leader, every call
	// races at every node, and more connections would not make any of them faster.
	racingLimit = 3
)

// The timeout for connecting, in multiples of Config.TryTimeout. It doubles after each consecutive
// timeout, at most maxConnectDoublings times.
const (
	connectTimeouts     = 4
	maxConnectDoublings = 2
)

// pool holds the connections to one node.
//
// TLS handshakes cost CPU time. If each caller opened its own connection and abandoned it when
// another node was faster, a busy machine would start more and more handshakes and finish fewer and
// fewer. A pool therefore opens one connection at a time, and finishes opening it even if no caller
// is waiting any more.
//
// A new connection goes to the caller that started to open it, so a caller opens at most one. Any
// waiting caller may take a connection that is given back, or whose caller no longer needs it.
type pool struct {
	client *Client
	addr   string

	mu         sync.Mutex
	idle       []*conn // most recently used last
	inUse      int
	connecting *dialAttempt  // nil unless a connection is being opened
	timeouts   int           // consecutive timeouts while connecting
	changed    chan struct{} // closed when a waiting caller may proceed; nil while none waits
	closed     bool
}

// dialAttempt receives the result of opening one connection. pool.mu protects it.
type dialAttempt struct {
	abandoned bool  // the caller that started the attempt has returned from take
	conn      *conn // the new connection, until that caller takes or abandons it
	err       error
}

// take returns a connection, which the caller must pass to giveBack, or keep by calling detach. It
// opens a new connection only while fewer than limit are in use. It returns the same errors as
// Client.connect.
func (p *pool) take(ctx context.Context, limit int) (*conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var awaited *dialAttempt // the connection that was being opened during the last wait
	var own *dialAttempt     // the connection that this caller has started to open
	for ctx.Err() == nil {
		if own != nil && own.conn != nil {
			cn := own.conn
			own.conn = nil
			p.inUse++
			return cn, nil
		}
		if last := len(p.idle) - 1; last >= 0 {
			cn := p.idle[last]
			p.idle = p.idle[:last]
			// A new connection is not checked: if the node has closed it, the pending reply gives the reason.
			isNew := awaited != nil
			if isNew || (time.Since(cn.idleSince) < maxIdleTime && cn.reusable()) {
				p.inUse++
				return cn, nil
			}
			cn.abort()
			continue
		}
		if awaited != nil && awaited.err != nil {
			return nil, awaited.err
		}
		if p.closed {
			return nil, &connectError{net.ErrClosed}
		}
		if p.connecting == nil && p.inUse < limit {
			if own = p.startConnecting(); own == nil {
				return nil, &connectError{net.ErrClosed}
			}
			defer p.abandon(own)
		}
		if p.changed == nil {
			p.changed = make(chan struct{})
		}
		awaited = p.connecting
		changed := p.changed
		p.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		p.mu.Lock()
	}
	return nil, &connectError{ctx.Err()}
}

// startConnecting opens a connection in the background. It returns nil if the client is closed. p.mu is held.
func (p *pool) startConnecting() *dialAttempt {
	attempt := new(dialAttempt)
	timeout := connectTimeouts * p.client.cfg.TryTimeout << min(p.timeouts, maxConnectDoublings)
	started := p.client.spawn(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		cn, err := p.client.connect(ctx, p.addr)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.connecting = nil
		attempt.err = err
		if errors.Is(err, context.DeadlineExceeded) {
			p.timeouts++
		} else {
			p.timeouts = 0
		}
		switch {
		case err != nil:
		case attempt.abandoned:
			p.addIdle(cn)
		default:
			attempt.conn = cn
		}
		p.wakeCallers()
	})
	if !started {
		return nil
	}
	p.connecting = attempt
	return attempt
}

// abandon offers the connection of an attempt to other callers, unless the caller that started the
// attempt has taken it. p.mu is held.
func (p *pool) abandon(attempt *dialAttempt) {
	attempt.abandoned = true
	if attempt.conn != nil {
		p.addIdle(attempt.conn)
		attempt.conn = nil
		p.wakeCallers()
	}
}

// giveBack returns a connection from take to the pool, which keeps it if it is still usable.
func (p *pool) giveBack(cn *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inUse--
	if cn.Err() == nil {
		p.addIdle(cn)
	}
	p.wakeCallers()
}

// detach records that the caller of take keeps the connection and will close it.
func (p *pool) detach() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inUse--
	p.wakeCallers()
}

// addIdle adds a connection to the idle list, or closes it if the list is full. The caller holds
// p.mu.
func (p *pool) addIdle(cn *conn) {
	if p.closed || len(p.idle) >= maxIdle {
		cn.abort()
		return
	}
	cn.idleSince = time.Now()
	p.idle = append(p.idle, cn)
}

// wakeCallers wakes all goroutines that are waiting in take. The caller holds p.mu.
func (p *pool) wakeCallers() {
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}

// close closes the idle connections. Connections in use are closed when they are given back.
func (p *pool) close() {
	p.mu.Lock()
	idle := p.idle
	p.idle, p.closed = nil, true
	p.wakeCallers()
	p.mu.Unlock()
	for _, cn := range idle {
		cn.close()
	}
}
