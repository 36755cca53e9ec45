package server

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"time"

	"pingd/kv/engine"
	"pingd/kv/resp"
)

// clientPause implements CLIENT PAUSE, which delays the commands of all clients. The zero value
// delays nothing. It is safe for concurrent use.
type clientPause struct {
	mu     sync.Mutex
	until  time.Time
	all    bool          // reads are delayed too
	lifted chan struct{} // closed by CLIENT UNPAUSE
}

// set starts a pause of all commands, or of writes only.
func (p *clientPause) set(until time.Time, all bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	// As in Redis, a new pause never shortens or narrows the current one.
	if p.until.After(until) {
		until = p.until
	}
	if time.Now().Before(p.until) {
		all = all || p.all
	}
	p.until, p.all = until, all
	if p.lifted == nil {
		p.lifted = make(chan struct{})
	}
}

// lift ends the pause (CLIENT UNPAUSE).
func (p *clientPause) lift() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.until = time.Time{}
	if p.lifted != nil {
		close(p.lifted)
		p.lifted = nil
	}
}

// awaitPause waits while CLIENT PAUSE delays a read or, if write is set, a write. As in Redis, the
// client counts as blocked during the wait.
func (c *conn) awaitPause(write bool) {
	if left, _ := c.srv.pause.remaining(write); left <= 0 {
		return
	}
	c.srv.stats.blocked.Add(1)
	defer c.srv.stats.blocked.Add(-1)
	c.srv.pause.wait(c.ctx, write)
}

// awaitPauseFor is like awaitPause for a batch. Commands that go through the log without changing
// data, such as SCRIPT LOAD, are treated as reads.
func (c *conn) awaitPauseFor(cmds []engine.Command, write bool) {
	if left, _ := c.srv.pause.remaining(write); left > 0 {
		c.awaitPause(write && c.srv.cfg.Store.Engine().MayChange(cmds))
	}
}

// remaining returns how long a read or a write still has to wait, and a channel that is closed if
// the pause is lifted earlier.
func (p *clientPause) remaining(write bool) (d time.Duration, lifted <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.until.IsZero() || !(write || p.all) { // no pause, or a read during a pause of writes
		return 0, nil
	}
	return time.Until(p.until), p.lifted
}

// wait blocks until the pause no longer applies or ctx is done. write says whether the waiting
// commands include a write.
func (p *clientPause) wait(ctx context.Context, write bool) {
	for {
		left, lifted := p.remaining(write)
		if left <= 0 {
			return
		}
		timer := time.NewTimer(left)
		select {
		case <-timer.C:
		case <-lifted:
		case <-ctx.Done():
		}
		timer.Stop()
		if ctx.Err() != nil {
			return
		}
	}
}

// cmdPause implements CLIENT PAUSE milliseconds [WRITE|ALL].
func (p *clientPause) cmdPause(w *resp.Writer, args [][]byte) {
	ms, err := strconv.ParseInt(string(args[2]), 10, 64)
	all := true
	if len(args) == 4 {
		switch strings.ToUpper(string(args[3])) {
		case "WRITE":
			all = false
		case "ALL":
		default:
			w.Fail("ERR CLIENT PAUSE mode must be WRITE or ALL")
			return
		}
	}
	switch {
	case len(args) > 4:
		w.Fail(resp.MsgSyntax)
	case err != nil:
		w.Fail("ERR timeout is not an integer or out of range")
	case ms < 0:
		w.Fail("ERR timeout is negative")
	default:
		ms = min(ms, int64(24*time.Hour/time.Millisecond)) // at most a day
		p.set(time.Now().Add(time.Duration(ms)*time.Millisecond), all)
		w.OK()
	}
}
