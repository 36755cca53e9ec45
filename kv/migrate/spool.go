package migrate

import (
	"bytes"
	"io"
	"os"
	"sync"
	"time"
)

// A spool is an unbounded pipe backed by a file. It buffers the replication stream while the store
// is loading the snapshot or applying earlier commands. Without it, the stream would pile up in the
// source's output buffer until the source disconnects the replica. One goroutine may write while
// another reads.
type spool struct {
	file     *os.File
	readable chan struct{} // wakes the reader; capacity 1

	mu                sync.Mutex
	readPos, writePos int64 // the unread part of the file
	err               error // returned by Read after the last byte
}

// newTempFile creates a file in dir and unlinks it, so that it disappears when it is closed.
func newTempFile(dir string) (*os.File, error) {
	f, err := os.CreateTemp(dir, ".follow-*")
	if err != nil {
		return nil, err
	}
	return f, os.Remove(f.Name())
}

func newSpool(dir string) (*spool, error) {
	f, err := newTempFile(dir)
	if err != nil {
		return nil, err
	}
	return &spool{file: f, readable: make(chan struct{}, 1)}, nil
}

// Write appends p without waiting for the reader.
func (s *spool) Write(p []byte) (int, error) {
	s.mu.Lock()
	if s.readPos == s.writePos && s.readPos > 0 { // everything has been read, so the space can be reused
		if err := s.file.Truncate(0); err == nil {
			s.readPos, s.writePos = 0, 0
		}
	}
	at := s.writePos
	s.mu.Unlock()
	n, err := s.file.WriteAt(p, at)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writePos += int64(n)
	s.signal()
	return n, err
}

func (s *spool) signal() {
	select {
	case s.readable <- struct{}{}:
	default:
	}
}

// closeWithError makes Read return err after the remaining bytes.
func (s *spool) closeWithError(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = err
	}
	s.signal()
}

// Read blocks until there are unread bytes or the spool is closed.
func (s *spool) Read(p []byte) (int, error) {
	for !s.waitReadable(time.Hour) {
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.readPos == s.writePos {
		return 0, s.err
	}
	n, err := s.file.ReadAt(p[:min(int64(len(p)), s.writePos-s.readPos)], s.readPos)
	s.readPos += int64(n)
	if n > 0 {
		err = nil
	}
	return n, err
}

// waitReadable waits until Read would not block. It returns false if the timeout passes first.
func (s *spool) waitReadable(timeout time.Duration) bool {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for {
		s.mu.Lock()
		ready := s.readPos < s.writePos || s.err != nil
		s.mu.Unlock()
		if ready || timeout == 0 {
			return ready
		}
		select {
		case <-s.readable:
		case <-timer.C:
			return false
		}
	}
}

// markReader reads a snapshot whose end is signalled by a mark. The source sends nothing after the
// mark until the replica acknowledges the snapshot, so the mark is always the last input. The
// reader therefore holds back the last len(mark) bytes and compares only those with the mark.
type markReader struct {
	source   io.Reader
	mark     []byte
	buf      []byte
	returned int // the bytes of buf that Read has already returned
}

// Read returns io.EOF at the mark, and io.ErrUnexpectedEOF if the input ends without it.
func (m *markReader) Read(p []byte) (int, error) {
	for {
		if safe := len(m.buf) - m.returned - len(m.mark); safe > 0 { // bytes that cannot be part of the mark
			n := copy(p, m.buf[m.returned:m.returned+safe])
			m.returned += n
			return n, nil
		}
		if bytes.Equal(m.buf[m.returned:], m.mark) {
			return 0, io.EOF
		}
		m.buf = m.buf[:copy(m.buf, m.buf[m.returned:])]
		m.returned = 0
		at := len(m.buf)
		m.buf = append(m.buf, make([]byte, 64<<10)...)
		n, err := m.source.Read(m.buf[at:])
		m.buf = m.buf[:at+n]
		if n == 0 && err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return 0, err
		}
	}
}
