package server

import (
	"errors"
	"time"

	"pingd/kv/blocking"
	"pingd/kv/socket"
)

// This file connects clients to package blocking, which decides when a blocked command is served.

// runBlocking runs a command that may have to wait for data, such as BLPOP or XREAD BLOCK. The time
// spent waiting does not count as the command's duration.
func (c *conn) runBlocking(cmd *command, args [][]byte) {
	c.flushBatch()
	start := time.Now()
	c.awaitPause(true /* write */)
	reply, waited := c.srv.blocking.Wait(c.ctx, c.engineCommand(cmd, args), start, &blockedClient{conn: c})
	c.Out = append(c.Out, reply...)
	took := time.Since(start) - waited
	c.countReply(cmd, reply, took)
	c.logIfSlow(cmd, args, start, took, 0 /* other commands in the batch */)
	c.srv.stats.commands.Add(1)
}

// BlockedPops returns the number of commands that wait on this node for an element of a list or a
// sorted set. On the leader, it includes the commands of other nodes.
func (s *Server) BlockedPops() int { return s.blocking.BlockedPops() }

// blockedClient implements blocking.Client for one command. The connection's goroutine waits on the
// socket, and everything that ends the wait does so through the read deadline. A blocked client
// therefore needs no timer and no extra goroutine.
type blockedClient struct {
	*conn
	command *blocking.Command // set by Sleep, before it publishes the client in conn.waiting
}

// errServed ends the wait of a command whose reply is ready.
var errServed = errors.New("the blocked command was served")

// ID implements blocking.Client.
func (b *blockedClient) ID() int64 { return b.conn.ID }

// Wake implements blocking.Client. It has no effect on a later command of the same connection.
func (b *blockedClient) Wake() {
	b.waiting.Lock()
	defer b.waiting.Unlock()
	if b.waiting.client == b {
		b.waiting.end(errServed)
	}
}

// Sleep implements blocking.Client. It waits until Wake or CLIENT UNBLOCK is called, the timeout
// expires (0 means never) or the client disconnects. err is the cause that Wake or CLIENT UNBLOCK
// gave.
func (b *blockedClient) Sleep(timeout time.Duration, command *blocking.Command) (disconnected bool, err error) {
	c := b.conn
	if c.writeOutput() != nil { // the replies to earlier commands must not wait
		c.quit = true
		return true, nil
	}
	// Send the invalidations of CLIENT TRACKING, which were held back until those replies had been
	// written.
	c.tracker.End()
	c.updateInfo()

	// The command's timeout replaces the idle timeout, which does not apply to blocked clients.
	deadlineChanged := timeout > 0 || c.hasIdleDeadline
	c.hasIdleDeadline = false
	if deadlineChanged {
		var deadline time.Time
		if timeout > 0 {
			deadline = time.Now().Add(timeout)
		}
		c.setReadDeadline(deadline)
	}

	b.command = command
	c.waiting.Lock()
	c.waiting.client = b
	c.waiting.end = func(cause error) { // called by Wake and CLIENT UNBLOCK, with c.waiting locked
		err = cause
		deadlineChanged = true
		c.waiting.client, c.waiting.end = nil, nil
		c.nc.SetReadDeadline(longAgo) //nolint:errcheck // fails only if the connection is closed
	}
	c.waiting.Unlock()

	c.srv.stats.blocked.Add(1)
	// Check after c.waiting.end is set, because an earlier Wake had no effect. AwaitEnd returns
	// false when the read deadline passes.
	if !command.Finished() && !c.closing.Load() {
		disconnected = socket.AwaitEnd(socket.BelowTLS(c.nc))
	}

	c.waiting.Lock()
	c.waiting.client, c.waiting.end = nil, nil
	c.waiting.Unlock()
	command.Leave(disconnected || c.closing.Load()) // before INFO stops counting the client as blocked
	c.srv.stats.blocked.Add(-1)
	if deadlineChanged {
		c.setReadDeadline(time.Time{})
	}
	c.quit = disconnected || c.closing.Load()
	if c.quit {
		return true, nil
	}
	return false, err
}
