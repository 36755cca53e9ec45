package http2

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"pingd/proxy/http1"
	"pingd/proxy/httpconv"
	"pingd/proxy/rawconn"
)

// ServerConfig configures Serve. Handle is required.
type ServerConfig struct {
	// Handle is called in a new goroutine for each request. It reads the request from the net.Conn
	// as HTTP/1.1, writes the response as HTTP/1.1 and closes the net.Conn. The net.Conn also has
	// the methods OnGone and Base.
	Handle func(net.Conn)
	// Streams is the number of concurrent requests that a client may send (default 100).
	Streams int
	// FirstRequestTimeout is the timeout for the first request (default 10s).
	FirstRequestTimeout time.Duration
	// IdleTimeout is how long the connection may stay without requests after that (default 60s).
	IdleTimeout time.Duration
	// WriteTimeout is the timeout for each write (default 30s).
	WriteTimeout time.Duration
}

func (c ServerConfig) withDefaults() ServerConfig {
	set := func(d *time.Duration, def time.Duration) {
		if *d <= 0 {
			*d = def
		}
	}
	set(&c.FirstRequestTimeout, 10*time.Second)
	set(&c.IdleTimeout, 60*time.Second)
	set(&c.WriteTimeout, 30*time.Second)
	if c.Streams <= 0 {
		c.Streams = 100
	}
	return c
}

// clientConn is a connection from a client, on which this side is the HTTP/2 server.
//
// Both Serve and Session use a clientConn. Under Serve, each request gets a goroutine. Under a
// Session, an event loop serves the requests: wakeLoop is then set, new streams have inLoop set,
// and markReady queues them for the loop.
type clientConn struct {
	connState
	cfg            ServerConfig
	handlers       sync.WaitGroup
	activeRequests int             // including canceled requests whose handlers are still running; guarded by mu
	idleSince      atomic.Int64    // a rawconn.Instant; 0 while there are active requests
	gotRequest     atomic.Bool     // a request has been received
	minuteStart    rawconn.Instant // when the machine's abuse counters were last reset
	shuttingDown   atomic.Bool
}

// Serve serves the client on conn. early holds bytes that have already been read from conn. When
// ctx ends, Serve finishes the requests in progress and accepts no others. When it returns, conn is
// closed and every handler has returned.
func Serve(ctx context.Context, conn net.Conn, early []byte, cfg ServerConfig) {
	s := &clientConn{connState: connState{conn: rawconn.New(conn)}, cfg: cfg.withDefaults()}
	s.writeTimeout = s.cfg.WriteTimeout
	s.machine = newServerMachine((*requestEvents)(s), s.cfg.Streams)
	s.idleSince.Store(int64(rawconn.Now()))
	ended, shutdownDone := make(chan struct{}), make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(shutdownDone)
		s.shutdown(ended)
	})
	err := s.receive(early)
	buf := readBuffers.Get().(*[readSize]byte)
	for err == nil {
		err = s.readOnce(buf[:])
	}
	readBuffers.Put(buf)
	s.flushAndClose(err)
	close(ended)
	if !stop() {
		<-shutdownDone
	}
	s.handlers.Wait()
}

// readOnce reads and processes one piece of input. It returns an error when the connection must
// end.
func (s *clientConn) readOnce(buf []byte) error {
	deadline := s.idleDeadline()
	n, err := s.conn.Read(buf, deadline)
	switch {
	case err == nil:
		// The machine, which implements the protocol, limits resets and frames without content. The
		// limits are per minute, or a long-lived connection would eventually reach them.
		if now := rawconn.Now(); now.Sub(s.minuteStart) > time.Minute {
			s.minuteStart = now
			s.mu.Lock()
			s.machine.ResetAbuseCounters()
			s.mu.Unlock()
		}
		return s.receive(buf[:n])
	case errors.Is(err, rawconn.ErrInterrupted):
		s.conn.Resume()
	case !errors.Is(err, os.ErrDeadlineExceeded):
		return err
	}
	if s.drained() {
		return net.ErrClosed
	}
	return s.closeIfIdle()
}

// idleDeadline returns the next time at which the connection may have been idle for too long.
func (s *clientConn) idleDeadline() rawconn.Instant {
	idle := s.idleTimeout()
	if since := rawconn.Instant(s.idleSince.Load()); since != 0 {
		return since.After(idle)
	}
	return rawconn.Now().After(idle)
}

func (s *clientConn) idleTimeout() time.Duration {
	if s.gotRequest.Load() {
		return s.cfg.IdleTimeout
	}
	return min(s.cfg.FirstRequestTimeout, s.cfg.IdleTimeout)
}

// closeIfIdle returns an error, which ends the connection, if there has been no request for too
// long.
func (s *clientConn) closeIfIdle() error {
	since := rawconn.Instant(s.idleSince.Load())
	if since == 0 || rawconn.Now().Sub(since) < s.idleTimeout() {
		return nil
	}
	s.mu.Lock()
	s.machine.GoAway(RefuseNewStreams)
	s.mu.Unlock()
	return net.ErrClosed // the caller writes the GOAWAY
}

// shutdown sends a first GOAWAY, and the final GOAWAY after httpconv.ShutdownDelay unless the
// connection has ended by then.
func (s *clientConn) shutdown(ended <-chan struct{}) {
	s.shuttingDown.Store(true)
	if s.gotRequest.Load() { // a client that saw GOAWAY before its first request would not send it
		s.mu.Lock()
		s.machine.GoAway(AcceptStreamsInFlight)
		s.mu.Unlock()
		s.flush()
	}
	t := time.NewTimer(httpconv.ShutdownDelay)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ended:
		return
	}
	s.mu.Lock()
	s.machine.GoAway(RefuseNewStreams)
	s.mu.Unlock()
	s.flush()
	s.conn.Interrupt()
}

// drained reports whether the connection is shutting down and has no requests left.
func (s *clientConn) drained() bool {
	if !s.shuttingDown.Load() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.machine.SentFinalGoAway() && s.activeRequests == 0
}

// requestEvents is the handler of a clientConn. Its methods are called with the connection's mu
// held.
type requestEvents clientConn

// Headers handles a request, or trailers.
func (e *requestEvents) Headers(state *streamState, fields []headerField, end, tooLong bool) {
	s := (*clientConn)(e)
	// A second header block on a stream holds its trailers.
	if st, ok := state.Owner.(*stream); ok {
		st.addTrailers(fields, end)
		return
	}
	switch {
	case tooLong: // send a response with status 431, and stop the rest of the request
		s.machine.AddField(":status", "431", false /* sensitive */)
		s.machine.Headers(state, true /* end */)
		s.machine.Reset(state, codeNone)
		return
	case s.activeRequests >= 2*s.cfg.Streams: // too many handlers of canceled requests are still running
		s.machine.Reset(state, codeRefusedStream)
		return
	}
	st := s.newRequestStream(state)
	var err error
	// Convert the headers to HTTP/1.1 text, which the handler reads from st.in.
	st.in, st.body, err = httpconv.AppendRequest(st.in, fields, end, httpconv.WebSocketKey(fields))
	if err != nil {
		s.machine.CountReset()
		s.machine.Reset(state, codeProtocol)
		return
	}
	st.inputEnded = end
	// st.out parses the handler's response. It only needs to know whether the method is HEAD,
	// because the response then has no body.
	method := http1.GET
	for i := range fields {
		if fields[i].Name == ":method" && fields[i].Value == "HEAD" {
			method = http1.HEAD
		}
	}
	st.out.Begin(false /* request */, method)
	state.Owner = st
	s.activeRequests++
	s.idleSince.Store(0)
	s.gotRequest.Store(true)
	if st.inLoop {
		s.markReady(st)
		return
	}
	st.finished = s.requestDone
	s.handlers.Go(func() {
		// Grow the new goroutine's stack once, instead of in several steps.
		rawconn.GrowStack()
		defer func() { _ = st.Close() }()
		s.cfg.Handle(st)
	})
}

// newRequestStream returns the stream for a new request.
func (s *clientConn) newRequestStream(state *streamState) *stream {
	if s.wakeLoop == nil {
		return newStream(&s.connState, state)
	}
	st := loopStreams.Get().(*stream)
	st.shared, st.state = &s.connState, state
	st.inLoop = true
	return st
}

// requestDone records the end of a handler.
func (s *clientConn) requestDone() {
	s.mu.Lock()
	shouldClose := s.noteRequestEnded()
	// An event loop closes the connection itself when it next writes, so wake the loop instead.
	if shouldClose && s.wakeLoop != nil {
		s.requestWrite()
		shouldClose = false
	}
	s.mu.Unlock()
	if shouldClose {
		s.conn.Interrupt() // wakes the reader, which returns
	}
}

// noteRequestEnded records the end of a request, and reports whether the connection should now be
// closed. s.mu must be held.
func (s *clientConn) noteRequestEnded() bool {
	s.activeRequests--
	if s.activeRequests == 0 {
		s.idleSince.Store(int64(rawconn.Now()))
	}
	return s.activeRequests == 0 && s.machine.SentFinalGoAway()
}

// Data implements handler.
func (e *requestEvents) Data(hs *streamState, p []byte, end bool) { e.addBody(hs, p, end) }

// Reset implements handler.
func (e *requestEvents) Reset(hs *streamState, _ errorCode) { streamReset(hs) }

// Window implements handler.
func (e *requestEvents) Window(hs *streamState) { e.windowOpened(hs) }

// GoAway implements handler.
func (e *requestEvents) GoAway(uint32, errorCode) {}
