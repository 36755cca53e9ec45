//go:build amd64 || arm64

package eventloop

import (
	"syscall"
	"time"

	"pingd/proxy/liveness"
	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

// backendConn is one connection to a backend.
type backendConn struct {
	pool           *pool
	client         *client // the client whose request it carries; nil while idle or pipelined
	fd             int32
	watched        *liveness.Descriptor // fd as package liveness sees it
	idleIndex      int                  // position in pool.idle
	idleSince      rawconn.Instant
	connecting     bool
	redials        int       // earlier connection attempts of this request that got no reply
	reused         bool      // the connection has carried a request before
	maybeStrayBody bool      // the last response must not have a body, but a faulty backend may still send one
	pipeline       *pipeline // nil if the connection carries one request at a time
}

// pool holds one loop's idle connections to one backend. The most recently used connection is taken
// first.
type pool struct {
	loop      *loop
	backend   *upstream.Server
	idle      []*backendConn
	maxIdle   int
	pipelined *backendConn // the connection that accepts pipelined requests, or nil
}

func (l *loop) pool(srv *upstream.Server, set *upstream.Set) *pool {
	p := l.pools[srv]
	if p == nil {
		p = &pool{loop: l, backend: srv, maxIdle: max(1, set.MaxIdle()/len(l.engine.loops))}
		l.pools[srv] = p
	}
	return p
}

// take returns an idle connection, or nil. With verify, it skips connections that the backend has
// closed without the loop having seen the event yet, and connections that have been idle for so
// long that the backend may be about to close them.
func (p *pool) take(verify bool) *backendConn {
	for n := len(p.idle); n > 0; n = len(p.idle) {
		s := p.idle[n-1]
		p.idle = p.idle[:n-1]
		p.countIdle(-1)
		tooOld := verify && p.loop.env.Now-s.idleSince >= rawconn.Instant(upstream.MaxIdleWithoutRetry)
		needsCheck := verify || s.maybeStrayBody
		if !tooOld && (!needsCheck || isQuiet(s.fd)) {
			return s
		}
		s.close()
	}
	return nil
}

// countIdle adds n to the number of idle connections, and gives surplus reservations back to
// Config.Spares.
func (p *pool) countIdle(n int) {
	p.loop.idleConns += n
	p.backend.AddIdle(n)
	if p.loop.idleConnsAllowed-p.loop.idleConns >= 2*reserveBatch {
		p.loop.idleConnsAllowed -= reserveBatch
		p.loop.engine.cfg.Spares.Free(reserveBatch)
	}
}

// reserveBatch is how many idle connections a loop reserves at a time. Batching avoids contention
// on the counter that all loops share.
const reserveBatch = 16

// reserveIdleConn reports whether the loop may keep another idle connection, and reserves more from
// Config.Spares if necessary.
func (l *loop) reserveIdleConn() bool {
	for _, n := range [...]int{reserveBatch, 1} {
		if l.idleConns < l.idleConnsAllowed {
			break
		}
		if l.engine.cfg.Spares.Reserve(n) {
			l.idleConnsAllowed += n
		}
	}
	return l.idleConns < l.idleConnsAllowed
}

// closeIdle closes all idle connections and retires the pipelined connection.
func (p *pool) closeIdle() {
	for len(p.idle) > 0 {
		p.idle[len(p.idle)-1].closeIdle()
	}
	if p.pipelined != nil {
		p.pipelined.retirePipeline()
	}
}

// returnToPool keeps the connection after a complete exchange, or closes it if it cannot be kept.
func (s *backendConn) returnToPool() {
	p := s.pool
	l := p.loop
	s.client = nil
	if p.backend.Removed() || len(p.idle) >= p.maxIdle || l.draining || !l.reserveIdleConn() {
		s.close()
		return
	}
	s.reused = true
	if l.fds[s.fd].events != readable && l.setInterest(s.fd, readable, removeWhenEmpty) != nil {
		s.close()
		return
	}
	s.idleIndex, s.idleSince = len(p.idle), l.env.Now
	p.idle = append(p.idle, s)
	p.countIdle(1)
	l.setDeadline(s.fd, l.env.Now.After(l.engine.backendIdleTimeout))
}

// closeIdle removes an idle connection from its pool and closes it.
func (s *backendConn) closeIdle() {
	if s.pipeline != nil {
		s.retirePipeline()
		return
	}
	p := s.pool
	if s.idleIndex < len(p.idle) && p.idle[s.idleIndex] == s {
		copy(p.idle[s.idleIndex:], p.idle[s.idleIndex+1:])
		p.idle = p.idle[:len(p.idle)-1]
		for i, k := range p.idle[s.idleIndex:] {
			k.idleIndex = s.idleIndex + i
		}
		p.countIdle(-1)
	}
	s.close()
}

// close closes the socket.
func (s *backendConn) close() {
	s.pool.loop.forget(s.fd)
	s.watched.Release()
	closeFD(s.fd, false)
}

// pick picks a backend for the client's request, or queues the request.
func (c *client) pick() {
	l, m := c.loop, c.machine
	c.set = m.Set
	if !c.set.HasQueue() {
		if srv, _ := l.picker(c.set).Pick(&m.Want); srv != nil {
			c.slot = srv
			m.Picked(srv)
			return
		}
	}
	w := &upstream.Waiter{Want: m.Want}
	w.Got = func(srv *upstream.Server) { l.post(func(*loop) { c.handleQueueResult(w, srv) }) }
	srv, wait := c.set.Wait(w)
	switch {
	case srv != nil:
		c.slot, m.Want.Why = srv, w.Want.Why
		m.Picked(srv)
	case wait > 0:
		c.waiter = w
		m.Queued(wait)
	default:
		m.NoBackend()
	}
}

// handleQueueResult handles the end of w's wait in the queue. srv is the backend that it was given,
// or nil if none is available.
func (c *client) handleQueueResult(w *upstream.Waiter, srv *upstream.Server) {
	if c.waiter != w { // the request has left the queue
		if srv != nil {
			w.Set.Release(srv)
		}
		return
	}
	c.waiter = nil
	c.machine.Want.Why = w.Want.Why
	if srv == nil {
		c.machine.NoBackend()
	} else {
		c.slot = srv
		c.machine.Picked(srv)
	}
	c.runActions()
}

// connect puts the request on a pipelined or idle connection, or starts to open a new connection.
func (c *client) connect() {
	l, m := c.loop, c.machine
	p := l.pool(c.slot, c.set)
	if c.joinPipeline(p) {
		return
	}
	if !m.NeedsNewConn() {
		if s := p.take(!m.Replayable()); s != nil {
			s.client, c.backend = c, s
			l.deadlines[s.fd] = 0
			m.Connected(s.reused)
			return
		}
	}
	c.dial(p, 0)
}

// dial starts a connection attempt. redials is the number of earlier attempts that got no reply.
func (c *client) dial(p *pool, redials int) {
	l, m := c.loop, c.machine
	addr := c.slot.Resolved()
	if !addr.IsValid() {
		c.slot.ReportConnect(false)
		m.ConnectFailed()
		return
	}
	fd, err := connect(addr)
	if err == nil && fd >= l.engine.firstReservedFD { // the kernel assigns the lowest free number, so few are left
		closeFD(fd, false)
		err = errOutOfResources
	}
	switch err {
	case nil:
	case errOutOfResources:
		m.ConnectImpossible()
		return
	default:
		c.slot.ReportConnect(false)
		m.ConnectFailed()
		return
	}
	s := &backendConn{pool: p, client: c, fd: fd, watched: liveness.NewDescriptor(int(fd)), connecting: true, redials: redials}
	c.slot.Track(s.watched)
	l.add(fd, nil, s)
	if l.setInterest(fd, writable, removeWhenEmpty) != nil {
		s.close()
		m.ConnectImpossible()
		return
	}
	c.backend = s
	if wait := c.slot.RedialAfter(); wait > 0 && redials < upstream.MaxRedials {
		l.setDeadline(fd, l.env.Now.After(wait))
	}
}

// redial replaces a connection attempt that got no reply. The connect timeout of the request keeps
// running.
func (s *backendConn) redial() {
	c := s.client
	c.backend, s.client = nil, nil
	s.close()
	c.dial(s.pool, s.redials+1)
	c.runActions()
}

// dropBackend performs exchange.DropBackend.
func (c *client) dropBackend() {
	if w := c.waiter; w != nil {
		c.waiter = nil
		c.set.Leave(w) // if w has just been given a slot, handleQueueResult releases it
	}
	switch s := c.backend; {
	case s == nil:
	case s.pipeline != nil:
		c.backend = nil
		s.leavePipeline(c)
	default:
		c.backend, s.client = nil, nil
		s.close()
	}
	c.releaseSlot()
}

// releaseSlot releases the request's slot of its backend.
func (c *client) releaseSlot() {
	if c.slot != nil {
		c.set.Release(c.slot)
		c.slot = nil
	}
}

// handleEvent handles an epoll event for the backend's socket.
func (s *backendConn) handleEvent(mask uint32) {
	c := s.client
	switch {
	case s.pipeline != nil:
		if mask&writable != 0 {
			s.flushPipeline()
			return // epoll is level-triggered, so it will report the other events again
		}
		s.readPipeline()
		return
	case c == nil:
		s.closeIdle() // the backend has closed the connection, or sent data without a request
		return
	case s.connecting:
		s.finishConnect()
	case mask&writable != 0:
		s.write()
	case !c.machine.WantBackend():
		s.updateInterest(afterUnwantedData)
		return
	default:
		s.read()
	}
	c.runActions()
}

// finishConnect handles the outcome of a connection attempt.
func (s *backendConn) finishConnect() {
	s.connecting = false
	s.pool.loop.deadlines[s.fd] = 0
	if socketError(s.fd) != nil {
		s.reportUnreachable()
		s.client.machine.ConnectFailed()
		return
	}
	s.pool.backend.ReportConnect(true)
	s.client.machine.Connected(false)
}

// reportUnreachable reports a failed connection attempt to the backend's passive health check.
func (s *backendConn) reportUnreachable() { s.pool.backend.ReportConnect(false) }

// read reads once from the socket and passes the result to the machine.
func (s *backendConn) read() {
	l, m := s.pool.loop, s.client.machine
	n, errno := read(s.fd, l.buf)
	switch {
	case errno == syscall.EAGAIN:
	case errno != 0:
		m.BackendFailed()
	case n == 0:
		m.BackendEnded()
	default:
		m.BackendData(l.buf[:n])
	}
}

// write writes the machine's output to the backend.
func (s *backendConn) write() {
	m := s.client.machine
	a, b := m.BackendOutput()
	if len(a)+len(b) == 0 {
		return
	}
	n, errno := write(s.fd, a, b)
	if errno != 0 {
		m.BackendSendFailed()
	} else {
		m.BackendSent(n)
	}
}

// updateInterest sets the events that epoll reports for the backend; see client.updateInterest.
func (s *backendConn) updateInterest(gotUnwantedData bool) {
	m := s.client.machine
	var mask uint32
	if m.WantBackend() {
		mask = readable
	}
	if a, b := m.BackendOutput(); len(a)+len(b) > 0 {
		mask |= writable
	}
	l := s.pool.loop
	current := l.fds[s.fd].events
	if !gotUnwantedData && current&readable != 0 {
		mask |= readable
	}
	if mask != current {
		_ = l.setInterest(s.fd, mask, removeWhenEmpty)
	}
}

// defaultBackendIdleTimeout is how long an idle backend connection is kept.
const defaultBackendIdleTimeout = 30 * time.Second
