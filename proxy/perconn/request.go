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

// requestState is the state of a client with a request in progress. It is pooled, so that idle
// connections need little memory. A client embeds it, so these fields appear below as c.machine,
// c.slot and so on.
type requestState struct {
	machine exchange.Machine
	env     exchange.Env
	out     []byte // buffer for concat

	// machineMu guards the machine and the fields below. It matters only while a helper goroutine
	// runs.
	machineMu sync.Mutex
	upload    *upload // the helper goroutine, or nil
	// actions that the helper has left for the client's goroutine
	pendingActions exchange.Actions
	readDeadline   rawconn.Instant // the machine's deadline when the current read from the backend began

	set *upstream.Set // the set to which slot belongs
	// the backend of which the request holds a slot, or nil
	slot *upstream.Server
}

var requestStates = sync.Pool{New: func() any {
	return &requestState{env: exchange.Env{Keys: exchange.NewKeyGenerator(), IDs: exchange.NewIDs(), Jitter: rand.Int64N, AllFeatures: true}}
}}

// serveRequests serves the request that begins with p, and any pipelined requests that arrive with
// it. It reports whether the connection stays open.
func (c *client) serveRequests(p []byte) (keepAlive bool) {
	c.requestState = requestStates.Get().(*requestState)
	state, m := c.requestState, &c.requestState.machine
	state.env.Config = &c.engine.cfg
	if c.engine.cfg.Compress != nil {
		state.env.BackendHasMore = c.backendHasMore
	}
	state.machineMu.Lock()
	c.updateTime()
	m.Secure, m.HTTP2 = c.secure, c.isStream
	m.Listener = c.listener
	m.HTTP3 = c.isStream && overHTTP3(c.conn.Conn)
	m.Begin(&state.env, c.ip, c.trusted)
	m.ClientData(p)
	end := c.runActions()
	for end == 0 {
		c.waitForEvent()
		end = c.runActions()
	}
	var early []byte
	if end&exchange.SwitchEngine != 0 {
		early = append(early, m.Unread()...)
	}
	state.machineMu.Unlock()
	m.Reset()
	state.env.Config, state.env.BackendHasMore = nil, nil
	c.requestState = nil
	requestStates.Put(state)
	c.buf.Return()
	switch {
	case end&exchange.SwitchEngine != 0:
		c.serveHTTP2(early) // in this engine, only the HTTP/2 preface causes SwitchEngine
	case end&exchange.Abort != 0:
		c.conn.Abort()
	}
	return end&exchange.Idle != 0
}

// updateTime prepares the machine's environment for the next event.
func (c *client) updateTime() {
	c.env.Now, c.env.Stopping = rawconn.Now(), c.engine.draining.Load()
}

// backendHasMore implements exchange.Env.BackendHasMore.
func (c *client) backendHasMore() bool { return c.backend.HasInput() }

// runActions performs the machine's actions until there are none, and then returns 0. If an action
// ends the machine's work (SwitchEngine, Idle, Close or Abort), it returns that action instead.
func (c *client) runActions() exchange.Actions {
	m := &c.machine
	for {
		actions := m.TakeActions() | c.pendingActions
		c.pendingActions = 0
		if actions == 0 {
			return 0
		}
		if actions&exchange.SendBackend != 0 {
			c.writeBackend()
		}
		if actions&exchange.SendClient != 0 && !c.writeClient() {
			actions &= exchange.KeepBackend | exchange.DropBackend // the other actions are obsolete
		}
		if actions&(exchange.KeepBackend|exchange.DropBackend) != 0 {
			c.releaseBackend(actions&exchange.KeepBackend != 0)
		}
		switch {
		case actions&exchange.Finish != 0:
			if record := c.engine.cfg.Record; record != nil {
				record(&m.Record)
			}
			m.Finished()
		case actions&exchange.Pick != 0:
			c.pick()
		case actions&exchange.Connect != 0:
			c.connect()
		case actions&exchange.Tunnel != 0:
			m.TunnelEnded(c.tunnel())
		case actions&exchange.SendFile != 0:
			c.sendFile()
		case actions&exchange.HalfClose != 0:
			_ = c.conn.CloseWrite()
		case actions >= exchange.SwitchEngine: // the remaining higher bits are Idle, Close and Abort
			return actions
		}
	}
}

// waitForEvent waits for the next event and passes it to the machine.
func (c *client) waitForEvent() {
	switch {
	case c.machine.WantBackend():
		if a, b := c.machine.BackendOutput(); c.upload == nil && (c.machine.WantClient() || len(a)+len(b) > 0) {
			c.startUpload()
		}
		c.readBackend()
	case c.machine.WantClient():
		if c.conn.LeasesCheaply() { // do not hold a buffer while waiting for a slow client
			c.buf.Return()
		}
		c.setWaitReason(waitHeaders)
		n, err := c.buf.read(c.conn, c.machine.Deadline())
		c.setWaitReason(notWaiting)
		c.updateTime()
		c.handleClientRead(n, err)
	default: // a pause before the next attempt
		t := time.NewTimer(c.machine.Deadline().Sub(rawconn.Now()))
		defer t.Stop()
		select {
		case <-t.C:
			c.updateTime()
			c.machine.Expired()
		case <-c.cutoff.Done():
			c.machine.Cut()
		}
	}
}

// handleClientRead passes the result of a read from the client into c.buf to the machine.
func (c *client) handleClientRead(n int, err error) {
	switch {
	case err == nil:
		c.machine.ClientData(c.buf.b[:n])
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.machine.Expired()
	case errors.Is(err, rawconn.ErrInterrupted): // by an eviction
		c.conn.Resume()
		c.machine.Expired()
	case errors.Is(err, io.EOF):
		c.machine.ClientEnded()
	default:
		c.reportFailure(c.machine.ClientFailed)
	}
}

// reportFailure tells the machine about a failed connection, normally by calling failed. If abort
// has closed the connection, it reports the cause instead: the end of the grace period, or the
// client's cancellation.
func (c *client) reportFailure(failed func()) {
	switch {
	case c.cutoff.Err() != nil:
		c.machine.Cut()
	case c.cancelled.Load():
		c.machine.ClientFailed()
	default:
		failed()
	}
}

// readBackend waits for the next part of the response.
func (c *client) readBackend() {
	backend := c.backend
	c.readDeadline = c.machine.Deadline()
	deadline, watch := c.readDeadline, false
	// If the backend takes long, wake up early and start to watch whether the client leaves. A
	// stream needs no such watch, because it reports a cancellation itself; see serveStream.
	if c.upload == nil && !c.isStream {
		soon := rawconn.Now().After(watchClientAfter)
		if soon < deadline {
			deadline, watch = soon, true
		}
	}
	c.machineMu.Unlock()
	n, err := c.buf.read(backend.Conn, deadline)
	c.machineMu.Lock()
	c.updateTime()
	switch {
	case errors.Is(err, rawconn.ErrInterrupted): // by the helper goroutine
		backend.Resume()
		return
	case errors.Is(err, os.ErrDeadlineExceeded) && c.env.Now < c.machine.Deadline():
		if watch {
			c.startClientWatch()
		}
		return // an early wake-up, or the upload has moved the deadline
	}
	// The upload continues while parts of the response arrive. It must stop before any other event,
	// and once the body has been read completely, because the machine has to know how much was
	// written in order to decide whether the connection can be reused.
	if err != nil || c.machine.Uploaded() {
		c.stopUpload()
		c.updateTime()
	}
	switch {
	case err == nil:
		c.machine.BackendData(c.buf.b[:n])
	case errors.Is(err, os.ErrDeadlineExceeded):
		if c.env.Now >= c.machine.Deadline() { // the upload's last write may have moved the deadline
			c.machine.Expired()
		}
	case errors.Is(err, io.EOF):
		c.machine.BackendEnded()
	default:
		c.reportFailure(c.machine.BackendFailed)
	}
}

// writeBackend writes the request headers and the part of the body that the machine already has.
func (c *client) writeBackend() {
	a, b := c.machine.BackendOutput()
	p := c.concat(a, b)
	err := c.backend.Write(p, c.engine.cfg.Timeouts.Body)
	c.updateTime()
	switch {
	case err == nil:
		c.machine.BackendSent(len(p))
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.machine.Expired()
	default:
		c.reportFailure(c.machine.BackendSendFailed)
	}
}

// writeClient writes the machine's output to the client. It returns false if the write fails.
func (c *client) writeClient() bool {
	a, b := c.machine.ClientOutput()
	p := c.concat(a, b)
	if len(p) == 0 {
		return true
	}
	c.machineMu.Unlock()
	c.setWaitReason(waitWrite)
	err := c.conn.Write(p, c.engine.cfg.Timeouts.Body)
	c.setWaitReason(notWaiting)
	c.machineMu.Lock()
	c.updateTime()
	if a, b := c.machine.ClientOutput(); len(a)+len(b) == 0 {
		return true // the helper goroutine has ended the exchange in the meantime
	}
	switch {
	case err == nil:
		c.machine.ClientSent(len(p))
		return true
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.stopUpload()
		c.machine.Expired()
	default:
		c.stopUpload()
		c.reportFailure(c.machine.ClientFailed)
	}
	return false
}

// concat returns a and b as one slice, so that they leave in one packet. The machine returns its
// output for either side in two such parts.
func (c *client) concat(a, b []byte) []byte {
	switch {
	case len(b) == 0:
		return a
	case len(a) == 0:
		return b
	}
	c.out = append(append(c.out[:0], a...), b...)
	return c.out
}

// pick waits for a backend with a free slot.
func (c *client) pick() {
	set := c.machine.Set
	var err error
	server := set.TryAcquire(&c.machine.Want)
	if server == nil {
		ctx, done := c.waitContext()
		server, err = set.Acquire(ctx, &c.machine.Want)
		done()
	}
	c.updateTime()
	switch {
	case err == nil:
		c.set, c.slot = set, server
		c.machine.Picked(server)
	case c.cutoff.Err() != nil:
		c.machine.Cut()
	case c.cancelled.Load():
		c.machine.ClientFailed()
	case errors.Is(err, upstream.ErrQueue):
		c.machine.Queued(0) // Acquire has already waited for as long as the queue allows
		c.machine.Expired()
	default:
		c.machine.NoBackend()
	}
}

// connect takes an idle connection to the backend or opens a new one.
func (c *client) connect() {
	c.buf.Return()
	var conn *upstream.Conn
	if !c.machine.NeedsNewConn() {
		conn = c.slot.TakeIdle(!c.machine.Replayable())
	}
	if conn == nil {
		ctx, done := c.waitContext()
		defer done()
		var err error
		conn, err = c.slot.Dial(ctx, c.engine.cfg.Timeouts.Connect, c.clientAddrForBackend(), addrPort(c.conn.LocalAddr()))
		if err != nil {
			c.updateTime()
			if isOutOfResources(err) {
				c.machine.ConnectImpossible()
			} else {
				c.reportFailure(c.machine.ConnectFailed)
			}
			return
		}
	}
	c.setBackend(conn)
	c.updateTime()
	c.machine.Connected(conn.Reused)
}

// clientAddrForBackend returns the client address to report when connecting to the backend.
// Normally that is the peer address of the connection. A FastCGI backend gets the address with each
// request, so it gets the original client's address if the peer is a trusted proxy.
func (c *client) clientAddrForBackend() netip.AddrPort {
	if !c.trusted || !c.slot.Backend().FastCGI {
		return c.from
	}
	original, err := netip.ParseAddr(string(c.machine.Record.Client))
	if err != nil || original == c.from.Addr() {
		return c.from
	}
	return netip.AddrPortFrom(original, 0)
}

// isOutOfResources reports whether err means that the process has run out of descriptors, ports or
// memory.
func isOutOfResources(err error) bool {
	for _, errno := range []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.EADDRNOTAVAIL, syscall.ENOBUFS} {
		if errors.Is(err, errno) {
			return true
		}
	}
	return false
}

// cleanUpAfterPanic frees the resources of a request that a panic has interrupted. After a normal
// request it only returns the read buffer.
func (c *client) cleanUpAfterPanic() {
	if c.requestState != nil {
		c.machineMu.TryLock() // already locked, unless the panic came from a read or a write
		c.releaseBackend(false /* keep */)
		c.machineMu.Unlock()
		c.requestState = nil
	}
	c.buf.Return()
}

// releaseBackend keeps or closes the backend connection, and releases the backend's slot.
func (c *client) releaseBackend(keep bool) {
	conn := c.backend
	if conn != nil && !keep {
		_ = conn.Close()
	}
	c.stopUpload()
	if conn != nil {
		c.setBackend(nil)
		if keep {
			c.slot.Keep(conn)
		}
	}
	if c.slot != nil {
		c.set.Release(c.slot)
		c.set, c.slot = nil, nil
	}
}

// tunnel copies bytes in both directions until both have ended or one fails. It returns the number
// of bytes from the client and from the backend.
func (c *client) tunnel() (in, out int64) {
	timeouts := &c.engine.cfg.Timeouts
	c.stopUpload() // the backend may switch protocols before it has the complete request body
	a, b := c.machine.BackendOutput()
	for _, early := range [][]byte{a, b, c.machine.AfterRequest()} {
		if len(early) > 0 && c.backend.Write(early, timeouts.Body) != nil {
			return 0, 0
		}
	}
	defer context.AfterFunc(c.engine.tunnels, c.abort)()
	in, out = rawconn.Tunnel(c.conn, c.backend.Conn, exchange.Forever, timeouts.Body)
	c.updateTime()
	return in, out
}
