package http2

import (
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"pingd/proxy/rawconn"
)

// Session is a client connection that an event loop serves. A Session never reads, writes or waits.
// The loop passes input to Receive, handles the streams that NextReady returns, and writes Output,
// after which it calls Sent.
//
// If a request needs a goroutine, Detach turns its Stream into the same kind of net.Conn that Serve
// uses. Only the loop may call the methods of a Session, and of the Streams that have not been
// detached.
type Session struct{ clientConn }

// NewSession returns a Session for the client on conn, which is used only for its addresses.
// cfg.Handle is ignored. wakeLoop is called, from any goroutine, when a detached stream has
// produced output or the connection may be ready to close.
func NewSession(conn net.Conn, cfg ServerConfig, wakeLoop func()) *Session {
	s := &Session{clientConn{connState: connState{conn: rawconn.New(conn), wakeLoop: wakeLoop}, cfg: cfg.withDefaults()}}
	s.writeTimeout = s.cfg.WriteTimeout
	s.machine = newServerMachine((*requestEvents)(&s.clientConn), s.cfg.Streams)
	s.idleSince.Store(int64(rawconn.Now()))
	return s
}

// Receive handles bytes from the client. After an error, the loop must write the output and close
// the connection.
func (s *Session) Receive(p []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := rawconn.Now(); now.Sub(s.minuteStart) > time.Minute {
		s.minuteStart = now
		s.machine.ResetAbuseCounters()
	}
	return s.machine.Receive(p)
}

// NextReady returns a stream that needs attention, or nil. Such a stream is new, has more input,
// can send again, or has been lost.
func (s *Session) NextReady() *Stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.readyStreams) == 0 {
		return nil
	}
	st := s.readyStreams[0]
	s.readyStreams = slices.Delete(s.readyStreams, 0, 1)
	st.isReady = false
	return (*Stream)(st)
}

// Output returns the bytes to write. They are valid until Sent is called.
func (s *Session) Output() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loopWoken = false
	out := s.machine.Swap(s.spareOutput)
	s.spareOutput = out
	return out
}

// Sent reports that the output has been written or copied. Streams that were blocked may send
// again.
func (s *Session) Sent() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if cap(s.spareOutput) > smallOutput {
		if cap(s.spareOutput) == largeOutput {
			outputBuffers.Put((*[largeOutput]byte)(s.spareOutput[:largeOutput]))
		}
		s.spareOutput = nil
	}
	s.wakeBlockedWriters()
}

const (
	// smallOutput is the size of the largest output buffer that a connection keeps between writes.
	smallOutput = 2 << 10
	// largeOutput leaves room for outputLimit and some headers.
	largeOutput = outputLimit + 16<<10
)

// outputBuffers pools the output buffers of connections that send a lot.
var outputBuffers = sync.Pool{New: func() any { return new([largeOutput]byte) }}

// reserveOutput switches a Session to a large pooled output buffer if n bytes are about to be
// added. s.mu must be held.
func (s *connState) reserveOutput(n int) {
	if out := s.machine.Output(); n > smallOutput && cap(out) < largeOutput && s.wakeLoop != nil {
		s.machine.out = append(outputBuffers.Get().(*[largeOutput]byte)[:0], out...)
	}
}

// GoAway announces the end of the connection; see machine.GoAway.
func (s *Session) GoAway(final bool) {
	s.shuttingDown.Store(true)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.machine.GoAway(final)
}

// Drained reports whether the connection should be closed, because it has sent its final GOAWAY and
// has no requests.
func (s *Session) Drained() bool { return s.drained() }

// errIdle ends a connection that has had no requests for too long.
var errIdle = errors.New("no requests")

// CheckIdle returns an error if the connection has had no requests for too long, which the loop
// must handle like an error of Receive. Otherwise it returns the time of the next check, or 0 while
// there are requests.
func (s *Session) CheckIdle() (rawconn.Instant, error) {
	if s.idleSince.Load() == 0 {
		return 0, nil
	}
	if s.closeIfIdle() != nil {
		return 0, errIdle
	}
	return s.idleDeadline(), nil
}

// Touch restarts the idle timeout of a connection without requests.
func (s *Session) Touch() {
	if s.idleSince.Load() != 0 {
		s.idleSince.Store(int64(rawconn.Now()))
	}
}

// End marks all streams as lost.
func (s *Session) End() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loseStreams(net.ErrClosed)
}

// Detach converts st to a net.Conn for a goroutine, which must close it. Reads first return the
// bytes in early, and then the remaining input.
func (s *Session) Detach(st *Stream, early []byte) net.Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	inner := (*stream)(st)
	s.forgetStream(inner)
	inner.inLoop, inner.owner = false, nil
	inner.finished = s.requestDone
	inner.readable, inner.writable = make(chan struct{}, 1), make(chan struct{}, 1)
	inner.in, inner.inOffset = append(early, inner.in[inner.inOffset:]...), 0
	return inner
}

// Close closes a stream, which must not be used any more; see stream.Close.
func (s *Session) Close(st *Stream) {
	s.mu.Lock()
	inner := (*stream)(st)
	in := inner.in[:0]
	inner.close()
	s.forgetStream(inner)
	s.noteRequestEnded()
	s.mu.Unlock()
	if cap(in) > maxKeptInput {
		in = nil
	}
	inner.in, inner.inOffset = in, 0
	inner.shared, inner.state = nil, nil
	inner.owner, inner.out.Buf = nil, nil
	inner.inputEnded, inner.outputComplete = false, false
	inner.lost, inner.closed = false, false
	loopStreams.Put(inner)
}

// forgetStream removes st from readyStreams and blockedWriters. s.mu must be held.
func (s *connState) forgetStream(st *stream) {
	isThis := func(other *stream) bool { return other == st }
	if st.isReady {
		s.readyStreams = slices.DeleteFunc(s.readyStreams, isThis)
		st.isReady = false
	}
	if len(s.blockedWriters) > 0 {
		s.blockedWriters = slices.DeleteFunc(s.blockedWriters, isThis)
	}
}

// markReady adds st to readyStreams. s.mu must be held.
func (s *connState) markReady(st *stream) {
	if !st.isReady && !st.closed {
		st.isReady = true
		s.readyStreams = append(s.readyStreams, st)
	}
}

// requestWrite asks the event loop to write the output. s.mu must be held.
func (s *connState) requestWrite() {
	if !s.loopWoken {
		s.loopWoken = true
		s.wakeLoop()
	}
}

// Stream is one request of a Session.
type Stream stream

// loopStreams pools the streams of Sessions.
var loopStreams = sync.Pool{New: func() any { return new(stream) }}

// Owner returns the value that was passed to SetOwner, or nil for a new stream.
func (st *Stream) Owner() any { return st.owner }

// SetOwner attaches the loop's state for the request to the stream.
func (st *Stream) SetOwner(o any) { st.owner = o }

// Input returns the unread part of the request as HTTP/1.1 text. It is valid until Consume is
// called.
func (st *Stream) Input() []byte { return st.in[st.inOffset:] }

// Consume removes the first n bytes of Input. It reports whether the Session has output, which may
// be a WINDOW_UPDATE that the client is waiting for.
func (st *Stream) Consume(n int) bool {
	s := st.shared
	s.mu.Lock()
	defer s.mu.Unlock()
	if !st.closed {
		(*stream)(st).consumeInput(n)
	}
	return len(s.machine.Output()) > 0
}

// Lost reports whether the client has canceled the request or is gone.
func (st *Stream) Lost() bool { return st.lost }

// DelayedByOthers reports whether a stream that cannot send is waiting only for other streams; see
// stream.DelayedByOthers.
func (st *Stream) DelayedByOthers() bool { return (*stream)(st).DelayedByOthers() }

// Send sends as much of p as flow control allows. p is a part of the response as HTTP/1.1 text.
// NextReady returns the stream when it can send more.
func (st *Stream) Send(p []byte) (int, error) {
	s := st.shared
	s.mu.Lock()
	defer s.mu.Unlock()
	n, err := (*stream)(st).writeAvailable(p)
	if err == nil && n < len(p) && st.state.sendWindow > 0 { // with a closed stream window, the WINDOW_UPDATE wakes the stream
		(*stream)(st).addToBlockedWriters()
	}
	return n, err
}
