package httpconv

import (
	"bytes"
	"errors"

	"pingd/proxy/http1"
)

// errHTTP1 is returned for malformed text. It means a bug in the caller, which validates
// what it forwards.
var errHTTP1 = errors.New("malformed HTTP/1.1 message")

// Event is a result of Reader.Next.
type Event uint8

// The events, in their order.
const (
	// More bytes are needed.
	NeedMore Event = iota
	// Request or Response holds a head. Its fields must be read before the next call.
	GotHeaders
	// A part of the body.
	GotData
	// The message has ended, with Trailers.
	GotEnd
)

// Reader parses the text of a message. Begin prepares it for the next one.
type Reader struct {
	// Request or Response is the head, parsed from Buf.
	Request  http1.Request
	Response http1.Response
	Buf      []byte
	// Final is false for a 1xx response.
	Final bool
	// Ended is set when the message is complete.
	Ended bool
	// Trailers holds the trailer lines with their CRLF.
	Trailers []byte
	// Tunnel is set when the connection has switched protocols.
	Tunnel bool

	request bool
	method  http1.Method
	begun   bool // the final head has been read
	interim bool // the last head was a 1xx
	kept    []byte
	left    int64
	kind    http1.BodyKind
	chunk   http1.Chunked
}

// Begin prepares r to read a request, or a response to method.
func (r *Reader) Begin(request bool, method http1.Method) {
	r.request, r.method = request, method
	r.begun, r.interim, r.Final, r.Ended, r.Tunnel = false, false, false, false, false
	r.kept, r.Trailers = r.kept[:0], r.Trailers[:0]
	r.Request.Reset(noLimits)
	r.Response.Reset(noLimits)
}

// noLimits are limits for heads that were checked when they were received, and to which the
// proxy has added fields.
var noLimits = http1.Limits{Head: 1<<16 - 1}

// Next parses p, which follows the bytes of the previous calls, and returns how many bytes
// it used. data is a part of p.
func (r *Reader) Next(p []byte) (n int, ev Event, data []byte, err error) {
	switch {
	case !r.begun:
		return r.head(p)
	case r.Tunnel:
		return len(p), GotData, p, nil
	case r.Ended || len(p) == 0:
		return 0, NeedMore, nil, nil
	case r.kind == http1.Length:
		n = int(min(int64(len(p)), r.left))
		r.left -= int64(n)
		r.Ended = r.left == 0
		return n, GotData, p[:n], nil
	case r.kind == http1.ChunkedBody:
		return r.chunks(p)
	}
	return len(p), GotData, p, nil
}

// Unread takes back the last n bytes of the data that Next has just returned: they come again.
func (r *Reader) Unread(n int) {
	switch {
	case n == 0 || r.Tunnel:
	case r.kind == http1.Length:
		r.left += int64(n)
		r.Ended = false
	case r.kind == http1.ChunkedBody:
		r.chunk.Unread(n)
	}
}

// head parses a head, directly from p if it is complete there.
func (r *Reader) head(p []byte) (n int, ev Event, data []byte, err error) {
	before := len(r.kept)
	r.Buf = p
	if before > 0 {
		r.kept = append(r.kept, p...)
		r.Buf = r.kept
	}
	size, herr := r.parse()
	if herr != nil {
		return 0, NeedMore, nil, errHTTP1
	}
	if size == 0 {
		if before == 0 {
			r.kept = append(r.kept, p...)
		}
		return len(p), NeedMore, nil, nil
	}
	r.kept = r.kept[:0]
	return size - before, GotHeaders, nil, nil
}

func (r *Reader) parse() (int, *http1.Error) {
	if r.request {
		n, err := r.Request.Parse(r.Buf)
		if n > 0 {
			r.kind, r.left = r.Request.Body()
			r.start()
		}
		return n, err
	}
	if r.interim {
		r.Response.Reset(noLimits)
		r.interim = false
	}
	n, err := r.Response.Parse(r.Buf)
	switch {
	case n == 0:
	case r.Response.Status == 101:
		r.begun, r.Final, r.Tunnel = true, true, true
	case r.Response.Status < 200:
		r.interim = true
	default:
		r.kind, r.left = r.Response.Body(r.method)
		r.start()
	}
	return n, err
}

func (r *Reader) start() {
	r.begun, r.Final = true, true
	r.Ended = r.kind == http1.NoBody
	r.chunk.Reset(!r.request)
}

// chunks parses a chunked body up to the next data, or the end.
func (r *Reader) chunks(p []byte) (n int, ev Event, data []byte, err error) {
	before := r.chunk
	n, data, herr := r.chunk.Next(p)
	switch {
	case herr != nil:
		return n, NeedMore, nil, errHTTP1
	case data != nil:
		return n, GotData, data, nil
	}
	r.Trailers = before.AppendTrailers(r.Trailers, p[:n])
	if r.chunk.Done() {
		r.Ended = true
		return n, GotEnd, nil, nil
	}
	return n, NeedMore, nil, nil
}

// EachTrailer calls fn with each trailer, its name in lower case.
func (r *Reader) EachTrailer(fn func(name, value string)) {
	for line := range bytes.SplitSeq(r.Trailers, []byte("\r\n")) {
		name, value, ok := bytes.Cut(line, []byte(":"))
		if n := lowerName(name); ok && !hopByHop(n) {
			fn(n, string(bytes.Trim(value, " \t")))
		}
	}
}
