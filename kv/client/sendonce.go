package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Timeouts for commands that are not idempotent, in multiples of Config.TryTimeout.
const (
	// leaderWaitTimeouts is how long an attempt holds the command back while its node knows no
	// leader, to give other nodes a chance.
	leaderWaitTimeouts = 3
	// silenceTimeouts is how long the node that is running the command may take to reply to a PING.
	silenceTimeouts = 4
)

// errOtherSender ends an attempt that was ready to send the command after another attempt had sent
// it.
var errOtherSender = errors.New("the command was already sent to another node")

// errSilent ends the wait for the reply of a node that no longer responds at all.
var errSilent = fmt.Errorf("the node has stopped responding: %w", context.DeadlineExceeded)

// sendOnce sends a command that must not run twice, unless another attempt of the call has already
// sent it. The attempts of a call run concurrently at different nodes, and the first to set
// c.sender sends.
//
// If such a command is sent to a silent node, its outcome is unknown and the call fails. The node
// must therefore first respond on this connection. After that, the command may take a long time, as
// long as the node keeps responding to PING. A client that knows only one node has no alternative,
// and skips both checks. A *connectError tells the call that nothing was sent.
func (c *call) sendOnce(ctx context.Context, a *attempt, cn *conn) (any, error) {
	nodes, _ := c.candidates(ctx) // race reports the error
	hasChoice := len(nodes) > 1
	if hasChoice {
		if err := c.client.awaitLeader(ctx, cn); err != nil {
			return nil, &connectError{err}
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, &connectError{err}
	}
	if !c.sender.CompareAndSwap(nil, a) {
		return nil, errOtherSender
	}
	a.sent.Store(true)
	if !hasChoice {
		return cn.do(ctx, c.failure.Command, c.args[1:]...)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	watcher.Go(func() {
		if c.client.awaitSilence(ctx, a.node) {
			cancel(errSilent)
		}
	})
	reply, err := cn.do(ctx, c.failure.Command, c.args[1:]...)
	if errors.Is(err, context.Canceled) && errors.Is(context.Cause(ctx), errSilent) {
		err = errSilent
	}
	return reply, err
}

// awaitLeader returns nil once the node at the other end of cn responds and knows a leader. It also
// returns nil if the node rejects PINGD MEMBERS or still has no leader after a while. The reply to
// the actual command then gives the reason.
func (c *Client) awaitLeader(ctx context.Context, cn *conn) error {
	for began := time.Now(); ; {
		reply, err := cn.do(ctx, "PINGD", "MEMBERS")
		if broken := cn.Err(); broken != nil {
			return cmp.Or(err, broken)
		}
		if err != nil || listsLeader(reply) || time.Since(began) >= leaderWaitTimeouts*c.cfg.TryTimeout {
			return nil //nolint:nilerr // an error reply is a response
		}
		if err := sleepWithJitter(ctx, backoffMax); err != nil {
			return err
		}
	}
}

// awaitSilence pings a node repeatedly. It returns true when a PING times out, and false when ctx
// is done.
func (c *Client) awaitSilence(ctx context.Context, n *node) bool {
	for sleepWithJitter(ctx, c.cfg.TryTimeout) == nil {
		_, err := c.tryNode(ctx, n, silenceTimeouts*c.cfg.TryTimeout, []any{"PING"})
		if ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
			return true
		}
	}
	return false
}
