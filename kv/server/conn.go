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
	maxBatch    = 1024      // data commands per Store.Do
	maxBatchOut = 4 << 20   // expected bytes of replies per Store.Do
	firstReads  = 64        // reads in the first batch, while the size of replies is unknown
	maxPassArgs = 4 << 20   // bytes of arguments after which a pass ends
	maxPassOut  = 256 << 10 // bytes of replies after which they are written before the end of a pass
	keptOut     = 64 << 10  // capacity of a reply buffer that is reused

	// maxOutBeforeAuth is maxPassOut before AUTH: many unauthenticated clients that read
	// no replies must not take much memory.
	maxOutBeforeAuth = 2 << 10
)

// conn is one client's connection. Its goroutine works in passes: each reads the commands
// that have arrived, runs them and writes their replies. Fields without their own lock are
// used by that goroutine only.
type conn struct {
	session.Session // with the replies of this pass
	srv             *Server
	ctx             context.Context // ends when the server stops waiting for commands
	nc              net.Conn
	reader          *resp.Reader
	quit            bool // close after this pass
	limited         bool // a read deadline is set
	forOperators    bool // has one of lastPlaces
	replaceable     bool // the TLS handshake or AUTH is still to come: see session.Registry

	batch      batch // data commands to run next
	multi      multi
	inExec     bool // runs the commands of a transaction that the server handles itself
	rdbOnly    bool // REPLCONF rdb-only 1
	subs       pubsub.Session
	tracker    *tracking.Tracker
	leadership leadership                  // of this node, as of this pass
	account    atomic.Pointer[acl.Account] // of the client's user; nil: it may do everything

	settled  int // above 0: how often the client has sent ordinary commands only, see joinLoop
	toSettle int
	unusual  bool // a command of this pass is not ordinary

	created    time.Time // never changes
	last       *command
	lastActive time.Time
	writeUntil time.Time // the current write deadline
	writeErr   error     // of the first write that failed

	// For other goroutines too.
	closing    atomic.Bool            // close after the current pass
	member     atomic.Pointer[member] // while a loop serves the connection
	isResp3    atomic.Bool
	subscribed atomic.Bool
	monitoring atomic.Bool // MONITOR
	output     *outputBuffer
	input      input
	unread     atomic.Int64 // bytes of large replies: see replyMemory
	progress   atomic.Int64 // Unix time in ns at which the client last read some of them
	info       sharedInfo

	waiting struct { // a command that waits, for CLIENT UNBLOCK
		sync.Mutex
		end    context.CancelCauseFunc
		client *blockedClient // nil: WAIT
	}
}

func newConn(ctx context.Context, s *Server, nc net.Conn) *conn {
	c := &conn{
		Session: session.New(s.session, s.clients.NextID(), hostPort(nc.RemoteAddr())),
		srv:     s, ctx: ctx, nc: nc, lastActive: time.Now(), toSettle: s.cfg.settledAfter, settled: -s.cfg.settledAfter,
	}
	c.Users = c
	c.replaceable = !c.Authed || socket.BelowTLS(nc) != nc
	c.Failed, c.OnAuth = c.countError, func(bool) { c.reader.SetLimits(c.limits()) }
	c.reader = resp.NewReader(c, c.limits())
	c.subs = pubsub.NewSession(s.hub, c)
	c.tracker = s.tracking.NewTracker(c.ID, c)
	c.output = newOutputBuffer(outputConfig{send: c.send, limit: s.live.pubsub.Load, cut: c.Cut, lost: c.End, all: &s.messages})
	c.created = c.lastActive
	c.updateInfo()
	return c
}

// limits returns the limits of what the client may send at once.
func (c *conn) limits() resp.Limits {
	if !c.Authed {
		return resp.BeforeAuth()
	}
	return c.srv.limits()
}

// run serves commands until the client disconnects or violates the protocol, or the server
// ends the connection, or until a loop takes it.
func (c *conn) run() (moved bool) {
	err := c.resume()
	for err == nil && !c.quit && !c.closing.Load() {
		if c.joinLoop() {
			return true
		}
		err = c.pass()
	}
	if err != nil {
		c.failed(err)
	}
	return false
}

// resume ends a pass that a loop has begun.
func (c *conn) resume() error {
	switch {
	case len(c.batch.cmds)+len(c.Out) == 0:
		return nil
	case !c.quit && c.reader.Buffered():
		return c.pass()
	}
	c.flush()
	return c.endPass(nil)
}

// failed ends the connection after an error of a pass.
func (c *conn) failed(err error) {
	var bad *resp.ProtocolError
	switch {
	case errors.As(err, &bad):
		c.Fail("ERR " + bad.Error())
		c.write() //nolint:errcheck // closed next
		level := slog.LevelDebug
		if bad == resp.ErrTLS && c.srv.logLimit.Allow() {
			level = slog.LevelInfo // helps to find the client with a wrong configuration
		}
		c.srv.log.Log(c.ctx, level, "protocol error", "client", c.ID, "err", err)
		if c.Authed {
			c.linger()
		}
	case errors.Is(err, resp.ErrTooLarge) && !c.Authed:
	case errors.Is(err, resp.ErrTooLarge):
		c.srv.log.Warn("command exceeds client-query-buffer-limit, connection closed", "client", c.ID, "addr", c.Addr)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), c.closing.Load():
	default:
		c.srv.log.Debug("connection lost", "client", c.ID, "err", err)
	}
}

// pass waits for a command, runs it and all others that have arrived with it, and writes
// their replies together.
func (c *conn) pass() error {
	if err := c.awaitInput(); err != nil {
		return err
	}
	args, err := c.reader.ReadCommand()
	if c.replaceable && err == nil {
		c.Identify(c.nc)
	}
	for held := 0; err == nil; {
		held += c.dispatch(args)
		if c.quit || held > maxPassArgs || !c.reader.Buffered() {
			break
		}
		if len(c.Out) > maxPassOut || !c.Authed && len(c.Out) > maxOutBeforeAuth {
			c.flush()
			if err = c.write(); err != nil {
				return err
			}
		}
		args, err = c.reader.ReadCommand()
	}
	c.flush()
	return c.endPass(err)
}

// endPass writes the replies. err ended the pass, if it is not nil.
func (c *conn) endPass(err error) error {
	c.endCommands()
	if c.replaceable && c.Authed {
		c.replaceable = false
		c.srv.clients.Keep(c.ID)
	}
	c.settle()
	if len(c.Out) == 0 && err != nil {
		return err
	}
	c.lastActive = time.Now()
	c.updateInfo()
	err = errors.Join(err, c.write())
	c.tracker.End()
	return err
}

// endCommands frees what the commands of a pass have used.
func (c *conn) endCommands() {
	c.multi.keep()
	c.reader.Release()
	c.inputDone()
	c.leadership = leadershipUnknown
}

// settle counts a pass for joinLoop.
func (c *conn) settle() {
	switch {
	case c.unusual:
		c.unusual, c.settled = false, -c.toSettle
	case c.toSettle == 0 || c.srv.running.Load() >= crowd:
		c.settled++
	}
}

// awaitInput sets the read deadline for the setting timeout, or removes it. The deadline by
// which End interrupts the reader must stay.
func (c *conn) awaitInput() error {
	limit := c.srv.live.timeout.Load()
	limited := limit > 0 && c.subs.Total() == 0 && !c.monitoring.Load()
	if c.reader.Buffered() || !limited && !c.limited {
		return nil
	}
	var until time.Time
	if c.limited = limited; limited {
		until = time.Now().Add(time.Duration(limit) * time.Second)
	}
	if err := c.nc.SetReadDeadline(until); err != nil {
		return err
	}
	if c.closing.Load() {
		return io.EOF
	}
	return nil
}

// End closes the connection after the current pass. A command that waits ends at once. Safe
// for concurrent use.
func (c *conn) End() {
	c.closing.Store(true)
	c.nc.SetReadDeadline(longAgo) //nolint:errcheck // closed already
	c.endWait(errClosing)
	c.endInLoop()
}

// Cut closes the connection at once and logs the reason. Safe for concurrent use.
func (c *conn) Cut(reason string) {
	if !c.closing.Swap(true) {
		c.srv.stats.cut.Add(1)
		c.srv.log.Warn("connection closed", "client", c.ID, "addr", c.Addr, "err", reason)
	}
	socket.BelowTLS(c.nc).Close() //nolint:errcheck // nothing more to do
	c.endInLoop()
}

// Drop closes the connection at once. Safe for concurrent use.
func (c *conn) Drop() {
	c.closing.Store(true)
	socket.BelowTLS(c.nc).Close() //nolint:errcheck // nothing more to do
	c.endInLoop()
}

// endInLoop makes the loop that serves the connection look at closing.
func (c *conn) endInLoop() {
	if m := c.member.Load(); m != nil {
		m.loop.post(letter{to: m})
	}
}

// close ends subscriptions, sends the remaining output and closes the connection.
func (c *conn) close() {
	c.subs.Leave()
	c.srv.tracking.TurnOff(c.tracker)
	c.srv.monitors.leave(c)
	c.finishOutput()
	c.countRead()
	c.inputDone()
	c.nc.Close() //nolint:errcheck // nothing more to do
}

// countError counts an error reply and makes EXEC fail after one within MULTI.
func (c *conn) countError(text string) {
	c.srv.stats.countError(text)
	if c.last != nil {
		c.last.failed.Add(1)
	}
	c.multi.failed = c.multi.open
}

// updateProto publishes the protocol version to goroutines that send messages.
func (c *conn) updateProto() { c.isResp3.Store(c.Proto >= resp.RESP3) }

func hostPort(a net.Addr) string {
	if a == nil {
		return ""
	}
	return a.String()
}
