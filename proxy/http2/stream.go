package http2

import (
	"io"
	"net"
	"os"
	"slices"
	"time"

	"pingd/proxy/http1"
	"pingd/proxy/httpconv"
	"pingd/proxy/rawconn"
)

// stream is a net.Conn for one exchange. On the server side the request is read from it and the
// response is written to it, and on the client side it is the other way round. One goroutine may
// read while another writes. The connection's mutex, shared.mu, guards all fields. Frames are
// queued in the output of shared.machine, and shared.flush writes them after the mutex is released.
type stream struct {
	shared   *connState
	state    *streamState // on the client side, nil until the request headers have been written
	isClient bool

	// Input: the peer's message, converted to HTTP/1.1 text.
	in         []byte
	inOffset   int // bytes of in that have been read
	uncredited int // body bytes that have not been returned to the receive window
	body       httpconv.BodyFraming
	inputEnded bool // in contains the end of the message

	// Output: this side's message, which is written as HTTP/1.1 text.
	out            httpconv.Reader
	outputComplete bool            // the end of the message has been written
	isHEAD         bool            // on the client side, the request's method is HEAD
	sentAt         rawconn.Instant // on the client side, when the request headers were sent

	// A stream can be lost and closed in either order, whatever the progress of input and output.
	lost     bool   // the stream has been reset, or the connection has ended
	closed   bool   // Close has been called
	onGone   func() // see OnGone
	finished func() // called once by Close

	// These fields are used if a goroutine serves the stream.
	deadline [2]time.Time // indexed by reading and writing
	readable chan struct{}
	writable chan struct{}

	// These fields are used if an event loop serves the stream; see Session.
	inLoop  bool
	isReady bool // the stream is in connState.readyStreams
	owner   any
}

// maxKeptInput is the capacity of the largest input buffer that is kept after the headers have been
// read.
const maxKeptInput = 4 << 10

// The indexes of stream.deadline.
const (
	reading = iota
	writing
)

func newStream(s *connState, state *streamState) *stream {
	return &stream{shared: s, state: state, readable: make(chan struct{}, 1), writable: make(chan struct{}, 1)}
}

// Read reads the peer's message as HTTP/1.1 text.
func (st *stream) Read(p []byte) (int, error) {
	st.shared.mu.Lock()
	n, err := st.read(p)
	hasOutput := len(st.shared.machine.Output()) > 0
	st.shared.mu.Unlock()
	if hasOutput {
		st.shared.flush()
	}
	return n, err
}

// Ready reports whether Read has data to return without waiting.
func (st *stream) Ready() bool {
	st.shared.mu.Lock()
	defer st.shared.mu.Unlock()
	return st.inOffset < len(st.in)
}

func (st *stream) read(p []byte) (int, error) {
	for {
		switch {
		case st.closed:
			return 0, net.ErrClosed
		case st.inOffset < len(st.in):
			n := copy(p, st.in[st.inOffset:])
			st.consumeInput(n)
			return n, nil
		case st.lost:
			return 0, errGone
		case st.inputEnded, st.outputComplete && !st.isClient && !st.out.Tunnel: // a server that has responded needs no more of the request
			return 0, io.EOF
		}
		if err := st.wait(st.readable, reading); err != nil {
			return 0, err
		}
	}
}

// consumeInput removes the next n bytes of the input.
func (st *stream) consumeInput(n int) {
	st.inOffset += n
	if st.inOffset == len(st.in) {
		if st.uncredited == 0 && cap(st.in) > maxKeptInput {
			// A few bytes of HPACK can expand to large headers, and the stream may stay open for a
			// long time, so free the buffer (CVE-2026-49975).
			st.in = nil
		}
		st.in, st.inOffset = st.in[:0], 0
	}
	st.credit(min(n, st.uncredited))
}

// wakeReader notifies the goroutine or the loop that there is more input, or that there will be no
// more. The caller holds shared.mu.
func (st *stream) wakeReader() {
	if st.inLoop {
		st.shared.markReady(st)
		return
	}
	wake(st.readable)
}

// wakeWriter notifies the goroutine or the loop that the stream may be able to send. The caller
// holds shared.mu.
func (st *stream) wakeWriter() {
	if st.inLoop {
		st.shared.markReady(st)
		return
	}
	wake(st.writable)
}

// credit returns n bytes that have been read to the receive windows.
func (st *stream) credit(n int) {
	if n > 0 {
		st.uncredited -= n
		st.shared.machine.Consume(st.state, n)
	}
}

// wait waits for a signal on c or for the deadline, and releases shared.mu meanwhile. It returns an
// error only if the deadline had already passed, so callers must loop.
func (st *stream) wait(c chan struct{}, direction int) error {
	var expired <-chan time.Time
	if d := st.deadline[direction]; !d.IsZero() {
		left := time.Until(d)
		if left <= 0 {
			return os.ErrDeadlineExceeded
		}
		t := time.NewTimer(left)
		defer t.Stop()
		expired = t.C
	}
	st.shared.mu.Unlock()
	select {
	case <-c:
	case <-expired:
	}
	st.shared.mu.Lock()
	return nil
}

// Write sends a part of a message, given as HTTP/1.1 text. After an expired deadline, the caller
// can continue with the unwritten rest.
func (st *stream) Write(p []byte) (int, error) {
	st.shared.mu.Lock()
	n, err := st.write(p)
	st.shared.mu.Unlock()
	st.shared.flush()
	return n, err
}

func (st *stream) write(p []byte) (done int, err error) {
	for {
		if st.isClient && st.state == nil {
			if err := st.waitToOpen(); err != nil {
				return done, err
			}
		}
		n, err := st.writeAvailable(p[done:])
		done += n
		if err != nil || done == len(p) {
			return done, err
		}
		if err := st.waitToSend(); err != nil {
			return done, err
		}
	}
}

// writeAvailable sends as much of p as flow control allows, and returns the number of bytes.
func (st *stream) writeAvailable(p []byte) (done int, err error) {
	for done < len(p) {
		if err := st.writeError(); err != nil {
			return done, err
		}
		n, ev, data, err := st.out.Next(p[done:])
		left := 0
		switch {
		case err != nil:
			st.resetWith(codeInternal)
			return done, err
		case ev == httpconv.GotHeaders:
			st.sendHeaders()
		case ev == httpconv.GotData:
			left = len(data) - st.sendData(data)
			st.out.Unread(left)
		case ev == httpconv.GotEnd:
			st.sendEnd()
		case n == 0:
			return len(p), nil // ignore anything after the end of the message
		}
		done += n - left
		if left > 0 {
			return done, nil
		}
		st.outputComplete = st.outputComplete || st.out.Ended
	}
	return done, nil
}

// writeError returns the reason if nothing can be sent.
func (st *stream) writeError() error {
	switch {
	case st.closed:
		return net.ErrClosed
	case st.lost, st.shared.err != nil:
		return errGone
	}
	return nil
}

func (st *stream) sendHeaders() {
	m := st.shared.machine
	field := func(name, value string) { m.AddField(name, value, unindexed(name)) }
	if st.isClient {
		st.state = m.Open()
		st.state.Owner = st
		st.isHEAD, st.sentAt = st.out.Request.Method == http1.HEAD, rawconn.Now()
		httpconv.EachRequestField(&st.out.Request, st.out.Buf, field)
	} else {
		httpconv.EachResponseField(&st.out.Response, st.out.Buf, st.out.Tunnel, field)
	}
	m.Headers(st.state, st.out.Ended)
}

// unindexed reports whether a header is kept out of the HPACK table. That applies to secrets, and
// to values that never repeat and would only displace other entries.
func unindexed(name string) bool {
	return name == "set-cookie" || name == "authorization" || name == "x-request-id"
}

// waitToOpen waits until the backend allows another stream.
func (st *stream) waitToOpen() error {
	for {
		err := st.writeError()
		switch {
		case err != nil:
			return err
		case st.shared.machine.CanOpenNow():
			return nil
		case !st.shared.machine.CanOpenEventually():
			st.lost = true
			return errGone
		}
		if err := st.waitToSend(); err != nil {
			return err
		}
	}
}

// sendData sends as much of p as flow control allows, and returns the number of bytes.
func (st *stream) sendData(p []byte) int {
	st.shared.reserveOutput(len(p))
	n := st.shared.machine.Data(st.state, p, st.out.Ended)
	if n > 0 {
		st.shared.lastDataAt = rawconn.Now()
	}
	return n
}

// addToBlockedWriters arranges for the stream to be woken when output has been written or the
// connection's window has grown.
func (st *stream) addToBlockedWriters() {
	if !slices.Contains(st.shared.blockedWriters, st) { // it is still listed if its own window woke it
		st.shared.blockedWriters = append(st.shared.blockedWriters, st)
	}
}

// waitToSend waits until more can be sent.
func (st *stream) waitToSend() error {
	s := st.shared
	st.addToBlockedWriters()
	// Flush only after the stream is on the list, because a window may open while s.mu is released.
	if len(s.machine.Output()) > 0 {
		s.mu.Unlock()
		s.flush()
		s.mu.Lock()
	}
	if err := st.wait(st.writable, writing); err != nil {
		return err
	}
	return st.writeError()
}

// sendEnd ends the message, with its trailers if it has any.
func (st *stream) sendEnd() {
	m := st.shared.machine
	trailers := false
	st.out.EachTrailer(func(name, value string) {
		m.AddField(name, value, false /* sensitive */)
		trailers = true
	})
	if trailers {
		m.Headers(st.state, true /* end */)
		return
	}
	m.Data(st.state, nil, true /* end */)
}

// addBody adds a part of the peer's body. s.mu must be held.
func (s *connState) addBody(state *streamState, p []byte, end bool) {
	st, ok := state.Owner.(*stream)
	if !ok || st.lost || st.closed || st.body == httpconv.BodyNone {
		s.machine.Discard(len(p))
		if ok && end {
			st.inputEnded = true
			st.wakeReader()
		}
		return
	}
	st.uncredited += len(p)
	// Reclaim the space of the bytes that have been read. Otherwise the buffer would grow without
	// limit if the reader never quite catches up.
	if len(st.in)+len(p) > cap(st.in) && st.inOffset >= len(st.in)/2 {
		st.in, st.inOffset = st.in[:copy(st.in, st.in[st.inOffset:])], 0
	}
	if st.body == httpconv.BodyChunked {
		st.in = httpconv.AppendChunk(st.in, p)
		if end {
			st.in, _ = httpconv.AppendLastChunk(st.in, nil) // no trailers, so no error
		}
	} else {
		st.in = append(st.in, p...)
	}
	st.inputEnded = end
	st.wakeReader()
}

// addTrailers ends the peer's body. The caller holds shared.mu.
func (st *stream) addTrailers(fields []headerField, end bool) {
	if st.lost || st.closed {
		return
	}
	if st.body == httpconv.BodyChunked {
		in, err := httpconv.AppendLastChunk(st.in, fields)
		if err != nil {
			st.shared.machine.CountReset()
			st.resetWith(codeProtocol)
			return
		}
		st.in = in
	}
	st.inputEnded = end
	st.wakeReader()
}

// markLost ends a stream that the peer has reset or whose connection has ended. The caller holds
// shared.mu.
func (st *stream) markLost() {
	if st.lost {
		return
	}
	st.lost = true
	st.shared.machine.Discard(st.uncredited)
	st.uncredited = 0
	st.wakeReader()
	st.wakeWriter()
	if st.onGone != nil && !st.outputComplete {
		go st.onGone() // in a goroutine, because it may take locks
		st.onGone = nil
	}
}

// resetWith resets the stream. The caller holds shared.mu.
func (st *stream) resetWith(code errorCode) {
	if st.state != nil && !st.lost {
		st.shared.machine.Reset(st.state, code)
		st.markLost()
	}
}

// CloseWrite ends the sending direction of a tunnel. It does nothing for a normal message, whose
// framing marks its end.
func (st *stream) CloseWrite() error {
	st.shared.mu.Lock()
	if st.out.Tunnel && !st.outputComplete && st.writeError() == nil {
		st.outputComplete = true
		st.shared.machine.Data(st.state, nil, true /* end */)
	}
	st.shared.mu.Unlock()
	st.shared.flush()
	return nil
}

// Close closes the stream. If the message is incomplete, it resets the stream, so that the peer can
// detect the truncation.
func (st *stream) Close() error {
	st.shared.mu.Lock()
	if st.closed {
		st.shared.mu.Unlock()
		return nil
	}
	st.close()
	finished := st.finished
	st.shared.mu.Unlock()
	st.shared.flush()
	if finished != nil {
		finished()
	}
	return nil
}

// close is Close for a caller that holds shared.mu.
func (st *stream) close() {
	st.onGone = nil
	switch {
	case st.isClient && st.outputComplete && st.inputEnded:
	case st.isClient:
		st.resetWith(codeCancel)
	case !st.outputComplete:
		st.resetWith(codeInternal)
	case st.state != nil && !st.state.Ended():
		st.resetWith(codeNone) // RFC 9113 section 8.1: a response before the end of the request
	}
	st.closed = true
	st.shared.machine.Discard(st.uncredited)
	st.uncredited, st.in = 0, nil
	st.wakeReader()
	st.wakeWriter()
	if st.isClient {
		st.shared.wakeBlockedWriters() // another request may open a stream now
	}
}

// OnGone registers fn, which is called in a goroutine if the peer resets the stream, or the
// connection ends, before the message is complete.
func (st *stream) OnGone(fn func()) {
	st.shared.mu.Lock()
	defer st.shared.mu.Unlock()
	if st.lost && !st.closed {
		go fn()
		return
	}
	st.onGone = fn
}
