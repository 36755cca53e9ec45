package loadfmt

import (
	"encoding/binary"
	"errors"
	"fmt"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// firstVersion is the version of payloads that contain only strings and hashes.
//
// The first byte of a payload is its version, which is a log format version. Each data type was
// introduced in some log format version (value.Type.Level), and a payload has the version of its
// newest type. An older program therefore rejects a payload with a type that it does not support.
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

	selectDB = 'd' // sets the database of the following records; Decode returns no Record for it
)

// Record is one operation of a payload. Its slices share memory with the payload; Value does
// not.
type Record struct {
	Op       Op
	DB       uint8
	Name     []byte
	ExpireAt int64 // unix milliseconds, 0 = never
	Value    value.Value
	Keep     [][]byte // for Flush
}

// ErrFormat is wrapped by the errors of Decode.
var ErrFormat = errors.New("malformed bulk payload")

// Payload is a payload being built. The zero value is empty and ready to use.
type Payload struct {
	encoded []byte
	db      uint8 // the database that is selected at the end of the payload
}

// Len returns the size in bytes.
func (p *Payload) Len() int { return len(p.encoded) }

// Bytes returns the encoded payload, which is valid until the next change.
func (p *Payload) Bytes() []byte { return p.encoded }

// Reset empties the payload and keeps its buffer.
func (p *Payload) Reset() { p.encoded, p.db = p.encoded[:0], 0 }

// begin starts a record. Before the first record it writes the version byte, which later records
// may raise.
func (p *Payload) begin(op Op) {
	if len(p.encoded) == 0 {
		p.encoded = append(p.encoded, firstVersion)
	}
	p.encoded = append(p.encoded, byte(op))
}

func (p *Payload) selectDB(db uint8) {
	if db != p.db {
		p.begin(selectDB)
		p.encoded, p.db = append(p.encoded, db), db
	}
}

// Flush adds a record that removes all keys, except the keys of database 0 that are listed in keep.
func (p *Payload) Flush(keep [][]byte) {
	p.begin(Flush)
	p.encoded = binary.AppendUvarint(p.encoded, uint64(len(keep)))
	for _, k := range keep {
		p.encoded = value.AppendBytes(p.encoded, k)
	}
}

// Key adds a key with its value, or with the first part of it.
func (p *Payload) Key(db uint8, name []byte, expireAt int64, v value.Value) {
	p.selectDB(db)
	p.begin(Key)
	p.encoded[0] = max(p.encoded[0], v.Type().Level)
	p.encoded = value.AppendBytes(append(p.encoded, byte(v.Kind())), name)
	p.encoded = value.Append(binary.AppendVarint(p.encoded, expireAt), v)
}

// More adds a further part of a key's value, which must have the type of the first part.
func (p *Payload) More(db uint8, name []byte, v value.Value) {
	p.selectDB(db)
	p.begin(More)
	p.encoded[0] = max(p.encoded[0], v.Type().Level)
	p.encoded = value.Append(value.AppendBytes(append(p.encoded, byte(v.Kind())), name), v)
}

// Decode decodes a payload from a log entry with the given log format version. It allocates memory
// only for data that is present, whatever lengths the payload claims. Its errors wrap ErrFormat.
func Decode(b []byte, level uint8) ([]Record, error) {
	d := value.Decoder{B: b}
	version := d.Byte()
	if d.Bad || version < firstVersion || version > level {
		// The error names the newest payload version that the entry may carry. Log format version 2
		// added no data type, so for such an entry that is still firstVersion.
		if level == 2 {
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
