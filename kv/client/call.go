package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"pingd/kv/backoff"
)

// The shortest and the longest delay before a call retries a node that has failed. An election
// lasts for a few such delays.
const (
	backoffMin = 5 * time.Millisecond
	backoffMax = 50 * time.Millisecond
)

// If a node does not reply, it gets the command again on another connection, in case only the first
// connection is dead. The first resend happens after resendTimeouts times Config.TryTimeout. The
// interval then doubles, at most maxDoublings times.
const (
	resendTimeouts = 4
	maxDoublings   = 3
)

// attemptTimeouts is the lifetime of an attempt, in multiples of Config.TryTimeout. With the default it is
// longer than a node waits for its leader, so a node that is alive always reports the outcome itself.
const attemptTimeouts = 50

// A call runs one command on the store, trying as many nodes as necessary.
//
// A machine that has lost power sends nothing, and neither does a node that is waiting for a slow
// disk. A timeout cannot tell them apart: a short one cuts off slow nodes, and a long one makes
// every failover slow. A call therefore does not give up on a node in order to try the next one.
// When an attempt has had no reply for a short time, the call starts another attempt at the next
// node, and the first reply wins:
//
//	leader (silent)  ├── command ──────────────────────────── avoided for a while
//	follower                     ├── command ── reply ──┤
//	                 ◀── 100 ms ─▶
//
// The same rule gets past a node that is cut off from the majority, and past a lost packet.
//
// A command that must not run twice races only up to the point of sending: each attempt first checks that its
// node responds and knows a leader, and only the first to succeed sends the command. See sendOnce.
type call struct {
	client     *Client
	args       []any
	idempotent bool // the command may run twice

	// nodes are the nodes to try, in order. If it is nil, all known nodes are tried, best first.
	nodes []*node
	// prefer, if set, returns false for a reply that should be used only if no other node has a
	// better one. It is meant for commands that a node answers from its own state.
	prefer func(reply any) bool
	// probe marks the client's internal requests. A probe tries each node only once, does not log,
	// and does not trigger a refresh of the member list.
	probe bool

	// sender is the attempt that has sent a command that is not idempotent. It is the only field
	// that the attempts' goroutines modify.
	sender atomic.Pointer[attempt]

	// replyCtx limits the wait for replies to an idempotent command. It may outlive the call; see
	// awaitLosers.
	replyCtx context.Context

	results  chan *attempt
	pending  []*attempt // oldest first
	latest   *attempt   // the most recently started attempt; nil once it has finished
	tried    map[*node]*retrySchedule
	fallback *attempt // the first attempt whose reply prefer rejected
	failure  CallError
}

// An attempt sends a call's command to one node. Each attempt runs on its own goroutine.
type attempt struct {
	node    *node
	started time.Time
	racing  bool        // another attempt was pending when this one started
	sent    atomic.Bool // the attempt has a connection and has begun to send the command

	// Set when the attempt ends:
	reply any
	err   error
}

// retrySchedule determines when a call may try a node again.
type retrySchedule struct {
	due        time.Time
	unanswered int                 // attempts in a row that had no outcome when the next one started
	delays     backoff.Exponential // after failures
}

// run returns the attempt that got a final reply, and the error of the call. The attempt is nil if
// no node gave a final reply.
func (c *call) run(ctx context.Context) (*attempt, error) {
	c.failure = CallError{Command: fmt.Sprint(c.args[0]), kind: ErrUnavailable}
	c.results, c.tried = make(chan *attempt), map[*node]*retrySchedule{}
	// Attempts that have not sent the command yet end with the race. The wait for replies has its own
	// context, so that the attempts that lost can still read their replies afterwards.
	attempts, stopAttempts := context.WithCancel(ctx)
	replies, stopReplies := context.WithCancelCause(context.WithoutCancel(ctx))
	c.replyCtx = replies
	winner, err := c.race(attempts)
	stopAttempts()
	if winner != nil {
		for _, loser := range c.pending {
			c.avoidIfOvertaken(loser, winner)
		}
		c.awaitLosers(func() { stopReplies(nil) })
	} else {
		stopReplies(cmp.Or(ctx.Err(), context.DeadlineExceeded))
		winner = c.collectPending()
	}
	if winner == nil {
		winner = c.fallback
	}
	if winner == nil {
		return nil, err
	}
	outcome := classify(winner.err)
	c.recordOutcome(winner.node, outcome, winner.err)
	switch outcome {
	case rejected:
		return winner, &ReplyError{Command: c.failure.Command, err: winner.err}
	case authFailed:
		return winner, authError(winner.node.addr, len(c.client.cfg.Secrets) > 0, winner.err)
	}
	return winner, nil
}

// awaitLosers lets the pending attempts wait in the background for up to Config.TryTimeout, so that
// their connections can be reused once the replies arrive. It then calls stop. If an argument is a
// byte slice, the attempts are stopped at once, because the caller may reuse the slice.
func (c *call) awaitLosers(stop func()) {
	wait := func(ctx context.Context) {
		defer stop()
		defer context.AfterFunc(ctx, stop)()
		defer time.AfterFunc(c.client.cfg.TryTimeout, stop).Stop()
		for range c.pending {
			<-c.results
		}
	}
	isBuffer := func(arg any) bool { _, ok := arg.([]byte); return ok }
	if len(c.pending) > 0 && !slices.ContainsFunc(c.args, isBuffer) && c.client.spawn(wait) {
		return
	}
	stop()
	for range c.pending {
		<-c.results
	}
}

// collectPending waits for the attempts of a call that has failed, and adds them to its error. It returns an attempt
// whose reply arrived at the last moment, or nil.
func (c *call) collectPending() (winner *attempt) {
	for range c.pending {
		a := <-c.results
		outcome := classify(a.err)
		if outcome.final() && a.sent.Load() {
			winner = a
			continue
		}
		c.recordFailure(a)
		// Blame the node only if it had a full TryTimeout. Otherwise the caller's deadline was too
		// short.
		if time.Since(a.started) >= c.client.cfg.TryTimeout {
			c.recordOutcome(a.node, outcome, a.err)
		}
	}
	return winner
}

// race starts attempts until one of them decides the call, or ctx ends.
func (c *call) race(ctx context.Context) (*attempt, error) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for ctx.Err() == nil {
		nodes, err := c.candidates(ctx)
		if err != nil {
			return nil, err
		}
		next, due := c.nextNode(nodes)
		// A node gets no second attempt in a probe, or once there is a fallback reply.
		exhausted := c.tried[next] != nil && (c.fallback != nil || c.probe)
		if exhausted {
			due = c.giveUpTime()
		}
		// The timer is kept short because the due time can change: an attempt may get its
		// connection, or the list of nodes may be updated.
		switch wait := time.Until(due); {
		case wait > 0:
			timer.Reset(min(wait, c.client.connectDelay()))
		case exhausted:
			return c.fallback, &c.failure
		default:
			c.startAttempt(ctx, next)
			timer.Reset(c.client.connectDelay())
		}
		select {
		case <-timer.C:
		case <-ctx.Done():
		case a := <-c.results:
			if winner, err := c.handleResult(ctx, a); winner != nil || err != nil {
				return winner, err
			}
		}
	}
	c.failure.cause = context.Cause(ctx)
	return nil, &c.failure
}

// candidates returns the nodes that the call may try, best first.
func (c *call) candidates(ctx context.Context) ([]*node, error) {
	all, err := c.client.candidates(ctx) // also reports that the client is closed
	if c.nodes != nil {
		return c.nodes, err
	}
	return all, err
}

// nextNode returns the node for the next attempt and the time at which to start it. Nodes that have
// not been tried yet come first.
func (c *call) nextNode(nodes []*node) (next *node, due time.Time) {
	for _, n := range nodes {
		s := c.tried[n]
		if s == nil {
			next, due = n, time.Time{}
			break
		}
		if next == nil || s.due.Before(due) {
			next, due = n, s.due
		}
	}
	if c.sender.Load() != nil { // no further attempt while a command that must not run twice may be running
		return next, time.Now().Add(time.Hour)
	}
	if c.latest == nil {
		return next, due
	}
	// The latest attempt gets a head start before the next one begins: a short time to connect or,
	// once it has sent the command, a time for the reply that grows with the store's usual latency.
	delay := c.client.connectDelay()
	if c.latest.sent.Load() {
		delay = c.client.replyDelay()
	}
	if earliest := c.latest.started.Add(delay); earliest.After(due) {
		due = earliest
	}
	return next, due
}

// giveUpTime returns when a call that starts no more attempts stops waiting for the pending ones.
func (c *call) giveUpTime() time.Time {
	if len(c.pending) == 0 {
		return time.Time{}
	}
	wait := c.client.cfg.TryTimeout
	if c.fallback != nil {
		wait = c.client.connectDelay()
	}
	return c.pending[len(c.pending)-1].started.Add(wait)
}

// startAttempt starts an attempt at n.
func (c *call) startAttempt(ctx context.Context, n *node) {
	s := c.tried[n]
	if s == nil {
		s = &retrySchedule{delays: backoff.Exponential{Min: backoffMin, Max: backoffMax}}
		c.tried[n] = s
	}
	// An earlier attempt at this node is still without a reply.
	if slices.ContainsFunc(c.pending, func(a *attempt) bool { return a.node == n }) {
		s.unanswered++
		c.recordOutcome(n, silent, context.DeadlineExceeded)
	}
	a := &attempt{node: n, started: time.Now(), racing: len(c.pending) > 0}
	s.due = a.started.Add(resendTimeouts * c.client.cfg.TryTimeout << min(s.unanswered, maxDoublings))
	c.pending = append(c.pending, a)
	c.latest = a
	go func() {
		a.reply, a.err = c.send(ctx, a)
		c.results <- a
	}()
}

// send takes a connection, sends the command and waits for the reply.
func (c *call) send(ctx context.Context, a *attempt) (any, error) {
	limit := unlimited // of connections to the node
	if a.racing {
		limit = racingLimit
	}
	cn, err := a.node.pool.take(ctx, limit)
	if err != nil {
		return nil, err
	}
	defer a.node.pool.giveBack(cn)
	if c.idempotent {
		ctx = c.replyCtx
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeouts*c.client.cfg.TryTimeout)
	defer cancel()
	if !c.idempotent {
		return c.sendOnce(ctx, a, cn)
	}
	a.sent.Store(true)
	reply, err := cn.do(ctx, c.failure.Command, c.args[1:]...)
	if errors.Is(err, context.Canceled) {
		err = context.Cause(ctx)
	}
	return reply, err
}

// handleResult processes a finished attempt. It returns a winner or an error if the attempt decides
// the call, and two nils otherwise.
func (c *call) handleResult(ctx context.Context, a *attempt) (*attempt, error) {
	c.removePending(a)
	outcome := classify(a.err)
	sender := c.sender.Load()
	otherIsSender := sender != nil && sender != a
	switch {
	case errors.Is(a.err, errOtherSender): // another attempt has sent the command, so this one did not
		c.tried[a.node].due = time.Now().Add(backoffMin)
		return nil, nil //nolint:nilnil // undecided
	case outcome == replied && c.prefer != nil && !c.prefer(a.reply):
		if c.fallback == nil {
			c.fallback = a
		}
		return nil, nil //nolint:nilnil // undecided
	case outcome == replied:
		c.client.observeLatency(time.Since(a.started))
		return a, nil
	case outcome.final() && !otherIsSender && c.fallback == nil:
		// The node has refused the command, and so would any other node. The refusal decides the call,
		// unless the command is running elsewhere or a reply is already at hand.
		return a, nil
	}
	c.recordFailure(a)
	if ctx.Err() == nil || time.Since(a.started) >= c.client.cfg.TryTimeout { // not merely cut short by the caller
		c.recordOutcome(a.node, outcome, a.err)
	}
	// A command that must not run twice may be sent again only if it has certainly not run.
	if sender == a {
		if outcome.mayHaveRun() {
			c.failure.cause = context.Cause(ctx)
			return nil, &c.failure
		}
		c.sender.Store(nil)
	}
	s := c.tried[a.node]
	s.due = time.Now().Add(backoff.Jitter(s.delays.Next()))
	return nil, nil //nolint:nilnil // undecided
}

func (c *call) removePending(a *attempt) {
	c.pending = slices.DeleteFunc(c.pending, func(other *attempt) bool { return other == a })
	if c.latest == a {
		c.latest = nil
	}
}

// recordFailure adds a failed attempt to the error of the call.
func (c *call) recordFailure(a *attempt) {
	if errors.Is(a.err, errOtherSender) {
		return
	}
	c.failure.addFailure(a.node.addr, a.err)
	if classify(a.err).mayHaveRun() {
		c.failure.kind = ErrUncertain
	}
}

// avoidIfOvertaken makes later calls avoid a node that had a head start and still lost the race.
func (c *call) avoidIfOvertaken(loser, winner *attempt) {
	if loser.node == winner.node || !loser.started.Before(winner.started) {
		return
	}
	loser.node.markFailed(time.Now(), silent)
	if !c.probe {
		const afterFailure = true
		c.client.refreshMembersIfStale(afterFailure)
	}
}

// recordOutcome updates the health of a node after an attempt.
func (c *call) recordOutcome(n *node, result outcome, err error) {
	switch {
	case !c.probe:
		c.client.recordOutcome(n, result, err)
	case !result.final():
		n.markFailed(time.Now(), result)
	}
}
