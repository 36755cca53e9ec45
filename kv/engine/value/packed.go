package value

import (
	"encoding/binary"
	"slices"
)

// A small container is packed: its strings are stored back to back in one byte slice, each prefixed
// with its length. A lookup is a linear search. For so few strings that is faster than following
// pointers, and it takes a fraction of the memory.

// packedString returns the first string of b and the bytes after it.
func packedString(b []byte) (s, rest []byte) {
	n, prefixSize := uint64(b[0]), 1
	if n >= 0x80 { // the varint has more than one byte
		n, prefixSize = binary.Uvarint(b)
	}
	end := prefixSize + int(n)
	return b[prefixSize:end:end], b[end:]
}

// packedSize returns the packed size of a string of n bytes.
func packedSize(n int) int {
	size := n + 1
	for ; n >= 0x80; n >>= 7 { // each byte of the varint holds seven bits
		size++
	}
	return size
}

// insertPacked inserts strings into b at offset at.
func insertPacked(b []byte, at int, list ...[]byte) []byte {
	size := 0
	for _, s := range list {
		size += packedSize(len(s))
	}
	b = openGap(b, at, size)
	for _, s := range list {
		at += binary.PutUvarint(b[at:], uint64(len(s)))
		at += copy(b[at:], s)
	}
	return b
}

// openGap inserts a gap of n bytes at an offset. The capacity grows by only an eighth, less than
// with append, because there are many small containers and few of them keep growing.
func openGap(b []byte, at, n int) []byte {
	size := len(b) + n
	if size > cap(b) {
		grown := make([]byte, len(b), size+size/8)
		copy(grown, b)
		b = grown
	}
	b = b[:size]
	copy(b[at+n:], b[at:size-n])
	return b
}

// deletePacked removes b[from:to]. It reallocates b once most of the capacity is unused.
func deletePacked(b []byte, from, to int) []byte {
	b = slices.Delete(b, from, to)
	if cap(b) > 128 && len(b) < cap(b)/4 {
		b = slices.Clip(slices.Clone(b))
	}
	return b
}
