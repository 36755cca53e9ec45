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

// h3Transport is a stream of QUIC; see quic.Stream.
type h3Transport interface {
	io.ReadWriteCloser
	CancelRead(code quic.StreamErrorCode)
	CancelWrite(code quic.StreamErrorCode)
	Context() context.Context
	SetDeadline(t time.Time) error
	SetReadDeadline(t time.Time) error
	SetWriteDeadline(t time.Time) error
}

// h3Stream is a net.Conn for one request over HTTP/3: the request is read from it as HTTP/1.1, and the
// response written to it. One goroutine may read while another writes, and any may close it.
type h3Stream struct {
	c  *h3Client
	qs h3Transport

	// The request.
	raw    []byte // received, not parsed yet
	eof    bool   // nothing comes behind raw
	left   uint64 // bytes of the DATA frame, or of an ignored one, that remain
	skip   bool   // the frame is ignored
	ahead  bool   // nextFrame has already read the head of this frame, of this kind
	kind   uint64
	in     []byte // text to read
	body   httpconv.BodyFraming
	length int64 // Content-Length, or -1
	got    int64
	ended  bool

	// The response.
	out      httpconv.Reader
	owed     []byte // heads of frames that are to be sent before anything else
	frame    int    // bytes that the DATA frame under way still needs
	complete atomic.Bool
	closed   atomic.Bool
	gone     func() bool // forgets the function of OnGone
}

// Reads of a stream: at the start, and for the frames behind it.
const h3Read = 2 << 10

// begin reads the head of the request.
func (st *h3Stream) begin() error {
	for {
		kind, err := st.nextFrame()
		switch {
		case err != nil:
			return err
		case kind == h3Data:
			return h3Error{h3FrameUnexpected, true}
		case kind == h3Headers:
			return st.head()
		}
		if err := st.discard(); err != nil {
			return err
		}
	}
}

// fill receives more bytes into raw.
func (st *h3Stream) fill() error {
	if st.eof {
		return io.EOF
	}
	if cap(st.raw)-len(st.raw) < h3Read/4 {
		st.raw = append(make([]byte, 0, 2*len(st.raw)+h3Read), st.raw...)
	}
	n, err := st.qs.Read(st.raw[len(st.raw):cap(st.raw)])
	st.raw = st.raw[:len(st.raw)+n]
	if errors.Is(err, io.EOF) {
		st.eof, err = true, nil
	}
	return err
}

// nextFrame reads the head of a frame; io.EOF is the end between two of them. left is its size.
func (st *h3Stream) nextFrame() (kind uint64, err error) {
	if st.ahead {
		st.ahead = false
		return st.kind, nil
	}
	for {
		kind, size, n := parseH3Frame(st.raw)
		if n > 0 {
			if forbiddenOnRequest(kind) {
				return kind, h3Error{h3FrameUnexpected, true}
			}
			st.raw, st.left, st.skip = st.raw[n:], size, kind != h3Data && kind != h3Headers
			return kind, nil
		}
		if st.eof && len(st.raw) > 0 {
			return 0, h3Error{h3FrameError, true}
		}
		if err := st.fill(); err != nil {
			return 0, err
		}
	}
}

// fields reads the rest of a HEADERS frame.
func (st *h3Stream) fields() (list []headerField, tooLong bool, err error) {
	if st.left > h3MaxHead {
		return nil, false, h3Error{h3ExcessiveLoad, false}
	}
	for uint64(len(st.raw)) < st.left {
		if st.eof {
			return nil, false, h3Error{h3FrameError, true}
		}
		if err := st.fill(); err != nil {
			return nil, false, err
		}
	}
	list, tooLong, err = decodeH3Fields(st.raw[:st.left])
	st.raw, st.left = st.raw[st.left:], 0
	return list, tooLong, err
}

// discard reads the rest of an ignored frame.
func (st *h3Stream) discard() error {
	for {
		n := min(uint64(len(st.raw)), st.left)
		st.raw, st.left = st.raw[n:], st.left-n
		if st.left == 0 {
			return nil
		}
		if st.eof {
			return h3Error{h3FrameError, true}
		}
		st.raw = st.raw[:0]
		if err := st.fill(); err != nil {
			return err
		}
	}
}

// finTime is how long to wait for the end of a request that has no body in all likelihood: some clients
// send it in a packet of its own, and its server should not be told of a body.
const finTime = 20 * time.Millisecond

// errGone is returned by Read after a protocol error has ended the stream or the connection.
var errGone = errors.New("http/3 stream ended early")

// errAnswered is returned for a request that needs no handler any more.
var errAnswered = errors.New("answered")

// head turns the HEADERS frame of a request into text.
func (st *h3Stream) head() error {
	list, tooLong, err := st.fields()
	if err != nil {
		return err
	}
	method := http1.GET
	waits := true
	for i := range list {
		switch f := &list[i]; f.Name {
		case ":method":
			if f.Value == "HEAD" {
				method = http1.HEAD
			}
			waits = waits && !httpconv.ExpectsBody(f.Value) && f.Value != "CONNECT"
		case "content-length":
			waits = false
		}
	}
	if waits {
		_ = st.qs.SetReadDeadline(time.Now().Add(finTime))
		if err := st.lookAhead(); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}
	st.ended = st.ended || st.eof && len(st.raw) == 0
	st.out.Begin(false, method)
	if tooLong {
		var h h3Fields
		h.add(":status", "431")
		_ = st.qs.SetWriteDeadline(time.Now().Add(st.c.cfg.Stall))
		_, _ = st.qs.Write(h.appendTo(nil))
		_ = st.qs.Close()
		return errAnswered
	}
	var ok bool
	st.length, ok = httpconv.ContentLength(list)
	if !ok || (st.ended && st.length > 0) {
		return h3Error{h3MessageError, false}
	}
	if st.in, st.body, err = httpconv.AppendRequest(nil, list, st.ended, httpconv.WebSocketKey(list)); err != nil {
		return h3Error{h3MessageError, false}
	}
	return nil
}

// lookAhead reads up to the first frame of the body, or the end.
func (st *h3Stream) lookAhead() error {
	for {
		kind, err := st.nextFrame()
		switch {
		case errors.Is(err, io.EOF):
			st.ended = true
			return nil
		case err != nil:
			return err
		case !st.skip:
			st.ahead, st.kind = true, kind
			return nil
		}
		if err := st.discard(); err != nil {
			return err
		}
	}
}

// Read reads the text of the request.
func (st *h3Stream) Read(p []byte) (int, error) {
	for {
		switch {
		case len(st.in) > 0:
			n := copy(p, st.in)
			if st.in = st.in[n:]; len(st.in) == 0 {
				st.in = nil // a few bytes of QPACK can stand for a large head
			}
			return n, nil
		case st.ended, st.complete.Load() && !st.out.Tunnel:
			return 0, io.EOF
		case len(p) == 0:
			return 0, nil
		}
		if n, err := st.more(p); n > 0 || err != nil {
			return n, st.broken(err)
		}
	}
}

// broken ends the stream, or the connection, if the client broke a rule.
func (st *h3Stream) broken(err error) error {
	if _, ok := errors.AsType[h3Error](err); !ok {
		return err
	}
	st.c.fail(st.qs, err)
	return errGone
}

// more reads the next part of the body: into p, or what is not data into in.
func (st *h3Stream) more(p []byte) (int, error) {
	if st.left == 0 || st.ahead {
		kind, err := st.nextFrame()
		switch {
		case errors.Is(err, io.EOF):
			return 0, st.end(nil)
		case err != nil:
			return 0, err
		case kind == h3Headers:
			return 0, st.trailers()
		case kind == h3Data:
			st.got += int64(min(st.left, 1<<62))
			if st.got < 0 || st.length >= 0 && st.got > st.length || st.body == httpconv.BodyNone && st.left > 0 {
				return 0, h3Error{h3MessageError, false}
			}
		}
		if st.left == 0 {
			return 0, nil
		}
	}
	if st.skip {
		return 0, st.discard()
	}
	if st.body != httpconv.BodyChunked {
		return st.data(p)
	}
	// The size of a chunk is known only behind its data.
	const before = 6
	if len(p) < 2*before {
		var small [64]byte
		n, err := st.data(small[:])
		st.in = httpconv.AppendChunk(st.in, small[:n])
		return 0, err
	}
	n, err := st.data(p[before:min(len(p)-2, 0xffff)])
	if n == 0 {
		return 0, err
	}
	size := append(strconv.AppendInt(p[:0:before], int64(n), 16), '\r', '\n')
	copy(p[len(size):], p[before:before+n])
	n += copy(p, size)
	return n + copy(p[n:], "\r\n"), err
}

// data reads a part of the DATA frame.
func (st *h3Stream) data(p []byte) (n int, err error) {
	p = p[:min(uint64(len(p)), st.left)]
	switch {
	case len(st.raw) > 0:
		n = copy(p, st.raw)
		st.raw = st.raw[n:]
	case st.eof:
		return 0, h3Error{h3FrameError, true}
	default:
		n, err = st.qs.Read(p)
		if errors.Is(err, io.EOF) {
			st.eof, err = true, nil
		}
	}
	st.left -= uint64(n)
	return n, err
}

// trailers reads the HEADERS frame behind the body.
func (st *h3Stream) trailers() error {
	list, tooLong, err := st.fields()
	if err != nil {
		return err
	}
	if tooLong || httpconv.HasPseudoHeader(list) {
		return h3Error{h3MessageError, false}
	}
	for {
		switch _, err := st.nextFrame(); {
		case errors.Is(err, io.EOF):
			return st.end(list)
		case err != nil:
			return err
		case !st.skip:
			return h3Error{h3FrameUnexpected, true}
		}
		if err := st.discard(); err != nil {
			return err
		}
	}
}

// end ends the request.
func (st *h3Stream) end(trailers []headerField) (err error) {
	if st.length >= 0 && st.got != st.length {
		return h3Error{h3MessageError, false}
	}
	st.ended = true
	if st.body == httpconv.BodyChunked {
		if st.in, err = httpconv.AppendLastChunk(st.in, trailers); err != nil {
			return h3Error{h3MessageError, false}
		}
	}
	return nil
}

// Write sends the text of the response. After an expired deadline it can continue with the rest.
func (st *h3Stream) Write(p []byte) (done int, err error) {
	if err := st.flush(); err != nil {
		return 0, err
	}
	for done < len(p) {
		n, ev, data, err := st.out.Next(p[done:])
		switch {
		case err != nil:
			refuseH3(st.qs, h3InternalError)
			return done, err
		case ev == httpconv.GotHeaders:
			var h h3Fields
			httpconv.EachResponseField(&st.out.Response, st.out.Buf, st.out.Tunnel, h.add)
			st.owed = h.appendTo(st.owed)
		case ev == httpconv.GotData:
			var sent int
			sent, err = st.send(data)
			st.out.Unread(len(data) - sent)
			n -= len(data) - sent
		case ev == httpconv.GotEnd:
			var h h3Fields
			st.out.EachTrailer(h.add)
			if len(h.block) > 0 {
				st.owed = h.appendTo(st.owed)
			}
		case n == 0:
			return len(p), nil // after the end of the message
		}
		done += n
		if err == nil && ev != httpconv.GotData {
			err = st.flush()
		}
		if err != nil {
			return done, err
		}
		if st.out.Ended && !st.complete.Swap(true) {
			_ = st.qs.Close() // fails if the client has canceled the request
			st.c.count(false)
		}
	}
	return done, nil
}

// send sends a part of the body. A DATA frame is as large as what the caller has at once.
func (st *h3Stream) send(p []byte) (sent int, err error) {
	for sent < len(p) {
		if st.frame == 0 {
			st.frame = len(p) - sent
			st.owed = appendH3Frame(st.owed, h3Data, st.frame)
		}
		if err := st.flush(); err != nil {
			return sent, err
		}
		n, err := st.qs.Write(p[sent:min(len(p), sent+st.frame)])
		sent, st.frame = sent+n, st.frame-n
		st.moved(n)
		if err != nil {
			return sent, err
		}
	}
	return sent, nil
}

// flush sends what is owed.
func (st *h3Stream) flush() error {
	if len(st.owed) == 0 {
		return nil
	}
	n, err := st.qs.Write(st.owed)
	st.owed = append(st.owed[:0], st.owed[n:]...)
	st.moved(n)
	return err
}

func (st *h3Stream) moved(n int) {
	if n > 0 {
		st.c.moved.Store(int64(rawconn.Now()))
	}
}

// CloseWrite ends one direction of a tunnel. Messages end by themselves.
func (st *h3Stream) CloseWrite() error {
	if st.out.Tunnel && !st.complete.Swap(true) {
		return st.qs.Close()
	}
	return nil
}

// Close closes the stream. If the response is incomplete, the stream is reset, so that the client can
// see that.
func (st *h3Stream) Close() error {
	if st.closed.Swap(true) {
		return nil
	}
	st.qs.CancelRead(h3StreamCode(h3NoError)) // nothing happens if the request has ended
	if !st.complete.Load() {
		st.qs.CancelWrite(h3StreamCode(h3InternalError))
	}
	return nil
}

// OnGone registers fn, which is called in a goroutine if the client cancels the request, or the
// connection ends, before the response is complete.
func (st *h3Stream) OnGone(fn func()) {
	if st.gone != nil {
		st.gone()
	}
	st.gone = context.AfterFunc(st.qs.Context(), func() {
		if st.unfinished() {
			fn()
		}
	})
}

// unfinished reports whether this side has neither ended nor closed the stream.
func (st *h3Stream) unfinished() bool { return !st.complete.Load() && !st.closed.Load() }

// HTTP3 tells streams of HTTP/3, which use TLS, from others.
func (st *h3Stream) HTTP3() bool { return true }

// Ready reports whether Read returns at once.
func (st *h3Stream) Ready() bool { return len(st.in) > 0 || len(st.raw) > 0 }

// DelayedByOthers is like that of a stream of HTTP/2.
func (st *h3Stream) DelayedByOthers() bool {
	return st.qs.Context().Err() == nil && rawconn.Now().Sub(rawconn.Instant(st.c.moved.Load())) < st.c.cfg.Stall
}

// LocalAddr returns the local address of the connection.
func (st *h3Stream) LocalAddr() net.Addr { return st.c.conn.LocalAddr() }

// RemoteAddr returns the remote address of the connection.
func (st *h3Stream) RemoteAddr() net.Addr { return st.c.conn.RemoteAddr() }

// SetDeadline implements net.Conn.
func (st *h3Stream) SetDeadline(t time.Time) error { return st.qs.SetDeadline(t) }

// SetReadDeadline implements net.Conn.
func (st *h3Stream) SetReadDeadline(t time.Time) error { return st.qs.SetReadDeadline(t) }

// SetWriteDeadline implements net.Conn.
func (st *h3Stream) SetWriteDeadline(t time.Time) error { return st.qs.SetWriteDeadline(t) }
