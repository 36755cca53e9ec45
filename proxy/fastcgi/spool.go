package fastcgi

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"
)

// spool collects a request body until its length is known, because FastCGI needs the length first.
// A large body is kept in a temporary file.
type spool struct {
	size       int64 // bytes that have been added and not yet taken out
	memory     []byte
	readOffset int64 // position of the next part in the file

	mu       sync.Mutex // guards the fields below against a concurrent close
	file     *os.File
	fileSize int64
	closed   bool
}

const (
	maxSpoolMemory = 64 << 10
	spoolReadSize  = 32 << 10
	// maxSpooledTotal limits the files of all requests together. Any client can send such bodies,
	// and must not be able to fill the disk.
	maxSpooledTotal = 1 << 30
)

// spooledTotal is the total size of all spool files.
var spooledTotal atomic.Int64

var errSpoolFull = errors.New("buffered bodies exceed 1 GiB in total; requests with a Content-Length are not buffered")

// add adds a part of the body.
func (s *spool) add(p []byte) error {
	s.size += int64(len(p))
	s.memory = append(s.memory, p...)
	if len(s.memory) < maxSpoolMemory {
		return nil
	}
	return s.store()
}

// store moves the data in memory to the file.
func (s *spool) store() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return os.ErrClosed
	}
	size := int64(len(s.memory))
	if spooledTotal.Add(size) > maxSpooledTotal {
		spooledTotal.Add(-size)
		return errSpoolFull
	}
	s.fileSize += size
	if s.file == nil {
		f, err := os.CreateTemp("", "pingd-body-")
		if err != nil {
			return err
		}
		s.file = f
		// The open file stays usable without a name, and disappears even if the process is killed.
		if err := os.Remove(f.Name()); err != nil {
			return err
		}
	}
	_, err := s.file.Write(s.memory)
	s.memory = s.memory[:0]
	return err
}

// next removes and returns the next part of the body. It may be called only while size is not 0.
func (s *spool) next() ([]byte, error) {
	if s.readOffset == 0 && s.file != nil && len(s.memory) > 0 { // the end of the body is still in memory
		if err := s.store(); err != nil {
			return nil, err
		}
	}
	if s.file == nil {
		part := s.memory
		s.size, s.memory = 0, nil
		return part, nil
	}
	part := make([]byte, min(s.size, spoolReadSize))
	if _, err := s.file.ReadAt(part, s.readOffset); err != nil {
		return nil, err
	}
	s.readOffset += int64(len(part))
	s.size -= int64(len(part))
	return part, nil
}

// close deletes the file. Any goroutine may call it.
func (s *spool) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.closed = true
	spooledTotal.Add(-s.fileSize)
	if s.file != nil {
		_ = s.file.Close()
	}
}
