package keyspace

import (
	"bytes"

	"github.com/cespare/xxhash/v2"

	"pingd/kv/engine/value"
)

// Entry is a key with its value. Its fields are read freely and changed only
// through Store, apart from what Store.Own returns.
type Entry struct {
	Val      value.Value
	ExpireAt int64  // unix ms, 0 = never
	Version  uint64 // store-wide number of the last change

	// text.B is the value itself if that is a short string, else empty, and the key lies
	// in the same memory behind it: between length and capacity. These bytes never
	// change. text.Mark is the snapshot epoch since which nothing else refers to Val.
	// text.Cloned is set if Val was cloned since the present savepoint, and text.Fresh if the key
	// was created since.
	text value.Text
}

// shortString is how many bytes a string has at most that lies beside its key. The memory
// allocator rounds larger pieces up by more than a separate one costs.
const shortString = 512

// Name returns the key, which must not be changed.
func (ent *Entry) Name() []byte {
	b := ent.text.B
	return b[len(b):cap(b)]
}

func (ent *Entry) hash() uint64 { return xxhash.Sum64(ent.Name()) }

// inside reports whether the value lies beside the key.
func (ent *Entry) inside() bool {
	t, ok := ent.Val.(*value.Text)
	return ok && t == &ent.text
}

// put makes b and the key the entry's own bytes. It copies both.
func (ent *Entry) put(name, b []byte) {
	if len(b) == 0 && len(ent.text.B) == 0 && cap(ent.text.B) > 0 { // the key is there alone
		return
	}
	buf := make([]byte, len(b)+len(name))
	copy(buf[copy(buf, b):], name)
	ent.text.B = buf[:len(b)]
}

// set gives the entry its key and a value that it owns from now on.
func (ent *Entry) set(name []byte, val value.Value) {
	if t, ok := val.(*value.Text); ok && !t.Grown && len(t.B) <= shortString {
		ent.put(name, t.B)
		ent.Val = &ent.text
		return
	}
	ent.put(name, nil)
	ent.Val = val
}

// setString is set for the value that value.NewString makes of b, with less memory.
func (ent *Entry) setString(name, b []byte) {
	n, isNumber := value.ParseInt(b)
	switch {
	case isNumber:
		ent.put(name, nil)
		ent.Val = &value.Number{N: n}
	case len(b) > shortString:
		ent.put(name, nil)
		ent.Val = &value.Text{B: bytes.Clone(b)}
	default:
		ent.put(name, b)
		ent.Val = &ent.text
	}
}

// frozen returns a copy that does not change with the entry, apart from what Store.Own
// prevents. Its value is what value returns.
func (ent *Entry) frozen() Entry {
	c := *ent
	if ent.inside() {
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

// Due reports whether the entry has expired at now (unix ms).
func (ent *Entry) Due(now int64) bool { return ent.ExpireAt != 0 && ent.ExpireAt <= now }

// About what a key costs beside its bytes and its value: the entry and its place in the
// table, and its place among the keys that expire.
const (
	entryOverhead = 64 + 30
	dueOverhead   = 24
)

// weight is Size as the budget of a log entry counts it; see value.Weight.
func (ent *Entry) weight() int64 {
	return int64(entryOverhead + len(ent.Name()) + value.Weight(ent.Val))
}

// Size returns about how many bytes key and value take.
func (ent *Entry) Size() int64 {
	size := int64(entryOverhead + len(ent.Name()) + ent.Val.Size())
	if ent.ExpireAt != 0 {
		size += dueOverhead
	}
	return size
}
