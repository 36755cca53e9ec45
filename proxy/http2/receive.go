package http2

import (
	"encoding/binary"

	"pingd/proxy/httpconv"
)

// This file has the machine's handlers for received frames. Each gets the frame header h and the
// payload p. A returned error ends the connection; an error that affects only one stream resets
// that stream instead. A stream is "idle" until it is opened. Masking with maxStreamID or maxWindow
// clears the reserved top bit of a 32-bit value.
//
// A stream's gotFinal is set once the headers of the request or of the final response have arrived,
// so any later header block holds trailers. m.resets and CountReset count the resets that the peer
// causes, to detect abuse. Consume gives bytes back to the receive windows of a stream and of the
// connection, and Discard only to the window of the connection.

// Payload sizes that section 6 prescribes.
const (
	priorityLen = 5 // a stream dependency and a weight
	settingLen  = 6 // an identifier and a value
)

func (m *machine) handleHeaders(h frameHeader, p []byte) error {
	if h.stream == 0 {
		return connError(codeProtocol, "HEADERS on stream 0")
	}
	p, err := h.unpad(p)
	if err != nil {
		return err
	}
	block := &m.block
	block.stream, block.open = h.stream, true
	block.end, block.selfDependent = h.has(flagEndStream), false
	block.bytes, block.pending = block.bytes[:0], false
	if h.has(flagPriority) {
		if len(p) < priorityLen {
			return connError(codeFrameSize, "HEADERS without the priority that its flag announces")
		}
		block.selfDependent = binary.BigEndian.Uint32(p)&maxStreamID == h.stream
		p = p[priorityLen:]
	}
	return m.addBlockFragment(h, p)
}

func (m *machine) handleContinuation(h frameHeader, p []byte) error {
	if !m.block.open {
		return connError(codeProtocol, "CONTINUATION without HEADERS")
	}
	return m.addBlockFragment(h, p)
}

// addBlockFragment collects a part of a header block, and decodes the block once it is complete.
func (m *machine) addBlockFragment(h frameHeader, p []byte) error {
	block := &m.block
	if !h.has(flagEndHeaders) || block.pending {
		if len(block.bytes)+len(p) > maxHeaderBlock {
			return connError(codeEnhanceYourCalm, "a header block is too long")
		}
		block.bytes, block.pending = append(block.bytes, p...), true
		if !h.has(flagEndHeaders) {
			return nil
		}
		p = block.bytes
	}
	block.open = false
	m.fields = m.fields[:0]
	m.fieldsSize, m.tooLong = 0, false
	if _, err := m.dec.Write(p); err != nil {
		return connError(codeCompression, "a header block cannot be decoded")
	}
	if err := m.dec.Close(); err != nil {
		return connError(codeCompression, "a header block ends too early")
	}
	return m.handleHeaderBlock()
}

// handleHeaderBlock handles a decoded header block.
func (m *machine) handleHeaderBlock() error {
	block := &m.block
	s := m.streams[block.stream]
	switch {
	case s != nil:
		return m.handleHeadersOnOpenStream(s)
	case m.isIdle(block.stream):
		if m.isClient || block.stream&1 == 0 { // only a client opens streams, and with odd IDs
			return connError(codeProtocol, "HEADERS on a stream that the peer may not open")
		}
		m.lastPeerStream = block.stream
		return m.openByPeer(block.stream)
	}
	switch found, quiet := m.recentlyClosed(block.stream); {
	case quiet: // this side has reset the stream, which the peer may not have seen yet
		return nil
	case found:
		return connError(codeStreamClosed, "HEADERS on a stream that has ended")
	}
	return connError(codeProtocol, "HEADERS with a stream ID lower than an earlier one")
}

// openByPeer opens a stream for a request of the peer.
func (m *machine) openByPeer(id uint32) error {
	block := &m.block
	s := &streamState{ID: id, sendWindow: int64(m.peer.Window), recvWindow: httpconv.StreamWindow, contentLength: -1, gotFinal: true, receivedEnd: block.end}
	switch {
	case m.sentFinalGoAway:
		m.removeStream(s, true /* quiet */) // GOAWAY has told the peer that this stream will not be processed
		return nil
	case block.selfDependent:
		m.CountReset()
		m.sendReset(s, codeProtocol)
		return nil
	case len(m.streams) >= int(m.ownSettings.Streams):
		m.sendReset(s, codeRefusedStream)
		return nil
	case !s.noteContentLength(m.fields):
		m.CountReset()
		m.sendReset(s, codeProtocol)
		return nil
	}
	m.streams[id] = s
	m.handler.Headers(s, m.fields, block.end, m.tooLong)
	return nil
}

// handleHeadersOnOpenStream handles a response or trailers.
func (m *machine) handleHeadersOnOpenStream(s *streamState) error {
	block := &m.block
	switch {
	case s.receivedEnd:
		m.streamError(s, codeStreamClosed)
		return nil
	case block.selfDependent, s.gotFinal && !block.end, s.gotFinal && httpconv.HasPseudoHeader(m.fields): // trailers must end the stream, and have no pseudo-headers
		m.streamError(s, codeProtocol)
		return nil
	case s.gotFinal: // trailers
		if s.contentLength >= 0 && s.bodyReceived != s.contentLength {
			m.streamError(s, codeProtocol)
			return nil
		}
	case isInterim(m.fields):
		if block.end {
			m.streamError(s, codeProtocol)
			return nil
		}
		m.handler.Headers(s, m.fields, false /* end */, m.tooLong)
		return nil
	default:
		s.gotFinal = true
		if !s.noteContentLength(m.fields) && s.contentLength >= 0 {
			// Responses to HEAD and 304 have a Content-Length and no body.
			s.contentLength = -1
		}
	}
	s.receivedEnd = block.end
	m.handler.Headers(s, m.fields, block.end, m.tooLong)
	m.removeIfEnded(s)
	return nil
}

// noteContentLength records the Content-Length. It returns false if the header is invalid, or if
// the message has already ended without the announced body.
func (s *streamState) noteContentLength(fields []headerField) bool {
	length, ok := httpconv.ContentLength(fields)
	s.contentLength = length
	return ok && (!s.receivedEnd || s.contentLength <= 0)
}

// isInterim reports whether fields are the headers of a 1xx response.
func isInterim(fields []headerField) bool {
	return len(fields) > 0 && fields[0].Name == ":status" && len(fields[0].Value) == 3 && fields[0].Value[0] == '1'
}

func (m *machine) handleData(h frameHeader, p []byte) error {
	if h.stream == 0 {
		return connError(codeProtocol, "DATA on stream 0")
	}
	if m.isIdle(h.stream) {
		return connError(codeProtocol, "DATA on an idle stream")
	}
	size := int64(h.size)
	if size > m.recvWindow {
		return connError(codeFlowControl, "more DATA than the connection's window")
	}
	m.recvWindow -= size
	body, err := h.unpad(p)
	if err != nil {
		return err
	}
	s := m.streams[h.stream]
	if s == nil || s.receivedEnd {
		m.Discard(int(size))
		if s != nil {
			m.streamError(s, codeStreamClosed)
		} else if _, quiet := m.recentlyClosed(h.stream); !quiet {
			m.CountReset()
			m.sendReset(&streamState{ID: h.stream}, codeStreamClosed)
		}
		return nil
	}
	s.recvWindow -= size
	s.bodyReceived += int64(len(body))
	end := h.has(flagEndStream)
	lengthMismatch := s.contentLength >= 0 && (s.bodyReceived > s.contentLength || (end && s.bodyReceived != s.contentLength))
	switch {
	case s.recvWindow < 0:
		m.Discard(int(size))
		m.streamError(s, codeFlowControl)
		return nil
	case !s.gotFinal, lengthMismatch:
		m.Discard(int(size))
		m.streamError(s, codeProtocol)
		return nil
	}
	s.receivedEnd = end
	if padding := int(size) - len(body); padding > 0 {
		m.Consume(s, padding)
	}
	m.handler.Data(s, body, end)
	m.removeIfEnded(s)
	return nil
}

func (m *machine) handlePriority(h frameHeader, p []byte) error {
	switch {
	case h.stream == 0:
		return connError(codeProtocol, "PRIORITY on stream 0")
	case len(p) != priorityLen, binary.BigEndian.Uint32(p)&maxStreamID == h.stream:
		code := codeProtocol
		if len(p) != priorityLen {
			code = codeFrameSize
		}
		if s := m.streams[h.stream]; s != nil {
			m.streamError(s, code)
			return nil
		}
		return connError(code, "PRIORITY is malformed")
	}
	return nil // priorities are deprecated (section 5.3)
}

func (m *machine) handleReset(h frameHeader, p []byte) error {
	switch {
	case h.stream == 0:
		return connError(codeProtocol, "RST_STREAM on stream 0")
	case len(p) != 4:
		return connError(codeFrameSize, "RST_STREAM is not 4 bytes long")
	case m.isIdle(h.stream):
		return connError(codeProtocol, "RST_STREAM on an idle stream")
	}
	s := m.streams[h.stream]
	if s == nil {
		return nil
	}
	m.removeStream(s, false /* quiet */)
	m.resets++
	m.handler.Reset(s, errorCode(binary.BigEndian.Uint32(p)))
	return nil
}

func (m *machine) handleSettings(h frameHeader, p []byte) error {
	switch {
	case h.stream != 0:
		return connError(codeProtocol, "SETTINGS on a stream")
	case h.has(flagAck) && len(p) > 0:
		return connError(codeFrameSize, "acknowledged SETTINGS are not empty")
	case len(p)%settingLen != 0:
		return connError(codeFrameSize, "the length of SETTINGS is not a multiple of 6")
	case h.has(flagAck):
		return nil
	}
	before := int64(m.peer.Window)
	if err := m.peer.apply(p); err != nil {
		return err
	}
	m.gotSettings = true
	m.enc.Resize(int(min(m.peer.TableSize, defaultSettings().TableSize)))
	m.out = frameHeader{kind: frameSettings, flags: flagAck}.append(m.out)
	if change := int64(m.peer.Window) - before; change != 0 {
		for _, s := range m.streams {
			s.sendWindow += change
			if s.sendWindow > maxWindow {
				return connError(codeFlowControl, "a stream's window is above 2^31-1")
			}
			m.handler.Window(s)
		}
	}
	return nil
}

func (m *machine) handlePing(h frameHeader, p []byte) error {
	switch {
	case h.stream != 0:
		return connError(codeProtocol, "PING on a stream")
	case len(p) != 8:
		return connError(codeFrameSize, "PING is not 8 bytes long")
	case !h.has(flagAck):
		m.out = appendPing(m.out, true /* ack */, [8]byte(p))
	}
	return nil
}

func (m *machine) handleGoAway(h frameHeader, p []byte) error {
	switch {
	case h.stream != 0:
		return connError(codeProtocol, "GOAWAY on a stream")
	case len(p) < 8:
		return connError(codeFrameSize, "GOAWAY is shorter than 8 bytes")
	}
	m.gotGoAway = true
	m.handler.GoAway(binary.BigEndian.Uint32(p)&maxStreamID, errorCode(binary.BigEndian.Uint32(p[4:])))
	return nil
}

func (m *machine) handleWindowUpdate(h frameHeader, p []byte) error {
	if len(p) != 4 {
		return connError(codeFrameSize, "WINDOW_UPDATE is not 4 bytes long")
	}
	n := int64(binary.BigEndian.Uint32(p) & maxWindow)
	if h.stream == 0 {
		if n == 0 {
			return connError(codeProtocol, "WINDOW_UPDATE with an increment of 0")
		}
		m.sendWindow += n
		if m.sendWindow > maxWindow {
			return connError(codeFlowControl, "the connection's window is above 2^31-1")
		}
		m.handler.Window(nil)
		return nil
	}
	if m.isIdle(h.stream) {
		return connError(codeProtocol, "WINDOW_UPDATE on an idle stream")
	}
	s := m.streams[h.stream]
	if s == nil {
		return nil
	}
	s.sendWindow += n
	switch {
	case n == 0:
		m.streamError(s, codeProtocol)
	case s.sendWindow > maxWindow:
		m.streamError(s, codeFlowControl)
	default:
		m.handler.Window(s)
	}
	return nil
}

// sendReset resets a stream without telling the handler.
func (m *machine) sendReset(s *streamState, code errorCode) {
	m.removeStream(s, true /* quiet */)
	m.out = appendUint32Frame(m.out, frameReset, s.ID, uint32(code))
}

// streamError resets a stream because of an error of the peer, and tells the handler.
func (m *machine) streamError(s *streamState, code errorCode) {
	known := m.streams[s.ID] != nil
	m.sendReset(s, code)
	if known {
		m.resets++ // causing a reset costs the peer as little as sending one
		m.handler.Reset(s, code)
	}
}
