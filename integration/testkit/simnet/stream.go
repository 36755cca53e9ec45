package simnet

import (
	"bytes"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// stream is one direction of a connection.
type stream struct {
	net  *Network
	link link

	// writing is held for a whole write, so that concurrent writes do not interleave. It is a
	// channel because a goroutine that waits for a mutex keeps fake time from advancing.
	writing chan struct{}

	mu            sync.Mutex // guards the fields below
	queue         []segment
	queuedBytes   int
	finished      bool      // the queue ends with the end of the stream
	readErr       error     // if set, reads fail with it at once
	writeErr      error     // if set, writes fail with it at once
	readerClosed  bool      // the reader's machine answers bytes with a reset
	resetAt       time.Time // if set, when that reset reaches the writer
	readDeadline  time.Time
	writeDeadline time.Time
	changed       chan struct{} // closed at the next change; nil while no goroutine waits
}

// segment is bytes in flight or, if err is set, the end of the stream.
type segment struct {
	arrives time.Time
	data    []byte
	err     error
}

func newStream(n *Network, l link) *stream {
	return &stream{net: n, link: l, writing: make(chan struct{}, 1)}
}

// update changes the stream and wakes the goroutines that wait for it.
func (s *stream) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	s.wake()
}

// wake wakes the goroutines that wait for a change. s.mu is held.
func (s *stream) wake() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// wait releases s.mu and blocks until the stream changes, event is closed, or the earlier of two
// times comes. A nil event and zero times are ignored.
func (s *stream) wait(event <-chan struct{}, deadline, due time.Time) {
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	changed := s.changed
	s.mu.Unlock()
	if deadline.IsZero() || (!due.IsZero() && due.Before(deadline)) {
		deadline = due
	}
	var expired <-chan time.Time
	if !deadline.IsZero() {
		timer := time.NewTimer(time.Until(deadline))
		defer timer.Stop()
		expired = timer.C
	}
	select {
	case <-changed:
	case <-event:
	case <-expired:
	}
}

// hasCome reports whether t is set and not in the future.
func hasCome(t time.Time) bool { return !t.IsZero() && !t.After(time.Now()) }

func (s *stream) setReadDeadline(t time.Time)  { s.update(func() { s.readDeadline = t }) }
func (s *stream) setWriteDeadline(t time.Time) { s.update(func() { s.writeDeadline = t }) }

// finish makes the reader return err after the queued bytes, unless the stream has an end already.
func (s *stream) finish(err error) {
	arrives := time.Now().Add(s.net.delay())
	s.update(func() {
		if !s.finished {
			s.finished = true
			s.queue = append(s.queue, segment{arrives: arrives, err: err})
		}
		if s.writeErr == nil {
			s.writeErr = syscall.EPIPE
		}
	})
}

// closeWriter closes the writing end. The reader gets the queued bytes and then the error peerReads.
func (s *stream) closeWriter(peerReads error) {
	s.finish(peerReads)
	s.update(func() { s.writeErr = net.ErrClosed })
}

// closeReader closes the reader's end. Its machine sends a reset now if reset is set or bytes are
// unread, and otherwise when the next bytes arrive.
func (s *stream) closeReader(reset bool) {
	resetAt := time.Now().Add(s.net.delay())
	s.update(func() {
		if reset || s.queuedBytes > 0 {
			s.resetAt = resetAt
		}
		s.queue, s.queuedBytes, s.readErr, s.readerClosed = nil, 0, net.ErrClosed, true
	})
}

// abandon ends the reader without an effect on the writer, whose bytes are never read.
func (s *stream) abandon() { s.update(func() { s.readErr = net.ErrClosed }) }

// abort drops the bytes in flight and makes both ends fail with err at once.
func (s *stream) abort(err error) {
	s.update(func() {
		s.queue, s.queuedBytes = nil, 0
		if s.readErr == nil {
			s.readErr = err
		}
		if s.writeErr == nil {
			s.writeErr = err
		}
	})
}

// write queues b, and blocks while the buffer is full.
func (s *stream) write(b []byte) (written int, err error) {
	s.writing <- struct{}{}
	defer func() { <-s.writing }()
	for {
		delay := s.net.delay()
		backOpen, linksChanged := s.net.passable(link{s.link.to, s.link.from})
		s.mu.Lock()
		room := len(b) - written
		if s.net.buffer > 0 {
			room = min(room, s.net.buffer-s.queuedBytes)
		}
		switch {
		case s.writeErr != nil:
			err = s.writeErr
		case hasCome(s.writeDeadline):
			err = os.ErrDeadlineExceeded
		case hasCome(s.resetAt) && backOpen: // the reader's reset has come back
			err = syscall.EPIPE
		case written == len(b): // an empty write
		case room == 0:
			s.wait(linksChanged, s.writeDeadline, time.Time{})
			continue
		case s.readerClosed: // the bytes are dropped, and cause a reset after a round trip
			written = len(b)
			if s.resetAt.IsZero() {
				s.resetAt = time.Now().Add(2 * delay)
			}
		default:
			s.queue = append(s.queue, segment{arrives: time.Now().Add(delay), data: bytes.Clone(b[written : written+room])})
			s.queuedBytes += room
			written += room
			s.wake()
		}
		s.mu.Unlock()
		if err != nil || written == len(b) {
			return written, err
		}
	}
}

// read blocks until bytes or the end of the stream have arrived over an open link.
func (s *stream) read(b []byte) (n int, err error) {
	for len(b) > 0 {
		open, linksChanged := s.net.passable(s.link)
		s.mu.Lock()
		switch {
		case s.readErr != nil:
			err = s.readErr
		case hasCome(s.readDeadline):
			err = os.ErrDeadlineExceeded
		case len(s.queue) == 0:
			s.wait(nil, s.readDeadline, time.Time{})
			continue
		case !open:
			s.wait(linksChanged, s.readDeadline, time.Time{})
			continue
		case !hasCome(s.queue[0].arrives):
			s.wait(nil, s.readDeadline, s.queue[0].arrives)
			continue
		case s.queue[0].err != nil:
			err = s.queue[0].err
		default:
			n = s.take(b)
		}
		s.mu.Unlock()
		break
	}
	return n, err
}

// take moves the bytes that have arrived into b. s.mu is held.
func (s *stream) take(b []byte) (n int) {
	for n < len(b) && len(s.queue) > 0 && s.queue[0].err == nil && hasCome(s.queue[0].arrives) {
		head := &s.queue[0]
		copied := copy(b[n:], head.data)
		n += copied
		head.data = head.data[copied:]
		if len(head.data) == 0 {
			head.data = nil
			s.queue = s.queue[1:]
		}
	}
	s.queuedBytes -= n
	if s.net.buffer > 0 {
		s.wake()
	}
	return n
}
