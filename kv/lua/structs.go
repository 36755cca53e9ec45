package lua

import (
	"fmt"
	"math"
)

// structLibrary is the library struct, which packs and unpacks binary records that a format string
// describes.
var structLibrary = library{"pack": packStruct, "unpack": unpackStruct, "size": structSize}

// structFormat is a reader of a format string. The characters <, > and = set the byte order, !n
// sets the alignment, and each letter is a field:
//
//	b h l in   signed integers of 1, 2, 8 and n bytes; B H L In and T are unsigned
//	f d        floating-point numbers of 4 and 8 bytes
//	cn         a string of n bytes; c0 has a variable length
//	s          a string that ends with a zero byte
//	x          a byte of padding
type structFormat struct {
	call      *nativeCall
	format    string // the unread rest of the format
	bigEndian bool
	align     int
}

// structField is one letter of a format, with the size of its field in bytes.
type structField struct {
	kind byte
	size int
}

// readSize reads the number that follows a letter. It returns fallback if there is none.
func (f *structFormat) readSize(fallback int) int {
	n, found := 0, false
	for f.format != "" && '0' <= f.format[0] && f.format[0] <= '9' {
		n = n*10 + int(f.format[0]-'0')
		found = true
		if n > 1<<30 {
			f.call.fail("integral size overflow")
		}
		f.format = f.format[1:]
	}
	if !found {
		return fallback
	}
	return n
}

// next returns the next field, or false at the end of the format.
func (f *structFormat) next() (structField, bool) {
	for f.format != "" {
		f.call.runtime.chargeExtra(1)
		c := f.format[0]
		f.format = f.format[1:]
		switch c {
		case ' ':
		case '>':
			f.bigEndian = true
		case '<', '=':
			f.bigEndian = false
		case '!':
			f.align = f.readSize(8)
			if f.align == 0 || f.align&(f.align-1) != 0 {
				f.call.fail("alignment is not a power of 2")
			}
		case 'b', 'B', 'x':
			return structField{kind: c, size: 1}, true
		case 'h', 'H':
			return structField{kind: c, size: 2}, true
		case 'l', 'L', 'T', 'd':
			return structField{kind: c, size: 8}, true
		case 'f':
			return structField{kind: c, size: 4}, true
		case 'i', 'I':
			n := f.readSize(4)
			if n > 32 {
				f.call.fail("integral size %d is larger than limit of %d", n, 32)
			}
			return structField{kind: c, size: n}, true
		case 'c':
			return structField{kind: c, size: f.readSize(1)}, true
		case 's':
			return structField{kind: c}, true
		default:
			f.call.argError(1, fmt.Sprintf("invalid format option '%c'", c))
		}
	}
	return structField{}, false
}

// padding returns the number of bytes that align a field at offset at.
func (f *structFormat) padding(fd structField, at int) int {
	if fd.kind == 'c' || fd.kind == 's' || fd.kind == 'x' || fd.size == 0 {
		return 0
	}
	align := min(f.align, fd.size)
	if align <= 1 {
		return 0
	}
	return (align - at&(align-1)) & (align - 1)
}

// packStruct implements struct.pack(format, value ...).
func packStruct(l *nativeCall) []value {
	f := structFormat{call: l, format: l.checkString(1), align: 1}
	var b []byte
	arg := 2
	for field, ok := f.next(); ok; field, ok = f.next() {
		l.runtime.allocate(f.padding(field, len(b)) + 1)
		b = append(b, make([]byte, f.padding(field, len(b)))...)
		l.chargeBytes(field.size)
		switch field.kind {
		case 'x':
			b = append(b, 0)
			continue
		case 's', 'c':
			s := l.checkString(arg)
			size := field.size
			if size == 0 {
				size = len(s)
			}
			if len(s) < size {
				l.argError(arg+1, "string too short") // Redis reports this argument number too
			}
			l.chargeBytes(size)
			b = append(b, s[:size]...)
			if field.kind == 's' {
				b = append(b, 0)
			}
		case 'f':
			n := math.Float32bits(float32(l.checkNumber(arg)))
			if math.IsNaN(l.checkNumber(arg)) {
				n = 0xffc0 << 16 // the NaN of x86, because the bits differ between CPUs
			}
			b = f.appendInt(b, uint64(n), 4, false /* negative */)
		case 'd':
			b = f.appendInt(b, floatBits(l.checkNumber(arg)), 8, false /* negative */)
		default:
			n := l.checkNumber(arg)
			b = f.appendInt(b, toUint(n), field.size, n < 0)
		}
		arg++
	}
	return valueList(string(b))
}

// appendInt appends n in size bytes. Bytes beyond the eighth extend the sign.
func (f *structFormat) appendInt(b []byte, n uint64, size int, negative bool) []byte {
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
	if f.bigEndian {
		reverseBytes(b[start:])
	}
	return b
}

func (f *structFormat) decodeUint(s string) (n uint64) {
	for i := range min(len(s), 8) {
		c := s[i]
		if f.bigEndian {
			c = s[len(s)-1-i]
		}
		n |= uint64(c) << (8 * i)
	}
	return n
}

// unpackStruct implements struct.unpack(format, data [, position]). It returns the fields, followed
// by the position after them.
func unpackStruct(l *nativeCall) []value {
	f := structFormat{call: l, format: l.checkString(1), align: 1}
	data := l.checkString(2)
	at := l.optInteger(3, 1) - 1
	if at == -1 {
		l.argError(3, "offset must be 1 or greater")
	}
	if at < 0 || at > len(data) {
		l.argError(2, "data string too short")
	}
	var list []value
	for field, ok := f.next(); ok; field, ok = f.next() {
		at += f.padding(field, at)
		size := field.size
		if field.kind == 's' {
			size = 0
			for at+size < len(data) && data[at+size] != 0 {
				size++
			}
			l.runtime.chargeExtra(size / bytesPerStep)
			if at+size >= len(data) {
				l.fail("unfinished string in data")
			}
		} else if field.kind == 'c' && size == 0 { // the previous field holds the length
			if len(list) == 0 || typeName(list[len(list)-1]) != "number" {
				l.fail("format 'c0' needs a previous size")
			}
			size = toInt(list[len(list)-1].(float64))
			list = list[:len(list)-1]
		}
		if size < 0 || size > len(data)-at {
			l.argError(2, "data string too short")
		}
		l.chargeRead(size)
		if field.kind != 'x' {
			list = append(list, f.decodeField(field, data[at:at+size]))
		}
		at += size
		if field.kind == 's' {
			at++
		}
		if len(list) > maxValues {
			l.fail("too many results to unpack")
		}
	}
	return valueList(append(list, float64(at+1))...)
}

func (f *structFormat) decodeField(fd structField, s string) value {
	switch fd.kind {
	case 's', 'c':
		return s
	case 'f':
		return float64(math.Float32frombits(uint32(f.decodeUint(s))))
	case 'd':
		return float64(math.Float64frombits(f.decodeUint(s)))
	case 'b', 'h', 'l', 'i':
		shift := 64 - 8*min(fd.size, 8) // shifting left and back extends the sign
		return float64(int64(f.decodeUint(s)<<shift) >> shift)
	}
	return float64(f.decodeUint(s))
}

// structSize implements struct.size(format).
func structSize(l *nativeCall) []value {
	f := structFormat{call: l, format: l.checkString(1), align: 1}
	n := 0
	for fd, ok := f.next(); ok; fd, ok = f.next() {
		if fd.kind == 's' || (fd.kind == 'c' && fd.size == 0) {
			option := string(rune(fd.kind))
			if fd.kind == 'c' {
				option = "c0"
			}
			l.argError(1, "option '"+option+"' has no fixed size")
		}
		n += f.padding(fd, n) + fd.size
	}
	return valueList(float64(n))
}
