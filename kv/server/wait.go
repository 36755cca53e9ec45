package server

import (
	"context"
	"errors"
	"strconv"
	"time"

	"pingd/kv/blocking"
	"pingd/kv/resp"
	"pingd/kv/socket"
)

// errUnblocked is the reply to a command that was interrupted by CLIENT UNBLOCK ... ERROR.
var errUnblocked = errors.New("UNBLOCKED client unblocked via CLIENT UNBLOCK")

// cmdWait implements WAIT numreplicas timeout. It replies with the number of other nodes that have
// the latest writes. Unlike in Redis, acknowledged writes are already on a majority of the nodes.
func (c *conn) cmdWait(args [][]byte) {
	if count, ok := c.waitReplicas(args[1], args[2]); ok {
		c.Int(int64(count))
	}
}

// cmdWaitAOF implements WAITAOF numlocal numreplicas timeout. A node stores every write on disk
// before it acknowledges it, so the local count is always 1 and the other count is the same as for
// WAIT.
func (c *conn) cmdWaitAOF(args [][]byte) {
	if local := string(args[1]); local != "0" && local != "1" {
		if _, err := strconv.Atoi(local); err != nil {
			c.Fail(resp.MsgNotInteger)
		} else {
			c.Fail("ERR value is out of range, value must between 0 and 1")
		}
		return
	}
	if count, ok := c.waitReplicas(args[2], args[3]); ok {
		c.Array(2)
		c.Int(1)
		c.Int(int64(count))
	}
}

// waitReplicas waits until the requested number of other nodes have the latest writes or the
// timeout expires, and returns how many nodes have them. ok is false if it has replied with an
// error or the connection is broken.
func (c *conn) waitReplicas(replicas, timeoutMillis []byte) (count int, ok bool) {
	n, err := strconv.Atoi(string(replicas))
	if err != nil || n < 0 {
		c.Fail(resp.MsgNotInteger)
		return 0, false
	}
	ms, err := strconv.ParseInt(string(timeoutMillis), 10, 64)
	switch {
	case err != nil:
		c.Fail("ERR timeout is not an integer or out of range")
		return 0, false
	case ms < 0:
		c.Fail("ERR timeout is negative")
		return 0, false
	}
	if c.inExec { // a transaction does not wait
		return c.srv.cfg.Store.WaitReplicas(c.ctx, 0 /* nodes to wait for */), true
	}
	// A timeout of 0 means forever in Redis. pingd waits for an hour at most.
	timeout := time.Hour
	if ms > 0 {
		timeout = min(timeout, time.Duration(min(ms, timeout.Milliseconds()))*time.Millisecond)
	}
	if c.writeOutput() != nil { // the replies to earlier commands must not wait
		c.quit = true
		return 0, false
	}
	// Invalidations of CLIENT TRACKING were held back until those replies had been written.
	c.tracker.End()
	ctx, end := c.beginWait(timeout)
	defer end()
	count = c.srv.cfg.Store.WaitReplicas(ctx, n)
	if context.Cause(ctx) == errUnblocked {
		c.Fail(errUnblocked.Error())
		return 0, false
	}
	return count, true
}

// errClosing interrupts a blocked command whose connection is closing.
var errClosing = errors.New("the connection has ended")

// beginWait marks the connection as blocked and returns a context for the wait. The context is
// canceled when the timeout expires (unless it is 0), when the connection closes, and by CLIENT
// UNBLOCK. The caller must call end after the wait.
func (c *conn) beginWait(timeout time.Duration) (ctx context.Context, end func()) {
	timed, cancelTimeout := c.ctx, func() {}
	if timeout > 0 {
		timed, cancelTimeout = context.WithTimeout(c.ctx, timeout)
	}
	ctx, cancel := context.WithCancelCause(timed)
	c.updateInfo()
	c.waiting.Lock()
	c.waiting.end = cancel
	c.waiting.Unlock()
	if c.closing.Load() { // End may have run before waiting.end was set
		cancel(errClosing)
	}
	c.srv.stats.blocked.Add(1)
	stop := c.watchDisconnect(func() { cancel(errClosing) })
	return ctx, func() {
		stop()
		c.srv.stats.blocked.Add(-1)
		c.endWait(nil)
		cancelTimeout()
	}
}

// endWait interrupts the blocked command, and returns false if there is none. It does not wait for
// the connection's goroutine to cancel the command (see blocking.Command.Leave), because the caller may
// push an element next. It is safe for concurrent use.
func (c *conn) endWait(cause error) bool {
	c.waiting.Lock()
	end, client := c.waiting.end, c.waiting.client
	if end != nil {
		end(cause)
		c.waiting.end = nil
	}
	c.waiting.Unlock()
	if client != nil { // after the unlock, because Leave may call Wake
		client.command.Leave(cause == errClosing)
	}
	return end != nil
}

// Unblock implements CLIENT UNBLOCK for this connection. If fail is set, the blocked command gets
// an error instead of timing out. It is safe for concurrent use.
func (c *conn) Unblock(fail bool) bool {
	if fail {
		return c.endWait(errUnblocked)
	}
	return c.endWait(blocking.ErrForcedTimeout)
}

// watchDisconnect calls onDisconnect if the client disconnects while a blocked command is not
// reading from the connection. stop ends the watch and waits for its goroutine.
func (c *conn) watchDisconnect(onDisconnect func()) (stop func()) {
	nc := socket.BelowTLS(c.nc)
	if c.hasIdleDeadline { // the idle timeout does not apply to blocked clients
		c.hasIdleDeadline = false
		c.setReadDeadline(time.Time{})
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if socket.AwaitEnd(nc) {
			onDisconnect()
		}
	}()
	return func() {
		c.setReadDeadline(longAgo)
		<-done
		c.setReadDeadline(time.Time{})
	}
}

// longAgo is a read deadline in the past, which interrupts a pending read.
var longAgo = time.Unix(1, 0)

// setReadDeadline sets the read deadline. If another goroutine is closing the connection
// (conn.End), the deadline stays in the past, so that the reader is still interrupted.
func (c *conn) setReadDeadline(t time.Time) {
	c.nc.SetReadDeadline(t) //nolint:errcheck // fails only if the connection is closed
	if c.closing.Load() {
		c.nc.SetReadDeadline(longAgo) //nolint:errcheck // fails only if the connection is closed
	}
}
