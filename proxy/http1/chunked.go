package http1

// Chunked scans a chunked body (RFC 9112 section 7.1) that arrives in pieces. It validates sizes,
// extensions, line endings and trailers, without copying or changing anything. The zero value scans
// a request body.
//
// Errors come from the "fault" variables, each of which holds one error for a request (400) and one
// for a response (502).
type Chunked struct {
	state      chunkState
	isResponse bool
	digits     uint8 // hex digits of the current chunk size
	left       int64 // data bytes that remain of the current chunk
	size       int64 // data bytes so far
	lineSize   int   // bytes of the current extension, or of the trailer section
	colon      bool  // the colon of the current trailer has been seen
	extState   extensionState
	nameLen    int                            // length of the current trailer's name
	nameBuf    [len("transfer-encoding")]byte // the beginning of that name; enough to identify it
}

// chunkState says what the scanner expects next.
type chunkState uint8

const (
	chunkSize    chunkState = iota // a digit of the chunk size, or what follows the size
	chunkExt                       // more of the chunk extensions
	chunkSizeLF                    // the LF that ends the size line
	chunkData                      // chunk data
	chunkDataCR                    // the CR after the data
	chunkDataLF                    // the LF after the data
	trailerStart                   // a trailer, or the final empty line
	trailerLine                    // more of a trailer
	trailerLF                      // the LF that ends a trailer
	trailerEndLF                   // the LF of the final empty line
	chunkDone                      // nothing; the body is complete
)

const (
	maxChunkLine = 4 << 10  // extensions of one chunk
	maxTrailer   = 16 << 10 // the entire trailer section
)

// Reset prepares c for the next body. If response is true, errors have the status 502.
func (c *Chunked) Reset(response bool) { *c = Chunked{isResponse: response} }

// Done reports whether the complete body, including its trailers, has been scanned.
func (c *Chunked) Done() bool { return c.state == chunkDone }

// Size returns the number of data bytes that have been scanned.
func (c *Chunked) Size() int64 { return c.size }

// Scan scans p and returns how many of its bytes belong to the body. That is all of p, unless the
// body ends within it. If there is an error, the first n bytes are valid.
func (c *Chunked) Scan(p []byte) (n int, done bool, err *Error) {
	for n < len(p) && c.state != chunkDone {
		m, _, err := c.Next(p[n:])
		n += m
		if err != nil {
			return n, false, err
		}
	}
	return n, c.state == chunkDone, nil
}

// Next scans p up to and including the first piece of chunk data. It returns the number of bytes
// consumed, and the data as a subslice of p. It consumes at least one byte of a non-empty p, unless
// the body is complete or invalid.
func (c *Chunked) Next(p []byte) (n int, data []byte, err *Error) {
	for n < len(p) {
		if c.state == chunkData {
			m := int64(len(p) - n)
			if m > c.left {
				m = c.left
			}
			data = p[n : n+int(m)]
			c.size += m
			c.left -= m
			if c.left == 0 {
				c.state = chunkDataCR
			}
			return n + int(m), data, nil
		}
		if c.state == chunkDone {
			return n, nil, nil
		}
		if err := c.step(p[n]); err != nil {
			return n, nil, err
		}
		n++
	}
	return n, nil, nil
}

// Unread pushes back the last n bytes of the data that Next has just returned. The caller must pass
// them to Next again.
func (c *Chunked) Unread(n int) {
	if n > 0 {
		c.left += int64(n)
		c.size -= int64(n)
		c.state = chunkData
	}
}

// step scans one byte that is not chunk data.
func (c *Chunked) step(b byte) *Error {
	switch c.state {
	case chunkSize:
		return c.scanSize(b)
	case chunkExt:
		return c.scanExtension(b)
	case chunkSizeLF:
		if b != '\n' {
			return faultChunkSize.forMessage(c.isResponse)
		}
		c.digits, c.lineSize = 0, 0
		c.state = chunkData
		if c.left == 0 { // the last chunk
			c.state = trailerStart
		}
	case chunkDataCR:
		if b != '\r' {
			return faultChunkEnd.forMessage(c.isResponse)
		}
		c.state = chunkDataLF
	case chunkDataLF:
		if b != '\n' {
			return faultChunkEnd.forMessage(c.isResponse)
		}
		c.state = chunkSize
	default:
		return c.scanTrailers(b)
	}
	return nil
}

func (c *Chunked) scanSize(b byte) *Error {
	switch {
	case charClass[b]&isHex != 0:
		if c.digits == 15 { // 15 digits are 60 bits, which cannot overflow
			return faultChunkSize.forMessage(c.isResponse)
		}
		c.digits++
		c.left = c.left<<4 | int64(hexValue(b))
	case c.digits == 0:
		return faultChunkSize.forMessage(c.isResponse)
	case b == '\r':
		c.state = chunkSizeLF
	case b == ';', b == ' ', b == '\t':
		// Whitespace is allowed only before a semicolon. scanExtension rejects a size that is
		// followed by whitespace alone.
		c.state, c.extState = chunkExt, extBefore
		c.lineSize = 1
		if b == ';' {
			c.extState = extNameStart
		}
	default:
		return faultChunkSize.forMessage(c.isResponse)
	}
	return nil
}

// extensionState is the scanner's position in the grammar of chunk extensions, in which BWS is
// optional whitespace:
//
//	*( BWS ";" BWS name [ BWS "=" BWS value ] )
type extensionState uint8

const (
	extBefore     extensionState = iota // in whitespace that a semicolon must follow
	extNameStart                        // after a semicolon
	extName                             // in a name
	extAfterName                        // in whitespace after a name
	extValueStart                       // after an equals sign
	extToken                            // in an unquoted value
	extQuoted                           // in a quoted value
	extEscaped                          // after a backslash in a quoted value
	extAfterValue                       // after a value
)

func (c *Chunked) scanExtension(b byte) *Error {
	c.lineSize++
	if c.lineSize > maxChunkLine || !c.extByte(b) {
		return faultChunkExt.forMessage(c.isResponse)
	}
	return nil
}

// extByte scans one byte of the extensions and reports whether it is valid. Their meaning is
// ignored.
func (c *Chunked) extByte(b byte) bool {
	white, token := b == ' ' || b == '\t', charClass[b]&isToken != 0
	switch c.extState {
	case extQuoted:
		switch b {
		case '"':
			c.extState = extAfterValue
		case '\\':
			c.extState = extEscaped
		}
		return charClass[b]&isValue != 0
	case extEscaped:
		c.extState = extQuoted
		return charClass[b]&isValue != 0
	case extNameStart:
		if token {
			c.extState = extName
		}
		return token || white
	case extValueStart:
		switch {
		case token:
			c.extState = extToken
		case b == '"':
			c.extState = extQuoted
		}
		return token || white || b == '"'
	}
	switch {
	case b == ';':
		c.extState = extNameStart
	case b == '\r' && c.extState != extBefore:
		c.state = chunkSizeLF
	case white:
		switch c.extState {
		case extName:
			c.extState = extAfterName
		case extToken:
			c.extState = extAfterValue
		}
	case b == '=' && (c.extState == extName || c.extState == extAfterName):
		c.extState = extValueStart
	default:
		return token && (c.extState == extName || c.extState == extToken)
	}
	return true
}

func (c *Chunked) scanTrailers(b byte) *Error {
	c.lineSize++
	if c.lineSize > maxTrailer {
		return faultTrailer.forMessage(c.isResponse)
	}
	switch c.state {
	case trailerStart:
		if b == '\r' {
			c.state = trailerEndLF
			return nil
		}
		c.state = trailerLine
		c.colon, c.nameLen = false, 0
		return c.trailerByte(b)
	case trailerLine:
		if b == '\r' && c.colon {
			c.state = trailerLF
			return nil
		}
		return c.trailerByte(b)
	}
	if b != '\n' {
		return faultTrailer.forMessage(c.isResponse)
	}
	if c.state == trailerEndLF {
		c.state = chunkDone
	} else {
		c.state = trailerStart
	}
	return nil
}

// trailerByte validates one byte of a trailer by the rules for headers. It also rejects trailers
// with forbidden names.
func (c *Chunked) trailerByte(b byte) *Error {
	switch {
	case c.colon:
		if charClass[b]&isValue == 0 {
			return faultTrailer.forMessage(c.isResponse)
		}
	case b == ':' && c.nameLen > 0:
		c.colon = true
		if c.trailerForbidden() {
			return faultTrailer.forMessage(c.isResponse)
		}
	case charClass[b]&isToken == 0:
		return faultTrailer.forMessage(c.isResponse)
	default:
		if c.nameLen < len(c.nameBuf) {
			c.nameBuf[c.nameLen] = b
		}
		c.nameLen++
	}
	return nil
}

// trailerForbidden reports whether the current trailer affects framing or routing, is hop-by-hop,
// or identifies the client (RFC 9110 section 6.5.1). Some backends merge trailers into the headers,
// so such a trailer would bypass the proxy's handling of the header with the same name.
func (c *Chunked) trailerForbidden() bool {
	id := identify(c.nameBuf[:min(c.nameLen, len(c.nameBuf))])
	switch id {
	case nameForwarded, nameForwardedFor, nameForwardedHost, nameForwardedProto:
		return !c.isResponse // this includes X-Forwarded-* names that are longer than nameBuf
	}
	if c.nameLen > len(c.nameBuf) {
		return false
	}
	switch id {
	case nameContentLength, nameTransferEncoding, nameHost:
		return true
	case nameIdempotencyKey, nameExpect:
		return !c.isResponse
	}
	return id.isHopByHop()
}

// hexValue returns the value of the hex digit b. Setting the bit 0x20 makes a letter lower case.
func hexValue(b byte) byte {
	if b <= '9' {
		return b - '0'
	}
	return b | 0x20 - 'a' + 10
}
