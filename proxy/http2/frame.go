package http2

import "encoding/binary"

// frameType is a frame type (RFC 9113 section 6).
type frameType uint8

const (
	frameData frameType = iota
	frameHeaders
	framePriority
	frameReset
	frameSettings
	framePush
	framePing
	frameGoAway
	frameWindowUpdate
	frameContinuation
)

// Flags. Their meaning depends on the frame type.
const (
	flagEndStream  = 0x1 // DATA, HEADERS
	flagAck        = 0x1 // SETTINGS, PING
	flagEndHeaders = 0x4
	flagPadded     = 0x8
	flagPriority   = 0x20
)

const (
	frameHeaderLen = 9
	maxFrame       = 16 << 10 // the largest payload that is accepted; the smallest limit that the RFC allows
	maxWindow      = 1<<31 - 1
	maxStreamID    = 1<<31 - 1
)

// frameHeader is a frame header (section 4.1). On the wire it has 3 bytes of payload size, 1 byte
// of type, 1 byte of flags and 4 bytes of stream ID, all big-endian.
type frameHeader struct {
	size   int
	kind   frameType
	flags  uint8
	stream uint32
}

func (h frameHeader) has(flag uint8) bool { return h.flags&flag != 0 }

func parseFrameHeader(b []byte) frameHeader {
	return frameHeader{
		size: int(b[0])<<16 | int(b[1])<<8 | int(b[2]), kind: frameType(b[3]), flags: b[4],
		stream: binary.BigEndian.Uint32(b[5:]) & maxStreamID, // without the reserved bit
	}
}

func (h frameHeader) append(b []byte) []byte {
	b = append(b, byte(h.size>>16), byte(h.size>>8), byte(h.size), byte(h.kind), h.flags)
	return binary.BigEndian.AppendUint32(b, h.stream)
}

// unpad removes the padding of a DATA or HEADERS payload (section 6.1).
func (h frameHeader) unpad(p []byte) ([]byte, error) {
	if !h.has(flagPadded) {
		return p, nil
	}
	if len(p) == 0 {
		return nil, connError(codeFrameSize, "padding without a length")
	}
	pad := int(p[0])
	p = p[1:]
	if pad > len(p) {
		return nil, connError(codeProtocol, "more padding than payload")
	}
	return p[:len(p)-pad], nil
}

// appendUint32Frame appends a frame whose payload is one 32-bit value: RST_STREAM or WINDOW_UPDATE.
func appendUint32Frame(b []byte, k frameType, stream, value uint32) []byte {
	b = frameHeader{size: 4, kind: k, stream: stream}.append(b)
	return binary.BigEndian.AppendUint32(b, value)
}

func appendPing(b []byte, ack bool, data [8]byte) []byte {
	h := frameHeader{size: 8, kind: framePing}
	if ack {
		h.flags = flagAck
	}
	return append(h.append(b), data[:]...)
}

// appendGoAway appends a GOAWAY frame. Its payload has 4 bytes for the last stream that will be
// processed, 4 bytes for the error code, and the text why.
func appendGoAway(b []byte, last uint32, code errorCode, why string) []byte {
	b = frameHeader{size: 8 + len(why), kind: frameGoAway}.append(b)
	b = binary.BigEndian.AppendUint32(b, last)
	b = binary.BigEndian.AppendUint32(b, uint32(code))
	return append(b, why...)
}
