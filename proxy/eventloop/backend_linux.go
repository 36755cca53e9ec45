//go:build amd64 || arm64

package eventloop

import (
	"syscall"
	"time"

	"pingd/proxy/liveness"
	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

// This file holds a loop's connections to backends. A client's machine (exchange.Machine) does
// no I/O: the functions here report events to it, such as Connected or BackendData, and
// runActions then performs the actions that the machine asks for.

// backendConn is one connection to a backend.
type backendConn struct {
	pool      *pool
	client    *client // the client whose request it carries; nil while idle or pipelined
	fd        int32
	watched   *liveness.Descriptor // lets package liveness break the connection if the backend's host goes silent
	idleIndex int                  // position in pool.idle
	// when the connection was returned to the pool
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

// pool returns the loop's pool for the backend srv, and creates it on first use. The loops share
// the set's limit of idle connections equally.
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
		conn := p.idle[n-1]
		p.idle = p.idle[:n-1]
		p.countIdle(-1)
		tooOld := verify && p.loop.env.Now-conn.idleSince >= rawconn.Instant(upstream.MaxIdleWithoutRetry)
		needsCheck := verify || conn.maybeStrayBody
		if !tooOld && (!needsCheck || isQuiet(conn.fd)) {
			return conn
		}
		conn.close()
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
func (conn *backendConn) returnToPool() {
	p := conn.pool
	l := p.loop
	conn.client = nil
	if p.backend.Removed() || len(p.idle) >= p.maxIdle || l.draining || !l.reserveIdleConn() {
		conn.close()
		return
	}
	conn.reused = true
	if l.fds[conn.fd].events != readable && l.setInterest(conn.fd, readable, removeWhenEmpty) != nil {
		conn.close()
		return
	}
	conn.idleIndex, conn.idleSince = len(p.idle), l.env.Now
	p.idle = append(p.idle, conn)
	p.countIdle(1)
	l.setDeadline(conn.fd, l.env.Now.After(l.engine.backendIdleTimeout))
}

// closeIdle removes an idle connection from its pool and closes it.
func (conn *backendConn) closeIdle() {
	if conn.pipeline != nil {
		conn.retirePipeline()
		return
	}
	p := conn.pool
	if conn.idleIndex < len(p.idle) && p.idle[conn.idleIndex] == conn {
		copy(p.idle[conn.idleIndex:], p.idle[conn.idleIndex+1:])
		p.idle = p.idle[:len(p.idle)-1]
		for i, k := range p.idle[conn.idleIndex:] {
			k.idleIndex = conn.idleIndex + i
		}
		p.countIdle(-1)
	}
	conn.close()
}

// close closes the socket.
func (conn *backendConn) close() {
	conn.pool.loop.forget(conn.fd)
	conn.watched.Release()
	closeFD(conn.fd, withoutReset)
}

// pick picks a backend for the client's request and takes one of its slots, that is, one of the
// concurrent requests that the backend allows. If no slot is free, pick queues the request.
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
		// A request that cannot be retried needs an idle connection that is verified to be open.
		if s := p.take(!m.Replayable()); s != nil {
			s.client, c.backend = c, s
			l.deadlines[s.fd] = 0
			m.Connected(s.reused)
			return
		}
	}
	c.dial(p, 0 /* redials */)
}

// dial starts a connection attempt. redials is the number of earlier attempts that got no reply.
func (c *client) dial(p *pool, redials int) {
	l, m := c.loop, c.machine
	addr := c.slot.Resolved()
	if !addr.IsValid() {
		c.slot.ReportConnect(false /* connected */)
		m.ConnectFailed()
		return
	}
	fd, err := connect(addr)
	if err == nil && fd >= l.engine.firstReservedFD { // the kernel assigns the lowest free number, so few are left
		closeFD(fd, withoutReset)
		err = errOutOfResources
	}
	switch err {
	case nil:
	case errOutOfResources:
		m.ConnectImpossible()
		return
	default:
		c.slot.ReportConnect(false /* connected */)
		m.ConnectFailed()
		return
	}
	conn := &backendConn{pool: p, client: c, fd: fd, watched: liveness.NewDescriptor(int(fd)), connecting: true, redials: redials}
	c.slot.Track(conn.watched)
	l.add(fd, nil, conn)
	if l.setInterest(fd, writable, removeWhenEmpty) != nil {
		conn.close()
		m.ConnectImpossible()
		return
	}
	c.backend = conn
	if wait := c.slot.RedialAfter(); wait > 0 && redials < upstream.MaxRedials {
		l.setDeadline(fd, l.env.Now.After(wait))
	}
}

// redial replaces a connection attempt that got no reply. The connect timeout of the request keeps
// running.
func (conn *backendConn) redial() {
	c := conn.client
	c.backend, conn.client = nil, nil
	conn.close()
	c.dial(conn.pool, conn.redials+1)
	c.runActions()
}

// dropBackend performs exchange.DropBackend.
func (c *client) dropBackend() {
	if w := c.waiter; w != nil {
		c.waiter = nil
		c.set.Leave(w) // if w has just been given a slot, handleQueueResult releases it
	}
	switch conn := c.backend; {
	case conn == nil:
	case conn.pipeline != nil:
		c.backend = nil
		conn.leavePipeline(c)
	default:
		c.backend, conn.client = nil, nil
		conn.close()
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
func (conn *backendConn) handleEvent(mask uint32) {
	c := conn.client
	switch {
	case conn.pipeline != nil:
		if mask&writable != 0 {
			conn.flushPipeline()
			return // epoll is level-triggered, so it will report the other events again
		}
		conn.readPipeline()
		return
	case c == nil:
		conn.closeIdle() // the backend has closed the connection, or sent data without a request
		return
	case conn.connecting:
		conn.finishConnect()
	case mask&writable != 0:
		conn.write()
	case !c.machine.WantBackend():
		conn.updateInterest(afterUnwantedData)
		return
	default:
		conn.read()
	}
	c.runActions()
}

// finishConnect handles the outcome of a connection attempt.
func (conn *backendConn) finishConnect() {
	conn.connecting = false
	conn.pool.loop.deadlines[conn.fd] = 0
	if socketError(conn.fd) != nil {
		conn.reportUnreachable()
		conn.client.machine.ConnectFailed()
		return
	}
	conn.pool.backend.ReportConnect(true /* connected */)
	conn.client.machine.Connected(false /* reused */)
}

// reportUnreachable reports a failed connection attempt to the backend's passive health check.
func (conn *backendConn) reportUnreachable() { conn.pool.backend.ReportConnect(false /* connected */) }

// read reads once from the socket and passes the result to the machine.
func (conn *backendConn) read() {
	l, m := conn.pool.loop, conn.client.machine
	n, errno := read(conn.fd, l.buf)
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
func (conn *backendConn) write() {
	m := conn.client.machine
	a, b := m.BackendOutput()
	if len(a)+len(b) == 0 {
		return
	}
	n, errno := write(conn.fd, a, b)
	if errno != 0 {
		m.BackendSendFailed()
	} else {
		m.BackendSent(n)
	}
}

// updateInterest sets the events that epoll reports for the backend. To save system calls, the
// socket stays registered for reading while the machine does not want to read, until data actually
// arrives (gotUnwantedData).
func (conn *backendConn) updateInterest(gotUnwantedData bool) {
	m := conn.client.machine
	var mask uint32
	if m.WantBackend() {
		mask = readable
	}
	if a, b := m.BackendOutput(); len(a)+len(b) > 0 {
		mask |= writable
	}
	l := conn.pool.loop
	current := l.fds[conn.fd].events
	if !gotUnwantedData && current&readable != 0 {
		mask |= readable
	}
	if mask != current {
		_ = l.setInterest(conn.fd, mask, removeWhenEmpty)
	}
}

// defaultBackendIdleTimeout is how long an idle backend connection is kept.
const defaultBackendIdleTimeout = 30 * time.Second
