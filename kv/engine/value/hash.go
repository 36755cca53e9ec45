package value

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"pingd/kv/engine/exthash"
	"pingd/kv/rdb"
)

// A small hash is packed, with its fields in insertion order. Once it exceeds one of these limits
// it becomes a hash table for good. Redis has the settings hash-max-listpack-entries and
// hash-max-listpack-value for them. Here they are fixed, because all replicas must use the same
// limits.
const (
	HashSmallFields = 128 // number of fields
	HashSmallBytes  = 64  // length of a field's name or value
)

// hashOverhead is the approximate memory of a hash without its fields, in bytes. fieldOverhead is
// the memory of a field of a large hash without its name and value.
const (
	hashOverhead  = 48
	fieldOverhead = 40
)

// Field is one field of a hash. Its bytes are valid until the hash changes, and must not
// be changed.
type Field struct{ name, val []byte }

// Name returns the field's name.
func (f Field) Name() []byte { return f.name }

// Value returns the field's value.
func (f Field) Value() []byte { return f.val }

// field is a field of a large hash: the packed name, followed by the value. It is immutable, so
// that clones of a hash can share it.
type field []byte

func newField(name, val []byte) field {
	b := make([]byte, packedSize(len(name))+len(val))
	n := binary.PutUvarint(b, uint64(len(name)))
	n += copy(b[n:], name)
	copy(b[n:], val)
	return b
}

// Name implements exthash.Item.
func (f field) Name() []byte {
	name, _ := packedString(f)
	return name
}

func (f field) unpack() Field {
	name, val := packedString(f)
	return Field{name: name, val: val}
}

func (f field) size() int { return fieldOverhead + len(f) }

// Hash is a Redis hash. Create it with NewHash. It is safe for concurrent reading.
type Hash struct {
	small       []byte                // packed names and values, alternating; used while table is nil
	table       *exthash.Table[field] // nil while the hash is small
	countOrSize int                   // small: the number of fields; large: the total size of the fields
	expiries    *expiries             // nil unless fields expire; in a view from At, it also hides the expired fields
}

// NewHash returns an empty hash.
func NewHash() *Hash { return &Hash{} }

// Kind implements Value.
func (v *Hash) Kind() Kind {
	if v.hasExpiries() {
		return KindExpiringHash
	}
	return KindHash
}

// Type implements Value, also for a nil *Hash.
func (v *Hash) Type() *Type {
	if v.hasExpiries() {
		return &expiringHashType
	}
	return &hashType
}

// Encoding implements Value.
func (v *Hash) Encoding() string {
	switch {
	case v.table != nil:
		return "hashtable"
	case v.hasExpiries():
		return "listpackex"
	}
	return "listpack"
}

// Clone implements Value. A large hash shares its fields with the clone until one
// of the two changes them.
func (v *Hash) Clone() Value {
	c := *v
	c.small = slices.Clone(v.small)
	if v.table != nil {
		c.table = v.table.Clone()
	}
	c.expiries = v.expiries.clone()
	return &c
}

// Size implements Value.
func (v *Hash) Size() int {
	size := hashOverhead + len(v.small) + v.expiries.size()
	if v.table != nil {
		size += v.countOrSize
	}
	return size
}

// Len returns the number of fields.
func (v *Hash) Len() int {
	n := v.countOrSize
	if v.table != nil {
		n = v.table.Len()
	}
	return n - v.expiries.hiddenFields()
}

// findSmall returns the offsets at which a packed field starts, its value starts, and it ends. If
// the field is absent, all three are len(v.small). Every length prefix in a small hash is a single
// byte.
func (v *Hash) findSmall(name []byte) (from, val, to int) {
	b := v.small
	for from < len(b) {
		val = from + 1 + int(b[from])
		to = val + 1 + int(b[val])
		if val-from-1 == len(name) && string(b[from+1:val]) == string(name) {
			return from, val, to
		}
		from = to
	}
	return from, from, from
}

// Get returns the value of a field, which must not be changed and is valid until the hash
// changes.
func (v *Hash) Get(name []byte) (val []byte, ok bool) {
	if v.expiries.hides(name) {
		return nil, false
	}
	if v.table != nil {
		f, ok := v.table.Get(xxhash.Sum64(name), name)
		if !ok {
			return nil, false
		}
		return f.unpack().val, true
	}
	from, at, to := v.findSmall(name)
	if from == to {
		return nil, false
	}
	val, _ = packedString(v.small[at:])
	return val, true
}

// Set sets the value of a field, removes its expiry time, and reports whether the field is new. It
// copies name and val.
func (v *Hash) Set(name, val []byte) (added bool) {
	if v.expiries != nil {
		v.Expire(name, 0)
	}
	return v.Update(name, val)
}

// Update is like Set, but keeps the field's expiry time.
func (v *Hash) Update(name, val []byte) (added bool) {
	if len(name) > HashSmallBytes || len(val) > HashSmallBytes {
		v.MakeLarge()
	}
	if v.table == nil {
		from, at, to := v.findSmall(name)
		if from < to {
			v.replaceSmall(at, to, val)
			return false
		}
		if v.countOrSize < HashSmallFields {
			v.small = insertPacked(v.small, to, name, val)
			v.countOrSize++
			return true
		}
		v.MakeLarge()
	}
	return v.setLarge(name, val)
}

// replaceSmall replaces the packed value at v.small[from:to] with val.
func (v *Hash) replaceSmall(from, to int, val []byte) {
	if size := packedSize(len(val)); size > to-from {
		v.small = openGap(v.small, to, size-(to-from))
	} else if size < to-from {
		v.small = deletePacked(v.small, from+size, to)
	}
	from += binary.PutUvarint(v.small[from:], uint64(len(val)))
	copy(v.small[from:], val)
}

// setLarge sets a field of a large hash, and reports whether it is new.
func (v *Hash) setLarge(name, val []byte) (added bool) {
	h, f := xxhash.Sum64(name), newField(name, val)
	v.countOrSize += f.size()
	if old, ok := v.table.Get(h, name); ok {
		v.countOrSize -= old.size()
		v.table.Replace(h, f)
		return false
	}
	v.table.Put(h, f)
	return true
}

// Delete removes a field and reports whether it was there.
func (v *Hash) Delete(name []byte) bool {
	if v.expiries != nil {
		v.Expire(name, 0)
	}
	if v.table != nil {
		h := xxhash.Sum64(name)
		f, ok := v.table.Get(h, name)
		if ok {
			v.countOrSize -= f.size()
			v.table.Delete(h, name)
		}
		return ok
	}
	from, _, to := v.findSmall(name)
	if from == to {
		return false
	}
	v.small = deletePacked(v.small, from, to)
	v.countOrSize--
	return true
}

// MakeLarge converts the hash to a hash table, regardless of its size.
func (v *Hash) MakeLarge() {
	if v.table != nil {
		return
	}
	small := v.small
	v.small, v.countOrSize, v.table = nil, 0, exthash.New[field]()
	for len(small) > 0 {
		var name, val []byte
		name, small = packedString(small)
		val, small = packedString(small)
		v.setLarge(name, val)
	}
}

// Each calls fn for every field in order. fn must not change the hash.
func (v *Hash) Each(fn func(Field)) {
	v.each(func(name, val []byte) bool {
		fn(Field{name: name, val: val})
		return true
	})
}

// Scan appends about limit fields to dst, starting at the cursor. It returns the next cursor, or 0
// at the end. A small hash is returned in one call, as in Redis. A cursor is valid on every
// replica.
func (v *Hash) Scan(dst []Field, cursor uint64, limit int) (fields []Field, next uint64) {
	if v.table == nil {
		v.Each(func(f Field) { dst = append(dst, f) })
		return dst, 0
	}
	list, next := v.table.Scan(nil, cursor, limit)
	for _, f := range list {
		if f := f.unpack(); !v.expiries.hides(f.name) {
			dst = append(dst, f)
		}
	}
	return dst, next
}

// Random returns a uniformly chosen field. The hash must not be empty. random must return 64 random
// bits.
func (v *Hash) Random(random func() uint64) Field {
	if v.expiries.hiddenFields() > 0 {
		var fields []Field
		v.Each(func(f Field) { fields = append(fields, f) })
		return fields[random()%uint64(len(fields))]
	}
	if v.table != nil {
		f, _ := v.table.Random(random)
		return f.unpack()
	}
	rest := v.small
	for range 2 * (random() % uint64(v.countOrSize)) {
		_, rest = packedString(rest)
	}
	name, rest := packedString(rest)
	val, _ := packedString(rest)
	return Field{name: name, val: val}
}

// Sample returns n distinct, uniformly chosen fields. If the hash has no more than n fields, it
// returns all of them in order.
func (v *Hash) Sample(n int, random func() uint64) []Field {
	if n > v.Len()/3 { // random picks would often repeat, so shuffle a list of all fields
		fields := make([]Field, 0, v.Len())
		v.Each(func(f Field) { fields = append(fields, f) })
		if n >= len(fields) {
			return fields
		}
		for i := range n {
			j := i + int(random()%uint64(len(fields)-i))
			fields[i], fields[j] = fields[j], fields[i]
		}
		return fields[:n]
	}
	fields, seen := make([]Field, 0, n), make(map[string]bool, n)
	for len(fields) < n {
		if f := v.Random(random); !seen[string(f.name)] {
			seen[string(f.name)] = true
			fields = append(fields, f)
		}
	}
	return fields
}

// Elements implements Value.
func (v *Hash) Elements() int { return v.Len() }

// each calls fn for every field until it returns false.
func (v *Hash) each(fn func(name, val []byte) bool) {
	if v.expiries.hiddenFields() > 0 {
		visible := fn
		fn = func(name, val []byte) bool { return v.expiries.hides(name) || visible(name, val) }
	}
	for rest := v.small; len(rest) > 0; {
		var name, val []byte
		name, rest = packedString(rest)
		val, rest = packedString(rest)
		if !fn(name, val) {
			return
		}
	}
	v.table.Each(func(f field) bool { return fn(packedString(f)) })
}

// EachElement implements Value: a is a field's name and b is its value. If any field expires, every
// b starts with an expiry time in the format of rdb.AppendExpiry.
func (v *Hash) EachElement(fn func(a, b []byte) bool) {
	if !v.hasExpiries() {
		v.each(fn)
		return
	}
	var buf []byte
	v.each(func(name, val []byte) bool {
		buf = append(rdb.AppendExpiry(buf[:0], v.expiries.get(name)), val...)
		return fn(name, buf)
	})
}

// AddElement implements Value.
func (v *Hash) AddElement(a, b []byte) bool {
	if v.expiries == nil {
		return v.Set(a, b)
	}
	at, val, ok := rdb.Expiry(b)
	if !ok || at > MaxFieldExpiry || !v.Update(a, val) {
		return false
	}
	v.expiries.set(a, at)
	return true
}

// merge adds the fields of another hash.
func (v *Hash) merge(part *Hash) {
	part.each(func(name, val []byte) bool {
		v.Set(name, val)
		v.Expire(name, part.expiries.get(name))
		return true
	})
}

// Encode implements Value. It writes whether the hash is large, the number of fields, and each name
// and value, followed by its expiry time if any field expires.
func (v *Hash) Encode(e *Encoder) {
	large := byte(0)
	if v.table != nil {
		large = 1
	}
	e.Byte(large)
	e.Uvarint(uint64(v.Len()))
	expires := v.hasExpiries()
	v.each(func(name, val []byte) bool {
		e.Bytes(name)
		e.Bytes(val)
		if expires {
			e.Uvarint(uint64(v.expiries.get(name)))
		}
		return true
	})
}

// decodeHash reads what Hash.Encode wrote.
func decodeHash(d *Decoder) Value { return readHash(d, NewHash()) }

func decodeExpiringHash(d *Decoder) Value { return readHash(d, newExpiringHash()) }

// readHash reads the fields into the empty hash v. If v.expiries is set, each field is followed by
// its expiry time.
func readHash(d *Decoder, v *Hash) Value {
	switch d.Byte() { // 0 for a packed hash, 1 for a hash table
	case 0:
	case 1:
		v.MakeLarge()
	default:
		d.Fail()
	}
	n := d.Uvarint()
	if n == 0 {
		d.Fail() // a key cannot hold an empty hash
	}
	for ; n > 0 && !d.Bad; n-- {
		name, val := d.Bytes(), d.Bytes()
		at := uint64(0)
		if v.expiries != nil {
			at = d.Uvarint()
		}
		if d.Bad || at > MaxFieldExpiry || !v.Update(name, val) {
			d.Fail()
			break
		}
		if at != 0 {
			v.expiries.set(name, int64(at))
		}
	}
	v.dropEmptyExpiries()
	return v
}
