package walfile

import (
	"fmt"
	"io"
	"sync"
)

// readAhead is the number of bytes that are read at once. Most entries are much smaller.
const readAhead = 64 << 10

// Entries reads the entries of one segment. When consecutive entries are read, as at the start of a
// node, one system call serves many of them. It is safe for concurrent use.
type Entries struct {
	File io.ReaderAt

	mu           sync.Mutex
	from         int64  // offset of block
	block        []byte // never modified, because callers keep parts of it
	lastComplete uint64 // the last entry that was complete when block was read
}

// Read returns the contents of the entry whose frame begins at offset at. last is the last entry
// that is complete in the file. The caller must not modify the result.
func (e *Entries) Read(index uint64, at int64, last uint64) ([]byte, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if b, ok := e.find(index, at); ok {
		return b, nil
	}
	if err := e.load(at, readAhead, last); err != nil {
		return nil, err
	}
	if b, ok := e.find(index, at); ok {
		return b, nil
	}
	// Either the entry is larger than the block, or the file is damaged.
	if len(e.block) < frameHeaderSize {
		return nil, damaged(at, "entry %d is cut short", index)
	}
	f, ok := parseFrame(e.block)
	if !ok || f.kind != frameEntry || f.size > maxEntry {
		return nil, damaged(at, "no entry begins here, the index says %d", index)
	}
	if err := e.load(at, f.length(), last); err != nil {
		return nil, err
	}
	b, ok := e.find(index, at)
	if !ok {
		return nil, damaged(at, "entry %d is cut short", index)
	}
	if f.size > readAhead { // do not keep a large entry in memory
		e.block = nil
	}
	return b, nil
}

// find returns an entry if the cached block contains all of it.
func (e *Entries) find(index uint64, at int64) ([]byte, bool) {
	from := at - e.from
	if index > e.lastComplete || from < 0 || from+frameHeaderSize > int64(len(e.block)) {
		return nil, false
	}
	f, ok := parseFrame(e.block[from:])
	end := from + frameHeaderSize + int64(f.size)
	if !ok || f.kind != frameEntry || f.size > maxEntry || end > int64(len(e.block)) {
		return nil, false
	}
	return e.block[from+frameHeaderSize : end : end], true
}

// load replaces the cached block with up to size bytes from offset at. last is the last entry that
// is complete in the file.
func (e *Entries) load(at, size int64, last uint64) error {
	b := make([]byte, size)
	n, err := e.File.ReadAt(b, at)
	if n == 0 && err != nil {
		return fmt.Errorf("read entries at byte %d: %w", at, err)
	}
	e.from, e.block, e.lastComplete = at, b[:n], last
	return nil
}
