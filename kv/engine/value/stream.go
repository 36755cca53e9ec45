package value

import (
	"encoding/binary"
	"slices"

	"pingd/kv/engine/ranktree"
)

// These limit the size of a stream chunk. A chunk with a single entry may exceed streamChunkBytes.
const (
	streamChunkEntries = 100
	streamChunkBytes   = 4 << 10
)

// The fixed number of bytes that Size counts for a stream and for each of its chunks.
const (
	streamOverhead      = 192
	streamChunkOverhead = 136
)

// Stream is a Redis stream: entries in ID order, and the consumer groups that read them.
//
// The entries are packed into chunks, in a tree that finds a chunk by the position of an entry. A
// clone shares the chunks with its original. Clone gives both streams a new owner, so each copies
// the last chunk before it appends to it.
//
// Besides its size, a stream tracks its weight. That is an estimate of the size which depends only
// on the contents, and is therefore the same on every replica.
type Stream struct {
	Last       StreamID // the last ID that XADD generated or XSETID set
	MaxDeleted StreamID // greatest ID deleted by XDEL
	Added      uint64   // number of entries ever added

	chunks      ranktree.Tree[*streamChunk]
	owner       *owner // marks the chunks that may grow in place
	entryWeight int    // total weight of the entries; see Weight

	groups     []*StreamGroup // sorted by name
	groupItems int            // number of groups, consumers and pending entries
	groupBytes int            // their total size in bytes
	released   int            // pending entries that XNACK has taken from their consumer

	Producers Producers // the idempotent IDs of XADD's option IDMP
}

// NewStream returns an empty stream.
func NewStream() *Stream { return &Stream{owner: new(owner)} }

// Kind implements Value.
func (v *Stream) Kind() Kind {
	if v.usesRedis8() {
		return KindRedis8Stream
	}
	return KindStream
}

// Type implements Value, also for a nil *Stream.
func (v *Stream) Type() *Type {
	if v.usesRedis8() {
		return &redis8StreamType
	}
	return &streamType
}

// usesRedis8 reports whether the stream has state that Redis 8 introduced: released entries or
// idempotent producers.
func (v *Stream) usesRedis8() bool { return v != nil && (v.released > 0 || !v.Producers.isZero()) }

// Encoding implements Value.
func (v *Stream) Encoding() string { return "stream" }

// Size implements Value.
func (v *Stream) Size() int {
	return streamOverhead + v.chunks.Size() + v.groupBytes + v.Producers.size()
}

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

// streamChunk is a packed run of entries. The struct is immutable. Only the stream that owns the
// chunk may append to packed.
//
// Each entry starts with its ID as two varints. The first is the milliseconds since base, shifted
// left by one bit. The second is the sequence number, relative to base if the milliseconds are the
// same. If the entry has the same field names as the chunk's first entry, only its values follow.
// Otherwise the lowest bit of the first varint is set, and the number of fields follows, and then
// names and values, alternating.
type streamChunk struct {
	base, last StreamID
	names      []byte // packed field names of the first entry
	fields     int    // number of names
	packed     []byte // the entries
	entries    int    // number of entries
	weight     int    // total weight of the entries; see Weight
	owner      *owner
}

// Count implements ranktree.Item.
func (c *streamChunk) Count() int { return c.entries }

// Size implements ranktree.Item.
func (c *streamChunk) Size() int { return streamChunkOverhead + len(c.names) + len(c.packed) }

// StreamEntry is an entry of a stream, valid until the stream changes.
type StreamEntry struct {
	ID     StreamID
	Fields int

	names  []byte // packed field names; nil if packed has each name before its value
	packed []byte
}

// EachField calls fn with the name and the value of each field.
func (e *StreamEntry) EachField(fn func(name, value []byte)) {
	names, b := e.names, e.packed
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

// decodeEntry decodes the entry at the start of b, which is a suffix of c.packed. It also returns
// the bytes after the entry.
func (c *streamChunk) decodeEntry(b []byte) (e StreamEntry, rest []byte) {
	ms, n := binary.Uvarint(b)
	b = b[n:]
	seq, n := binary.Uvarint(b)
	b = b[n:]
	e.ID = StreamID{MS: c.base.MS + ms>>1, Seq: seq}
	if ms>>1 == 0 {
		e.ID.Seq += c.base.Seq
	}
	strings := c.fields
	e.Fields, e.names = c.fields, c.names
	if ms&1 != 0 { // the entry has its own field names
		fields, n := binary.Uvarint(b)
		b = b[n:]
		e.Fields, e.names = int(fields), nil
		strings = 2 * e.Fields
	}
	rest = b
	for range strings {
		_, rest = packedString(rest)
	}
	e.packed = b[:len(b)-len(rest)]
	return e, rest
}

// first returns the ID of the first entry.
func (c *streamChunk) first() StreamID {
	ms, n := binary.Uvarint(c.packed)
	seq, _ := binary.Uvarint(c.packed[n:])
	if ms>>1 == 0 {
		seq += c.base.Seq
	}
	return StreamID{MS: c.base.MS + ms>>1, Seq: seq}
}

// appendEntry appends the encoding of an entry to b. fields has names and values, alternating.
func (c *streamChunk) appendEntry(b []byte, id StreamID, fields [][]byte) []byte {
	ms, seq := (id.MS-c.base.MS)<<1, id.Seq
	sameNames := c.hasNames(fields)
	if ms == 0 {
		seq -= c.base.Seq
	}
	if !sameNames {
		ms |= 1
	}
	b = binary.AppendUvarint(binary.AppendUvarint(b, ms), seq)
	if !sameNames {
		b = binary.AppendUvarint(b, uint64(len(fields)/2))
	}
	for i, s := range fields {
		if i%2 == 1 || !sameNames {
			b = AppendBytes(b, s)
		}
	}
	return b
}

// hasNames reports whether fields has the same names as the chunk's first entry.
func (c *streamChunk) hasNames(fields [][]byte) bool {
	if len(fields)/2 != c.fields {
		return false
	}
	names := c.names
	for i := 0; i < len(fields); i += 2 {
		var name []byte
		name, names = packedString(names)
		if string(name) != string(fields[i]) {
			return false
		}
	}
	return true
}

// fits reports whether another entry of size bytes may be appended. Its distance from base must
// survive the shift in the encoding.
func (c *streamChunk) fits(id StreamID, size int) bool {
	return c.entries < streamChunkEntries && len(c.packed)+size <= streamChunkBytes && id.MS-c.base.MS < 1<<62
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

// Top returns the ID of the last entry, or 0-0 if there is none. It differs from Last after that
// entry was deleted.
func (v *Stream) Top() StreamID {
	if v.Len() == 0 {
		return StreamID{}
	}
	c, _ := v.chunks.Find(v.Len() - 1)
	return c.last
}

// Append adds an entry at the end. fields has names and values, alternating. id must be greater
// than all existing IDs.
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
		if c.owner != v.owner || !c.fits(id, size) { // unshare the chunk, or trim the capacity of a full one
			changed.packed, changed.owner = slices.Clip(slices.Clone(c.packed)), v.owner
		}
		if c.fits(id, size) {
			changed.packed = c.appendEntry(changed.packed, id, fields)
			changed.entries++
			changed.weight += weight
			changed.last = id
			v.chunks.Replace(n-1, &changed)
			return
		}
		v.chunks.Replace(n-1, &changed)
	}
	c := &streamChunk{base: id, last: id, entries: 1, weight: weight, owner: v.owner, fields: len(fields) / 2}
	for i := 0; i < len(fields); i += 2 {
		c.names = AppendBytes(c.names, fields[i])
	}
	c.packed = c.appendEntry(nil, id, fields)
	v.chunks.Insert(n, c)
}

// findChunk returns the position of the first entry of the first chunk that ends at or after id, or
// Len if there is no such chunk.
func (v *Stream) findChunk(id StreamID) int {
	return v.chunks.Search(func(c *streamChunk) bool { return c.last.Compare(id) >= 0 })
}

// Rank returns how many entries have smaller IDs.
func (v *Stream) Rank(id StreamID) int {
	pos := v.findChunk(id)
	if pos == v.Len() {
		return pos
	}
	c, _ := v.chunks.Find(pos)
	for b := c.packed; ; pos++ {
		var e StreamEntry
		e, b = c.decodeEntry(b)
		if e.ID.Compare(id) >= 0 {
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
	v.chunks.Ascend(v.findChunk(from), func(c *streamChunk, _ int) bool {
		for b := c.packed; len(b) > 0; {
			var e StreamEntry
			e, b = c.decodeEntry(b)
			if e.ID.Compare(from) >= 0 && !fn(&e) {
				return false
			}
		}
		return true
	})
}

// EachBack calls fn for the entries from an ID down to the first, until it returns false.
func (v *Stream) EachBack(from StreamID, fn func(*StreamEntry) bool) {
	entries := make([]StreamEntry, 0, streamChunkEntries)
	v.chunks.Descend(min(v.findChunk(from), v.Len()-1), func(c *streamChunk, _ int) bool {
		entries = entries[:0]
		for b := c.packed; len(b) > 0; {
			var e StreamEntry
			e, b = c.decodeEntry(b)
			if e.ID.Compare(from) > 0 {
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
		deleted, rest.packed = c.decodeEntry(rest.packed)
		rest.entries--
		rest.weight -= deleted.weight()
	}
	v.entryWeight -= c.weight - rest.weight
	v.chunks.Replace(0, &rest)
}

// Delete removes the entry with the given ID and reports whether it existed.
func (v *Stream) Delete(id StreamID) bool {
	pos := v.findChunk(id)
	if pos == v.Len() {
		return false
	}
	c, _ := v.chunks.Find(pos)
	remaining := streamChunk{base: c.base, names: c.names, fields: c.fields, owner: v.owner}
	found := false
	for b := c.packed; len(b) > 0; {
		e, rest := c.decodeEntry(b)
		if e.ID == id {
			found = true
		} else {
			remaining.packed = append(remaining.packed, b[:len(b)-len(rest)]...)
			remaining.entries++
			remaining.weight += e.weight()
			remaining.last = e.ID
		}
		b = rest
	}
	switch {
	case !found:
		return false
	case remaining.entries == 0:
		v.chunks.Delete(pos, pos+1)
	default:
		v.chunks.Replace(pos, &remaining)
	}
	v.entryWeight -= c.weight - remaining.weight
	return true
}
