//go:build amd64 || arm64

package eventloop

import (
	"slices"
	"sync"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/http2"
	"pingd/proxy/rawconn"
)

// multiplex is the state of a client that speaks HTTP/2. Each of its requests is a client of its own, which has a
// part in place of a descriptor. What they send is gathered, and encrypted and written in one piece.
type multiplex struct {
	*http2.Session
	c      *client // the connection
	lane   exchange.StreamSlots
	live   []*client       // requests that this loop serves
	queued bool            // in the loop's talking
	closed bool            // the connection has been closed
	room   *[restSize]byte // of what is kept, if that is much
	took   rawconn.Instant // when the socket last took a part of what is kept, or the client of what the socket has
	left   int32           // what the socket had for the client then
	final  rawconn.Instant // when requests are refused from then on; 0: not announced
}

// part is the place of a request in its connection.
type part struct {
	of     *multiplex
	stream *http2.Stream
	free   func() // gives back its slot
	limit  rawconn.Instant
	at     int  // in live
	given  int  // bytes of the stream's text that the machine has got just now
	stuck  bool // the client's windows are closed
}

// parting is how long requests are still served that a client sent before it could know that its connection
// ends.
const parting = 500 * time.Millisecond

// mostUrgent is up to how many requests of a connection its output is written at once, and not at the end
// of the turn: others will mostly have something to add.
const mostUrgent = 1

// multiplex returns the state of a new connection of HTTP/2.
func (l *loop) multiplex(s *session, lane exchange.StreamSlots) *multiplex {
	t := &l.e.cfg.Exchange.Timeouts
	x := &multiplex{lane: lane}
	tell := func() { l.post(func(*loop) { x.talk() }) }
	x.Session = http2.NewSession(s.conn, http2.ServerConfig{First: t.Head, Idle: t.KeepAlive, Stall: t.Body}, tell)
	lane.OnEvict(func() { l.post(func(*loop) { x.leave() }) })
	if l.env.Stopping {
		x.GoAway(false)
	}
	return x
}

// multiplex returns the state of a connection of HTTP/2, nil for others.
func (c *client) multiplex() *multiplex {
	if c.tls == nil {
		return nil
	}
	return c.tls.streams
}

// leave ends the connection once its requests have ended.
func (x *multiplex) leave() {
	if x.closed || x.final != 0 {
		return
	}
	x.GoAway(false)
	x.final = x.c.l.env.Now.After(parting)
	x.c.due(x.final)
	x.talk()
}

// stop is leave when the parting time is over.
func (x *multiplex) stop() {
	x.GoAway(true)
	x.talk()
}

// due makes sure that the client's deadline is not after at.
func (c *client) due(at rawconn.Instant) {
	if d := c.l.deadlines[c.fd]; at != 0 && (d == 0 || at < d) {
		c.l.limit(c.fd, at)
	}
}

// receive handles what the client has sent. err is why there is no more.
func (x *multiplex) receive(p []byte, err error) {
	if len(p) > 0 {
		if fault := x.Receive(p); fault != nil {
			err = fault
		}
		x.hear()
	}
	if _, more := err.(again); more { //nolint:errorlint // never wrapped, and checked for each read
		x.queue()
		return
	}
	x.talk()
	if !x.closed {
		x.c.close(false)
	}
}

// hear handles the news of streams.
func (x *multiplex) hear() {
	for st := x.News(); st != nil; st = x.News() {
		if c, ok := st.Owner().(*client); ok {
			c.resume()
		} else {
			x.begin(st)
		}
	}
}

// begin starts to serve a request.
func (x *multiplex) begin(st *http2.Stream) {
	l, from := x.c.l, x.c
	if st.Lost() { // canceled at once
		x.Close(st)
		x.queue()
		return
	}
	free := x.lane.Take()
	if free == nil { // a goroutine can wait for a slot
		x.lane.Serve(x.Detach(st, nil), nil)
		return
	}
	c := l.spare()
	*c = client{l: l, fd: -1, on: from.on, ip: from.ip, ipLen: from.ipLen, trust: from.trust}
	c.part = &part{of: x, stream: st, free: free, at: len(x.live)}
	x.live = append(x.live, c)
	st.SetOwner(c)
	c.m = l.machine()
	c.m.Secure, c.m.HTTP2, c.m.Listener = true, true, c.on
	c.m.Begin(&l.env, c.ip[:c.ipLen], c.trust)
	c.pull()
}

// resume goes on with a request whose stream has news.
func (c *client) resume() {
	if c.part.stream.Lost() {
		c.m.ClientFailed()
		c.drive()
		return
	}
	if a, b := c.m.ClientOutput(); len(a)+len(b) > 0 {
		c.write()
		c.drive()
		return
	}
	c.pull()
}

// pull passes the text of the request to the machine as far as that takes it.
func (c *client) pull() {
	p := c.part
	if p.given > 0 { // called by drive below
		return
	}
	for c.m.WantClient() {
		text := p.stream.Text()
		if len(text) == 0 {
			return
		}
		most := bodySize
		if c.server == nil {
			most = headSize
		}
		text = text[:min(len(text), most)]
		p.given = len(text)
		c.m.ClientData(text)
		c.drive()
		if c.part != p {
			return // the request has ended
		}
		p.took()
	}
}

// took removes the text that the machine has got.
func (p *part) took() {
	if p.given > 0 {
		if p.stream.Took(p.given) {
			p.of.queue()
		}
		p.given = 0
	}
}

// settle waits for the next event of a request.
func (c *client) settle() {
	if s := c.server; s != nil && !s.connecting && s.line == nil {
		s.want(false)
	}
	c.part.limit = c.m.Deadline()
	c.part.of.c.due(c.part.limit)
	c.pull()
}

// send is write for a request of HTTP/2.
func (c *client) send(a, b []byte) bool {
	p := c.part
	n, err := p.stream.Send(a)
	if n == len(a) && err == nil && len(b) > 0 {
		var more int
		more, err = p.stream.Send(b)
		n += more
	}
	p.of.queue()
	if err != nil {
		c.m.ClientFailed()
		return false
	}
	// The client has to open this stream's window in time, whatever happens on others.
	if n > 0 || !p.stuck {
		c.m.ClientSent(n)
	}
	p.stuck = n < len(a)+len(b)
	return true
}

// depart ends a request, or gives it to a goroutine; see client.leave.
func (c *client) depart(o exchange.Actions) bool {
	p := c.part
	x := p.of
	switch {
	case o&exchange.HalfClose != 0: // the response has its end, and what still comes is not read
		c.m.ClientEnded()
		return false
	case o&exchange.HandOver != 0:
		early := slices.Clone(c.m.Unread())
		p.took()
		c.unlink()
		x.lane.Serve(x.Detach(p.stream, early), p.free)
	default:
		c.unlink()
		x.Close(p.stream)
		p.free()
	}
	x.queue()
	return true
}

// unlink removes a request from its connection.
func (c *client) unlink() {
	l, p := c.l, c.part
	live := p.of.live
	last := len(live) - 1
	live[p.at] = live[last]
	live[p.at].part.at = p.at
	live[last] = nil
	p.of.live = live[:last]
	l.giveBack(c.m)
	c.m, c.part = nil, nil
	l.keep(c)
}

// late handles the deadline of a request.
func (c *client) late() {
	if p := c.part; p.stuck && p.stream.Behind() {
		c.m.ClientSent(0) // it has waited for other streams, and not for the client
		c.drive()
		return
	}
	c.expired()
}

// expired handles the connection's deadline, which is not later than those of its requests.
func (x *multiplex) expired() {
	c, now := x.c, x.c.l.env.Now
	for _, r := range slices.Clone(x.live) {
		if p := r.part; p != nil && p.limit != 0 && p.limit <= now {
			r.late()
		}
	}
	t := &c.l.e.cfg.Exchange.Timeouts
	if len(c.tls.kept) > 0 {
		if now.Sub(x.took) >= t.Body {
			c.close(true)
			return
		}
		c.due(x.took.After(t.Body))
	} else {
		if len(x.live) == 0 && x.taking() {
			x.Touch()
		}
		idle, err := x.Idle()
		if c.due(idle); err != nil {
			x.talk()
			if !x.closed {
				c.close(false)
			}
			return
		}
	}
	if x.final != 0 {
		if now >= x.final {
			x.GoAway(true)
		} else {
			c.due(x.final)
		}
	}
	for _, r := range x.live {
		c.due(r.part.limit)
	}
	x.talk()
}

// lookAgain is how often to see whether a client has taken the rest.
const lookAgain = 50 * time.Millisecond

// taking reports whether the client still takes its last responses, which the socket may have for minutes. When it opens
// its windows meanwhile, a closed socket answers with a reset, and the rest is lost.
func (x *multiplex) taking() bool {
	n, now, cfg := unsent(x.c.fd), x.c.l.env.Now, &x.c.l.e.cfg.Exchange
	if n != x.left {
		x.left, x.took = n, now
	}
	patience := cfg.Timeouts.Body
	if cfg.Gate.Crowded() { // others wait for its slot
		patience = exchange.CrowdedIdleTimeout
	}
	return n > 0 && now.Sub(x.took) < patience
}

// queue makes the loop call talk soon.
func (x *multiplex) queue() {
	if !x.queued && !x.closed {
		x.queued = true
		x.c.l.talking = append(x.c.l.talking, x)
	}
}

// talk writes the output of the connections that have some and at most so many requests.
func (l *loop) talk(most int) {
	all := l.talking
	l.talking = l.talked
	for _, x := range all {
		if len(x.live) > most {
			l.talking = append(l.talking, x)
			continue
		}
		x.talk()
	}
	clear(all)
	l.talked = all[:0]
}

// talk writes what the connection has for the client, as far as the socket takes it.
func (x *multiplex) talk() {
	if x.closed {
		return
	}
	x.queued = true // what is written now may bring more
	c, l, s := x.c, x.c.l, x.c.tls
	for {
		if len(s.kept) > 0 {
			n, errno := write(c.fd, s.kept, nil)
			if errno != 0 {
				c.close(true)
				return
			}
			if n > 0 {
				x.took = l.env.Now
			}
			if s.kept = s.kept[n:]; len(s.kept) > 0 {
				break
			}
			x.freeKept()
		}
		out := x.Output()
		if len(out) == 0 {
			break
		}
		if !x.write(out) {
			c.close(true)
			return
		}
		x.Sent()
		if x.hear(); len(s.kept) > 0 {
			break
		}
	}
	x.queued = false
	mask := uint32(readable)
	if len(s.kept) > 0 {
		mask |= writable
		c.due(x.took.After(l.e.cfg.Exchange.Timeouts.Body))
	} else if x.Drained() {
		if !x.taking() {
			c.close(false)
			return
		}
		c.due(l.env.Now.After(lookAgain))
	}
	if len(x.live) == 0 {
		c.due(l.env.Now.After(l.e.cfg.Exchange.Timeouts.KeepAlive))
	}
	if l.slots[c.fd].armed != mask {
		_ = l.interest(c.fd, mask, false)
	}
}

// write encrypts and writes p, and keeps what the socket does not take. It returns false if that fails.
func (x *multiplex) write(p []byte) bool {
	c, l, s := x.c, x.c.l, x.c.tls
	l.pipe.out = l.cipher[:0]
	_, err := s.conn.Write(p)
	out := l.pipe.out
	l.cipher = out[:0]
	n, errno := write(c.fd, out, nil)
	if err != nil || errno != 0 {
		return false
	}
	if rest := out[n:]; len(rest) > 0 {
		if x.took = l.env.Now; len(rest) > 4<<10 {
			x.room = rests.Get().(*[restSize]byte)
			s.kept = x.room[:0]
		}
		s.kept = append(s.kept, rest...)
	}
	return true
}

// restSize is room for the output of a connection, encrypted.
const restSize = 160 << 10

// rests has buffers for what sockets do not take at once.
var rests = sync.Pool{New: func() any { return new([restSize]byte) }}

// freeKept frees the buffer of what has been written.
func (x *multiplex) freeKept() {
	if x.room != nil {
		rests.Put(x.room)
		x.room = nil
	}
	x.c.tls.kept = nil
}

// end ends all requests of a connection that is being closed.
func (x *multiplex) end(how func(*exchange.Machine)) {
	if x.closed {
		return
	}
	x.closed = true
	x.End()
	for _, r := range slices.Clone(x.live) {
		how(r.m)
		r.drive()
	}
	for st := x.News(); st != nil; st = x.News() { // they have not begun
		x.Close(st)
	}
	x.lane.Close()
}
