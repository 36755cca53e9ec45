package backup

import (
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/rdb"
)

// partSize is the approximate size in bytes at which a value is split and a payload, which is one
// command's batch of keys to load, is sent. Larger log entries are no faster, and they delay the
// entries after them.
const partSize = 1 << 20

// part is a value, or a part of one that is too large for one payload.
type part struct {
	db       uint8
	name     []byte
	expireAt int64
	val      value.Value
	first    bool // the first part of the key
}

// splitValue passes a value to emit, split into parts if it is large.
func splitValue(db uint8, name []byte, expireAt int64, v value.Value, emit func(part) error) error {
	p := part{db: db, name: name, expireAt: expireAt, first: true}
	return value.Split(v, partSize, func(piece value.Value) error {
		p.val = piece
		err := emit(p)
		p.first = false
		return err
	})
}

// partBuilder is an rdb.Visitor that builds parts from the elements in an RDB file.
type partBuilder struct {
	emit func(part) error
	// skip receives each key that the store does not support. If it returns an error, reading
	// stops.
	skip func(rdb.Key) error

	current part        // the current key, with the elements since the last part
	kind    *value.Type // nil: the key is skipped
}

func (b *partBuilder) Key(k rdb.Key) error {
	b.kind = value.TypeOfRDB(k.Kind)
	if b.kind == nil || k.DB >= keyspace.Databases {
		b.kind = nil
		return b.skip(k)
	}
	b.current = part{db: uint8(k.DB), name: append(b.current.name[:0], k.Name...), expireAt: k.ExpireAt, first: true, val: b.kind.New()}
	return nil
}

func (b *partBuilder) Part(x, y []byte) error {
	if b.kind == nil {
		return nil
	}
	if b.kind.RDB == rdb.String { // x is the whole string, of any size
		return splitValue(b.current.db, b.current.name, b.current.expireAt, value.NewString(x), b.emit)
	}
	b.current.val.AddElement(x, y)
	if b.current.val.Size() >= partSize {
		return b.send()
	}
	return nil
}

func (b *partBuilder) End() error {
	if b.kind == nil || b.kind.RDB == rdb.String || b.current.val.Elements() == 0 {
		return nil
	}
	return b.send()
}

// send emits the collected elements.
func (b *partBuilder) send() error {
	err := b.emit(b.current)
	b.current.first, b.current.val = false, b.kind.New()
	return err
}
