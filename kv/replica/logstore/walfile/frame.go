package walfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// ErrDamaged is wrapped by errors that are caused by the contents of the file.
var ErrDamaged = errors.New("damaged")

// The layout of raft-wal 0.4 (segment/format.go).
const (
	fileHeaderSize  = 32
	frameHeaderSize = 8
	maxEntry        = 64 << 20
	magic           = 0x58eb6b0d

	frameNone   = 0
	frameEntry  = 1
	frameIndex  = 2
	frameCommit = 3

	sector = 512 // bytes that a disk writes atomically
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Segment is the description of a segment in the log's index.
type Segment struct {
	ID, Base, Codec uint64
	Max             uint64 // last valid entry; 0 for the tail
	IndexStart      uint64 // offset of the table of offsets; 0 unless the segment is full
}

// frameHeader is the decoded header of a frame.
type frameHeader struct {
	kind byte
	size uint32 // payload size of an entry or index frame, without padding
	crc  uint32 // checksum in a commit frame
}

// parseFrame decodes a frame header. ok is false if it is malformed.
//
//	kind (1) | zeros (3) | size or checksum (4, little-endian)
func parseFrame(b []byte) (f frameHeader, ok bool) {
	value := binary.LittleEndian.Uint32(b[4:])
	f.kind = b[0]
	switch f.kind {
	case frameCommit:
		f.crc = value
	case frameEntry, frameIndex:
		f.size = value
	default:
		return f, false
	}
	return f, b[1] == 0 && b[2] == 0 && b[3] == 0
}

// length returns the size of the frame, including its header and the padding to a multiple of 8.
func (f frameHeader) length() int64 { return frameHeaderSize + (int64(f.size)+7)&^7 }

func damaged(at int64, format string, args ...any) error {
	return fmt.Errorf("%w at byte %d: %s", ErrDamaged, at, fmt.Sprintf(format, args...))
}

// readError wraps an error from reading the file. A file that is too short counts as ErrDamaged.
func readError(at int64, err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return damaged(at, "the file is too short")
	}
	return fmt.Errorf("read at byte %d: %w", at, err)
}

// checkFileHeader compares the header of a segment file with the log's index.
//
//	magic (8) | index of the first entry (8) | segment ID (8) | codec (8)
func checkFileHeader(b []byte, s Segment) error {
	switch {
	case binary.LittleEndian.Uint64(b) != magic:
		return damaged(0, "not a segment of a log")
	case binary.LittleEndian.Uint64(b[8:]) != s.Base, binary.LittleEndian.Uint64(b[16:]) != s.ID, binary.LittleEndian.Uint64(b[24:]) != s.Codec:
		return damaged(0, "the header of the segment does not match the index")
	}
	return nil
}
