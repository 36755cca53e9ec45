package keyspace

import (
	"encoding/binary"

	"pingd/kv/engine/dedup"
	"pingd/kv/engine/value"
)

// Records of a snapshot. Never renumber.
const (
	recordHead    = 'h' // log time, version counter
	recordDB      = 'd' // database of the keys that follow
	recordKey     = 'k' // kind, key, expiry, version, value
	recordToken   = 't' // token, end, reply
	recordScript  = 's' // text; from level 3 of the log on
	recordUsers   = 'u' // version, users with their rules; from level 3 of the log on
	recordLibrary = 'f' // name, text, functions with flags and description; from level 4 on
	recordSource  = 'r' // version, state of the copy of another server; from level 4 of the log on
	recordEnd     = 'e' // how many keys and tokens there were

	recordDelegatedLibrary = 'F' // as recordLibrary, for a library of applications; from level 6 on
)

func (ent *Entry) append(dst []byte) []byte {
	e := value.Encoder{B: dst}
	ent.encode(&e)
	return e.B
}

func (ent *Entry) encode(e *value.Encoder) {
	e.Byte(recordKey)
	val := ent.value()
	e.Byte(byte(val.Kind()))
	e.Bytes(ent.Name())
	e.Varint(ent.ExpireAt)
	e.Uvarint(ent.Version)
	val.Encode(e)
}

func appendHead(dst []byte, now int64, version uint64) []byte {
	dst = append(dst, recordHead)
	dst = binary.AppendVarint(dst, now)
	return binary.AppendUvarint(dst, version)
}

func appendToken(dst []byte, token dedup.Token, due int64, reply []byte) []byte {
	dst = append(dst, recordToken)
	dst = append(dst, token[:]...)
	dst = binary.AppendVarint(dst, due)
	return value.AppendBytes(dst, reply)
}
