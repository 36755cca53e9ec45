package keyspace

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"

	"pingd/kv/engine/value"
)

// blockWriter groups the records of a snapshot into checksummed blocks. A block begins with its
// length and its xxhash64, 8 bytes each, little endian.
type blockWriter struct {
	w       io.Writer
	written int64  // in bytes
	buf     []byte // space for the block header, followed by the records
	err     error
}

// begin starts a new block.
func (b *blockWriter) begin() { b.buf = append(b.buf[:0], make([]byte, blockHeaderSize)...) }

// writeRaw writes p as it is. After the first error it does nothing.
func (b *blockWriter) writeRaw(p []byte) {
	if b.err != nil {
		return
	}
	n, err := b.w.Write(p)
	b.written += int64(n)
	if err != nil {
		b.err = fmt.Errorf("write snapshot: %w", err)
	}
}

// flush writes the block if it holds at least size bytes.
func (b *blockWriter) flush(size int) error {
	body := b.buf[blockHeaderSize:]
	if len(body) < size || b.err != nil {
		return b.err
	}
	binary.LittleEndian.PutUint64(b.buf, uint64(len(body)))
	binary.LittleEndian.PutUint64(b.buf[8:], xxhash.Sum64(body))
	b.writeRaw(b.buf)
	b.begin()
	return b.err
}

// writeLargeEntry writes an entry as a block of its own without buffering it. The length and the
// checksum precede the data, so it encodes the entry twice.
func (b *blockWriter) writeLargeEntry(ent *Entry) error {
	if err := b.flush(1); err != nil { // write the pending records, if any
		return err
	}
	size, sum := 0, xxhash.New()
	measure := value.Encoder{Flush: func(p []byte) {
		size += len(p)
		_, _ = sum.Write(p)
	}}
	ent.encode(&measure)
	measure.Close()
	header := binary.LittleEndian.AppendUint64(nil, uint64(size))
	b.writeRaw(binary.LittleEndian.AppendUint64(header, sum.Sum64()))
	write := value.Encoder{B: measure.B, Flush: b.writeRaw}
	ent.encode(&write)
	write.Close()
	return b.err
}

// maxBlock is the length beyond which the header of a block must be corrupt.
const maxBlock = 1 << 40

// blockReader reads the blocks of a snapshot and verifies their checksums.
type blockReader struct {
	r      io.Reader
	buf    bytes.Buffer
	sum    uint64         // the checksum in the header of the current block
	digest *xxhash.Digest // hashes a large block as it is read; nil for a small block
}

// next returns a decoder for the records of the next block. It verifies a small block at once. A
// large block is decoded as it is read, and finishBlock verifies it. Memory is allocated only for
// bytes that were read, so a corrupt length is harmless.
func (b *blockReader) next() (*value.Decoder, error) {
	var header [blockHeaderSize]byte
	if _, err := io.ReadFull(b.r, header[:]); err != nil {
		return nil, wrapReadError(err)
	}
	size := binary.LittleEndian.Uint64(header[:])
	b.sum, b.digest = binary.LittleEndian.Uint64(header[8:]), nil
	if size == 0 || size > maxBlock {
		return nil, fmt.Errorf("%w: block of %d bytes", ErrSnapshotCorrupt, size)
	}
	if size > largeBlock {
		b.digest = xxhash.New()
		return value.NewDecoder(io.TeeReader(b.r, b.digest), size), nil
	}
	b.buf.Reset()
	if _, err := io.CopyN(&b.buf, b.r, int64(size)); err != nil {
		return nil, wrapReadError(err)
	}
	if xxhash.Sum64(b.buf.Bytes()) != b.sum {
		return nil, errChecksum
	}
	return &value.Decoder{B: b.buf.Bytes()}, nil
}

// finishBlock checks a block after its records have been read.
func (b *blockReader) finishBlock(d *value.Decoder) error {
	switch {
	case d.Err() != nil:
		return wrapReadError(d.Err())
	case d.Bad:
		return fmt.Errorf("%w: bad record", ErrSnapshotCorrupt)
	case b.digest != nil && b.digest.Sum64() != b.sum:
		return errChecksum
	}
	return nil
}

var errChecksum = fmt.Errorf("%w: checksum does not match", ErrSnapshotCorrupt)

// wrapReadError distinguishes truncated input from an I/O error.
func wrapReadError(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: it ends too early", ErrSnapshotCorrupt)
	}
	return fmt.Errorf("read: %w", err)
}
