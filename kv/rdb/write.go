package rdb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
)

// writtenVersion is the RDB version that Writer writes. Loading the file needs Redis 5.0, or 7.0 if
// it contains streams or functions, 7.4 for hashes with expiring fields, and 8.8 for a NewerStream.
const writtenVersion = 9

// Writer writes an RDB file. Create it with NewWriter, call Key and Part for each key, then
// Close. The first error is kept; Err and Close return it.
type Writer struct {
	out io.Writer
	buf []byte
	sum uint64 // checksum of the bytes that have been flushed
	err error

	db         uint64
	dbSelected bool
	kind       Kind
	partsLeft  uint64 // parts of the current value that are still to be written
	stream     *streamWriter
}

// flushThreshold is the buffer size at which the buffer is written.
const flushThreshold = 64 << 10

// NewWriter returns a Writer that writes to w. aux contains the names and values of the file's
// auxiliary fields, alternating.
func NewWriter(w io.Writer, aux ...string) *Writer {
	writer := &Writer{out: w}
	writer.buf = fmt.Appendf(writer.buf, "%s%04d", magic, writtenVersion)
	for i := 0; i+1 < len(aux); i += 2 {
		writer.buf = append(writer.buf, opAux)
		writer.buf = appendString(appendString(writer.buf, []byte(aux[i])), []byte(aux[i+1]))
	}
	return writer
}

// Key begins a key. Exactly k.Len calls of Part must follow. k.Len is 1 for a string.
func (w *Writer) Key(k Key) {
	if w.partsLeft != 0 && w.err == nil {
		w.err = errors.New("write RDB file: the number of elements differs from the announced length")
	}
	kind, ok := typeBytes[k.Kind]
	if !ok && w.err == nil {
		w.err = fmt.Errorf("write RDB file: unsupported type: %s", k.Kind)
	}
	w.appendKeyHeader(k.DB, kind, k.Name, k.ExpireAt)
	w.buf = appendCount(w.buf, k.Kind, k.Len)
	w.kind, w.partsLeft = k.Kind, k.Len
	w.stream = nil
	if k.Kind == Stream || k.Kind == NewerStream {
		w.stream = &streamWriter{newer: k.Kind == NewerStream}
	}
}

// Part writes an element of the current key, in the form that Visitor.Part describes.
func (w *Writer) Part(a, b []byte) {
	w.partsLeft--
	if w.stream == nil {
		w.buf = appendPart(w.buf, w.kind, a, b)
	} else {
		w.buf = w.stream.add(w.buf, a, b)
		if w.partsLeft == 0 {
			w.buf = w.stream.end(w.buf)
		}
	}
	w.flush(flushThreshold)
}

func (w *Writer) appendKeyHeader(db uint64, kind byte, name []byte, expireAt int64) {
	if !w.dbSelected || db != w.db {
		w.buf = appendLength(append(w.buf, opSelect), db)
		w.db, w.dbSelected = db, true
	}
	if expireAt != 0 {
		w.buf = append(w.buf, opExpireMS)
		w.buf = binary.LittleEndian.AppendUint64(w.buf, uint64(expireAt))
	}
	w.buf = appendString(append(w.buf, kind), name)
}

// flush writes the buffer if it has at least size bytes.
func (w *Writer) flush(size int) {
	if len(w.buf) < size || w.err != nil {
		return
	}
	w.sum = checksum(w.sum, w.buf)
	if _, err := w.out.Write(w.buf); err != nil {
		w.err = fmt.Errorf("write RDB file: %w", err)
	}
	w.buf = w.buf[:0]
	if cap(w.buf) > maxReusedBuffer {
		w.buf = nil
	}
}

// Err returns the first error.
func (w *Writer) Err() error { return w.err }

// Close ends the file; it does not close the underlying writer.
func (w *Writer) Close() error {
	if w.partsLeft != 0 && w.err == nil {
		w.err = errors.New("write RDB file: the number of elements differs from the announced length")
	}
	w.buf = append(w.buf, opEOF)
	w.flush(0)
	if w.err != nil {
		return w.err
	}
	w.buf = binary.LittleEndian.AppendUint64(w.buf[:0], w.sum)
	w.flush(0)
	return w.err
}

// typeBytes maps each supported kind to its type byte.
var typeBytes = map[Kind]byte{String: typeString, Hash: typeHash, List: typeList, Set: typeSet, SortedSet: typeZSet2, Stream: typeStream2, HashTTL: typeHashTTL, NewerStream: typeStream5}

// appendCount appends the number of elements, except for a string and a stream.
func appendCount(dst []byte, k Kind, n uint64) []byte {
	switch k {
	case String, Stream, NewerStream:
		return dst
	case HashTTL:
		dst = binary.LittleEndian.AppendUint64(dst, writtenMinExpiry)
	}
	return appendLength(dst, n)
}

// appendPart appends one element.
func appendPart(dst []byte, k Kind, a, b []byte) []byte {
	if k == HashTTL {
		return appendExpiringField(dst, a, b)
	}
	dst = appendString(dst, a)
	switch k {
	case Hash:
		return appendString(dst, b)
	case SortedSet:
		score, _ := strconv.ParseFloat(string(b), 64)
		return binary.LittleEndian.AppendUint64(dst, math.Float64bits(score))
	}
	return dst
}

// appendLength appends n in the length encoding of RDB files. The top two bits of the first byte
// are 00 for a length of 6 bits and 01 for 14 bits. The bytes 0x80 and 0x81 announce 32 and 64
// bits.
func appendLength(dst []byte, n uint64) []byte {
	switch {
	case n < 1<<6:
		return append(dst, byte(n))
	case n < 1<<14:
		return append(dst, 1<<6|byte(n>>8), byte(n))
	case n < 1<<32:
		return binary.BigEndian.AppendUint32(append(dst, 0x80), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(dst, 0x81), n)
}

// appendString appends a string. Like Redis, it stores a string that is a small integer as an
// integer. It does not compress, which would save space in few files and cost time in all.
func appendString(dst, s []byte) []byte {
	const special = 0xc0 // the top two bits of the first byte announce a special encoding
	if len(s) > 0 && len(s) <= len("-2147483648") {
		if n, err := strconv.ParseInt(string(s), 10, 32); err == nil && strconv.FormatInt(n, 10) == string(s) {
			switch {
			case n == int64(int8(n)):
				return append(dst, special|encInt8, byte(n))
			case n == int64(int16(n)):
				return binary.LittleEndian.AppendUint16(append(dst, special|encInt16), uint16(n))
			}
			return binary.LittleEndian.AppendUint32(append(dst, special|encInt32), uint32(n))
		}
	}
	return append(appendLength(dst, uint64(len(s))), s...)
}
