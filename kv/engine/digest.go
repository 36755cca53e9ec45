package engine

import (
	"crypto/sha1"
	"encoding/binary"
	"encoding/hex"
	"math"
	"strconv"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/rdb"
)

// Digest is a checksum of keys that ignores the order of unordered data. It equals the reply of
// Redis's DEBUG DIGEST for the same data. The zero value is the digest of no data.
type Digest [sha1.Size]byte

// String returns the digest as Redis shows it.
func (d Digest) String() string { return hex.EncodeToString(d[:]) }

// xor adds data whose order does not matter.
func (d *Digest) xor(b []byte) {
	for i, x := range sha1.Sum(b) {
		d[i] ^= x
	}
}

// mix adds data whose order matters.
func (d *Digest) mix(b []byte) {
	d.xor(b)
	*d = sha1.Sum(d[:])
}

func (d *Digest) mixNumber(n uint32) { d.mix(binary.BigEndian.AppendUint32(nil, n)) }

// digestTypes are the numbers that Redis gives its types.
var digestTypes = map[string]uint32{"string": 0, "list": 1, "set": 2, "zset": 3, "hash": 4, "stream": 6}

// add adds a value. expires says whether its key has an expiry time.
func (d *Digest) add(v value.Value, expires bool) {
	d.mixNumber(digestTypes[v.Type().Name])
	// a is the element itself: a string, a member or a field name. Only streams need b.
	v.EachElement(func(a, b []byte) bool {
		switch v := v.(type) {
		case *value.Set:
			d.xor(a)
		case *value.SortedSet:
			score, _ := v.Score(a)
			d.xorPair(a, digestScore(score))
		case *value.Hash:
			val, _ := v.Get(a)
			d.xorPair(a, val)
		case *value.Stream:
			d.mixStreamEntry(a, b)
		default:
			d.mix(a)
		}
		return true
	})
	if expires {
		d.xor([]byte("!!expire!!"))
	}
}

// xorPair adds an ordered pair, such as a field and its value, to an unordered collection.
func (d *Digest) xorPair(a, b []byte) {
	var pair Digest
	pair.mix(a)
	pair.mix(b)
	d.xor(pair[:])
}

// digestScore formats a score as Redis does for its digest.
func digestScore(score float64) []byte {
	switch {
	case math.IsInf(score, 1):
		return []byte("inf")
	case math.IsInf(score, -1):
		return []byte("-inf")
	}
	return strconv.AppendFloat(nil, score, 'g', 17, 64)
}

// mixStreamEntry adds an element of a stream, in the format of package rdb, if the element is an
// entry. For an entry, a is a tag byte followed by the two halves of the ID, 8 bytes each, and b
// holds the names and values of the fields.
func (d *Digest) mixStreamEntry(a, b []byte) {
	if a[0] != rdb.StreamEntry {
		return
	}
	id := strconv.AppendUint(nil, binary.BigEndian.Uint64(a[1:]), 10)
	d.mix(strconv.AppendUint(append(id, '.'), binary.BigEndian.Uint64(a[9:]), 10))
	for fields := (value.Decoder{B: b}); fields.More() && !fields.Bad; {
		d.mix(fields.Bytes())
	}
}

// DatasetDigest accumulates the Digest of a complete dataset.
type DatasetDigest struct {
	Digest
	db      uint8 // the database of the latest key
	hasKeys bool
}

// Add adds a key. Keys must arrive in the order of their databases. Add skips system keys and keys
// that have expired at now (unix ms).
func (d *DatasetDigest) Add(k keyspace.Stored, now int64) {
	if keyspace.IsSystemKey(k.Name) || (k.ExpireAt != 0 && k.ExpireAt <= now) {
		return
	}
	if !d.hasKeys || k.DB != d.db {
		d.mixNumber(uint32(k.DB))
		d.db, d.hasKeys = k.DB, true
	}
	var key Digest
	key.mix(k.Name)
	key.add(k.Value, k.ExpireAt != 0)
	d.xor(key[:])
}

// DigestOfDump returns the Digest of a value from the reply of DUMP.
func DigestOfDump(dump []byte, expires bool) (d Digest, err error) {
	r := dumpLoader{call: &Call{Level: math.MaxUint8}} // the highest log format version accepts every type
	if err := rdb.ReadDump(dump, &r); err != nil {
		return d, err
	}
	d.add(r.val, expires)
	return d, nil
}
