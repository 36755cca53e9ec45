package client

import (
	"context"
	"sync"
	"time"
)

// Limits of the idle connections kept for each node.
const (
	maxIdle  = 8
	idleTime = 5 * time.Minute // an older one is closed instead of used
)

// How long a node is avoided after a failure, unless all are.
const (
	avoidBroken  = 100 * time.Millisecond // its connection ended: a restart, or a leader that stepped down
	avoidRefused = 500 * time.Millisecond // no listener; doubles up to avoidMax
	avoidSilent  = 2 * time.Second        // no answer in time: paused, or partitioned
	avoidMax     = 5 * time.Second
)

// node is one store address and the connections to it.
type node struct {
	addr    string
	connect func(ctx context.Context, addr string) (*conn, error)

	mu       sync.Mutex
	idle     []*conn // the last used is the last
	closed   bool
	refused  int           // failed dials in a row
	badUntil time.Time     // avoid the node until then
	checked  time.Time     // when a subscription last asked the node for its leader
	cutOff   chan struct{} // see nextCutOff
}

func newNode(addr string, connect func(context.Context, string) (*conn, error)) *node {
	return &node{addr: addr, connect: connect, cutOff: make(chan struct{})}
}

// do runs one command on a connection that no other command uses meanwhile. It returns
// the error reply, an error of connect or that of the connection.
func (n *node) do(ctx context.Context, name string, args ...any) (any, error) {
	cn, err := n.take(ctx)
	if err != nil {
		return nil, err
	}
	reply, err := cn.do(ctx, name, args...)
	n.giveBack(cn)
	return reply, err
}

// take returns an idle connection that still works, or a new one.
func (n *node) take(ctx context.Context) (*conn, error) {
	for {
		n.mu.Lock()
		last := len(n.idle) - 1
		if last < 0 {
			n.mu.Unlock()
			return n.connect(ctx, n.addr)
		}
		cn := n.idle[last]
		n.idle = n.idle[:last]
		n.mu.Unlock()
		if time.Since(cn.since) < idleTime && cn.reusable() {
			return cn, nil
		}
		cn.close()
	}
}

// giveBack keeps a connection that works for the next command.
func (n *node) giveBack(cn *conn) {
	if cn.Err() != nil {
		return
	}
	cn.since = time.Now()
	n.mu.Lock()
	keep := !n.closed && len(n.idle) < maxIdle
	if keep {
		n.idle = append(n.idle, cn)
	}
	n.mu.Unlock()
	if !keep {
		cn.close()
	}
}

// close closes the idle connections; those in use are closed when given back.
func (n *node) close() {
	n.mu.Lock()
	idle := n.idle
	n.idle, n.closed = nil, true
	n.mu.Unlock()
	for _, cn := range idle {
		cn.close()
	}
}

// avoidUntil returns until when to avoid the node.
func (n *node) avoidUntil() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.badUntil
}

// worked resets the count of failures.
func (n *node) worked() {
	n.mu.Lock()
	n.refused, n.badUntil = 0, time.Time{}
	n.mu.Unlock()
}

// failed records a failure at now.
func (n *node) failed(now time.Time, v outcome) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var avoid time.Duration
	switch v {
	case unreachable:
		avoid = min(avoidRefused<<min(n.refused, 8), avoidMax)
		n.refused++
	case silent:
		avoid = avoidSilent
	case broken:
		avoid = avoidBroken
	default:
		return // the node itself works: it answered
	}
	if until := now.Add(avoid); until.After(n.badUntil) {
		n.badUntil = until
	}
}

// claimCheck reports whether the last check of the node is older than interval, and then counts one as begun.
func (n *node) claimCheck(interval time.Duration) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.checked) < interval {
		return false
	}
	n.checked = time.Now()
	return true
}

// nextCutOff returns a channel that the next call of reportCutOff closes.
func (n *node) nextCutOff() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cutOff
}

// reportCutOff tells the subscriptions at the node that it is cut off from the majority.
func (n *node) reportCutOff() {
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.cutOff)
	n.cutOff = make(chan struct{})
}
