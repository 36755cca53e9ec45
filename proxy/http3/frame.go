package http3

import (
	"errors"
	"io"

	"pingd/proxy/httpconv"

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
	frameData        = 0x0
	frameHeaders     = 0x1
	frameCancelPush  = 0x3
	frameSettings    = 0x4
	framePushPromise = 0x5
	frameGoAway      = 0x7
	frameMaxPushID   = 0xd

	streamTypeControl = 0x0
	streamTypePush    = 0x1
	streamTypeEncoder = 0x2
	streamTypeDecoder = 0x3

	settingMaxFieldSection = 0x6
	settingEnableConnect   = 0x8
)

// Error codes (RFC 9114 section 8.1, RFC 9204 section 6).
const (
	codeNoError              = 0x100
	codeInternalError        = 0x102
	codeStreamCreation       = 0x103
	codeClosedCriticalStream = 0x104
	codeFrameUnexpected      = 0x105
	codeFrameError           = 0x106
	codeExcessiveLoad        = 0x107
	codeMissingSettings      = 0x10a
	codeRequestRejected      = 0x10b
	codeRequestCanceled      = 0x10c
	codeRequestIncomplete    = 0x10d
	codeMessageError         = 0x10e
	codeDecompressionFailed  = 0x200
)

// protocolError is a violation of the protocol by the client. It ends the connection if fatal is
// true, and only the stream otherwise.
type protocolError struct {
	code  uint64
	fatal bool
}

func (protocolError) Error() string { return "http/3 protocol error" }

// maxHeadersFrame is the size of the largest HEADERS frame. Every header list within
// httpconv.MaxHeaderList fits, because encoding adds only a few bytes to each header.
const maxHeadersFrame = 64 << 10

// parseFrameHeader returns the type and the payload size of the frame at the start of p. Both are
// variable-length integers of QUIC. n is the size of the frame header, or 0 if the header is
// incomplete.
func parseFrameHeader(p []byte) (kind, size uint64, n int) {
	kind, kindLen, err := quicvarint.Parse(p)
	if err != nil {
		return 0, 0, 0
	}
	size, sizeLen, err := quicvarint.Parse(p[kindLen:])
	if err != nil {
		return 0, 0, 0
	}
	return kind, size, kindLen + sizeLen
}

// isReservedHTTP2Frame reports whether kind is an HTTP/2 frame type that HTTP/3 forbids: PRIORITY,
// PING, WINDOW_UPDATE or CONTINUATION (RFC 9114 section 7.2.8).
func isReservedHTTP2Frame(kind uint64) bool {
	return kind == 0x2 || kind == 0x6 || kind == 0x8 || kind == 0x9
}

// forbiddenOnRequest reports whether a client must not send this type of frame on a request
// stream. Unknown types are allowed, and are ignored.
func forbiddenOnRequest(kind uint64) bool {
	switch kind {
	case frameCancelPush, frameSettings, framePushPromise, frameGoAway, frameMaxPushID:
		return true
	}
	return isReservedHTTP2Frame(kind)
}

// forbiddenOnControl reports whether a client must not send this type of frame on its control
// stream.
func forbiddenOnControl(kind uint64) bool {
	return kind == frameData || kind == frameHeaders || kind == framePushPromise || isReservedHTTP2Frame(kind)
}

// decodeHeaders decodes the payload of a HEADERS frame. If the list exceeds httpconv.MaxHeaderList,
// the remaining headers are omitted and tooLong is true.
func decodeHeaders(p []byte) (fields []headerField, tooLong bool, err error) {
	next := qpack.NewDecoder().Decode(p)
	size := 0
	for {
		f, err := next()
		if errors.Is(err, io.EOF) {
			return fields, tooLong, nil
		}
		if err != nil {
			return nil, false, protocolError{code: codeDecompressionFailed, fatal: true}
		}
		field := headerField{Name: f.Name, Value: f.Value}
		size += int(field.Size())
		if size > httpconv.MaxHeaderList {
			tooLong = true
			continue
		}
		fields = append(fields, field)
	}
}

// appendFrameHeader appends the type and the payload size of a frame.
func appendFrameHeader(dst []byte, kind uint64, size int) []byte {
	return quicvarint.Append(quicvarint.Append(dst, kind), uint64(size))
}

// headersBuilder builds a HEADERS frame.
type headersBuilder struct {
	block []byte
	enc   *qpack.Encoder
}

// Write implements io.Writer for the encoder.
func (h *headersBuilder) Write(p []byte) (int, error) {
	h.block = append(h.block, p...)
	return len(p), nil
}

func (h *headersBuilder) add(name, value string) {
	if h.enc == nil {
		h.enc = qpack.NewEncoder(h)
	}
	_ = h.enc.WriteField(qpack.HeaderField{Name: name, Value: value}) // Write never fails
}

// appendTo appends the frame to dst.
func (h *headersBuilder) appendTo(dst []byte) []byte {
	return append(appendFrameHeader(dst, frameHeaders, len(h.block)), h.block...)
}

// streamErrorCode converts an error code to the type that quic-go uses for streams.
func streamErrorCode(code uint64) quic.StreamErrorCode { return quic.StreamErrorCode(code) }
