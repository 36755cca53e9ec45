package mvcc

import "bytes"

// keyValueWith is a KeyValue with room for its key in the same allocation. Searching a tree consists
// mostly of loading keys from memory, and a key next to its KeyValue saves one of two cache misses.
type keyValueWith[Room any] struct {
	KeyValue
	room Room
}

// newKeyValue returns a KeyValue with copies of key and value.
func newKeyValue(key, value []byte) *KeyValue {
	var kv *KeyValue
	var room []byte
	// With the 88 bytes of a KeyValue, each of these lengths fills a size class of Go's allocator.
	switch n := len(key); {
	case n <= 8:
		k := new(keyValueWith[[8]byte])
		kv, room = &k.KeyValue, k.room[:]
	case n <= 24:
		k := new(keyValueWith[[24]byte])
		kv, room = &k.KeyValue, k.room[:]
	case n <= 40:
		k := new(keyValueWith[[40]byte])
		kv, room = &k.KeyValue, k.room[:]
	case n <= 72:
		k := new(keyValueWith[[72]byte])
		kv, room = &k.KeyValue, k.room[:]
	default:
		kv, room = new(KeyValue), make([]byte, n)
	}
	n := copy(room, key)
	kv.Key = room[:n:n]
	if len(value) > 0 {
		kv.Value = bytes.Clone(value)[:len(value):len(value)]
	}
	return kv
}

// clone returns a copy of kv that shares no memory with it.
func (kv *KeyValue) clone() *KeyValue {
	c := newKeyValue(kv.Key, kv.Value)
	c.CreateRevision, c.ModRevision, c.Version = kv.CreateRevision, kv.ModRevision, kv.Version
	c.Lease, c.Sub, c.Cause = kv.Lease, kv.Sub, kv.Cause
	return c
}
