package http1

import "bytes"

// Limits restricts the size of a header section. A zero field takes its default.
type Limits struct {
	// HeaderBytes is the size of the largest header section (default 32 KiB, at most 65,535). A
	// larger request gets 431.
	HeaderBytes int
	// Lines is the largest number of header lines (default and maximum 200). A request with more
	// gets 431.
	Lines int
	// Target is the longest request target in bytes (default 16 KiB). A longer request gets 414.
	// RFC 9112 section 3 recommends allowing at least 8,000.
	Target int
}

const (
	maxHeaderSize = 1<<16 - 1
	maxLines      = 200
	maxNominated  = 32 // header names that Connection may list as hop-by-hop
)

func (l Limits) orDefault() Limits {
	if l.HeaderBytes <= 0 {
		l.HeaderBytes = 32 << 10
	}
	if l.Lines <= 0 {
		l.Lines = maxLines
	}
	if l.Target <= 0 {
		l.Target = 16 << 10
	}
	l.HeaderBytes = min(l.HeaderBytes, maxHeaderSize)
	l.Lines = min(l.Lines, maxLines)
	return l
}

// span is a range of the buffer. 16 bits are enough, because a header section has at most 65,535
// bytes.
type span struct{ from, to uint16 }

func (s span) of(buf []byte) []byte { return buf[s.from:s.to] }

// field locates one header line in the buffer. [start, end) includes the line ending, and value
// excludes surrounding whitespace.
type field struct {
	start, nameEnd, end uint16
	value               span
	id                  headerID
	normalized          bool // the line is rebuilt from its name and value instead of being copied
}

// BodyKind is the framing of a message body (RFC 9112 section 6.3).
type BodyKind uint8

// The four kinds of framing.
const (
	// NoBody means that the message ends after its headers.
	NoBody BodyKind = iota
	// Length means that the body has Content-Length bytes.
	Length
	// ChunkedBody means that the body is chunked; use Chunked to find its end.
	ChunkedBody
	// UntilClose means that the body ends with the connection. Only responses have it.
	UntilClose
)

// headerSection is the part that requests and responses have in common: the header lines and the
// framing of the body. Parsing can stop after any line and resume when more data has arrived.
type headerSection struct {
	// The state of the parser.
	lim      Limits
	response bool // the message is a response
	started  bool // the start line has been parsed
	bareLF   bool // the lines of this response end in LF instead of CRLF
	pos      int  // start of the first line that has not been parsed
	scan     int  // where the search for the next LF continues

	// Positions in the buffer.
	startLine   span // without its line ending
	emptyLineAt int  // start of the empty line after the headers
	bodyAt      int  // size of the complete header section
	fields      [maxLines]field
	count       int // entries of fields that are in use

	// What the start line and the headers say.
	minor     uint8 // minor HTTP version; anything above 1 is stored as 1
	chunked   bool  // Transfer-Encoding: chunked
	close     bool  // Connection: close
	keepAlive bool  // Connection: keep-alive
	upgrade   bool  // Connection: upgrade
	hasDate   bool
	length    int64 // Content-Length, or -1
	nominated int   // other Connection options; each nominates a header as hop-by-hop
	upgradeAt int   // index of the first Upgrade header, or -1
}

// reset assigns the fields one by one in order to avoid clearing the large array.
func (h *headerSection) reset(lim Limits, response bool) {
	h.lim, h.response = lim.orDefault(), response
	h.started, h.bareLF = false, false
	h.pos, h.scan = 0, 0
	h.emptyLineAt, h.bodyAt, h.count = 0, 0, 0
	h.chunked, h.hasDate = false, false
	h.close, h.keepAlive, h.upgrade = false, false, false
	h.length, h.upgradeAt = -1, -1
	h.nominated = 0
}

// nextLine consumes the next line and returns it without its line ending. ok is false if the line
// is incomplete.
//
// Some scripts and devices end every line of a response with a bare LF, which is accepted (RFC 9112
// section 2.2). Mixed line endings are rejected, because the odd one may have been injected through
// a client's input.
func (h *headerSection) nextLine(buf []byte) (s span, ok bool, err *Error) {
	window := buf
	if len(window) > h.lim.HeaderBytes {
		window = window[:h.lim.HeaderBytes]
	}
	i := bytes.IndexByte(window[h.scan:], '\n')
	if i < 0 {
		h.scan = len(window)
		if len(window) == h.lim.HeaderBytes {
			return s, false, faultTooLong.forMessage(h.response)
		}
		return s, false, nil
	}
	next := h.scan + i + 1
	end := next - 1
	if end > h.pos && window[end-1] == '\r' {
		end--
	}
	bare := end == next-1
	if h.response && !h.started {
		h.bareLF = bare
	}
	if bare != h.bareLF {
		return s, false, faultBareLF.forMessage(h.response)
	}
	s = span{from: uint16(h.pos), to: uint16(end)}
	h.pos, h.scan = next, next
	return s, true, nil
}

// parseFields parses header lines up to and including the empty line. done is false if more bytes
// are needed.
func (h *headerSection) parseFields(buf []byte) (done bool, err *Error) {
	for {
		s, ok, err := h.nextLine(buf)
		if !ok || err != nil {
			return false, err
		}
		if s.from == s.to {
			h.emptyLineAt, h.bodyAt = int(s.from), h.pos
			return true, nil
		}
		if h.count >= h.lim.Lines {
			return false, faultTooMany.forMessage(h.response)
		}
		if err := h.parseField(buf, s); err != nil {
			return false, err
		}
	}
}

// parseField parses the header line s and adds it to h.fields.
func (h *headerSection) parseField(buf []byte, s span) *Error {
	line := s.of(buf)
	i := 0
	for i < len(line) && charClass[line[i]]&isToken != 0 {
		i++
	}
	nameLen := i
	if h.response && nameLen > 0 {
		// A proxy must remove whitespace before the colon in a response (RFC 9112 section 5.1). In
		// a request it is an error.
		for i < len(line) && (line[i] == ' ' || line[i] == '\t') {
			i++
		}
	}
	if i == len(line) {
		return faultNoColon.forMessage(h.response)
	}
	if line[i] != ':' || i == 0 {
		if i == 0 && (line[0] == ' ' || line[0] == '\t') {
			return faultFold.forMessage(h.response)
		}
		return faultFieldName.forMessage(h.response)
	}
	from, to := i+1, len(line)
	for from < to && (line[from] == ' ' || line[from] == '\t') {
		from++
	}
	for to > from && (line[to-1] == ' ' || line[to-1] == '\t') {
		to--
	}
	value := line[from:to]
	if !allInClass(value, isValue) {
		return faultFieldValue.forMessage(h.response)
	}
	f := &h.fields[h.count]
	f.start, f.end = s.from, uint16(h.pos)
	f.nameEnd = s.from + uint16(nameLen)
	f.normalized = i > nameLen || h.bareLF
	f.value = span{s.from + uint16(from), s.from + uint16(to)}
	f.id = identify(line[:nameLen])
	h.count++
	if f.id == nameOther {
		return nil
	}
	return h.noteHeader(f.id, value)
}

// noteHeader interprets the header that has just been parsed, if it affects framing or the
// connection.
func (h *headerSection) noteHeader(id headerID, value []byte) *Error {
	switch id {
	case nameContentLength:
		return h.noteLength(value)
	case nameTransferEncoding:
		return h.noteCoding(value)
	case nameConnection:
		return h.noteConnection(value)
	case nameUpgrade:
		if h.upgradeAt < 0 {
			h.upgradeAt = h.count - 1
		}
	case nameDate:
		h.hasDate = true
	case nameLookalike: // Content_Length or Transfer_Encoding, which a backend might take for the real header
		if !h.response {
			return errLookalike
		}
	}
	return nil
}

// noteLength interprets Content-Length. A request may have only one. A response may repeat the same
// value (RFC 9112 section 6.3), because many applications copy the headers of another response, and
// their web server then adds the length again.
func (h *headerSection) noteLength(value []byte) *Error {
	if !h.response {
		n, ok := parseLength(value)
		switch {
		case h.length >= 0:
			return faultTwoLengths.request
		case !ok:
			return faultLength.request
		}
		h.length = n
		return nil
	}
	f, isDuplicate := &h.fields[h.count-1], h.length >= 0
	for more := true; more; {
		var element []byte
		element, value, more = nextToken(value)
		n, ok := parseLength(element)
		switch {
		case !ok:
			return faultLength.response
		case h.length >= 0 && n != h.length:
			return faultTwoLengths.response
		case h.length < 0 && more: // a list such as "5, 5": forward only its first element
			f.value.to, f.normalized = f.value.from+uint16(len(element)), true
		}
		h.length = n
	}
	if isDuplicate {
		f.id = nameRedundant
	}
	return nil
}

// noteCoding interprets Transfer-Encoding. It accepts only a single "chunked", because
// implementations disagree about every other list of codings.
func (h *headerSection) noteCoding(value []byte) *Error {
	if h.response && h.chunked && foldEqual(value, "chunked") { // some frameworks and their web servers both add it
		h.fields[h.count-1].id = nameRedundant
		return nil
	}
	if h.chunked || !allInClass(value, isToken) || !foldEqual(value, "chunked") {
		if !h.response && !h.chunked && endsInChunked(value) {
			return errCoding
		}
		return faultCoding.forMessage(h.response)
	}
	h.chunked = true
	return nil
}

// endsInChunked reports whether value is a valid list of codings that ends in chunked, such as
// "gzip, chunked". Such a request gets 501 (RFC 9112 section 6.1). With any other list the end of
// the body is unknown, and the request gets 400 (section 6.3).
func endsInChunked(value []byte) bool {
	var chunked, other int
	for more := true; more; {
		var token []byte
		token, value, more = nextToken(value)
		switch {
		case len(token) == 0 || !allInClass(token, isToken):
			return false
		case foldEqual(token, "chunked"):
			chunked++
			if more {
				return false
			}
		default:
			other++
		}
	}
	return chunked == 1 && other > 0
}

func (h *headerSection) noteConnection(value []byte) *Error {
	for more := true; more; {
		var token []byte
		token, value, more = nextToken(value)
		switch {
		case len(token) == 0 || !allInClass(token, isToken):
		case foldEqual(token, "close"):
			h.close = true
		case foldEqual(token, "keep-alive"):
			h.keepAlive = true
		case foldEqual(token, "upgrade"):
			h.upgrade = true
		default:
			// The limit bounds the cost of forwarding, which compares each option with each header.
			h.nominated++
			if h.nominated > maxNominated {
				return faultNominated.forMessage(h.response)
			}
		}
	}
	return nil
}

// nominates reports whether a Connection option marks the header f as hop-by-hop.
func (h *headerSection) nominates(buf []byte, f *field) bool {
	if h.nominated == 0 || !f.id.canBeNominated() {
		return false
	}
	want := buf[f.start:f.nameEnd]
	for i := range h.fields[:h.count] {
		c := &h.fields[i]
		if c.id != nameConnection {
			continue
		}
		list := c.value.of(buf)
		for more := true; more; {
			var token []byte
			token, list, more = nextToken(list)
			if bytes.EqualFold(token, want) {
				return true
			}
		}
	}
	return false
}

// value returns the value of the first header with the given ID.
func (h *headerSection) value(buf []byte, id headerID) ([]byte, bool) {
	for i := range h.fields[:h.count] {
		if h.fields[i].id == id {
			return h.fields[i].value.of(buf), true
		}
	}
	return nil, false
}

// parseLength parses 1*DIGIT (RFC 9110 section 8.6). It accepts up to 18 digits, which cannot
// overflow.
func parseLength(b []byte) (int64, bool) {
	if len(b) == 0 || len(b) > 18 {
		return 0, false
	}
	var n int64
	for _, c := range b {
		if charClass[c]&isDigit == 0 {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	return n, true
}
