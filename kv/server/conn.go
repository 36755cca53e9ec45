package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/acl"
	"pingd/kv/resp"
	"pingd/kv/resp/session"
	"pingd/kv/server/pubsub"
	"pingd/kv/server/tracking"
	"pingd/kv/socket"
)

const (
	maxBatchCommands   = 1024      // data commands per call of Store.Do
	maxBatchReplyBytes = 4 << 20   // expected bytes of replies per call of Store.Do
	maxFirstBatchReads = 64        // reads per batch while the size of replies is unknown
	maxPassArgBytes    = 4 << 20   // bytes of arguments after which a pass ends
	maxPassReplyBytes  = 256 << 10 // bytes of replies that are buffered before a pass writes them
	maxReusedBuffer    = 64 << 10  // largest reply buffer that is kept for reuse

	// maxReplyBytesBeforeAuth replaces maxPassReplyBytes until the client has logged in, so that
	// many unauthenticated clients that never read their replies cannot use much memory.
	maxReplyBytesBeforeAuth = 2 << 10
)

// conn is the connection of one client. It is served in passes, as the package comment describes.
//
// A connection has one owner at a time: its goroutine, or the event loop that it has moved to. Only
// the owner may use fields that are neither atomic nor guarded by a lock.
type conn struct {
	session.Session // login, name and database; Out collects the replies of the current pass

	// These fields never change.
	srv     *Server
	ctx     context.Context // done when the stopping server no longer waits for commands
	nc      net.Conn
	reader  *resp.Reader
	output  *outputBuffer
	tracker *tracking.Tracker
	created time.Time

	// The connection's place among the maxclients connections.
	loginPending bool // the TLS handshake or AUTH is still to come, so a new client may displace this one
	reserved     bool // accepted beyond maxclients, for an operator; see maxReservedConns

	// The state of the current pass.
	batch       batch      // data commands that have not run yet
	leadership  leadership // of this node, cached for the pass
	lastCommand *command
	inExec      bool // EXEC is running the queued commands that the server handles itself
	quit        bool // the owner closes the connection after this pass

	// State that commands have set up.
	multi   multi
	subs    pubsub.Session
	rdbOnly bool // set by REPLCONF rdb-only 1

	// The state of the socket.
	input           connInput
	lastActive      time.Time
	hasIdleDeadline bool // a read deadline enforces the idle timeout
	writeDeadline   time.Time
	writeErr        error // the error of the first write that failed

	// These fields decide when the connection moves to an event loop; see updateJoinScore.
	joinScore         int  // starts at -passesToJoin; the connection may move once it reaches 0
	passesToJoin      int  // doubles each time the connection turns out not to suit a loop
	sawNonLoopCommand bool // the current pass has a command that a loop cannot run

	// The remaining fields are also used by other goroutines.
	closing           atomic.Bool                 // like quit, but any goroutine may set it
	account           atomic.Pointer[acl.Account] // nil if the client may do everything
	inLoop            atomic.Pointer[loopConn]    // set while an event loop owns the connection
	usesRESP3         atomic.Bool
	subscribed        atomic.Bool
	monitoring        atomic.Bool  // the client has sent MONITOR
	unreadBytes       atomic.Int64 // bytes of large replies that are charged to replyMemory
	lastWriteProgress atomic.Int64 // Unix time in ns at which the client last read some of these bytes
	info              publishedInfo

	// waiting describes the command that is blocked, so that others can interrupt it.
	waiting struct {
		sync.Mutex
		end    context.CancelCauseFunc // interrupts the command; nil if no command is blocked
		client *blockedClient          // nil for WAIT and WAITAOF
	}
}

func newConn(ctx context.Context, s *Server, nc net.Conn) *conn {
	now := time.Now()
	c := &conn{
		Session:      session.New(s.session, s.clients.NextID(), hostPort(nc.RemoteAddr())),
		srv:          s,
		ctx:          ctx,
		nc:           nc,
		created:      now,
		lastActive:   now,
		passesToJoin: s.cfg.passesToJoin,
		joinScore:    -s.cfg.passesToJoin,
	}
	// The session calls back into the connection to log users in, count errors and, after a login,
	// raise the limits on the size of commands.
	c.Users = c
	c.loginPending = !c.Authed || socket.BelowTLS(nc) != nc
	c.Failed = c.countError
	c.OnAuth = func(bool) { c.reader.SetLimits(c.inputLimits()) }
	c.reader = resp.NewReader(c, c.inputLimits())
	c.subs = pubsub.NewSession(s.hub, c)
	c.tracker = s.tracking.NewTracker(c.ID, c)
	c.output = newOutputBuffer(outputConfig{send: c.send, limit: s.live.pubsubLimit.Load, cut: c.Cut, onSendError: c.End, memory: &s.messages})
	c.updateInfo()
	return c
}

// inputLimits returns the limits on the size of the client's commands.
func (c *conn) inputLimits() resp.Limits {
	if !c.Authed {
		return resp.BeforeAuth()
	}
	return c.srv.inputLimits()
}

// run serves commands until the client disconnects or violates the protocol, until the server
// closes the connection, or until the connection moves to an event loop. It returns true in the
// last case.
func (c *conn) run() (moved bool) {
	err := c.resumePass()
	for err == nil && !c.quit && !c.closing.Load() {
		if c.joinLoop() {
			return true
		}
		err = c.runPass()
	}
	if err != nil {
		c.handlePassError(err)
	}
	return false
}

// resumePass completes the pass that an event loop began before it gave the connection up. There is
// such a pass if commands or replies are pending.
func (c *conn) resumePass() error {
	switch {
	case len(c.batch.cmds)+len(c.Out) == 0:
		return nil
	case !c.quit && c.reader.Buffered():
		return c.runPass()
	}
	c.flushBatch()
	return c.endPass(nil)
}

// handlePassError reports the error that ends a connection to the log and, for a protocol error, to
// the client.
func (c *conn) handlePassError(err error) {
	var protoErr *resp.ProtocolError
	switch {
	case errors.As(err, &protoErr):
		c.Fail("ERR " + protoErr.Error())
		c.writeOutput() //nolint:errcheck // the connection is about to be closed
		level := slog.LevelDebug
		if protoErr == resp.ErrTLS && c.srv.logLimit.Allow() {
			level = slog.LevelInfo // helps the operator to find a client with the wrong TLS setting
		}
		c.srv.log.Log(c.ctx, level, "protocol error", "client", c.ID, "err", err)
		if c.Authed {
			c.linger()
		}
	case errors.Is(err, resp.ErrTooLarge) && !c.Authed: // not logged, so that unauthenticated clients cannot flood the log
	case errors.Is(err, resp.ErrTooLarge):
		c.srv.log.Warn("command exceeds client-query-buffer-limit, connection closed", "client", c.ID, "addr", c.Addr)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), c.closing.Load():
	default:
		c.srv.log.Debug("connection lost", "client", c.ID, "err", err)
	}
}

// runPass waits for a command, runs it and all other commands that have arrived with it, and writes
// their replies together.
func (c *conn) runPass() error {
	if err := c.updateIdleDeadline(); err != nil {
		return err
	}
	args, err := c.reader.ReadCommand()
	if c.loginPending && err == nil {
		c.Identify(c.nc)
	}
	for argBytes := 0; err == nil; {
		argBytes += c.dispatch(args)
		if c.quit || argBytes > maxPassArgBytes || !c.reader.Buffered() {
			break
		}
		mustWrite := len(c.Out) > maxPassReplyBytes || (!c.Authed && len(c.Out) > maxReplyBytesBeforeAuth)
		if mustWrite {
			c.flushBatch()
			if err = c.writeOutput(); err != nil {
				return err
			}
		}
		args, err = c.reader.ReadCommand()
	}
	c.flushBatch()
	return c.endPass(err)
}

// endPass finishes a pass and writes its replies. err is the read error that ended the pass, or
// nil.
func (c *conn) endPass(err error) error {
	c.releaseCommands()
	if c.loginPending && c.Authed {
		c.loginPending = false
		c.srv.clients.Keep(c.ID)
	}
	c.updateJoinScore()
	if len(c.Out) == 0 && err != nil {
		return err
	}
	c.lastActive = time.Now()
	c.updateInfo()
	err = errors.Join(err, c.writeOutput())
	c.tracker.End()
	return err
}

// releaseCommands frees the memory of the commands of a pass, and resets the state that is cached
// for a pass.
func (c *conn) releaseCommands() {
	c.multi.copyArgs()
	c.reader.Release()
	c.releaseInput()
	c.leadership = leadershipUnknown
}

// updateJoinScore counts a finished pass toward moving the connection to an event loop. A pass
// counts only while enough other clients are busy for a loop to pay off, and a command that a loop
// cannot run restarts the count.
func (c *conn) updateJoinScore() {
	switch {
	case c.sawNonLoopCommand:
		c.sawNonLoopCommand, c.joinScore = false, -c.passesToJoin
	case c.passesToJoin == 0 || c.srv.running.Load() >= minConcurrency: // 0 makes connections join at once, in tests
		c.joinScore++
	}
}

// updateIdleDeadline sets or removes the read deadline that enforces the idle timeout (CONFIG SET
// timeout). Subscribers and monitors are exempt from that timeout.
func (c *conn) updateIdleDeadline() error {
	timeout := c.srv.live.timeout.Load()
	wantDeadline := timeout > 0 && c.subs.Total() == 0 && !c.monitoring.Load()
	if c.reader.Buffered() || (!wantDeadline && !c.hasIdleDeadline) {
		return nil
	}
	c.hasIdleDeadline = wantDeadline
	var until time.Time
	if wantDeadline {
		until = time.Now().Add(time.Duration(timeout) * time.Second)
	}
	if err := c.nc.SetReadDeadline(until); err != nil {
		return err
	}
	// The new deadline may have replaced the deadline with which End interrupts the reader.
	if c.closing.Load() {
		return io.EOF
	}
	return nil
}

// End closes the connection after the current pass, and interrupts a blocked command. It is safe
// for concurrent use.
func (c *conn) End() {
	c.closing.Store(true)
	c.nc.SetReadDeadline(longAgo) //nolint:errcheck // fails only if the connection is closed
	c.endWait(errClosing)
	c.notifyLoop()
}

// Cut closes the connection immediately, counts it and logs the reason. It is safe for concurrent
// use.
func (c *conn) Cut(reason string) {
	if !c.closing.Swap(true) {
		c.srv.stats.cut.Add(1)
		c.srv.log.Warn("connection closed", "client", c.ID, "addr", c.Addr, "err", reason)
	}
	socket.BelowTLS(c.nc).Close() //nolint:errcheck // nothing more to do
	c.notifyLoop()
}

// Drop closes the connection immediately, without logging. It is safe for concurrent use.
func (c *conn) Drop() {
	c.closing.Store(true)
	socket.BelowTLS(c.nc).Close() //nolint:errcheck // nothing more to do
	c.notifyLoop()
}

// notifyLoop makes the event loop that owns the connection, if any, notice that closing is set.
func (c *conn) notifyLoop() {
	if lc := c.inLoop.Load(); lc != nil {
		lc.loop.post(loopEvent{conn: lc})
	}
}

// close ends subscriptions, sends the remaining output and closes the connection.
func (c *conn) close() {
	c.subs.Leave()
	c.srv.tracking.TurnOff(c.tracker)
	c.srv.monitors.leave(c)
	c.finishOutput()
	c.releaseUnread()
	c.releaseInput()
	c.nc.Close() //nolint:errcheck // nothing more to do
}

// countError counts an error reply. Inside MULTI, the error also aborts the transaction.
func (c *conn) countError(text string) {
	c.srv.stats.countError(text)
	if c.lastCommand != nil {
		c.lastCommand.failed.Add(1)
	}
	if c.multi.isOpen() {
		c.multi.state = txnAborted
	}
}

// updateProto publishes the protocol version to goroutines that send messages.
func (c *conn) updateProto() { c.usesRESP3.Store(c.Proto >= resp.RESP3) }

func hostPort(a net.Addr) string {
	if a == nil {
		return ""
	}
	return a.String()
}
