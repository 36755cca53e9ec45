package perconn

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

// work is the state of a connection with a request under way. Idle connections have none.
type work struct {
	m   exchange.Machine
	env exchange.Env
	out []byte // for writing two pieces as one

	// state guards the machine and what follows while an upload is under way.
	state   sync.Mutex
	upload  *upload // nil: none
	actions exchange.Actions
	limit   rawconn.Instant // of the current read from the server

	set  *upstream.Set // with server, whose slot is held; nil: none
	slot *upstream.Server
}

var works = sync.Pool{New: func() any {
	return &work{env: exchange.Env{Keys: exchange.NewKeyGenerator(), IDs: exchange.NewIDs(), Jitter: rand.Int64N, AllFeatures: true}}
}}

// requests serves the request that begins with p, and those that came with it. It
// reports whether the connection goes on.
func (c *client) requests(p []byte) (on bool) {
	c.work = works.Get().(*work)
	w, m := c.work, &c.work.m
	w.env.Config = &c.e.cfg
	if c.e.cfg.Compress != nil {
		w.env.BackendHasMore = c.more
	}
	w.state.Lock()
	c.now()
	m.Secure, m.HTTP2, m.Listener = c.secure, c.stream, c.on
	m.HTTP3 = c.stream && overHTTP3(c.conn.Conn)
	m.Begin(&w.env, c.ip, c.trusted)
	m.ClientData(p)
	end := c.drive()
	for end == 0 {
		c.wait()
		end = c.drive()
	}
	var early []byte
	if end&exchange.HandOver != 0 {
		early = append(early, m.Unread()...)
	}
	w.state.Unlock()
	m.Reset()
	w.env.Config, w.env.BackendHasMore = nil, nil
	c.work = nil
	works.Put(w)
	c.buf.Return()
	switch {
	case end&exchange.HandOver != 0:
		c.http2(early)
	case end&exchange.Abort != 0:
		c.conn.Abort()
	}
	return end&exchange.Idle != 0
}

// now sets the time of the next event.
func (c *client) now() {
	c.env.Now, c.env.Stopping = rawconn.Now(), c.e.draining.Load()
}

// more reports whether the server has sent more than what was read.
func (c *client) more() bool { return c.server.More() }

// drive carries out the machine's actions until there are none, and returns the action that ends
// its work, or 0.
func (c *client) drive() exchange.Actions {
	m := &c.m
	for {
		o := m.TakeActions() | c.actions
		c.actions = 0
		if o == 0 {
			return 0
		}
		if o&exchange.SendBackend != 0 {
			c.writeServer()
		}
		if o&exchange.SendClient != 0 && !c.writeClient() {
			o &= exchange.KeepBackend | exchange.DropBackend
		}
		if o&(exchange.KeepBackend|exchange.DropBackend) != 0 {
			c.release(o&exchange.KeepBackend != 0)
		}
		switch {
		case o&exchange.Finish != 0:
			if record := c.e.cfg.Record; record != nil {
				record(&m.Record)
			}
			m.Finished()
		case o&exchange.Pick != 0:
			c.pick()
		case o&exchange.Connect != 0:
			c.connect()
		case o&exchange.Tunnel != 0:
			m.TunnelEnded(c.tunnel())
		case o&exchange.SendFile != 0:
			c.sendFile()
		case o&exchange.HalfClose != 0:
			_ = c.conn.CloseWrite()
		case o >= exchange.HandOver:
			return o
		}
	}
}

// wait waits for the next event and passes it to the machine.
func (c *client) wait() {
	switch {
	case c.m.WantBackend():
		if a, b := c.m.BackendOutput(); c.upload == nil && (c.m.WantClient() || len(a)+len(b) > 0) {
			c.startUpload()
		}
		c.readServer()
	case c.m.WantClient():
		if c.conn.Leases() { // a client that takes its time holds no buffer
			c.buf.Return()
		}
		c.awaits(head)
		n, err := c.buf.read(c.conn, c.m.Deadline())
		c.awaits(nothing)
		c.now()
		c.received(n, err)
	default: // a pause before the next attempt
		t := time.NewTimer(c.m.Deadline().Sub(rawconn.Now()))
		defer t.Stop()
		select {
		case <-t.C:
			c.now()
			c.m.Expired()
		case <-c.cutoff.Done():
			c.m.Cut()
		}
	}
}

// received passes the result of a read from the client, into buf, to the machine.
func (c *client) received(n int, err error) {
	switch {
	case err == nil:
		c.m.ClientData(c.buf.b[:n])
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.m.Expired()
	case errors.Is(err, rawconn.ErrInterrupted): // by makeRoom
		c.conn.Resume()
		c.m.Expired()
	case errors.Is(err, io.EOF):
		c.m.ClientEnded()
	default:
		c.lost(c.m.ClientFailed)
	}
}

// lost reports a failed connection to the machine: by failed, unless the connections were cut
// because the grace time is over or the client has cancelled the request.
func (c *client) lost(failed func()) {
	switch {
	case c.cutoff.Err() != nil:
		c.m.Cut()
	case c.cancelled.Load():
		c.m.ClientFailed()
	default:
		failed()
	}
}

// readServer waits for the next part of a response.
func (c *client) readServer() {
	s := c.server
	c.limit = c.m.Deadline()
	limit, watch := c.limit, false
	if c.upload == nil && !c.stream { // a stream reports its end; see serveStream
		soon := rawconn.Now().After(patience)
		if watch = soon < limit; watch {
			limit = soon
		}
	}
	c.state.Unlock()
	n, err := c.buf.read(s.Conn, limit)
	c.state.Lock()
	c.now()
	switch {
	case errors.Is(err, rawconn.ErrInterrupted): // by the upload
		s.Resume()
		return
	case errors.Is(err, os.ErrDeadlineExceeded) && c.env.Now < c.m.Deadline():
		if watch {
			c.startWatch()
		}
		return // else the upload has made progress
	}
	// The upload continues while parts of a response come. Before other events, and to know
	// whether the connection can be kept, the machine needs everything that was written.
	if err != nil || c.m.Uploaded() {
		c.stopUpload()
		c.now()
	}
	switch {
	case err == nil:
		c.m.BackendData(c.buf.b[:n])
	case errors.Is(err, os.ErrDeadlineExceeded):
		if c.env.Now >= c.m.Deadline() { // else the last write has made progress
			c.m.Expired()
		}
	case errors.Is(err, io.EOF):
		c.m.BackendEnded()
	default:
		c.lost(c.m.BackendFailed)
	}
}

// writeServer writes the head of the request and the body as far as it is held.
func (c *client) writeServer() {
	a, b := c.m.BackendOutput()
	p := c.joined(a, b)
	err := c.server.Write(p, c.e.cfg.Timeouts.Body)
	c.now()
	switch {
	case err == nil:
		c.m.BackendSent(len(p))
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.m.Expired()
	default:
		c.lost(c.m.BackendSendFailed)
	}
}

// writeClient writes what the machine has for the client. It returns false if that fails.
func (c *client) writeClient() bool {
	a, b := c.m.ClientOutput()
	p := c.joined(a, b)
	if len(p) == 0 {
		return true
	}
	c.state.Unlock()
	c.awaits(taking)
	err := c.conn.Write(p, c.e.cfg.Timeouts.Body)
	c.awaits(nothing)
	c.state.Lock()
	c.now()
	if a, b := c.m.ClientOutput(); len(a)+len(b) == 0 {
		return true // the upload has ended the exchange meanwhile
	}
	switch {
	case err == nil:
		c.m.ClientSent(len(p))
		return true
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.stopUpload()
		c.m.Expired()
	default:
		c.stopUpload()
		c.lost(c.m.ClientFailed)
	}
	return false
}

// joined returns a and b in one piece, so that they leave in one packet.
func (c *client) joined(a, b []byte) []byte {
	switch {
	case len(b) == 0:
		return a
	case len(a) == 0:
		return b
	}
	c.out = append(append(c.out[:0], a...), b...)
	return c.out
}

// pick waits for a server with a free slot.
func (c *client) pick() {
	set := c.m.Set
	var err error
	s := set.Try(&c.m.Want)
	if s == nil {
		ctx, done := c.patience()
		s, err = set.Acquire(ctx, &c.m.Want)
		done()
	}
	c.now()
	switch {
	case err == nil:
		c.set, c.slot = set, s
		c.m.Picked(s)
	case c.cutoff.Err() != nil:
		c.m.Cut()
	case c.cancelled.Load():
		c.m.ClientFailed()
	case errors.Is(err, upstream.ErrQueue):
		c.m.Queued(0)
		c.m.Expired()
	default:
		c.m.NoBackend()
	}
}

// connect takes a kept connection to the server or makes one.
func (c *client) connect() {
	c.buf.Return()
	var s *upstream.Conn
	if !c.m.NeedsNewConn() {
		s = c.slot.Idle(!c.m.Replayable())
	}
	if s == nil {
		ctx, done := c.patience()
		defer done()
		var err error
		if s, err = c.slot.Dial(ctx, c.e.cfg.Timeouts.Connect, c.origin(), address(c.conn.LocalAddr())); err != nil {
			c.now()
			if exhausted(err) {
				c.m.ConnectImpossible()
			} else {
				c.lost(c.m.ConnectFailed)
			}
			return
		}
	}
	c.attach(s)
	c.now()
	c.m.Connected(s.Reused)
}

// origin returns the address that the server is to take for the client's: that of the connection or, where a request
// tells it, that of the visitor behind trusted proxies.
func (c *client) origin() netip.AddrPort {
	if !c.trusted || !c.slot.Backend().FastCGI {
		return c.from
	}
	visitor, err := netip.ParseAddr(string(c.m.Record.Client))
	if err != nil || visitor == c.from.Addr() {
		return c.from
	}
	return netip.AddrPortFrom(visitor, 0)
}

// exhausted reports whether the process lacked descriptors, ports or memory for a connection.
func exhausted(err error) bool {
	for _, lack := range []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.EADDRNOTAVAIL, syscall.ENOBUFS} {
		if errors.Is(err, lack) {
			return true
		}
	}
	return false
}

// abandon frees the resources of a request that a panic has ended.
func (c *client) abandon() {
	if c.work != nil {
		c.state.TryLock() // it is locked already, unless a read or write panicked
		c.release(false)
		c.state.Unlock()
		c.work = nil
	}
	c.buf.Return()
}

// release keeps or closes the server's connection and frees the slot.
func (c *client) release(keep bool) {
	s := c.server
	if s != nil && !keep {
		_ = s.Close()
	}
	c.stopUpload()
	if s != nil {
		c.attach(nil)
		if keep {
			c.slot.Keep(s)
		}
	}
	if c.slot != nil {
		c.set.Release(c.slot)
		c.set, c.slot = nil, nil
	}
}

// tunnel passes bytes both ways between client and server until both have ended, one
// fails. It returns how many came from each.
func (c *client) tunnel() (in, out int64) {
	t := &c.e.cfg.Timeouts
	c.stopUpload() // the server may switch before it has the whole request body
	a, b := c.m.BackendOutput()
	for _, early := range [][]byte{a, b, c.m.AfterRequest()} {
		if len(early) > 0 && c.server.Write(early, t.Body) != nil {
			return 0, 0
		}
	}
	defer context.AfterFunc(c.e.tunnels, c.cut)()
	in, out = rawconn.Tunnel(c.conn, c.server.Conn, exchange.Forever, t.Body)
	c.now()
	return in, out
}
