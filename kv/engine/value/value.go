package value

import (
	"slices"
	"strconv"
)

// Value is the value of a key. Only its owner may modify it in place. A value that a snapshot may
// still read must be cloned first; see keyspace.Store.Own.
type Value interface {
	Kind() Kind
	Type() *Type
	Encoding() string // the reply of OBJECT ENCODING
	// Clone returns an independent copy. It must be fast for a container of any size, so large
	// containers share their parts until one of the copies is modified.
	Clone() Value
	Size() int         // approximate bytes
	Encode(e *Encoder) // the stored form, without the kind

	// Every value can be viewed as a sequence of elements, as in RDB files. An element is a pair of
	// byte strings, such as a hash field and its value. A string is a single element. Dumps,
	// backups and the parts of large values use this view.

	Elements() int
	EachElement(fn func(a, b []byte) bool) // until fn returns false
	AddElement(a, b []byte) bool           // false if the element is malformed or a duplicate
}

// Number is a string that holds an integer. INCR modifies it in place.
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

// AddElement implements Value. It always fails, because a number cannot be extended.
func (v *Number) AddElement(_, _ []byte) bool { return false }

// Text is any other string. The spare capacity of B may hold other data, so only the owner of the
// value may append to it.
type Text struct {
	B     []byte
	Grown bool // modified in place, for example by APPEND or SETRANGE

	// Package keyspace uses these fields to record whether a snapshot or a savepoint may still need
	// a key's value; see keyspace.Entry. This package ignores them.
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
	// 44 bytes is the longest string that Redis embeds in its object header.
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

// NewString returns a Number or a Text that holds a copy of b.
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

// Bytes returns the bytes of a string value. A Number is formatted into buf. The result is nil only
// if v is not a string. An empty string never yields nil, because whether its B is nil differs
// between replicas.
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
