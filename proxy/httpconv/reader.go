package httpconv

import (
	"bytes"
	"errors"

	"pingd/proxy/http1"
)

// errMalformedText is returned for invalid HTTP/1.1 text. It indicates a bug in the caller, which
// should have validated the message.
var errMalformedText = errors.New("malformed HTTP/1.1 message")

// Event is a result of Reader.Next.
type Event uint8

// The events, in the order in which they occur.
const (
	// NeedMore means that the input was used up without producing an event.
	NeedMore Event = iota
	// GotHeaders means that Request or Response holds a complete header section. The caller must
	// read it before the next call.
	GotHeaders
	// GotData means that Next has returned a part of the body.
	GotData
	// GotEnd means that a chunked body has ended, and that Trailers is complete. Other messages end
	// without this event; see Reader.Ended.
	GotEnd
)

// Reader parses an HTTP/1.1 message that arrives in pieces. Call Begin before each message.
type Reader struct {
	// Request or Response holds the headers, which were parsed from Buf.
	Request  http1.Request
	Response http1.Response
	Buf      []byte
	// Final is true once the headers of the request, or of a response other than an interim
	// response, have been read.
	Final bool
	// Ended is set when the message is complete.
	Ended bool
	// Trailers holds the trailer lines with their CRLF.
	Trailers []byte
	// Tunnel is set when the connection has switched protocols.
	Tunnel bool

	isRequest      bool
	method         http1.Method // of the request, when reading a response
	interim        bool         // Response holds a 1xx response, and must be reset before the next
	partialHeaders []byte       // an incomplete header section
	bodyLeft       int64
	bodyKind       http1.BodyKind
	chunk          http1.Chunked
}

// Begin prepares r to read a request, or a response to method.
func (r *Reader) Begin(request bool, method http1.Method) {
	r.isRequest, r.method = request, method
	r.interim, r.Final = false, false
	r.Ended, r.Tunnel = false, false
	r.partialHeaders, r.Trailers = r.partialHeaders[:0], r.Trailers[:0]
	r.Request.Reset(relaxedLimits)
	r.Response.Reset(relaxedLimits)
}

// relaxedLimits allows the largest possible header section. The proxy has checked the size on
// receipt, and has added headers since.
var relaxedLimits = http1.Limits{HeaderBytes: 1<<16 - 1}

// Next parses p, which continues the input of earlier calls, up to the next event. It returns the
// number of bytes consumed. With GotData, data is a subslice of p.
func (r *Reader) Next(p []byte) (n int, ev Event, data []byte, err error) {
	switch {
	case !r.Final:
		return r.nextHeaders(p)
	case r.Tunnel:
		return len(p), GotData, p, nil
	case r.Ended || len(p) == 0:
		return 0, NeedMore, nil, nil
	case r.bodyKind == http1.Length:
		n = int(min(int64(len(p)), r.bodyLeft))
		r.bodyLeft -= int64(n)
		r.Ended = r.bodyLeft == 0
		return n, GotData, p[:n], nil
	case r.bodyKind == http1.ChunkedBody:
		return r.nextChunk(p)
	}
	return len(p), GotData, p, nil
}

// Unread pushes back the last n bytes of the data that Next has just returned. The caller must pass
// them to Next again.
func (r *Reader) Unread(n int) {
	switch {
	case n == 0 || r.Tunnel:
	case r.bodyKind == http1.Length:
		r.bodyLeft += int64(n)
		r.Ended = false
	case r.bodyKind == http1.ChunkedBody:
		r.chunk.Unread(n)
	}
}

// nextHeaders parses a header section. It does not copy the section if p contains all of it.
func (r *Reader) nextHeaders(p []byte) (n int, ev Event, data []byte, err error) {
	before := len(r.partialHeaders) // bytes from earlier calls
	r.Buf = p
	if before > 0 {
		r.partialHeaders = append(r.partialHeaders, p...)
		r.Buf = r.partialHeaders
	}
	size, herr := r.parse()
	if herr != nil {
		return 0, NeedMore, nil, errMalformedText
	}
	if size == 0 {
		if before == 0 {
			r.partialHeaders = append(r.partialHeaders, p...)
		}
		return len(p), NeedMore, nil, nil
	}
	r.partialHeaders = r.partialHeaders[:0]
	return size - before, GotHeaders, nil, nil
}

// parse parses the header section in Buf. It returns the size of the section, or 0 if it is
// incomplete.
func (r *Reader) parse() (int, *http1.Error) {
	if r.isRequest {
		n, err := r.Request.Parse(r.Buf)
		if n > 0 {
			r.bodyKind, r.bodyLeft = r.Request.Body()
			r.startBody()
		}
		return n, err
	}
	if r.interim {
		r.Response.Reset(relaxedLimits)
		r.interim = false
	}
	n, err := r.Response.Parse(r.Buf)
	switch {
	case n == 0:
	case r.Response.Status == 101:
		r.Final, r.Tunnel = true, true
	case r.Response.Status < 200:
		r.interim = true
	default:
		r.bodyKind, r.bodyLeft = r.Response.Body(r.method)
		r.startBody()
	}
	return n, err
}

func (r *Reader) startBody() {
	r.Final = true
	r.Ended = r.bodyKind == http1.NoBody
	r.chunk.Reset(!r.isRequest /* response */)
}

// nextChunk parses a chunked body up to the next data or to its end.
func (r *Reader) nextChunk(p []byte) (n int, ev Event, data []byte, err error) {
	before := r.chunk // a copy of the scanner, which AppendTrailers needs
	n, data, herr := r.chunk.Next(p)
	switch {
	case herr != nil:
		return n, NeedMore, nil, errMalformedText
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

// EachTrailer calls fn with each end-to-end trailer. The names are in lower case.
func (r *Reader) EachTrailer(fn func(name, value string)) {
	for line := range bytes.SplitSeq(r.Trailers, []byte("\r\n")) {
		name, value, ok := bytes.Cut(line, []byte(":"))
		if n := lowerName(name); ok && !hopByHop(n) {
			fn(n, string(bytes.Trim(value, " \t")))
		}
	}
}
