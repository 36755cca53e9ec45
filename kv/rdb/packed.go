package rdb

import (
	"encoding/binary"
	"strconv"
)

// A packed value is one string that contains all elements of a small collection. Each eachIn
// function below calls emit for every element in order, and reports whether the string is
// well-formed. The argument of emit is valid only during the call. Integers are passed as decimal
// text.

const (
	packedEnd    = 255    // the last byte of a zipmap, ziplist or listpack
	longLength   = 254    // in a zipmap or ziplist, announces a length of four bytes
	unknownCount = 0xffff // the count of a ziplist or listpack with too many elements for 16 bits

	ziplistHeaderSize  = 4 + 4 + 2 // total size, offset of the last element, count
	listpackHeaderSize = 4 + 2     // total size, count
)

// littleEndianInt decodes a signed integer of 1, 2, 3, 4 or 8 bytes.
func littleEndianInt(b []byte) int64 {
	var n uint64
	for i, c := range b {
		n |= uint64(c) << (8 * i)
	}
	shift := 64 - 8*len(b)
	return int64(n<<shift) >> shift // extends the sign
}

// eachInIntset iterates over an intset, which consists of the width of its integers, their count
// and the integers.
func eachInIntset(b []byte, emit func([]byte) error) (ok bool, err error) {
	if len(b) < 8 {
		return false, nil
	}
	width, n := binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:])
	b = b[8:]
	validWidth := width == 2 || width == 4 || width == 8
	if !validWidth || uint64(len(b)) != uint64(width)*uint64(n) {
		return false, nil
	}
	var text [20]byte
	for ; len(b) > 0; b = b[width:] {
		if err := emit(strconv.AppendInt(text[:0], littleEndianInt(b[:width]), 10)); err != nil {
			return true, err
		}
	}
	return true, nil
}

// eachInZipmap iterates over a zipmap (Redis before 2.6), which consists of a count, alternating
// names and values, and the byte 255. Each value is preceded by a byte that gives the size of the
// unused space after the value.
func eachInZipmap(b []byte, emit func([]byte) error) (ok bool, err error) {
	if len(b) < 2 {
		return false, nil
	}
	isValue := false
	for b = b[1:]; ; isValue = !isValue {
		if len(b) == 0 {
			return false, nil
		}
		if b[0] == packedEnd {
			return len(b) == 1 && !isValue, nil
		}
		size, headerSize := uint64(b[0]), 1
		if b[0] == longLength {
			if len(b) < 5 {
				return false, nil
			}
			size, headerSize = uint64(binary.LittleEndian.Uint32(b[1:])), 5
		}
		free := 0
		if isValue {
			if len(b) <= headerSize {
				return false, nil
			}
			free = int(b[headerSize])
			headerSize++
		}
		b = b[headerSize:]
		if size+uint64(free) > uint64(len(b)) {
			return false, nil
		}
		if err := emit(b[:size]); err != nil {
			return true, err
		}
		b = b[size+uint64(free):]
	}
}

// eachInZiplist iterates over a ziplist (Redis before 7.0), which consists of its total size, the
// offset of the last element, a count, the elements and the byte 255.
func eachInZiplist(b []byte, emit func([]byte) error) (ok bool, err error) {
	if len(b) <= ziplistHeaderSize || binary.LittleEndian.Uint32(b) != uint32(len(b)) || b[len(b)-1] != packedEnd {
		return false, nil
	}
	count, seen := int(binary.LittleEndian.Uint16(b[8:])), 0
	for b = b[ziplistHeaderSize:]; len(b) > 1; seen++ {
		// Each element begins with the length of the previous element, which is skipped.
		prevLengthSize := 1
		if b[0] >= longLength {
			prevLengthSize = 5
		}
		if len(b) <= prevLengthSize {
			return false, nil
		}
		element, rest, ok := ziplistElement(b[prevLengthSize:])
		if !ok {
			return false, nil
		}
		if err := emit(element); err != nil {
			return true, err
		}
		b = rest
	}
	return len(b) == 1 && (count == seen || count == unknownCount), nil
}

// ziplistElement decodes the element at the start of b. The top two bits of its first byte give the
// encoding.
func ziplistElement(b []byte) (element, rest []byte, ok bool) {
	code := b[0]
	size, headerSize := 0, 1
	switch code >> 6 {
	case 0: // a string with a length of 6 bits
		size = int(code & 0x3f)
	case 1: // 14 bits
		if len(b) < 2 {
			return nil, nil, false
		}
		size, headerSize = int(code&0x3f)<<8|int(b[1]), 2
	case 2: // 32 bits
		if len(b) < 5 {
			return nil, nil, false
		}
		size, headerSize = int(binary.BigEndian.Uint32(b[1:])), 5
	default:
		return ziplistInt(b)
	}
	if size > len(b)-headerSize {
		return nil, nil, false
	}
	return b[headerSize : headerSize+size], b[headerSize+size:], true
}

// ziplistInt decodes an integer element, whose first byte gives the number of bytes that follow.
func ziplistInt(b []byte) (element, rest []byte, ok bool) {
	code, b := b[0], b[1:]
	size := map[byte]int{0xc0: 2, 0xd0: 4, 0xe0: 8, 0xf0: 3, 0xfe: 1}[code]
	switch {
	case size == 0 && code > 0xf0 && code < 0xfe: // the code contains a number from 0 to 12
		return strconv.AppendInt(nil, int64(code&0x0f)-1, 10), b, true
	case size == 0 || size > len(b):
		return nil, nil, false
	}
	return strconv.AppendInt(nil, littleEndianInt(b[:size]), 10), b[size:], true
}

// eachInListpack iterates over a listpack (Redis 7.0 or later), which consists of its total size, a
// count, the elements and the byte 255. Each element is followed by its length.
func eachInListpack(b []byte, emit func([]byte) error) (ok bool, err error) {
	if len(b) <= listpackHeaderSize || binary.LittleEndian.Uint32(b) != uint32(len(b)) || b[len(b)-1] != packedEnd {
		return false, nil
	}
	count, seen := int(binary.LittleEndian.Uint16(b[4:])), 0
	for b = b[listpackHeaderSize:]; len(b) > 1; seen++ {
		element, size := listpackElement(b)
		size += backLengthSize(size)
		if size == 0 || size >= len(b) {
			return false, nil
		}
		if err := emit(element); err != nil {
			return true, err
		}
		b = b[size:]
	}
	return len(b) == 1 && (count == seen || count == unknownCount), nil
}

// backLengthSize returns the size of the length that follows a listpack element, which lets Redis
// iterate backwards. Redis uses one byte more than necessary for the greatest number that would fit
// in two, three or four bytes.
func backLengthSize(size int) int {
	switch {
	case size == 0:
		return 0
	case size < 1<<7:
		return 1
	case size < 1<<14-1:
		return 2
	case size < 1<<21-1:
		return 3
	case size < 1<<28-1:
		return 4
	}
	return 5
}

// listpackElement returns the first element of b and its encoded size, which is 0 if it is
// malformed.
func listpackElement(b []byte) (element []byte, size int) {
	code := b[0]
	text := func(headerSize, n int) ([]byte, int) {
		if n > len(b)-headerSize {
			return nil, 0
		}
		return b[headerSize : headerSize+n], headerSize + n
	}
	number := func(n int) ([]byte, int) {
		if n >= len(b) {
			return nil, 0
		}
		return strconv.AppendInt(nil, littleEndianInt(b[1:1+n]), 10), 1 + n
	}
	switch {
	case code>>7 == 0: // an integer of 7 bits
		return strconv.AppendInt(nil, int64(code), 10), 1
	case code>>6 == 0b10: // a string with a length of 6 bits
		return text(1, int(code&0x3f))
	case len(b) < 2:
		return nil, 0
	case code>>5 == 0b110: // a signed integer of 13 bits
		n := int64(code&0x1f)<<8 | int64(b[1])
		return strconv.AppendInt(nil, n<<51>>51, 10), 2 // the shifts extend the sign
	case code>>4 == 0b1110: // a string with a length of 12 bits
		return text(2, int(code&0x0f)<<8|int(b[1]))
	case code == 0xf0 && len(b) >= 5: // a string with a length of 32 bits
		return text(5, int(binary.LittleEndian.Uint32(b[1:])))
	case code >= 0xf1 && code <= 0xf4: // an integer of 2, 3, 4 or 8 bytes
		return number([...]int{2, 3, 4, 8}[code-0xf1])
	}
	return nil, 0
}
