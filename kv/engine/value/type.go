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
	stringType = Type{Name: "string", RDB: rdb.String, Level: 1, New: func() Value { return &Text{} }}
	hashType   = Type{Name: "hash", RDB: rdb.Hash, Level: 1, New: func() Value { return NewHash() }}

	listType      = Type{Name: "list", RDB: rdb.List, Level: 3, New: func() Value { return NewList() }}
	setType       = Type{Name: "set", RDB: rdb.Set, Level: 3, New: func() Value { return NewSet() }}
	sortedSetType = Type{Name: "zset", RDB: rdb.SortedSet, Level: 3, New: func() Value { return NewSortedSet() }}

	streamType = Type{Name: "stream", RDB: rdb.Stream, Level: 4, New: func() Value { return NewStream() }}

	// A hash is of this type while some of its fields expire.
	expiringHashType = Type{Name: "hash", RDB: rdb.HashTTL, Level: 4, New: func() Value { return newExpiringHash() }}

	// A stream is of this type while it has state that Redis 8 introduced.
	redis8StreamType = Type{Name: "stream", RDB: rdb.NewerStream, Level: 5, New: func() Value { return NewStream() }}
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
