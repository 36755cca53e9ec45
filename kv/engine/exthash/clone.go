package exthash

import (
	"bytes"
	"slices"
)

// owner identifies the table that may modify a page or bucket in place. The struct is not empty
// because pointers to empty structs may be equal.
type owner struct{ _ byte }

// Clone returns a table with the same items. It copies only the first level of the directory; each
// table copies a shared page or bucket when it first modifies it. The items are shared, so callers
// must replace an item instead of modifying it. Clone may run concurrently with reads of t, but not
// with writes.
func (t *Table[T]) Clone() *Table[T] {
	t.owner = new(owner)
	return &Table[T]{dir: slices.Clone(t.dir), depth: t.depth, count: t.count, owner: new(owner)}
}

// ownBucket returns the bucket of hash h for modification. It first copies a bucket that is shared
// with a clone.
func (t *Table[T]) ownBucket(h uint64) *bucket[T] {
	b := t.bucketFor(h)
	if b.owner == t.owner {
		return b
	}
	copied := &bucket[T]{depth: b.depth, owner: t.owner, hashes: b.hashes, items: b.items}
	copied.resize(len(b.hashes) + bucketStep)
	start, _ := b.bounds(h)
	t.setBucket(copied, start)
	return copied
}

// Replace stores item in place of the item with the same name. h is the hash of the name.
func (t *Table[T]) Replace(h uint64, item T) {
	b := t.ownBucket(h)
	for i := b.search(h); i < len(b.hashes) && b.hashes[i] == h; i++ {
		if bytes.Equal(b.items[i].Name(), item.Name()) {
			b.items[i] = item
			return
		}
	}
}
