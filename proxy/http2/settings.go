package http2

import "encoding/binary"

// settings holds the parameters that one side announces (RFC 9113 section 6.5.2).
type settings struct {
	// TableSize limits the HPACK table of the other side's encoder.
	TableSize uint32
	// NoPush disables server push.
	NoPush bool
	// Streams is the number of concurrent streams that the other side may open.
	Streams uint32
	// Window is the initial window of a stream.
	Window uint32
	// Frame is the largest payload of a frame.
	Frame uint32
	// HeaderList is the size of the largest header list (advisory).
	HeaderList uint32
	// Connect allows extended CONNECT, which carries WebSockets (RFC 8441).
	Connect bool
}

// defaultSettings returns the settings that apply until a SETTINGS frame arrives.
func defaultSettings() settings {
	return settings{TableSize: 4096, Streams: 1<<32 - 1, Window: 1<<16 - 1, Frame: maxFrame, HeaderList: 1<<32 - 1}
}

// The identifiers of the settings. In a SETTINGS payload, each setting is a 2-byte identifier
// followed by a 4-byte value.
const (
	setTableSize  = 0x1
	setPush       = 0x2
	setStreams    = 0x3
	setWindow     = 0x4
	setFrame      = 0x5
	setHeaderList = 0x6
	setConnect    = 0x8
)

// apply applies a SETTINGS payload (sections 6.5.2 and 6.5.3).
func (s *settings) apply(p []byte) error {
	for ; len(p) >= settingLen; p = p[settingLen:] {
		id, v := binary.BigEndian.Uint16(p), binary.BigEndian.Uint32(p[2:])
		switch id {
		case setTableSize:
			s.TableSize = v
		case setPush:
			if v > 1 {
				return connError(codeProtocol, "SETTINGS_ENABLE_PUSH is neither 0 nor 1")
			}
			s.NoPush = v == 0
		case setStreams:
			s.Streams = v
		case setWindow:
			if v > maxWindow {
				return connError(codeFlowControl, "SETTINGS_INITIAL_WINDOW_SIZE is above 2^31-1")
			}
			s.Window = v
		case setFrame:
			if v < maxFrame || v > 1<<24-1 {
				return connError(codeProtocol, "SETTINGS_MAX_FRAME_SIZE is not from 2^14 to 2^24-1")
			}
			s.Frame = v
		case setHeaderList:
			s.HeaderList = v
		case setConnect:
			if v > 1 || (s.Connect && v == 0) {
				return connError(codeProtocol, "SETTINGS_ENABLE_CONNECT_PROTOCOL is not 1")
			}
			s.Connect = v == 1
		}
	}
	return nil
}

// append appends a SETTINGS frame with the values that differ from the defaults.
func (s *settings) append(b []byte) []byte {
	start := len(b)
	b = frameHeader{kind: frameSettings}.append(b)
	put := func(id uint16, v, standard uint32) {
		if v != standard {
			b = binary.BigEndian.AppendUint16(b, id)
			b = binary.BigEndian.AppendUint32(b, v)
		}
	}
	bit := func(set bool) uint32 {
		if set {
			return 1
		}
		return 0
	}
	defaults := defaultSettings()
	put(setTableSize, s.TableSize, defaults.TableSize)
	put(setPush, bit(!s.NoPush), 1)
	put(setStreams, s.Streams, defaults.Streams)
	put(setWindow, s.Window, defaults.Window)
	put(setHeaderList, s.HeaderList, defaults.HeaderList)
	put(setConnect, bit(s.Connect), 0)
	// Now that the payload size is known, store it in the first 3 bytes of the frame header.
	n := len(b) - start - frameHeaderLen
	b[start], b[start+1], b[start+2] = byte(n>>16), byte(n>>8), byte(n)
	return b
}
