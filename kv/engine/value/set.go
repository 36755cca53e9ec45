package value

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"pingd/kv/engine/exthash"
)

// A set of up to SetIntegers integers is stored as a sorted array. Any other set is packed until it
// exceeds setSmall members or has a member longer than setSmallBytes. The limits are fixed, because
// all replicas must use the same limits.
const (
	SetIntegers   = 512
	setSmall      = 128
	setSmallBytes = 64
)

// These are approximate sizes in bytes, without the members' own bytes.
const (
	setOverhead    = 80
	memberOverhead = 48 // per member of a large set
)

// member is a member of a large set. It is immutable, so that clones can share it.
type member []byte

// Name implements exthash.Item.
func (m member) Name() []byte { return m }

// Set is a Redis set. Create it with NewSet. It is safe for concurrent reading. Slices that it
// passes to callbacks are valid until the set changes.
type Set struct {
	ints       []byte // sorted integers of width bytes each, while all members are integers
	width      int8   // 2, 4 or 8; 0 if the set is not stored in ints
	small      []byte // packed members, while table is nil
	smallCount int    // number of members in small
	table      *exthash.Table[member]
	size       int // total size of the members in table
}

// NewSet returns an empty set.
func NewSet() *Set { return &Set{width: 2} }

// Kind implements Value.
func (v *Set) Kind() Kind { return KindSet }

// Type implements Value.
func (v *Set) Type() *Type { return &setType }

// Encoding implements Value.
func (v *Set) Encoding() string {
	if v.width > 0 {
		return "intset"
	}
	return "hashtable"
}

// Clone implements Value.
func (v *Set) Clone() Value {
	c := *v
	c.ints, c.small = slices.Clone(v.ints), slices.Clone(v.small)
	if v.table != nil {
		c.table = v.table.Clone()
	}
	return &c
}

// Size implements Value.
func (v *Set) Size() int { return setOverhead + len(v.ints) + len(v.small) + v.size }

// Len returns the number of members.
func (v *Set) Len() int {
	switch {
	case v.width > 0:
		return len(v.ints) / int(v.width)
	case v.table != nil:
		return v.table.Len()
	}
	return v.smallCount
}

// intAt returns the integer at index i.
func (v *Set) intAt(i int) int64 {
	switch v.width {
	case 2:
		return int64(int16(binary.LittleEndian.Uint16(v.ints[2*i:])))
	case 4:
		return int64(int32(binary.LittleEndian.Uint32(v.ints[4*i:])))
	}
	return int64(binary.LittleEndian.Uint64(v.ints[8*i:]))
}

// appendInt appends n in the current width.
func (v *Set) appendInt(dst []byte, n int64) []byte {
	switch v.width {
	case 2:
		return binary.LittleEndian.AppendUint16(dst, uint16(n))
	case 4:
		return binary.LittleEndian.AppendUint32(dst, uint32(n))
	}
	return binary.LittleEndian.AppendUint64(dst, uint64(n))
}

// findInt returns the index of n among the integers, or the index at which to insert it.
func (v *Set) findInt(n int64) (i int, found bool) {
	lo, hi := 0, v.Len()
	for lo < hi {
		mid := (lo + hi) / 2
		if v.intAt(mid) < n {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, lo < v.Len() && v.intAt(lo) == n
}

// findSmall returns the start and end offsets of a packed member. If the member is absent, both are
// len(v.small).
func (v *Set) findSmall(m []byte) (from, to int) {
	for rest := v.small; len(rest) > 0; {
		at := len(v.small) - len(rest)
		var s []byte
		s, rest = packedString(rest)
		if bytes.Equal(s, m) {
			return at, len(v.small) - len(rest)
		}
	}
	return len(v.small), len(v.small)
}

// Has reports whether m is a member.
func (v *Set) Has(m []byte) bool {
	switch {
	case v.width > 0:
		n, ok := ParseInt(m)
		if ok {
			_, ok = v.findInt(n)
		}
		return ok
	case v.table != nil:
		_, ok := v.table.Get(xxhash.Sum64(m), m)
		return ok
	}
	from, to := v.findSmall(m)
	return from < to
}

// Add adds a copy of m and reports whether it is new.
func (v *Set) Add(m []byte) bool {
	if v.width > 0 {
		if n, ok := ParseInt(m); ok && (v.Len() < SetIntegers || v.Has(m)) {
			return v.addInt(n)
		}
		if v.Has(m) {
			return false
		}
		v.convertToStrings()
	}
	if v.table == nil {
		if from, to := v.findSmall(m); from < to {
			return false
		}
		if len(m) <= setSmallBytes && v.smallCount < setSmall {
			v.small = insertPacked(v.small, len(v.small), m)
			v.smallCount++
			return true
		}
		v.makeLarge()
	}
	h := xxhash.Sum64(m)
	if _, ok := v.table.Get(h, m); ok {
		return false
	}
	v.table.Put(h, slices.Clone(m))
	v.size += memberOverhead + len(m)
	return true
}

// addInt adds an integer and reports whether it is new. It first widens all integers if n needs
// more bytes.
func (v *Set) addInt(n int64) bool {
	width := int8(8)
	switch {
	case n == int64(int16(n)):
		width = 2
	case n == int64(int32(n)):
		width = 4
	}
	if width > v.width {
		old := *v
		v.width, v.ints = width, make([]byte, 0, (old.Len()+1)*int(width))
		for i := range old.Len() {
			v.ints = v.appendInt(v.ints, old.intAt(i))
		}
	}
	i, found := v.findInt(n)
	if found {
		return false
	}
	at := i * int(v.width)
	v.ints = openGap(v.ints, at, int(v.width))
	v.appendInt(v.ints[:at], n) // writes into the gap
	return true
}

// convertToStrings converts a set of integers to a set of strings.
func (v *Set) convertToStrings() {
	old := *v
	v.ints, v.width = nil, 0
	if old.Len() > setSmall {
		v.makeLarge()
	}
	old.Each(func(m []byte) bool { return v.Add(m) })
}

// makeLarge converts a packed set to a hash table, regardless of its size.
func (v *Set) makeLarge() {
	small := v.small
	v.small, v.smallCount, v.table = nil, 0, exthash.New[member]()
	for len(small) > 0 {
		var m []byte
		m, small = packedString(small)
		v.Add(m)
	}
}

// Delete removes m and reports whether it was there.
func (v *Set) Delete(m []byte) bool {
	switch {
	case v.width > 0:
		n, ok := ParseInt(m)
		if !ok {
			return false
		}
		i, found := v.findInt(n)
		if found {
			v.ints = deletePacked(v.ints, i*int(v.width), (i+1)*int(v.width))
		}
		return found
	case v.table != nil:
		h := xxhash.Sum64(m)
		_, ok := v.table.Get(h, m)
		if ok {
			v.table.Delete(h, m)
			v.size -= memberOverhead + len(m)
		}
		return ok
	}
	from, to := v.findSmall(m)
	if from == to {
		return false
	}
	v.small = deletePacked(v.small, from, to)
	v.smallCount--
	return true
}

// Each calls fn for every member in order until it returns false. At most one of the three
// representations holds members.
func (v *Set) Each(fn func(m []byte) bool) {
	var buf [20]byte
	for i := range len(v.ints) / max(int(v.width), 1) {
		if !fn(strconv.AppendInt(buf[:0], v.intAt(i), 10)) {
			return
		}
	}
	for rest := v.small; len(rest) > 0; {
		var m []byte
		m, rest = packedString(rest)
		if !fn(m) {
			return
		}
	}
	v.table.Each(func(m member) bool { return fn(m) })
}

// Scan calls fn for about limit members, starting at the cursor. It returns the next cursor, or 0
// at the end. A set that is not a hash table is returned in one call, as in Redis. A cursor is
// valid on every replica.
func (v *Set) Scan(cursor uint64, limit int, fn func(m []byte)) (next uint64) {
	if v.table == nil {
		v.Each(func(m []byte) bool {
			fn(m)
			return true
		})
		return 0
	}
	members, next := v.table.Scan(nil, cursor, limit)
	for _, m := range members {
		fn(m)
	}
	return next
}

// Random returns a copy of a uniformly chosen member. The set must not be empty. random must return
// 64 random bits.
func (v *Set) Random(random func() uint64) []byte {
	if v.table != nil {
		m, _ := v.table.Random(random)
		return slices.Clone(m)
	}
	i := int(random() % uint64(v.Len()))
	if v.width > 0 {
		return strconv.AppendInt(nil, v.intAt(i), 10)
	}
	rest := v.small
	for ; i > 0; i-- {
		_, rest = packedString(rest)
	}
	m, _ := packedString(rest)
	return slices.Clone(m)
}

// Elements implements Value.
func (v *Set) Elements() int { return v.Len() }

// EachElement implements Value.
func (v *Set) EachElement(fn func(a, b []byte) bool) {
	v.Each(func(m []byte) bool { return fn(m, nil) })
}

// AddElement implements Value.
func (v *Set) AddElement(a, _ []byte) bool { return v.Add(a) }

// The first byte of a stored set says which representation it had.
const (
	storedInts = iota
	storedSmall
	storedLarge
)

// Encode implements Value.
func (v *Set) Encode(e *Encoder) {
	switch {
	case v.width > 0:
		e.Byte(storedInts)
	case v.table == nil:
		e.Byte(storedSmall)
	default:
		e.Byte(storedLarge)
	}
	e.Uvarint(uint64(v.Len()))
	v.Each(func(m []byte) bool {
		e.Bytes(m)
		return true
	})
}

// decodeSet reads what Set.Encode wrote.
func decodeSet(d *Decoder) Value {
	v := NewSet()
	form := d.Byte()
	switch form {
	case storedInts:
	case storedSmall, storedLarge:
		v.convertToStrings()
		if form == storedLarge {
			v.makeLarge()
		}
	default:
		d.Fail()
	}
	decodeElements(d, v, 1 /* strings */)
	// The members must fit in the representation that the first byte claims.
	if (form == storedInts && v.width == 0) || (form == storedSmall && v.table != nil) {
		d.Fail()
	}
	return v
}
