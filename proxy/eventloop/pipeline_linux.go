//go:build amd64 || arm64

package eventloop

import (
	"math"
	"slices"
	"syscall"

	"pingd/proxy/http1"
)

const (
	maxPipelinedRequests    = 128      // outstanding requests on one connection
	maxPipelinedHeaderSize  = 8 << 10  // size of the headers of a pipelined request
	maxPipelinedHeaderLines = 100      // the proxy adds some lines, and the backend has a limit too
	maxPipelinedResponse    = 16 << 10 // a larger response needs its own connection
)

// pipelineState is the stage in the life of a pipelined connection. It only moves forward.
type pipelineState uint8

const (
	pipelineOpen    pipelineState = iota // accepts more requests
	pipelineRetired                      // closes when no client is waiting any more
	pipelineClosed                       // the socket has been closed
)

// pipeline is the state of a backend connection that carries the requests of many clients (RFC 9112
// section 9.3.2). A backend opts in through its response to a health check. All requests from one
// iteration of the loop are sent in one write, and one read returns all responses that are ready.
//
// Only requests that may be retried are pipelined. If the connection ends, each waiting request is
// retried on its own connection.
type pipeline struct {
	waiting []*client // in request order; nil for a client that has left
	live    int       // entries of waiting that are not nil
	unsent  int       // how many of the last requests in waiting have not been flushed yet
	out     []byte    // requests to be written
	in      []byte    // an incomplete response
	resp    http1.Response
	state   pipelineState

	flushQueued bool // the connection is in loop.pipelinesToFlush
	reading     bool // readPipeline is running, so the socket must not be closed yet
	unusable    bool // no further valid response can be read from the connection
}

// canPipeline reports whether the client's request may share a connection.
func (c *client) canPipeline() bool {
	m := c.machine
	if m.NeedsNewConn() || !m.Replayable() || !m.Uploaded() {
		return false
	}
	req, buf := m.Request()
	kind, _ := req.Body()
	return req.Method == http1.GET && kind == http1.NoBody && len(buf) <= maxPipelinedHeaderSize && req.Lines() <= maxPipelinedHeaderLines
}

// joinPipeline puts the client's request on the pool's pipelined connection. It returns false if
// the request needs its own connection.
func (c *client) joinPipeline(p *pool) bool {
	if !p.backend.Pipelines() || !c.canPipeline() {
		return false
	}
	s := p.pipelined
	if s == nil {
		s = p.take(false)
		if s == nil {
			return false // the caller opens a connection, which a later request can pipeline on
		}
		s.pipeline = new(pipeline)
		p.pipelined = s
	}
	line := s.pipeline
	if len(line.waiting) >= maxPipelinedRequests {
		return false
	}
	line.waiting = append(line.waiting, c)
	line.live++
	line.unsent++
	p.loop.deadlines[s.fd] = 0
	c.backend = s
	c.machine.Connected(true)
	return true
}

// sendRequest writes the client's request. On a pipelined connection it queues the request for
// flushPipeline instead.
func (s *backendConn) sendRequest(c *client) {
	line := s.pipeline
	if line == nil {
		s.write()
		return
	}
	a, b := c.machine.BackendOutput()
	line.out = append(append(line.out, a...), b...)
	if !line.flushQueued {
		line.flushQueued = true
		s.pool.loop.pipelinesToFlush = append(s.pool.loop.pipelinesToFlush, s)
	}
	c.machine.BackendSent(len(a) + len(b))
}

// flushAll writes the output that this iteration has queued for pipelined backend connections and
// for HTTP/2 clients.
func (l *loop) flushAll() {
	for len(l.pipelinesToFlush)+len(l.h2ToFlush) > 0 {
		l.flushH2Conns(math.MaxInt)
		l.flushPipelines()
	}
}

func (l *loop) flushPipelines() {
	for i := 0; i < len(l.pipelinesToFlush); i++ { // a failure may append to the slice
		s := l.pipelinesToFlush[i]
		s.pipeline.flushQueued = false
		s.flushPipeline()
	}
	clear(l.pipelinesToFlush)
	l.pipelinesToFlush = l.pipelinesToFlush[:0]
}

// flushPipeline writes as much of the queued requests as the socket accepts.
func (s *backendConn) flushPipeline() {
	l, line := s.pool.loop, s.pipeline
	if len(line.out) == 0 || line.state == pipelineClosed {
		return
	}
	n, errno := write(s.fd, line.out, nil)
	if errno != 0 {
		s.failPipeline()
		return
	}
	rest := copy(line.out, line.out[n:])
	line.out, line.unsent = line.out[:rest], 0
	mask := uint32(readable)
	if rest > 0 {
		mask |= writable
	}
	if l.fds[s.fd].events != mask && l.setInterest(s.fd, mask, removeWhenEmpty) != nil {
		s.failPipeline()
	}
}

// readPipeline reads once, and passes each complete response to its client.
func (s *backendConn) readPipeline() {
	l, line := s.pool.loop, s.pipeline
	n, errno := read(s.fd, l.buf)
	switch {
	case errno == syscall.EAGAIN:
		return
	case errno != 0, n == 0:
		s.failPipeline()
		return
	}
	p := l.buf[:n]
	if len(line.in) > 0 {
		line.in = append(line.in, p...)
		p = line.in
	}
	line.reading = true
	for len(p) > 0 && !line.unusable {
		size, ok := line.nextResponseSize(p)
		unsolicited := size > 0 && len(line.waiting) <= line.unsent
		if !ok || unsolicited {
			line.unusable = true
			break
		}
		if size == 0 {
			break
		}
		c := line.waiting[0]
		line.waiting = line.waiting[:copy(line.waiting, line.waiting[1:])]
		if c != nil {
			line.live--
			c.machine.BackendData(p[:size:size])
			c.runActions()
		}
		p = p[size:]
	}
	line.reading = false
	line.in = append(line.in[:0], p...)
	switch {
	case line.unusable, len(line.waiting) == 0 && len(line.in) > 0:
		s.failPipeline()
	case line.live == 0 && line.state != pipelineOpen:
		s.retirePipeline()
	case len(line.waiting) == 0:
		l.setDeadline(s.fd, l.env.Now.After(l.engine.backendIdleTimeout))
	}
}

// nextResponseSize returns the size of the response at the start of p, or 0 if the response is
// incomplete. ok is false if the response is invalid, interim, too large or of unknown length.
func (line *pipeline) nextResponseSize(p []byte) (size int, ok bool) {
	line.resp.Reset(http1.Limits{})
	n, err := line.resp.Parse(p)
	if err != nil {
		return 0, false
	}
	if n == 0 {
		return 0, len(p) <= maxPipelinedResponse
	}
	kind, length := line.resp.Body(http1.GET)
	knownLength := kind == http1.NoBody || kind == http1.Length
	if line.resp.Status < 200 || !knownLength || length > maxPipelinedResponse {
		return 0, false
	}
	size = n + int(length)
	if size > len(p) {
		return 0, true
	}
	return size, true
}

// leavePipeline removes a client that no longer waits for its response. The connection is then
// retired, because closing it is the only way to tell the backend that a request was abandoned.
func (s *backendConn) leavePipeline(c *client) {
	line := s.pipeline
	i := slices.Index(line.waiting, c)
	if i < 0 { // the client has its response, but its machine found the connection unfit for reuse
		line.unusable = true
		return
	}
	line.waiting[i] = nil
	line.live--
	s.retirePipeline()
}

// retirePipeline stops new requests from joining, and closes the connection if no client is
// waiting.
func (s *backendConn) retirePipeline() {
	if s.pipeline.state == pipelineOpen {
		s.pipeline.state = pipelineRetired
	}
	if s.pool.pipelined == s {
		s.pool.pipelined = nil
	}
	if s.pipeline.live == 0 && !s.pipeline.reading && s.pipeline.state != pipelineClosed {
		s.pipeline.state = pipelineClosed
		s.close()
	}
}

// failPipeline closes the connection and reports the failure to the waiting clients, which retry
// their requests.
func (s *backendConn) failPipeline() {
	line := s.pipeline
	waiting := line.waiting
	line.waiting, line.live, line.out = nil, 0, nil
	s.retirePipeline()
	for _, c := range waiting {
		if c != nil {
			c.backend = nil
			c.machine.BackendFailed()
			c.runActions()
		}
	}
}
