package rdb

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// dumpFooterSize is the size of the version and the CRC64 that follow the value in a dump.
const dumpFooterSize = 2 + 8

// AppendDump appends a value of n elements in the format of the Redis commands DUMP and RESTORE.
// The function each must call add for every element, in the form that Visitor.Part describes.
func AppendDump(dst []byte, k Kind, n int, each func(add func(a, b []byte))) []byte {
	at := len(dst)
	dst = appendCount(append(dst, typeBytes[k]), k, uint64(n))
	if k == Stream || k == NewerStream {
		w := streamWriter{newer: k == NewerStream}
		each(func(a, b []byte) { dst = w.add(dst, a, b) })
		return appendFooter(w.end(dst), at)
	}
	each(func(a, b []byte) { dst = appendPart(dst, k, a, b) })
	return appendFooter(dst, at)
}

// appendFooter appends the version and the checksum of the dump that starts at dst[at].
func appendFooter(dst []byte, at int) []byte {
	version := uint16(writtenVersion)
	// A newer type gets a newer version, so that an older server reports an unsupported version
	// rather than a damaged dump.
	switch {
	case len(dst) <= at:
	case dst[at] == typeHashTTL:
		version = lastFullySupportedVersion
	case dst[at] == typeStream5:
		version = maxRedisVersion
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

// MaxExpansion is the largest ratio between the size of a string and its compressed size.
const MaxExpansion = 88

// Expander is an optional interface for the Visitor of ReadDump, which lets it account for memory.
type Expander interface {
	// Expand is called before a string of size bytes is decompressed.
	Expand(size int)
}

// ReadDump reads a value in the format of DUMP. It calls v as Read would for a key with an empty
// name.
//
// It returns ErrChecksum, ErrVersion, ErrFormat or an error of v.
func ReadDump(dump []byte, v Visitor) error {
	p, err := openDump(dump, v)
	if err != nil {
		return err
	}
	p.expander, _ = v.(Expander)
	kind, err := p.readByte()
	if err != nil {
		return err
	}
	if err := p.readValue(kind, nil); err != nil {
		return err
	}
	if p.pos != p.end {
		return p.formatError("bytes after the value")
	}
	return nil
}

// openDump verifies the footer of a dump and returns a parser for the bytes before the footer.
func openDump(dump []byte, v Visitor) (*parser, error) {
	if len(dump) < dumpFooterSize {
		return nil, fmt.Errorf("%w: a dump of %d bytes is too short", ErrChecksum, len(dump))
	}
	sum := binary.LittleEndian.Uint64(dump[len(dump)-8:])
	if got := checksum(0, dump[:len(dump)-8]); sum != 0 && got != sum { // 0 means no checksum
		return nil, fmt.Errorf("%w: computed %016x, stored %016x", ErrChecksum, got, sum)
	}
	body := dump[:len(dump)-dumpFooterSize]
	d := dialectOfDump(binary.LittleEndian.Uint16(dump[len(body):]))
	if d.version > 0 { // Redis accepts version 0
		if err := d.checkSupported(); err != nil {
			return nil, err
		}
	}
	return &parser{dialect: d, source: &source{r: bytes.NewReader(nil), buf: bytes.Clone(body), end: len(body)}, visitor: v}, nil
}
