package exthash

import (
	"bytes"
	"math/bits"
	"slices"
	"sort"
)

// Item is an element of a Table. Its name is the lookup key and must not change.
type Item interface {
	Name() []byte
}

// bucketMax is the number of items at which a bucket splits. It bounds the work of one SCAN step
// and of one insertion, and the time for which a snapshot holds the lock.
const bucketMax = 128

// bucketStep is the number of items by which the capacity of a bucket grows.
const bucketStep = 16

// Table holds items in the order of the hashes of their names. The order does not depend on the
// order of insertion; SCAN cursors, replies and snapshots rely on that.
//
// A nil *Table is an empty, read-only table. Concurrent reads are safe, but a write must not run
// concurrently with any other call.
type Table[T Item] struct {
	dir   []*page[T] // indexed by the leading bits of the hash
	depth uint8      // number of bits that index dir
	count int        // of items
	owner *owner     // marks the pages and buckets that no clone shares
}

// bucket holds the items of one range of hashes, sorted. Hashes and items are in separate slices so
// that a search touches few cache lines.
type bucket[T Item] struct {
	hashes []uint64
	items  []T
	depth  uint8 // number of leading hash bits that all items share
	owner  *owner
}

// New returns an empty table.
func New[T Item]() *Table[T] {
	return &Table[T]{dir: []*page[T]{newPage([]*bucket[T]{{}}, 0 /* depth */, 0 /* bits */)}}
}

// Len returns the number of items.
func (t *Table[T]) Len() int {
	if t == nil {
		return 0
	}
	return t.count
}

// search returns the index of the first hash in b that is at least h. Hashes are evenly
// distributed, so interpolation lands close to the result.
func (b *bucket[T]) search(h uint64) int {
	n := len(b.hashes)
	// The 32 bits after the common prefix are the hash's position in the bucket's range, as a
	// fraction. Scale it to n.
	i := int((h << b.depth >> 32) * uint64(n) >> 32)
	for i < n && b.hashes[i] < h {
		i++
	}
	for i > 0 && b.hashes[i-1] >= h {
		i--
	}
	return i
}

// Get returns the item with the given name. h is the hash of the name.
func (t *Table[T]) Get(h uint64, name []byte) (item T, ok bool) {
	if t == nil {
		return item, false
	}
	b := t.bucketFor(h)
	for i := b.search(h); i < len(b.hashes) && b.hashes[i] == h; i++ {
		if string(b.items[i].Name()) == string(name) {
			return b.items[i], true
		}
	}
	return item, false
}

// Put adds an item whose name has the hash h. The name must not be in the table yet.
func (t *Table[T]) Put(h uint64, item T) {
	b := t.ownBucket(h)
	for len(b.hashes) >= bucketMax && t.split(b, h) {
		b = t.bucketFor(h)
	}
	i := b.search(h)
	// Items with equal hashes are sorted by name, so that the order does not depend on which item
	// was added first.
	for i < len(b.hashes) && b.hashes[i] == h && bytes.Compare(b.items[i].Name(), item.Name()) < 0 {
		i++
	}
	if n := len(b.hashes); n == cap(b.hashes) {
		b.resize(n + max(bucketStep, n/8))
	}
	b.hashes = slices.Insert(b.hashes, i, h)
	b.items = slices.Insert(b.items, i, item)
	t.count++
}

// Delete removes the item with the given name, if there is one. h is the hash of the name.
func (t *Table[T]) Delete(h uint64, name []byte) {
	b := t.ownBucket(h)
	for i := b.search(h); i < len(b.hashes) && b.hashes[i] == h; i++ {
		if bytes.Equal(b.items[i].Name(), name) {
			b.hashes = slices.Delete(b.hashes, i, i+1)
			b.items = slices.Delete(b.items, i, i+1)
			if n := len(b.hashes); n+2*bucketStep < cap(b.hashes) {
				b.resize(n + bucketStep)
			}
			t.count--
			return
		}
	}
}

// resize reallocates the bucket with capacity for n items.
func (b *bucket[T]) resize(n int) {
	b.hashes = append(make([]uint64, 0, n), b.hashes...)
	b.items = append(make([]T, 0, n), b.items...)
}

// split divides b, the bucket of hash h, at the middle of its range. It returns false if the
// directory cannot grow.
func (t *Table[T]) split(b *bucket[T], h uint64) bool {
	if !t.growDirectory(b, h) {
		return false
	}
	bit := uint64(1) << (63 - b.depth) // the first bit after the common prefix
	start, _ := b.bounds(h)
	mid := sort.Search(len(b.hashes), func(i int) bool { return b.hashes[i]&bit != 0 })
	b.depth++
	right := &bucket[T]{depth: b.depth, owner: b.owner, hashes: b.hashes[mid:], items: b.items[mid:]}
	right.resize(len(right.hashes) + bucketStep)
	b.hashes, b.items = b.hashes[:mid], b.items[:mid]
	b.resize(mid + bucketStep)
	t.setBucket(right, start|bit)
	return true
}

// bounds returns the first and the last hash of the range of b, the bucket of
// hash h.
func (b *bucket[T]) bounds(h uint64) (first, last uint64) {
	rest := ^uint64(0) >> b.depth
	return h &^ rest, h | rest
}

// Span returns the items from hash pos to the end of the bucket that contains pos, and the hash at
// which the next span begins. next is 0 after the last span. The slice is valid until the table
// changes.
func (t *Table[T]) Span(pos uint64) (items []T, next uint64) {
	if t == nil {
		return nil, 0
	}
	b := t.bucketFor(pos)
	_, last := b.bounds(pos)
	return b.items[b.search(pos):], last + 1
}

// Each calls fn for every item in order until it returns false. fn must not
// change the table.
func (t *Table[T]) Each(fn func(T) bool) {
	for pos := uint64(0); ; {
		items, next := t.Span(pos)
		for _, item := range items {
			if !fn(item) {
				return
			}
		}
		if next == 0 {
			return
		}
		pos = next
	}
}

// AppendRange appends the items whose hashes are in [pos, end) to dst. An end of 0 means the end of
// the table.
func (t *Table[T]) AppendRange(dst []T, pos, end uint64) []T {
	for t != nil {
		b := t.bucketFor(pos)
		_, last := b.bounds(pos)
		for i := b.search(pos); i < len(b.items); i++ {
			if end != 0 && b.hashes[i] >= end {
				return dst
			}
			dst = append(dst, b.items[i])
		}
		pos = last + 1
		if pos == 0 || (end != 0 && pos >= end) {
			break
		}
	}
	return dst
}

// Scan appends items from hash pos on until dst has about limit items. It returns the cursor for
// the next call, or 0 at the end of the table. Items with equal hashes are always returned
// together, because a cursor cannot point between them.
func (t *Table[T]) Scan(dst []T, pos uint64, limit int) (items []T, next uint64) {
	for t != nil {
		b := t.bucketFor(pos)
		_, last := b.bounds(pos)
		for i := b.search(pos); i < len(b.items); i++ {
			if len(dst) >= limit && (i == 0 || b.hashes[i] != b.hashes[i-1]) {
				return dst, b.hashes[i]
			}
			dst = append(dst, b.items[i])
		}
		pos = last + 1
		if pos == 0 {
			break
		}
	}
	return dst, 0
}

// randomSlots is the most items that Random expects in one range of hashes. Only names that were
// crafted to collide exceed it.
const randomSlots = 128

// Random returns a uniformly chosen item, or false if the table is empty. random must return 64
// random bits. The choice depends only on those bits and on the items. It must not depend on the
// bucket layout, which may differ between replicas.
func (t *Table[T]) Random(random func() uint64) (item T, ok bool) {
	if t.Len() == 0 {
		return item, false
	}
	// Rejection sampling: divide the hashes into ranges of equal width that hold, on average,
	// between a quarter and half of randomSlots items. Pick a range and a slot, and try again if
	// the slot is empty. Each range then wins in proportion to its number of items.
	depth := bits.Len(uint(t.count) / (randomSlots / 2))
	for range 1000 {
		rest := ^uint64(0) >> depth
		start := random() &^ rest
		i := int(random() % randomSlots)
		if item, ok := t.nth(start, start|rest, i); ok {
			return item, true
		}
	}
	// All tries have failed, which happens only with colliding names. Take the first item after a
	// random hash.
	items, _ := t.Scan(nil, random(), 1)
	if len(items) == 0 {
		items, _ = t.Scan(nil, 0, 1)
	}
	return items[0], true
}

// nth returns the item at index n among the items whose hashes are in [first, last].
func (t *Table[T]) nth(first, last uint64, n int) (item T, ok bool) {
	for pos := first; ; {
		b := t.bucketFor(pos)
		_, end := b.bounds(pos)
		if i := b.search(pos) + n; i < len(b.items) {
			return b.items[i], b.hashes[i] <= last
		}
		n -= len(b.items) - b.search(pos)
		if end >= last {
			return item, false
		}
		pos = end + 1
	}
}
