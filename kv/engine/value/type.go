package value

import "pingd/kv/rdb"

// Type is a data type as users see it. To add a type, implement Value and list the type in the
// variables types and kinds.
type Type struct {
	Name  string   // the reply of TYPE
	RDB   rdb.Kind // the kind in RDB files and dumps
	Level uint8    // the first log format version that may create it
	New   func() Value
}

var (
	stringType = Type{"string", rdb.String, 1, func() Value { return &Text{} }}
	hashType   = Type{"hash", rdb.Hash, 1, func() Value { return NewHash() }}

	listType      = Type{"list", rdb.List, 3, func() Value { return NewList() }}
	setType       = Type{"set", rdb.Set, 3, func() Value { return NewSet() }}
	sortedSetType = Type{"zset", rdb.SortedSet, 3, func() Value { return NewSortedSet() }}

	streamType = Type{"stream", rdb.Stream, 4, func() Value { return NewStream() }}

	// A hash is of this type while some of its fields expire.
	expiringHashType = Type{"hash", rdb.HashTTL, 4, func() Value { return newExpiringHash() }}

	// A stream is of this type while it has state that Redis 8 introduced.
	redis8StreamType = Type{"stream", rdb.NewerStream, 5, func() Value { return NewStream() }}
)

var types = []*Type{&stringType, &hashType, &listType, &setType, &sortedSetType, &streamType, &expiringHashType, &redis8StreamType}

// Kind is the type byte of a value in snapshots, backups and the log. The numbers must never
// change.
type Kind uint8

// The kinds.
const (
	KindText   Kind = 1 // string
	KindGrown  Kind = 2 // string that was modified in place: Redis's raw encoding
	KindNumber Kind = 3 // string that is a 64-bit integer
	KindHash   Kind = 4

	KindList      Kind = 5
	KindSet       Kind = 6
	KindSortedSet Kind = 7

	KindStream Kind = 8

	KindExpiringHash Kind = 9 // hash with fields that expire

	KindRedis8Stream Kind = 10 // stream with released entries or idempotent producers
)

// kinds holds the type and the decoder of each kind.
var kinds = map[Kind]struct {
	of     *Type
	decode func(*Decoder) Value
}{
	KindText:   {&stringType, func(d *Decoder) Value { return &Text{B: d.ownBytes()} }},
	KindGrown:  {&stringType, func(d *Decoder) Value { return &Text{B: d.ownBytes(), Grown: true} }},
	KindNumber: {&stringType, func(d *Decoder) Value { return &Number{d.Varint()} }},
	KindHash:   {&hashType, decodeHash},

	KindList:      {&listType, decodeList},
	KindSet:       {&setType, decodeSet},
	KindSortedSet: {&sortedSetType, decodeSortedSet},

	KindStream: {&streamType, decodeStream},

	KindExpiringHash: {&expiringHashType, decodeExpiringHash},

	KindRedis8Stream: {&redis8StreamType, decodeStream},
}

// Type returns the type of a kind, or nil if the kind is unknown.
func (k Kind) Type() *Type { return kinds[k].of }

// TypeOfRDB returns the type that holds values of an RDB file's kind, or nil.
func TypeOfRDB(k rdb.Kind) *Type {
	for _, t := range types {
		if t.RDB == k {
			return t
		}
	}
	return nil
}

// Value reads a value of the given kind. It sets Bad if the input is malformed.
func (d *Decoder) Value(k Kind) Value {
	kind, ok := kinds[k]
	if !ok {
		d.Fail()
		return nil
	}
	return kind.decode(d)
}
