//go:build amd64 || arm64

package eventloop

import (
	"syscall"
	"time"

	"pingd/proxy/liveness"
	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

// server is one connection to a server.
type server struct {
	pool       *pool
	client     *client // whose request it carries; nil while kept
	fd         int32
	watched    *liveness.Descriptor // fd, for the watcher of silent servers
	at         int                  // index in pool.kept
	since      rawconn.Instant      // kept since
	connecting bool
	redials    int // earlier connection attempts of the request that got no reply
	reused     bool
	doubtful   bool      // may still get a body that the last response must not have
	line       *pipeline // nil: the connection carries one request at a time
}

// pool is a loop's kept connections to one server: last in, first out.
type pool struct {
	l      *loop
	srv    *upstream.Server
	kept   []*server
	most   int
	shared *server // takes the requests that may be pipelined; nil: none does
}

func (l *loop) pool(srv *upstream.Server, set *upstream.Set) *pool {
	p := l.pools[srv]
	if p == nil {
		p = &pool{l: l, srv: srv, most: max(1, set.MaxIdle()/len(l.e.loops))}
		l.pools[srv] = p
	}
	return p
}

// take returns a kept connection, or nil. With sure it checks that the server has not closed
// the connection, as that event may not have been handled yet, and is not about to.
func (p *pool) take(sure bool) *server {
	for n := len(p.kept); n > 0; n = len(p.kept) {
		s := p.kept[n-1]
		p.kept = p.kept[:n-1]
		p.idle(-1)
		late := sure && p.l.env.Now-s.since >= rawconn.Instant(upstream.SureFor)
		if !late && (!sure && !s.doubtful || quiet(s.fd)) {
			return s
		}
		s.shut()
	}
	return nil
}

// idle changes the number of kept connections.
func (p *pool) idle(n int) {
	p.l.kept += n
	p.srv.AddIdle(n)
	if p.l.mayKeep-p.l.kept >= 2*reserved {
		p.l.mayKeep -= reserved
		p.l.e.cfg.Spares.Free(reserved)
	}
}

// reserved is how many spares a loop reserves at once, because all loops share their number.
const reserved = 16

// room reports whether the loop may keep another connection.
func (l *loop) room() bool {
	for _, n := range [...]int{reserved, 1} {
		if l.kept < l.mayKeep {
			break
		}
		if l.e.cfg.Spares.Reserve(n) {
			l.mayKeep += n
		}
	}
	return l.kept < l.mayKeep
}

// empty closes all kept connections.
func (p *pool) empty(l *loop) {
	for len(p.kept) > 0 {
		p.kept[len(p.kept)-1].end(l)
	}
	if p.shared != nil {
		p.shared.retire()
	}
}

// keep returns the connection to the pool after a complete exchange.
func (s *server) keep() {
	p := s.pool
	l := p.l
	s.client = nil
	if p.srv.Removed() || len(p.kept) >= p.most || l.stopping || !l.room() {
		s.shut()
		return
	}
	s.reused = true
	if l.slots[s.fd].armed != readable && l.interest(s.fd, readable, true) != nil {
		s.shut()
		return
	}
	s.at, s.since = len(p.kept), l.env.Now
	p.kept = append(p.kept, s)
	p.idle(1)
	l.limit(s.fd, l.env.Now.After(l.e.idleTime))
}

// end closes a kept connection.
func (s *server) end(*loop) {
	if s.line != nil {
		s.retire()
		return
	}
	p := s.pool
	if s.at < len(p.kept) && p.kept[s.at] == s {
		copy(p.kept[s.at:], p.kept[s.at+1:])
		p.kept = p.kept[:len(p.kept)-1]
		for i, k := range p.kept[s.at:] {
			k.at = s.at + i
		}
		p.idle(-1)
	}
	s.shut()
}

// shut closes the connection.
func (s *server) shut() {
	s.pool.l.forget(s.fd)
	s.watched.Release()
	closeFD(s.fd, false)
}

// pick picks a server for c's request.
func (c *client) pick() {
	l, m := c.l, c.m
	c.set = m.Set
	if !c.set.HasQueue() {
		if srv, _ := l.picker(c.set).Pick(&m.Want); srv != nil {
			c.slot = srv
			m.Picked(srv)
			return
		}
	}
	w := &upstream.Waiter{Want: m.Want}
	w.Got = func(srv *upstream.Server) { l.post(func(*loop) { c.got(w, srv) }) }
	srv, wait := c.set.Wait(w)
	switch {
	case srv != nil:
		c.slot, m.Want.Why = srv, w.Want.Why
		m.Picked(srv)
	case wait > 0:
		c.queue = w
		m.Queued(wait)
	default:
		m.NoBackend()
	}
}

// got handles the end of w's wait in the queue: with a server, or nil if there is none.
func (c *client) got(w *upstream.Waiter, srv *upstream.Server) {
	if c.queue != w { // the request has left the queue
		if srv != nil {
			w.Set.Release(srv)
		}
		return
	}
	c.queue = nil
	c.m.Want.Why = w.Want.Why
	if srv == nil {
		c.m.NoBackend()
	} else {
		c.slot = srv
		c.m.Picked(srv)
	}
	c.drive()
}

// connect takes a kept connection or starts a new one.
func (c *client) connect() {
	l, m := c.l, c.m
	p := l.pool(c.slot, c.set)
	if c.join(p) {
		return
	}
	if !m.NeedsNewConn() {
		if s := p.take(!m.Replayable()); s != nil {
			s.client, c.server = c, s
			l.deadlines[s.fd] = 0
			m.Connected(s.reused)
			return
		}
	}
	c.dial(p, 0)
}

// dial starts a connection attempt, after the given number of attempts without a reply.
func (c *client) dial(p *pool, redials int) {
	l, m := c.l, c.m
	addr := c.slot.Resolved()
	if !addr.IsValid() {
		c.slot.ReportConnect(false)
		m.ConnectFailed()
		return
	}
	fd, err := connect(addr)
	if err == nil && fd >= l.e.most { // it is the lowest free one, so few are left
		closeFD(fd, false)
		err = errLocal
	}
	switch err {
	case nil:
	case errLocal:
		m.ConnectImpossible()
		return
	default:
		c.slot.ReportConnect(false)
		m.ConnectFailed()
		return
	}
	s := &server{pool: p, client: c, fd: fd, watched: liveness.NewDescriptor(int(fd)), connecting: true, redials: redials}
	c.slot.Track(s.watched)
	l.add(fd, nil, s)
	if l.interest(fd, writable, true) != nil {
		s.shut()
		m.ConnectImpossible()
		return
	}
	c.server = s
	if wait := c.slot.RedialAfter(); wait > 0 && redials < upstream.MaxRedials {
		l.limit(fd, l.env.Now.After(wait))
	}
}

// redial replaces a connection attempt that got no reply. The request's time limit continues.
func (s *server) redial() {
	c := s.client
	c.server, s.client = nil, nil
	s.shut()
	c.dial(s.pool, s.redials+1)
	c.drive()
}

// drop closes the server's connection, leaves the queue and frees the slot.
func (c *client) drop() {
	if w := c.queue; w != nil {
		c.queue = nil
		c.set.Leave(w) // if w has just got a slot, got frees it
	}
	switch s := c.server; {
	case s == nil:
	case s.line != nil:
		c.server = nil
		s.leave(c)
	default:
		c.server, s.client = nil, nil
		s.shut()
	}
	c.free()
}

// free frees the slot.
func (c *client) free() {
	if c.slot != nil {
		c.set.Release(c.slot)
		c.slot = nil
	}
}

// event handles an event of the server's socket.
func (s *server) event(mask uint32) {
	c := s.client
	switch {
	case s.line != nil:
		if mask&writable != 0 {
			s.flush()
			return // level-triggered: the rest is reported again
		}
		s.receive()
		return
	case c == nil:
		s.end(s.pool.l) // the server has closed it, or sent data without a request
		return
	case s.connecting:
		s.connected()
	case mask&writable != 0:
		s.write()
	case !c.m.WantBackend():
		s.want(true)
		return
	default:
		s.read()
	}
	c.drive()
}

// connected handles the outcome of a connection attempt.
func (s *server) connected() {
	s.connecting = false
	s.pool.l.deadlines[s.fd] = 0
	if fault(s.fd) != nil {
		s.unreachable()
		s.client.m.ConnectFailed()
		return
	}
	s.pool.srv.ReportConnect(true)
	s.client.m.Connected(false)
}

// unreachable reports a failed connection as a passive check.
func (s *server) unreachable() { s.pool.srv.ReportConnect(false) }

// read reads once.
func (s *server) read() {
	l, m := s.pool.l, s.client.m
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

// write writes what the machine has for the server.
func (s *server) write() {
	m := s.client.m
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

// want sets the events that epoll reports; see client.want.
func (s *server) want(unwanted bool) {
	m := s.client.m
	var mask uint32
	if m.WantBackend() {
		mask = readable
	}
	if a, b := m.BackendOutput(); len(a)+len(b) > 0 {
		mask |= writable
	}
	l := s.pool.l
	armed := l.slots[s.fd].armed
	if !unwanted && armed&readable != 0 {
		mask |= readable
	}
	if mask != armed {
		_ = l.interest(s.fd, mask, true)
	}
}

// defaultIdle is how long an unused connection to a server is kept.
const defaultIdle = 30 * time.Second
