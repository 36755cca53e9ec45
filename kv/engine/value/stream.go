package value

import (
	"encoding/binary"
	"slices"

	"pingd/kv/engine/ranktree"
)

// A chunk of a stream holds at most so many entries, and bytes unless it is a single entry.
const (
	streamChunkEntries = 100
	streamChunkBytes   = 4 << 10
)

const (
	streamOverhead      = 192
	streamChunkOverhead = 136
)

// Stream is a stream: entries in the order of their IDs, and groups of consumers that read them.
type Stream struct {
	Last       StreamID // of the entry added last, or as XSETID says
	MaxDeleted StreamID // greatest ID deleted by XDEL
	Added      uint64   // number of entries ever added

	chunks      ranktree.Tree[*streamChunk]
	owner       *owner // of the chunks that may grow in place
	entryWeight int    // of all entries, see Weight

	groups   []*StreamGroup // by name
	members  int            // groups, consumers and pending entries
	size     int            // bytes of them
	released int            // pending entries without a consumer

	Producers Producers
}

// NewStream returns an empty stream.
func NewStream() *Stream { return &Stream{owner: new(owner)} }

// Kind implements Value.
func (v *Stream) Kind() Kind {
	if v.isNewer() {
		return KindNewerStream
	}
	return KindStream
}

// Type implements Value, also for a nil *Stream.
func (v *Stream) Type() *Type {
	if v.isNewer() {
		return &newerStreamType
	}
	return &streamType
}

// isNewer reports whether the stream has something that streams did not have before Redis 8.
func (v *Stream) isNewer() bool { return v != nil && (v.released > 0 || !v.Producers.isZero()) }

// Encoding implements Value.
func (v *Stream) Encoding() string { return "stream" }

// Size implements Value.
func (v *Stream) Size() int { return streamOverhead + v.chunks.Size() + v.size + v.Producers.size() }

// Clone implements Value.
func (v *Stream) Clone() Value {
	c := *v
	c.chunks = v.chunks.Clone()
	v.owner, c.owner = new(owner), new(owner)
	c.Producers = v.Producers.clone()
	c.groups = make([]*StreamGroup, len(v.groups))
	for i, g := range v.groups {
		c.groups[i] = g.clone(&c)
	}
	return &c
}

// streamChunk is a packed run of entries. The struct never changes; the bytes behind it are only
// appended to, and only by the owner.
//
// An entry is its ID relative to base, then its values, if it has the names that the chunk's first
// entry had; or else the number of its fields, their names and values in turn.
type streamChunk struct {
	base, last StreamID
	names      []byte // packed
	fields     int    // number of names
	b          []byte
	n          int
	weight     int // of the entries, see Weight
	owner      *owner
}

// Count implements ranktree.Item.
func (c *streamChunk) Count() int { return c.n }

// Size implements ranktree.Item.
func (c *streamChunk) Size() int { return streamChunkOverhead + len(c.names) + len(c.b) }

// StreamEntry is an entry of a stream, valid until the stream changes.
type StreamEntry struct {
	ID     StreamID
	Fields int

	names []byte // packed; nil: each stands before its value
	b     []byte
}

// EachField calls fn with the name and the value of each field.
func (e *StreamEntry) EachField(fn func(name, value []byte)) {
	names, b := e.names, e.b
	for range e.Fields {
		var name, value []byte
		if e.names == nil {
			name, b = packedString(b)
		} else {
			name, names = packedString(names)
		}
		value, b = packedString(b)
		fn(name, value)
	}
}

// next reads the first entry of b, a part of the chunk's bytes, and returns what is behind it.
func (c *streamChunk) next(b []byte) (e StreamEntry, rest []byte) {
	ms, n := binary.Uvarint(b)
	b = b[n:]
	seq, n := binary.Uvarint(b)
	b = b[n:]
	e.ID = StreamID{c.base.MS + ms>>1, seq}
	if ms>>1 == 0 {
		e.ID.Seq += c.base.Seq
	}
	strings := c.fields
	if e.Fields, e.names = c.fields, c.names; ms&1 != 0 {
		fields, n := binary.Uvarint(b)
		b = b[n:]
		e.Fields, e.names = int(fields), nil
		strings = 2 * e.Fields
	}
	rest = b
	for range strings {
		_, rest = packedString(rest)
	}
	e.b = b[:len(b)-len(rest)]
	return e, rest
}

// first returns the ID of the first entry.
func (c *streamChunk) first() StreamID {
	ms, n := binary.Uvarint(c.b)
	seq, _ := binary.Uvarint(c.b[n:])
	if ms>>1 == 0 {
		seq += c.base.Seq
	}
	return StreamID{c.base.MS + ms>>1, seq}
}

// appendEntry appends an entry whose fields are names and values in turn.
func (c *streamChunk) appendEntry(b []byte, id StreamID, fields [][]byte) []byte {
	ms, seq, same := (id.MS-c.base.MS)<<1, id.Seq, c.hasNames(fields)
	if ms == 0 {
		seq -= c.base.Seq
	}
	if !same {
		ms |= 1
	}
	b = binary.AppendUvarint(binary.AppendUvarint(b, ms), seq)
	if !same {
		b = binary.AppendUvarint(b, uint64(len(fields)/2))
	}
	for i, s := range fields {
		if i%2 == 1 || !same {
			b = AppendBytes(b, s)
		}
	}
	return b
}

func (c *streamChunk) hasNames(fields [][]byte) bool {
	if len(fields)/2 != c.fields {
		return false
	}
	names := c.names
	for i := 0; i < len(fields); i += 2 {
		var name []byte
		if name, names = packedString(names); string(name) != string(fields[i]) {
			return false
		}
	}
	return true
}

// fits reports whether another entry may be appended.
func (c *streamChunk) fits(id StreamID, size int) bool {
	return c.n < streamChunkEntries && len(c.b)+size <= streamChunkBytes && id.MS-c.base.MS < 1<<62
}

// Len returns the number of entries.
func (v *Stream) Len() int { return v.chunks.Count() }

// First returns the ID of the first entry, 0-0 if there is none.
func (v *Stream) First() StreamID {
	if v.Len() == 0 {
		return StreamID{}
	}
	c, _ := v.chunks.Find(0)
	return c.first()
}

// Top returns the ID of the last entry, 0-0 if there is none.
func (v *Stream) Top() StreamID {
	if v.Len() == 0 {
		return StreamID{}
	}
	c, _ := v.chunks.Find(v.Len() - 1)
	return c.last
}

// Append adds an entry behind all others; fields are names and values in turn. Its ID must be
// greater than theirs.
func (v *Stream) Append(id StreamID, fields [][]byte) {
	size := 0
	for _, s := range fields {
		size += packedSize(len(s))
	}
	weight := streamEntryOverhead + size
	v.entryWeight += weight
	n := v.Len()
	if n > 0 {
		c, _ := v.chunks.Find(n - 1)
		changed := *c
		if c.owner != v.owner || !c.fits(id, size) { // what is full gives back memory
			changed.b, changed.owner = slices.Clip(slices.Clone(c.b)), v.owner
		}
		if c.fits(id, size) {
			changed.b = c.appendEntry(changed.b, id, fields)
			changed.n++
			changed.weight += weight
			changed.last = id
			v.chunks.Replace(n-1, &changed)
			return
		}
		v.chunks.Replace(n-1, &changed)
	}
	c := &streamChunk{base: id, last: id, n: 1, weight: weight, owner: v.owner, fields: len(fields) / 2}
	for i := 0; i < len(fields); i += 2 {
		c.names = AppendBytes(c.names, fields[i])
	}
	c.b = c.appendEntry(nil, id, fields)
	v.chunks.Insert(n, c)
}

// chunkOf returns the position of the first element of the first chunk that ends at or after id, Len
// if there is none.
func (v *Stream) chunkOf(id StreamID) int {
	return v.chunks.Search(func(c *streamChunk) bool { return c.last.Compare(id) >= 0 })
}

// Rank returns how many entries have smaller IDs.
func (v *Stream) Rank(id StreamID) int {
	pos := v.chunkOf(id)
	if pos == v.Len() {
		return pos
	}
	c, _ := v.chunks.Find(pos)
	for b := c.b; ; pos++ {
		var e StreamEntry
		if e, b = c.next(b); e.ID.Compare(id) >= 0 {
			return pos
		}
	}
}

// RankAfter returns how many entries have IDs up to id.
func (v *Stream) RankAfter(id StreamID) int {
	if next, ok := id.Next(); ok {
		return v.Rank(next)
	}
	return v.Len()
}

// Has reports whether there is an entry with the ID.
func (v *Stream) Has(id StreamID) (has bool) {
	v.Each(id, func(e *StreamEntry) bool {
		has = e.ID == id
		return false
	})
	return has
}

// Each calls fn for the entries from an ID on, until it returns false.
func (v *Stream) Each(from StreamID, fn func(*StreamEntry) bool) {
	v.chunks.Ascend(v.chunkOf(from), func(c *streamChunk, _ int) bool {
		for b := c.b; len(b) > 0; {
			var e StreamEntry
			if e, b = c.next(b); e.ID.Compare(from) >= 0 && !fn(&e) {
				return false
			}
		}
		return true
	})
}

// EachBack calls fn for the entries from an ID down to the first, until it returns false.
func (v *Stream) EachBack(from StreamID, fn func(*StreamEntry) bool) {
	entries := make([]StreamEntry, 0, streamChunkEntries)
	v.chunks.Descend(min(v.chunkOf(from), v.Len()-1), func(c *streamChunk, _ int) bool {
		entries = entries[:0]
		for b := c.b; len(b) > 0; {
			var e StreamEntry
			if e, b = c.next(b); e.ID.Compare(from) > 0 {
				break
			}
			entries = append(entries, e)
		}
		for i := range slices.Backward(entries) {
			if !fn(&entries[i]) {
				return false
			}
		}
		return true
	})
}

// DeleteFirst removes the first n entries.
func (v *Stream) DeleteFirst(n int) {
	if n >= v.Len() {
		v.chunks, v.entryWeight = ranktree.Tree[*streamChunk]{}, 0
		return
	}
	c, first := v.chunks.Find(n)
	v.chunks.Ascend(0, func(deleted *streamChunk, at int) bool {
		if at < first {
			v.entryWeight -= deleted.weight
		}
		return at < first
	})
	v.chunks.Delete(0, first)
	if n == first {
		return
	}
	rest := *c
	for ; first < n; first++ {
		var deleted StreamEntry
		deleted, rest.b = c.next(rest.b)
		rest.n--
		rest.weight -= deleted.weight()
	}
	v.entryWeight -= c.weight - rest.weight
	v.chunks.Replace(0, &rest)
}

// Delete removes the entry with an ID, if it is there.
func (v *Stream) Delete(id StreamID) bool {
	pos := v.chunkOf(id)
	if pos == v.Len() {
		return false
	}
	c, _ := v.chunks.Find(pos)
	left := streamChunk{base: c.base, names: c.names, fields: c.fields, owner: v.owner}
	found := false
	for b := c.b; len(b) > 0; {
		e, rest := c.next(b)
		if e.ID == id {
			found = true
		} else {
			left.b = append(left.b, b[:len(b)-len(rest)]...)
			left.n++
			left.weight += e.weight()
			left.last = e.ID
		}
		b = rest
	}
	switch {
	case !found:
		return false
	case left.n == 0:
		v.chunks.Delete(pos, pos+1)
	default:
		v.chunks.Replace(pos, &left)
	}
	v.entryWeight -= c.weight - left.weight
	return true
}
