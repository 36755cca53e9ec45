package sentinel

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/resp"
	"pingd/kv/resp/session"
	"pingd/kv/socket"
)

// commandLimits restricts what an authenticated client may send. Sentinel's commands are short.
var commandLimits = resp.Limits{MaxBulk: 64 << 10, MaxArgs: 2048, MaxTotal: 1 << 20}

// client is one connection.
type client struct {
	session.Session // its Out field holds the replies that have not been written
	server          *Server
	conn            net.Conn
	reader          *resp.Reader
	started         time.Time

	// These fields belong to the reading goroutine.
	quit        bool // close after the reply
	replaceable bool // not authenticated yet, so a new client may displace it; see session.Registry
	lastCommand string
	tracking    bool // set by CLIENT TRACKING, which has no effect because there are no keys

	subs            subscriptions
	deliveryStarted bool // the goroutine deliverMessages has been started
	snapshot        infoSnapshot
	ending          atomic.Bool // close after the current command

	// writeMu is held while a command runs and its reply is written, so that a message never
	// precedes the confirmation of its subscription.
	writeMu sync.Mutex
	wake    chan struct{} // signals deliverMessages that messages are queued
}

func newClient(s *Server, conn net.Conn) *client {
	c := &client{
		Session: session.New(s.session, s.clients.NextID(), conn.RemoteAddr().String()),
		server:  s, conn: conn, wake: make(chan struct{}, 1), started: time.Now(),
	}
	c.subs.proto = resp.RESP2
	c.OnAuth = func(bool) { c.reader.SetLimits(c.readLimits()) }
	c.Failed = func(string) { s.errors.Add(1) }
	c.reader = resp.NewReader(conn, c.readLimits())
	c.replaceable = !c.Authed || socket.BelowTLS(conn) != conn // a TLS client has yet to complete its handshake
	c.updateSnapshot()
	return c
}

// readLimits returns the limits on the size of the client's commands.
func (c *client) readLimits() resp.Limits {
	if !c.Authed {
		return resp.BeforeAuth()
	}
	return commandLimits
}

// maxRepliesBeforeAuth limits the bytes of buffered replies until the client has authenticated, so
// that many unauthenticated clients that never read cannot use much memory.
const maxRepliesBeforeAuth = 2 << 10

// maxBufferedReplies returns how many bytes of replies may accumulate before they are written.
func (c *client) maxBufferedReplies() int {
	if !c.Authed {
		return maxRepliesBeforeAuth
	}
	return maxPending
}

// Drop closes the TCP connection without waiting, also if it carries TLS. It is safe for concurrent
// use.
func (c *client) Drop() { _ = socket.BelowTLS(c.conn).Close() }

// rejectOverLimit sends an error to a client that exceeds MaxClients, and closes its connection.
func (c *client) rejectOverLimit() {
	if socket.BelowTLS(c.conn) == c.conn { // the error is not worth a TLS handshake
		_ = c.conn.SetWriteDeadline(time.Now().Add(c.server.cfg.WriteTimeout))
		_, _ = c.conn.Write(resp.AppendError(nil, "ERR max number of clients reached"))
	}
	_ = c.conn.Close()
}

// serve runs commands until the client disconnects or violates the protocol, or ctx ends.
func (c *client) serve(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	defer c.conn.Close()
	defer c.server.hub.leave(c)
	for !c.quit && !c.ending.Load() {
		args, err := c.reader.ReadCommand()
		if err != nil {
			c.replyProtocolError(err)
			return
		}
		if c.replaceable {
			c.Identify(c.conn)
		}
		c.writeMu.Lock()
		for { // run all the commands that have arrived, and write their replies together
			c.server.commands.Add(1)
			c.execute(ctx, args)
			if c.quit || !c.reader.Buffered() || len(c.Out) > c.maxBufferedReplies() {
				break
			}
			args, err = c.reader.ReadCommand()
			if err != nil {
				break
			}
		}
		c.reader.Release()
		if c.replaceable && c.Authed {
			c.replaceable = false
			c.server.clients.Keep(c.ID)
		}
		c.updateSnapshot()
		werr := c.flush()
		c.writeMu.Unlock()
		if err != nil {
			c.replyProtocolError(err)
		}
		if err != nil || werr != nil {
			return
		}
		if !c.deliveryStarted && c.subs.count() > 0 {
			c.deliveryStarted = true
			wg.Go(func() { c.deliverMessages(ctx) })
		}
	}
}

// replyProtocolError sends the error reply to input that violates the protocol.
func (c *client) replyProtocolError(err error) {
	var protocol *resp.ProtocolError
	if !errors.As(err, &protocol) {
		return
	}
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	c.Out = resp.AppendError(c.Out, "ERR "+protocol.Error())
	_ = c.flush()
}

// flush writes the buffered replies. The caller holds writeMu.
func (c *client) flush() error {
	if len(c.Out) == 0 {
		return nil
	}
	_ = c.conn.SetWriteDeadline(time.Now().Add(c.server.cfg.WriteTimeout))
	_, err := c.conn.Write(c.Out)
	c.Out = c.Out[:0]
	const maxKeptBuffer = 64 << 10
	if cap(c.Out) > maxKeptBuffer {
		c.Out = nil
	}
	return err
}

// queueEvents queues the events to which the client has subscribed. It does not block.
func (c *client) queueEvents(events []Event) {
	if !c.subs.queueMessages(events) {
		return
	}
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// deliverMessages writes Pub/Sub messages until ctx is done or the client falls too far behind.
func (c *client) deliverMessages(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		}
		c.writeMu.Lock()
		pending, overflow := c.subs.take()
		var err error
		if len(pending) > 0 {
			_ = c.conn.SetWriteDeadline(time.Now().Add(c.server.cfg.WriteTimeout))
			_, err = c.conn.Write(pending)
		}
		c.writeMu.Unlock()
		if err != nil || overflow {
			_ = c.conn.Close() // ends serve
			return
		}
	}
}

// infoSnapshot describes a client as of its last command. Other connections read it for CLIENT LIST
// and CLIENT KILL.
type infoSnapshot struct {
	sync.Mutex
	info session.Info
}

// updateSnapshot copies the client's current state to c.snapshot.
func (c *client) updateSnapshot() {
	c.snapshot.Lock()
	defer c.snapshot.Unlock()
	info := &c.snapshot.info
	info.Name = c.Name
	info.Lib = c.Lib
	info.Proto = c.Proto
	info.Last = c.lastCommand
	info.NoEvict = c.NoEvict
	info.NoTouch = c.NoTouch
	info.Tracking = c.tracking
	info.Active = time.Now()
	info.Channels = len(c.subs.names(false /* isPattern */))
	info.Patterns = len(c.subs.names(true /* isPattern */))
}

// Info describes the client. Info, End, Cut and Unblock implement session.Conn, and are safe for
// concurrent use.
func (c *client) Info() session.Info {
	c.snapshot.Lock()
	defer c.snapshot.Unlock()
	info := c.snapshot.info
	info.ID = c.ID
	info.Addr = c.Addr
	info.LAddr = c.conn.LocalAddr().String()
	info.Created = c.started
	info.Closing = c.ending.Load()
	info.Queued, info.Redirect = -1, -1 // no MULTI, no tracking
	if info.Tracking {
		info.Redirect = 0
	}
	return info
}

// End closes the connection after the current command.
func (c *client) End() {
	c.ending.Store(true)
	_ = c.conn.SetReadDeadline(time.Unix(1, 0)) // a deadline in the past interrupts a blocked read
}

// Cut closes the connection.
func (c *client) Cut(string) { _ = c.conn.Close() }

// Unblock returns false, because Sentinel has no blocking commands.
func (c *client) Unblock(bool) bool { return false }
