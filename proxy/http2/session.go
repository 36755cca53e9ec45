package http2

import (
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"pingd/proxy/rawconn"
)

// Session is a client's connection that an event loop serves. It neither reads, writes nor waits:
//
//	loop --bytes--> Receive --> News --> Stream.Text, Stream.Send
//	loop <--bytes-- Output, Sent
//
// A Stream that takes a goroutine is detached: then it is the same net.Conn as those of Serve. Only
// the loop may call the methods of a Session, and of its Streams before they are detached.
type Session struct{ clientConn }

// NewSession returns the session of the client on conn, which is only asked for its addresses.
// cfg.Handle is not used. tell is called from any goroutine when there is output that the loop does not
// know of, or the last detached stream has ended.
func NewSession(conn net.Conn, cfg ServerConfig, tell func()) *Session {
	s := &Session{clientConn{connState: connState{conn: rawconn.New(conn), tell: tell}, cfg: cfg.withDefaults()}}
	s.stall = s.cfg.Stall
	s.m = newServerMachine((*requestEvents)(&s.clientConn), s.cfg.Streams)
	s.busy.Store(int64(rawconn.Now()))
	return s
}

// Receive handles bytes from the client. After an error the output is to be written, and the connection
// closed.
func (s *Session) Receive(p []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := rawconn.Now(); now.Sub(s.period) > time.Minute {
		s.period = now
		s.m.NextMinute()
	}
	return s.m.Receive(p)
}

// News returns a stream that has begun, has got text, may send again or is lost, or nil.
func (s *Session) News() *Stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.news) == 0 {
		return nil
	}
	st := s.news[0]
	s.news = slices.Delete(s.news, 0, 1)
	st.listed = false
	return (*Stream)(st)
}

// Output returns the bytes to write. They are valid until Sent is called.
func (s *Session) Output() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked = false
	out := s.m.Swap(s.spare)
	s.spare = out
	return out
}

// Sent tells that the output has been written, or copied: streams that wait may send again.
func (s *Session) Sent() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if cap(s.spare) > smallOutput {
		if cap(s.spare) == largeOutput {
			outputs.Put((*[largeOutput]byte)(s.spare[:largeOutput]))
		}
		s.spare = nil
	}
	s.wakeWaiting()
}

const (
	// smallOutput is the largest buffer that a connection keeps without output.
	smallOutput = 2 << 10
	// largeOutput is room for outputLimit, and for heads.
	largeOutput = outputLimit + 16<<10
)

// outputs has buffers for the output of connections that send much.
var outputs = sync.Pool{New: func() any { return new([largeOutput]byte) }}

// makeRoom prepares the output for n bytes that are added at once. s.mu is held.
func (s *connState) makeRoom(n int) {
	if out := s.m.Output(); n > smallOutput && cap(out) < largeOutput && s.tell != nil {
		s.m.out = append(outputs.Get().(*[largeOutput]byte)[:0], out...)
	}
}

// GoAway announces the end of the connection; see machine.GoAway.
func (s *Session) GoAway(final bool) {
	s.leaving.Store(true)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.m.GoAway(final)
}

// Drained reports whether the connection is to be closed: its end was announced, and it has no requests.
func (s *Session) Drained() bool { return s.drained() }

// errIdle ends a connection that was without requests for too long.
var errIdle = errors.New("no requests")

// Idle returns when to ask again whether the connection has been without requests for too long, 0 while it has
// requests. Then it returns an error, as Receive does.
func (s *Session) Idle() (rawconn.Instant, error) {
	if s.busy.Load() == 0 {
		return 0, nil
	}
	if s.closeIfIdle() != nil {
		return 0, errIdle
	}
	return s.limit(), nil
}

// Touch tells that a connection without requests is still in use.
func (s *Session) Touch() {
	if s.busy.Load() != 0 {
		s.busy.Store(int64(rawconn.Now()))
	}
}

// End ends all streams.
func (s *Session) End() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lose(net.ErrClosed)
}

// Detach returns a stream as a connection for a goroutine, which has to close it. early is read from it
// before the rest of the text.
func (s *Session) Detach(st *Stream, early []byte) net.Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := (*stream)(st)
	s.unlist(p)
	p.inline, p.owner, p.finished = false, nil, s.requestDone
	p.readable, p.writable = make(chan struct{}, 1), make(chan struct{}, 1)
	p.in, p.off = append(early, p.in[p.off:]...), 0
	return p
}

// Close closes a stream, which must not be used any more; see stream.Close.
func (s *Session) Close(st *Stream) {
	s.mu.Lock()
	p := (*stream)(st)
	in := p.in[:0]
	p.close()
	s.unlist(p)
	s.ended()
	s.mu.Unlock()
	if cap(in) > keptHead {
		in = nil
	}
	p.in, p.s, p.hs, p.owner, p.out.Buf = in, nil, nil, nil, nil
	p.off, p.ended, p.lost, p.closed, p.complete = 0, false, false, false, false
	inlines.Put(p)
}

// unlist removes a stream from the lists of those to be woken. s.mu is held.
func (s *connState) unlist(st *stream) {
	is := func(other *stream) bool { return other == st }
	if st.listed {
		s.news = slices.DeleteFunc(s.news, is)
		st.listed = false
	}
	if len(s.waiting) > 0 {
		s.waiting = slices.DeleteFunc(s.waiting, is)
	}
}

// list adds a stream to the news. s.mu is held.
func (s *connState) list(st *stream) {
	if !st.listed && !st.closed {
		st.listed = true
		s.news = append(s.news, st)
	}
}

// ask asks the loop to write. s.mu is held.
func (s *connState) ask() {
	if !s.asked {
		s.asked = true
		s.tell()
	}
}

// Stream is a request of a Session.
type Stream stream

// inlines holds streams that are not used.
var inlines = sync.Pool{New: func() any { return new(stream) }}

// Owner returns what SetOwner has set, nil for a new stream.
func (st *Stream) Owner() any { return st.owner }

// SetOwner sets what Owner returns.
func (st *Stream) SetOwner(o any) { st.owner = o }

// Text returns what has come of the request, as HTTP/1.1. It is valid until Took is called.
func (st *Stream) Text() []byte { return st.in[st.off:] }

// Took removes the first n bytes of Text. It reports whether there is output: the client may wait for its window.
func (st *Stream) Took(n int) bool {
	s := st.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if !st.closed {
		(*stream)(st).took(n)
	}
	return len(s.m.Output()) > 0
}

// Lost reports whether the client has canceled the request or is gone.
func (st *Stream) Lost() bool { return st.lost }

// DelayedByOthers reports whether a stream that cannot send waits only for others; see stream.Behind.
func (st *Stream) DelayedByOthers() bool { return (*stream)(st).DelayedByOthers() }

// Send sends as much of p, text of the response, as the client's windows allow. The stream is among
// the news when it can send more.
func (st *Stream) Send(p []byte) (int, error) {
	s := st.s
	s.mu.Lock()
	defer s.mu.Unlock()
	n, err := (*stream)(st).put(p)
	if err == nil && n < len(p) && st.hs.send > 0 { // else its own window has to open
		(*stream)(st).await()
	}
	return n, err
}
