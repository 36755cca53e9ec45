package keyspace

import (
	"bytes"

	"github.com/cespare/xxhash/v2"

	"pingd/kv/engine/value"
)

// Entry is a key with its value. Callers may read its fields, but must modify them only through
// Store. The value that Store.Own returns may be modified directly.
type Entry struct {
	Val      value.Value
	ExpireAt int64  // unix ms, 0 = never
	Version  uint64 // the store's version counter at the last change

	// text holds the key and, to save allocations, a short string value. text.B is that inline
	// value, or is empty. The key is in the same array, between the length and the capacity of
	// text.B. These bytes never change.
	//
	// The spare fields of text hold bookkeeping. text.Mark is the snapshot epoch since which
	// nothing else refers to Val. text.Cloned is set if Val was cloned since the current savepoint,
	// and text.Fresh if the key was created since then.
	text value.Text
}

// maxInlineString is the longest string that is stored in one allocation with its key. The
// allocator rounds larger sizes up by more than a separate allocation costs.
const maxInlineString = 512

// Name returns the key, which must not be changed.
func (ent *Entry) Name() []byte {
	b := ent.text.B
	return b[len(b):cap(b)]
}

func (ent *Entry) hash() uint64 { return xxhash.Sum64(ent.Name()) }

// isInline reports whether the value is stored in the same allocation as the key.
func (ent *Entry) isInline() bool {
	t, ok := ent.Val.(*value.Text)
	return ok && t == &ent.text
}

// setBytes copies the key and the inline value b, which may be empty, into the entry.
func (ent *Entry) setBytes(name, b []byte) {
	if len(b) == 0 && len(ent.text.B) == 0 && cap(ent.text.B) > 0 { // already holds only the key
		return
	}
	buf := make([]byte, len(b)+len(name))
	copy(buf[copy(buf, b):], name)
	ent.text.B = buf[:len(b)]
}

// set sets the key and the value. The entry takes ownership of val. A short string is stored
// inline, unless it is Grown, which means that a command such as APPEND modifies it in place.
func (ent *Entry) set(name []byte, val value.Value) {
	if t, ok := val.(*value.Text); ok && !t.Grown && len(t.B) <= maxInlineString {
		ent.setBytes(name, t.B)
		ent.Val = &ent.text
		return
	}
	ent.setBytes(name, nil)
	ent.Val = val
}

// setString is equivalent to set(name, value.NewString(b)), but allocates less.
func (ent *Entry) setString(name, b []byte) {
	n, isNumber := value.ParseInt(b)
	switch {
	case isNumber:
		ent.setBytes(name, nil)
		ent.Val = &value.Number{N: n}
	case len(b) > maxInlineString:
		ent.setBytes(name, nil)
		ent.Val = &value.Text{B: bytes.Clone(b)}
	default:
		ent.setBytes(name, b)
		ent.Val = &ent.text
	}
}

// frozenCopy returns a copy of the entry for a snapshot. The copy shares the value, which Store.Own
// protects from modification. Use the value method to read it: Val is nil for an inline value,
// because it would point into the original entry.
func (ent *Entry) frozenCopy() Entry {
	c := *ent
	if ent.isInline() {
		c.Val = nil
	}
	return c
}

// value returns the value of an entry or of a frozen copy.
func (ent *Entry) value() value.Value {
	if ent.Val == nil {
		return &ent.text
	}
	return ent.Val
}

// Expired reports whether the entry has expired at now (unix ms).
func (ent *Entry) Expired(now int64) bool { return ent.ExpireAt != 0 && ent.ExpireAt <= now }

// entryOverhead is the approximate memory of an Entry and its slot in the table, in bytes.
// expiryOverhead is the memory of its slot in an expiryQueue.
const (
	entryOverhead  = 64 + 30
	expiryOverhead = 24
)

// weight is like Size, but is the same on every replica. Budgets use it; see value.Weight.
func (ent *Entry) weight() int64 {
	return int64(entryOverhead + len(ent.Name()) + value.Weight(ent.Val))
}

// Size returns the approximate memory of the key and its value, in bytes.
func (ent *Entry) Size() int64 {
	size := int64(entryOverhead + len(ent.Name()) + ent.Val.Size())
	if ent.ExpireAt != 0 {
		size += expiryOverhead
	}
	return size
}
