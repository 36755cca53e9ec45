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

// stream is a net.Conn for one exchange. On a server's side the request is read from it and
// the response written to it, on a client's side the other way round. Its fields are
// guarded by the connection's mu. One goroutine may read while another writes.
type stream struct {
	s  *connState
	hs *streamState // nil on a client's side until the request head is written

	in       []byte // text to read
	off      int    // bytes of in that were read
	unread   int    // bytes of the body in it, not returned to the window yet
	body     httpconv.BodyFraming
	ended    bool // nothing is added to in any more
	lost     bool // reset by the peer, or the connection ended
	closed   bool
	deadline [2]time.Time // for reading and writing
	readable chan struct{}
	writable chan struct{}
	onGone   func()

	out      httpconv.Reader // parses the written text
	complete bool            // the whole message has been written
	head     bool            // the request's method is HEAD
	sentAt   rawconn.Instant // on a client's side, when the request head was sent
	client   bool
	finished func() // called once by Close

	inline bool // an event loop serves it: see Session
	listed bool // in the connection's news
	owner  any  // what the loop knows about it
}

// keptHead is the largest buffer of a message head that is kept after it was read.
const keptHead = 4 << 10

const (
	reading = iota
	writing
)

func newStream(s *connState, hs *streamState) *stream {
	return &stream{s: s, hs: hs, readable: make(chan struct{}, 1), writable: make(chan struct{}, 1)}
}

// Read reads the text of the peer's message.
func (st *stream) Read(p []byte) (int, error) {
	st.s.mu.Lock()
	n, err := st.read(p)
	talk := len(st.s.m.Output()) > 0
	st.s.mu.Unlock()
	if talk {
		st.s.flush()
	}
	return n, err
}

// Ready reports whether Read returns at once.
func (st *stream) Ready() bool {
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	return st.off < len(st.in)
}

func (st *stream) read(p []byte) (int, error) {
	for {
		switch {
		case st.closed:
			return 0, net.ErrClosed
		case st.off < len(st.in):
			n := copy(p, st.in[st.off:])
			st.took(n)
			return n, nil
		case st.lost:
			return 0, errGone
		case st.ended, st.complete && !st.client && !st.out.Tunnel:
			return 0, io.EOF
		}
		if err := st.wait(st.readable, reading); err != nil {
			return 0, err
		}
	}
}

// took removes the next n bytes of the text.
func (st *stream) took(n int) {
	if st.off += n; st.off == len(st.in) {
		if st.unread == 0 && cap(st.in) > keptHead {
			// A few bytes of HPACK can stand for a large head, and the stream may stay
			// open for long (CVE-2026-49975).
			st.in = nil
		}
		st.in, st.off = st.in[:0], 0
	}
	st.credit(min(n, st.unread))
}

// wakeReader tells who serves the stream that there is something to read, or that nothing more comes.
// s.mu is held.
func (st *stream) wakeReader() {
	if st.inline {
		st.s.list(st)
		return
	}
	wake(st.readable)
}

// wakeWriter tells who serves the stream that it may be able to send. s.mu is held.
func (st *stream) wakeWriter() {
	if st.inline {
		st.s.list(st)
		return
	}
	wake(st.writable)
}

// credit returns n bytes that were read to the window.
func (st *stream) credit(n int) {
	if n > 0 {
		st.unread -= n
		st.s.m.Consume(st.hs, n)
	}
}

// wait waits for c or the deadline. It releases s.mu meanwhile.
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
	st.s.mu.Unlock()
	select {
	case <-c:
	case <-expired:
	}
	st.s.mu.Lock()
	return nil
}

// Write sends the text of a message to the peer. After an expired deadline it can continue with
// the rest.
func (st *stream) Write(p []byte) (int, error) {
	st.s.mu.Lock()
	n, err := st.write(p)
	st.s.mu.Unlock()
	st.s.flush()
	return n, err
}

func (st *stream) write(p []byte) (done int, err error) {
	for {
		if st.client && st.hs == nil {
			if err := st.mayOpen(); err != nil {
				return done, err
			}
		}
		n, err := st.put(p[done:])
		if done += n; err != nil || done == len(p) {
			return done, err
		}
		if err := st.waitToSend(); err != nil {
			return done, err
		}
	}
}

// put sends as much of p as the windows allow, and returns how much.
func (st *stream) put(p []byte) (done int, err error) {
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
			st.sendHead()
		case ev == httpconv.GotData:
			left = len(data) - st.sendData(data)
			st.out.Unread(left)
		case ev == httpconv.GotEnd:
			st.sendEnd()
		case n == 0:
			return len(p), nil // after the end of the message
		}
		if done += n - left; left > 0 {
			return done, nil
		}
		st.complete = st.complete || st.out.Ended
	}
	return done, nil
}

// writeError returns the reason if nothing can be sent.
func (st *stream) writeError() error {
	switch {
	case st.closed:
		return net.ErrClosed
	case st.lost, st.s.err != nil:
		return errGone
	}
	return nil
}

func (st *stream) sendHead() {
	m := st.s.m
	field := func(name, value string) { m.Field(name, value, unindexed(name)) }
	if st.client {
		st.hs = m.Open()
		st.hs.Owner = st
		st.head, st.sentAt = st.out.Request.Method == http1.HEAD, rawconn.Now()
		httpconv.EachRequestField(&st.out.Request, st.out.Buf, field)
	} else {
		httpconv.EachResponseField(&st.out.Response, st.out.Buf, st.out.Tunnel, field)
	}
	m.Headers(st.hs, st.out.Ended)
}

// unindexed reports whether HPACK keeps a field out of its table: a secret, or a value that does not come
// again and would only displace others.
func unindexed(name string) bool {
	return name == "set-cookie" || name == "authorization" || name == "x-request-id"
}

// mayOpen waits on a client's side until the peer allows another stream.
func (st *stream) mayOpen() error {
	for {
		err := st.writeError()
		switch {
		case err != nil:
			return err
		case st.s.m.MayOpen():
			return nil
		case !st.s.m.CanOpen():
			st.lost = true
			return errGone
		}
		if err := st.waitToSend(); err != nil {
			return err
		}
	}
}

// sendData sends what the windows allow of p, and returns how much.
func (st *stream) sendData(p []byte) int {
	st.s.makeRoom(len(p))
	n := st.s.m.Data(st.hs, p, st.out.Ended)
	if n > 0 {
		st.s.moved = rawconn.Now()
	}
	return n
}

// await adds the stream to those that are woken when something has been written.
func (st *stream) await() {
	if !slices.Contains(st.s.waiting, st) { // it may have been woken for its own window
		st.s.waiting = append(st.s.waiting, st)
	}
}

// waitToSend waits until more can be sent.
func (st *stream) waitToSend() error {
	s := st.s
	st.await()
	// After it is on the list: a window may open while s.mu is free.
	if len(s.m.Output()) > 0 {
		s.mu.Unlock()
		s.flush()
		s.mu.Lock()
	}
	if err := st.wait(st.writable, writing); err != nil {
		return err
	}
	return st.writeError()
}

func (st *stream) sendEnd() {
	m := st.s.m
	trailers := false
	st.out.EachTrailer(func(name, value string) {
		m.Field(name, value, false)
		trailers = true
	})
	if trailers {
		m.Headers(st.hs, true)
		return
	}
	m.Data(st.hs, nil, true)
}

// addBody adds a part of the peer's body. s.mu is held.
func (s *connState) addBody(hs *streamState, p []byte, end bool) {
	st, ok := hs.Owner.(*stream)
	if !ok || st.lost || st.closed || st.body == httpconv.BodyNone {
		s.m.Discard(len(p))
		if ok && end {
			st.ended = true
			st.wakeReader()
		}
		return
	}
	st.unread += len(p)
	if len(st.in)+len(p) > cap(st.in) && st.off >= len(st.in)/2 { // else a body that is never read up would fill memory
		st.in, st.off = st.in[:copy(st.in, st.in[st.off:])], 0
	}
	if st.body == httpconv.BodyChunked {
		st.in = httpconv.AppendChunk(st.in, p)
		if end {
			st.in, _ = httpconv.AppendLastChunk(st.in, nil) // no trailers, so no error
		}
	} else {
		st.in = append(st.in, p...)
	}
	st.ended = end
	st.wakeReader()
}

// addTrailers ends the peer's body. s.mu is held.
func (st *stream) addTrailers(fields []headerField, end bool) {
	if st.lost || st.closed {
		return
	}
	if st.body == httpconv.BodyChunked {
		in, err := httpconv.AppendLastChunk(st.in, fields)
		if err != nil {
			st.s.m.CountReset()
			st.resetWith(codeProtocol)
			return
		}
		st.in = in
	}
	st.ended = end
	st.wakeReader()
}

// markLost ends a stream that the peer has reset or whose connection has ended. s.mu is
// held.
func (st *stream) markLost() {
	if st.lost {
		return
	}
	st.lost = true
	st.s.m.Discard(st.unread)
	st.unread = 0
	st.wakeReader()
	st.wakeWriter()
	if st.onGone != nil && !st.complete {
		go st.onGone() // in a goroutine, because it may take locks
		st.onGone = nil
	}
}

// resetWith resets the stream. s.mu is held.
func (st *stream) resetWith(code errorCode) {
	if st.hs != nil && !st.lost {
		st.s.m.Reset(st.hs, code)
		st.markLost()
	}
}

// CloseWrite ends one direction of a tunnel. Messages end by themselves.
func (st *stream) CloseWrite() error {
	st.s.mu.Lock()
	if st.out.Tunnel && !st.complete && st.writeError() == nil {
		st.complete = true
		st.s.m.Data(st.hs, nil, true)
	}
	st.s.mu.Unlock()
	st.s.flush()
	return nil
}

// Close closes the stream. If the message is incomplete, the stream is reset, so that the
// peer can see that.
func (st *stream) Close() error {
	st.s.mu.Lock()
	if st.closed {
		st.s.mu.Unlock()
		return nil
	}
	st.close()
	finished := st.finished
	st.s.mu.Unlock()
	st.s.flush()
	if finished != nil {
		finished()
	}
	return nil
}

// close is Close, while s.mu is held.
func (st *stream) close() {
	st.onGone = nil
	switch {
	case st.client && st.complete && st.ended:
	case st.client:
		st.resetWith(codeCancel)
	case !st.complete:
		st.resetWith(codeInternal)
	case st.hs != nil && !st.hs.Ended():
		st.resetWith(codeNone) // RFC 9113 section 8.1: a response before the end of the request
	}
	st.closed = true
	st.s.m.Discard(st.unread)
	st.unread, st.in = 0, nil
	st.wakeReader()
	st.wakeWriter()
	if st.client {
		st.s.wakeWaiting() // another request may open a stream now
	}
}

// OnGone registers fn, which is called in a goroutine if the peer resets the stream, or the
// connection ends, before the message is complete.
func (st *stream) OnGone(fn func()) {
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	if st.lost && !st.closed {
		go fn()
		return
	}
	st.onGone = fn
}
