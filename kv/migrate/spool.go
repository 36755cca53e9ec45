package migrate

import (
	"bytes"
	"io"
	"os"
	"sync"
	"time"
)

// spool is a queue of bytes on disk: what the other server sends while older commands are being
// applied. It takes everything at once, so that the server need not keep it in memory, or give up.
type spool struct {
	file *os.File
	news chan struct{} // wakes the reader; has room for one

	mu       sync.Mutex
	from, to int64 // of the bytes in the file that are still to be read
	err      error // that follows them
}

// newTemp returns a file in dir that is gone once it is closed.
func newTemp(dir string) (*os.File, error) {
	f, err := os.CreateTemp(dir, ".follow-*")
	if err != nil {
		return nil, err
	}
	return f, os.Remove(f.Name())
}

func newSpool(dir string) (*spool, error) {
	f, err := newTemp(dir)
	if err != nil {
		return nil, err
	}
	return &spool{file: f, news: make(chan struct{}, 1)}, nil
}

// Write adds bytes. One goroutine may write, and one read.
func (s *spool) Write(p []byte) (int, error) {
	s.mu.Lock()
	if s.from == s.to && s.from > 0 { // the reader waits
		if err := s.file.Truncate(0); err == nil {
			s.from, s.to = 0, 0
		}
	}
	at := s.to
	s.mu.Unlock()
	n, err := s.file.WriteAt(p, at)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.to += int64(n)
	s.signal()
	return n, err
}

func (s *spool) signal() {
	select {
	case s.news <- struct{}{}:
	default:
	}
}

// end makes Read return err once all bytes are read.
func (s *spool) end(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = err
	}
	s.signal()
}

// Read waits for bytes.
func (s *spool) Read(p []byte) (int, error) {
	for !s.await(time.Hour) {
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.from == s.to {
		return 0, s.err
	}
	n, err := s.file.ReadAt(p[:min(int64(len(p)), s.to-s.from)], s.from)
	s.from += int64(n)
	if n > 0 {
		err = nil
	}
	return n, err
}

// await waits until Read returns at once, or for the given time; then it returns false.
func (s *spool) await(limit time.Duration) bool {
	late := time.NewTimer(limit)
	defer late.Stop()
	for {
		s.mu.Lock()
		ready := s.from < s.to || s.err != nil
		s.mu.Unlock()
		if ready || limit == 0 {
			return ready
		}
		select {
		case <-s.news:
		case <-late.C:
			return false
		}
	}
}

// markReader reads up to a mark, which is the last that arrives until the sender is answered.
type markReader struct {
	r    io.Reader
	mark []byte
	buf  []byte
	out  int // bytes of buf that were returned
}

// Read returns io.EOF at the mark.
func (m *markReader) Read(p []byte) (int, error) {
	for {
		if free := len(m.buf) - m.out - len(m.mark); free > 0 {
			n := copy(p, m.buf[m.out:m.out+free])
			m.out += n
			return n, nil
		}
		if bytes.Equal(m.buf[m.out:], m.mark) {
			return 0, io.EOF
		}
		m.buf = m.buf[:copy(m.buf, m.buf[m.out:])]
		m.out = 0
		at := len(m.buf)
		m.buf = append(m.buf, make([]byte, 64<<10)...)
		n, err := m.r.Read(m.buf[at:])
		m.buf = m.buf[:at+n]
		if n == 0 && err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return 0, err
		}
	}
}
