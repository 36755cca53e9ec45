package http1

import "bytes"

// IsToken reports whether s is a token (RFC 9110 section 5.6.2).
func IsToken[T string | []byte](s T) bool { return len(s) > 0 && every(s, isToken) }

// IsValue reports whether s is a valid header value (RFC 9110 section 5.5).
func IsValue[T string | []byte](s T) bool { return every(s, isValue) }

// IsURI reports whether s is not empty and consists of visible ASCII other than #, ", <, > and
// backslash.
func IsURI[T string | []byte](s T) bool { return len(s) > 0 && every(s, isURI) }

// IsTarget reports whether s is not empty and all of its bytes are allowed in a request target. A
// backslash is allowed only in the query.
func IsTarget[T string | []byte](s T) bool {
	query := false // a question mark precedes the current byte
	for i := range len(s) {
		if charClass[s[i]]&isTarget != 0 {
			continue
		}
		for j := 0; j < i && !query; j++ {
			query = s[j] == '?'
		}
		if s[i] != '\\' || !query {
			return false
		}
	}
	return len(s) > 0
}

// every reports whether every byte of s is in the character class c.
func every[T string | []byte](s T, c uint8) bool {
	for i := range len(s) {
		if charClass[s[i]]&c == 0 {
			return false
		}
	}
	return true
}

// Each calls fn with the name and the value of each header, in order, until fn returns false. buf
// is the buffer from which the message was parsed.
func (h *headerSection) Each(buf []byte, fn func(name, value []byte) bool) {
	for i := range h.fields[:h.count] {
		f := &h.fields[i]
		if !fn(buf[f.start:f.nameEnd], f.value.of(buf)) {
			return
		}
	}
}

// Path returns the path and query of the request target. An empty result stands for "/".
func (r *Request) Path(buf []byte) []byte { return r.path.of(buf) }

// InTrailer reports whether the next byte belongs to the trailer section.
func (c *Chunked) InTrailer() bool { return c.state >= trailerStart && c.state < chunkDone }

// BetweenChunks reports whether the next byte starts a chunk size.
func (c *Chunked) BetweenChunks() bool { return c.state == chunkSize && c.digits == 0 }

// AppendTrailers appends the part of p that belongs to the trailer section, including the final
// empty line. p must contain no chunk data, and c must be a copy of the scanner from before Next
// scanned p.
func (c Chunked) AppendTrailers(dst, p []byte) []byte {
	for len(p) > 0 {
		line := p
		if i := bytes.IndexByte(p, '\n'); i >= 0 {
			line = p[:i+1]
		}
		if c.InTrailer() {
			dst = append(dst, line...)
		}
		_, _, _ = c.Next(line) // cannot fail: p has been scanned before
		p = p[len(line):]
	}
	return dst
}

// Value returns the value of the first header with the given name, or nil. The name must be in
// lower case.
func (h *headerSection) Value(buf []byte, name string) []byte {
	for i := range h.fields[:h.count] {
		f := &h.fields[i]
		if f.hasName(buf, name) {
			return f.value.of(buf)
		}
	}
	return nil
}

// IsStream reports whether the message has a content type whose sender may be silent for a long
// time: server-sent events, gRPC or multipart/x-mixed-replace.
func (h *headerSection) IsStream(buf []byte) bool {
	v := h.Value(buf, "content-type")
	for _, t := range [...]string{"text/event-stream", "application/grpc", "multipart/x-mixed-replace"} {
		if len(v) >= len(t) && bytes.EqualFold(v[:len(t)], []byte(t)) {
			return true
		}
	}
	return false
}
