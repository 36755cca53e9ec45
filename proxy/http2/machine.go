package http2

import (
	"slices"

	"pingd/proxy/httpconv"

	"golang.org/x/net/http2/hpack"
)

// clientPreface begins every client's connection (RFC 9113 section 3.4).
const clientPreface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

// headerField is a header, trailer or pseudo-header field.
type headerField = hpack.HeaderField

// handler receives the events of a machine. It gets the same *streamState for all events of one
// stream.
type handler interface {
	// Headers is called with each header list: a request on the server side, an interim or final
	// response on the client side, or trailers. If end is true, nothing follows on the stream. If
	// tooLong is true, the list exceeded the limit and is incomplete.
	Headers(s *streamState, fields []headerField, end, tooLong bool)
	// Data is called with a part of a body. The handler must later pass its size to Consume or
	// Discard. p is valid only during the call.
	Data(s *streamState, p []byte, end bool)
	// Reset is called when the peer resets a stream, or when this side does so because of
	// an error of the peer. It is not called for machine.Reset.
	Reset(s *streamState, code errorCode)
	// Window is called when the send window of s has grown. s is nil for the window of the
	// connection.
	Window(s *streamState)
	// GoAway is called when the peer announces that it will not process streams above last.
	GoAway(last uint32, code errorCode)
}

// streamState is the protocol state of one stream.
type streamState struct {
	// ID is the stream identifier.
	ID uint32
	// Owner is for the use of the handler.
	Owner any

	sendWindow int64
	recvWindow int64
	consumed   int64 // bytes that were consumed but not yet announced in a WINDOW_UPDATE
	grown      int64 // how much the receive window has grown beyond its initial size

	contentLength int64 // of the peer's message, or -1
	bodyReceived  int64
	gotFinal      bool // the headers of the request or of the final response have been received

	// The two directions end independently. The stream is closed when both have ended.
	sentEnd     bool
	receivedEnd bool
}

// Ended reports whether the peer has ended its side of s.
func (s *streamState) Ended() bool { return s.receivedEnd }

// machine implements the protocol for one side of a connection. Create it with newServerMachine or
// newClientMachine. It is not safe for concurrent use.
type machine struct {
	handler     handler
	isClient    bool
	ownSettings settings
	peer        settings

	in          []byte // an incomplete frame
	out         []byte
	prefaceLen  int  // bytes of the client preface that have been received
	gotSettings bool // the peer's settings have been received

	dec        *hpack.Decoder
	enc        encoder
	fields     []headerField
	fieldsSize int  // size of fields as section 6.5.2 defines it
	tooLong    bool // fields is incomplete because it exceeded httpconv.MaxHeaderList

	block struct { // the header block being received
		stream        uint32
		open          bool   // the block is incomplete, so only CONTINUATION may follow
		end           bool   // the HEADERS frame had END_STREAM
		selfDependent bool   // its priority depends on its own stream, which is an error
		bytes         []byte // the fragments so far, if there are several
		pending       bool   // bytes is in use
	}

	streams        map[uint32]*streamState
	lastPeerStream uint32 // the highest stream that the peer has opened
	nextStreamID   uint32 // the next stream that this side will open

	// recentlyClosedIDs is a ring buffer. Each entry is a stream ID shifted left by one, with the
	// lowest bit set if further frames for the stream are to be ignored.
	recentlyClosedIDs [128]uint32
	closedCount       int

	// These counters detect abuse. They are reset every minute.
	resets    int // streams that the peer has reset, or has made this side reset
	completed int // streams that have ended normally
	overhead  int // frames without content, minus the credits for useful frames

	// Flow control of the connection.
	sendWindow int64
	recvWindow int64
	consumed   int64 // as in streamState; a negative value shrinks the window
	grown      int64 // the sum of streamState.grown

	sentFinalGoAway bool // new streams from the peer are ignored
	gotGoAway       bool
	err             error // the connection error that has ended the connection
}

// Limits on the memory that a peer can use. Package httpconv has the limits that HTTP/3 shares.
const (
	maxHeaderBlock = 64 << 10 // a compressed header block
	maxOutput      = 1 << 20  // unsent output
	// overheadAllowance is the number of frames without content that a client may send in a minute;
	// see countFrame.
	overheadAllowance = 10_000
	// overheadCredit is how many such frames a useful frame permits: WINDOW_UPDATE for
	// the stream and the connection, and PING.
	overheadCredit = 4
)

// outputLimit is the amount of unsent output at which machine.Data stops accepting data.
const outputLimit = 128 << 10

// newServerMachine returns a machine for the server side, which allows the given number of
// concurrent streams. Its output already holds the server's settings.
func newServerMachine(h handler, streams int) *machine {
	m := newMachine(h, settings{Streams: uint32(streams), Connect: true})
	m.nextStreamID = 2 // a server's streams have even IDs, and a client's have odd IDs
	m.sendSettings()
	return m
}

// newClientMachine returns a machine for the client side. Its output already holds the preface and
// the client's settings.
func newClientMachine(h handler) *machine {
	m := newMachine(h, settings{NoPush: true, Streams: defaultSettings().Streams})
	m.isClient = true
	m.nextStreamID = 1
	m.prefaceLen = len(clientPreface) // a client expects none
	m.out = append(m.out, clientPreface...)
	m.sendSettings()
	return m
}

func newMachine(h handler, own settings) *machine {
	own.TableSize = defaultSettings().TableSize
	own.Window, own.HeaderList = httpconv.StreamWindow, httpconv.MaxHeaderList
	m := &machine{
		handler: h, ownSettings: own, peer: defaultSettings(), streams: map[uint32]*streamState{},
		sendWindow: int64(defaultSettings().Window), recvWindow: httpconv.ConnWindow,
	}
	m.dec = hpack.NewDecoder(own.TableSize, m.addDecodedField)
	m.dec.SetMaxStringLength(httpconv.MaxHeaderList)
	m.enc.limit = int(defaultSettings().TableSize)
	return m
}

func (m *machine) sendSettings() {
	m.out = m.ownSettings.append(m.out)
	m.out = appendUint32Frame(m.out, frameWindowUpdate, 0, httpconv.ConnWindow-defaultSettings().Window)
}

// addDecodedField adds a decoded field to the current header block.
func (m *machine) addDecodedField(f headerField) {
	m.fieldsSize += int(f.Size())
	if m.fieldsSize > httpconv.MaxHeaderList {
		m.tooLong = true
		return
	}
	m.fields = append(m.fields, f)
}

// Output returns the bytes to send. They are valid until the next call of a method.
func (m *machine) Output() []byte { return m.out }

// Swap returns the bytes to send and uses spare as the buffer for further output.
func (m *machine) Swap(spare []byte) []byte {
	out := m.out
	m.out = spare[:0]
	return out
}

// Peer returns the peer's settings.
func (m *machine) Peer() settings { return m.peer }

// StreamCount returns the number of open streams.
func (m *machine) StreamCount() int { return len(m.streams) }

// OpenStreams returns the open streams in the order of their IDs.
func (m *machine) OpenStreams() []*streamState {
	all := make([]*streamState, 0, len(m.streams))
	for _, s := range m.streams {
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b *streamState) int { return int(a.ID) - int(b.ID) })
	return all
}

// Receive processes bytes from the peer. Any error is a *connectionError. The output then ends with
// a GOAWAY frame, and the caller must close the connection after sending it.
func (m *machine) Receive(p []byte) error {
	if m.err != nil {
		return m.err
	}
	if err := m.receive(p); err != nil {
		m.err = err
		e := err.(*connectionError)
		m.out = appendGoAway(m.out, m.lastPeerStream, e.Code, e.Reason)
		m.sentFinalGoAway = true
	}
	return m.err
}

func (m *machine) receive(p []byte) error {
	for m.prefaceLen < len(clientPreface) {
		if len(p) == 0 {
			return nil
		}
		if p[0] != clientPreface[m.prefaceLen] {
			return connError(codeProtocol, "no connection preface")
		}
		m.prefaceLen++
		p = p[1:]
	}
	if len(m.in) > 0 {
		m.in = append(m.in, p...)
		p = m.in
	}
	for len(p) >= frameHeaderLen {
		h := parseFrameHeader(p)
		if h.size > maxFrame {
			return connError(codeFrameSize, "a frame exceeds SETTINGS_MAX_FRAME_SIZE")
		}
		if len(p) < frameHeaderLen+h.size {
			break
		}
		if err := m.handleFrame(h, p[frameHeaderLen:frameHeaderLen+h.size]); err != nil {
			return err
		}
		m.countFrame(h)
		if !m.isClient && m.overhead > overheadAllowance {
			return connError(codeEnhanceYourCalm, "too many frames without content")
		}
		if len(m.out) > maxOutput {
			return connError(codeEnhanceYourCalm, "the peer does not read its responses")
		}
		// A canceled request costs the client nothing, but starts work on the server
		// (CVE-2023-44487, CVE-2025-8671).
		if !m.isClient && m.resets > httpconv.ResetAllowance+m.completed {
			return connError(codeEnhanceYourCalm, "most requests are canceled")
		}
		p = p[frameHeaderLen+h.size:]
	}
	m.in = append(m.in[:0], p...)
	return nil
}

// countFrame counts frames that cause work but carry no content: PING, SETTINGS, PRIORITY,
// WINDOW_UPDATE, empty DATA and CONTINUATION frames, and unknown frames.
func (m *machine) countFrame(h frameHeader) {
	switch h.kind {
	case frameData, frameHeaders, frameContinuation:
		if h.size > 0 || (h.has(flagEndStream) && h.kind != frameContinuation) {
			m.creditFrame()
			return
		}
	}
	m.overhead++
}

// creditFrame rewards a useful frame by allowing more frames without content.
func (m *machine) creditFrame() { m.overhead = max(m.overhead-overheadCredit, 0) }

// ResetAbuseCounters must be called once a minute. Without that, a legitimate connection would
// eventually reach a limit: it may live for days on keepalive PINGs, or carry long polls that the
// client always cancels.
func (m *machine) ResetAbuseCounters() { m.overhead, m.resets, m.completed = 0, 0, 0 }

// CountReset counts a stream that the caller resets because of an error of the peer.
func (m *machine) CountReset() { m.resets++ }

func (m *machine) handleFrame(h frameHeader, p []byte) error {
	if !m.gotSettings && (h.kind != frameSettings || h.has(flagAck)) {
		return connError(codeProtocol, "the first frame is not SETTINGS")
	}
	if m.block.open && (h.kind != frameContinuation || h.stream != m.block.stream) {
		return connError(codeProtocol, "a header block is interrupted")
	}
	switch h.kind {
	case frameData:
		return m.handleData(h, p)
	case frameHeaders:
		return m.handleHeaders(h, p)
	case framePriority:
		return m.handlePriority(h, p)
	case frameReset:
		return m.handleReset(h, p)
	case frameSettings:
		return m.handleSettings(h, p)
	case framePush:
		return connError(codeProtocol, "PUSH_PROMISE is not allowed")
	case framePing:
		return m.handlePing(h, p)
	case frameGoAway:
		return m.handleGoAway(h, p)
	case frameWindowUpdate:
		return m.handleWindowUpdate(h, p)
	case frameContinuation:
		return m.handleContinuation(h, p)
	}
	return nil // unknown types must be ignored
}

// isIdle reports whether the stream has not been opened yet.
func (m *machine) isIdle(id uint32) bool {
	if (id&1 == 1) == m.isClient { // opened by this side
		return id >= m.nextStreamID
	}
	return id > m.lastPeerStream
}

// removeStream removes s from the open streams. It remembers the ID for a while, because the peer
// may still send frames for the stream. If quiet is true, such frames are ignored instead of being
// errors.
func (m *machine) removeStream(s *streamState, quiet bool) {
	delete(m.streams, s.ID)
	m.undoWindowGrowth(s)
	mark := s.ID << 1
	if quiet {
		mark |= 1
	}
	m.recentlyClosedIDs[m.closedCount%len(m.recentlyClosedIDs)] = mark
	m.closedCount++
}

// recentlyClosed reports whether the stream was closed recently. quiet is true if this side has
// reset it, which the peer may not have seen yet.
func (m *machine) recentlyClosed(id uint32) (found, quiet bool) {
	for _, mark := range m.recentlyClosedIDs {
		if mark>>1 == id {
			found, quiet = true, quiet || mark&1 == 1
		}
	}
	return found, quiet
}

// removeIfEnded removes s if both sides have ended.
func (m *machine) removeIfEnded(s *streamState) {
	if s.receivedEnd {
		m.undoWindowGrowth(s)
	}
	if s.sentEnd && s.receivedEnd {
		m.completed++
		m.removeStream(s, false /* quiet */)
	}
}
