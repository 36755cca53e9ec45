package lua

import (
	"fmt"
	"math"
)

// structs is the library struct: binary records described by a format.
var structs = library{"pack": packStruct, "unpack": unpackStruct, "size": structSize}

// layout reads a format: <, > and = set the order of bytes, !n the alignment, and each
// letter is a part.
type layout struct {
	l      *call
	format string
	big    bool
	align  int
}

// part is one letter of a format, with its size in bytes.
type part struct {
	kind byte
	size int
}

func (f *layout) digits(otherwise int) int {
	n, any := 0, false
	for f.format != "" && '0' <= f.format[0] && f.format[0] <= '9' {
		if n, any = n*10+int(f.format[0]-'0'), true; n > 1<<30 {
			f.l.fail("integral size overflow")
		}
		f.format = f.format[1:]
	}
	if !any {
		return otherwise
	}
	return n
}

// next returns the next part; false at the end.
func (f *layout) next() (part, bool) {
	for f.format != "" {
		f.l.r.chargeExtra(1)
		c := f.format[0]
		f.format = f.format[1:]
		switch c {
		case ' ':
		case '>':
			f.big = true
		case '<', '=':
			f.big = false
		case '!':
			if f.align = f.digits(8); f.align == 0 || f.align&(f.align-1) != 0 {
				f.l.fail("alignment is not a power of 2")
			}
		case 'b', 'B', 'x':
			return part{c, 1}, true
		case 'h', 'H':
			return part{c, 2}, true
		case 'l', 'L', 'T', 'd':
			return part{c, 8}, true
		case 'f':
			return part{c, 4}, true
		case 'i', 'I':
			n := f.digits(4)
			if n > 32 {
				f.l.fail("integral size %d is larger than limit of %d", n, 32)
			}
			return part{c, n}, true
		case 'c':
			return part{c, f.digits(1)}, true
		case 's':
			return part{c, 0}, true
		default:
			f.l.argError(1, fmt.Sprintf("invalid format option '%c'", c))
		}
	}
	return part{}, false
}

// padding returns how many bytes stand before a part at an offset.
func (f *layout) padding(fd part, at int) int {
	if fd.kind == 'c' || fd.kind == 's' || fd.kind == 'x' || fd.size == 0 {
		return 0
	}
	align := min(f.align, fd.size)
	if align <= 1 {
		return 0
	}
	return (align - at&(align-1)) & (align - 1)
}

func packStruct(l *call) []value {
	f := layout{l: l, format: l.text(1), align: 1}
	var b []byte
	arg := 2
	for fd, ok := f.next(); ok; fd, ok = f.next() {
		l.r.allocate(f.padding(fd, len(b)) + 1)
		b = append(b, make([]byte, f.padding(fd, len(b)))...)
		l.chargeBytes(fd.size)
		switch fd.kind {
		case 'x':
			b = append(b, 0)
			continue
		case 's', 'c':
			s := l.text(arg)
			size := fd.size
			if size == 0 {
				size = len(s)
			}
			if len(s) < size {
				l.argError(arg+1, "string too short") // so Redis counts
			}
			l.chargeBytes(size)
			if b = append(b, s[:size]...); fd.kind == 's' {
				b = append(b, 0)
			}
		case 'f':
			n := math.Float32bits(float32(l.float(arg)))
			if math.IsNaN(l.float(arg)) {
				n = 0xffc0 << 16 // see floatBits
			}
			b = f.appendInt(b, uint64(n), 4, false)
		case 'd':
			b = f.appendInt(b, floatBits(l.float(arg)), 8, false)
		default:
			n := l.float(arg)
			b = f.appendInt(b, toUint(n), fd.size, n < 0)
		}
		arg++
	}
	return push(string(b))
}

func (f *layout) appendInt(b []byte, n uint64, size int, negative bool) []byte {
	start := len(b)
	for i := range size {
		c := byte(0)
		switch {
		case i < 8:
			c = byte(n >> (8 * i))
		case negative:
			c = 0xff
		}
		b = append(b, c)
	}
	if f.big {
		reversed(b[start:])
	}
	return b
}

func (f *layout) int(s string) (n uint64) {
	for i := range min(len(s), 8) {
		c := s[i]
		if f.big {
			c = s[len(s)-1-i]
		}
		n |= uint64(c) << (8 * i)
	}
	return n
}

// unpackStruct is struct.unpack(format, data [, position]): the fields, then where it ended.
func unpackStruct(l *call) []value {
	f := layout{l: l, format: l.text(1), align: 1}
	data := l.text(2)
	at := l.optional(3, 1) - 1
	if at == -1 {
		l.argError(3, "offset must be 1 or greater")
	}
	if at < 0 || at > len(data) {
		l.argError(2, "data string too short")
	}
	var list []value
	for fd, ok := f.next(); ok; fd, ok = f.next() {
		at += f.padding(fd, at)
		size := fd.size
		if fd.kind == 's' {
			for size = 0; at+size < len(data) && data[at+size] != 0; size++ {
			}
			l.r.chargeExtra(size / bytesPerStep)
			if at+size >= len(data) {
				l.fail("unfinished string in data")
			}
		} else if fd.kind == 'c' && size == 0 { // as long as the number before it says
			if len(list) == 0 || typeName(list[len(list)-1]) != "number" {
				l.fail("format 'c0' needs a previous size")
			}
			size = toInt(float64(list[len(list)-1].(float64)))
			list = list[:len(list)-1]
		}
		if size < 0 || size > len(data)-at {
			l.argError(2, "data string too short")
		}
		l.chargeRead(size)
		if fd.kind != 'x' {
			list = append(list, f.value(fd, data[at:at+size]))
		}
		if at += size; fd.kind == 's' {
			at++
		}
		if len(list) > maxValues {
			l.fail("too many results to unpack")
		}
	}
	return push(append(list, float64(at+1))...)
}

func (f *layout) value(fd part, s string) value {
	switch fd.kind {
	case 's', 'c':
		return string(s)
	case 'f':
		return float64(math.Float32frombits(uint32(f.int(s))))
	case 'd':
		return float64(math.Float64frombits(f.int(s)))
	case 'b', 'h', 'l', 'i':
		shift := 64 - 8*min(fd.size, 8)
		return float64(int64(f.int(s)<<shift) >> shift)
	}
	return float64(f.int(s))
}

func structSize(l *call) []value {
	f := layout{l: l, format: l.text(1), align: 1}
	n := 0
	for fd, ok := f.next(); ok; fd, ok = f.next() {
		if fd.kind == 's' || fd.kind == 'c' && fd.size == 0 {
			option := string(rune(fd.kind))
			if fd.kind == 'c' {
				option = "c0"
			}
			l.argError(1, "option '"+option+"' has no fixed size")
		}
		n += f.padding(fd, n) + fd.size
	}
	return push(float64(n))
}
