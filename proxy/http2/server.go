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
	// Handle serves the request of a stream, in a goroutine. It reads the request from the
	// connection as HTTP/1.1, writes the response and closes the connection, which also has
	// the methods OnGone and Base.
	Handle func(net.Conn)
	// Streams is the number of concurrent requests that a client may send (default 100).
	Streams int
	// First is the time limit for the first request (default 10s), Idle that between later
	// ones (default 60s).
	First, Idle time.Duration
	// Stall is the time limit for each write (default 30s).
	Stall time.Duration
}

func (c ServerConfig) withDefaults() ServerConfig {
	set := func(d *time.Duration, def time.Duration) {
		if *d <= 0 {
			*d = def
		}
	}
	set(&c.First, 10*time.Second)
	set(&c.Idle, 60*time.Second)
	set(&c.Stall, 30*time.Second)
	if c.Streams <= 0 {
		c.Streams = 100
	}
	return c
}

// shutdownDelay is the time in which requests that a client has sent before it received
// GOAWAY are still accepted.
const shutdownDelay = 500 * time.Millisecond

// clientConn is a connection of a client.
type clientConn struct {
	connState
	cfg     ServerConfig
	handled sync.WaitGroup
	live    int             // running handlers, including those of canceled requests
	busy    atomic.Int64    // when live became 0; 0 while it is not
	served  atomic.Bool     // a request has been received
	period  rawconn.Instant // start of the minute for which the machine counts
	leaving atomic.Bool
}

// Serve serves the client on conn, from which early has been read already. When ctx ends,
// it finishes the requests under way and accepts no others. On return conn is closed and
// every handler has returned.
func Serve(ctx context.Context, conn net.Conn, early []byte, cfg ServerConfig) {
	s := &clientConn{connState: connState{conn: rawconn.New(conn)}, cfg: cfg.withDefaults()}
	s.stall = s.cfg.Stall
	s.m = newServerMachine((*requestEvents)(s), s.cfg.Streams)
	s.busy.Store(int64(rawconn.Now()))
	ended, left := make(chan struct{}), make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(left)
		s.shutdown(ended)
	})
	err := s.take(early)
	buf := readBuffers.Get().(*[readSize]byte)
	for err == nil {
		err = s.next(buf[:])
	}
	readBuffers.Put(buf)
	s.end(err)
	close(ended)
	if !stop() {
		<-left
	}
	s.handled.Wait()
}

// next reads once.
func (s *clientConn) next(buf []byte) error {
	limit := s.limit()
	n, err := s.conn.Read(buf, limit)
	switch {
	case err == nil:
		if now := rawconn.Now(); now.Sub(s.period) > time.Minute {
			s.period = now
			s.mu.Lock()
			s.m.NextMinute()
			s.mu.Unlock()
		}
		return s.take(buf[:n])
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

// limit returns the time at which to check for idleness.
func (s *clientConn) limit() rawconn.Instant {
	idle := s.idle()
	if since := rawconn.Instant(s.busy.Load()); since != 0 {
		return since.After(idle)
	}
	return rawconn.Now().After(idle)
}

func (s *clientConn) idle() time.Duration {
	if s.served.Load() {
		return s.cfg.Idle
	}
	return min(s.cfg.First, s.cfg.Idle)
}

// closeIfIdle ends the connection if it has been without requests for too long.
func (s *clientConn) closeIfIdle() error {
	since := rawconn.Instant(s.busy.Load())
	if since == 0 || rawconn.Now().Sub(since) < s.idle() {
		return nil
	}
	s.mu.Lock()
	s.m.GoAway(true)
	s.mu.Unlock()
	return net.ErrClosed // end sends the GOAWAY
}

// shutdown sends GOAWAY, unless the connection ends first.
func (s *clientConn) shutdown(ended <-chan struct{}) {
	s.leaving.Store(true)
	if s.served.Load() { // else the first request is on its way, and the client would not send it
		s.mu.Lock()
		s.m.GoAway(false)
		s.mu.Unlock()
		s.flush()
	}
	t := time.NewTimer(shutdownDelay)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ended:
		return
	}
	s.mu.Lock()
	s.m.GoAway(true)
	s.mu.Unlock()
	s.flush()
	s.conn.Interrupt()
}

// drained reports whether the connection is shutting down and has no requests left.
func (s *clientConn) drained() bool {
	if !s.leaving.Load() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m.GoneAway() && s.live == 0
}

// requestEvents handles the events of a client's connection. The connection's mu is held.
type requestEvents clientConn

// Headers handles a request, or trailers.
func (e *requestEvents) Headers(hs *streamState, fields []headerField, end, tooLong bool) {
	s := (*clientConn)(e)
	if st, ok := hs.Owner.(*stream); ok {
		st.addTrailers(fields, end)
		return
	}
	switch {
	case tooLong:
		s.m.Field(":status", "431", false)
		s.m.Headers(hs, true)
		s.m.Reset(hs, codeNone)
		return
	case s.live >= 2*s.cfg.Streams: // canceled, but their handlers are still running
		s.m.Reset(hs, codeRefusedStream)
		return
	}
	st := s.begin(hs)
	var err error
	st.in, st.body, err = httpconv.AppendRequest(st.in, fields, end, httpconv.WebSocketKey(fields))
	if err != nil {
		s.m.CountReset()
		s.m.Reset(hs, codeProtocol)
		return
	}
	st.ended = end
	method := http1.GET
	for i := range fields {
		if fields[i].Name == ":method" && fields[i].Value == "HEAD" {
			method = http1.HEAD
		}
	}
	st.out.Begin(false, method)
	hs.Owner = st
	s.live++
	s.busy.Store(0)
	s.served.Store(true)
	if st.inline {
		s.list(st)
		return
	}
	st.finished = s.requestDone
	s.handled.Go(func() {
		rawconn.GrowStack()
		defer func() { _ = st.Close() }()
		s.cfg.Handle(st)
	})
}

// begin returns the stream for a new request.
func (s *clientConn) begin(hs *streamState) *stream {
	if s.tell == nil {
		return newStream(&s.connState, hs)
	}
	st := inlines.Get().(*stream)
	st.s, st.hs, st.inline = &s.connState, hs, true
	return st
}

// requestDone records the end of a handler.
func (s *clientConn) requestDone() {
	s.mu.Lock()
	over := s.ended()
	if over && s.tell != nil {
		s.ask()
		over = false
	}
	s.mu.Unlock()
	if over {
		s.conn.Interrupt() // wakes the reader, which returns
	}
}

// ended records the end of a request, and reports whether the connection is to end as well. s.mu is held.
func (s *clientConn) ended() bool {
	s.live--
	if s.live == 0 {
		s.busy.Store(int64(rawconn.Now()))
	}
	return s.live == 0 && s.m.GoneAway()
}

// Data implements handler.
func (e *requestEvents) Data(hs *streamState, p []byte, end bool) { e.addBody(hs, p, end) }

// Reset implements handler.
func (e *requestEvents) Reset(hs *streamState, _ errorCode) { streamReset(hs) }

// Window implements handler.
func (e *requestEvents) Window(hs *streamState) { e.window(hs) }

// GoAway implements handler.
func (e *requestEvents) GoAway(uint32, errorCode) {}
