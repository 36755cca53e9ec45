package chunk

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
)

// Point summarizes a span of time. All three values are NaN for a gap.
type Point struct{ Min, Avg, Max float32 }

// Gap is the point of a span without values.
var Gap = Point{nan, nan, nan}

var nan = float32(math.NaN())

func isNaN(v float32) bool { return v != v }

// Empty reports whether p is a gap.
func (p Point) Empty() bool { return isNaN(p.Avg) }

// MaxPoints is the largest size of a chunk: more than a day of seconds.
const MaxPoints = 100_000

const (
	version      = 1
	checksumSize = 4
	keptBits     = 11 // bits of the mantissa that are stored
	droppedBits  = 23 - keptBits
	maxCode      = 0x7f7fffff >> droppedBits // code of the largest finite value
)

// ErrCorrupt is wrapped by the errors of Decoder.
var ErrCorrupt = errors.New("chunk is corrupt")

var crcTable = crc32.MakeTable(crc32.Castagnoli)

// encodeValue rounds v to keptBits and returns it as an integer, its code. Larger values give
// larger codes.
//
// A float32 is a sign bit, 8 bits of exponent and 23 bits of mantissa. Without the sign, its bits
// sort like its magnitude. The code is those bits without the lowest droppedBits, negated if v is
// negative.
func encodeValue(v float32) int32 {
	const (
		signBit = 1 << 31
		half    = 1 << (droppedBits - 1) // added to round to the nearest code
	)
	bits := math.Float32bits(v)
	magnitude := bits &^ signBit
	code := int32(min((magnitude+half)>>droppedBits, maxCode))
	if bits&signBit != 0 {
		return -code
	}
	return code
}

// decodeValue is the inverse of encodeValue.
func decodeValue(c int32) float32 {
	if c < 0 {
		return -math.Float32frombits(uint32(-c) << droppedBits)
	}
	return math.Float32frombits(uint32(c) << droppedBits)
}

// Encoder encodes chunks and reuses its buffers. The zero value is ready to use. It is not safe for
// concurrent use.
type Encoder struct {
	raw     []byte
	flater  *flate.Writer
	scratch bytes.Buffer
}

// Append encodes points and appends the chunk to dst. Infinities become the largest finite values,
// and a point that contains a NaN becomes a gap. Append panics if there are more than MaxPoints
// points.
func (e *Encoder) Append(dst []byte, points []Point) []byte {
	if len(points) > MaxPoints {
		panic(fmt.Sprintf("chunk of %d points, at most %d", len(points), MaxPoints))
	}
	start := len(dst)
	dst = append(dst, version)
	dst = binary.AppendUvarint(dst, uint64(len(points)))
	e.pack(points)
	e.scratch.Reset()
	if e.flater == nil {
		e.flater, _ = flate.NewWriter(&e.scratch, 7 /* compression level */) // fails only for an invalid level
	} else {
		e.flater.Reset(&e.scratch)
	}
	_, _ = e.flater.Write(e.raw) // writes to a bytes.Buffer do not fail
	_ = e.flater.Close()
	dst = append(dst, e.scratch.Bytes()...)
	return binary.LittleEndian.AppendUint32(dst, crc32.Checksum(dst[start:], crcTable))
}

// pack fills e.raw with the three columns that the package comment describes.
func (e *Encoder) pack(points []Point) {
	raw, previous := e.raw[:0], int32(0)
	gap := func(p Point) bool { return isNaN(p.Min) || isNaN(p.Avg) || isNaN(p.Max) }
	for _, p := range points {
		if gap(p) {
			raw = append(raw, 0)
			continue
		}
		c := encodeValue(p.Avg)
		raw = binary.AppendUvarint(raw, 1+zigzag(int64(c)-int64(previous)))
		previous = c
	}
	for _, p := range points {
		if !gap(p) {
			raw = binary.AppendUvarint(raw, uint64(max(0, int64(encodeValue(p.Max))-int64(encodeValue(p.Avg)))))
		}
	}
	for _, p := range points {
		if !gap(p) {
			raw = binary.AppendUvarint(raw, uint64(max(0, int64(encodeValue(p.Avg))-int64(encodeValue(p.Min)))))
		}
	}
	e.raw = raw
}

// zigzag maps 0, -1, 1, -2 to 0, 1, 2, 3, so that small negative numbers give short varints too.
func zigzag(n int64) uint64   { return uint64(n<<1) ^ uint64(n>>63) }
func unzigzag(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }

// Decoder decodes chunks and reuses its buffers. The zero value is ready to use. It is not safe for
// concurrent use.
type Decoder struct {
	src   bytes.Reader
	in    io.ReadCloser
	raw   bytes.Buffer
	codes []int32
}

// Append decodes a chunk and appends its points to dst. Its memory is bounded by MaxPoints,
// whatever the input.
func (d *Decoder) Append(dst []Point, b []byte) ([]Point, error) {
	if len(b) < 2+checksumSize { // the version and the count take at least a byte each
		return dst, fmt.Errorf("%w: %d bytes", ErrCorrupt, len(b))
	}
	body, sum := b[:len(b)-checksumSize], b[len(b)-checksumSize:]
	if crc32.Checksum(body, crcTable) != binary.LittleEndian.Uint32(sum) {
		return dst, fmt.Errorf("%w: checksum differs", ErrCorrupt)
	}
	if body[0] != version {
		return dst, fmt.Errorf("%w: version %d", ErrCorrupt, body[0])
	}
	n, used := binary.Uvarint(body[1:])
	if used <= 0 || n > MaxPoints {
		return dst, fmt.Errorf("%w: %d points", ErrCorrupt, n)
	}
	if err := d.inflate(body[1+used:], int64(n)); err != nil {
		return dst, err
	}
	return d.unpack(d.raw.Bytes(), int(n), dst)
}

// inflate decompresses b into d.raw. It reads no more than the given number of points can occupy.
func (d *Decoder) inflate(b []byte, points int64) error {
	d.src.Reset(b)
	if d.in == nil {
		d.in = flate.NewReader(&d.src)
	} else if err := d.in.(flate.Resetter).Reset(&d.src, nil); err != nil {
		return fmt.Errorf("reset: %w", err)
	}
	const longest = 3 * binary.MaxVarintLen32 // a point has three varints
	d.raw.Reset()
	if _, err := d.raw.ReadFrom(io.LimitReader(d.in, points*longest+1)); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return nil
}

// unpack reads the three columns of n points.
func (d *Decoder) unpack(raw []byte, n int, dst []Point) ([]Point, error) {
	start, previous := len(dst), int64(0)
	bad := func(what string) ([]Point, error) { return dst[:start], fmt.Errorf("%w: %s", ErrCorrupt, what) }
	next := func() (uint64, bool) {
		u, used := binary.Uvarint(raw)
		if used <= 0 {
			return 0, false
		}
		raw = raw[used:]
		return u, true
	}
	d.codes = d.codes[:0]
	for range n {
		u, ok := next()
		if !ok {
			return bad("averages end early")
		}
		if u == 0 {
			dst, d.codes = append(dst, Gap), append(d.codes, 0)
			continue
		}
		previous += unzigzag(u - 1)
		if previous > maxCode || previous < -maxCode {
			return bad("value out of range")
		}
		dst, d.codes = append(dst, Point{Avg: decodeValue(int32(previous))}), append(d.codes, int32(previous))
	}
	for _, direction := range [...]int64{1, -1} { // the maxima, then the minima
		for i := range dst[start:] {
			p := &dst[start+i]
			if p.Empty() {
				continue
			}
			u, ok := next()
			// The min prevents an overflow. A distance that large is out of range in any case.
			c := int64(d.codes[i]) + direction*int64(min(u, 4*maxCode))
			if !ok || c > maxCode || c < -maxCode {
				return bad("bounds end early or are out of range")
			}
			if direction > 0 {
				p.Max = decodeValue(int32(c))
			} else {
				p.Min = decodeValue(int32(c))
			}
		}
	}
	if len(raw) > 0 {
		return bad("trailing bytes")
	}
	return dst, nil
}

// AppendValues encodes one column of values, NaN as a gap, without compression and
// checksum.
func AppendValues(raw []byte, values []float32) []byte {
	previous := int32(0)
	for _, v := range values {
		if isNaN(v) {
			raw = append(raw, 0)
			continue
		}
		c := encodeValue(v)
		raw = binary.AppendUvarint(raw, 1+zigzag(int64(c)-int64(previous)))
		previous = c
	}
	return raw
}

// CutValues fills dst from a column that AppendValues encoded, and returns the rest of raw.
func CutValues(raw []byte, dst []float32) (rest []byte, err error) {
	previous := int64(0)
	for i := range dst {
		u, used := binary.Uvarint(raw)
		if used <= 0 {
			return nil, fmt.Errorf("%w: values end early", ErrCorrupt)
		}
		raw = raw[used:]
		if u == 0 {
			dst[i] = nan
			continue
		}
		previous += unzigzag(u - 1)
		if previous > maxCode || previous < -maxCode {
			return nil, fmt.Errorf("%w: value out of range", ErrCorrupt)
		}
		dst[i] = decodeValue(int32(previous))
	}
	return raw, nil
}
