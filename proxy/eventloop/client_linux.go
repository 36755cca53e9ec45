//go:build amd64 || arm64

package eventloop

import (
	"cmp"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

// client is a client connection, or one request of an HTTP/2 connection. An idle plain connection
// needs no memory other than this struct.
//
// The exchange.Machine makes all decisions about a request, but does no I/O. The client reports
// each event to the machine, and then calls runActions to do what the machine asks for.
type client struct {
	loop        *loop
	machine     *exchange.Machine // nil while idle
	backend     *backendConn      // the backend connection that carries the current request
	slot        *upstream.Server  // the request holds a slot of this backend
	set         *upstream.Set     // the set to which slot belongs
	waiter      *upstream.Waiter  // the request's place in the queue of set, or nil
	proxyHeader *proxyHeader      // nil unless the connection begins with a PROXY protocol header
	tls         *tlsState         // nil without TLS
	request     *h2Request        // not nil for a request of an HTTP/2 connection, which has no fd
	listener    *exchange.Listener
	fd          int32
	ipLen       uint8
	trusted     bool     // the client is a trusted proxy
	served      bool     // the connection has completed a request
	ip          [40]byte // the client's address as text, in ip[:ipLen]
}

// lastRequestTimeout is how long the loop waits, during shutdown, for the request of a client that
// has just connected or has unread data.
const lastRequestTimeout = time.Second

// admit starts to serve the connection fd, which was accepted on listener. secure is its TLS state,
// or nil. If the connection cannot be registered with epoll, admit closes it and returns nil.
func (l *loop) admit(fd int32, from netip.Addr, listener *exchange.Listener, secure *tlsState) *client {
	c := l.newClient()
	*c = client{loop: l, fd: fd, tls: secure, listener: listener}
	c.setAddr(from)
	if secure == nil && listener.ExpectsProxyHeader(&l.engine.cfg.Exchange, from) {
		c.proxyHeader = new(proxyHeader)
	}
	l.add(fd, c, nil)
	if err := l.setInterest(fd, readable, keepWhenEmpty); err != nil {
		c.close(withoutReset)
		return nil
	}
	t := &l.engine.cfg.Exchange.Timeouts
	wait := min(t.KeepAlive, t.Headers)
	if l.draining {
		wait = min(wait, lastRequestTimeout)
	}
	l.setDeadline(fd, l.env.Now.After(wait))
	return c
}

// handleEvent handles an epoll event for the client's socket.
func (c *client) handleEvent(mask uint32) {
	if h2 := c.h2Conn(); h2 != nil {
		if mask&writable != 0 {
			h2.flush()
			return // epoll is level-triggered, so it will report the other events again
		}
		c.read()
		return
	}
	if mask&writable != 0 && c.machine != nil {
		c.write()
		c.runActions()
		return // as above
	}
	if c.machine != nil && !c.machine.WantClient() {
		switch {
		case mask&broken != 0:
			c.machine.ClientFailed()
		case mask&peerClosed != 0:
			_ = c.loop.setInterest(c.fd, c.loop.fds[c.fd].events&writable, keepWhenEmpty)
			c.machine.ClientClosing()
		default:
			c.updateInterest(afterUnwantedData)
			return
		}
		c.runActions()
		return
	}
	c.read()
}

// read reads once from the socket and passes the result on.
func (c *client) read() {
	l := c.loop
	size := bodyReadSize
	if c.backend == nil && c.h2Conn() == nil {
		size = headerReadSize
	}
	n, errno := read(c.fd, l.buf[:size])
	p := l.buf[:max(n, 0)]
	if c.tls != nil {
		c.readTLS(p, errno)
		return
	}
	if c.proxyHeader != nil && !c.proxyHeader.done && n > 0 {
		var ok bool
		p, ok = c.readProxyHeader(p)
		if !ok || len(p) == 0 {
			return
		}
		n = len(p)
	}
	switch {
	case errno == syscall.EAGAIN:
		return
	case c.machine == nil && n == 0:
		c.close(withoutReset) // the client has left between requests
		return
	}
	c.ensureMachine()
	switch {
	case errno != 0:
		c.machine.ClientFailed()
	case n == 0:
		c.machine.ClientEnded()
	default:
		c.machine.ClientData(p)
	}
	c.runActions()
}

// ensureMachine gives the client a machine for a new request, unless it already has one.
func (c *client) ensureMachine() {
	if c.machine == nil {
		c.machine = c.loop.newMachine()
		c.machine.Secure, c.machine.Listener = c.tls != nil, c.listener
		c.machine.Begin(&c.loop.env, c.ip[:c.ipLen], c.trusted)
	}
}

// write writes the machine's output to the client. It returns false if the write fails.
func (c *client) write() bool {
	a, b := c.machine.ClientOutput()
	if len(a)+len(b) == 0 {
		return true
	}
	switch {
	case c.request != nil:
		return c.writeStream(a, b)
	case c.tls != nil:
		return c.writeTLS(a, b)
	}
	n, errno := write(c.fd, a, b)
	if errno != 0 {
		c.machine.ClientFailed()
		return false
	}
	c.machine.ClientSent(n)
	return true
}

// runActions performs the machine's actions until there are none, and then updates the epoll
// registrations and the deadline.
func (c *client) runActions() {
	m := c.machine
	for actions := m.TakeActions(); actions != 0; actions = m.TakeActions() {
		if actions&exchange.SendBackend != 0 {
			c.backend.sendRequest(c)
		}
		if actions&exchange.SendClient != 0 && !c.write() {
			actions &= exchange.KeepBackend | exchange.DropBackend // the other actions are obsolete
		}
		if actions&exchange.KeepBackend != 0 {
			s := c.backend
			c.backend = nil
			// A pipelined connection carries other requests too, so it does not return to the pool.
			// After a response that must have no body, a faulty backend may still send one.
			if s.pipeline == nil {
				s.maybeStrayBody = m.Bodiless()
				s.returnToPool()
			}
			c.releaseSlot()
		}
		if actions&exchange.DropBackend != 0 {
			c.dropBackend()
		}
		if actions&exchange.Finish != 0 {
			c.loop.recorder.Record(&m.Record)
			m.Finished()
			continue
		}
		if actions&exchange.Pick != 0 {
			c.pick()
		}
		if actions&exchange.Connect != 0 {
			c.connect()
		}
		// SwitchEngine and all actions with higher bits are final actions.
		if actions >= exchange.SwitchEngine && c.runFinalAction(actions) {
			return
		}
	}
	if c.request != nil {
		c.awaitStreamEvent()
		return
	}
	c.updateInterest(noUnwantedData)
	if s := c.backend; s != nil && !s.connecting && s.pipeline == nil {
		s.updateInterest(noUnwantedData)
	}
	c.loop.setDeadline(c.fd, m.Deadline())
}

// runFinalAction performs SwitchEngine, Idle, HalfClose, Close or Abort. It returns true if the
// client no longer has a machine.
func (c *client) runFinalAction(actions exchange.Actions) bool {
	if c.request != nil {
		return c.endStream(actions)
	}
	switch {
	case actions&exchange.HalfClose != 0:
		if c.tls != nil {
			c.closeNotify()
		}
		halfClose(c.fd)
		return false
	case actions&exchange.SwitchEngine != 0:
		c.switchEngine()
	case actions&exchange.Idle != 0 && !c.loop.draining:
		c.becomeIdle()
	default:
		c.close(actions&exchange.Abort != 0)
	}
	return true
}

// becomeIdle returns the machine to the loop and waits for the next request.
func (c *client) becomeIdle() {
	l := c.loop
	l.recycleMachine(c.machine)
	c.machine = nil
	if l.fds[c.fd].events != readable {
		_ = l.setInterest(c.fd, readable, keepWhenEmpty)
	}
	c.served = true
	l.setDeadline(c.fd, l.env.Now.After(l.engine.cfg.Exchange.Timeouts.KeepAlive))
}

// idleSince returns the time at which the client became idle. It is derived from the deadline,
// which saves a field.
func (c *client) idleSince() rawconn.Instant {
	t := &c.loop.engine.cfg.Exchange.Timeouts
	wait := t.KeepAlive
	if !c.served {
		wait = min(wait, t.Headers)
	}
	return c.loop.deadlines[c.fd].After(-wait)
}

// evictSlowClients frees slots of the Gate by ending idle and very slow clients, the oldest first.
// One call ends at most about a quarter of the loop's clients.
func (l *loop) evictSlowClients() {
	type candidate struct {
		c     *client
		since rawconn.Instant
	}
	var all []candidate
	for fd := range l.fds {
		switch c := l.fds[fd].client; {
		case c == nil:
		case c.h2Conn() != nil: // an idle HTTP/2 connection is evicted through its StreamSlots
			for _, r := range c.tls.h2.requests {
				if r.machine.ClientTooSlow() {
					all = append(all, candidate{c: r, since: r.machine.Record.Start})
				}
			}
		case c.machine != nil:
			if c.machine.ClientTooSlow() {
				all = append(all, candidate{c: c, since: c.machine.Record.Start})
			}
		default:
			if since := c.idleSince(); l.env.Now.Sub(since) > exchange.CrowdedIdleTimeout {
				all = append(all, candidate{c: c, since: since})
			}
		}
	}
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Compare(a.since, b.since) })
	for _, victim := range all[:min(len(all), int(l.clients.Load())/4+1)] {
		if victim.c.machine != nil || isQuiet(victim.c.fd) { // spare an idle client whose request has just arrived
			victim.c.handleDeadline()
		}
	}
}

// updateInterest sets the events that epoll reports for the client. To save system calls, the
// socket stays registered for reading while the machine does not want to read. That changes once
// data arrives (gotUnwantedData): from then on, epoll reports only that the client has closed its
// side.
func (c *client) updateInterest(gotUnwantedData bool) {
	var mask uint32
	if c.machine.WantClient() {
		mask = readable
	}
	if a, b := c.machine.ClientOutput(); len(a)+len(b) > 0 {
		mask |= writable
	}
	current := c.loop.fds[c.fd].events
	switch {
	case mask&readable != 0:
	case gotUnwantedData:
		mask |= peerClosed
	default:
		mask |= current & (readable | peerClosed)
	}
	if mask != current {
		_ = c.loop.setInterest(c.fd, mask, keepWhenEmpty)
	}
}

// handleDeadline closes a client that has been idle for too long, or tells the machine that its
// deadline has passed.
func (c *client) handleDeadline() {
	if h2 := c.h2Conn(); h2 != nil {
		h2.handleDeadline()
		return
	}
	if c.machine == nil {
		c.close(withoutReset)
		return
	}
	if c.backend != nil && c.backend.connecting {
		c.backend.reportUnreachable()
	}
	c.machine.Expired()
	c.runActions()
}

// The values of the reset argument of client.close and closeFD.
const (
	withReset    = true
	withoutReset = false
)

// The arguments of updateInterest.
const (
	afterUnwantedData = true
	noUnwantedData    = false
)

// close closes the connection, with a TCP reset if reset is true.
func (c *client) close(reset bool) {
	l, h2 := c.loop, c.h2Conn()
	if h2 != nil {
		h2.endRequests((*exchange.Machine).ClientFailed)
	}
	if c.machine != nil {
		l.recycleMachine(c.machine)
		c.machine = nil
	}
	l.forget(c.fd)
	if c.tls != nil && !reset {
		c.closeNotify()
	}
	closeFD(c.fd, reset)
	l.removeClient(c)
	if h2 == nil { // the StreamSlots of an HTTP/2 connection free its slot
		l.engine.cfg.Exchange.Gate.Leave()
	}
}

// removeClient removes a client that has been closed or has switched engines.
func (l *loop) removeClient(c *client) {
	l.clients.Add(-1)
	l.recycleClient(c)
}

// newClient returns a client struct, which the caller must overwrite because it may have been used
// before.
func (l *loop) newClient() *client {
	n := len(l.freeClients)
	if n == 0 {
		return new(client)
	}
	c := l.freeClients[n-1]
	l.freeClients = l.freeClients[:n-1]
	return c
}

// recycleClient keeps a client struct for reuse by newClient.
func (l *loop) recycleClient(c *client) {
	if len(l.freeClients) < maxRecycled {
		l.freeClients = append(l.freeClients, c)
	}
}

// switchEngine passes the connection to package perconn, which can serve every request.
func (c *client) switchEngine() {
	l := c.loop
	early := append([]byte(nil), c.machine.Unread()...)
	l.recycleMachine(c.machine)
	c.machine = nil
	_ = l.setInterest(c.fd, 0, removeWhenEmpty)
	l.forget(c.fd)
	if c.tls != nil {
		l.engine.adoptTLS(c.fd, early, c.listener, c.tls)
	} else {
		l.engine.adopt(c.fd, early, c.listener, c.proxyHeader)
	}
	l.removeClient(c)
}

// stop closes the connection if it is between requests. A request that has already arrived is still
// served.
func (c *client) stop() {
	if h2 := c.h2Conn(); h2 != nil {
		h2.stop()
		return
	}
	if c.machine != nil {
		return
	}
	if isQuiet(c.fd) {
		c.close(withoutReset)
		return
	}
	c.loop.setDeadline(c.fd, c.loop.env.Now.After(lastRequestTimeout))
}
