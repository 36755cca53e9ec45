package value

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"pingd/kv/engine/exthash"
	"pingd/kv/engine/ranktree"
)

// A sorted set is packed until it exceeds one of these limits. Redis has the settings
// zset-max-listpack-entries and zset-max-listpack-value for them. Here they are fixed, because all
// replicas must use the same limits.
const (
	SortedSetSmall      = 128 // number of members
	SortedSetSmallBytes = 64  // length of a member
)

const (
	sortedSetOverhead = 80
	scoredOverhead    = 88 // per member of a large sorted set
)

// scoredMember is a member of a large sorted set. It is immutable, so that clones can share it.
// Changing a score replaces the scoredMember.
type scoredMember struct {
	name  []byte
	score float64
}

// Name implements exthash.Item.
func (s *scoredMember) Name() []byte { return s.name }

// Count implements ranktree.Item.
func (s *scoredMember) Count() int { return 1 }

// Size implements ranktree.Item.
func (s *scoredMember) Size() int { return scoredOverhead + len(s.name) }

// SortedSet is a Redis sorted set. Members are ordered by score, and then by name. Create it with
// NewSortedSet. It is safe for concurrent reading. Slices that it returns or passes to callbacks
// are valid until the set changes.
type SortedSet struct {
	small      []byte                        // packed scores and members, alternating; used while names is nil
	smallCount int                           // number of members in small
	names      *exthash.Table[*scoredMember] // finds a member of a large set by name
	order      ranktree.Tree[*scoredMember]  // finds a member of a large set by rank or score
}

// NewSortedSet returns an empty sorted set.
func NewSortedSet() *SortedSet { return &SortedSet{} }

// Kind implements Value.
func (v *SortedSet) Kind() Kind { return KindSortedSet }

// Type implements Value.
func (v *SortedSet) Type() *Type { return &sortedSetType }

// Encoding implements Value.
func (v *SortedSet) Encoding() string {
	if v.names != nil {
		return "skiplist"
	}
	return "listpack"
}

// Clone implements Value.
func (v *SortedSet) Clone() Value {
	c := &SortedSet{small: slices.Clone(v.small), smallCount: v.smallCount}
	if v.names != nil {
		c.names, c.order = v.names.Clone(), v.order.Clone()
	}
	return c
}

// Size implements Value.
func (v *SortedSet) Size() int { return sortedSetOverhead + len(v.small) + v.order.Size() }

// Len returns the number of members.
func (v *SortedSet) Len() int {
	if v.names != nil {
		return v.names.Len()
	}
	return v.smallCount
}

// A score is packed in one of two forms. An integer is zigzag-encoded, shifted left by one bit and
// written as a varint, so its first byte is even. Any other score is the byte 1, followed by the
// eight bytes of the float.

// floatScoreTag is the first byte of a score that is packed as a float.
const floatScoreTag = 1

func appendScore(dst []byte, score float64) []byte {
	n := int64(score)
	isInteger := float64(n) == score && n > -1<<50 && n < 1<<50
	isNegativeZero := n == 0 && math.Signbit(score)
	if isInteger && !isNegativeZero {
		return binary.AppendUvarint(dst, uint64(n<<1^n>>63)<<1)
	}
	return binary.LittleEndian.AppendUint64(append(dst, floatScoreTag), math.Float64bits(score))
}

// packedScore returns the score at the start of b and the bytes after it.
func packedScore(b []byte) (score float64, rest []byte) {
	if b[0] == floatScoreTag {
		return math.Float64frombits(binary.LittleEndian.Uint64(b[1:])), b[9:]
	}
	u, n := uint64(b[0]&0x7f), 1 // a varint; this is quicker than binary.Uvarint
	for b[n-1] >= 0x80 {
		u |= uint64(b[n]&0x7f) << (7 * n)
		n++
	}
	u >>= 1
	return float64(int64(u>>1) ^ -int64(u&1)), b[n:] // undo the zigzag encoding
}

// sortsBefore reports whether the first member sorts before the second.
func sortsBefore(score float64, name []byte, score2 float64, name2 []byte) bool {
	return score < score2 || (score == score2 && bytes.Compare(name, name2) < 0)
}

// findSmall returns the start and end offsets and the score of a packed member. If the member is
// absent, both offsets are len(v.small).
func (v *SortedSet) findSmall(name []byte) (from, to int, score float64) {
	b := v.small
	for at := 0; at < len(b); {
		// Skip the score without decoding it: a varint, or the tag and the eight bytes of a float.
		lengthAt := at + 1
		for b[lengthAt-1] >= 0x80 {
			lengthAt++
		}
		if b[at] == floatScoreTag {
			lengthAt += 8
		}
		to = lengthAt + 1 + int(b[lengthAt]) // the length of a member fits in one byte
		if to-lengthAt-1 == len(name) && string(b[lengthAt+1:to]) == string(name) {
			score, _ = packedScore(b[at:])
			return at, to, score
		}
		at = to
	}
	return len(b), len(b), 0
}

// Score returns the score of a member.
func (v *SortedSet) Score(name []byte) (score float64, ok bool) {
	if v.names != nil {
		m, ok := v.names.Get(xxhash.Sum64(name), name)
		if !ok {
			return 0, false
		}
		return m.score, true
	}
	from, to, score := v.findSmall(name)
	return score, from < to
}

// Set sets the score of a member and reports whether the member is new. The score must not be NaN.
func (v *SortedSet) Set(name []byte, score float64) (added bool) {
	return v.Update(name, func(float64, bool) (float64, bool) { return score, true })
}

// Update sets the score of a member to the result of next, which receives the current score. If
// next returns false, nothing changes. Update reports whether it added the member.
func (v *SortedSet) Update(name []byte, next func(old float64, has bool) (score float64, ok bool)) (added bool) {
	if v.names == nil {
		from, to, old := v.findSmall(name)
		score, ok := next(old, from < to)
		score += 0 // -0 becomes 0
		if !ok || (from < to && math.Float64bits(old) == math.Float64bits(score)) {
			return false
		}
		near := 0 // the member belongs at this offset or later
		if from < to {
			v.small = deletePacked(v.small, from, to)
			v.smallCount--
			if score > old {
				near = from
			}
		}
		if len(name) <= SortedSetSmallBytes && v.smallCount < SortedSetSmall {
			v.insertSmall(near, name, score)
		} else {
			v.makeLarge()
			v.insertLarge(name, score)
		}
		return from == to
	}
	h := xxhash.Sum64(name)
	m, has := v.names.Get(h, name)
	old := 0.0
	if has {
		old = m.score
	}
	score, ok := next(old, has)
	score += 0 // -0 becomes 0
	if !ok || (has && math.Float64bits(old) == math.Float64bits(score)) {
		return false
	}
	if !has {
		v.insertLarge(name, score)
		return true
	}
	at := v.rankOf(m)
	v.order.Delete(at, at+1)
	m = &scoredMember{name: slices.Clone(name), score: score}
	v.names.Replace(h, m)
	v.order.Insert(v.rankOf(m), m)
	return false
}

// insertLarge adds a new member to a large set.
func (v *SortedSet) insertLarge(name []byte, score float64) {
	m := &scoredMember{name: slices.Clone(name), score: score}
	v.names.Put(xxhash.Sum64(name), m)
	v.order.Insert(v.rankOf(m), m)
}

// insertSmall adds a new member to a packed set. The search for its position starts at offset near.
func (v *SortedSet) insertSmall(near int, name []byte, score float64) {
	at := len(v.small)
	for rest := v.small[near:]; len(rest) > 0; {
		here := len(v.small) - len(rest)
		s, tail := packedScore(rest)
		m, tail := packedString(tail)
		if sortsBefore(score, name, s, m) {
			at = here
			break
		}
		rest = tail
	}
	var buf [9]byte
	packed := appendScore(buf[:0], score)
	v.small = openGap(v.small, at, len(packed)+packedSize(len(name)))
	at += copy(v.small[at:], packed)
	at += binary.PutUvarint(v.small[at:], uint64(len(name)))
	copy(v.small[at:], name)
	v.smallCount++
}

// makeLarge converts a packed set to a table and a tree, regardless of its size.
func (v *SortedSet) makeLarge() {
	if v.names != nil {
		return
	}
	small := v.small
	v.small, v.smallCount, v.names = nil, 0, exthash.New[*scoredMember]()
	for len(small) > 0 {
		var score float64
		var name []byte
		score, small = packedScore(small)
		name, small = packedString(small)
		v.insertLarge(name, score)
	}
}

// rankOf returns the rank of a member in a large set, or the rank at which to insert it.
func (v *SortedSet) rankOf(m *scoredMember) int {
	return v.order.Search(func(o *scoredMember) bool {
		return o.score > m.score || (o.score == m.score && bytes.Compare(o.name, m.name) >= 0)
	})
}

// Delete removes a member and reports whether it was there.
func (v *SortedSet) Delete(name []byte) bool {
	if v.names == nil {
		from, to, _ := v.findSmall(name)
		if from == to {
			return false
		}
		v.small = deletePacked(v.small, from, to)
		v.smallCount--
		return true
	}
	h := xxhash.Sum64(name)
	m, ok := v.names.Get(h, name)
	if ok {
		at := v.rankOf(m)
		v.order.Delete(at, at+1)
		v.names.Delete(h, name)
	}
	return ok
}

// DeleteRange removes the members with ranks in [from, to).
func (v *SortedSet) DeleteRange(from, to int) {
	if from >= to {
		return
	}
	if v.names == nil {
		v.small = deletePacked(v.small, v.offset(from), v.offset(to))
		v.smallCount -= to - from
		return
	}
	v.order.Ascend(from, func(m *scoredMember, at int) bool {
		if at >= to {
			return false
		}
		v.names.Delete(xxhash.Sum64(m.name), m.name)
		return true
	})
	v.order.Delete(from, to)
}

// offset returns the offset in v.small of the member with the given rank.
func (v *SortedSet) offset(rank int) int {
	rest := v.small
	for ; rank > 0; rank-- {
		_, rest = packedScore(rest)
		_, rest = packedString(rest)
	}
	return len(v.small) - len(rest)
}

// Rank returns the number of members that sort before the named member.
func (v *SortedSet) Rank(name []byte) (rank int, ok bool) {
	if v.names != nil {
		m, ok := v.names.Get(xxhash.Sum64(name), name)
		if !ok {
			return 0, false
		}
		return v.rankOf(m), true
	}
	v.Each(0, func(m []byte, _ float64) bool {
		ok = bytes.Equal(m, name)
		if !ok {
			rank++
		}
		return !ok
	})
	return rank, ok
}

// At returns the member with the given rank, which must exist.
func (v *SortedSet) At(rank int) (name []byte, score float64) {
	if v.names != nil {
		m, _ := v.order.Find(rank)
		return m.name, m.score
	}
	score, rest := packedScore(v.small[v.offset(rank):])
	name, _ = packedString(rest)
	return name, score
}

// Search returns the rank of the first member for which after returns true, or Len if there is
// none. As for sort.Search, after must be false for a prefix of the members and true for the rest.
func (v *SortedSet) Search(after func(name []byte, score float64) bool) int {
	if v.names != nil {
		return v.order.Search(func(m *scoredMember) bool { return after(m.name, m.score) })
	}
	rank := 0
	v.Each(0, func(m []byte, score float64) bool {
		if after(m, score) {
			return false
		}
		rank++
		return true
	})
	return rank
}

// Each calls fn for the members from a rank on until it returns false.
func (v *SortedSet) Each(rank int, fn func(name []byte, score float64) bool) {
	if v.names != nil {
		v.order.Ascend(rank, func(m *scoredMember, _ int) bool { return fn(m.name, m.score) })
		return
	}
	if rank >= v.smallCount {
		return
	}
	for rest := v.small[v.offset(rank):]; len(rest) > 0; {
		var score float64
		var m []byte
		score, rest = packedScore(rest)
		m, rest = packedString(rest)
		if !fn(m, score) {
			return
		}
	}
}

// EachBack calls fn for the members from a rank down to the first.
func (v *SortedSet) EachBack(rank int, fn func(name []byte, score float64) bool) {
	if v.names != nil {
		v.order.Descend(rank, func(m *scoredMember, _ int) bool { return fn(m.name, m.score) })
		return
	}
	type member struct {
		name  []byte
		score float64
	}
	list := make([]member, 0, rank+1)
	v.Each(0, func(m []byte, score float64) bool {
		if len(list) <= rank {
			list = append(list, member{m, score})
		}
		return len(list) <= rank
	})
	for _, m := range slices.Backward(list) {
		if !fn(m.name, m.score) {
			return
		}
	}
}

// Scan calls fn for about limit members, starting at the cursor. It returns the next cursor, or 0
// at the end. A small set is returned in one call, as in Redis. A cursor is valid on every replica.
func (v *SortedSet) Scan(cursor uint64, limit int, fn func(name []byte, score float64)) (next uint64) {
	if v.names == nil {
		v.Each(0, func(m []byte, score float64) bool {
			fn(m, score)
			return true
		})
		return 0
	}
	members, next := v.names.Scan(nil, cursor, limit)
	for _, m := range members {
		fn(m.name, m.score)
	}
	return next
}

// Elements implements Value.
func (v *SortedSet) Elements() int { return v.Len() }

// EachElement implements Value: a is a member, b its score.
func (v *SortedSet) EachElement(fn func(a, b []byte) bool) {
	var buf [32]byte
	v.Each(0, func(m []byte, score float64) bool {
		return fn(m, strconv.AppendFloat(buf[:0], score, 'g', -1, 64))
	})
}

// AddElement implements Value.
func (v *SortedSet) AddElement(a, b []byte) bool {
	score, err := strconv.ParseFloat(string(b), 64)
	return err == nil && !math.IsNaN(score) && v.Set(a, score)
}

// Encode implements Value.
func (v *SortedSet) Encode(e *Encoder) {
	large := byte(0)
	if v.names != nil {
		large = 1
	}
	e.Byte(large)
	e.Uvarint(uint64(v.Len()))
	v.Each(0, func(m []byte, score float64) bool {
		e.B = appendScore(e.B, score)
		e.Bytes(m)
		return true
	})
}

// decodeSortedSet reads what SortedSet.Encode wrote.
func decodeSortedSet(d *Decoder) Value {
	v := NewSortedSet()
	switch d.Byte() { // 0 for a packed set, 1 for a large set
	case 0:
	case 1:
		v.makeLarge()
	default:
		d.Fail()
	}
	n := d.Uvarint()
	if n == 0 {
		d.Fail() // a key cannot hold an empty sorted set
	}
	for ; n > 0 && !d.Bad; n-- {
		score := d.score()
		name := d.Bytes()
		if math.IsNaN(score) || (!d.Bad && !v.Set(name, score)) {
			d.Fail()
		}
	}
	return v
}

// score reads what appendScore wrote.
func (d *Decoder) score() float64 {
	u := d.Uvarint()
	switch {
	case u == floatScoreTag:
		if b := d.Take(8); len(b) == 8 {
			return math.Float64frombits(binary.LittleEndian.Uint64(b))
		}
	case u&1 == 0:
		u >>= 1
		return float64(int64(u>>1) ^ -int64(u&1))
	default:
		d.Fail()
	}
	return 0
}
