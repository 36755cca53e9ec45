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
	conn := p.pipelined
	if conn == nil {
		conn = p.take(false /* verify */)
		if conn == nil {
			return false // the caller opens a connection, which a later request can pipeline on
		}
		conn.pipeline = new(pipeline)
		p.pipelined = conn
	}
	line := conn.pipeline
	if len(line.waiting) >= maxPipelinedRequests {
		return false
	}
	line.waiting = append(line.waiting, c)
	line.live++
	line.unsent++
	// The connection is no longer idle, so its idle timeout ends.
	p.loop.deadlines[conn.fd] = 0
	c.backend = conn
	c.machine.Connected(true /* reused */)
	return true
}

// sendRequest writes the client's request. On a pipelined connection it queues the request for
// flushPipeline instead.
func (conn *backendConn) sendRequest(c *client) {
	line := conn.pipeline
	if line == nil {
		conn.write()
		return
	}
	a, b := c.machine.BackendOutput()
	line.out = append(append(line.out, a...), b...)
	if !line.flushQueued {
		line.flushQueued = true
		conn.pool.loop.pipelinesToFlush = append(conn.pool.loop.pipelinesToFlush, conn)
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
		conn := l.pipelinesToFlush[i]
		conn.pipeline.flushQueued = false
		conn.flushPipeline()
	}
	clear(l.pipelinesToFlush)
	l.pipelinesToFlush = l.pipelinesToFlush[:0]
}

// flushPipeline writes as much of the queued requests as the socket accepts.
func (conn *backendConn) flushPipeline() {
	l, line := conn.pool.loop, conn.pipeline
	if len(line.out) == 0 || line.state == pipelineClosed {
		return
	}
	n, errno := write(conn.fd, line.out, nil)
	if errno != 0 {
		conn.failPipeline()
		return
	}
	rest := copy(line.out, line.out[n:])
	line.out, line.unsent = line.out[:rest], 0
	mask := uint32(readable)
	if rest > 0 {
		mask |= writable
	}
	if l.fds[conn.fd].events != mask && l.setInterest(conn.fd, mask, removeWhenEmpty) != nil {
		conn.failPipeline()
	}
}

// readPipeline reads once, and passes each complete response to its client.
func (conn *backendConn) readPipeline() {
	l, line := conn.pool.loop, conn.pipeline
	n, errno := read(conn.fd, l.buf)
	switch {
	case errno == syscall.EAGAIN:
		return
	case errno != 0, n == 0:
		conn.failPipeline()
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
		unsolicited := size > 0 && len(line.waiting) <= line.unsent // no request that was written is waiting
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
	case line.unusable, len(line.waiting) == 0 && len(line.in) > 0: // the latter: bytes that no request asked for
		conn.failPipeline()
	case line.live == 0 && line.state != pipelineOpen:
		conn.retirePipeline()
	case len(line.waiting) == 0:
		l.setDeadline(conn.fd, l.env.Now.After(l.engine.backendIdleTimeout))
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
func (conn *backendConn) leavePipeline(c *client) {
	line := conn.pipeline
	i := slices.Index(line.waiting, c)
	if i < 0 { // the client has its response, but its machine found the connection unfit for reuse
		line.unusable = true
		return
	}
	line.waiting[i] = nil
	line.live--
	conn.retirePipeline()
}

// retirePipeline stops new requests from joining, and closes the connection if no client is
// waiting.
func (conn *backendConn) retirePipeline() {
	if conn.pipeline.state == pipelineOpen {
		conn.pipeline.state = pipelineRetired
	}
	if conn.pool.pipelined == conn {
		conn.pool.pipelined = nil
	}
	if conn.pipeline.live == 0 && !conn.pipeline.reading && conn.pipeline.state != pipelineClosed {
		conn.pipeline.state = pipelineClosed
		conn.close()
	}
}

// failPipeline closes the connection and reports the failure to the waiting clients, which retry
// their requests.
func (conn *backendConn) failPipeline() {
	line := conn.pipeline
	waiting := line.waiting
	line.waiting, line.live, line.out = nil, 0, nil
	conn.retirePipeline()
	for _, c := range waiting {
		if c != nil {
			c.backend = nil
			c.machine.BackendFailed()
			c.runActions()
		}
	}
}
