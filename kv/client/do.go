package client

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"pingd/kv/backoff"
)

// startTime is how long a store may take to its first answer before that is a fault: it may
// start together with its clients, and has to elect a leader.
const startTime = 3 * time.Second

// Do runs one command and returns its reply: string, int64, []any, or nil for a
// null reply. It tries other nodes until ctx ends, as long as that is safe: a command
// that only reads is repeated after any failure, others only after a failure which
// shows that the command did not run. Give ctx a deadline.
//
// Errors: ErrAuth, ErrUnavailable (it did not run), ErrUncertain (it may have
// run), ErrClosed, or the command's own error reply.
func (c *Client) Do(ctx context.Context, args ...any) (any, error) {
	return c.run(ctx, readOnly(args), args)
}

// Once runs one command exactly once (pingd's command ONCE): the store keeps the reply
// under the token for ttl, so the command can be sent again, to any node, until one
// answers or ctx ends. After ErrUncertain the caller can repeat the call with the same
// token within ttl.
func (c *Client) Once(ctx context.Context, ttl time.Duration, token string, args ...any) (any, error) {
	full := make([]any, 0, len(args)+3)
	full = append(full, "ONCE", token, ttl.Milliseconds())
	return c.run(ctx, true, append(full, args...))
}

// OnceIncr adds one to key for each token that was not counted in the last ttl,
// and returns each token's number (pingd's command ONCEINCR). Errors as Once.
func (c *Client) OnceIncr(ctx context.Context, key string, ttl time.Duration, tokens []string) ([]int64, error) {
	args := make([]any, 0, len(tokens)+3)
	args = append(args, "ONCEINCR", key, ttl.Milliseconds())
	for _, t := range tokens {
		args = append(args, t)
	}
	reply, err := c.run(ctx, true, args)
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

// run runs a command on the first node that can. A repeatable command may run twice.
func (c *Client) run(ctx context.Context, repeatable bool, args []any) (any, error) {
	winner, err := (&call{client: c, args: args, repeatable: repeatable}).run(ctx)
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

// observeLatency adds the duration of a successful attempt to the moving average.
func (c *Client) observeLatency(took time.Duration) {
	usual := c.latency.Load()
	c.latency.Store(usual + (int64(took)-usual)/4) // a lost update does no harm
}

// try runs the command on one node.
func (c *Client) try(ctx context.Context, n *node, timeout time.Duration, args []any) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return n.do(ctx, fmt.Sprint(args[0]), args[1:]...)
}

// note records the outcome of one try for later ones.
func (c *Client) note(n *node, v outcome, err error) {
	if v.final() {
		n.worked()
	} else {
		n.failed(time.Now(), v)
	}
	c.mu.Lock()
	change := false
	switch {
	case v == answered:
		change, c.unreached, c.everWorked = c.unreached, false, true
		c.silentFrom = time.Time{}
	case !v.final() && !c.unreached:
		if c.silentFrom.IsZero() {
			c.silentFrom = time.Now()
		}
		change = c.everWorked || time.Since(c.silentFrom) >= startTime
		c.unreached = change
	}
	c.mu.Unlock()
	switch {
	case change && v == answered:
		c.log.Info("store answers again", "node", n.addr)
	case change:
		c.log.Warn("store node failed", "node", n.addr, "err", err)
	case !v.final():
		c.log.Debug("store node failed", "node", n.addr, "err", err)
	}
	c.learnSoon(!v.final())
}

// pause waits for d, less some jitter. It returns the error of ctx if that is done first.
func pause(ctx context.Context, d time.Duration) error {
	if !backoff.Sleep(ctx, backoff.Jitter(d)) {
		return ctx.Err()
	}
	return nil
}

// asInt reads an integer out of a reply that may be a string.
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
