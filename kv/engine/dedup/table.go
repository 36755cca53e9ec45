package dedup

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/tidwall/btree"
)

const (
	// DefaultMax is the default limit of the number of tokens in a Table.
	DefaultMax = 1 << 20
	// MaxReply is the longest reply that is stored, in bytes. For a longer reply, only the token is
	// stored.
	MaxReply = 1 << 20
	// MaxBytes is the limit of all stored replies together, in bytes.
	MaxBytes = maxLongBytes + maxShortReply*DefaultMax

	// Only replies longer than maxShortReply count towards maxLongBytes, so that the short replies
	// of the visit counter can always be stored.
	maxShortReply = 64
	maxLongBytes  = 192 << 20

	slotMillis    = 1 << 13 // tokens that expire within the same 8 s share a slot
	chunkMax      = 1 << 12 // records in a chunk; must fit in the low bits of a location
	chunkMaxBytes = 1 << 20 // a chunk with this many bytes of replies takes no further record
)

// Token identifies one operation: 128 bits of a hash of the client's token and its context.
type Token [16]byte

// Hash returns the token of a list of parts. The lengths are part of the hash: ("ab", "c") and
// ("a", "bc") have different tokens.
func Hash(parts ...[]byte) Token {
	h := sha256.New()
	for _, p := range parts {
		var n [8]byte
		binary.BigEndian.PutUint64(n[:], uint64(len(p)))
		h.Write(n[:])
		h.Write(p)
	}
	var sum [sha256.Size]byte
	return Token(h.Sum(sum[:0])[:16])
}

// Table maps tokens to replies. Its records are in append-only chunks without pointers, so a
// million records cost the garbage collector nothing and Freeze does not copy them. Create it with
// New. It is not safe for concurrent use, but a View of it is.
type Table struct {
	max       int
	index     map[Token]location // the latest record of each token
	chunks    map[uint32]*chunk  // by ID
	lastID    uint32
	slots     slotMap // keyed by the time at which all records of the slot have expired
	count     int
	bytes     int
	longBytes int // total size of the replies that are longer than maxShortReply
}

// slotMap is a *btree.Map. The interface saves compile time: Go compiles all methods of a generic
// type again in each package that uses a struct with a field of that type.
type slotMap interface {
	Get(end int64) (*slot, bool)
	Set(end int64, s *slot) (*slot, bool)
	Delete(end int64) (*slot, bool)
	Min() (int64, *slot, bool)
	Scan(func(int64, *slot) bool)
}

// location identifies a record. The high 32 bits are the ID of its chunk, and the low 32 bits are
// its index in the chunk.
type location uint64

// slot contains the records that expire within the same slotMillis, oldest first.
type slot struct {
	chunks []*chunk
	from   int // index of the first record of chunks[0] that was not removed
}

// chunk is an append-only run of records, with their replies back to back in one slice.
type chunk struct {
	id      uint32
	records []record
	replies []byte
}

type record struct {
	token Token
	due   int64 // unix ms
	end   int   // end of the reply in chunk.replies; it starts where the previous reply ends
}

// New returns an empty table for up to max tokens (0: DefaultMax).
func New(max int) *Table {
	if max <= 0 {
		max = DefaultMax
	}
	return &Table{max: max, index: map[Token]location{}, chunks: map[uint32]*chunk{}, slots: &btree.Map[int64, *slot]{}}
}

// Len returns the number of records, including expired ones that were not removed yet.
func (t *Table) Len() int { return t.count }

// Bytes returns the size of all stored replies.
func (t *Table) Bytes() int { return t.bytes }

// Get returns the reply of a token that has not expired at now (unix ms). It is empty if only
// the token was stored. The slice stays valid and must not be changed.
func (t *Table) Get(token Token, now int64) (reply []byte, ok bool) {
	p, ok := t.index[token]
	if !ok {
		return nil, false
	}
	c := t.chunks[uint32(p>>32)]
	i := int(uint32(p))
	if c.records[i].due <= now {
		return nil, false
	}
	return c.reply(i), true
}

// Put stores a copy of reply under the token until due (unix ms). If the table is full, it removes
// the records that expire first. If there is no room for the reply, Put stores only the token,
// because a retry must not run the operation again.
func (t *Table) Put(token Token, due int64, reply []byte) {
	for t.count > 0 && t.count >= t.max {
		t.dropFirst()
	}
	if !t.fits(len(reply)) {
		reply = nil
	}
	end := due/slotMillis*slotMillis + slotMillis
	s, ok := t.slots.Get(end)
	if !ok {
		s = &slot{}
		t.slots.Set(end, s)
	}
	c := s.tail()
	if c == nil {
		t.lastID++
		c = &chunk{id: t.lastID}
		t.chunks[c.id] = c
		s.chunks = append(s.chunks, c)
	}
	t.index[token] = location(c.id)<<32 | location(len(c.records))
	c.replies = append(c.replies, reply...)
	c.records = append(c.records, record{token: token, due: due, end: len(c.replies)})
	t.count++
	t.addReplySize(len(reply), +1 /* sign */)
}

// fits reports whether a reply of size bytes is stored. It depends only on the size of the
// other long replies, so that a table is rebuilt identically in any order.
func (t *Table) fits(size int) bool {
	return size <= maxShortReply || (size <= MaxReply && t.longBytes+size <= maxLongBytes)
}

// addReplySize adds the size of a reply to the totals, or subtracts it if sign is -1.
func (t *Table) addReplySize(size, sign int) {
	t.bytes += sign * size
	if size > maxShortReply {
		t.longBytes += sign * size
	}
}

// Expire removes up to limit records that have expired at now (unix ms). A record is removed only
// once its entire slot has expired, up to slotMillis later; Get does not return it meanwhile.
func (t *Table) Expire(now int64, limit int) {
	for ; limit > 0; limit-- {
		if end, ok := t.NextDue(); !ok || end > now {
			return
		}
		t.dropFirst()
	}
}

// NextDue returns the time from which Expire can remove a record (unix ms). ok is false if the
// table is empty.
func (t *Table) NextDue() (due int64, ok bool) {
	end, _, ok := t.slots.Min()
	return end, ok
}

// dropFirst removes the oldest record of the slot that expires first.
func (t *Table) dropFirst() {
	end, s, _ := t.slots.Min()
	c, i := s.chunks[0], s.from
	// If the token was stored again later, the index refers to the newer record and must stay.
	if here := location(c.id)<<32 | location(i); t.index[c.records[i].token] == here {
		delete(t.index, c.records[i].token)
	}
	t.count--
	t.addReplySize(len(c.reply(i)), -1)
	s.from++
	if s.from < len(c.records) {
		return
	}
	delete(t.chunks, c.id)
	s.chunks, s.from = s.chunks[1:], 0
	if len(s.chunks) == 0 {
		t.slots.Delete(end)
	}
}

// tail returns the chunk for the next record, or nil if a new chunk is needed.
func (s *slot) tail() *chunk {
	if len(s.chunks) == 0 {
		return nil
	}
	if c := s.chunks[len(s.chunks)-1]; len(c.records) < chunkMax && len(c.replies) < chunkMaxBytes {
		return c
	}
	return nil
}

func (c *chunk) reply(i int) []byte {
	start := 0
	if i > 0 {
		start = c.records[i-1].end
	}
	return c.replies[start:c.records[i].end:c.records[i].end]
}

// View is the state of a table at the time of Freeze. It can be read while the table changes.
type View struct {
	parts []part
	count int
}

// part is one chunk of a View. Its records before index from have been removed.
type part struct {
	chunk // a copy of the slice headers: later records are beyond their length
	from  int
}

// Freeze returns a View of the current state, in time proportional to the number of chunks.
func (t *Table) Freeze() View {
	v := View{count: t.count}
	t.slots.Scan(func(_ int64, s *slot) bool {
		for i, c := range s.chunks {
			p := part{chunk: *c}
			if i == 0 {
				p.from = s.from
			}
			v.parts = append(v.parts, p)
		}
		return true
	})
	return v
}

// Len returns the number of records.
func (v View) Len() int { return v.count }

// Each calls fn for every record until fn returns an error, which Each returns. Calling Put in
// this order rebuilds the table.
func (v View) Each(fn func(token Token, due int64, reply []byte) error) error {
	for i := range v.parts {
		p := &v.parts[i]
		for j := p.from; j < len(p.records); j++ {
			r := &p.records[j]
			if err := fn(r.token, r.due, p.reply(j)); err != nil {
				return err
			}
		}
	}
	return nil
}
