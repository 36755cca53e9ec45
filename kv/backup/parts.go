package backup

import (
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/rdb"
)

// partSize is the approximate size in bytes from which a value is split and a payload is
// sent: larger log entries are not faster, and delay those after them.
const partSize = 1 << 20

// part is a value, or a part of one that is too large for one payload.
type part struct {
	db       uint8
	name     []byte
	expireAt int64
	val      value.Value
	first    bool // the first part of the key
}

// parts passes a value to emit, split into parts if it is large.
func parts(db uint8, name []byte, expireAt int64, v value.Value, emit func(part) error) error {
	p := part{db: db, name: name, expireAt: expireAt, first: true}
	return value.Split(v, partSize, func(piece value.Value) error {
		p.val = piece
		err := emit(p)
		p.first = false
		return err
	})
}

// builder is an rdb.Visitor that builds parts from the elements in an RDB file.
type builder struct {
	emit func(part) error
	// skip receives each key that the store does not support. Its error ends reading.
	skip func(rdb.Key) error

	cur  part        // the current key, with the elements since the last part
	kind *value.Type // nil: the key is skipped
}

func (b *builder) Key(k rdb.Key) error {
	b.kind = value.TypeOfRDB(k.Kind)
	if b.kind == nil || k.DB >= keyspace.Databases {
		b.kind = nil
		return b.skip(k)
	}
	b.cur = part{db: uint8(k.DB), name: append(b.cur.name[:0], k.Name...), expireAt: k.ExpireAt, first: true, val: b.kind.New()}
	return nil
}

func (b *builder) Part(x, y []byte) error {
	if b.kind == nil {
		return nil
	}
	if b.kind.RDB == rdb.String { // x is the whole string, of any size
		return parts(b.cur.db, b.cur.name, b.cur.expireAt, value.NewString(x), b.emit)
	}
	b.cur.val.AddElement(x, y)
	if b.cur.val.Size() >= partSize {
		return b.send()
	}
	return nil
}

func (b *builder) End() error {
	if b.kind == nil || b.kind.RDB == rdb.String || b.cur.val.Elements() == 0 {
		return nil
	}
	return b.send()
}

// send emits the collected elements.
func (b *builder) send() error {
	err := b.emit(b.cur)
	b.cur.first, b.cur.val = false, b.kind.New()
	return err
}
