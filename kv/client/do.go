package client

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"pingd/kv/backoff"
)

// startupGrace is how long a new client tolerates failures before it logs a warning. The store may
// be starting at the same time, and has to elect a leader first.
const startupGrace = 3 * time.Second

// Do runs one command and returns its reply: a string, an int64, a []any, or nil for a null reply.
// It retries on other nodes until ctx is done, so ctx should have a deadline. A read-only command
// is retried after any failure. Other commands are retried only after a failure that proves that
// they did not run.
//
// The error is ErrAuth, ErrUnavailable (the command did not run), ErrUncertain (it may have run),
// ErrClosed, or a *ReplyError with the command's own error reply.
func (c *Client) Do(ctx context.Context, args ...any) (any, error) {
	return c.run(ctx, isReadOnly(args), args)
}

// Once runs a command exactly once, using pingd's ONCE command. The store keeps the reply under the
// token for ttl, so the command can safely be retried on any node until one replies or ctx is done.
// After ErrUncertain, the caller may call Once again with the same token within ttl.
func (c *Client) Once(ctx context.Context, ttl time.Duration, token string, args ...any) (any, error) {
	full := make([]any, 0, len(args)+3)
	full = append(full, "ONCE", token, ttl.Milliseconds())
	return c.run(ctx, true /* idempotent */, append(full, args...))
}

// OnceIncr adds one to key for each token that has not been counted within the last ttl, and
// returns each token's number (pingd's ONCEINCR command). It returns the same errors as Once.
func (c *Client) OnceIncr(ctx context.Context, key string, ttl time.Duration, tokens []string) ([]int64, error) {
	args := make([]any, 0, len(tokens)+3)
	args = append(args, "ONCEINCR", key, ttl.Milliseconds())
	for _, t := range tokens {
		args = append(args, t)
	}
	reply, err := c.run(ctx, true /* idempotent */, args)
	if err != nil {
		return nil, err
	}
	list, ok := reply.([]any)
	if !ok || len(list) != len(tokens) {
		return nil, fmt.Errorf("ONCEINCR %s: unexpected reply %T for %d tokens", key, reply, len(tokens))
	}
	numbers := make([]int64, len(list))
	for i, v := range list {
		if numbers[i], ok = v.(int64); !ok {
			return nil, fmt.Errorf("ONCEINCR %s: unexpected element %T", key, v)
		}
	}
	return numbers, nil
}

// run runs a command on the first node that can serve it. An idempotent command may run more than
// once.
func (c *Client) run(ctx context.Context, idempotent bool, args []any) (any, error) {
	winner, err := (&call{client: c, args: args, idempotent: idempotent}).run(ctx)
	if err != nil {
		return nil, err
	}
	return winner.reply, nil
}

// connectDelay returns how long a call waits for a connection before it also tries the next node.
func (c *Client) connectDelay() time.Duration { return min(c.cfg.TryTimeout, DefaultTryTimeout) / 3 }

// replyDelay returns how long a call waits for a reply before it also tries the next node. A store that is
// slow gets more time, so that it does not receive every command twice.
func (c *Client) replyDelay() time.Duration {
	usual := time.Duration(c.latency.Load())
	return min(max(2*usual, c.cfg.TryTimeout/3), c.cfg.TryTimeout)
}

// observeLatency adds the duration of a successful attempt to the moving average, with a weight of
// a quarter.
func (c *Client) observeLatency(took time.Duration) {
	usual := c.latency.Load()
	c.latency.Store(usual + (int64(took)-usual)/4) // a lost update does no harm
}

// tryNode sends a command to one node, without retries.
func (c *Client) tryNode(ctx context.Context, n *node, timeout time.Duration, args []any) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return n.do(ctx, fmt.Sprint(args[0]), args[1:]...)
}

// recordOutcome updates the health of a node after an attempt. It logs the beginning and the end
// of a series of failures, and refreshes the member list if that is due.
func (c *Client) recordOutcome(n *node, result outcome, err error) {
	failed := !result.final() // a reply, even an error that every node would give, shows that the node works
	if failed {
		n.markFailed(time.Now(), result)
	} else {
		n.markHealthy()
	}
	var recovered, outageBegan bool
	c.mu.Lock()
	switch {
	case result == replied:
		recovered = c.outageLogged
		c.outageLogged = false
		c.everReplied = true
		c.failingSince = time.Time{}
	case failed && !c.outageLogged:
		if c.failingSince.IsZero() {
			c.failingSince = time.Now()
		}
		outageBegan = c.everReplied || time.Since(c.failingSince) >= startupGrace
		c.outageLogged = outageBegan
	}
	c.mu.Unlock()
	switch {
	case recovered:
		c.log.Info("store is responding again", "node", n.addr)
	case outageBegan:
		c.log.Warn("store node failed", "node", n.addr, "err", err)
	case failed:
		c.log.Debug("store node failed", "node", n.addr, "err", err)
	}
	c.refreshMembersIfStale(failed)
}

// sleepWithJitter sleeps for between d/2 and d. It returns ctx.Err() if ctx is done first.
func sleepWithJitter(ctx context.Context, d time.Duration) error {
	if !backoff.Sleep(ctx, backoff.Jitter(d)) {
		return ctx.Err()
	}
	return nil
}

// asInt converts an integer reply, or a string that holds an integer.
func asInt(v any) (int64, bool) {
	switch v := v.(type) {
	case int64:
		return v, true
	case string:
		n, err := strconv.ParseInt(v, 10, 64)
		return n, err == nil
	}
	return 0, false
}
