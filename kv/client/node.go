package client

import (
	"context"
	"sync"
	"time"
)

// These constants say how long a node is avoided after a failure. An avoided node is tried last.
const (
	avoidBroken  = 100 * time.Millisecond // the connection closed: a restart, or a leader that stepped down
	avoidRefused = 500 * time.Millisecond // no connection was established; doubles up to avoidMax
	avoidSilent  = 2 * time.Second        // no reply in time: the node is paused or partitioned
	avoidMax     = 5 * time.Second
)

// node is one store address and the connections to it.
type node struct {
	addr string
	pool pool

	mu           sync.Mutex
	failedDials  int // consecutive failures to connect
	avoidedUntil time.Time
	lastCheck    time.Time     // when a subscription last checked that the node has a leader
	cutOff       chan struct{} // closed and replaced when the node is found to be cut off from the majority
}

func newNode(c *Client, addr string) *node {
	return &node{addr: addr, pool: pool{client: c, addr: addr}, cutOff: make(chan struct{})}
}

// do runs one command on a connection from the pool. The error is an error reply, a failure to
// connect, or a failure of the connection.
func (n *node) do(ctx context.Context, name string, args ...any) (any, error) {
	cn, err := n.pool.take(ctx, unlimited)
	if err != nil {
		return nil, err
	}
	reply, err := cn.do(ctx, name, args...)
	n.pool.giveBack(cn)
	return reply, err
}

// avoidUntil returns the time until which the node should be avoided.
func (n *node) avoidUntil() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.avoidedUntil
}

// markHealthy forgets the node's failures.
func (n *node) markHealthy() {
	n.mu.Lock()
	n.failedDials, n.avoidedUntil = 0, time.Time{}
	n.mu.Unlock()
}

// markFailed records a failure, so that the node is avoided for a time that depends on the outcome.
func (n *node) markFailed(now time.Time, result outcome) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var avoid time.Duration
	switch result {
	case unreachable:
		const maxShift = 8 // avoids an overflow
		avoid = min(avoidRefused<<min(n.failedDials, maxShift), avoidMax)
		n.failedDials++
	case silent:
		avoid = avoidSilent
	case broken:
		avoid = avoidBroken
	default:
		return // the node replied, so it is reachable
	}
	if until := now.Add(avoid); until.After(n.avoidedUntil) {
		n.avoidedUntil = until
	}
}

// claimCheck reports whether the caller should check the node now. It returns true at most once per
// interval, so that several subscriptions share one check.
func (n *node) claimCheck(interval time.Duration) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.lastCheck) < interval {
		return false
	}
	n.lastCheck = time.Now()
	return true
}

// nextCutOff returns a channel that the next call of reportCutOff closes.
func (n *node) nextCutOff() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cutOff
}

// reportCutOff notifies the node's subscriptions that the node is cut off from the majority.
func (n *node) reportCutOff() {
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.cutOff)
	n.cutOff = make(chan struct{})
}
