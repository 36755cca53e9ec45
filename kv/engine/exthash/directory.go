package exthash

import "slices"

// maxDepth is the most leading bits of a hash that the directory distinguishes.
const maxDepth = 40

// pageBits limits a page to 1<<pageBits buckets.
const pageBits = 6

// page is the second level of the directory. It covers one range of hashes and is indexed by the
// bits that follow the common prefix of that range. With two levels, growing or cloning a table of
// any size copies only a little at a time.
type page[T Item] struct {
	buckets []*bucket[T]
	depth   uint8 // length of the common prefix, in bits
	bits    uint8 // number of bits that index buckets
	owner   *owner
}

func newPage[T Item](buckets []*bucket[T], depth, bits uint8) *page[T] {
	return &page[T]{buckets: buckets, depth: depth, bits: bits}
}

// index returns the index in p.buckets for hash h. It drops the common prefix, and keeps the next
// p.bits bits.
func (p *page[T]) index(h uint64) uint64 { return h << p.depth >> (64 - p.bits) }

// page returns the page that h belongs to.
func (t *Table[T]) page(h uint64) *page[T] { return t.dir[h>>(64-t.depth)] }

// bucketFor returns the bucket that h belongs to.
func (t *Table[T]) bucketFor(h uint64) *bucket[T] {
	p := t.page(h)
	return p.buckets[p.index(h)]
}

// rangeStart returns the first hash of the range of p, the page of hash h.
func (p *page[T]) rangeStart(h uint64) uint64 { return h &^ (^uint64(0) >> p.depth) }

// setPage points the directory to p for the range of hashes that begins at start. A page with a
// shorter prefix than the directory's occupies several adjacent entries.
func (t *Table[T]) setPage(p *page[T], start uint64) {
	p.owner = t.owner
	first := int(start >> (64 - t.depth))
	for i := range 1 << (t.depth - p.depth) {
		t.dir[first+i] = p
	}
}

// ownPage returns the page of hash h for modification. It first copies a page that is shared with a
// clone.
func (t *Table[T]) ownPage(h uint64) *page[T] {
	p := t.page(h)
	if p.owner == t.owner {
		return p
	}
	copied := newPage(slices.Clone(p.buckets), p.depth, p.bits)
	t.setPage(copied, p.rangeStart(h))
	return copied
}

// setBucket points the directory to b for the range of hashes that begins at start.
func (t *Table[T]) setBucket(b *bucket[T], start uint64) {
	p := t.ownPage(start)
	first := int(p.index(start))
	for i := range 1 << (p.depth + p.bits - b.depth) {
		p.buckets[first+i] = b
	}
}

// growDirectory makes room in the directory for splitting b, the bucket of hash h. It returns false
// if the directory would grow out of proportion to the number of items. Names that were crafted to
// collide then produce only one long bucket.
func (t *Table[T]) growDirectory(b *bucket[T], h uint64) bool {
	p := t.page(h)
	depth := p.depth + p.bits
	if b.depth < depth { // b occupies several entries of the page, which its halves can share out
		return true
	}
	if depth >= maxDepth || 1<<depth > 16+t.count/8 {
		return false
	}
	if p.bits == pageBits {
		t.splitPage(p, h)
	}
	p = t.ownPage(h)
	p.buckets, p.bits = repeatEach(p.buckets), p.bits+1
	return true
}

// splitPage divides p, the page of hash h, at the middle of its range. One of the page's buckets
// has been split p.bits times, so no bucket spans the middle.
func (t *Table[T]) splitPage(p *page[T], h uint64) {
	if p.depth == t.depth {
		t.dir, t.depth = repeatEach(t.dir), t.depth+1
	}
	half := len(p.buckets) / 2
	start, bit := p.rangeStart(h), uint64(1)<<(63-p.depth) // bit is set in the upper half
	t.setPage(newPage(slices.Clone(p.buckets[:half]), p.depth+1, p.bits-1), start)
	t.setPage(newPage(slices.Clone(p.buckets[half:]), p.depth+1, p.bits-1), start|bit)
}

// repeatEach returns a slice that has each element of list twice in a row.
func repeatEach[E any](list []E) []E {
	dst := make([]E, 0, 2*len(list))
	for _, e := range list {
		dst = append(dst, e, e)
	}
	return dst
}
