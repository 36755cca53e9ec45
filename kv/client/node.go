package client

import (
	"context"
	"sync"
	"time"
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
	addr string
	pool pool

	mu       sync.Mutex
	refused  int           // failed dials in a row
	badUntil time.Time     // avoid the node until then
	checked  time.Time     // when a subscription last asked the node for its leader
	cutOff   chan struct{} // see nextCutOff
}

func newNode(c *Client, addr string) *node {
	return &node{addr: addr, pool: pool{client: c, addr: addr}, cutOff: make(chan struct{})}
}

// do runs one command on a connection that no other command uses meanwhile. It returns
// the error reply, an error of connect or that of the connection.
func (n *node) do(ctx context.Context, name string, args ...any) (any, error) {
	cn, err := n.pool.take(ctx, unlimited)
	if err != nil {
		return nil, err
	}
	reply, err := cn.do(ctx, name, args...)
	n.pool.giveBack(cn)
	return reply, err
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
