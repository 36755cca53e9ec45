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

// client is one client connection. An idle one needs no more memory than this.
type client struct {
	l      *loop
	m      *exchange.Machine // nil while idle
	server *server           // the connection its request is on
	slot   *upstream.Server
	set    *upstream.Set
	queue  *upstream.Waiter // in set's queue
	from   *announced       // client address from a PROXY protocol header; nil: none expected
	tls    *session         // nil: plain
	part   *part            // of a connection of HTTP/2, in place of fd; nil: none
	on     *exchange.Listener
	fd     int32
	ipLen  uint8
	trust  bool
	served bool // has had a request
	ip     [40]byte
}

// lastWord is how long a client that was idle when the proxy stopped may take to complete a
// request.
const lastWord = time.Second

// admit starts to serve the client of fd that has connected to on, over TLS if s is not nil. It returns nil if that
// fails.
func (l *loop) admit(fd int32, from netip.Addr, on *exchange.Listener, s *session) *client {
	c := l.spare()
	*c = client{l: l, fd: fd, tls: s, on: on}
	c.is(from)
	if s == nil && on.Announces(&l.e.cfg.Exchange, from) {
		c.from = new(announced)
	}
	l.add(fd, c, nil)
	if err := l.interest(fd, readable, false); err != nil {
		c.close(false)
		return nil
	}
	t := &l.e.cfg.Exchange.Timeouts
	wait := min(t.KeepAlive, t.Head)
	if l.stopping {
		wait = min(wait, lastWord)
	}
	l.limit(fd, l.env.Now.After(wait))
	return c
}

// event handles an event of the client's socket.
func (c *client) event(mask uint32) {
	if x := c.multiplex(); x != nil {
		if mask&writable != 0 {
			x.talk()
			return // level-triggered: the rest is reported again
		}
		c.read()
		return
	}
	if mask&writable != 0 && c.m != nil {
		c.write()
		c.drive()
		return // level-triggered: the rest is reported again
	}
	if c.m != nil && !c.m.WantClient() {
		switch {
		case mask&broken != 0:
			c.m.ClientFailed()
		case mask&closing != 0:
			_ = c.l.interest(c.fd, c.l.slots[c.fd].armed&writable, false)
			c.m.ClientClosing()
		default:
			c.want(true)
			return
		}
		c.drive()
		return
	}
	c.read()
}

// read reads once.
func (c *client) read() {
	l := c.l
	size := bodySize
	if c.server == nil && c.multiplex() == nil {
		size = headSize
	}
	n, errno := read(c.fd, l.buf[:size])
	p := l.buf[:max(n, 0)]
	if c.tls != nil {
		c.readSecure(p, errno)
		return
	}
	if c.from != nil && !c.from.done && n > 0 {
		var ok bool
		if p, ok = c.announce(p); !ok || len(p) == 0 {
			return
		}
		n = len(p)
	}
	switch {
	case errno == syscall.EAGAIN:
		return
	case c.m == nil && n == 0:
		c.close(false) // gone between requests
		return
	}
	c.begin()
	switch {
	case errno != 0:
		c.m.ClientFailed()
	case n == 0:
		c.m.ClientEnded()
	default:
		c.m.ClientData(p)
	}
	c.drive()
}

// begin gives the client a machine, unless it has one.
func (c *client) begin() {
	if c.m == nil {
		c.m = c.l.machine()
		c.m.Secure, c.m.Listener = c.tls != nil, c.on
		c.m.Begin(&c.l.env, c.ip[:c.ipLen], c.trust)
	}
}

// write writes what the machine has for the client. It returns false if that fails.
func (c *client) write() bool {
	a, b := c.m.ClientOutput()
	if len(a)+len(b) == 0 {
		return true
	}
	switch {
	case c.part != nil:
		return c.send(a, b)
	case c.tls != nil:
		return c.writeSecure(a, b)
	}
	n, errno := write(c.fd, a, b)
	if errno != 0 {
		c.m.ClientFailed()
		return false
	}
	c.m.ClientSent(n)
	return true
}

// drive carries out the machine's actions until there are none.
func (c *client) drive() {
	m := c.m
	for o := m.TakeActions(); o != 0; o = m.TakeActions() {
		if o&exchange.SendBackend != 0 {
			c.server.send(c)
		}
		if o&exchange.SendClient != 0 && !c.write() {
			o &= exchange.KeepBackend | exchange.DropBackend
		}
		if o&exchange.KeepBackend != 0 {
			s := c.server
			c.server = nil
			if s.line == nil {
				s.doubtful = m.Bodiless()
				s.keep()
			}
			c.free()
		}
		if o&exchange.DropBackend != 0 {
			c.drop()
		}
		if o&exchange.Finish != 0 {
			c.l.rec.Record(&m.Record)
			m.Finished()
			continue
		}
		if o&exchange.Pick != 0 {
			c.pick()
		}
		if o&exchange.Connect != 0 {
			c.connect()
		}
		if o >= exchange.HandOver && c.leave(o) {
			return
		}
	}
	if c.part != nil {
		c.settle()
		return
	}
	c.want(false)
	if s := c.server; s != nil && !s.connecting && s.line == nil {
		s.want(false)
	}
	c.l.limit(c.fd, m.Deadline())
}

// leave carries out the actions that end a request. It returns true if the client has no
// machine any more.
func (c *client) leave(o exchange.Actions) bool {
	if c.part != nil {
		return c.depart(o)
	}
	switch {
	case o&exchange.HalfClose != 0:
		if c.tls != nil {
			c.closeNotify()
		}
		halfClose(c.fd)
		return false
	case o&exchange.HandOver != 0:
		c.handOver()
	case o&exchange.Idle != 0 && !c.l.stopping:
		c.rest()
	default:
		c.close(o&exchange.Abort != 0)
	}
	return true
}

// rest waits for the next request.
func (c *client) rest() {
	l := c.l
	l.giveBack(c.m)
	c.m = nil
	if l.slots[c.fd].armed != readable {
		_ = l.interest(c.fd, readable, false)
	}
	c.served = true
	l.limit(c.fd, l.env.Now.After(l.e.cfg.Exchange.Timeouts.KeepAlive))
}

// idleSince returns when the client began to be without a request.
func (c *client) idleSince() rawconn.Instant {
	t := &c.l.e.cfg.Exchange.Timeouts
	wait := t.KeepAlive
	if !c.served {
		wait = min(wait, t.Head)
	}
	return c.l.deadlines[c.fd].After(-wait)
}

// makeRoom ends a part of the connections that do next to nothing, those first that have done so for
// longest.
func (l *loop) makeRoom() {
	type dawdler struct {
		c     *client
		since rawconn.Instant
	}
	var all []dawdler
	for fd := range l.slots {
		switch c := l.slots[fd].client; {
		case c == nil:
		case c.multiplex() != nil: // its Lane ends it
			for _, r := range c.tls.streams.live {
				if r.m.ClientTooSlow() {
					all = append(all, dawdler{r, r.m.Record.Start})
				}
			}
		case c.m != nil:
			if c.m.ClientTooSlow() {
				all = append(all, dawdler{c, c.m.Record.Start})
			}
		default:
			if since := c.idleSince(); l.env.Now.Sub(since) > exchange.CrowdedIdleTimeout {
				all = append(all, dawdler{c, since})
			}
		}
	}
	slices.SortFunc(all, func(a, b dawdler) int { return cmp.Compare(a.since, b.since) })
	for _, d := range all[:min(len(all), int(l.clients.Load())/4+1)] {
		if d.c.m != nil || quiet(d.c.fd) { // else a request has just come
			d.c.expired()
		}
	}
}

// want sets the events that epoll reports. Reading stays armed, although the machine does not
// want it, until data or the end comes (unwanted). From then on only the end is reported.
func (c *client) want(unwanted bool) {
	var mask uint32
	if c.m.WantClient() {
		mask = readable
	}
	if a, b := c.m.ClientOutput(); len(a)+len(b) > 0 {
		mask |= writable
	}
	armed := c.l.slots[c.fd].armed
	switch {
	case mask&readable != 0:
	case unwanted:
		mask |= closing
	default:
		mask |= armed & (readable | closing)
	}
	if mask != armed {
		_ = c.l.interest(c.fd, mask, false)
	}
}

func (c *client) expired() {
	if x := c.multiplex(); x != nil {
		x.expired()
		return
	}
	if c.m == nil {
		c.close(false)
		return
	}
	if c.server != nil && c.server.connecting {
		c.server.unreachable()
	}
	c.m.Expired()
	c.drive()
}

// close ends the connection.
func (c *client) close(reset bool) {
	l, x := c.l, c.multiplex()
	if x != nil {
		x.end((*exchange.Machine).ClientFailed)
	}
	if c.m != nil {
		l.giveBack(c.m)
		c.m = nil
	}
	l.forget(c.fd)
	if c.tls != nil && !reset {
		c.closeNotify()
	}
	closeFD(c.fd, reset)
	l.gone(c)
	if x == nil { // else its Lane does that
		l.e.cfg.Exchange.Gate.Leave()
	}
}

// gone removes a client that has been closed or handed over.
func (l *loop) gone(c *client) {
	l.clients.Add(-1)
	l.keep(c)
}

// spare returns a client struct, whose contents are old.
func (l *loop) spare() *client {
	n := len(l.structs)
	if n == 0 {
		return new(client)
	}
	c := l.structs[n-1]
	l.structs = l.structs[:n-1]
	return c
}

// keep keeps a client struct for spare.
func (l *loop) keep(c *client) {
	if len(l.structs) < spares {
		l.structs = append(l.structs, c)
	}
}

// handOver gives the connection to the engine that can serve all requests.
func (c *client) handOver() {
	l := c.l
	early := append([]byte(nil), c.m.Unread()...)
	l.giveBack(c.m)
	c.m = nil
	_ = l.interest(c.fd, 0, true)
	l.forget(c.fd)
	if c.tls != nil {
		l.e.adoptSecure(c.fd, early, c.on, c.tls)
	} else {
		l.e.adopt(c.fd, early, c.on, c.from)
	}
	l.gone(c)
}

// stop closes the connection if it is between requests. If a request has already come it is
// still answered.
func (c *client) stop() {
	if x := c.multiplex(); x != nil {
		x.stop()
		return
	}
	if c.m != nil {
		return
	}
	if quiet(c.fd) {
		c.close(false)
		return
	}
	c.l.limit(c.fd, c.l.env.Now.After(lastWord))
}
