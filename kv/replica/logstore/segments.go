package logstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"pingd/kv/replica/logstore/walfile"
)

// walLog is a write-ahead log with the descriptors that it holds for its next files.
type walLog struct {
	*wal.WAL
	files  *spareFiles
	cursor segmentCursor
}

// openWAL opens the write-ahead log in dir with segments of about segmentBytes.
func openWAL(dir string, logger hclog.Logger, segmentBytes int) (*walLog, error) {
	files, err := openSpareFiles(dir)
	if err != nil {
		return nil, err
	}
	meta := &metadb.BoltMetaDB{}
	w, err := OpenSegments(dir, files, trimmer{meta, dir, map[uint64]bool{}}, segmentBytes, logger)
	if err != nil {
		return nil, errors.Join(err, meta.Close(), files.Close())
	}
	l := &walLog{WAL: w, files: files}
	// The index and the names of new files may not have reached the disk.
	if err := errors.Join(syncFile(filepath.Join(dir, metaName)), syncFile(dir)); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// metaName is the file of the log's index.
const metaName = "wal-meta.db"

// Close closes the log and its index.
func (l *walLog) Close() error { return errors.Join(l.WAL.Close(), l.files.Close()) }

// OpenSegments opens the write-ahead log in dir of files, with its index in meta. It
// works around faults of raft-wal 0.4 (see filer and sealer).
func OpenSegments(dir string, files types.VFS, meta types.MetaStore, size int, logger hclog.Logger) (*wal.WAL, error) {
	reads := &smallReads{VFS: files}
	f := filer{segment.NewFiler(dir, reads), dir, files, reads, map[string]bool{}}
	return wal.Open(dir, wal.WithLogger(logger), wal.WithMetaStore(sealer{meta, f}),
		wal.WithSegmentFiler(f), wal.WithSegmentSize(size))
}

// sealer completes the index after a crash between sealing a full segment and recording
// that, with the next segment, in the index. raft-wal 0.4 would refuse every append
// ("segment is sealed"), also after a restart.
type sealer struct {
	types.MetaStore
	segments filer
}

// Load reads the index and completes it.
func (s sealer) Load(dir string) (types.PersistentState, error) {
	state, err := s.MetaStore.Load(dir)
	if err != nil || len(state.Segments) == 0 {
		return state, err
	}
	last := &state.Segments[len(state.Segments)-1]
	if !last.SealTime.IsZero() {
		return state, nil
	}
	tail, err := s.segments.RecoverTail(*last)
	if errors.Is(err, os.ErrNotExist) {
		return state, nil
	}
	if err != nil {
		return state, err
	}
	sealed, start, err := tail.Sealed()
	if err := errors.Join(err, tail.Close()); err != nil || !sealed {
		return state, err
	}
	now := time.Now()
	last.SealTime, last.MaxIndex, last.IndexStart = now, tail.LastIndex(), start
	next := types.SegmentInfo{
		ID: state.NextSegmentID, BaseIndex: last.MaxIndex + 1, MinIndex: last.MaxIndex + 1,
		Codec: last.Codec, SizeLimit: last.SizeLimit, CreateTime: now,
	}
	state.NextSegmentID++
	state.Segments = append(state.Segments, next)
	return state, s.CommitState(state)
}

// filer creates and opens segments.
//
// When the uncommitted entries of a deposed leader are truncated, the segment is marked
// as sealed and has no index of its own (see cutSegment), which raft-wal does not open.
// filer reads such a segment through instead, like an unsealed one after a crash. The
// index of the log says which of its entries are valid.
//
// The entries in the last segment may also not have reached the disk: see renew.
type filer struct {
	types.SegmentFiler
	dir     string
	files   types.VFS
	reads   *smallReads
	renewed map[string]bool // by this process
}

// Open opens a sealed segment for reading.
func (f filer) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	if info.IndexStart == 0 {
		return f.RecoverTail(info)
	}
	r, err := f.SegmentFiler.Open(info)
	if err != nil {
		return nil, err
	}
	return &fullSegment{r, info, walfile.Entries{File: f.reads.last}}, nil
}

// RecoverTail opens the last segment.
func (f filer) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	if name := segment.FileName(info); !f.renewed[name] {
		if err := renew(f.files, f.dir, info); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("renew segment: %w", err)
		}
		f.renewed[name] = true
	}
	return f.written(f.SegmentFiler.RecoverTail(info))
}

// Create creates the next segment.
func (f filer) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	return f.written(f.SegmentFiler.Create(info))
}

func (f filer) written(w types.SegmentWriter, err error) (types.SegmentWriter, error) {
	if err != nil {
		return nil, err
	}
	return &cutSegment{w, walfile.Entries{File: f.reads.last}}, nil
}

// fullSegment is a segment that ends with the offsets of its entries. It reads many entries at once,
// raft-wal each one with 64 KiB.
type fullSegment struct {
	types.SegmentReader
	info    types.SegmentInfo
	entries walfile.Entries
}

// GetLog implements types.SegmentReader.
func (s *fullSegment) GetLog(index uint64) (*types.PooledBuffer, error) {
	if index < s.info.MinIndex || index > s.info.MaxIndex {
		return nil, types.ErrNotFound
	}
	var offset [4]byte
	if _, err := s.entries.File.ReadAt(offset[:], int64(s.info.IndexStart+4*(index-s.info.BaseIndex))); err != nil {
		return nil, fmt.Errorf("read where entry %d is: %w", index, err)
	}
	b, err := s.entries.Read(index, int64(binary.LittleEndian.Uint32(offset[:])), s.info.MaxIndex)
	return &types.PooledBuffer{Bs: b}, err
}

// cutSegment is a segment that is written to, until it is full or its last entries are
// removed. In the second case raft-wal 0.4.1 and later end it with an index, which the
// versions of pingd with raft-wal 0.4.0 take for damage. So it stays as it is.
type cutSegment struct {
	types.SegmentWriter
	entries walfile.Entries
}

// GetLog implements types.SegmentReader.
func (s *cutSegment) GetLog(index uint64) (*types.PooledBuffer, error) {
	last := s.LastIndex()
	offsets, ok := s.SegmentWriter.(interface{ OffsetForFrame(uint64) (uint32, error) })
	if !ok {
		return s.SegmentWriter.GetLog(index)
	}
	at, err := offsets.OffsetForFrame(index)
	if err != nil {
		return nil, err
	}
	b, err := s.entries.Read(index, int64(at), last)
	return &types.PooledBuffer{Bs: b}, err
}

// ForceSeal returns where the index of the segment is; 0 if it has none.
func (s *cutSegment) ForceSeal() (uint64, error) {
	sealed, start, err := s.Sealed()
	if err != nil || !sealed {
		return 0, err
	}
	return start, nil
}

// renew writes the contents of a file again and syncs them. If a process was killed
// between a write and its sync, or the sync failed, the next process reads the data,
// although a power cut would lose it. A sync alone is not enough: after a failed one
// the kernel considers the pages clean.
//
// The rest of a write that a crash cut short is cleared. It was never acknowledged. Raft-wal would
// overwrite it piece by piece, and take what remains of it for entries after the next crash, or
// the segment for a full one.
func renew(files types.VFS, dir string, info types.SegmentInfo) error {
	f, err := files.OpenWriter(dir, segment.FileName(info))
	if err != nil {
		return err
	}
	buf, zeros := make([]byte, 256<<10), make([]byte, 256<<10)
	written := int64(0) // end of what is not zero
	for at := int64(0); err == nil; {
		var n int
		n, err = f.ReadAt(buf, at)
		// Most of the segment was never written, and remains so.
		at += int64(n)
		if !bytes.Equal(buf[:n], zeros[:n]) {
			written = at
			if _, werr := f.WriteAt(buf[:n], at-int64(n)); werr != nil {
				err = werr
			}
		}
	}
	if errors.Is(err, io.EOF) {
		end, terr := walfile.Tail(f, written, walfile.Segment{ID: info.ID, Base: info.BaseIndex, Codec: info.Codec, Max: info.MaxIndex})
		if terr != nil {
			err = terr
		} else if end.Rest {
			if _, werr := f.WriteAt(make([]byte, written-end.At), end.At); werr != nil {
				err = werr
			}
		}
	}
	if errors.Is(err, io.EOF) {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// syncFile syncs a file or a directory.
func syncFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("sync %q: %w", path, err)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("sync %q: %w", path, err)
	}
	return nil
}
