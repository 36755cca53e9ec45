package loadfmt

import (
	"encoding/binary"
	"errors"
	"fmt"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// firstVersion is the version of payloads that contain only strings and hashes. The version is the
// first byte of a payload. It is the highest value.Type.Level among the values, so that an older
// program rejects types that it does not support.
const firstVersion = 1

// Level returns the lowest log format version (see spec.Level) that can carry the payload.
func Level(payload []byte) uint8 {
	if len(payload) == 0 {
		return firstVersion
	}
	return max(payload[0], firstVersion)
}

// Op is the operation of a Record. Its values are stored in the log: never change them.
type Op byte

// The operations.
const (
	Flush Op = 'f' // remove all keys of all databases, except Keep in database 0
	Key   Op = 'k' // set the key's value and expiry, and replace any previous value
	More  Op = 'm' // add Value to the key's value: bytes to a string, elements to other types

	selectDB = 'd'
)

// Record is one operation of a payload. Its slices share memory with the payload; Value does
// not.
type Record struct {
	Op       Op
	DB       uint8
	Name     []byte
	ExpireAt int64 // unix milliseconds, 0 = never
	Value    value.Value
	Keep     [][]byte
}

// ErrFormat is wrapped by the errors of Decode.
var ErrFormat = errors.New("malformed bulk payload")

// Payload is a payload being built. The zero value is empty and ready to use.
type Payload struct {
	b  []byte
	db uint8
}

// Len returns the size in bytes.
func (p *Payload) Len() int { return len(p.b) }

// Bytes returns the encoded payload, which is valid until the next change.
func (p *Payload) Bytes() []byte { return p.b }

// Reset empties the payload and keeps its buffer.
func (p *Payload) Reset() { p.b, p.db = p.b[:0], 0 }

func (p *Payload) begin(op Op) {
	if len(p.b) == 0 {
		p.b = append(p.b, firstVersion)
	}
	p.b = append(p.b, byte(op))
}

func (p *Payload) selectDB(db uint8) {
	if db != p.db {
		p.begin(selectDB)
		p.b, p.db = append(p.b, db), db
	}
}

// Flush adds a record that removes all keys, except the keys of database 0 that are listed in keep.
func (p *Payload) Flush(keep [][]byte) {
	p.begin(Flush)
	p.b = binary.AppendUvarint(p.b, uint64(len(keep)))
	for _, k := range keep {
		p.b = value.AppendBytes(p.b, k)
	}
}

// Key adds a key with its value, or with the first part of it.
func (p *Payload) Key(db uint8, name []byte, expireAt int64, v value.Value) {
	p.selectDB(db)
	p.begin(Key)
	p.b[0] = max(p.b[0], v.Type().Level)
	p.b = value.AppendBytes(append(p.b, byte(v.Kind())), name)
	p.b = value.Append(binary.AppendVarint(p.b, expireAt), v)
}

// More adds a further part of a key's value, which must have the type of the first part.
func (p *Payload) More(db uint8, name []byte, v value.Value) {
	p.selectDB(db)
	p.begin(More)
	p.b[0] = max(p.b[0], v.Type().Level)
	p.b = value.Append(value.AppendBytes(append(p.b, byte(v.Kind())), name), v)
}

// Decode decodes a payload from a log entry with the given log format version. It allocates memory
// only for data that is present, whatever lengths the payload claims. Its errors wrap ErrFormat.
func Decode(b []byte, level uint8) ([]Record, error) {
	d := value.Decoder{B: b}
	version := d.Byte()
	if d.Bad || version < firstVersion || version > level {
		if level == 2 { // Version 2 added no type, so a release with that version supports only firstVersion.
			level = firstVersion
		}
		return nil, fmt.Errorf("%w: version %d, known is %d", ErrFormat, version, level)
	}
	var list []Record
	db := uint8(0)
	for len(d.B) > 0 && !d.Bad {
		at := len(b) - len(d.B)
		r := Record{Op: Op(d.Byte()), DB: db}
		switch r.Op {
		case selectDB:
			db = d.Byte()
			if db >= keyspace.Databases {
				d.Fail()
			}
		case Flush:
			r.Keep = decodeKeptKeys(&d)
			list = append(list, r)
		case Key, More:
			kind := value.Kind(d.Byte())
			if t := kind.Type(); t == nil || t.Level > version {
				d.Fail()
				break
			}
			r.Name = d.Bytes()
			if r.Op == Key {
				r.ExpireAt = d.Varint()
			}
			r.Value = d.Value(kind)
			list = append(list, r)
		default:
			d.Fail()
		}
		if d.Bad || r.ExpireAt < 0 {
			return nil, fmt.Errorf("%w: record at byte %d", ErrFormat, at)
		}
	}
	return list, nil
}

// decodeKeptKeys reads the keys of a Flush record.
func decodeKeptKeys(d *value.Decoder) [][]byte {
	var keys [][]byte
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		keys = append(keys, d.Bytes())
	}
	return keys
}
