package counter

import (
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"pingd/proxy/http1"
)

// Sizes of a connection's read buffer.
const (
	initialBufferSize   = 1 << 10 // enough for a visit that comes through a proxy
	maxKeptBufferSize   = 4 << 10 // a larger buffer is released after its request
	pipelinedBufferSize = 8 << 10 // for a connection with pipelined requests
)

// maxPending limits the requests on one connection that are waiting for their responses.
const maxPending = 128

// These constants limit how long input is discarded after the last response. Closing a socket with
// unread data resets the connection, and the reset could overtake the response (RFC 9112, section
// 9.6).
const (
	lingerTime  = 500 * time.Millisecond
	lingerBytes = 256 << 10
)

// never marks a time that is not set.
const never = time.Duration(-1)

// conn is a client connection. Each request on it is represented by a visit, which also holds the
// reply. The batcher counts the visits of all connections together, in calls to the store.
//
// Its goroutine does not wait for a visit to be counted. It keeps reading, so it notices a
// disconnect at once, and it queues all the visits from one read together. Responses are written by
// whichever goroutine completes them, usually batcher.deliver, in one non-blocking write. If the
// socket does not accept everything, a new goroutine writes the rest, so that a slow client cannot
// delay other clients.
type conn struct {
	counter    *Counter
	nc         net.Conn
	raw        syscall.RawConn       // nil if nc does not support non-blocking writes
	rawWriteFn func(fd uintptr) bool // c.rawWrite, bound once to avoid an allocation

	// These fields belong to the reading goroutine.
	in          []byte   // read buffer
	consumed    int      // bytes of in that have been parsed
	unsubmitted []*visit // visits not yet passed to the batcher

	// mu protects the fields below, and the reply of each visit.
	mu       sync.Mutex
	progress sync.Cond // signalled when responses have been written or the connection is closed
	pending  []*visit  // requests whose responses have not been written, in order
	spare    []*visit  // finished visits, for reuse

	// What the client has sent so far.
	nothingReceived  bool
	pipelined        bool // a request arrived while another was pending
	finalRequestRead bool // the connection closes after the newest request

	// What the connection is doing, besides reading.
	writing   bool // writeRest is running
	lingering bool // linger is discarding input
	closed    bool

	// Times on the clock of Counter.now.
	idleSince    time.Duration
	requestStart time.Duration // when the incomplete request began, or never

	// The current or latest write.
	out            *[]byte // the responses; nil between writes
	written        int     // bytes of out that have been written
	writeErr       error
	lastConnHeader connHeader // of the last response in out
	unreadBody     bool       // the request of that response had a body
}

// outBuffers holds buffers for responses, so that an idle connection needs none.
var outBuffers = sync.Pool{New: func() any { return new([]byte) }}

func newConn(c *Counter, nc net.Conn) *conn {
	cn := &conn{counter: c, nc: nc, nothingReceived: true, idleSince: c.now(), in: make([]byte, 0, initialBufferSize)}
	cn.requestStart = cn.idleSince // the header timeout also limits the wait for the first request
	cn.progress.L = &cn.mu
	cn.rawWriteFn = cn.rawWrite
	if s, ok := nc.(syscall.Conn); ok {
		if raw, err := s.SyscallConn(); err == nil {
			cn.raw = raw
		}
	}
	return cn
}

// busy reports whether the connection has unfinished responses or is lingering. The caller holds
// c.mu.
func (c *conn) busy() bool { return len(c.pending) > 0 || c.writing || c.lingering }

// serve reads and handles requests until the connection ends.
func (c *conn) serve() {
	defer c.cleanUp()
	for {
		r, size, err := c.readRequest()
		if err != nil {
			c.handleReadError(err)
			return
		}
		if r.hasBody {
			// The body is not read, so the start of the next request is unknown.
			r.close = true
		}
		v := c.beginRequest(r)
		if v == nil {
			return
		}
		c.handle(v, r)
		c.consumed += size
		if r.hasBody {
			c.linger()
			return
		}
	}
}

// readRequest returns the next request and its size in bytes. Before it blocks, it submits the
// visits read so far. The error is a read error or an *http1.Error.
func (c *conn) readRequest() (request, int, error) {
	var p *http1.Request // taken from the pool only when there is input
	defer func() {
		if p != nil {
			parsers.Put(p)
		}
	}()
	for {
		if rest := c.in[c.consumed:]; len(rest) > 0 {
			if p == nil {
				p = newParser()
			}
			size, err := p.Parse(rest)
			if err != nil {
				return request{}, 0, err
			}
			if size > 0 {
				return summarizeRequest(p, rest), size, nil
			}
			c.markRequestStart()
		}
		c.submitVisits()
		c.prepareBuffer()
		n, err := c.nc.Read(c.in[len(c.in):cap(c.in)])
		if n == 0 && err != nil {
			return request{}, 0, err
		}
		c.in = c.in[:len(c.in)+n]
	}
}

// markRequestStart starts the header timeout when the first bytes of a request have arrived.
func (c *conn) markRequestStart() {
	c.mu.Lock()
	if c.requestStart == never || c.nothingReceived {
		c.requestStart = c.counter.now()
	}
	c.nothingReceived = false
	c.mu.Unlock()
}

// prepareBuffer discards the parsed part of c.in, and grows or shrinks the buffer as needed.
func (c *conn) prepareBuffer() {
	rest, size := c.in[c.consumed:], cap(c.in)
	switch {
	case len(rest) == size: // the buffer is full
		size = min(2*size, maxHeaderBytes)
	case c.pipelined && size < pipelinedBufferSize:
		size = pipelinedBufferSize
	case size > maxKeptBufferSize && !c.pipelined && len(rest) <= initialBufferSize && c.consumed > 0: // a large request is finished
		size = initialBufferSize
	}
	if size != cap(c.in) {
		c.in = append(make([]byte, 0, size), rest...)
	} else if c.consumed > 0 {
		c.in = append(c.in[:0], rest...)
	}
	c.consumed = 0
}

// submitVisits passes the newly read visits to the batcher, and writes any responses that are
// ready.
func (c *conn) submitVisits() {
	if len(c.unsubmitted) > 0 {
		refused, err := c.counter.batcher.add(c.unsubmitted...)
		now := time.Now()
		for _, v := range refused {
			c.done(v, outcome{err: err}, now)
		}
		clear(c.unsubmitted)
		c.unsubmitted = c.unsubmitted[:0]
	}
	c.flush()
}

// beginRequest appends a visit for r to c.pending. It first waits until canBeginRequest allows
// that. It returns nil if the connection is closed.
func (c *conn) beginRequest(r request) *visit {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed && !c.canBeginRequest() {
		c.mu.Unlock()
		c.await(c.canBeginRequest)
		c.mu.Lock()
	}
	if c.closed {
		return nil
	}
	var v *visit
	if n := len(c.spare); n > 0 {
		v, c.spare = c.spare[n-1], c.spare[:n-1]
	} else {
		v = &visit{visitor: c}
	}
	v.reply = reply{state: replyPreparing, close: r.close, sayKeepAlive: r.sayKeepAlive, unreadBody: r.hasBody}
	c.pipelined = c.pipelined || len(c.pending) > 0
	c.pending = append(c.pending, v)
	c.nothingReceived = false
	c.requestStart = never
	c.finalRequestRead = r.close
	return v
}

// await waits until ready returns true. It calls ready with c.mu held. It returns false if the
// connection is closed.
func (c *conn) await(ready func() bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed && !ready() {
		c.mu.Unlock()
		c.submitVisits() // otherwise ready might wait for visits that were never queued
		c.mu.Lock()
	}
	for !c.closed && !ready() {
		c.progress.Wait()
	}
	return !c.closed
}

// canBeginRequest reports whether the connection may accept another request. The caller holds c.mu.
func (c *conn) canBeginRequest() bool {
	return len(c.pending) < maxPending && !c.writing && !c.finalRequestRead
}

// flush writes the leading responses of c.pending that are ready.
func (c *conn) flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.flushLocked()
}

// flushLocked is flush for a caller that holds c.mu.
func (c *conn) flushLocked() {
	if c.closed || c.writing || len(c.pending) == 0 || !c.pending[0].reply.ready() {
		return
	}
	c.out = outBuffers.Get().(*[]byte)
	out, date := (*c.out)[:0], c.counter.date()
	n := 0 // responses in out
	for n < len(c.pending) && c.pending[n].reply.ready() {
		v := c.pending[n]
		n++
		c.lastConnHeader = c.connectionHeader(&v.reply)
		c.unreadBody = v.reply.unreadBody
		out = v.reply.append(out, date, c.lastConnHeader)
		if v.reply.state != replyAbandoned { // the batcher still refers to an abandoned visit
			c.spare = append(c.spare, v)
		}
		if c.lastConnHeader == sayClose {
			break
		}
	}
	rest := copy(c.pending, c.pending[n:])
	clear(c.pending[rest:])
	c.pending = c.pending[:rest]
	*c.out = out
	c.written, c.writeErr = 0, nil
	if c.raw != nil {
		if err := c.raw.Write(c.rawWriteFn); err != nil {
			c.writeErr = err
		}
	}
	switch {
	case c.writeErr != nil:
		c.closeLocked()
	case c.written < len(out):
		// Adding to the WaitGroup is safe here. The connection is not closed, so its reading
		// goroutine still holds the count above zero.
		c.writing = true
		c.counter.serving.Go(c.writeRest)
		return
	default:
		c.finishWrite()
	}
	c.releaseOut()
}

// releaseOut returns c.out to the pool. The caller holds c.mu.
func (c *conn) releaseOut() {
	outBuffers.Put(c.out)
	c.out = nil
}

// connectionHeader chooses the Connection header of a response. A stopping counter asks clients to
// close, except on a pipelined connection, where more requests may already be on their way. The
// caller holds c.mu.
func (c *conn) connectionHeader(r *reply) connHeader {
	switch {
	case r.close, c.counter.draining.Load() && !c.pipelined:
		return sayClose
	case r.sayKeepAlive:
		return sayKeepAlive
	}
	return keepOpen
}

// rawWrite writes c.out until the socket would block. It always returns true, so that the runtime
// does not wait for the socket.
func (c *conn) rawWrite(fd uintptr) bool {
	for out := *c.out; c.written < len(out); {
		n, err := syscall.Write(int(fd), out[c.written:])
		switch {
		case errors.Is(err, syscall.EINTR):
			continue
		case errors.Is(err, syscall.EAGAIN):
			return true
		case err != nil:
			c.writeErr = err
			return true
		}
		c.written += n
	}
	return true
}

// writeRest writes the part of c.out that the socket did not accept at once. While c.writing is
// true, no other goroutine uses c.out.
func (c *conn) writeRest() {
	_ = c.nc.SetWriteDeadline(time.Now().Add(c.counter.writeTimeout()))
	_, err := c.nc.Write((*c.out)[c.written:])
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writing = false
	c.releaseOut()
	if err != nil || c.closed {
		c.closeLocked()
		return
	}
	_ = c.nc.SetWriteDeadline(time.Time{})
	c.finishWrite()
	c.flushLocked()
}

// finishWrite is called when c.out has been written completely. It closes the connection after a
// final response, unless linger has to discard a request body first. The caller holds c.mu.
func (c *conn) finishWrite() {
	if c.lastConnHeader == sayClose && !c.unreadBody {
		c.closeLocked()
		return
	}
	c.idleSince = c.counter.now()
	c.progress.Signal()
}

// closeLocked closes the connection, which ends its goroutine. The caller holds c.mu.
func (c *conn) closeLocked() {
	c.closed = true
	_ = c.nc.Close()
	c.progress.Signal()
}

// handleReadError finishes a connection after readRequest has failed. A malformed request gets an
// error response.
func (c *conn) handleReadError(err error) {
	var bad *http1.Error
	if !errors.As(err, &bad) {
		if errors.Is(err, io.EOF) {
			// A client that has closed only its sending side can still read. Give it the responses
			// to all requests but the last. The client may also have left, so the last visit is not
			// awaited, and cleanUp withdraws it if it is still waiting.
			c.await(func() bool { return len(c.pending) < 2 && !c.writing })
		}
		return
	}
	// The rest of the input cannot be parsed, so treat it like an unread body.
	v := c.beginRequest(request{close: true, hasBody: true})
	if v == nil {
		return
	}
	resp := textResponse{status: bad.Status, text: bad.Reason + "\n"}
	if resp.status == http.StatusMethodNotAllowed {
		resp.header = headerAllow
	}
	c.respond(v, resp)
	c.linger()
}

// linger waits for the last response to be written. It then discards input until the client closes
// the connection or lingerTime has passed.
func (c *conn) linger() {
	if !c.await(func() bool { return !c.busy() }) {
		return
	}
	c.mu.Lock()
	c.lingering = true
	c.mu.Unlock()
	if half, ok := c.nc.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
	_ = c.nc.SetReadDeadline(time.Now().Add(lingerTime))
	_, _ = io.CopyN(io.Discard, c.nc, lingerBytes)
}

// cleanUp closes the connection when its reading goroutine exits, and withdraws its waiting visits.
func (c *conn) cleanUp() {
	c.mu.Lock()
	var unfinished []*visit
	for _, v := range c.pending {
		if !v.reply.ready() {
			unfinished = append(unfinished, v)
		}
	}
	c.pending = nil
	c.closeLocked()
	c.mu.Unlock()
	for _, v := range unfinished {
		c.counter.batcher.withdraw(v)
		c.counter.stats.recordDisconnect()
	}
	c.counter.conns.remove(c)
}
