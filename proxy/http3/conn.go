package http3

import (
	"bufio"
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/quicvarint"

	"pingd/proxy/httpconv"
	"pingd/proxy/rawconn"
)

// keepAlivePeriod is how often a silent client is pinged. It is shorter than the time after which
// most NAT routers forget a UDP flow. quic-go uses half the idle timeout if that is shorter still.
const keepAlivePeriod = 20 * time.Second

// QUICConfig returns the QUIC configuration for connections that are passed to Serve. admit is
// called for each new client, and refuses it by returning an error.
//
// With RequireStreamCreditRelease, a stream counts towards the limit on streams until
// ReleaseStreamCredit is called, which happens when its handler has returned. A client therefore
// cannot start more handlers by canceling its requests.
func QUICConfig(idle time.Duration, admit func() error) *quic.Config {
	c := &quic.Config{
		// With these windows, a stalled upload occupies no more memory than it would over HTTP/2.
		InitialStreamReceiveWindow:     httpconv.StreamWindow,
		MaxStreamReceiveWindow:         httpconv.StreamWindow + httpconv.MaxWindowGrowth,
		InitialConnectionReceiveWindow: 2 * httpconv.StreamWindow,
		MaxConnectionReceiveWindow:     httpconv.ConnWindow,
		MaxIncomingStreams:             100, MaxIncomingUniStreams: 8, RequireStreamCreditRelease: true,
		// Keepalives stop QUIC from closing a connection whose request or WebSocket is silent.
		// Serve closes connections that have no requests.
		HandshakeIdleTimeout: 5 * time.Second, MaxIdleTimeout: idle, KeepAlivePeriod: keepAlivePeriod,
		// An attacker could replay requests in 0-RTT data (RFC 8470).
		Allow0RTT: false,
	}
	// Return c, because nil would select the defaults of quic-go.
	c.GetConfigForClient = func(*quic.ClientInfo) (*quic.Config, error) { return c, admit() }
	return c
}

// clientConn is the connection of an HTTP/3 client.
type clientConn struct {
	conn       *quic.Conn
	control    *quic.SendStream
	cfg        ServerConfig
	handlers   sync.WaitGroup
	lastDataAt atomic.Int64 // a rawconn.Instant: when any stream last sent data

	mu              sync.Mutex // guards the fields below
	seenStreamTypes [4]bool    // the types of unidirectional streams that the client has opened
	activeRequests  int        // running handlers
	sentGoAway      bool
	nextStreamID    quic.StreamID // the next request stream, which is the first that GOAWAY refuses
	canceled        int           // canceled minus completed requests since minuteStart
	minuteStart     rawconn.Instant
	idleTimer       *time.Timer // closes the connection
}

// closeDelay is how long a connection stays open after its last response during shutdown. Closing a
// QUIC connection discards all data that has not been acknowledged.
const closeDelay = time.Second

// Serve serves the client on conn. When ctx ends, it finishes the requests in progress and accepts
// no others. When it returns, conn is closed and every handler has returned.
func Serve(ctx context.Context, conn *quic.Conn, cfg ServerConfig) {
	s := &clientConn{conn: conn, cfg: cfg.withDefaults(), minuteStart: rawconn.Now()}
	defer s.handlers.Wait()
	defer s.close(codeNoError)
	if err := s.sendSettings(); err != nil {
		return
	}
	s.mu.Lock()
	s.idleTimer = time.AfterFunc(min(s.cfg.FirstRequestTimeout, s.cfg.IdleTimeout), func() { s.close(codeNoError) })
	s.mu.Unlock()
	defer s.idleTimer.Stop()
	stop := context.AfterFunc(ctx, s.shutdown)
	defer stop()
	s.handlers.Go(s.acceptUniStreams)
	for {
		qs, err := conn.AcceptStream(context.Background()) // fails once the connection ends
		if err != nil {
			return
		}
		if !s.admitRequest(qs.StreamID()) {
			resetStream(qs, codeRequestRejected)
			qs.ReleaseStreamCredit()
			continue
		}
		s.handlers.Go(func() {
			defer s.requestDone(qs)
			s.serveRequest(qs)
		})
	}
}

func (s *clientConn) close(code uint64) {
	if s.conn != nil { // tests use streams without a connection
		_ = s.conn.CloseWithError(quic.ApplicationErrorCode(code), "")
	}
}

// sendSettings opens the control stream and sends the SETTINGS frame.
func (s *clientConn) sendSettings() (err error) {
	s.control, err = s.conn.OpenUniStream()
	if err != nil {
		return err
	}
	var list []byte
	for _, pair := range [][2]uint64{{settingMaxFieldSection, httpconv.MaxHeaderList}, {settingEnableConnect, 1}} {
		list = quicvarint.Append(quicvarint.Append(list, pair[0]), pair[1])
	}
	_, err = s.control.Write(append(appendFrameHeader([]byte{streamTypeControl}, frameSettings, len(list)), list...))
	return err
}

// admitRequest counts a new request. It returns false if GOAWAY has refused the stream.
func (s *clientConn) admitRequest(id quic.StreamID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sentGoAway && id >= s.nextStreamID {
		return false
	}
	s.nextStreamID = id + 4 // the two lowest bits of an ID are the stream's type
	s.activeRequests++
	s.idleTimer.Stop()
	return true
}

// requestDone records the end of a handler.
func (s *clientConn) requestDone(qs *quic.Stream) {
	qs.ReleaseStreamCredit()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.activeRequests--
	if s.activeRequests > 0 {
		return
	}
	wait := s.cfg.IdleTimeout
	if s.sentGoAway {
		wait = closeDelay
	}
	s.idleTimer.Reset(wait)
}

// shutdown sends GOAWAY. Requests in progress may finish.
func (s *clientConn) shutdown() {
	s.mu.Lock()
	s.sentGoAway = true
	id := quicvarint.Append(nil, uint64(s.nextStreamID))
	if s.activeRequests == 0 {
		s.idleTimer.Reset(min(closeDelay, httpconv.ShutdownDelay))
	}
	s.mu.Unlock()
	_ = s.control.SetWriteDeadline(time.Now().Add(s.cfg.WriteTimeout))
	_, _ = s.control.Write(append(appendFrameHeader(nil, frameGoAway, len(id)), id...)) // fails only if the connection is broken
}

// countOutcome counts a canceled or a completed request. As in HTTP/2, too many canceled requests
// end the connection.
func (s *clientConn) countOutcome(canceled bool) {
	s.mu.Lock()
	if now := rawconn.Now(); now.Sub(s.minuteStart) > time.Minute {
		s.minuteStart, s.canceled = now, 0
	}
	if canceled {
		s.canceled++
	} else if s.canceled > 0 {
		s.canceled--
	}
	flood := s.canceled > httpconv.ResetAllowance
	s.mu.Unlock()
	if flood {
		s.close(codeExcessiveLoad)
	}
}

// serveRequest serves the request of a stream.
func (s *clientConn) serveRequest(qs *quic.Stream) {
	st := &stream{conn: s, quic: qs}
	_ = qs.SetReadDeadline(time.Now().Add(s.cfg.FirstRequestTimeout))
	switch err := st.readRequestHeaders(); {
	case errors.Is(err, errResponded):
		qs.CancelRead(streamErrorCode(codeNoError))
		return
	case err != nil:
		s.failStream(qs, err)
		return
	}
	_ = qs.SetReadDeadline(time.Time{})
	defer context.AfterFunc(qs.Context(), func() {
		if st.unfinished() {
			s.countOutcome(true /* canceled */)
		}
	})()
	defer func() { _ = st.Close() }()
	s.cfg.Handle(st)
}

// failStream resets a stream whose request could not be read. For a fatal protocol error it closes
// the connection instead.
func (s *clientConn) failStream(qs quicStream, err error) {
	protoErr, ok := errors.AsType[protocolError](err)
	switch {
	case !ok:
		protoErr.code = codeRequestIncomplete
	case protoErr.fatal:
		s.close(protoErr.code)
		return
	}
	s.countOutcome(true /* canceled */)
	resetStream(qs, protoErr.code)
}

func resetStream(qs quicStream, code uint64) {
	qs.CancelRead(streamErrorCode(code))
	qs.CancelWrite(streamErrorCode(code)) // does not affect a response that Close has completed
}

// acceptUniStreams accepts the client's unidirectional streams, and reads each in a goroutine.
func (s *clientConn) acceptUniStreams() {
	for {
		qs, err := s.conn.AcceptUniStream(context.Background())
		if err != nil {
			return
		}
		s.handlers.Go(func() {
			defer qs.ReleaseStreamCredit()
			if err := s.readUniStream(qs); err != nil {
				s.close(err.code)
			}
		})
	}
}

// readUniStream reads a unidirectional stream. It returns an error if the connection must be
// closed.
func (s *clientConn) readUniStream(qs *quic.ReceiveStream) *protocolError {
	r := bufio.NewReaderSize(qs, 64)
	kind, err := quicvarint.Read(r)
	if err != nil {
		return nil
	}
	if kind > streamTypeDecoder { // an unknown type of stream
		qs.CancelRead(streamErrorCode(codeStreamCreation))
		return nil
	}
	s.mu.Lock()
	duplicate := s.seenStreamTypes[kind]
	s.seenStreamTypes[kind] = true
	s.mu.Unlock()
	if duplicate || kind == streamTypePush {
		return &protocolError{code: codeStreamCreation}
	}
	if kind == streamTypeControl {
		return readControlStream(r)
	}
	_, _ = io.Copy(io.Discard, r) // the QPACK streams are irrelevant without a dynamic table
	return &protocolError{code: codeClosedCriticalStream}
}

// readControlStream validates and discards the frames of the control stream. None of them matters
// to a server that does not push.
func readControlStream(r *bufio.Reader) *protocolError {
	for first := true; ; first = false {
		kind, err := quicvarint.Read(r)
		var size uint64
		if err == nil {
			size, err = quicvarint.Read(r)
		}
		switch {
		case err != nil:
			return &protocolError{code: codeClosedCriticalStream}
		case first && kind != frameSettings:
			return &protocolError{code: codeMissingSettings}
		case !first && kind == frameSettings, forbiddenOnControl(kind):
			return &protocolError{code: codeFrameUnexpected}
		}
		if n, err := io.CopyN(io.Discard, r, int64(min(size, 1<<62))); err != nil || uint64(n) != size { // min keeps the size within an int64
			return &protocolError{code: codeClosedCriticalStream}
		}
	}
}
