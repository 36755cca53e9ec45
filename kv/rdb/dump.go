package rdb

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// dumpFoot is the size of the version and the CRC64 that follow the value in a dump.
const dumpFoot = 2 + 8

// AppendDump appends a value of n elements in the format of the Redis commands DUMP and
// RESTORE. each calls add for every element, in the form that Visitor.Part describes.
func AppendDump(dst []byte, k Kind, n int, each func(add func(a, b []byte))) []byte {
	at := len(dst)
	dst = appendCount(append(dst, written[k]), k, uint64(n))
	if k == Stream || k == NewerStream {
		w := streamWriter{newer: k == NewerStream}
		each(func(a, b []byte) { dst = w.add(dst, a, b) })
		return appendFoot(w.end(dst), at)
	}
	each(func(a, b []byte) { dst = appendPart(dst, k, a, b) })
	return appendFoot(dst, at)
}

func appendFoot(dst []byte, at int) []byte {
	version := uint16(writtenVersion)
	switch { // older servers say that they do not know the version
	case len(dst) <= at:
	case dst[at] == typeHashTTL:
		version = fullyKnown
	case dst[at] == typeStream5:
		version = maxRedis
	}
	dst = binary.LittleEndian.AppendUint16(dst, version)
	return binary.LittleEndian.AppendUint64(dst, checksum(0, dst[at:]))
}

// DumpKind returns the kind of the value in a dump from its first byte alone, or 0 if the
// dump is empty or the type is unknown.
func DumpKind(dump []byte) Kind {
	if len(dump) == 0 {
		return 0
	}
	return layouts[dump[0]].kind
}

// MaxExpansion is how many times longer than its compressed form a string can be.
const MaxExpansion = 88

// Expander is a Visitor of ReadDump that accounts for memory.
type Expander interface {
	// Expand is called before a string of size bytes is decompressed.
	Expand(size int)
}

// ReadDump reads a value in the format of DUMP and calls v as Read does for a key with an
// empty name.
//
// Errors: ErrChecksum, ErrVersion, ErrFormat and those of v.
func ReadDump(dump []byte, v Visitor) error {
	w, err := openDump(dump, v)
	if err != nil {
		return err
	}
	w.expander, _ = v.(Expander)
	kind, err := w.byte()
	if err != nil {
		return err
	}
	if err := w.value(kind, nil); err != nil {
		return err
	}
	if w.pos != w.end {
		return w.wrong("bytes after the value")
	}
	return nil
}

// openDump checks the foot of a dump and returns the walker of what is before it.
func openDump(dump []byte, v Visitor) (*walker, error) {
	if len(dump) < dumpFoot {
		return nil, fmt.Errorf("%w: a dump of %d bytes is too short", ErrChecksum, len(dump))
	}
	sum := binary.LittleEndian.Uint64(dump[len(dump)-8:])
	if got := checksum(0, dump[:len(dump)-8]); sum != 0 && got != sum {
		return nil, fmt.Errorf("%w: computed %016x, stored %016x", ErrChecksum, got, sum)
	}
	body := dump[:len(dump)-dumpFoot]
	d := dialectOfDump(binary.LittleEndian.Uint16(dump[len(body):]))
	if d.version > 0 { // Redis accepts version 0
		if err := d.known(); err != nil {
			return nil, err
		}
	}
	return &walker{dialect: d, source: &source{r: bytes.NewReader(nil), buf: bytes.Clone(body), end: len(body)}, v: v}, nil
}
