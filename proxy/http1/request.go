package http1

import "bytes"

// Method is a request method, as far as the proxy distinguishes them.
type Method uint8

// The methods of RFC 9110 section 9, and PATCH (RFC 5789). Every other valid method is MethodOther.
const (
	MethodOther Method = iota
	GET
	HEAD
	POST
	PUT
	DELETE
	OPTIONS
	TRACE
	PATCH
)

// Idempotent reports whether sending the request twice has the same effect as sending it once (RFC
// 9110 section 9.2.2), so that a proxy may retry it.
func (m Method) Idempotent() bool {
	switch m {
	case GET, HEAD, PUT, DELETE, OPTIONS, TRACE:
		return true
	}
	return false
}

// Request is the parsed header section of a request. It is ready for Parse as a zero value and
// after Reset.
type Request struct {
	headerSection

	// Method is valid once Parse has returned a positive size.
	Method Method
	// Expect100 is true if an HTTP/1.1 client is waiting for 100 Continue.
	Expect100 bool

	method            span
	target            span // as received
	path              span // path and query of target; empty means "/"
	authority         span // host and port of an absolute-form target
	absolute          bool // the target is in absolute form
	hostAt            int  // index of the Host header, or -1
	leadingEmptyLines int  // empty lines before the request line

	maxForwards int // Max-Forwards of an OPTIONS or TRACE request, or -1
}

// Reset prepares r to parse the next request with the limits lim.
func (r *Request) Reset(lim Limits) {
	r.headerSection.reset(lim, false /* response */)
	r.Method = MethodOther
	r.Expect100, r.absolute = false, false
	r.path, r.authority = span{}, span{}
	r.hostAt, r.maxForwards = -1, -1
	r.leadingEmptyLines = 0
}

// Parse parses the header section at the start of buf. It returns the size of the section once it
// is complete, or 0 if more bytes are needed. The next call must pass the same bytes, followed by
// the new bytes. Lines that have been parsed are not parsed again.
func (r *Request) Parse(buf []byte) (int, *Error) {
	if r.lim.HeaderBytes == 0 { // the zero value
		r.Reset(Limits{})
	}
	if !r.started {
		if ok, err := r.parseStartLine(buf); !ok || err != nil {
			return 0, err
		}
	}
	done, err := r.parseFields(buf)
	if !done || err != nil {
		return 0, err
	}
	if err := r.validate(buf); err != nil {
		return 0, err
	}
	return r.bodyAt, nil
}

// parseStartLine finds and parses the request line. It returns false if the line is incomplete.
func (r *Request) parseStartLine(buf []byte) (bool, *Error) {
	for {
		// Check the first byte without waiting for the end of the line. A TLS ClientHello or other
		// binary data may contain no LF, and its sender would get a response only after the
		// timeout.
		if r.pos < len(buf) && buf[r.pos] != '\r' && charClass[buf[r.pos]]&isToken == 0 {
			return false, errRequestLine
		}
		s, ok, err := r.nextLine(buf)
		if err == faultTooLong.request {
			return false, r.lineTooLongError(buf)
		}
		if !ok || err != nil {
			// Do not wait for the end of a line whose target is already too long.
			const roomForMethodAndVersion = 64
			if err == nil && len(buf)-r.pos > r.lim.Target+roomForMethodAndVersion && r.lineTooLongError(buf) == errTargetLong {
				return false, errTargetLong
			}
			return false, err
		}
		if s.from == s.to {
			// RFC 9112 section 2.2: some clients end a body with a stray CRLF.
			const maxLeadingEmptyLines = 8
			r.leadingEmptyLines++
			if r.leadingEmptyLines > maxLeadingEmptyLines {
				return false, errRequestLine
			}
			continue
		}
		r.startLine, r.started = s, true
		return true, r.parseLine(buf)
	}
}

// lineTooLongError returns the error for a request line that is too long. The status is 414 if the
// target has begun.
func (r *Request) lineTooLongError(buf []byte) *Error {
	if bytes.IndexByte(buf[r.pos:], ' ') >= 0 {
		return errTargetLong
	}
	return faultTooLong.request
}

func (r *Request) parseLine(buf []byte) *Error {
	line := r.startLine.of(buf)
	firstSpace := bytes.IndexByte(line, ' ')
	lastSpace := bytes.LastIndexByte(line, ' ')
	if firstSpace <= 0 || lastSpace == firstSpace {
		return errRequestLine
	}
	if !allInClass(line[:firstSpace], isToken) {
		return errMethod
	}
	if err := r.parseVersion(line[lastSpace+1:]); err != nil {
		return err
	}
	target := line[firstSpace+1 : lastSpace]
	if len(target) > r.lim.Target {
		return errTargetLong
	}
	if !IsTarget(target) {
		return errTarget
	}
	base := r.startLine.from
	r.method = span{base, base + uint16(firstSpace)}
	r.target = span{base + uint16(firstSpace) + 1, base + uint16(lastSpace)}
	if string(line[:firstSpace]) == "CONNECT" {
		return errConnect
	}
	r.Method = methodOf(line[:firstSpace])
	return r.parseTarget(target)
}

func (r *Request) parseVersion(v []byte) *Error {
	minor, ok := parseHTTPVersion(v)
	switch {
	case !ok:
		return errRequestLine
	case v[len("HTTP/")] != '1':
		return errVersion
	}
	r.minor = minor
	return nil
}

// parseHTTPVersion parses "HTTP/" DIGIT "." DIGIT (RFC 9112 section 2.3). It does not check the
// value of the major version.
func parseHTTPVersion(v []byte) (minor uint8, ok bool) {
	if len(v) != 8 || string(v[:5]) != "HTTP/" || v[6] != '.' ||
		charClass[v[5]]&isDigit == 0 || charClass[v[7]]&isDigit == 0 {
		return 0, false
	}
	return min(v[7]-'0', 1), true
}

// validate checks the complete header section.
func (r *Request) validate(buf []byte) *Error {
	for i := range r.fields[:r.count] {
		f := &r.fields[i]
		switch f.id {
		case nameHost:
			if r.hostAt >= 0 {
				return errTwoHosts
			}
			if !validHost(f.value.of(buf)) {
				return errHost
			}
			r.hostAt = i
		case nameMaxForwards:
			if err := r.noteMaxForwards(f.value.of(buf)); err != nil {
				return err
			}
		case nameExpect:
			r.Expect100 = r.minor > 0 && bytes.EqualFold(f.value.of(buf), []byte("100-continue"))
		}
	}
	switch {
	case r.hostAt < 0 && r.minor > 0:
		return errNoHost
	case r.chunked && r.minor == 0:
		return faultCoding10.request
	// r.length is the Content-Length, and is negative if there is none.
	case r.chunked && r.length >= 0:
		return faultBoth.request
	case r.Method == TRACE && (r.chunked || r.length > 0): // RFC 9110 section 9.3.8
		return errTraceBody
	}
	return nil
}

// noteMaxForwards interprets Max-Forwards, which applies only to OPTIONS and TRACE (RFC 9110
// section 7.6.2).
func (r *Request) noteMaxForwards(value []byte) *Error {
	if r.Method != OPTIONS && r.Method != TRACE {
		return nil
	}
	n, ok := parseLength(value)
	if !ok || r.maxForwards >= 0 {
		return errMaxForwards
	}
	r.maxForwards = int(min(n, 1<<30))
	return nil
}

// MaxForwardsReached reports whether Max-Forwards is 0, in which case the proxy must respond
// itself.
func (r *Request) MaxForwardsReached() bool { return r.maxForwards == 0 }

// Body returns the framing of the request body. n is its length if kind is Length.
func (r *Request) Body() (kind BodyKind, n int64) {
	switch {
	case r.chunked:
		return ChunkedBody, 0
	case r.length > 0:
		return Length, r.length
	}
	return NoBody, 0
}

// Lines returns the number of header lines.
func (r *Request) Lines() int { return r.count }

// Minor returns the minor HTTP version, 0 or 1. Higher versions count as 1.
func (r *Request) Minor() int { return int(r.minor) }

// KeepAlive reports whether the client keeps the connection open (RFC 9112 section 9.3).
func (r *Request) KeepAlive() bool {
	return !r.close && (r.minor > 0 || r.keepAlive)
}

// MethodBytes returns the method as received.
func (r *Request) MethodBytes(buf []byte) []byte { return r.method.of(buf) }

// Target returns the request target as received.
func (r *Request) Target(buf []byte) []byte { return r.target.of(buf) }

// Host returns the host that the request is for, or nil. The authority of an absolute target takes
// precedence over the Host header (RFC 9112 section 3.2.2).
func (r *Request) Host(buf []byte) []byte {
	if r.absolute {
		return r.authority.of(buf)
	}
	if r.hostAt >= 0 {
		return r.fields[r.hostAt].value.of(buf)
	}
	return nil
}

// IdempotencyKey returns the client's own Idempotency-Key, or nil.
func (r *Request) IdempotencyKey(buf []byte) []byte {
	v, _ := r.value(buf, nameIdempotencyKey)
	return v
}

// RequestID returns the client's own X-Request-Id, or nil.
func (r *Request) RequestID(buf []byte) []byte {
	v, _ := r.value(buf, nameRequestID)
	return v
}

// Upgrade returns the protocols to which the client asks to switch, or nil if the request is not a
// valid upgrade. HTTP/1.0 cannot upgrade (RFC 9110 section 7.8), and an upgrade to h2c is never
// forwarded (RFC 9113 section 3.1). If the request has a body, the new protocol begins after the
// body.
func (r *Request) Upgrade(buf []byte) []byte {
	if !r.upgrade || r.upgradeAt < 0 || r.minor == 0 {
		return nil
	}
	var first []byte
	for i := range r.fields[:r.count] {
		if r.fields[i].id != nameUpgrade {
			continue
		}
		v := r.fields[i].value.of(buf)
		if first == nil {
			first = v
		}
		for more := true; more; {
			var token []byte
			token, v, more = nextToken(v)
			if bytes.EqualFold(token, []byte("h2c")) {
				return nil
			}
		}
	}
	if len(first) == 0 {
		return nil
	}
	return first
}

func methodOf(b []byte) Method {
	switch string(b) {
	case "GET":
		return GET
	case "HEAD":
		return HEAD
	case "POST":
		return POST
	case "PUT":
		return PUT
	case "DELETE":
		return DELETE
	case "OPTIONS":
		return OPTIONS
	case "TRACE":
		return TRACE
	case "PATCH":
		return PATCH
	}
	return MethodOther
}
