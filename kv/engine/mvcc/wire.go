package mvcc

import (
	"encoding/binary"
	"time"
)

// This file has the elements from which requests, responses and snapshot records are built. The
// package comment describes the format.

// appendInts appends each number as the varint of its two's complement. Negative numbers are rare,
// so the format does not spend a bit on the sign.
func appendInts(dst []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	return dst
}

func appendCount(dst []byte, n int) []byte { return binary.AppendUvarint(dst, uint64(n)) }

func appendBytes[T []byte | string](dst []byte, b T) []byte {
	return append(appendCount(dst, len(b)), b...)
}

// appendFlags appends one byte, in which the first flag is the lowest bit.
func appendFlags(dst []byte, flags ...bool) []byte {
	var b byte
	for i, flag := range flags {
		if flag {
			b |= 1 << i
		}
	}
	return append(dst, b)
}

func appendKeyRange(dst []byte, r KeyRange) []byte {
	return appendBytes(appendBytes(dst, r.Key), r.End)
}

func appendKeyValue(dst []byte, kv *KeyValue, omitValue bool) []byte {
	dst = appendBytes(dst, kv.Key)
	if omitValue {
		dst = appendCount(dst, 0)
	} else {
		dst = appendBytes(dst, kv.Value)
	}
	dst = appendInts(dst, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease, int64(kv.Sub))
	return append(dst, byte(kv.Cause))
}

func appendKeyValues(dst []byte, kvs []*KeyValue, omitValues bool) []byte {
	dst = appendCount(dst, len(kvs))
	for _, kv := range kvs {
		dst = appendKeyValue(dst, kv, omitValues)
	}
	return dst
}

func appendLease(dst []byte, l *Lease) []byte {
	return appendFlags(appendInts(dst, l.ID, l.TTL, l.Deadline), l.Private)
}

func appendLeases(dst []byte, leases []Lease) []byte {
	dst = appendCount(dst, len(leases))
	for i := range leases {
		dst = appendLease(dst, &leases[i])
	}
	return dst
}

func appendSettings(dst []byte, s *Settings) []byte {
	dst = appendInts(dst, s.Quota, int64(s.HistoryAge), s.HistoryBytes)
	dst = appendCount(dst, len(s.Bridged))
	for _, prefix := range s.Bridged {
		dst = appendBytes(dst, prefix)
	}
	return dst
}

// decoder reads the elements that the append functions write. After the first error it has no input
// left and returns zero values, so callers check only the result of finish.
type decoder struct {
	rest     []byte
	failed   bool
	elements int // the comparisons, operations or results of Txns so far
}

func (d *decoder) fail() { d.rest, d.failed = nil, true }

// finish reports whether the input was valid and has been read completely.
func (d *decoder) finish() bool { return !d.failed && len(d.rest) == 0 }

func (d *decoder) byte() byte {
	if len(d.rest) == 0 {
		d.fail()
		return 0
	}
	b := d.rest[0]
	d.rest = d.rest[1:]
	return b
}

func (d *decoder) int() int64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 {
		d.fail()
		return 0
	}
	d.rest = d.rest[size:]
	return int64(n)
}

// count reads the length of a list, which may be at most limit.
func (d *decoder) count(limit int) int {
	n := d.int()
	if n < 0 || n > int64(min(limit, len(d.rest))) { // every element takes at least a byte
		d.fail()
		return 0
	}
	return int(n)
}

// txnCount reads the length of a list in a Txn or in its result.
func (d *decoder) txnCount() int {
	n := d.count(maxTxnElements - d.elements)
	d.elements += n
	return n
}

// bytes returns a part of the input, or nil for an empty string.
func (d *decoder) bytes() []byte {
	n := d.count(len(d.rest))
	if n == 0 {
		return nil
	}
	b := d.rest[:n:n]
	d.rest = d.rest[n:]
	return b
}

// flags reads a byte of flags. It rejects unknown flags, which a later format may use.
func (d *decoder) flags(flags ...*bool) {
	b := d.byte()
	for i, flag := range flags {
		*flag = b&(1<<i) != 0
	}
	if b>>len(flags) != 0 {
		d.fail()
	}
}

func (d *decoder) keyRange() KeyRange { return KeyRange{Key: d.bytes(), End: d.bytes()} }

// minKeyValueBytes is the length of the shortest encoding of a KeyValue.
const minKeyValueBytes = 8

func (d *decoder) keyValue() KeyValue {
	return KeyValue{
		Key: d.bytes(), Value: d.bytes(),
		CreateRevision: d.int(), ModRevision: d.int(), Version: d.int(), Lease: d.int(),
		Sub: uint32(d.int()), Cause: Cause(d.byte()),
	}
}

// keyValues reads a list of at most limit keys.
func (d *decoder) keyValues(limit int) []*KeyValue {
	values := decodeList(d.count(min(limit, len(d.rest)/minKeyValueBytes)), d.keyValue)
	if values == nil {
		return nil
	}
	kvs := make([]*KeyValue, len(values))
	for i := range values {
		kvs[i] = &values[i]
	}
	return kvs
}

func (d *decoder) lease() Lease {
	lease := Lease{ID: d.int(), TTL: d.int(), Deadline: d.int()}
	d.flags(&lease.Private)
	return lease
}

func (d *decoder) settings() Settings {
	return Settings{
		Quota: d.int(), HistoryAge: time.Duration(d.int()), HistoryBytes: d.int(),
		Bridged: decodeList(d.count(maxBridged), func() string { return string(d.bytes()) }),
	}
}

// decodeList returns the results of n calls of next, or nil if n is 0.
func decodeList[T any](n int, next func() T) []T {
	if n == 0 {
		return nil
	}
	list := make([]T, n)
	for i := range list {
		list[i] = next()
	}
	return list
}
