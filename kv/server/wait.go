package server

import (
	"context"
	"errors"
	"strconv"
	"time"

	"pingd/kv/resp"
	"pingd/kv/socket"
)

// errUnblocked is the reply of a command whose wait CLIENT UNBLOCK ... ERROR has ended.
var errUnblocked = errors.New("UNBLOCKED client unblocked via CLIENT UNBLOCK")

// cmdWait is WAIT replicas ms: it replies with the number of other nodes that have the
// latest writes. Acknowledged writes are on a majority of nodes already.
func (c *conn) cmdWait(args [][]byte) {
	if have, ok := c.waitReplicas(args[1], args[2]); ok {
		c.Int(int64(have))
	}
}

// cmdWaitAOF is WAITAOF local replicas ms: it also replies with whether this node has the latest writes on disk.
// What a node has is on its disk.
func (c *conn) cmdWaitAOF(args [][]byte) {
	if local := string(args[1]); local != "0" && local != "1" {
		if _, err := strconv.Atoi(local); err != nil {
			c.Fail(resp.MsgNotInteger)
		} else {
			c.Fail("ERR value is out of range, value must between 0 and 1")
		}
		return
	}
	if have, ok := c.waitReplicas(args[2], args[3]); ok {
		c.Array(2)
		c.Int(1)
		c.Int(int64(have))
	}
}

// waitReplicas waits until so many other nodes have the latest writes, or for some milliseconds, and returns how
// many have. It is not ok after replying with an error, or if the connection has ended.
func (c *conn) waitReplicas(replicas, limit []byte) (have int, ok bool) {
	n, err := strconv.Atoi(string(replicas))
	if err != nil || n < 0 {
		c.Fail(resp.MsgNotInteger)
		return 0, false
	}
	ms, err := strconv.ParseInt(string(limit), 10, 64)
	switch {
	case err != nil:
		c.Fail("ERR timeout is not an integer or out of range")
		return 0, false
	case ms < 0:
		c.Fail("ERR timeout is negative")
		return 0, false
	}
	if c.inExec { // a transaction does not wait
		return c.srv.cfg.Store.WaitReplicas(c.ctx, 0), true
	}
	// With 0 Redis waits without a limit; pingd waits for an hour.
	longest := time.Hour
	if ms > 0 {
		longest = min(longest, time.Duration(min(ms, longest.Milliseconds()))*time.Millisecond)
	}
	if c.write() != nil { // earlier replies must not wait too
		c.quit = true
		return 0, false
	}
	c.tracker.End()
	ctx, end := c.await(longest)
	defer end()
	have = c.srv.cfg.Store.WaitReplicas(ctx, n)
	if context.Cause(ctx) == errUnblocked {
		c.Fail(errUnblocked.Error())
		return 0, false
	}
	return have, true
}

// errClosing ends the wait of a command whose connection ends.
var errClosing = errors.New("the connection has ended")

// await returns a context for a command that waits. It ends after limit, unless that is 0, at
// the end of the connection and by CLIENT UNBLOCK. The caller calls end after the wait.
func (c *conn) await(limit time.Duration) (ctx context.Context, end func()) {
	timed, cancelTime := c.ctx, func() {}
	if limit > 0 {
		timed, cancelTime = context.WithTimeout(c.ctx, limit)
	}
	ctx, cancel := context.WithCancelCause(timed)
	c.updateInfo()
	c.waiting.Lock()
	c.waiting.end = cancel
	c.waiting.Unlock()
	if c.closing.Load() { // End may have looked before
		cancel(errClosing)
	}
	c.srv.stats.blocked.Add(1)
	stop := c.onDisconnect(func() { cancel(errClosing) })
	return ctx, func() {
		stop()
		c.srv.stats.blocked.Add(-1)
		c.endWait(nil)
		cancelTime()
	}
}

// endWait ends the wait of a command; false if none waits. Safe for concurrent use.
func (c *conn) endWait(cause error) bool {
	c.waiting.Lock()
	defer c.waiting.Unlock()
	if c.waiting.end == nil {
		return false
	}
	c.waiting.end(cause)
	c.waiting.end = nil
	return true
}

// Unblock ends the wait of a command. Safe for concurrent use.
func (c *conn) Unblock(fail bool) bool {
	if fail {
		return c.endWait(errUnblocked)
	}
	return c.endWait(nil)
}

// onDisconnect calls ended once the client has disconnected, for a command that waits and does
// not read from the connection meanwhile. stop ends the check and waits for that.
func (c *conn) onDisconnect(ended func()) (stop func()) {
	nc := socket.BelowTLS(c.nc)
	if c.limited { // the setting timeout is for idle clients
		c.limited = false
		c.setReadDeadline(time.Time{})
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if socket.AwaitEnd(nc) {
			ended()
		}
	}()
	return func() {
		c.setReadDeadline(longAgo)
		<-done
		c.setReadDeadline(time.Time{})
	}
}

// longAgo is a read deadline that interrupts the reader.
var longAgo = time.Unix(1, 0)

// setReadDeadline sets the read deadline, except that the one of End stays.
func (c *conn) setReadDeadline(t time.Time) {
	c.nc.SetReadDeadline(t) //nolint:errcheck // closed already
	if c.closing.Load() {
		c.nc.SetReadDeadline(longAgo) //nolint:errcheck // closed already
	}
}
