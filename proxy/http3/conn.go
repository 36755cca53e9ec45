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

	"pingd/proxy/rawconn"
)

// h3Ping is how often a silent client is asked whether it is there: more often than most routers
// forget the port of a UDP connection. QUIC asks after half the idle time if that is less.
const h3Ping = 20 * time.Second

// QUICConfig returns the configuration of QUIC for Serve. admit is asked for each new client.
func QUICConfig(idle time.Duration, admit func() error) *quic.Config {
	c := &quic.Config{
		// A client that reads nothing, or whose server does not, holds no more than over HTTP/2.
		InitialStreamReceiveWindow: streamWindow, MaxStreamReceiveWindow: streamWindow + maxGrowth,
		InitialConnectionReceiveWindow: 2 * streamWindow, MaxConnectionReceiveWindow: connWindow,
		MaxIncomingStreams: 100, MaxIncomingUniStreams: 8, RequireStreamCreditRelease: true,
		// A request or a WebSocket may be silent for longer. Serve ends connections without any.
		HandshakeIdleTimeout: 5 * time.Second, MaxIdleTimeout: idle, KeepAlivePeriod: h3Ping,
		// Requests in 0-RTT data could be repeated by others (RFC 8470).
		Allow0RTT: false,
	}
	c.GetConfigForClient = func(*quic.ClientInfo) (*quic.Config, error) { return c, admit() } // nil would be QUIC's defaults
	return c
}

// h3Client is the connection of a client that speaks HTTP/3.
type h3Client struct {
	conn    *quic.Conn
	control *quic.SendStream
	cfg     ServerConfig
	handled sync.WaitGroup
	moved   atomic.Int64 // when a stream last sent data

	mu       sync.Mutex
	kinds    [4]bool // unidirectional streams that the client has opened
	live     int     // running handlers
	leaving  bool
	next     quic.StreamID // the first one that GOAWAY refuses
	canceled int           // requests canceled less those answered, in this minute
	minute   rawconn.Instant
	idle     *time.Timer // closes the connection
}

// h3Parting is the time for the last response to arrive before the connection ends: what has not
// been acknowledged by then is lost.
const h3Parting = time.Second

// Serve serves a client that speaks HTTP/3 (RFC 9114).
func Serve(ctx context.Context, conn *quic.Conn, cfg ServerConfig) {
	s := &h3Client{conn: conn, cfg: cfg.withDefaults(), minute: rawconn.Now()}
	defer s.handled.Wait()
	defer s.close(h3NoError)
	if err := s.greet(); err != nil {
		return
	}
	s.mu.Lock()
	s.idle = time.AfterFunc(min(s.cfg.First, s.cfg.Idle), func() { s.close(h3NoError) })
	s.mu.Unlock()
	defer s.idle.Stop()
	stop := context.AfterFunc(ctx, s.shutdown)
	defer stop()
	s.handled.Go(s.acceptOthers)
	for {
		qs, err := conn.AcceptStream(context.Background()) // fails once the connection ends
		if err != nil {
			return
		}
		if !s.begin(qs.StreamID()) {
			refuseH3(qs, h3RequestRejected)
			qs.ReleaseStreamCredit()
			continue
		}
		s.handled.Go(func() {
			defer s.requestDone(qs)
			s.request(qs)
		})
	}
}

func (s *h3Client) close(code uint64) {
	if s.conn != nil { // a test may have a stream alone
		_ = s.conn.CloseWithError(quic.ApplicationErrorCode(code), "")
	}
}

// greet opens the control stream.
func (s *h3Client) greet() (err error) {
	if s.control, err = s.conn.OpenUniStream(); err != nil {
		return err
	}
	var list []byte
	for _, pair := range [][2]uint64{{h3SetFieldSection, maxList}, {h3SetConnect, 1}} {
		list = quicvarint.Append(quicvarint.Append(list, pair[0]), pair[1])
	}
	_, err = s.control.Write(append(appendH3Frame([]byte{h3Control}, h3Settings, len(list)), list...))
	return err
}

// begin counts a new request. It returns false if the connection accepts none.
func (s *h3Client) begin(id quic.StreamID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leaving && id >= s.next {
		return false
	}
	s.next = id + 4
	s.live++
	s.idle.Stop()
	return true
}

// requestDone records the end of a handler.
func (s *h3Client) requestDone(qs *quic.Stream) {
	qs.ReleaseStreamCredit()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.live--; s.live > 0 {
		return
	}
	wait := s.cfg.Idle
	if s.leaving {
		wait = h3Parting
	}
	s.idle.Reset(wait)
}

// shutdown sends GOAWAY. Requests under way may finish.
func (s *h3Client) shutdown() {
	s.mu.Lock()
	s.leaving = true
	id := quicvarint.Append(nil, uint64(s.next))
	if s.live == 0 {
		s.idle.Reset(min(h3Parting, shutdownDelay))
	}
	s.mu.Unlock()
	_ = s.control.SetWriteDeadline(time.Now().Add(s.cfg.Stall))
	_, _ = s.control.Write(append(appendH3Frame(nil, h3GoAway, len(id)), id...)) // else the connection has ended
}

// count counts a request that the client has canceled, or one that was answered. Too many canceled
// ones end the connection, as in HTTP/2.
func (s *h3Client) count(canceled bool) {
	s.mu.Lock()
	if now := rawconn.Now(); now.Sub(s.minute) > time.Minute {
		s.minute, s.canceled = now, 0
	}
	if canceled {
		s.canceled++
	} else if s.canceled > 0 {
		s.canceled--
	}
	flood := s.canceled > resetAllowance
	s.mu.Unlock()
	if flood {
		s.close(h3ExcessiveLoad)
	}
}

// request serves the request of a stream.
func (s *h3Client) request(qs *quic.Stream) {
	st := &h3Stream{c: s, qs: qs}
	_ = qs.SetReadDeadline(time.Now().Add(s.cfg.First))
	switch err := st.begin(); {
	case errors.Is(err, errAnswered):
		qs.CancelRead(h3StreamCode(h3NoError))
		return
	case err != nil:
		s.fail(qs, err)
		return
	}
	_ = qs.SetReadDeadline(time.Time{})
	defer context.AfterFunc(qs.Context(), func() {
		if st.unfinished() {
			s.count(true)
		}
	})()
	defer func() { _ = st.Close() }()
	s.cfg.Handle(st)
}

// fail ends a stream whose client broke a rule, or the connection.
func (s *h3Client) fail(qs h3Transport, err error) {
	fault, ok := errors.AsType[h3Error](err)
	switch {
	case !ok:
		fault.code = h3RequestIncomplete
	case fault.fatal:
		s.close(fault.code)
		return
	}
	s.count(true)
	refuseH3(qs, fault.code)
}

func refuseH3(qs h3Transport, code uint64) {
	qs.CancelRead(h3StreamCode(code))
	qs.CancelWrite(h3StreamCode(code)) // not what Close has ended
}

// acceptOthers reads the client's unidirectional streams.
func (s *h3Client) acceptOthers() {
	for {
		qs, err := s.conn.AcceptUniStream(context.Background())
		if err != nil {
			return
		}
		s.handled.Go(func() {
			defer qs.ReleaseStreamCredit()
			if err := s.other(qs); err != nil {
				s.close(err.code)
			}
		})
	}
}

// other reads a unidirectional stream. It returns an error if the connection must end.
func (s *h3Client) other(qs *quic.ReceiveStream) *h3Error {
	r := bufio.NewReaderSize(qs, 64)
	kind, err := quicvarint.Read(r)
	if err != nil {
		return nil
	}
	if kind > h3Decoder {
		qs.CancelRead(h3StreamCode(h3StreamCreation))
		return nil
	}
	s.mu.Lock()
	again := s.kinds[kind]
	s.kinds[kind] = true
	s.mu.Unlock()
	if again || kind == h3Push {
		return &h3Error{code: h3StreamCreation}
	}
	if kind == h3Control {
		return readH3Control(r)
	}
	_, _ = io.Copy(io.Discard, r) // there is no dynamic table
	return &h3Error{code: h3ClosedCritical}
}

// readH3Control reads the frames of the control stream, of which none matters to a server that does not
// push.
func readH3Control(r *bufio.Reader) *h3Error {
	for first := true; ; first = false {
		kind, err := quicvarint.Read(r)
		var size uint64
		if err == nil {
			size, err = quicvarint.Read(r)
		}
		switch {
		case err != nil:
			return &h3Error{code: h3ClosedCritical}
		case first && kind != h3Settings:
			return &h3Error{code: h3MissingSettings}
		case !first && kind == h3Settings, kind == h3Data, kind == h3Headers, kind == 2, kind == 5, kind == 6, kind == 8, kind == 9:
			return &h3Error{code: h3FrameUnexpected}
		}
		if n, err := io.CopyN(io.Discard, r, int64(min(size, 1<<62))); err != nil || uint64(n) != size {
			return &h3Error{code: h3ClosedCritical}
		}
	}
}
