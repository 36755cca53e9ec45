package value

import (
	"slices"
	"strconv"
)

// Value is what a key holds. Values are changed in place, but only by their owner:
// a running snapshot still reads older ones, which must be cloned first
// (keyspace.Store.Own).
type Value interface {
	Kind() Kind
	Type() *Type
	Encoding() string // as Redis's OBJECT ENCODING says
	// Clone returns a value that does not change with this one. It must be quick for
	// a value of any size: large ones share their parts until one of the two changes.
	Clone() Value
	Size() int         // approximate bytes
	Encode(e *Encoder) // the stored form, without the kind

	// A value is a sequence of elements, as in RDB files: a string is one, a hash has
	// its fields with their values. Dumps, backups and parts of large values are made
	// of them.

	Elements() int
	EachElement(fn func(a, b []byte) bool) // until fn returns false
	AddElement(a, b []byte) bool           // false if it is malformed or there already
}

// Number is a string that reads as an integer: INCR changes it in place.
type Number struct{ N int64 }

// Kind implements Value.
func (v *Number) Kind() Kind { return KindNumber }

// Type implements Value.
func (v *Number) Type() *Type { return &stringType }

// Encoding implements Value.
func (v *Number) Encoding() string { return "int" }

// Clone implements Value.
func (v *Number) Clone() Value { return &Number{v.N} }

// Size implements Value.
func (v *Number) Size() int { return 8 }

// Encode implements Value.
func (v *Number) Encode(e *Encoder) { e.Varint(v.N) }

// Elements implements Value.
func (v *Number) Elements() int { return 1 }

// EachElement implements Value.
func (v *Number) EachElement(fn func(a, b []byte) bool) { fn(strconv.AppendInt(nil, v.N, 10), nil) }

// AddElement implements Value: a number is whole.
func (v *Number) AddElement(_, _ []byte) bool { return false }

// Text is any other string. What lies in memory behind B may belong to something else: only
// the owner of the value may append.
type Text struct {
	B     []byte
	Grown bool // APPEND or SETRANGE made it

	// These are free for the use of what holds the value.
	Cloned, Fresh bool
	Mark          uint32
}

// Kind implements Value.
func (v *Text) Kind() Kind {
	if v.Grown {
		return KindGrown
	}
	return KindText
}

// Type implements Value.
func (v *Text) Type() *Type { return &stringType }

// Encoding implements Value.
func (v *Text) Encoding() string {
	// 44 bytes is what fits in one allocation of Redis beside its headers.
	if v.Grown || len(v.B) > 44 {
		return "raw"
	}
	return "embstr"
}

// Clone implements Value.
func (v *Text) Clone() Value { return &Text{B: slices.Clone(v.B), Grown: v.Grown} }

// Size implements Value.
func (v *Text) Size() int { return 8 + len(v.B) }

// Encode implements Value.
func (v *Text) Encode(e *Encoder) { e.Bytes(v.B) }

// Elements implements Value.
func (v *Text) Elements() int { return 1 }

// EachElement implements Value.
func (v *Text) EachElement(fn func(a, b []byte) bool) { fn(v.B[:len(v.B):len(v.B)], nil) }

// AddElement implements Value: it appends a.
func (v *Text) AddElement(a, _ []byte) bool {
	v.B = append(v.B, a...)
	return true
}

// NewString returns the value for a string, which is copied.
func NewString(b []byte) Value {
	if n, ok := ParseInt(b); ok {
		return &Number{n}
	}
	return &Text{B: slices.Clone(b)}
}

// Len returns the length of a string value.
func Len(v Value) int {
	switch v := v.(type) {
	case *Number:
		var buf [20]byte
		return len(strconv.AppendInt(buf[:0], v.N, 10))
	case *Text:
		return len(v.B)
	}
	return 0
}

// Bytes returns the bytes of a string value: its own, or those of a number
// written to buf. They are nil only if v is no string: whether an empty one has memory
// differs between replicas.
func Bytes(v Value, buf []byte) []byte {
	switch v := v.(type) {
	case *Number:
		return strconv.AppendInt(buf[:0], v.N, 10)
	case *Text:
		if v.B == nil {
			return []byte{}
		}
		return v.B[:len(v.B):len(v.B)]
	}
	return nil
}
