package fastcgi

import (
	"bytes"
	"encoding/binary"
	"errors"
)

// recordType is the type of a FastCGI record.
type recordType uint8

// The record types that a web server and a responder exchange (FastCGI specification, section 8).
const (
	beginRequest recordType = 1
	endRequest   recordType = 3
	params       recordType = 4
	stdin        recordType = 5
	stdout       recordType = 6
	stderr       recordType = 7
)

const (
	version    = 1
	headerSize = 8
	// maxContent is the largest content of one record.
	maxContent = 1<<16 - 1
	// requestID is the ID of the only request on a connection.
	requestID = 1
)

// Offsets in a record header, which begins with the version.
const (
	typeAt          = 1
	requestIDAt     = 2
	contentLengthAt = 4
	paddingLengthAt = 6
)

var errProtocol = errors.New("this is not FastCGI")

// recordParser parses a stream of records that arrives in pieces. The zero value is ready to use.
type recordParser struct {
	header      [headerSize]byte
	headerLen   int // bytes of header that have arrived
	contentLeft int
	paddingLeft int
}

// Next parses p up to and including the first piece of record content. It returns the number of
// bytes consumed, and the content as a subslice of p. last is true at the end of a record's
// content, even if the record is empty. Next consumes at least one byte of a non-empty p unless it
// returns an error.
func (r *recordParser) Next(p []byte) (n int, k recordType, data []byte, last bool, err error) {
	// Skip the padding of the previous record.
	if r.headerLen == headerSize && r.contentLeft == 0 {
		n = min(len(p), r.paddingLeft)
		r.paddingLeft -= n
		if r.paddingLeft > 0 || (n == len(p) && n > 0) {
			if r.paddingLeft == 0 {
				r.headerLen = 0
			}
			return n, 0, nil, false, nil
		}
		r.headerLen = 0
	}
	// Collect the header of the next record.
	if r.headerLen < headerSize {
		m := copy(r.header[r.headerLen:], p[n:])
		n, r.headerLen = n+m, r.headerLen+m
		if r.headerLen > 0 && r.header[0] != version {
			return n, 0, nil, false, errProtocol
		}
		if r.headerLen < headerSize {
			return n, 0, nil, false, nil
		}
		r.contentLeft = int(binary.BigEndian.Uint16(r.header[contentLengthAt:]))
		r.paddingLeft = int(r.header[paddingLengthAt])
		if r.contentLeft == 0 {
			return n, r.currentType(), nil, true, nil
		}
	}
	m := min(len(p)-n, r.contentLeft)
	r.contentLeft -= m
	if m == 0 {
		return n, 0, nil, false, nil
	}
	return n + m, r.currentType(), p[n : n+m], r.contentLeft == 0, nil
}

// currentType returns the type of the current record. It returns 0 for a management record, and for
// a record of another request.
func (r *recordParser) currentType() recordType {
	if binary.BigEndian.Uint16(r.header[requestIDAt:]) != requestID {
		return 0
	}
	return recordType(r.header[typeAt])
}

// appendRecord appends as many records of the type k as content needs. Empty content produces one
// empty record, which ends a stream.
func appendRecord(dst []byte, k recordType, content []byte) []byte {
	for {
		part := content[:min(len(content), maxContent)]
		// The header: version, type, request ID (2 bytes), content length (2 bytes), padding length, reserved.
		dst = append(dst, version, byte(k), 0, requestID, byte(len(part)>>8), byte(len(part)), 0, 0)
		dst = append(dst, part...)
		content = content[len(part):]
		if len(content) == 0 {
			return dst
		}
	}
}

// openRecord appends room for the header of a record whose content is appended next.
func openRecord(dst []byte) []byte { return append(dst, make([]byte, headerSize)...) }

// closeRecord fills in the header of the record that was opened at the offset at. If the content is
// too long, it splits the record.
func closeRecord(dst []byte, at int, k recordType) []byte {
	content := dst[at+headerSize:]
	if len(content) > maxContent {
		return appendRecord(dst[:at], k, bytes.Clone(content))
	}
	appendRecord(dst[:at], k, content[:0]) // writes the header in place
	binary.BigEndian.PutUint16(dst[at+contentLengthAt:], uint16(len(content)))
	return dst
}

// appendParam appends a name-value pair in the encoding of FastCGI.
func appendParam[T string | []byte](dst []byte, name string, value T) []byte {
	return append(append(appendSizes(dst, len(name), len(value)), name...), value...)
}

// appendSizes appends the lengths that precede a name and its value. A length takes one byte, or
// four if it is 128 or more. The top bit marks the long form.
func appendSizes(dst []byte, sizes ...int) []byte {
	for _, n := range sizes {
		if n < 1<<7 {
			dst = append(dst, byte(n))
		} else {
			dst = append(dst, byte(n>>24)|1<<7, byte(n>>16), byte(n>>8), byte(n))
		}
	}
	return dst
}
