package http2

import (
	"encoding/binary"

	"pingd/proxy/httpconv"
)

func (m *machine) headers(h header, p []byte) error {
	if h.stream == 0 {
		return connError(codeProtocol, "HEADERS on stream 0")
	}
	p, err := h.unpad(p)
	if err != nil {
		return err
	}
	b := &m.block
	b.stream, b.open, b.end, b.self = h.stream, true, h.has(flagEndStream), false
	b.bytes, b.pending = b.bytes[:0], false
	if h.has(flagPriority) {
		if len(p) < 5 {
			return connError(codeFrameSize, "HEADERS without the priority that its flag announces")
		}
		b.self = binary.BigEndian.Uint32(p)&maxStream == h.stream
		p = p[5:]
	}
	return m.fragment(h, p)
}

func (m *machine) continuation(h header, p []byte) error {
	if !m.block.open {
		return connError(codeProtocol, "CONTINUATION without HEADERS")
	}
	return m.fragment(h, p)
}

// fragment processes a part of a header block.
func (m *machine) fragment(h header, p []byte) error {
	b := &m.block
	if !h.has(flagEndHeaders) || b.pending {
		if len(b.bytes)+len(p) > maxBlock {
			return connError(codeEnhanceYourCalm, "a header block is too long")
		}
		b.bytes, b.pending = append(b.bytes, p...), true
		if !h.has(flagEndHeaders) {
			return nil
		}
		p = b.bytes
	}
	b.open = false
	m.fields, m.size, m.tooLong = m.fields[:0], 0, false
	if _, err := m.dec.Write(p); err != nil {
		return connError(codeCompression, "a header block cannot be decoded")
	}
	if err := m.dec.Close(); err != nil {
		return connError(codeCompression, "a header block ends too early")
	}
	return m.message()
}

// message handles a decoded header block.
func (m *machine) message() error {
	b := &m.block
	s := m.streams[b.stream]
	switch {
	case s != nil:
		return m.laterHeaders(s)
	case m.isIdle(b.stream):
		if m.client || b.stream&1 == 0 {
			return connError(codeProtocol, "HEADERS on a stream that the peer may not begin")
		}
		m.last = b.stream
		return m.openByPeer(b.stream)
	}
	switch lately, quiet := m.recentlyClosed(b.stream); {
	case quiet:
		return nil
	case lately:
		return connError(codeStreamClosed, "HEADERS on a stream that has ended")
	}
	return connError(codeProtocol, "HEADERS on a stream below one begun later")
}

// openByPeer opens a stream for a request of the peer.
func (m *machine) openByPeer(id uint32) error {
	b := &m.block
	s := &streamState{ID: id, send: int64(m.peer.Window), recv: streamWindow, length: -1, gotFinal: true, remoteEnd: b.end}
	switch {
	case m.leaving:
		m.removeStream(s, true) // GOAWAY said that this stream is not served
		return nil
	case b.self:
		m.CountReset()
		m.refuse(s, codeProtocol)
		return nil
	case len(m.streams) >= int(m.own.Streams):
		m.refuse(s, codeRefusedStream)
		return nil
	case !s.expect(m.fields):
		m.CountReset()
		m.refuse(s, codeProtocol)
		return nil
	}
	m.streams[id] = s
	m.h.Headers(s, m.fields, b.end, m.tooLong)
	return nil
}

// laterHeaders handles a response, or trailers.
func (m *machine) laterHeaders(s *streamState) error {
	b := &m.block
	switch {
	case s.remoteEnd:
		m.fault(s, codeStreamClosed)
		return nil
	case b.self, s.gotFinal && !b.end, s.gotFinal && httpconv.HasPseudoHeader(m.fields):
		m.fault(s, codeProtocol)
		return nil
	case s.gotFinal: // trailers
		if s.length >= 0 && s.got != s.length {
			m.fault(s, codeProtocol)
			return nil
		}
	case interim(m.fields):
		if b.end {
			m.fault(s, codeProtocol)
			return nil
		}
		m.h.Headers(s, m.fields, false, m.tooLong)
		return nil
	default:
		s.gotFinal = true
		if !s.expect(m.fields) && s.length >= 0 {
			// Responses to HEAD and 304 have a Content-Length and no body.
			s.length = -1
		}
	}
	s.remoteEnd = b.end
	m.h.Headers(s, m.fields, b.end, m.tooLong)
	m.finish(s)
	return nil
}

// expect records the Content-Length. It returns false if there are different ones, or if
// the message ends without the body.
func (s *streamState) expect(fields []headerField) bool {
	length, ok := httpconv.ContentLength(fields)
	s.length = length
	return ok && (!s.remoteEnd || s.length <= 0)
}

// interim reports whether fields are those of a 1xx response.
func interim(fields []headerField) bool {
	return len(fields) > 0 && fields[0].Name == ":status" && len(fields[0].Value) == 3 && fields[0].Value[0] == '1'
}

func (m *machine) data(h header, p []byte) error {
	if h.stream == 0 {
		return connError(codeProtocol, "DATA on stream 0")
	}
	if m.isIdle(h.stream) {
		return connError(codeProtocol, "DATA on a stream that was not begun")
	}
	size := int64(h.size)
	if size > m.recv {
		return connError(codeFlowControl, "more DATA than the connection's window")
	}
	m.recv -= size
	body, err := h.unpad(p)
	if err != nil {
		return err
	}
	s := m.streams[h.stream]
	if s == nil || s.remoteEnd {
		m.Discard(int(size))
		if s != nil {
			m.fault(s, codeStreamClosed)
		} else if _, quiet := m.recentlyClosed(h.stream); !quiet {
			m.CountReset()
			m.refuse(&streamState{ID: h.stream}, codeStreamClosed)
		}
		return nil
	}
	s.recv -= size
	s.got += int64(len(body))
	end := h.has(flagEndStream)
	switch {
	case s.recv < 0:
		m.Discard(int(size))
		m.fault(s, codeFlowControl)
		return nil
	case !s.gotFinal, s.length >= 0 && (s.got > s.length || end && s.got != s.length):
		m.Discard(int(size))
		m.fault(s, codeProtocol)
		return nil
	}
	s.remoteEnd = end
	if padding := int(size) - len(body); padding > 0 {
		m.Consume(s, padding)
	}
	m.h.Data(s, body, end)
	m.finish(s)
	return nil
}

func (m *machine) priority(h header, p []byte) error {
	switch {
	case h.stream == 0:
		return connError(codeProtocol, "PRIORITY on stream 0")
	case len(p) != 5, binary.BigEndian.Uint32(p)&maxStream == h.stream:
		code := codeProtocol
		if len(p) != 5 {
			code = codeFrameSize
		}
		if s := m.streams[h.stream]; s != nil {
			m.fault(s, code)
			return nil
		}
		return connError(code, "PRIORITY is malformed")
	}
	return nil // priorities are deprecated (section 5.3)
}

func (m *machine) reset(h header, p []byte) error {
	switch {
	case h.stream == 0:
		return connError(codeProtocol, "RST_STREAM on stream 0")
	case len(p) != 4:
		return connError(codeFrameSize, "RST_STREAM is not 4 bytes long")
	case m.isIdle(h.stream):
		return connError(codeProtocol, "RST_STREAM on a stream that was not begun")
	}
	s := m.streams[h.stream]
	if s == nil {
		return nil
	}
	m.removeStream(s, false)
	m.resets++
	m.h.Reset(s, errorCode(binary.BigEndian.Uint32(p)))
	return nil
}

func (m *machine) settings(h header, p []byte) error {
	switch {
	case h.stream != 0:
		return connError(codeProtocol, "SETTINGS on a stream")
	case h.has(flagAck) && len(p) > 0:
		return connError(codeFrameSize, "acknowledged SETTINGS are not empty")
	case len(p)%6 != 0:
		return connError(codeFrameSize, "SETTINGS are not pairs")
	case h.has(flagAck):
		return nil
	}
	before := int64(m.peer.Window)
	if err := m.peer.apply(p); err != nil {
		return err
	}
	m.settled = true
	m.enc.Resize(int(min(m.peer.TableSize, defaultSettings().TableSize)))
	m.out = header{kind: frameSettings, flags: flagAck}.append(m.out)
	if change := int64(m.peer.Window) - before; change != 0 {
		for _, s := range m.streams {
			if s.send += change; s.send > maxWindow {
				return connError(codeFlowControl, "a stream's window is above 2^31-1")
			}
			m.h.Window(s)
		}
	}
	return nil
}

func (m *machine) ping(h header, p []byte) error {
	switch {
	case h.stream != 0:
		return connError(codeProtocol, "PING on a stream")
	case len(p) != 8:
		return connError(codeFrameSize, "PING is not 8 bytes long")
	case !h.has(flagAck):
		m.out = appendPing(m.out, true, [8]byte(p))
	}
	return nil
}

func (m *machine) goAway(h header, p []byte) error {
	switch {
	case h.stream != 0:
		return connError(codeProtocol, "GOAWAY on a stream")
	case len(p) < 8:
		return connError(codeFrameSize, "GOAWAY is shorter than 8 bytes")
	}
	m.gone = true
	m.h.GoAway(binary.BigEndian.Uint32(p)&maxStream, errorCode(binary.BigEndian.Uint32(p[4:])))
	return nil
}

func (m *machine) window(h header, p []byte) error {
	if len(p) != 4 {
		return connError(codeFrameSize, "WINDOW_UPDATE is not 4 bytes long")
	}
	n := int64(binary.BigEndian.Uint32(p) & maxWindow)
	if h.stream == 0 {
		if n == 0 {
			return connError(codeProtocol, "WINDOW_UPDATE of nothing")
		}
		if m.send += n; m.send > maxWindow {
			return connError(codeFlowControl, "the connection's window is above 2^31-1")
		}
		m.h.Window(nil)
		return nil
	}
	if m.isIdle(h.stream) {
		return connError(codeProtocol, "WINDOW_UPDATE on a stream that was not begun")
	}
	s := m.streams[h.stream]
	if s == nil {
		return nil
	}
	s.send += n
	switch {
	case n == 0:
		m.fault(s, codeProtocol)
	case s.send > maxWindow:
		m.fault(s, codeFlowControl)
	default:
		m.h.Window(s)
	}
	return nil
}

// refuse resets a stream that is not served.
func (m *machine) refuse(s *streamState, code errorCode) {
	m.removeStream(s, true)
	m.out = appendUint32Frame(m.out, frameReset, s.ID, uint32(code))
}

// fault resets a stream because of an error of the peer.
func (m *machine) fault(s *streamState, code errorCode) {
	known := m.streams[s.ID] != nil
	m.refuse(s, code)
	if known {
		m.resets++ // causing a reset costs the peer as little as sending one
		m.h.Reset(s, code)
	}
}
