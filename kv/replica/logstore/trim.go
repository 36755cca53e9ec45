package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// trimmer wraps the log's index and frees the unused disk space of truncated segments.
//
// Each time the end of the log is truncated, raft-wal seals the segment as it is and allocates
// another one at full size. Without trimming, the files of a leader that is killed repeatedly would
// grow by SegmentBytes each time.
type trimmer struct {
	types.MetaStore
	dir     string
	trimmed map[uint64]bool // IDs of the segments that this process has trimmed
}

// Load reads the index, and trims segments that an earlier process did not.
func (t trimmer) Load(dir string) (types.PersistentState, error) {
	state, err := t.MetaStore.Load(dir)
	if err == nil {
		t.trim(state)
	}
	return state, err
}

// CommitState writes the index, and trims truncated segments.
func (t trimmer) CommitState(state types.PersistentState) error {
	if err := t.MetaStore.CommitState(state); err != nil {
		return err
	}
	t.trim(state)
	return nil
}

// trim trims the segments that were sealed before they were full. They are never written again.
// Errors are ignored, because they only waste space.
func (t trimmer) trim(state types.PersistentState) {
	for _, s := range state.Segments {
		// Skip the tail, which has no seal, and full segments, which have a table of offsets at
		// IndexStart.
		if s.SealTime.IsZero() || s.IndexStart != 0 || t.trimmed[s.ID] {
			continue
		}
		t.trimmed[s.ID] = true
		_ = trimFile(filepath.Join(t.dir, segment.FileName(s)))
	}
}

// trimFile frees the disk space of the zeros at the end of a file, without changing its contents.
func trimFile(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("trim segment: %w", err)
	}
	used, size, err := usedBytes(f)
	if err == nil && used < size {
		err = punchHole(f, used, size-used)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("trim segment %q: %w", path, err)
	}
	return nil
}

// usedBytes returns where the zeros at the end of a file begin, and the size of the
// file.
func usedBytes(r io.ReaderAt) (used, size int64, err error) {
	buf, zeros := make([]byte, 256<<10), make([]byte, 256<<10)
	for {
		n, err := r.ReadAt(buf, size)
		if !bytes.Equal(buf[:n], zeros[:n]) {
			used = size + int64(len(bytes.TrimRight(buf[:n], "\x00")))
		}
		size += int64(n)
		if errors.Is(err, io.EOF) {
			return used, size, nil
		}
		if err != nil {
			return 0, 0, err
		}
	}
}
