package simdisk

import (
	"bytes"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
)

// SectorSize is the size of the largest write that a power cut cannot tear.
const SectorSize = 512

// File is an open file. It is safe for concurrent use.
type File struct {
	mount    *Mount
	contents *contents
}

// ReadAt implements io.ReaderAt.
func (f *File) ReadAt(b []byte, offset int64) (n int, err error) {
	f.mount.disk.Locked(func() {
		c, at := f.contents, int(offset)
		left := max(c.size, len(c.cached)) - at
		n = max(0, min(len(b), left))
		clear(b[:n])
		if at < len(c.cached) {
			copy(b[:n], c.cached[at:])
		}
		if left <= 0 || n < len(b) {
			err = io.EOF
		}
	})
	return n, err
}

// WriteAt implements io.WriterAt. The bytes are durable only after Sync.
func (f *File) WriteAt(b []byte, offset int64) (int, error) {
	f.mount.change(func() {
		c, w := f.contents, write{offset: int(offset), data: bytes.Clone(b)}
		c.cached = w.applyTo(c.cached)
		c.unsynced = append(c.unsynced, w)
	})
	return len(b), nil
}

// Sync makes the file and all writes to it durable. It takes no time: see Mount.WaitForSync.
func (f *File) Sync() (err error) {
	f.mount.change(func() {
		if err = f.mount.syncError(); err != nil {
			return
		}
		c := f.contents
		for _, w := range c.unsynced {
			c.synced = w.applyTo(c.synced)
		}
		c.unsynced, c.durable = nil, true
	})
	return err
}

// Close does nothing. In particular, it does not sync.
func (f *File) Close() error { return nil }

// contents is the state of one file.
type contents struct {
	size     int     // the size at creation; bytes that were never written are zero
	cached   []byte  // what processes read: synced with all unsynced writes applied
	synced   []byte  // what is on the disk
	unsynced []write // oldest first
	durable  bool    // the file itself survives a power cut
}

// write is one write to a file. Its data is never modified.
type write struct {
	offset int
	data   []byte
}

// applyTo copies the write into file, which grows if necessary.
func (w write) applyTo(file []byte) []byte {
	if missing := w.offset + len(w.data) - len(file); missing > 0 {
		file = append(file, make([]byte, missing)...)
	}
	copy(file[w.offset:], w.data)
	return file
}

// directory holds files by name.
type directory map[string]*contents

func (dir directory) clone() directory {
	clone := directory{}
	for name, c := range dir {
		clone[name] = &contents{
			size: c.size, cached: bytes.Clone(c.cached), synced: bytes.Clone(c.synced),
			unsynced: slices.Clone(c.unsynced), durable: c.durable,
		}
	}
	return clone
}

// afterPowerCut returns a copy of the files that a power cut leaves.
func (dir directory) afterPowerCut(rng *rand.Rand) directory {
	left := directory{}
	for _, name := range slices.Sorted(maps.Keys(dir)) { // sorted, so that a seed always loses the same data
		c := dir[name]
		// A file that was never synced disappears in half of the cases.
		if !c.durable && rng.IntN(2) == 0 {
			continue
		}
		data := bytes.Clone(c.synced)
		for _, w := range survivingWrites(c.unsynced, rng) {
			data = w.applyTo(data)
		}
		left[name] = &contents{size: c.size, cached: data, synced: bytes.Clone(data), durable: true}
	}
	return left
}

// survivingWrites chooses which unsynced writes of a file reach the disk before a power cut: none,
// random sectors, or the oldest writes.
func survivingWrites(unsynced []write, rng *rand.Rand) (survivors []write) {
	switch rng.IntN(3) {
	case 1: // random sectors
		for _, w := range unsynced {
			for from := 0; from < len(w.data); {
				to := min(len(w.data), from+SectorSize-(w.offset+from)%SectorSize)
				if rng.IntN(2) == 0 {
					survivors = append(survivors, write{offset: w.offset + from, data: w.data[from:to]})
				}
				from = to
			}
		}
	case 2: // the oldest writes
		for _, w := range unsynced {
			if rng.IntN(2) == 0 {
				break
			}
			survivors = append(survivors, w)
		}
	}
	return survivors
}
