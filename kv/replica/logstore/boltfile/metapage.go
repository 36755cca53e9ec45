package boltfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
)

// ErrDamaged is wrapped by the errors of Walk that are caused by the contents of the
// file.
var ErrDamaged = errors.New("damaged")

// The layout of bbolt's format 2 (bbolt, internal/common).
const (
	magic          = 0xED0CDAED
	version        = 2
	pageHeaderSize = 16 // id (8), flags (2), count (2), overflow pages (4)
	metaSize       = 64 // fields of a meta page after the page header; the last 8 bytes are the checksum
	noFreelist     = ^uint64(0)
	minPage        = 1 << 10
	maxPage        = 64 << 10

	flagBranch   = 0x01
	flagLeaf     = 0x02
	flagMeta     = 0x04
	flagFreelist = 0x10

	elementSize  = 16 // the same for branch and leaf pages
	bucketElem   = 1  // flag of a leaf element whose value is a bucket
	bucketHeader = 16 // root page, sequence
)

// metaPage is one of the two pages at the start of a file. The one with the later transaction is in
// effect.
type metaPage struct {
	pageSize       int64
	root, freelist uint64
	pages          uint64 // number of pages
	txid           uint64
}

func damaged(at int64, format string, args ...any) error {
	return fmt.Errorf("%w at byte %d: %s", ErrDamaged, at, fmt.Sprintf(format, args...))
}

// readMetaPage reads and verifies the meta page with the given id, which begins at byte at. The
// page header is followed by these fields, at these offsets:
//
//	0 magic | 4 version | 8 page size | 16 root page | 32 freelist page | 40 pages | 48 transaction | 56 checksum
func readMetaPage(r io.ReaderAt, at int64, id uint64) (metaPage, error) {
	var b [pageHeaderSize + metaSize]byte
	if _, err := r.ReadAt(b[:], at); err != nil {
		return metaPage{}, readError(at, err)
	}
	m := b[pageHeaderSize:]
	sum := fnv.New64a()
	_, _ = sum.Write(m[:metaSize-8])
	h := metaPage{
		pageSize: int64(binary.LittleEndian.Uint32(m[8:])),
		root:     binary.LittleEndian.Uint64(m[16:]),
		freelist: binary.LittleEndian.Uint64(m[32:]),
		pages:    binary.LittleEndian.Uint64(m[40:]),
		txid:     binary.LittleEndian.Uint64(m[48:]),
	}
	switch {
	case binary.LittleEndian.Uint32(m) != magic:
		return h, damaged(at, "not a meta page of a bbolt file")
	case binary.LittleEndian.Uint64(m[metaSize-8:]) != sum.Sum64():
		return h, damaged(at, "checksum of the meta page does not match")
	case binary.LittleEndian.Uint32(m[4:]) != version:
		return h, damaged(at, "format %d of bbolt is unknown", binary.LittleEndian.Uint32(m[4:]))
	case binary.LittleEndian.Uint64(b[:]) != id || binary.LittleEndian.Uint16(b[8:]) != flagMeta:
		return h, damaged(at, "the meta page is marked as another page")
	case h.pageSize < minPage || h.pageSize > maxPage || h.pageSize&(h.pageSize-1) != 0: // the last term: not a power of two
		return h, damaged(at, "pages of %d bytes", h.pageSize)
	}
	return h, nil
}

// readNewestMetaPage reads both meta pages and returns the newer one. Commits write them
// alternately, each within one disk sector, so both must be intact and exactly one transaction
// apart. Falling back to the older page would undo the last commit, which was acknowledged.
func readNewestMetaPage(r io.ReaderAt, size int64) (metaPage, error) {
	first, err := readMetaPage(r, 0 /* at */, 0 /* id */)
	if err != nil {
		return metaPage{}, err
	}
	second, err := readMetaPage(r, first.pageSize, 1 /* id */)
	if err != nil {
		return metaPage{}, err
	}
	newest := first
	if second.txid > first.txid {
		newest = second
	}
	if first.txid+1 != second.txid && second.txid+1 != first.txid {
		return metaPage{}, damaged(0, "the meta pages are of transactions %d and %d", first.txid, second.txid)
	}
	// Even a new file has two meta pages, a freelist and a root page.
	if newest.pages < 4 || newest.pages > uint64(size/newest.pageSize) {
		return metaPage{}, damaged(size, "the file has %d bytes, its meta page counts %d pages of %d", size, newest.pages, newest.pageSize)
	}
	return newest, nil
}

// readError wraps an error from reading the file. A file that is too short counts as ErrDamaged.
func readError(at int64, err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return damaged(at, "the file is too short")
	}
	return fmt.Errorf("read at byte %d: %w", at, err)
}
