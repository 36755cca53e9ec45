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

// walLog is a raft-wal log, together with the file descriptors that are reserved for its next
// segments.
type walLog struct {
	*wal.WAL
	files  *spareFiles   // holds the reserved descriptors
	cursor segmentCursor // how far the last segment has been read to measure its free space
}

// openWAL opens the write-ahead log in dir with segments of about segmentBytes.
func openWAL(dir string, logger hclog.Logger, segmentBytes int) (*walLog, error) {
	files, err := openSpareFiles(dir)
	if err != nil {
		return nil, err
	}
	meta := &metadb.BoltMetaDB{}
	trimmedMeta := trimmer{MetaStore: meta, dir: dir, trimmed: map[uint64]bool{}} // frees the disk space of truncated segments
	w, err := OpenSegments(dir, files, trimmedMeta, segmentBytes, logger)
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

// metaName is the file that holds the log's index, which lists the segments.
const metaName = "wal-meta.db"

// Close closes the log and its index.
func (l *walLog) Close() error { return errors.Join(l.WAL.Close(), l.files.Close()) }

// OpenSegments opens the write-ahead log that is stored in directory dir of files, with its index
// in meta. It works around bugs of raft-wal 0.4 (see segmentFiler and sealRepairer).
func OpenSegments(dir string, files types.VFS, meta types.MetaStore, size int, logger hclog.Logger) (*wal.WAL, error) {
	reads := &smallReads{VFS: files}
	f := segmentFiler{SegmentFiler: segment.NewFiler(dir, reads), dir: dir, files: files, reads: reads, rewritten: map[string]bool{}}
	return wal.Open(dir, wal.WithLogger(logger), wal.WithMetaStore(sealRepairer{meta, f}),
		wal.WithSegmentFiler(f), wal.WithSegmentSize(size))
}

// sealRepairer repairs the log's index after a crash during the change to a new segment. raft-wal
// first seals the full segment, and then records the seal and the next segment in the index. After
// a crash between the two steps, raft-wal 0.4 would refuse every append with "segment is sealed",
// even after further restarts.
type sealRepairer struct {
	types.MetaStore
	segments segmentFiler
}

// Load reads the index and repairs it if necessary.
func (s sealRepairer) Load(dir string) (types.PersistentState, error) {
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

// segmentFiler creates and opens segments for raft-wal. It wraps raft-wal's own filer, for three
// reasons.
//
// First, it can open a truncated segment. When a deposed leader's uncommitted entries are
// truncated, the log's index marks their segment as sealed, but no table of offsets is written (see
// tailSegment). raft-wal cannot open a sealed segment without that table. segmentFiler therefore
// scans the segment, as raft-wal scans the last segment after a crash. The log's index says which
// of the entries are valid.
//
// Second, it makes sure that the entries in the last segment are on disk (see rewriteSegment).
//
// Third, it returns segments that read entries from the file themselves, which is faster (see
// sealedSegment). raft-wal does not expose the file of a segment, so segmentFiler takes it from
// reads.lastOpened just after raft-wal has opened it.
type segmentFiler struct {
	types.SegmentFiler
	dir       string
	files     types.VFS
	reads     *smallReads     // caches reads of files, and remembers the file that raft-wal opened last
	rewritten map[string]bool // the segments that this process has rewritten
}

// Open opens a sealed segment for reading.
func (f segmentFiler) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	if info.IndexStart == 0 { // the segment was truncated and has no table of offsets
		return f.RecoverTail(info)
	}
	r, err := f.SegmentFiler.Open(info)
	if err != nil {
		return nil, err
	}
	return &sealedSegment{SegmentReader: r, info: info, entries: walfile.Entries{File: f.reads.lastOpened}}, nil
}

// RecoverTail opens the last segment.
func (f segmentFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	if name := segment.FileName(info); !f.rewritten[name] {
		if err := rewriteSegment(f.files, f.dir, info); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("rewrite segment: %w", err)
		}
		f.rewritten[name] = true
	}
	return f.wrapTail(f.SegmentFiler.RecoverTail(info))
}

// Create creates the next segment.
func (f segmentFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	return f.wrapTail(f.SegmentFiler.Create(info))
}

func (f segmentFiler) wrapTail(w types.SegmentWriter, err error) (types.SegmentWriter, error) {
	if err != nil {
		return nil, err
	}
	return &tailSegment{SegmentWriter: w, entries: walfile.Entries{File: f.reads.lastOpened}}, nil
}

// sealedSegment is a full segment, which ends with a table of the offsets of its entries. It reads
// many consecutive entries with one system call, whereas raft-wal would read 64 KiB for each entry.
type sealedSegment struct {
	types.SegmentReader
	info    types.SegmentInfo
	entries walfile.Entries
}

// GetLog implements types.SegmentReader.
func (s *sealedSegment) GetLog(index uint64) (*types.PooledBuffer, error) {
	if index < s.info.MinIndex || index > s.info.MaxIndex {
		return nil, types.ErrNotFound
	}
	var offset [4]byte // the table at IndexStart has 4 bytes for each entry from BaseIndex on
	if _, err := s.entries.File.ReadAt(offset[:], int64(s.info.IndexStart+4*(index-s.info.BaseIndex))); err != nil {
		return nil, fmt.Errorf("read the offset of entry %d: %w", index, err)
	}
	b, err := s.entries.Read(index, int64(binary.LittleEndian.Uint32(offset[:])), s.info.MaxIndex)
	return &types.PooledBuffer{Bs: b}, err
}

// tailSegment is the segment to which entries are appended, until it is full or its last entries
// are truncated. After a truncation, raft-wal 0.4.1 and later would append a table of offsets,
// which older versions of pingd with raft-wal 0.4.0 mistake for damage. tailSegment therefore
// leaves a truncated segment unchanged.
type tailSegment struct {
	types.SegmentWriter
	entries walfile.Entries
}

// GetLog implements types.SegmentReader.
func (s *tailSegment) GetLog(index uint64) (*types.PooledBuffer, error) {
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

// ForceSeal writes nothing. It returns the position of the segment's table of offsets, or 0 if it
// has none.
func (s *tailSegment) ForceSeal() (uint64, error) {
	sealed, start, err := s.Sealed()
	if err != nil || !sealed {
		return 0, err
	}
	return start, nil
}

// rewriteSegment writes the contents of a segment again and syncs them. If a process was killed
// between a write and its sync, or if the sync failed, the next process can read data that a power
// cut would still lose. A sync alone is not enough, because after a failed sync the kernel
// considers the pages clean.
//
// It also clears a torn write, which was never acknowledged. raft-wal would overwrite the torn
// write piece by piece. After the next crash it could mistake the remainder for entries, or the
// segment for a full one.
func rewriteSegment(files types.VFS, dir string, info types.SegmentInfo) error {
	f, err := files.OpenWriter(dir, segment.FileName(info))
	if err != nil {
		return err
	}
	return errors.Join(rewriteAndSync(f, info), f.Close())
}

// rewriteAndSync does the work of rewriteSegment on the open file.
func rewriteAndSync(f types.WritableFile, info types.SegmentInfo) error {
	const chunkSize = 256 << 10
	buf, zeros := make([]byte, chunkSize), make([]byte, chunkSize)
	var offset int64
	var dataEnd int64 // the end of the last chunk that is not all zeros
	for {
		n, readErr := f.ReadAt(buf, offset)
		// Most of the segment has never been written, and is skipped.
		if !bytes.Equal(buf[:n], zeros[:n]) {
			if _, err := f.WriteAt(buf[:n], offset); err != nil {
				return err
			}
			dataEnd = offset + int64(n)
		}
		if errors.Is(readErr, io.EOF) {
			break
		}
		if readErr != nil {
			return readErr
		}
		offset += int64(n)
	}
	end, err := walfile.VerifyTail(f, dataEnd, walfile.Segment{ID: info.ID, Base: info.BaseIndex, Codec: info.Codec, Max: info.MaxIndex})
	if err != nil {
		return err
	}
	// end.At is the end of the last complete write. Overwrite everything after it with zeros.
	if end.TornWrite {
		if _, err := f.WriteAt(make([]byte, dataEnd-end.At), end.At); err != nil {
			return err
		}
	}
	return f.Sync()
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
