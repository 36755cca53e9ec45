package http2

import "pingd/proxy/httpconv"

// AddField adds a header to the list that Headers sends next. name must be in lower case. value is not
// retained.
func (m *machine) AddField(name, value string, sensitive bool) {
	m.enc.Add(name, value, sensitive)
}

// Headers sends the headers that AddField has added on s. If end is true, it also ends the stream.
func (m *machine) Headers(s *streamState, end bool) {
	block := m.enc.block
	h := frameHeader{kind: frameHeaders, stream: s.ID}
	if end {
		h.flags = flagEndStream
	}
	for {
		n := min(len(block), int(m.peer.Frame), maxFrame)
		h.size = n
		if n == len(block) {
			h.flags |= flagEndHeaders
		}
		m.out = append(h.append(m.out), block[:n]...)
		block = block[n:]
		if len(block) == 0 {
			break
		}
		h.kind, h.flags = frameContinuation, 0
	}
	m.enc.Reset()
	m.creditFrame() // a useful frame allows the peer some more frames without content
	m.noteSent(s, end)
}

// Data sends as much of p as the windows and outputLimit allow, and returns how much. If
// end is set, the stream ends after the last byte of p.
func (m *machine) Data(s *streamState, p []byte, end bool) int {
	sent := 0
	for len(p) > sent {
		n := int(min(int64(len(p)-sent), s.sendWindow, m.sendWindow, int64(m.peer.Frame), maxFrame, int64(outputLimit-len(m.out))))
		if n <= 0 {
			return sent
		}
		h := frameHeader{size: n, kind: frameData, stream: s.ID}
		last := end && sent+n == len(p)
		if last {
			h.flags = flagEndStream
		}
		m.out = append(h.append(m.out), p[sent:sent+n]...)
		s.sendWindow -= int64(n)
		m.sendWindow -= int64(n)
		sent += n
		const minCreditedFrame = 1 << 10
		if n >= minCreditedFrame || sent == len(p) {
			// A client that opens its window byte by byte gets no credit for the small
			// frames that it causes (CVE-2019-9511).
			m.creditFrame()
		}
		if last {
			m.noteSent(s, true /* end */)
			return sent
		}
	}
	if end { // an empty frame needs no window
		m.out = frameHeader{kind: frameData, flags: flagEndStream, stream: s.ID}.append(m.out)
		m.noteSent(s, true /* end */)
	}
	return sent
}

// noteSent records that this side has ended s, if end is true.
func (m *machine) noteSent(s *streamState, end bool) {
	if end {
		s.sentEnd = true
		m.removeIfEnded(s)
	}
}

// Consume returns n consumed bytes to the receive windows of s and of the connection. WINDOW_UPDATE
// is sent once half a window has been consumed.
func (m *machine) Consume(s *streamState, n int) {
	m.Discard(n)
	s.consumed += int64(n)
	if s.consumed >= httpconv.StreamWindow/2 && !s.receivedEnd && m.streams[s.ID] == s {
		more := s.consumed + m.growWindow(s)
		m.out = appendUint32Frame(m.out, frameWindowUpdate, s.ID, uint32(more))
		s.recvWindow += more
		s.consumed = 0
	}
}

// growWindow enlarges the receive window of a stream whose body is being consumed, and returns the
// increase. The peer can send only one window in each round trip, so a small window would slow down
// uploads over a link with high latency.
func (m *machine) growWindow(s *streamState) int64 {
	more := min(s.consumed, httpconv.MaxWindowGrowth-m.grown)
	s.grown += more
	m.grown += more
	m.Discard(int(more)) // the connection's window grows by the same amount
	return more
}

// undoWindowGrowth shrinks the connection's window by the amount that it has grown for s, which
// will receive nothing more.
func (m *machine) undoWindowGrowth(s *streamState) {
	m.grown -= s.grown
	m.consumed -= s.grown
	s.grown = 0
}

// Discard returns n bytes to the receive window of the connection only. It is used for data of
// streams that have ended.
func (m *machine) Discard(n int) {
	m.consumed += int64(n)
	if m.consumed >= httpconv.ConnWindow/2 {
		m.out = appendUint32Frame(m.out, frameWindowUpdate, 0, uint32(m.consumed))
		m.recvWindow += m.consumed
		m.consumed = 0
	}
}

// Reset resets s. It does nothing if s has ended.
func (m *machine) Reset(s *streamState, code errorCode) {
	if m.streams[s.ID] == s {
		m.sendReset(s, code)
	}
}

// Open opens a stream for a request, on which the caller must call Headers next. It returns nil if
// no stream can be opened now.
func (m *machine) Open() *streamState {
	if !m.CanOpenNow() {
		return nil
	}
	s := &streamState{ID: m.nextStreamID, sendWindow: int64(m.peer.Window), recvWindow: httpconv.StreamWindow, contentLength: -1}
	m.nextStreamID += 2
	m.streams[s.ID] = s
	return s
}

// The arguments of GoAway.
const (
	AcceptStreamsInFlight = false // the first GOAWAY of a graceful shutdown
	RefuseNewStreams      = true  // the final GOAWAY
)

// GoAway announces the end of the connection (section 6.8). Unless final is true, requests that the
// peer may already have sent are still accepted. After a final GoAway, new requests are ignored.
func (m *machine) GoAway(final bool) {
	if m.sentFinalGoAway {
		return
	}
	last := uint32(maxStreamID)
	if final {
		last, m.sentFinalGoAway = m.lastPeerStream, true
	}
	m.out = appendGoAway(m.out, last, codeNone, "")
}

// Ping sends a PING.
func (m *machine) Ping(data [8]byte) { m.out = appendPing(m.out, false /* ack */, data) }

// CanOpenNow reports whether Open would return a stream.
func (m *machine) CanOpenNow() bool {
	return m.CanOpenEventually() && len(m.streams) < int(m.peer.Streams)
}

// CanOpenEventually reports whether Open can return a stream, possibly after other streams have
// ended.
func (m *machine) CanOpenEventually() bool {
	return !m.sentFinalGoAway && !m.gotGoAway && m.err == nil && m.nextStreamID <= maxStreamID
}

// HasSettings reports whether the peer's settings have been received.
func (m *machine) HasSettings() bool { return m.gotSettings }

// SentFinalGoAway reports whether a final GOAWAY has been sent.
func (m *machine) SentFinalGoAway() bool { return m.sentFinalGoAway }
