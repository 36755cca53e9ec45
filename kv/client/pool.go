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
	maxIdle  = 8
	idleTime = 5 * time.Minute // an older one is closed instead of used
)

// Limits for take: how many connections to a node may be in use before a caller waits for one of them.
const (
	unlimited = math.MaxInt
	// racingLimit is for attempts that race another attempt of their call. While there is no leader, every call
	// races at every node, and more connections would not make any of them faster.
	racingLimit = 3
)

// The time for connecting, in multiples of Config.TryTimeout. It doubles after each timeout in a row.
const (
	connectTimeouts     = 4
	maxConnectDoublings = 2
)

// pool holds the connections to one node.
//
// TLS handshakes cost CPU time. If each caller made its own and dropped it when another node was faster, a busy
// machine would start ever more handshakes and finish ever fewer. So a pool opens one connection at a time, and
// finishes it even if no caller waits any more. A caller gets the next connection that is new or given back.
type pool struct {
	client *Client
	addr   string

	mu         sync.Mutex
	idle       []*conn // the last used is the last
	inUse      int
	connecting *connecting   // nil: no connection is being opened
	timeouts   int           // of connecting, in a row
	changed    chan struct{} // closed when a waiting caller may proceed; nil while none waits
	closed     bool
}

// connecting is a connection that is being opened. pool.mu protects it.
type connecting struct{ err error }

// take returns a connection that the caller passes to giveBack. It opens a new one only while fewer
// than limit are in use. Errors as Client.connect.
func (p *pool) take(ctx context.Context, limit int) (*conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var awaited *connecting
	for ctx.Err() == nil {
		if last := len(p.idle) - 1; last >= 0 {
			cn := p.idle[last]
			p.idle = p.idle[:last]
			// A new connection is not checked: if the node has closed it, its reply says why.
			if awaited != nil || time.Since(cn.since) < idleTime && cn.reusable() {
				p.inUse++
				return cn, nil
			}
			cn.abort()
			continue
		}
		if awaited != nil && awaited.err != nil {
			return nil, awaited.err
		}
		if p.closed || p.connecting == nil && p.inUse < limit && !p.startConnecting() {
			return nil, &connectError{net.ErrClosed}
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

// startConnecting opens a connection in the background. It returns false if the client is closed. p.mu is held.
func (p *pool) startConnecting() bool {
	attempt := new(connecting)
	timeout := connectTimeouts * p.client.cfg.TryTimeout << min(p.timeouts, maxConnectDoublings)
	started := p.client.spawn(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		cn, err := p.client.connect(ctx, p.addr)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.connecting, attempt.err = nil, err
		if errors.Is(err, context.DeadlineExceeded) {
			p.timeouts++
		} else {
			p.timeouts = 0
		}
		if err == nil {
			p.keep(cn)
		}
		p.wakeCallers()
	})
	if started {
		p.connecting = attempt
	}
	return started
}

// giveBack ends the use of a connection from take, and keeps the connection if it works.
func (p *pool) giveBack(cn *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inUse--
	if cn.Err() == nil {
		p.keep(cn)
	}
	p.wakeCallers()
}

// detach ends the use of a connection from take that its caller keeps for itself.
func (p *pool) detach() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inUse--
	p.wakeCallers()
}

// keep makes a connection idle, or closes it if there are enough. p.mu is held.
func (p *pool) keep(cn *conn) {
	if p.closed || len(p.idle) >= maxIdle {
		cn.abort()
		return
	}
	cn.since = time.Now()
	p.idle = append(p.idle, cn)
}

// wakeCallers makes the callers of take look again. p.mu is held.
func (p *pool) wakeCallers() {
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}

// close closes the idle connections; those in use are closed when given back.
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
