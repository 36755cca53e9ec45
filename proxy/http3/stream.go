package http3

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"pingd/proxy/http1"
	"pingd/proxy/httpconv"
	"pingd/proxy/rawconn"
)

// quicStream is the part of quic.Stream that this package uses. Tests replace it.
type quicStream interface {
	io.ReadWriteCloser
	CancelRead(code quic.StreamErrorCode)
	CancelWrite(code quic.StreamErrorCode)
	Context() context.Context
	SetDeadline(t time.Time) error
	SetReadDeadline(t time.Time) error
	SetWriteDeadline(t time.Time) error
}

// stream is a net.Conn for one HTTP/3 request. The request is read from it, and the response is
// written to it, as HTTP/1.1 text. One goroutine may read while another writes, and any goroutine
// may close it.
type stream struct {
	conn *clientConn
	quic quicStream

	// The frames of the request. These fields belong to the reader.
	raw        []byte // received bytes that have not been parsed
	eof        bool   // the client has sent nothing after raw, and never will
	frameLeft  uint64 // bytes that remain of the current frame's payload
	skipFrame  bool   // the current frame has an unknown type and is ignored
	peeked     bool   // lookAhead has read the current frame's header, and nextFrame must repeat it
	peekedType uint64

	// The request as HTTP/1.1 text. These fields belong to the reader too.
	in            []byte // text that Read returns next
	body          httpconv.BodyFraming
	contentLength int64 // -1 if there is none
	bodyReceived  int64
	inputEnded    bool // in contains the end of the request

	// The response. out parses the HTTP/1.1 text that Write receives into headers, data and the
	// end.
	out        httpconv.Reader
	pending    []byte      // HEADERS frames and DATA frame headers that must be sent next
	dataLeft   int         // bytes that remain to be sent of the current DATA frame
	complete   atomic.Bool // the entire response has been written
	closed     atomic.Bool
	stopOnGone func() bool // unregisters the function that was passed to OnGone
}

// readSize is the initial size of stream.raw. Body data bypasses that buffer once it is empty.
const readSize = 2 << 10

// readRequestHeaders reads the first HEADERS frame and converts it to text.
func (st *stream) readRequestHeaders() error {
	for {
		kind, err := st.nextFrame()
		switch {
		case err != nil:
			return err
		case kind == frameData:
			return protocolError{code: codeFrameUnexpected, fatal: true}
		case kind == frameHeaders:
			return st.convertHeaders()
		}
		if err := st.discardFrame(); err != nil {
			return err
		}
	}
}

// fill receives more bytes into raw.
func (st *stream) fill() error {
	if st.eof {
		return io.EOF
	}
	if cap(st.raw)-len(st.raw) < readSize/4 {
		st.raw = append(make([]byte, 0, 2*len(st.raw)+readSize), st.raw...)
	}
	n, err := st.quic.Read(st.raw[len(st.raw):cap(st.raw)])
	st.raw = st.raw[:len(st.raw)+n]
	if errors.Is(err, io.EOF) {
		st.eof, err = true, nil
	}
	return err
}

// nextFrame reads a frame header and sets frameLeft to the size of the payload. It returns io.EOF
// if the stream ends between two frames.
func (st *stream) nextFrame() (kind uint64, err error) {
	if st.peeked {
		st.peeked = false
		return st.peekedType, nil
	}
	for {
		kind, size, n := parseFrameHeader(st.raw)
		if n > 0 {
			if forbiddenOnRequest(kind) {
				return kind, protocolError{code: codeFrameUnexpected, fatal: true}
			}
			st.raw, st.frameLeft = st.raw[n:], size
			st.skipFrame = kind != frameData && kind != frameHeaders
			return kind, nil
		}
		if st.eof && len(st.raw) > 0 {
			return 0, protocolError{code: codeFrameError, fatal: true}
		}
		if err := st.fill(); err != nil {
			return 0, err
		}
	}
}

// readHeaderList reads and decodes the payload of a HEADERS frame.
func (st *stream) readHeaderList() (list []headerField, tooLong bool, err error) {
	if st.frameLeft > maxHeadersFrame {
		return nil, false, protocolError{code: codeExcessiveLoad}
	}
	for uint64(len(st.raw)) < st.frameLeft {
		if st.eof {
			return nil, false, protocolError{code: codeFrameError, fatal: true}
		}
		if err := st.fill(); err != nil {
			return nil, false, err
		}
	}
	list, tooLong, err = decodeHeaders(st.raw[:st.frameLeft])
	st.raw, st.frameLeft = st.raw[st.frameLeft:], 0
	return list, tooLong, err
}

// discardFrame skips the rest of the current frame.
func (st *stream) discardFrame() error {
	for {
		n := min(uint64(len(st.raw)), st.frameLeft)
		st.raw, st.frameLeft = st.raw[n:], st.frameLeft-n
		if st.frameLeft == 0 {
			return nil
		}
		if st.eof {
			return protocolError{code: codeFrameError, fatal: true}
		}
		st.raw = st.raw[:0]
		if err := st.fill(); err != nil {
			return err
		}
	}
}

// finWait is how long to wait for the end of a request that probably has no body. Some clients send
// the end of the stream in a separate packet, and the backend should not get a chunked body for
// that reason.
const finWait = 20 * time.Millisecond

// errGone is returned by Read after a protocol error has ended the stream or the connection.
var errGone = errors.New("http/3 stream ended early")

// errResponded means that the request has already received its response and needs no handler.
var errResponded = errors.New("the request already has a response")

// convertHeaders reads the request's HEADERS frame and converts it to text.
func (st *stream) convertHeaders() error {
	list, tooLong, err := st.readHeaderList()
	if err != nil {
		return err
	}
	method := http1.GET
	probablyBodiless := true
	for i := range list {
		switch f := &list[i]; f.Name {
		case ":method":
			if f.Value == "HEAD" {
				method = http1.HEAD
			}
			probablyBodiless = probablyBodiless && !httpconv.ExpectsBody(f.Value) && f.Value != "CONNECT"
		case "content-length":
			probablyBodiless = false
		}
	}
	if probablyBodiless {
		_ = st.quic.SetReadDeadline(time.Now().Add(finWait))
		if err := st.lookAhead(); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}
	st.inputEnded = st.inputEnded || (st.eof && len(st.raw) == 0)
	st.out.Begin(false /* request */, method)
	if tooLong {
		var h headersBuilder
		h.add(":status", "431")
		_ = st.quic.SetWriteDeadline(time.Now().Add(st.conn.cfg.WriteTimeout))
		_, _ = st.quic.Write(h.appendTo(nil))
		_ = st.quic.Close()
		return errResponded
	}
	var ok bool
	st.contentLength, ok = httpconv.ContentLength(list)
	if !ok || (st.inputEnded && st.contentLength > 0) {
		return protocolError{code: codeMessageError}
	}
	st.in, st.body, err = httpconv.AppendRequest(nil, list, st.inputEnded, httpconv.WebSocketKey(list))
	if err != nil {
		return protocolError{code: codeMessageError}
	}
	return nil
}

// lookAhead reads up to the header of the next DATA or HEADERS frame, or to the end of the stream.
func (st *stream) lookAhead() error {
	for {
		kind, err := st.nextFrame()
		switch {
		case errors.Is(err, io.EOF):
			st.inputEnded = true
			return nil
		case err != nil:
			return err
		case !st.skipFrame:
			st.peeked, st.peekedType = true, kind
			return nil
		}
		if err := st.discardFrame(); err != nil {
			return err
		}
	}
}

// Read reads the request as HTTP/1.1 text.
func (st *stream) Read(p []byte) (int, error) {
	for {
		switch {
		case len(st.in) > 0:
			n := copy(p, st.in)
			st.in = st.in[n:]
			if len(st.in) == 0 {
				st.in = nil // free the buffer: a few bytes of QPACK can expand to large headers
			}
			return n, nil
		case st.inputEnded, st.complete.Load() && !st.out.Tunnel:
			return 0, io.EOF
		case len(p) == 0:
			return 0, nil
		}
		if n, err := st.readBody(p); n > 0 || err != nil {
			return n, st.handleReadError(err)
		}
	}
}

// handleReadError ends the stream or the connection if err is a protocol error. It returns the
// error for Read.
func (st *stream) handleReadError(err error) error {
	if _, ok := errors.AsType[protocolError](err); !ok {
		return err
	}
	st.conn.failStream(st.quic, err)
	return errGone
}

// readBody reads the next part of the body. It puts body data into p, and other text such as the
// last chunk into st.in. It may return (0, nil).
func (st *stream) readBody(p []byte) (int, error) {
	if st.frameLeft == 0 || st.peeked {
		kind, err := st.nextFrame()
		switch {
		case errors.Is(err, io.EOF):
			return 0, st.endRequest(nil)
		case err != nil:
			return 0, err
		case kind == frameHeaders:
			return 0, st.readTrailers()
		case kind == frameData:
			st.bodyReceived += int64(min(st.frameLeft, 1<<62))
			tooLong := st.bodyReceived < 0 || (st.contentLength >= 0 && st.bodyReceived > st.contentLength) // negative after an overflow
			unexpected := st.body == httpconv.BodyNone && st.frameLeft > 0
			if tooLong || unexpected {
				return 0, protocolError{code: codeMessageError}
			}
		}
		if st.frameLeft == 0 {
			return 0, nil
		}
	}
	if st.skipFrame {
		return 0, st.discardFrame()
	}
	if st.body != httpconv.BodyChunked {
		return st.readData(p)
	}
	// The size of a chunk is known only after its data has been read. Leave room for the longest
	// size line in p, and then move the data up to the actual line.
	const sizeRoom = len("ffff\r\n")
	if len(p) < 2*sizeRoom {
		var small [64]byte
		n, err := st.readData(small[:])
		st.in = httpconv.AppendChunk(st.in, small[:n])
		return 0, err
	}
	n, err := st.readData(p[sizeRoom:min(len(p)-2, 0xffff)])
	if n == 0 {
		return 0, err
	}
	sizeLine := append(strconv.AppendInt(p[:0:sizeRoom], int64(n), 16), '\r', '\n')
	copy(p[len(sizeLine):], p[sizeRoom:sizeRoom+n])
	n += copy(p, sizeLine)
	return n + copy(p[n:], "\r\n"), err
}

// readData reads a part of the current DATA frame.
func (st *stream) readData(p []byte) (n int, err error) {
	p = p[:min(uint64(len(p)), st.frameLeft)]
	switch {
	case len(st.raw) > 0:
		n = copy(p, st.raw)
		st.raw = st.raw[n:]
	case st.eof:
		return 0, protocolError{code: codeFrameError, fatal: true}
	default:
		n, err = st.quic.Read(p)
		if errors.Is(err, io.EOF) {
			st.eof, err = true, nil
		}
	}
	st.frameLeft -= uint64(n)
	return n, err
}

// readTrailers reads the HEADERS frame after the body, which must be the last known frame.
func (st *stream) readTrailers() error {
	list, tooLong, err := st.readHeaderList()
	if err != nil {
		return err
	}
	if tooLong || httpconv.HasPseudoHeader(list) {
		return protocolError{code: codeMessageError}
	}
	for {
		switch _, err := st.nextFrame(); {
		case errors.Is(err, io.EOF):
			return st.endRequest(list)
		case err != nil:
			return err
		case !st.skipFrame:
			return protocolError{code: codeFrameUnexpected, fatal: true}
		}
		if err := st.discardFrame(); err != nil {
			return err
		}
	}
}

// endRequest checks the length of the body, and queues the last chunk if the body is chunked.
func (st *stream) endRequest(trailers []headerField) (err error) {
	if st.contentLength >= 0 && st.bodyReceived != st.contentLength {
		return protocolError{code: codeMessageError}
	}
	st.inputEnded = true
	if st.body == httpconv.BodyChunked {
		st.in, err = httpconv.AppendLastChunk(st.in, trailers)
		if err != nil {
			return protocolError{code: codeMessageError}
		}
	}
	return nil
}

// Write sends a part of the response, given as HTTP/1.1 text. After an expired deadline, the caller
// can continue with the unwritten rest.
func (st *stream) Write(p []byte) (done int, err error) {
	if err := st.flush(); err != nil {
		return 0, err
	}
	for done < len(p) {
		n, ev, data, err := st.out.Next(p[done:])
		switch {
		case err != nil:
			resetStream(st.quic, codeInternalError)
			return done, err
		case ev == httpconv.GotHeaders:
			var h headersBuilder
			httpconv.EachResponseField(&st.out.Response, st.out.Buf, st.out.Tunnel, h.add)
			st.pending = h.appendTo(st.pending)
		case ev == httpconv.GotData:
			var sent int
			sent, err = st.sendData(data)
			st.out.Unread(len(data) - sent)
			n -= len(data) - sent
		case ev == httpconv.GotEnd:
			var h headersBuilder
			st.out.EachTrailer(h.add)
			if len(h.block) > 0 {
				st.pending = h.appendTo(st.pending)
			}
		case n == 0:
			return len(p), nil // ignore anything after the end of the message
		}
		done += n
		if err == nil && ev != httpconv.GotData {
			err = st.flush()
		}
		if err != nil {
			return done, err
		}
		if st.out.Ended && !st.complete.Swap(true) {
			_ = st.quic.Close() // fails if the client has canceled the request
			st.conn.countOutcome(false /* canceled */)
		}
	}
	return done, nil
}

// sendData sends p as one DATA frame. If an earlier call has left a frame incomplete, it completes
// that frame first.
func (st *stream) sendData(p []byte) (sent int, err error) {
	for sent < len(p) {
		if st.dataLeft == 0 {
			st.dataLeft = len(p) - sent
			st.pending = appendFrameHeader(st.pending, frameData, st.dataLeft)
		}
		if err := st.flush(); err != nil {
			return sent, err
		}
		n, err := st.quic.Write(p[sent:min(len(p), sent+st.dataLeft)])
		sent, st.dataLeft = sent+n, st.dataLeft-n
		st.noteProgress(n)
		if err != nil {
			return sent, err
		}
	}
	return sent, nil
}

// flush sends the pending bytes.
func (st *stream) flush() error {
	if len(st.pending) == 0 {
		return nil
	}
	n, err := st.quic.Write(st.pending)
	st.pending = append(st.pending[:0], st.pending[n:]...)
	st.noteProgress(n)
	return err
}

func (st *stream) noteProgress(n int) {
	if n > 0 {
		st.conn.lastDataAt.Store(int64(rawconn.Now()))
	}
}

// CloseWrite ends the sending direction of a tunnel. It does nothing for a normal response, whose
// framing marks its end.
func (st *stream) CloseWrite() error {
	if st.out.Tunnel && !st.complete.Swap(true) {
		return st.quic.Close()
	}
	return nil
}

// Close closes the stream. If the response is incomplete, it resets the stream, so that the client
// can detect the truncation.
func (st *stream) Close() error {
	if st.closed.Swap(true) {
		return nil
	}
	st.quic.CancelRead(streamErrorCode(codeNoError)) // nothing happens if the request has ended
	if !st.complete.Load() {
		st.quic.CancelWrite(streamErrorCode(codeInternalError))
	}
	return nil
}

// OnGone registers fn, which is called in a goroutine if the client cancels the request, or the
// connection ends, before the response is complete.
func (st *stream) OnGone(fn func()) {
	if st.stopOnGone != nil {
		st.stopOnGone()
	}
	st.stopOnGone = context.AfterFunc(st.quic.Context(), func() {
		if st.unfinished() {
			fn()
		}
	})
}

// unfinished reports whether this side has neither ended nor closed the stream.
func (st *stream) unfinished() bool { return !st.complete.Load() && !st.closed.Load() }

// HTTP3 returns true. Its presence lets callers recognize an HTTP/3 stream.
func (st *stream) HTTP3() bool { return true }

// Ready reports whether received data is buffered, so that Read is unlikely to wait.
func (st *stream) Ready() bool { return len(st.in) > 0 || len(st.raw) > 0 }

// DelayedByOthers reports whether a write that has timed out was probably waiting for other
// streams, because the connection as a whole is still making progress.
func (st *stream) DelayedByOthers() bool {
	return st.quic.Context().Err() == nil && rawconn.Now().Sub(rawconn.Instant(st.conn.lastDataAt.Load())) < st.conn.cfg.WriteTimeout
}

// LocalAddr returns the local address of the connection.
func (st *stream) LocalAddr() net.Addr { return st.conn.conn.LocalAddr() }

// RemoteAddr returns the remote address of the connection.
func (st *stream) RemoteAddr() net.Addr { return st.conn.conn.RemoteAddr() }

// SetDeadline implements net.Conn.
func (st *stream) SetDeadline(t time.Time) error { return st.quic.SetDeadline(t) }

// SetReadDeadline implements net.Conn.
func (st *stream) SetReadDeadline(t time.Time) error { return st.quic.SetReadDeadline(t) }

// SetWriteDeadline implements net.Conn.
func (st *stream) SetWriteDeadline(t time.Time) error { return st.quic.SetWriteDeadline(t) }
