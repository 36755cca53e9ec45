package logstore

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"
)

// spareCount is the number of descriptors that are reserved for the next segment. One would not be
// enough, because another goroutine may take it in the moment when it is free.
const spareCount = 4

// spareFiles is a types.VFS that can create files even when the process has run out of file
// descriptors. A log that cannot start its next segment accepts no more entries, and the node would
// have to exit. spareFiles therefore holds a few descriptors that it closes when necessary, and
// keeps the directory open for syncing.
type spareFiles struct {
	types.VFS
	mu     sync.Mutex
	dir    *os.File
	spares []*os.File
}

// openSpareFiles returns a spareFiles for the files in dir.
func openSpareFiles(dir string) (*spareFiles, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	s := &spareFiles{VFS: fs.New(), dir: d}
	s.refill()
	return s, nil
}

// refill reserves descriptors up to spareCount, as far as any are free.
func (s *spareFiles) refill() {
	for len(s.spares) < spareCount {
		f, err := os.Open(os.DevNull)
		if err != nil {
			return
		}
		s.spares = append(s.spares, f)
	}
}

// Create implements types.VFS.
func (s *spareFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.refill()
	for {
		f, err := s.VFS.Create(dir, name, size)
		if n := len(s.spares); n > 0 && (errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)) {
			_ = s.spares[n-1].Close()
			s.spares = s.spares[:n-1]
			continue
		}
		if file, ok := f.(*fs.File); ok && err == nil {
			return &segmentFile{File: &file.File, dir: s.dir}, nil
		}
		return f, err
	}
}

// OpenWriter implements types.VFS.
func (s *spareFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return &segmentFile{File: f, dir: s.dir}, nil
}

// Delete implements types.VFS.
func (s *spareFiles) Delete(dir, name string) error {
	return errors.Join(os.Remove(filepath.Join(dir, name)), s.dir.Sync())
}

// Close frees all descriptors.
func (s *spareFiles) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.dir.Close()
	for _, f := range s.spares {
		err = errors.Join(err, f.Close())
	}
	s.spares = nil
	return err
}
