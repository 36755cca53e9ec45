package walfile

import (
	"encoding/binary"
	"hash/crc32"
	"io"
)

// reader reads a segment batch by batch. It keeps the file in memory, which is about as
// much as raft-wal itself needs for one write.
type reader struct {
	data        []byte   // the contents of the file
	nextBatchAt int64    // offset of the next batch; the first batch includes the file header
	offsets     []uint32 // offsets of the entries in valid batches
	offsetTable int64    // offset of the table of offsets; 0 until it has been read
}

// loadSegment reads a segment without its trailing zeros. Segments are allocated at their full
// size, so they are often mostly zeros.
func loadSegment(r io.ReaderAt, size int64) (*reader, error) {
	step := min(size, 1<<20)
	b := make([]byte, 0, size+frameHeaderSize) // untouched pages take no memory
	for at := int64(0); at < size; at += step {
		part := b[len(b) : int64(len(b))+min(step, size-at)]
		if _, err := r.ReadAt(part, at); err != nil {
			return nil, readError(at, err)
		}
		b = b[:len(b)+len(part)]
		if allZero(part) {
			rest, err := restIsZero(r, at+int64(len(part)), size)
			if err != nil {
				return nil, err
			}
			if rest {
				break
			}
		}
	}
	n := len(b)
	for n > 0 && b[n-1] == 0 {
		n--
	}
	return &reader{data: b[:(n+7)&^7]}, nil // rounded up to a multiple of 8, at which frames end
}

func allZero(b []byte) bool {
	for len(b) >= 8 {
		if binary.LittleEndian.Uint64(b) != 0 {
			return false
		}
		b = b[8:]
	}
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}

// restIsZero reports whether the file contains only zeros from offset at on.
func restIsZero(r io.ReaderAt, at, size int64) (bool, error) {
	part := make([]byte, min(1<<20, size-at))
	for ; at < size; at += int64(len(part)) {
		part = part[:min(int64(len(part)), size-at)]
		if _, err := r.ReadAt(part, at); err != nil {
			return false, readError(at, err)
		}
		if !allZero(part) {
			return false, nil
		}
	}
	return true, nil
}

// end returns the end of the nonzero bytes, rounded up to a multiple of 8.
func (r *reader) end() int64 { return int64(len(r.data)) }

// frameAt decodes the frame header at an offset. ok is false at the end of the data and for a
// malformed header.
func (r *reader) frameAt(at int64) (f frameHeader, ok bool) {
	if at+frameHeaderSize > r.end() {
		return f, false
	}
	return parseFrame(r.data[at:])
}

// batch describes the frames of one write.
type batch struct {
	from, commit int64 // offsets of its first frame and of its commit frame
	crc          uint32
	offsets      []uint32
	offsetTable  int64 // offset of the table of offsets; 0 if the batch has none
}

// nextBatch reads the frames of the next batch. ok is false if they do not end with a commit frame.
func (r *reader) nextBatch() (b batch, ok bool) {
	b.from = r.nextBatchAt
	at := max(r.nextBatchAt, fileHeaderSize)
	for {
		f, ok := r.frameAt(at)
		if !ok || f.size > maxEntry {
			return b, false
		}
		switch f.kind {
		case frameCommit:
			// After a truncation, raft-wal may end a segment with a batch that has only an index
			// frame.
			b.commit, b.crc = at, f.crc
			return b, len(b.offsets) > 0 || b.offsetTable != 0
		case frameEntry:
			b.offsets = append(b.offsets, uint32(at))
		case frameIndex:
			b.offsetTable = at + frameHeaderSize
		}
		at += f.length()
	}
}

// valid reports whether the checksum of the batch matches.
func (r *reader) valid(b batch) bool {
	return crc32.Checksum(r.data[b.from:b.commit], castagnoli) == b.crc
}

// accept records a valid batch and advances to the next one.
func (r *reader) accept(b batch) {
	r.nextBatchAt = b.commit + frameHeaderSize
	r.offsets = append(r.offsets, b.offsets...)
	if b.offsetTable != 0 {
		r.offsetTable = b.offsetTable
	}
}

// VerifySealed verifies a segment to which nothing more is appended. It checks all batches, the
// table of offsets if the segment is full, and that the segment has the entries that the log's
// index lists. It returns ErrDamaged or an error from r.
func VerifySealed(r io.ReaderAt, size int64, s Segment) error {
	if s.IndexStart == 0 { // truncated while it was the tail
		end, err := VerifyTail(r, size, s)
		if err == nil && end.Last < s.Max {
			err = damaged(end.At, "it ends with entry %d, the index says %d", end.Last, s.Max)
		}
		return err
	}
	in, err := loadSegment(r, size)
	if err != nil {
		return err
	}
	for in.offsetTable == 0 {
		b, ok := in.nextBatch()
		if !ok || !in.valid(b) {
			return damaged(in.nextBatchAt, "checksum of the entries from %d on does not match", s.Base+uint64(len(in.offsets)))
		}
		in.accept(b)
	}
	if err := checkFileHeader(in.data, s); err != nil {
		return err
	}
	switch list := in.data[in.offsetTable:]; {
	case uint64(in.offsetTable) != s.IndexStart:
		return damaged(in.offsetTable, "the list of offsets is here, the index says %d", s.IndexStart)
	case s.Base+uint64(len(in.offsets)) <= s.Max:
		return damaged(in.offsetTable, "it has %d entries from %d on, the index says up to %d", len(in.offsets), s.Base, s.Max)
	default:
		// The table has 4 bytes for each entry.
		for i, want := range in.offsets {
			if len(list) < 4*i+4 || binary.LittleEndian.Uint32(list[4*i:]) != want {
				return damaged(in.offsetTable, "the list of offsets does not match the entries")
			}
		}
	}
	return nil
}

// End describes the end of the tail.
type End struct {
	Last      uint64 // last complete entry; the segment's first index minus 1 if there is none
	At        int64  // offset of the next entry
	TornWrite bool   // a torn write follows, which was never acknowledged
}

// VerifyTail verifies the segment to which entries are appended, and returns where it ends. It
// returns ErrDamaged or an error from r.
func VerifyTail(r io.ReaderAt, size int64, s Segment) (End, error) {
	in, err := loadSegment(r, size)
	if err != nil {
		return End{}, err
	}
	for {
		b, ok := in.nextBatch()
		if !ok || !in.valid(b) {
			break
		}
		in.accept(b)
	}
	next := s.Base + uint64(len(in.offsets))
	if in.nextBatchAt > 0 {
		if err := checkFileHeader(in.data, s); err != nil {
			return End{}, err
		}
	}
	// Nonzero bytes after the last valid batch are normally a write that a crash interrupted.
	// provesDamage reports whether such a write cannot explain them.
	torn := in.end() > in.nextBatchAt
	if torn && in.provesDamage() {
		return End{}, damaged(in.nextBatchAt, "checksum of the entries from %d on does not match", next)
	}
	return End{Last: next - 1, At: in.nextBatchAt, TornWrite: torn}, nil
}
