package http3

import (
	"errors"
	"io"

	"github.com/quic-go/qpack"
	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/quicvarint"
	"golang.org/x/net/http2/hpack"
)

// headerField is a header, a trailer or a pseudo-header, in the form that package httpconv takes.
type headerField = hpack.HeaderField

// Types of frames, of unidirectional streams and of settings (RFC 9114 sections 7.2 and 6.2, RFC
// 9204, RFC 9220).
const (
	h3Data     = 0x0
	h3Headers  = 0x1
	h3Settings = 0x4
	h3GoAway   = 0x7

	h3Control = 0x0
	h3Push    = 0x1
	h3Encoder = 0x2
	h3Decoder = 0x3

	h3SetFieldSection = 0x6
	h3SetConnect      = 0x8
)

// Error codes (RFC 9114 section 8.1, RFC 9204 section 6).
const (
	h3NoError           = 0x100
	h3InternalError     = 0x102
	h3StreamCreation    = 0x103
	h3ClosedCritical    = 0x104
	h3FrameUnexpected   = 0x105
	h3FrameError        = 0x106
	h3ExcessiveLoad     = 0x107
	h3MissingSettings   = 0x10a
	h3RequestRejected   = 0x10b
	h3RequestCanceled   = 0x10c
	h3RequestIncomplete = 0x10d
	h3MessageError      = 0x10e
	h3Decompression     = 0x200
)

// h3Error is a fault of the client. It ends the connection if fatal is set, else the stream.
type h3Error struct {
	code  uint64
	fatal bool
}

func (h3Error) Error() string { return "http/3 protocol error" }

// h3MaxHead is the largest HEADERS frame: no field is longer when compressed, except by the two
// bytes of its name's and value's sizes.
const h3MaxHead = 64 << 10

// parseH3Frame returns the type and size of the frame that p begins with; n is the size of that head, 0
// if it is incomplete.
func parseH3Frame(p []byte) (kind, size uint64, n int) {
	kind, a, err := quicvarint.Parse(p)
	if err != nil {
		return 0, 0, 0
	}
	size, b, err := quicvarint.Parse(p[a:])
	if err != nil {
		return 0, 0, 0
	}
	return kind, size, a + b
}

// forbiddenOnRequest reports whether a frame must not come on a request's stream: those of the control
// stream, of push and of HTTP/2. Unknown ones are ignored.
func forbiddenOnRequest(kind uint64) bool {
	return kind >= 2 && kind <= 9 || kind == 0xd
}

// decodeH3Fields decodes a HEADERS frame. Like in HTTP/2, fields that are too large together are left
// out, and tooLong is set.
func decodeH3Fields(p []byte) (fields []headerField, tooLong bool, err error) {
	next := qpack.NewDecoder().Decode(p)
	size := 0
	for {
		f, err := next()
		if errors.Is(err, io.EOF) {
			return fields, tooLong, nil
		}
		if err != nil {
			return nil, false, h3Error{h3Decompression, true}
		}
		one := headerField{Name: f.Name, Value: f.Value}
		if size += int(one.Size()); size > maxList {
			tooLong = true
			continue
		}
		fields = append(fields, one)
	}
}

// appendH3Frame appends the head of a frame.
func appendH3Frame(dst []byte, kind uint64, size int) []byte {
	return quicvarint.Append(quicvarint.Append(dst, kind), uint64(size))
}

// h3Fields builds a HEADERS frame.
type h3Fields struct {
	block []byte
	enc   *qpack.Encoder
}

// Write implements io.Writer for the encoder.
func (h *h3Fields) Write(p []byte) (int, error) {
	h.block = append(h.block, p...)
	return len(p), nil
}

func (h *h3Fields) add(name, value string) {
	if h.enc == nil {
		h.enc = qpack.NewEncoder(h)
	}
	_ = h.enc.WriteField(qpack.HeaderField{Name: name, Value: value}) // Write never fails
}

// appendTo appends the frame to dst.
func (h *h3Fields) appendTo(dst []byte) []byte {
	return append(appendH3Frame(dst, h3Headers, len(h.block)), h.block...)
}

// h3StreamCode converts an error code for a stream.
func h3StreamCode(code uint64) quic.StreamErrorCode { return quic.StreamErrorCode(code) }
