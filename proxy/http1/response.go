package http1

// Response is the parsed header section of a response. It is ready for Parse as a zero value and
// after Reset.
type Response struct {
	headerSection

	// Status is the three-digit status code.
	Status int
}

// Reset prepares r to parse the next response with the limits lim.
func (r *Response) Reset(lim Limits) {
	r.headerSection.reset(lim, true /* response */)
	r.Status = 0
}

// Parse is like Request.Parse, but for a response. Every error has the status 502.
func (r *Response) Parse(buf []byte) (int, *Error) {
	if r.lim.HeaderBytes == 0 { // the zero value
		r.Reset(Limits{})
	}
	if !r.started {
		// Check the prefix without waiting for the end of the line, because garbage may contain no
		// LF.
		if n := min(len(buf), len("HTTP/1.")); string(buf[:n]) != "HTTP/1."[:n] {
			return 0, errStatusLine
		}
		s, ok, err := r.nextLine(buf)
		if !ok || err != nil {
			return 0, err
		}
		r.startLine, r.started = s, true
		if err := r.parseLine(s.of(buf)); err != nil {
			return 0, err
		}
	}
	done, err := r.parseFields(buf)
	if !done || err != nil {
		return 0, err
	}
	if r.chunked && (r.minor == 0 || r.length >= 0) {
		r.preferChunks()
	}
	return r.bodyAt, nil
}

// preferChunks handles a chunked response that also has a Content-Length, or that claims to be
// HTTP/1.0. The chunked framing wins, and the connection must not be reused (RFC 9112 sections 6.1
// and 6.3).
func (r *Response) preferChunks() {
	r.length, r.close = -1, true
	for i := range r.fields[:r.count] {
		if f := &r.fields[i]; f.id == nameContentLength {
			f.id = nameRedundant
		}
	}
}

// parseLine parses a status line such as "HTTP/1.1 200 OK". The grammar requires the space after
// the code, but many backends omit it if there is no reason phrase.
func (r *Response) parseLine(line []byte) *Error {
	const codeAt, codeEnd = len("HTTP/1.1 "), len("HTTP/1.1 200")
	if len(line) < codeEnd || line[codeAt-1] != ' ' {
		return errStatusLine
	}
	minor, ok := parseHTTPVersion(line[:codeAt-1])
	code := line[codeAt:codeEnd]
	if !ok || !allInClass(code, isDigit) || code[0] == '0' {
		return errStatusLine
	}
	if len(line) > codeEnd && (line[codeEnd] != ' ' || !allInClass(line[codeEnd+1:], isValue)) {
		return errStatusLine
	}
	r.minor = minor
	r.Status = int(code[0]-'0')*100 + int(code[1]-'0')*10 + int(code[2]-'0')
	return nil
}

// Body returns the framing of the body of a response to the given method (RFC 9112 section 6.3). n
// is its length if kind is Length. The caller must handle a 101 response separately.
func (r *Response) Body(method Method) (kind BodyKind, n int64) {
	switch {
	case r.Bodiless(method), r.Status < 200:
		return NoBody, 0
	case r.chunked:
		return ChunkedBody, 0
	case r.length == 0:
		return NoBody, 0
	case r.length > 0:
		return Length, r.length
	}
	return UntilClose, 0
}

// Bodiless reports whether the response has no body, regardless of its headers (RFC 9112 section
// 6.3).
func (r *Response) Bodiless(method Method) bool {
	return method == HEAD || r.Status == 204 || r.Status == 304
}

// AnnouncesBody reports whether the headers would imply a body if the response were not Bodiless.
// Many backends handle HEAD like GET, and send that body although they must not.
func (r *Response) AnnouncesBody(method Method) bool {
	return r.chunked || r.length > 0 || (r.length < 0 && method == HEAD)
}

// KeepAlive reports whether the backend keeps the connection open.
func (r *Response) KeepAlive() bool {
	return !r.close && (r.minor > 0 || r.keepAlive)
}
