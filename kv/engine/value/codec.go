package value

import (
	"bytes"
	"encoding/binary"
	"io"
)

// bufferSize is the number of bytes that an Encoder buffers before it flushes, and that a Decoder
// reads at once.
const bufferSize = 64 << 10

// AppendBytes appends b, prefixed with its length.
func AppendBytes(dst, b []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(b)))
	return append(dst, b...)
}

// Encoder writes the stored form of values.
type Encoder struct {
	B []byte // the output that has not been flushed
	// Flush, if not nil, is called with B whenever B has grown to bufferSize bytes, so that a large
	// value is never buffered completely. The bytes are valid only during the call.
	Flush func([]byte)
}

// Append appends the stored form of v, without its kind.
func Append(dst []byte, v Value) []byte {
	e := Encoder{B: dst}
	v.Encode(&e)
	return e.B
}

// Close flushes the remaining bytes.
func (e *Encoder) Close() {
	if e.Flush != nil && len(e.B) > 0 {
		e.Flush(e.B)
		e.B = e.B[:0]
	}
}

// Uvarint writes an unsigned number.
func (e *Encoder) Uvarint(n uint64) { e.B = binary.AppendUvarint(e.B, n) }

// Varint writes a signed number.
func (e *Encoder) Varint(n int64) { e.B = binary.AppendVarint(e.B, n) }

// Byte writes one byte.
func (e *Encoder) Byte(b byte) { e.B = append(e.B, b) }

// Bytes writes b, prefixed with its length.
func (e *Encoder) Bytes(b []byte) {
	if e.Flush != nil && len(b) >= bufferSize { // pass b on without copying it
		e.Uvarint(uint64(len(b)))
		e.Close()
		e.Flush(b)
		return
	}
	e.B = AppendBytes(e.B, b)
	e.flush()
}

// String writes s as Bytes does.
func (e *Encoder) String(s string) {
	e.B = append(binary.AppendUvarint(e.B, uint64(len(s))), s...)
	e.flush()
}

// flush passes B to Flush once it has reached bufferSize.
func (e *Encoder) flush() {
	if e.Flush != nil && len(e.B) >= bufferSize {
		e.Flush(e.B)
		e.B = e.B[:0]
	}
}

// Decoder reads what an Encoder wrote. After the first error, Bad is set and every read returns a
// zero value.
type Decoder struct {
	B   []byte // the unread input; with src, only the buffered part of it
	Bad bool

	src  io.Reader // nil if B is the complete input
	left uint64    // bytes not yet read from src
	err  error     // returned by src
}

// NewDecoder returns a decoder for the next n bytes of r. It reads them on demand.
func NewDecoder(r io.Reader, n uint64) *Decoder { return &Decoder{src: r, left: n} }

// Err returns the read error that caused Bad to be set, or nil.
func (d *Decoder) Err() error { return d.err }

// Fail marks the input as bad.
func (d *Decoder) Fail() { d.B, d.left, d.Bad = nil, 0, true }

// More reports whether there is more to read.
func (d *Decoder) More() bool { return len(d.B) > 0 || d.left > 0 }

// fill reads until B has n bytes, and reports whether it does. It uses a new buffer, so slices that
// were returned earlier stay valid. Memory grows with the bytes that are read, not with a length
// that the input claims.
func (d *Decoder) fill(n uint64) bool {
	if n <= uint64(len(d.B)) {
		return true
	}
	if d.left == 0 || n-uint64(len(d.B)) > d.left {
		return false
	}
	more := min(max(n-uint64(len(d.B)), bufferSize), d.left)
	buf := bytes.NewBuffer(append(make([]byte, 0, len(d.B)+bufferSize), d.B...))
	if _, err := io.CopyN(buf, d.src, int64(more)); err != nil {
		d.Fail()
		d.err = err
		return false
	}
	d.B, d.left = buf.Bytes(), d.left-more
	return true
}

// fillVarint reads until B holds a complete varint or the rest of the input.
func (d *Decoder) fillVarint() {
	if len(d.B) < binary.MaxVarintLen64 && d.left > 0 {
		d.fill(min(binary.MaxVarintLen64, uint64(len(d.B))+d.left))
	}
}

// Uvarint reads an unsigned number.
func (d *Decoder) Uvarint() uint64 {
	d.fillVarint()
	n, size := binary.Uvarint(d.B)
	if size <= 0 {
		d.Fail()
		return 0
	}
	d.B = d.B[size:]
	return n
}

// Varint reads a signed number.
func (d *Decoder) Varint() int64 {
	d.fillVarint()
	n, size := binary.Varint(d.B)
	if size <= 0 {
		d.Fail()
		return 0
	}
	d.B = d.B[size:]
	return n
}

// Take returns the next n bytes. They must not be changed.
func (d *Decoder) Take(n uint64) []byte {
	if !d.fill(n) {
		d.Fail()
		return nil
	}
	b := d.B[:n:n]
	d.B = d.B[n:]
	return b
}

// Byte reads one byte.
func (d *Decoder) Byte() byte {
	if b := d.Take(1); len(b) == 1 {
		return b[0]
	}
	return 0
}

// Bytes reads a string that AppendBytes wrote. The result must not be changed.
func (d *Decoder) Bytes() []byte { return d.Take(d.Uvarint()) }

// ownBytes is like Bytes, but the caller owns the result.
func (d *Decoder) ownBytes() []byte {
	b := d.Bytes()
	if d.src != nil && len(b) >= bufferSize { // b fills most of a buffer that is not reused
		return b
	}
	return append([]byte(nil), b...)
}
