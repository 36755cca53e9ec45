package boltfile

import (
	"bytes"
	"encoding/binary"
	"io"
)

// A bbolt file is a B+tree of pages. Pages 0 and 1 are the meta pages. Every other page of the tree
// has a header, an array of elements, and then the keys and values of those elements. The fields are
// little-endian, and their sizes in bytes are:
//
//	page header     id (8) | flags (2) | count (2) | overflow pages (4)
//	branch element  offset of the key (4) | key size (4) | child page (8)
//	leaf element    flags (4) | offset of the key (4) | key size (4) | value size (4)
//	bucket value    root page, or 0 if a leaf page follows inline (8) | sequence (8)

// Visit is called for each key and value, in order. bucket is the name of the top-level bucket that
// contains them. The arguments are valid only during the call.
type Visit func(bucket, key, value []byte) error

// Walk verifies the file in r, which has size bytes, and calls visit for each key and value. It
// stops at the first error, which is ErrDamaged or an error from r or visit. An empty file is
// valid, because bbolt has not initialized it yet.
func Walk(r io.ReaderAt, size int64, visit Visit) error {
	if size == 0 {
		return nil
	}
	h, err := readNewestMetaPage(r, size)
	if err != nil {
		return err
	}
	w := &walker{r: r, meta: h, visit: visit, used: make([]bool, h.pages)}
	w.used[0], w.used[1] = true, true
	if err := w.walkTree(h.root, nil /* bucket */, nil /* low */, nil /* high */, 0 /* depth */); err != nil {
		return err
	}
	return w.checkFreelist()
}

// walker is one run of Walk.
type walker struct {
	r     io.ReaderAt
	meta  metaPage
	visit Visit
	used  []bool // pages read so far
}

// maxDepth is deeper than any tree of pages or buckets that fits into a file.
const maxDepth = 64

// page is a page with its overflow pages.
type page struct {
	at      int64
	flags   uint16
	count   int
	content []byte // with the page header
}

// readPage reads a page. Reaching the same page twice is an error.
func (w *walker) readPage(id uint64) (page, error) {
	if id < 2 || id >= w.meta.pages {
		return page{}, damaged(w.meta.pageSize, "page %d does not exist", id)
	}
	at := int64(id) * w.meta.pageSize
	var b [pageHeaderSize]byte
	if _, err := w.r.ReadAt(b[:], at); err != nil {
		return page{}, readError(at, err)
	}
	overflow := uint64(binary.LittleEndian.Uint32(b[12:]))
	if binary.LittleEndian.Uint64(b[:]) != id {
		return page{}, damaged(at, "page %d is marked as page %d", id, binary.LittleEndian.Uint64(b[:]))
	}
	if overflow >= w.meta.pages-id {
		return page{}, damaged(at, "page %d has %d overflow pages", id, overflow)
	}
	for i := id; i <= id+overflow; i++ {
		if w.used[i] {
			return page{}, damaged(at, "page %d is used twice", i)
		}
		w.used[i] = true
	}
	p := page{at: at, flags: binary.LittleEndian.Uint16(b[8:]), count: int(binary.LittleEndian.Uint16(b[10:]))}
	p.content = make([]byte, int64(overflow+1)*w.meta.pageSize)
	if _, err := w.r.ReadAt(p.content, at); err != nil {
		return page{}, readError(at, err)
	}
	return p, nil
}

// walkTree walks the subtree of a page. Its keys must lie in the range [low, high), where nil means
// unbounded. bucket is nil in the root bucket.
func (w *walker) walkTree(id uint64, bucket, low, high []byte, depth int) error {
	p, err := w.readPage(id)
	if err != nil {
		return err
	}
	if depth > maxDepth {
		return damaged(p.at, "the tree is too deep")
	}
	switch p.flags {
	case flagBranch:
		return w.walkBranch(p, bucket, low, high, depth)
	case flagLeaf:
		return w.walkLeaf(p, bucket, low, high, depth)
	}
	return damaged(p.at, "page of kind %#x within a tree", p.flags)
}

func (w *walker) walkBranch(p page, bucket, low, high []byte, depth int) error {
	if p.count == 0 {
		return damaged(p.at, "branch page without elements")
	}
	type child struct {
		key []byte
		id  uint64
	}
	children := make([]child, p.count)
	next := p.dataStart()
	for i := range children {
		e, err := p.element(i)
		if err != nil {
			return err
		}
		c := child{id: binary.LittleEndian.Uint64(e[8:])}
		if c.key, err = p.elementData(i, binary.LittleEndian.Uint32(e), &next, binary.LittleEndian.Uint32(e[4:])); err != nil {
			return err
		}
		if i > 0 && bytes.Compare(children[i-1].key, c.key) >= 0 {
			return damaged(p.at, "keys of a branch page out of order")
		}
		children[i] = c
	}
	for i, c := range children {
		to := high
		if i+1 < len(children) {
			to = children[i+1].key
		}
		if !within(c.key, low, high) {
			return damaged(p.at, "keys of a branch page beyond those of its parent")
		}
		if err := w.walkTree(c.id, bucket, c.key, to, depth+1); err != nil {
			return err
		}
	}
	return nil
}

func (w *walker) walkLeaf(p page, bucket, low, high []byte, depth int) error {
	var previousKey []byte
	next := p.dataStart()
	if p.count == 0 && !allZero(p.content[min(pageHeaderSize, len(p.content)):]) {
		return damaged(p.at, "a page with contents is marked as empty")
	}
	for i := range p.count {
		e, err := p.element(i)
		if err != nil {
			return err
		}
		pos := binary.LittleEndian.Uint32(e[4:])
		keySize := binary.LittleEndian.Uint32(e[8:])
		valueSize := binary.LittleEndian.Uint32(e[12:])
		pair, err := p.elementData(i, pos, &next, keySize, valueSize)
		if err != nil {
			return err
		}
		key, value := pair[:keySize:keySize], pair[keySize:]
		switch {
		case i > 0 && bytes.Compare(previousKey, key) >= 0:
			return damaged(p.at, "keys of a leaf page out of order")
		case !within(key, low, high):
			return damaged(p.at, "keys of a leaf page beyond those of its parent")
		}
		previousKey = key
		switch flags := binary.LittleEndian.Uint32(e); {
		case flags == bucketElem:
			err = w.walkBucket(p, bucket, key, value, depth)
		case flags != 0:
			err = damaged(p.at, "element of kind %#x", flags)
		case bucket == nil:
			err = damaged(p.at, "a pair outside all buckets")
		default:
			err = w.visit(bucket, key, value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// within reports whether key lies in the range [low, high), where nil means unbounded.
func within(key, low, high []byte) bool {
	return (low == nil || bytes.Compare(key, low) >= 0) && (high == nil || bytes.Compare(key, high) < 0)
}

// walkBucket walks a bucket, which is either a separate tree or a page stored inline in value.
func (w *walker) walkBucket(p page, outer, key, value []byte, depth int) error {
	name := outer
	if name == nil {
		name = key
	}
	if len(value) < bucketHeader || depth > maxDepth {
		return damaged(p.at, "malformed bucket")
	}
	if root := binary.LittleEndian.Uint64(value); root != 0 {
		return w.walkTree(root, name, nil, nil, depth+1)
	}
	inline := page{at: p.at, content: value[bucketHeader:]}
	if len(inline.content) < pageHeaderSize {
		return damaged(p.at, "malformed bucket")
	}
	inline.flags = binary.LittleEndian.Uint16(inline.content[8:])
	inline.count = int(binary.LittleEndian.Uint16(inline.content[10:]))
	if inline.flags != flagLeaf {
		return damaged(p.at, "page of kind %#x within a bucket", inline.flags)
	}
	return w.walkLeaf(inline, name, nil, nil, depth+1)
}

// element returns the fields of element i.
func (p page) element(i int) ([]byte, error) {
	from := pageHeaderSize + i*elementSize
	if from+elementSize > len(p.content) {
		return nil, damaged(p.at, "%d elements do not fit into the page", p.count)
	}
	return p.content[from : from+elementSize], nil
}

// dataStart returns the offset of the first element's data.
func (p page) dataStart() int64 { return int64(pageHeaderSize + p.count*elementSize) }

// elementData returns the data of element i. It begins pos bytes after the element, and its length
// is the sum of sizes. The data must begin at *next, where the previous element's data ends, and
// elementData advances *next. bbolt leaves no gaps, so this detects a wrong number of elements.
func (p page) elementData(i int, pos uint32, next *int64, sizes ...uint32) ([]byte, error) {
	from := int64(pageHeaderSize+i*elementSize) + int64(pos)
	to := from
	for _, n := range sizes {
		to += int64(n)
	}
	if from != *next || to > int64(len(p.content)) {
		return nil, damaged(p.at, "an element of the page is misplaced")
	}
	*next = to
	return p.content[from:to:to], nil
}

func allZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}

// checkFreelist checks that the freelist, if there is one, contains exactly the pages that are not
// in use. A used page in the list would be overwritten, and a page missing from it would be leaked.
func (w *walker) checkFreelist() error {
	if w.meta.freelist == noFreelist {
		return nil
	}
	p, err := w.readPage(w.meta.freelist)
	if err != nil {
		return err
	}
	if p.flags != flagFreelist {
		return damaged(p.at, "page of kind %#x where the list of free pages must be", p.flags)
	}
	ids, n := p.content[pageHeaderSize:], uint64(p.count)
	// A count that does not fit into the page header is stored as the first element.
	if n == 0xffff && len(ids) >= 8 {
		n, ids = binary.LittleEndian.Uint64(ids), ids[8:]
	}
	if n > uint64(len(ids)/8) {
		return damaged(p.at, "%d free pages do not fit into the list", n)
	}
	for i := range n {
		id := binary.LittleEndian.Uint64(ids[8*i:])
		if id >= w.meta.pages || w.used[id] {
			return damaged(p.at, "page %d is in use and free", id)
		}
		w.used[id] = true
	}
	for id, used := range w.used {
		if !used {
			return damaged(p.at, "page %d is neither in use nor free", id)
		}
	}
	return nil
}
