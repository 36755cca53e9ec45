//go:build amd64 || arm64

package eventloop

import (
	"math"
	"slices"
	"syscall"

	"pingd/proxy/http1"
)

const (
	mostPipelined = 128      // requests on one connection that wait for their responses
	pipelinedHead = 8 << 10  // the largest head of such a request
	pipelinedRows = 100      // and its most field lines: the proxy adds some, and the server has a limit too
	pipelinedBody = 16 << 10 // the largest response; larger ones are for connections of their own
)

// pipeline is the state of a connection that carries the requests of many clients (RFC 9112,
// section 9.3.2) to a server that has asked for it in its answer to a check. All requests of one
// turn of the loop leave in one write, and one read brings all responses that are ready.
//
// Only requests that may be sent again are pipelined: if the connection ends, each of those that
// wait is repeated on a connection of its own.
type pipeline struct {
	waiting []*client // in the order of their requests; nil: the client has left
	live    int       // clients in waiting
	unsent  int       // the last requests in waiting, which are in out
	out     []byte    // requests to be written
	in      []byte    // an incomplete response
	resp    http1.Response
	queued  bool // the loop will call flush
	reading bool // read is running
	retired bool // takes no more requests
	over    bool // the server sends no further response
	closed  bool
}

// pipelined reports whether the client's request may share a connection.
func (c *client) pipelined() bool {
	m := c.m
	if m.NeedsNewConn() || !m.Replayable() || !m.Uploaded() {
		return false
	}
	req, buf := m.Request()
	kind, _ := req.Body()
	return req.Method == http1.GET && kind == http1.NoBody && len(buf) <= pipelinedHead && req.Lines() <= pipelinedRows
}

// join sends the client's request over the pool's shared connection. It returns false if there is
// none for it.
func (c *client) join(p *pool) bool {
	if !p.srv.Pipelines() || !c.pipelined() {
		return false
	}
	s := p.shared
	if s == nil {
		if s = p.take(false); s == nil {
			return false // the connection that is made now will be kept
		}
		s.line = new(pipeline)
		p.shared = s
	}
	line := s.line
	if len(line.waiting) >= mostPipelined {
		return false
	}
	line.waiting = append(line.waiting, c)
	line.live++
	line.unsent++
	p.l.deadlines[s.fd] = 0
	c.server = s
	c.m.Connected(true)
	return true
}

// send writes the client's request, or adds it to those that flush writes.
func (s *server) send(c *client) {
	line := s.line
	if line == nil {
		s.write()
		return
	}
	a, b := c.m.BackendOutput()
	line.out = append(append(line.out, a...), b...)
	if !line.queued {
		line.queued = true
		s.pool.l.unflushed = append(s.pool.l.unflushed, s)
	}
	c.m.BackendSent(len(a) + len(b))
}

// flush writes what this turn has brought for shared connections and for clients of HTTP/2.
func (l *loop) flush() {
	for len(l.unflushed)+len(l.talking) > 0 {
		l.talk(math.MaxInt)
		l.flushServers()
	}
}

func (l *loop) flushServers() {
	for i := 0; i < len(l.unflushed); i++ { // a failure may add to them
		s := l.unflushed[i]
		s.line.queued = false
		s.flush()
	}
	clear(l.unflushed)
	l.unflushed = l.unflushed[:0]
}

func (s *server) flush() {
	l, line := s.pool.l, s.line
	if len(line.out) == 0 || line.closed {
		return
	}
	n, errno := write(s.fd, line.out, nil)
	if errno != 0 {
		s.fail()
		return
	}
	rest := copy(line.out, line.out[n:])
	line.out, line.unsent = line.out[:rest], 0
	mask := uint32(readable)
	if rest > 0 {
		mask |= writable
	}
	if l.slots[s.fd].armed != mask && l.interest(s.fd, mask, true) != nil {
		s.fail()
	}
}

// receive reads once, and passes each complete response to its client.
func (s *server) receive() {
	l, line := s.pool.l, s.line
	n, errno := read(s.fd, l.buf)
	switch {
	case errno == syscall.EAGAIN:
		return
	case errno != 0, n == 0:
		s.fail()
		return
	}
	p := l.buf[:n]
	if len(line.in) > 0 {
		line.in = append(line.in, p...)
		p = line.in
	}
	line.reading = true
	for len(p) > 0 && !line.over {
		size, ok := line.next(p)
		if !ok || size > 0 && len(line.waiting) <= line.unsent {
			line.over = true // no response, or one without a request
			break
		}
		if size == 0 {
			break
		}
		c := line.waiting[0]
		line.waiting = line.waiting[:copy(line.waiting, line.waiting[1:])]
		if c != nil {
			line.live--
			c.m.BackendData(p[:size:size])
			c.drive()
		}
		p = p[size:]
	}
	line.reading = false
	line.in = append(line.in[:0], p...)
	switch {
	case line.over, len(line.waiting) == 0 && len(line.in) > 0:
		s.fail()
	case line.live == 0 && line.retired:
		s.retire()
	case len(line.waiting) == 0:
		l.limit(s.fd, l.env.Now.After(l.e.idleTime))
	}
}

// next returns the size of the response at the start of p, 0 if it is incomplete. ok is false if it
// is none whose end is known.
func (line *pipeline) next(p []byte) (size int, ok bool) {
	line.resp.Reset(http1.Limits{})
	n, err := line.resp.Parse(p)
	if err != nil {
		return 0, false
	}
	if n == 0 {
		return 0, len(p) <= pipelinedBody
	}
	kind, length := line.resp.Body(http1.GET)
	if line.resp.Status < 200 || kind != http1.NoBody && kind != http1.Length || length > pipelinedBody {
		return 0, false
	}
	if size = n + int(length); size > len(p) {
		return 0, true
	}
	return size, true
}

// leave removes a client that waits no more. The connection then takes no further requests, and ends
// with the last client, so that the server learns of it.
func (s *server) leave(c *client) {
	line := s.line
	i := slices.Index(line.waiting, c)
	if i < 0 { // it has its response, behind which the connection cannot be used
		line.over = true
		return
	}
	line.waiting[i] = nil
	line.live--
	s.retire()
}

// retire lets the connection end with the last client that waits.
func (s *server) retire() {
	s.line.retired = true
	if s.pool.shared == s {
		s.pool.shared = nil
	}
	if s.line.live == 0 && !s.line.reading && !s.line.closed {
		s.line.closed = true
		s.shut()
	}
}

// fail closes the connection. Those that wait send their requests again.
func (s *server) fail() {
	line := s.line
	waiting := line.waiting
	line.waiting, line.live, line.out = nil, 0, nil
	s.retire()
	for _, c := range waiting {
		if c != nil {
			c.server = nil
			c.m.BackendFailed()
			c.drive()
		}
	}
}
