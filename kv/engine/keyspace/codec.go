package keyspace

import (
	"encoding/binary"

	"pingd/kv/engine/dedup"
	"pingd/kv/engine/value"
)

// These tags identify the records of a snapshot, and must never change. Each comment lists the
// fields of the record and the log format version that introduced it.
const (
	recordHeader  = 'h' // log time, version counter
	recordDB      = 'd' // database of the keys that follow
	recordKey     = 'k' // kind, key, expiry, version, value
	recordToken   = 't' // token, expiry, reply
	recordScript  = 's' // source; since version 3
	recordUsers   = 'u' // version, users with their rules; since version 3
	recordLibrary = 'f' // name, source, functions with flags and description; since version 4
	recordSource  = 'r' // version, state of the copy of a Redis server; since version 4
	recordEnd     = 'e' // number of keys, number of tokens

	recordDelegatedLibrary = 'F' // like recordLibrary, but owned by applications; since version 6
	recordEtcd             = 'E' // term, revision, number of keys, number of leases; since version 6
	recordEtcdData         = 'm' // a record of package mvcc, after recordEtcd; since version 6
)

// append appends the snapshot record of the entry.
func (ent *Entry) append(dst []byte) []byte {
	e := value.Encoder{B: dst}
	ent.encode(&e)
	return e.B
}

// encode writes the snapshot record of the entry.
func (ent *Entry) encode(e *value.Encoder) {
	e.Byte(recordKey)
	val := ent.value()
	e.Byte(byte(val.Kind()))
	e.Bytes(ent.Name())
	e.Varint(ent.ExpireAt)
	e.Uvarint(ent.Version)
	val.Encode(e)
}

// appendHeader appends the first record of a snapshot.
func appendHeader(dst []byte, now int64, version uint64) []byte {
	dst = append(dst, recordHeader)
	dst = binary.AppendVarint(dst, now)
	return binary.AppendUvarint(dst, version)
}

// appendToken appends the snapshot record of a token that expires at due.
func appendToken(dst []byte, token dedup.Token, due int64, reply []byte) []byte {
	dst = append(dst, recordToken)
	dst = append(dst, token[:]...)
	dst = binary.AppendVarint(dst, due)
	return value.AppendBytes(dst, reply)
}
