package value

import (
	"bytes"
	"slices"

	"pingd/kv/engine/ranktree"
)

// These limit the size of a list chunk. A chunk with a single element may exceed chunkBytes.
const (
	chunkElements = 128
	chunkBytes    = 4 << 10
)

// listOverhead is the size of a list without its elements.
const listOverhead = 192

// owner identifies the list or stream that may modify a chunk in place. The struct is not empty
// because pointers to empty structs may be equal.
type owner struct{ _ byte }

// listChunk is a packed run of list elements. The struct is immutable. The bytes of packed may be
// modified only by the list that owns the chunk.
type listChunk struct {
	packed   []byte
	elements int
	owner    *owner
}

// Count implements ranktree.Item.
func (c *listChunk) Count() int { return c.elements }

// Size implements ranktree.Item. The overhead of a chunk counts as one byte for each element, so
// that the size of a list does not depend on where its chunks end.
func (c *listChunk) Size() int { return len(c.packed) + c.elements }

// offset returns the offset of element i in c.packed.
func (c *listChunk) offset(i int) int {
	rest := c.packed
	for ; i > 0; i-- {
		_, rest = packedString(rest)
	}
	return len(c.packed) - len(rest)
}

// each calls fn for the elements from i on, until it returns false.
func (c *listChunk) each(i int, fn func([]byte) bool) bool {
	for rest := c.packed[c.offset(i):]; len(rest) > 0; {
		var s []byte
		s, rest = packedString(rest)
		if !fn(s) {
			return false
		}
	}
	return true
}

// eachBack calls fn for the elements from i down to the first.
func (c *listChunk) eachBack(i int, fn func([]byte) bool) bool {
	list := make([][]byte, 0, chunkElements)
	for rest := c.packed; len(list) <= i; {
		var s []byte
		s, rest = packedString(rest)
		list = append(list, s)
	}
	for _, s := range slices.Backward(list) {
		if !fn(s) {
			return false
		}
	}
	return true
}

// List is a Redis list, stored as chunks of elements in a tree that is indexed by position. It is
// safe for concurrent reading. Slices that it returns or passes to callbacks are valid until the
// list changes.
//
// The tree counts positions in elements, not in chunks. chunks.Find(i) returns the chunk that holds
// element i, and the position of that chunk's first element (the variable first).
type List struct {
	chunks ranktree.Tree[*listChunk]
	owner  *owner
}

// NewList returns an empty list.
func NewList() *List { return &List{} }

// Kind implements Value.
func (v *List) Kind() Kind { return KindList }

// Type implements Value.
func (v *List) Type() *Type { return &listType }

// Encoding implements Value.
func (v *List) Encoding() string { return "quicklist" }

// Clone implements Value.
func (v *List) Clone() Value {
	v.owner = nil // from now on v shares its chunks too, and must copy them before a change
	return &List{chunks: v.chunks.Clone()}
}

// Size implements Value.
func (v *List) Size() int { return listOverhead + v.chunks.Size() }

// Len returns the number of elements.
func (v *List) Len() int { return v.chunks.Count() }

// own returns the bytes of a chunk for modification, copied if a clone shares them. It also returns
// the owner for the chunk that will replace c.
func (v *List) own(c *listChunk) ([]byte, *owner) {
	if v.owner == nil {
		v.owner = new(owner)
	}
	if c.owner == v.owner {
		return c.packed, v.owner
	}
	return slices.Clone(c.packed), v.owner
}

// At returns element i, which must exist.
func (v *List) At(i int) (s []byte) {
	c, first := v.chunks.Find(i)
	s, _ = packedString(c.packed[c.offset(i-first):])
	return s
}

// Index returns the position of the first element equal to s, -1 if there is none.
func (v *List) Index(s []byte) int {
	i, found := 0, false
	v.Each(0, func(e []byte) bool {
		found = bytes.Equal(e, s)
		if !found {
			i++
		}
		return !found
	})
	if !found {
		return -1
	}
	return i
}

// Insert puts a copy of an element before element i, or at the end if i is the length.
func (v *List) Insert(i int, s []byte) {
	if v.Len() == 0 {
		v.insertChunk(0, s)
		return
	}
	at := min(i, v.Len()-1)
	c, first := v.chunks.Find(at)
	if i == first && i > 0 { // prefer the end of the previous chunk, if it has room
		if before, start := v.chunks.Find(i - 1); hasRoom(before, s) {
			c, first = before, start
		}
	}
	if !hasRoom(c, s) {
		switch {
		case i == first || i == first+c.elements: // at an edge of the full chunk
			v.insertChunk(i, s)
			return
		case c.elements > 1:
			v.split(first, c, i-first)
			v.Insert(i, s)
			return
		}
	}
	b, chunkOwner := v.own(c)
	b = insertPacked(b, c.offset(i-first), s)
	v.chunks.Replace(first, &listChunk{packed: b, elements: c.elements + 1, owner: chunkOwner})
}

// hasRoom reports whether s can be added to a chunk.
func hasRoom(c *listChunk, s []byte) bool {
	return c.elements < chunkElements && len(c.packed)+len(s) <= chunkBytes
}

// insertChunk inserts a new chunk with the single element s at position i.
func (v *List) insertChunk(i int, s []byte) {
	if v.owner == nil {
		v.owner = new(owner)
	}
	v.chunks.Insert(i, &listChunk{packed: insertPacked(nil, 0, s), elements: 1, owner: v.owner})
}

// split divides the chunk that begins at position first before its element i.
func (v *List) split(first int, c *listChunk, i int) {
	at := c.offset(i)
	right := &listChunk{packed: slices.Clone(c.packed[at:]), elements: c.elements - i, owner: v.owner}
	v.chunks.Replace(first, &listChunk{packed: slices.Clone(c.packed[:at]), elements: i, owner: v.owner})
	v.chunks.Insert(first+i, right)
}

// Set replaces element i, which must exist.
func (v *List) Set(i int, s []byte) {
	v.Delete(i, i+1)
	v.Insert(i, s)
}

// Delete removes the elements in [from, to).
func (v *List) Delete(from, to int) {
	if from >= to {
		return
	}
	c, first := v.chunks.Find(from)
	if end := min(first+c.elements, to); first < from || end < first+c.elements { // part of the first chunk stays
		v.deleteFromChunk(first, c, from-first, end-first)
		to -= end - from
	}
	if from < to {
		if c, first := v.chunks.Find(to - 1); first+c.elements > to {
			v.deleteFromChunk(first, c, 0, to-first)
			to = first
		}
		v.chunks.Delete(from, to)
	}
	v.mergeAround(from)
}

// deleteFromChunk removes the elements in [i, j) from the chunk that begins at position first. At
// least one element must remain.
func (v *List) deleteFromChunk(first int, c *listChunk, i, j int) {
	b, chunkOwner := v.own(c)
	from, to := c.offset(i), c.offset(j)
	if i == 0 { // popping from the front of a queue moves no bytes
		b = b[to:]
	} else {
		b = deletePacked(b, from, to)
	}
	v.chunks.Replace(first, &listChunk{packed: b, elements: c.elements - (j - i), owner: chunkOwner})
}

// mergeAround merges the chunk at pos with the next chunk, if it is at most half full and both fit
// in one. The last chunk is merged with the previous chunk instead.
func (v *List) mergeAround(pos int) {
	if v.Len() == 0 {
		return
	}
	c, first := v.chunks.Find(min(pos, v.Len()-1))
	if c.elements > chunkElements/2 {
		return
	}
	if end := first + c.elements; end < v.Len() {
		next, _ := v.chunks.Find(end)
		v.mergeChunks(first, c, next)
	} else if first > 0 {
		previous, start := v.chunks.Find(first - 1)
		v.mergeChunks(start, previous, c)
	}
}

// mergeChunks appends the chunk next to c, the chunk before it, if there is room.
func (v *List) mergeChunks(first int, c, next *listChunk) {
	if c.elements+next.elements > chunkElements || len(c.packed)+len(next.packed) > chunkBytes {
		return
	}
	b, chunkOwner := v.own(c)
	end := first + c.elements
	v.chunks.Delete(end, end+next.elements)
	v.chunks.Replace(first, &listChunk{packed: append(b, next.packed...), elements: c.elements + next.elements, owner: chunkOwner})
}

// Each calls fn for the elements from position i on, until it returns false.
func (v *List) Each(i int, fn func([]byte) bool) {
	v.chunks.Ascend(i, func(c *listChunk, first int) bool { return c.each(max(i-first, 0), fn) })
}

// EachBack calls fn for the elements from position i down to the first.
func (v *List) EachBack(i int, fn func([]byte) bool) {
	v.chunks.Descend(i, func(c *listChunk, first int) bool { return c.eachBack(min(i-first, c.elements-1), fn) })
}

// DeleteValue removes up to limit elements equal to s and returns their number. If back is set, it
// searches from the end.
func (v *List) DeleteValue(s []byte, limit int, back bool) int {
	var found []int
	collectFrom := func(i int) func([]byte) bool {
		return func(e []byte) bool {
			if bytes.Equal(e, s) {
				found = append(found, i)
			}
			if back {
				i--
			} else {
				i++
			}
			return len(found) < limit
		}
	}
	if back {
		v.EachBack(v.Len()-1, collectFrom(v.Len()-1))
	} else {
		v.Each(0, collectFrom(0))
		slices.Reverse(found)
	}
	for _, i := range found { // in descending order, so the remaining positions stay valid
		v.Delete(i, i+1)
	}
	return len(found)
}

// Elements implements Value.
func (v *List) Elements() int { return v.Len() }

// EachElement implements Value.
func (v *List) EachElement(fn func(a, b []byte) bool) {
	v.Each(0, func(s []byte) bool { return fn(s, nil) })
}

// AddElement implements Value.
func (v *List) AddElement(a, _ []byte) bool {
	v.Insert(v.Len(), a)
	return true
}

// Encode implements Value.
func (v *List) Encode(e *Encoder) {
	e.Uvarint(uint64(v.Len()))
	v.Each(0, func(s []byte) bool {
		e.Bytes(s)
		return true
	})
}

// decodeList reads what List.Encode wrote.
func decodeList(d *Decoder) Value { return decodeElements(d, NewList(), 1 /* strings */) }

// decodeElements reads a count and that many elements into the empty container v. strings is the
// number of strings in an element: 1 or 2.
func decodeElements(d *Decoder, v Value, strings int) Value {
	n := d.Uvarint()
	if n == 0 {
		d.Fail() // a key cannot hold an empty container
	}
	for ; n > 0 && !d.Bad; n-- {
		a, b := d.Bytes(), []byte(nil)
		if strings == 2 {
			b = d.Bytes()
		}
		if !d.Bad && !v.AddElement(a, b) {
			d.Fail()
		}
	}
	return v
}
