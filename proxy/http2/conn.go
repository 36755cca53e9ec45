package http2

import (
	"errors"
	"sync"
	"time"

	"pingd/proxy/rawconn"
)

// errGone is returned by Read and Write of a stream that the peer has reset, or whose
// connection has ended.
var errGone = errors.New("http/2 stream ended early")

// connState is the part that connections to clients and to backends have in common.
type connState struct {
	conn         *rawconn.Conn
	writeTimeout time.Duration // timeout for each write

	mu             sync.Mutex // guards the fields below, the machine and all streams
	machine        *machine
	lastDataAt     rawconn.Instant // when a stream last sent data
	flushing       bool            // a goroutine is writing the output
	spareOutput    []byte          // swapped with the machine's output buffer for each write
	err            error           // set when the connection has failed
	blockedWriters []*stream       // waiting for the connection's window, or for output to be written

	// These fields are used only by a Session.
	wakeLoop     func()    // asks the event loop to write; nil if goroutines do the I/O
	loopWoken    bool      // wakeLoop has been called since the loop last took the output
	readyStreams []*stream // see Session.NextReady
}

// readSize is the size of a read.
const readSize = 32 << 10

// readBuffers pools the buffers of the goroutines that read from connections.
var readBuffers = sync.Pool{New: func() any { return new([readSize]byte) }}

// receive passes received bytes to the machine, and writes any output that they cause.
func (s *connState) receive(p []byte) error {
	s.mu.Lock()
	err := s.machine.Receive(p)
	s.mu.Unlock()
	s.flush()
	return err
}

// flush writes the machine's output. If another goroutine is already writing, that goroutine writes
// the new output too. In a Session, flush asks the event loop to write.
func (s *connState) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wakeLoop != nil {
		if len(s.machine.Output()) > 0 {
			s.requestWrite()
		}
		return
	}
	if s.flushing {
		return
	}
	s.flushing = true
	for len(s.machine.Output()) > 0 && s.err == nil {
		out := s.machine.Swap(s.spareOutput)
		s.mu.Unlock()
		err := s.conn.Write(out, s.writeTimeout)
		s.mu.Lock()
		s.spareOutput = out[:0]
		if cap(out) > 2*outputLimit { // do not keep a buffer that has grown unusually large
			s.spareOutput = nil
		}
		if err != nil {
			s.fail(err)
		}
		s.wakeBlockedWriters()
	}
	s.flushing = false
}

// wakeBlockedWriters wakes the streams that are waiting to send. s.mu must be held.
func (s *connState) wakeBlockedWriters() {
	for _, st := range s.blockedWriters {
		st.wakeWriter()
	}
	s.blockedWriters = s.blockedWriters[:0]
}

// fail closes the connection and ends all of its streams. s.mu must be held.
func (s *connState) fail(err error) {
	if s.err != nil {
		return
	}
	s.loseStreams(err)
	_ = s.conn.Close()
}

// loseStreams records err and marks all streams as lost. s.mu must be held.
func (s *connState) loseStreams(err error) {
	s.err = err
	for _, state := range s.machine.OpenStreams() {
		if st, ok := state.Owner.(*stream); ok {
			st.markLost()
		}
	}
	s.wakeBlockedWriters()
}

// flushAndClose writes the remaining output and closes the connection. s.mu must not be held.
func (s *connState) flushAndClose(err error) {
	s.flush()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fail(err)
}

// wake signals c without blocking.
func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// streamReset handles a stream that the peer has reset, on connections to clients and to backends.
func streamReset(state *streamState) {
	if st, ok := state.Owner.(*stream); ok {
		st.markLost()
	}
}

// windowOpened wakes the writers that flow control has blocked. state is the stream whose window
// has grown, or nil for the window of the connection.
func (s *connState) windowOpened(state *streamState) {
	if state == nil {
		s.wakeBlockedWriters()
		return
	}
	if st, ok := state.Owner.(*stream); ok {
		st.wakeWriter()
	}
}
