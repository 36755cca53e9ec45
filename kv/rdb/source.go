package rdb

import (
	"encoding/binary"
	"io"
)

// source is a buffered reader that computes the checksum of the bytes it has returned.
type source struct {
	expander Expander // is told how much memory a compressed string will need; may be nil

	r   io.Reader
	buf []byte
	pos int // index in buf of the next byte
	end int // end of the valid data in buf

	sum          uint64 // checksum of everything before buf[summed]
	summed       int
	bufferOffset int64 // position of buf[0] in the file
}

// bufferSize is the largest size of one read.
const bufferSize = 256 << 10

func newSource(r io.Reader) *source { return &source{r: r, buf: make([]byte, bufferSize)} }

// offset returns the number of bytes read.
func (s *source) offset() int64 { return s.bufferOffset + int64(s.pos) }

// checksum returns the checksum of all bytes read.
func (s *source) checksum() uint64 {
	s.sum = checksum(s.sum, s.buf[s.summed:s.pos])
	s.summed = s.pos
	return s.sum
}

// fill makes at least one more byte available.
func (s *source) fill() error {
	s.checksum() // include the bytes that are about to be dropped
	s.bufferOffset += int64(s.pos)
	s.end = copy(s.buf, s.buf[s.pos:s.end])
	s.pos, s.summed = 0, 0
	const maxEmptyReads = 100 // as in package bufio
	for range maxEmptyReads {
		n, err := s.r.Read(s.buf[s.end:])
		s.end += n
		if n > 0 {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return io.ErrNoProgress
}

// hasMore reports whether another byte follows.
func (s *source) hasMore() bool { return s.pos < s.end || s.fill() == nil }

// readFixed returns the next n bytes, where n is at most 64. They are valid until the next read.
func (s *source) readFixed(n int) ([]byte, error) {
	for s.end-s.pos < n {
		if err := s.fill(); err != nil {
			return nil, s.readError(err)
		}
	}
	b := s.buf[s.pos : s.pos+n]
	s.pos += n
	return b, nil
}

func (s *source) readByte() (byte, error) {
	b, err := s.readFixed(1)
	if err != nil {
		return 0, err
	}
	return b[0], nil
}

// appendBytes appends the next n bytes to dst. dst grows only as the bytes arrive, because n may be
// wrong in a damaged file.
func (s *source) appendBytes(dst []byte, n uint64) ([]byte, error) {
	for n > 0 {
		if s.pos == s.end {
			if err := s.fill(); err != nil {
				return dst, s.readError(err)
			}
		}
		part := s.buf[s.pos:s.end]
		if uint64(len(part)) > n {
			part = part[:n]
		}
		dst = append(dst, part...)
		s.pos += len(part)
		n -= uint64(len(part))
	}
	return dst, nil
}

// skip skips n bytes.
func (s *source) skip(n uint64) error {
	for n > 0 {
		if s.pos == s.end {
			if err := s.fill(); err != nil {
				return s.readError(err)
			}
		}
		step := min(n, uint64(s.end-s.pos))
		s.pos += int(step)
		n -= step
	}
	return nil
}

func (s *source) readUint64() (uint64, error) {
	b, err := s.readFixed(8)
	if err != nil {
		return 0, err
	}
	return binary.LittleEndian.Uint64(b), nil
}

// readLengthOrEncoding reads a length. If encoded is set, n is not a length but one of the special
// encodings of a string (rdb.h, RDB_ENCVAL).
func (s *source) readLengthOrEncoding() (n uint64, encoded bool, err error) {
	first, err := s.readByte()
	if err != nil {
		return 0, false, err
	}
	switch { // the top two bits give the format
	case first>>6 == 0: // 6 bits
		return uint64(first), false, nil
	case first>>6 == 1: // 14 bits
		second, err := s.readByte()
		return uint64(first&0x3f)<<8 | uint64(second), false, err
	case first>>6 == 3: // a special encoding
		return uint64(first & 0x3f), true, nil
	case first == 0x80: // 32 bits
		b, err := s.readFixed(4)
		if err != nil {
			return 0, false, err
		}
		return uint64(binary.BigEndian.Uint32(b)), false, nil
	case first == 0x81: // 64 bits
		b, err := s.readFixed(8)
		if err != nil {
			return 0, false, err
		}
		return binary.BigEndian.Uint64(b), false, nil
	}
	return 0, false, s.formatError("unknown length encoding %#x", first)
}

// readLength reads a length, and rejects the special encodings of a string.
func (s *source) readLength() (uint64, error) {
	n, encoded, err := s.readLengthOrEncoding()
	if err == nil && encoded {
		err = s.formatError("string encoding %d in place of a length", n)
	}
	return n, err
}

// skipLengths skips n lengths.
func (s *source) skipLengths(n int) error {
	for range n {
		if _, err := s.readLength(); err != nil {
			return err
		}
	}
	return nil
}
