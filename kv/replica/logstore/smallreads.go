package logstore

import (
	"io"
	"sync"

	"github.com/hashicorp/raft-wal/types"
)

const (
	smallRead = 64       // maximum size of a cached read, such as a frame header or an offset
	readBlock = 16 << 10 // bytes that such a read loads into the cache
)

// smallReads is a types.VFS that caches small reads. raft-wal reads a few bytes per entry when it
// opens a segment and when it looks up an entry in a sealed segment, and each read would be a
// system call.
type smallReads struct {
	types.VFS
	// lastOpened is the file that was opened or created most recently. raft-wal does not expose the
	// file of a segment, so segmentFiler takes it from here just after raft-wal has opened it.
	lastOpened io.ReaderAt
}

// OpenReader implements types.VFS.
func (s *smallReads) OpenReader(dir, name string) (types.ReadableFile, error) {
	f, err := s.VFS.OpenReader(dir, name)
	if err != nil {
		return nil, err
	}
	read := &sealedFile{Closer: f, readCache: readCache{file: f}}
	s.lastOpened = read
	return read, nil
}

// OpenWriter implements types.VFS.
func (s *smallReads) OpenWriter(dir, name string) (types.WritableFile, error) {
	return s.wrapWritable(s.VFS.OpenWriter(dir, name))
}

// Create implements types.VFS.
func (s *smallReads) Create(dir, name string, size uint64) (types.WritableFile, error) {
	return s.wrapWritable(s.VFS.Create(dir, name, size))
}

func (s *smallReads) wrapWritable(f types.WritableFile, err error) (types.WritableFile, error) {
	if err != nil {
		return nil, err
	}
	s.lastOpened = f
	return &appendFile{WritableFile: f, cache: readCache{file: f}}, nil
}

// readCache caches the part of a file that follows the last small read.
type readCache struct {
	file io.ReaderAt
	mu   sync.Mutex
	from int64 // offset of data in the file
	data []byte
}

// ReadAt implements io.ReaderAt.
func (b *readCache) ReadAt(p []byte, at int64) (int, error) {
	if len(p) > smallRead {
		return b.file.ReadAt(p, at)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.has(p, at) {
		return copy(p, b.data[at-b.from:]), nil
	}
	if b.data == nil {
		b.data = make([]byte, readBlock)
	}
	n, err := b.file.ReadAt(b.data[:readBlock], at)
	b.from, b.data = at, b.data[:n]
	if b.has(p, at) {
		return copy(p, b.data), nil
	}
	return copy(p, b.data), err
}

// has reports whether the cache holds len(p) bytes at offset at. The caller holds b.mu.
func (b *readCache) has(p []byte, at int64) bool {
	return at >= b.from && at+int64(len(p)) <= b.from+int64(len(b.data))
}

func (b *readCache) invalidate() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data = nil
}

// sealedFile is a full segment, which is only read.
type sealedFile struct {
	io.Closer
	readCache
}

// appendFile is a segment that entries are appended to.
type appendFile struct {
	types.WritableFile
	cache readCache
}

// ReadAt implements types.WritableFile.
func (f *appendFile) ReadAt(p []byte, at int64) (int, error) { return f.cache.ReadAt(p, at) }

// WriteAt implements types.WritableFile.
func (f *appendFile) WriteAt(p []byte, at int64) (int, error) {
	n, err := f.WritableFile.WriteAt(p, at)
	f.cache.invalidate()
	return n, err
}
