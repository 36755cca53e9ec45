package lua

import (
	"encoding/binary"
	"math"
)

// maxPackDepth limits the nesting of packed tables. A deeper table is packed as nil.
const maxPackDepth = 16

// The type codes of the MessagePack specification. A "fix" code has a small size or value in its
// low bits. A code with a number is followed by a size or value of that many bits, and the codes of
// one type are consecutive.
const (
	mpFixMap      = 0x80 // below this, a byte is a positive integer
	mpFixArray    = 0x90
	mpFixStr      = 0xa0
	mpNil         = 0xc0
	mpFalse       = 0xc2
	mpTrue        = 0xc3
	mpBin8        = 0xc4
	mpBin16       = 0xc5
	mpBin32       = 0xc6
	mpFloat32     = 0xca
	mpFloat64     = 0xcb
	mpUint8       = 0xcc
	mpUint16      = 0xcd
	mpUint32      = 0xce
	mpUint64      = 0xcf
	mpInt8        = 0xd0
	mpInt16       = 0xd1
	mpInt32       = 0xd2
	mpInt64       = 0xd3
	mpStr8        = 0xd9
	mpStr16       = 0xda
	mpStr32       = 0xdb
	mpArray16     = 0xdc
	mpArray32     = 0xdd
	mpMap16       = 0xde
	mpMap32       = 0xdf
	mpNegativeFix = 0xe0 // from here on, a byte is an integer from -32 to -1
)

// msgpackLibrary returns the library cmsgpack.
func (r *Runtime) msgpackLibrary() library {
	return library{
		"pack":         r.packMessage,
		"unpack":       func(l *nativeCall) []value { return r.unpackMessage(l, -1 /* limit */, 0 /* offset */) },
		"unpack_one":   func(l *nativeCall) []value { return r.unpackMessage(l, 1 /* limit */, l.optInteger(2, 0)) },
		"unpack_limit": func(l *nativeCall) []value { return r.unpackMessage(l, l.checkInt(2), l.optInteger(3, 0)) },
	}
}

func (r *Runtime) packMessage(l *nativeCall) []value {
	if l.argCount() == 0 {
		l.argError(0, "MessagePack pack needs input.")
	}
	var b []byte
	for i := 1; i <= l.argCount(); i++ {
		b = r.appendMessage(l, b, l.arg(i), 0 /* depth */)
	}
	return valueList(string(b))
}

func (r *Runtime) appendMessage(l *nativeCall, b []byte, v value, depth int) []byte {
	r.charge(1)
	r.allocate(scalarBytes)
	switch v := v.(type) {
	case string:
		r.chargeBytes(len(v))
		return append(appendSize(b, len(v), mpFixStr, 32 /* fixLimit */, mpStr8, mpStr16, mpStr32), v...)
	case float64:
		return appendNumber(b, v)
	case bool:
		if v {
			return append(b, mpTrue)
		}
		return append(b, mpFalse)
	case *table:
		if depth == maxPackDepth {
			break
		}
		return r.appendTable(l, b, v, depth+1)
	}
	return append(b, mpNil)
}

// appendSize appends the header of a string, array or map of size n. A size below fixLimit is
// combined with the code fix in one byte. Larger sizes follow code8, code16 or code32 in 1, 2 or 4
// bytes. code8 is 0 for types that have no such form.
func appendSize(b []byte, n int, fix byte, fixLimit int, code8, code16, code32 byte) []byte {
	switch {
	case n < fixLimit:
		return append(b, fix|byte(n))
	case n < 1<<8 && code8 != 0:
		return append(b, code8, byte(n))
	case n < 1<<16:
		return binary.BigEndian.AppendUint16(append(b, code16), uint16(n))
	}
	return binary.BigEndian.AppendUint32(append(b, code32), uint32(n))
}

// appendNumber appends f in the shortest encoding that keeps its value.
func appendNumber(b []byte, f float64) []byte {
	if math.Trunc(f) != f || f >= 1<<63 || f < -1<<63 {
		if f32 := float32(f); float64(f32) == f {
			return binary.BigEndian.AppendUint32(append(b, mpFloat32), math.Float32bits(f32))
		}
		return binary.BigEndian.AppendUint64(append(b, mpFloat64), floatBits(f))
	}
	n := int64(f)
	switch {
	case n >= 0 && n < 1<<7, n < 0 && n >= -32:
		return append(b, byte(n))
	case n >= 0 && n < 1<<8:
		return append(b, mpUint8, byte(n))
	case n >= 0 && n < 1<<16:
		return binary.BigEndian.AppendUint16(append(b, mpUint16), uint16(n))
	case n >= 0 && n < 1<<32:
		return binary.BigEndian.AppendUint32(append(b, mpUint32), uint32(n))
	case n >= 0:
		return binary.BigEndian.AppendUint64(append(b, mpUint64), uint64(n))
	case n >= math.MinInt8:
		return append(b, mpInt8, byte(n))
	case n >= math.MinInt16:
		return binary.BigEndian.AppendUint16(append(b, mpInt16), uint16(n))
	case n >= math.MinInt32:
		return binary.BigEndian.AppendUint32(append(b, mpInt32), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(b, mpInt64), uint64(n))
}

// appendTable writes an array if the keys are 1 to n, else a map.
func (r *Runtime) appendTable(l *nativeCall, b []byte, t *table, depth int) []byte {
	n, isList := 0, true
	r.chargeTraversal(t)
	t.each(func(key, _ value) bool {
		n++
		f, ok := key.(float64)
		isList = isList && ok && f >= 1 && math.Trunc(f) == f
		r.charge(1)
		return true
	})
	if isList && len(t.list) == n {
		b = appendSize(b, n, mpFixArray, 16 /* fixLimit */, 0 /* no code8 */, mpArray16, mpArray32)
		for i := 1; i <= n; i++ {
			b = r.appendMessage(l, b, t.at(i), depth)
		}
		return b
	}
	b = appendSize(b, n, mpFixMap, 16 /* fixLimit */, 0 /* no code8 */, mpMap16, mpMap32)
	t.each(func(key, v value) bool {
		b = r.appendMessage(l, r.appendMessage(l, b, key, depth), v, depth)
		return true
	})
	return b
}

// unpackMessage decodes up to limit values, starting at offset. A negative limit decodes all
// values. With a limit, the first result is the offset of the next value, or -1 at the end.
func (r *Runtime) unpackMessage(l *nativeCall, limit, offset int) []value {
	s := l.checkString(1)
	if offset < 0 || limit == 0 || offset > len(s) {
		l.fail("Start offset %d greater than input length %d.", offset, len(s))
	}
	r.chargeRead(len(s) - offset)
	m := msgpackReader{runtime: r, call: l, b: s[offset:]}
	var list []value
	for len(m.b) > 0 && len(list) != limit {
		list = append(list, m.value(0))
		if len(list) > maxValues {
			l.fail("too many results to unpack")
		}
	}
	if limit > 0 {
		next := float64(len(s) - len(m.b))
		if len(m.b) == 0 {
			next = -1
		}
		return append(valueList(next), list...)
	}
	return valueList(list...)
}

// msgpackReader decodes MessagePack.
type msgpackReader struct {
	runtime *Runtime
	call    *nativeCall
	b       string // the unread input
}

func (m *msgpackReader) take(n uint64) string {
	if n > uint64(len(m.b)) {
		m.call.fail("Missing bytes in input.")
	}
	s := m.b[:n]
	m.b = m.b[n:]
	return s
}

// uint reads a big-endian unsigned integer of the given size.
func (m *msgpackReader) uint(bytes uint64) (n uint64) {
	for _, c := range []byte(m.take(bytes)) {
		n = n<<8 | uint64(c)
	}
	return n
}

func (m *msgpackReader) value(depth int) value {
	m.runtime.charge(1)
	if depth > 1000 {
		m.call.fail("Found too many nested data structures")
	}
	c := byte(m.uint(1))
	switch {
	case c < mpFixMap:
		return float64(c)
	case c < mpFixArray:
		return m.mapping(uint64(c&15), depth)
	case c < mpFixStr:
		return m.array(uint64(c&15), depth)
	case c < mpNil:
		return m.take(uint64(c & 31))
	case c >= mpNegativeFix:
		return float64(int8(c))
	}
	// Within a type, each code doubles the width of the size or value that follows.
	switch c {
	case mpNil:
		return nil
	case mpFalse, mpTrue:
		return c == mpTrue
	case mpBin8, mpBin16, mpBin32:
		return m.take(m.uint(1 << (c - mpBin8)))
	case mpFloat32:
		return float64(math.Float32frombits(uint32(m.uint(4))))
	case mpFloat64:
		return float64(math.Float64frombits(m.uint(8)))
	case mpUint8, mpUint16, mpUint32, mpUint64:
		return float64(m.uint(1 << (c - mpUint8)))
	case mpInt8, mpInt16, mpInt32, mpInt64:
		size := uint64(1) << (c - mpInt8)
		return float64(int64(m.uint(size)<<(64-8*size)) >> (64 - 8*size)) // the shifts extend the sign
	case mpStr8, mpStr16, mpStr32:
		return m.take(m.uint(1 << (c - mpStr8)))
	case mpArray16, mpArray32:
		return m.array(m.uint(2<<(c-mpArray16)), depth)
	case mpMap16, mpMap32:
		return m.mapping(m.uint(2<<(c-mpMap16)), depth)
	}
	m.call.fail("Bad data format in input.")
	return nil
}

func (m *msgpackReader) array(n uint64, depth int) value {
	m.runtime.chargeExtra(tableSteps)
	m.runtime.allocate(tableBytes)
	t := &table{}
	for i := 1; n > 0; n-- {
		m.runtime.allocate(slotBytes)
		t.set(number(float64(i)), m.value(depth+1))
		i++
	}
	return t
}

func (m *msgpackReader) mapping(n uint64, depth int) value {
	m.runtime.chargeExtra(tableSteps)
	m.runtime.allocate(tableBytes)
	t := &table{}
	for ; n > 0; n-- {
		m.runtime.chargeExtra(tableSteps)
		m.runtime.allocate(itemBytes)
		key, v := m.value(depth+1), m.value(depth+1)
		if f, ok := key.(float64); key == nil || (ok && math.IsNaN(f)) {
			m.call.fail("table index is nil or NaN")
		}
		t.set(key, v)
	}
	return t
}
