package lua

import (
	"encoding/binary"
	"math"
)

// maxPackDepth limits the nesting of packed tables. A deeper table is packed as nil.
const maxPackDepth = 16

// msgpackLibrary returns the library cmsgpack. The hexadecimal numbers in this file are the type
// codes of the MessagePack specification.
func (r *Runtime) msgpackLibrary() library {
	return library{
		"pack":         r.packMessage,
		"unpack":       func(l *nativeCall) []value { return r.unpackMessage(l, -1, 0) },
		"unpack_one":   func(l *nativeCall) []value { return r.unpackMessage(l, 1, l.optInteger(2, 0)) },
		"unpack_limit": func(l *nativeCall) []value { return r.unpackMessage(l, l.checkInt(2), l.optInteger(3, 0)) },
	}
}

func (r *Runtime) packMessage(l *nativeCall) []value {
	if l.argCount() == 0 {
		l.argError(0, "MessagePack pack needs input.")
	}
	var b []byte
	for i := 1; i <= l.argCount(); i++ {
		b = r.appendMessage(l, b, l.arg(i), 0)
	}
	return valueList(string(b))
}

func (r *Runtime) appendMessage(l *nativeCall, b []byte, v value, depth int) []byte {
	r.charge(1)
	r.allocate(scalarBytes)
	switch v := v.(type) {
	case string:
		r.chargeBytes(len(v))
		return append(appendSize(b, len(v), 0xa0, 32, 0xd9, 0xda, 0xdb), v...)
	case float64:
		return appendNumber(b, v)
	case bool:
		if v {
			return append(b, 0xc3)
		}
		return append(b, 0xc2)
	case *table:
		if depth == maxPackDepth {
			break
		}
		return r.appendTable(l, b, v, depth+1)
	}
	return append(b, 0xc0)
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

func appendNumber(b []byte, f float64) []byte {
	if math.Trunc(f) != f || f >= 1<<63 || f < -1<<63 {
		if f32 := float32(f); float64(f32) == f {
			return binary.BigEndian.AppendUint32(append(b, 0xca), math.Float32bits(f32))
		}
		return binary.BigEndian.AppendUint64(append(b, 0xcb), floatBits(f))
	}
	n := int64(f)
	switch {
	case n >= 0 && n < 1<<7, n < 0 && n >= -32:
		return append(b, byte(n))
	case n >= 0 && n < 1<<8:
		return append(b, 0xcc, byte(n))
	case n >= 0 && n < 1<<16:
		return binary.BigEndian.AppendUint16(append(b, 0xcd), uint16(n))
	case n >= 0 && n < 1<<32:
		return binary.BigEndian.AppendUint32(append(b, 0xce), uint32(n))
	case n >= 0:
		return binary.BigEndian.AppendUint64(append(b, 0xcf), uint64(n))
	case n >= math.MinInt8:
		return append(b, 0xd0, byte(n))
	case n >= math.MinInt16:
		return binary.BigEndian.AppendUint16(append(b, 0xd1), uint16(n))
	case n >= math.MinInt32:
		return binary.BigEndian.AppendUint32(append(b, 0xd2), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(b, 0xd3), uint64(n))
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
		b = appendSize(b, n, 0x90, 16, 0, 0xdc, 0xdd)
		for i := 1; i <= n; i++ {
			b = r.appendMessage(l, b, t.at(i), depth)
		}
		return b
	}
	b = appendSize(b, n, 0x80, 16, 0, 0xde, 0xdf)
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
	b       string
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
	case c < 0x80:
		return float64(c)
	case c < 0x90:
		return m.mapping(uint64(c&15), depth)
	case c < 0xa0:
		return m.array(uint64(c&15), depth)
	case c < 0xc0:
		return m.take(uint64(c & 31))
	case c >= 0xe0:
		return float64(int8(c))
	}
	switch c {
	case 0xc0:
		return nil
	case 0xc2, 0xc3:
		return c == 0xc3
	case 0xc4, 0xc5, 0xc6: // binary
		return m.take(m.uint(1 << (c - 0xc4)))
	case 0xca:
		return float64(math.Float32frombits(uint32(m.uint(4))))
	case 0xcb:
		return float64(math.Float64frombits(m.uint(8)))
	case 0xcc, 0xcd, 0xce, 0xcf:
		return float64(m.uint(1 << (c - 0xcc)))
	case 0xd0, 0xd1, 0xd2, 0xd3:
		size := uint64(1) << (c - 0xd0)
		return float64(int64(m.uint(size)<<(64-8*size)) >> (64 - 8*size))
	case 0xd9, 0xda, 0xdb:
		return m.take(m.uint(1 << (c - 0xd9)))
	case 0xdc, 0xdd:
		return m.array(m.uint(2<<(c-0xdc)), depth)
	case 0xde, 0xdf:
		return m.mapping(m.uint(2<<(c-0xde)), depth)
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
