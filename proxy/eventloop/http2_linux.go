//go:build amd64 || arm64

package eventloop

import (
	"slices"
	"sync"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/http2"
	"pingd/proxy/httpconv"
	"pingd/proxy/rawconn"
)

// h2Conn is the state of a client connection that speaks HTTP/2. Each of its requests is a separate
// client with an h2Request. Their output is collected, and then encrypted and written in one piece.
//
// The embedded Session implements the protocol without doing I/O. Receive takes the decrypted
// input, and NextReady then returns each stream that is new, has more input, can send again or is
// lost (canceled by the client). Output returns the frames to write, and Sent confirms them. A
// stream presents its request, and accepts its response, as HTTP/1.1 text, so each request is
// served by an ordinary exchange.Machine. After each event, client.runActions performs the I/O that
// the machine asks for.
//
// If the loop cannot serve a request, Session.Detach turns the stream into a net.Conn, and
// slots.Serve serves that connection in a goroutine.
type h2Conn struct {
	*http2.Session
	owner         *client              // the client that owns the socket
	slots         exchange.StreamSlots // each request needs a slot of the Gate, which limits concurrent requests
	requests      []*client            // the requests that the loop serves, not those given to goroutines
	flushQueued   bool                 // the connection is in loop.h2ToFlush, or is being flushed
	closed        bool                 // the connection has been closed
	unsentBuf     *[unsentBufSize]byte // pooled storage for tlsState.unsent, if that is large
	progressAt    rawconn.Instant      // when the socket last accepted output, or the client acknowledged some
	lastUnacked   int32                // the result of unackedBytes when it was last checked
	finalGoAwayAt rawconn.Instant      // when to begin refusing new requests; 0 before startShutdown
}

// h2Request is the state of one request of an HTTP/2 connection.
type h2Request struct {
	conn        *h2Conn
	stream      *http2.Stream
	free        func() // frees the request's slot of the Gate
	deadline    rawconn.Instant
	index       int  // position in conn.requests
	inputInUse  int  // bytes of the stream's input that the machine is processing right now
	flowBlocked bool // the last write was stopped by flow control
}

// maxRequestsForEagerFlush is the number of requests up to which a connection is flushed after each
// event. With more requests, the flush waits until the end of the iteration, because other requests
// will probably add output.
const maxRequestsForEagerFlush = 1

// newH2Conn returns the state of a new HTTP/2 connection.
func (l *loop) newH2Conn(tls *tlsState, slots exchange.StreamSlots) *h2Conn {
	timeouts := &l.engine.cfg.Exchange.Timeouts
	h2 := &h2Conn{slots: slots}
	wake := func() { l.post(func(*loop) { h2.flush() }) }
	h2.Session = http2.NewSession(tls.conn, http2.ServerConfig{FirstRequestTimeout: timeouts.Headers, IdleTimeout: timeouts.KeepAlive, WriteTimeout: timeouts.Body}, wake)
	// The Gate evicts a connection to make room for other clients.
	slots.OnEvict(func() { l.post(func(*loop) { h2.startShutdown() }) })
	if l.env.Stopping {
		h2.GoAway(http2.AcceptStreamsInFlight)
	}
	return h2
}

// h2Conn returns the client's HTTP/2 state, or nil if the client is not an HTTP/2 connection.
func (c *client) h2Conn() *h2Conn {
	if c.tls == nil {
		return nil
	}
	return c.tls.h2
}

// startShutdown sends GOAWAY, so that the connection closes once its requests have finished.
func (h2 *h2Conn) startShutdown() {
	if h2.closed || h2.finalGoAwayAt != 0 {
		return
	}
	h2.GoAway(http2.AcceptStreamsInFlight)
	h2.finalGoAwayAt = h2.owner.loop.env.Now.After(httpconv.ShutdownDelay)
	h2.owner.tightenDeadline(h2.finalGoAwayAt)
	h2.flush()
}

// stop is like startShutdown, but refuses new requests at once.
func (h2 *h2Conn) stop() {
	h2.GoAway(http2.RefuseNewStreams)
	h2.flush()
}

// tightenDeadline sets the deadline of the client's socket to at, unless at is 0 or the current
// deadline is earlier.
func (c *client) tightenDeadline(at rawconn.Instant) {
	if d := c.loop.deadlines[c.fd]; at != 0 && (d == 0 || at < d) {
		c.loop.setDeadline(c.fd, at)
	}
}

// receive handles decrypted input. err is the error that ended the read, which is normally
// errWouldBlock.
func (h2 *h2Conn) receive(p []byte, err error) {
	if len(p) > 0 {
		if protocolErr := h2.Receive(p); protocolErr != nil {
			err = protocolErr
		}
		h2.handleStreamEvents()
	}
	if _, wouldBlock := err.(errWouldBlock); wouldBlock { //nolint:errorlint // never wrapped, and checked for each read
		h2.queueFlush()
		return
	}
	h2.flush()
	if !h2.closed {
		h2.owner.close(withoutReset)
	}
}

// handleStreamEvents handles every stream whose state has changed.
func (h2 *h2Conn) handleStreamEvents() {
	for st := h2.NextReady(); st != nil; st = h2.NextReady() {
		if c, ok := st.Owner().(*client); ok {
			c.resumeRequest()
		} else {
			h2.beginRequest(st)
		}
	}
}

// beginRequest starts to serve the request on a new stream.
func (h2 *h2Conn) beginRequest(st *http2.Stream) {
	l, from := h2.owner.loop, h2.owner
	if st.Lost() { // the client has already canceled the request
		h2.Close(st)
		h2.queueFlush()
		return
	}
	free := h2.slots.Take()
	if free == nil { // a loop cannot wait for a slot, but a goroutine can
		h2.slots.Serve(h2.Detach(st, nil), nil)
		return
	}
	c := l.newClient()
	*c = client{loop: l, fd: -1, listener: from.listener, ip: from.ip, ipLen: from.ipLen, trusted: from.trusted}
	c.request = &h2Request{conn: h2, stream: st, free: free, index: len(h2.requests)}
	h2.requests = append(h2.requests, c)
	st.SetOwner(c)
	c.machine = l.newMachine()
	c.machine.Secure, c.machine.HTTP2, c.machine.Listener = true, true, c.listener
	c.machine.Begin(&l.env, c.ip[:c.ipLen], c.trusted)
	c.feedMachine()
}

// resumeRequest continues a request whose stream has new input, may send again, or was reset.
func (c *client) resumeRequest() {
	if c.request.stream.Lost() {
		c.machine.ClientFailed()
		c.runActions()
		return
	}
	if a, b := c.machine.ClientOutput(); len(a)+len(b) > 0 {
		c.write()
		c.runActions()
		return
	}
	c.feedMachine()
}

// feedMachine passes the stream's input, which is HTTP/1.1 text, to the machine for as long as the
// machine wants more.
func (c *client) feedMachine() {
	req := c.request
	if req.inputInUse > 0 { // a recursive call, through runActions below
		return
	}
	for c.machine.WantClient() {
		text := req.stream.Input()
		if len(text) == 0 {
			return
		}
		limit := bodyReadSize
		if c.backend == nil {
			limit = headerReadSize
		}
		text = text[:min(len(text), limit)]
		req.inputInUse = len(text)
		c.machine.ClientData(text)
		c.runActions()
		if c.request != req {
			return // the request has ended
		}
		req.consumeUsedInput()
	}
}

// consumeUsedInput removes the input that the machine has processed from the stream.
func (req *h2Request) consumeUsedInput() {
	if req.inputInUse > 0 {
		if req.stream.Consume(req.inputInUse) {
			req.conn.queueFlush()
		}
		req.inputInUse = 0
	}
}

// awaitStreamEvent updates the epoll registration and the deadline of an HTTP/2 request after its
// actions have been performed.
func (c *client) awaitStreamEvent() {
	if backend := c.backend; backend != nil && !backend.connecting && backend.pipeline == nil {
		backend.updateInterest(noUnwantedData)
	}
	c.request.deadline = c.machine.Deadline()
	c.request.conn.owner.tightenDeadline(c.request.deadline)
	c.feedMachine()
}

// writeStream writes the two parts of the machine's output to the request's stream, as client.write
// does to a socket. It returns false if the stream has failed.
func (c *client) writeStream(first, second []byte) bool {
	req := c.request
	n, err := req.stream.Send(first)
	if n == len(first) && err == nil && len(second) > 0 {
		var more int
		more, err = req.stream.Send(second)
		n += more
	}
	req.conn.queueFlush()
	if err != nil {
		c.machine.ClientFailed()
		return false
	}
	// ClientSent restarts the write timeout, so do not call it while the stream stays blocked. The
	// client must open this stream's window in time, whatever happens on other streams.
	if n > 0 || !req.flowBlocked {
		c.machine.ClientSent(n)
	}
	req.flowBlocked = n < len(first)+len(second)
	return true
}

// endStream performs the machine's final action for an HTTP/2 request: it ends the request or gives
// it to a goroutine. It returns false if the request is still running.
func (c *client) endStream(actions exchange.Actions) bool {
	req := c.request
	h2 := req.conn
	switch {
	case actions&exchange.HalfClose != 0: // a stream need not linger: closing it cannot destroy the response
		c.machine.ClientEnded()
		return false
	case actions&exchange.SwitchEngine != 0:
		unread := slices.Clone(c.machine.Unread())
		req.consumeUsedInput()
		c.removeRequest()
		h2.slots.Serve(h2.Detach(req.stream, unread), req.free)
	default:
		c.removeRequest()
		h2.Close(req.stream)
		req.free()
	}
	h2.queueFlush()
	return true
}

// removeRequest removes an HTTP/2 request from its connection.
func (c *client) removeRequest() {
	l, req := c.loop, c.request
	requests := req.conn.requests
	last := len(requests) - 1
	requests[req.index] = requests[last]
	requests[req.index].request.index = req.index
	requests[last] = nil
	req.conn.requests = requests[:last]
	l.recycleMachine(c.machine)
	c.machine, c.request = nil, nil
	l.recycleClient(c)
}

// handleRequestDeadline handles the deadline of an HTTP/2 request.
func (c *client) handleRequestDeadline() {
	if req := c.request; req.flowBlocked && req.stream.DelayedByOthers() {
		c.machine.ClientSent(0) // other streams caused the delay, not the client, so restart the timeout
		c.runActions()
		return
	}
	c.handleDeadline()
}

// handleDeadline handles the deadline of the socket. That one deadline stands for the earliest of
// several: the deadlines of the requests, the write timeout, the idle timeout and finalGoAwayAt.
func (h2 *h2Conn) handleDeadline() {
	c, now := h2.owner, h2.owner.loop.env.Now
	for _, r := range slices.Clone(h2.requests) {
		if req := r.request; req != nil && req.deadline != 0 && req.deadline <= now {
			r.handleRequestDeadline()
		}
	}
	timeouts := &c.loop.engine.cfg.Exchange.Timeouts
	if len(c.tls.unsent) > 0 {
		if now.Sub(h2.progressAt) >= timeouts.Body {
			c.close(withReset)
			return
		}
		c.tightenDeadline(h2.progressAt.After(timeouts.Body))
	} else {
		// All output has been written to the socket, so only the idle timeout applies.
		if len(h2.requests) == 0 && h2.stillReceiving() {
			h2.Touch() // the connection is not idle yet
		}
		idle, err := h2.CheckIdle()
		c.tightenDeadline(idle)
		if err != nil {
			h2.flush()
			if !h2.closed {
				c.close(withoutReset)
			}
			return
		}
	}
	if h2.finalGoAwayAt != 0 {
		if now >= h2.finalGoAwayAt {
			h2.GoAway(http2.RefuseNewStreams)
		} else {
			c.tightenDeadline(h2.finalGoAwayAt)
		}
	}
	for _, r := range h2.requests {
		c.tightenDeadline(r.request.deadline)
	}
	h2.flush()
}

// drainPollInterval is how often a closing connection checks whether the client has received all
// output.
const drainPollInterval = 50 * time.Millisecond

// stillReceiving reports whether the client is still receiving output from the socket's send
// buffer, which can take minutes. The socket must stay open until then. A closed socket would
// respond to the client's next WINDOW_UPDATE with a reset, and the rest of the output would be
// lost.
func (h2 *h2Conn) stillReceiving() bool {
	n, now, cfg := unackedBytes(h2.owner.fd), h2.owner.loop.env.Now, &h2.owner.loop.engine.cfg.Exchange
	if n != h2.lastUnacked {
		h2.lastUnacked, h2.progressAt = n, now
	}
	timeout := cfg.Timeouts.Body
	if cfg.Gate.Crowded() { // other clients are waiting for this slot
		timeout = exchange.CrowdedIdleTimeout
	}
	return n > 0 && now.Sub(h2.progressAt) < timeout
}

// queueFlush makes the loop call flush soon.
func (h2 *h2Conn) queueFlush() {
	if !h2.flushQueued && !h2.closed {
		h2.flushQueued = true
		h2.owner.loop.h2ToFlush = append(h2.owner.loop.h2ToFlush, h2)
	}
}

// flushH2Conns flushes the queued HTTP/2 connections that have at most maxRequests requests.
func (l *loop) flushH2Conns(maxRequests int) {
	all := l.h2ToFlush
	l.h2ToFlush = l.h2ToFlushSpare
	for _, h2 := range all {
		if len(h2.requests) > maxRequests {
			l.h2ToFlush = append(l.h2ToFlush, h2)
			continue
		}
		h2.flush()
	}
	clear(all)
	l.h2ToFlushSpare = all[:0]
}

// flush writes as much of the connection's output as the socket accepts.
func (h2 *h2Conn) flush() {
	if h2.closed {
		return
	}
	h2.flushQueued = true // the loop below picks up any new output, so there is no need to queue it
	c, l, tls := h2.owner, h2.owner.loop, h2.owner.tls
	for {
		if len(tls.unsent) > 0 {
			n, errno := write(c.fd, tls.unsent, nil)
			if errno != 0 {
				c.close(withReset)
				return
			}
			if n > 0 {
				h2.progressAt = l.env.Now
			}
			tls.unsent = tls.unsent[n:]
			if len(tls.unsent) > 0 {
				break
			}
			h2.releaseUnsent()
		}
		out := h2.Output()
		if len(out) == 0 {
			break
		}
		if !h2.write(out) {
			c.close(withReset)
			return
		}
		h2.Sent()
		h2.handleStreamEvents()
		if len(tls.unsent) > 0 {
			break
		}
	}
	h2.flushQueued = false
	mask := uint32(readable)
	if len(tls.unsent) > 0 {
		mask |= writable
		c.tightenDeadline(h2.progressAt.After(l.engine.cfg.Exchange.Timeouts.Body))
	} else if h2.Drained() { // the final GOAWAY has been sent, and no request is left
		if !h2.stillReceiving() {
			c.close(withoutReset)
			return
		}
		c.tightenDeadline(l.env.Now.After(drainPollInterval))
	}
	if len(h2.requests) == 0 {
		c.tightenDeadline(l.env.Now.After(l.engine.cfg.Exchange.Timeouts.KeepAlive))
	}
	if l.fds[c.fd].events != mask {
		_ = l.setInterest(c.fd, mask, keepWhenEmpty)
	}
}

// write encrypts and writes p, and saves the part that the socket does not accept. It returns false
// if the write fails.
func (h2 *h2Conn) write(p []byte) bool {
	c, l, tls := h2.owner, h2.owner.loop, h2.owner.tls
	// crypto/tls appends the encrypted bytes to l.pipe.out, which reuses the loop's buffer.
	l.pipe.out = l.ciphertext[:0]
	_, err := tls.conn.Write(p)
	out := l.pipe.out
	l.ciphertext = out[:0]
	n, errno := write(c.fd, out, nil)
	if err != nil || errno != 0 {
		return false
	}
	if rest := out[n:]; len(rest) > 0 {
		h2.progressAt = l.env.Now
		if len(rest) > maxUnpooledUnsent {
			h2.unsentBuf = unsentBufs.Get().(*[unsentBufSize]byte)
			tls.unsent = h2.unsentBuf[:0]
		}
		tls.unsent = append(tls.unsent, rest...)
	}
	return true
}

const (
	// maxUnpooledUnsent is the most unsent output that is allocated rather than put into a pooled buffer.
	maxUnpooledUnsent = 4 << 10
	// unsentBufSize is large enough for the encrypted output of one flush.
	unsentBufSize = 160 << 10
)

// unsentBufs pools the buffers for output that a socket has not accepted.
var unsentBufs = sync.Pool{New: func() any { return new([unsentBufSize]byte) }}

// releaseUnsent frees the buffer for unsent output, all of which has been written.
func (h2 *h2Conn) releaseUnsent() {
	if h2.unsentBuf != nil {
		unsentBufs.Put(h2.unsentBuf)
		h2.unsentBuf = nil
	}
	h2.owner.tls.unsent = nil
}

// endRequests ends all requests of a connection that is being closed, by calling notify with each
// request's machine.
func (h2 *h2Conn) endRequests(notify func(*exchange.Machine)) {
	if h2.closed {
		return
	}
	h2.closed = true
	h2.End()
	for _, r := range slices.Clone(h2.requests) {
		notify(r.machine)
		r.runActions()
	}
	for st := h2.NextReady(); st != nil; st = h2.NextReady() { // requests that have not begun
		h2.Close(st)
	}
	h2.slots.Close()
}
