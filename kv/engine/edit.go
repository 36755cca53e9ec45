package engine

import (
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// noEvent is the event argument of edit for a change that causes no keyspace event, or whose
// events the command records itself.
const noEvent = ""

// lookup returns the entry of key and its value for reading. Both are nil if the key is absent. If
// the key holds another type, lookup replies with an error and ok is false. V is a pointer to a
// value type, such as *value.Hash.
func lookup[V value.Value](c *Call, key []byte) (ent *keyspace.Entry, v V, ok bool) {
	ent = c.Get(key)
	if ent == nil {
		return nil, v, true
	}
	if v, ok = ent.Val.(V); !ok {
		c.Fail(msgWrongType)
		return nil, v, false
	}
	return ent, v, true
}

// view is like lookup for commands that need only the value.
func view[V value.Value](c *Call, key []byte) (v V, ok bool) {
	_, v, ok = lookup[V](c, key)
	return v, ok
}

// edit calls change with the value of key, unless the key is absent. Every command that modifies a
// container in place does so through edit or editOrCreate. They take care of expiry, of snapshots
// that still read the value, of the key's version, the memory in use and the keyspace event, and
// they remove a key whose value has become empty.
//
// change reports whether it changed the value; if not, the key stays as it was. change may reply.
// If the key holds another type, edit replies with an error and returns false.
func edit[V value.Value](c *Call, key []byte, event string, change func(V) bool) (ok bool) {
	ent, _, ok := lookup[V](c, key)
	if ent != nil {
		editEntry(c, ent, key, event, change)
	}
	return ok
}

// editOrCreate is like edit, but passes an empty value to change if the key is absent. It creates
// the key if change adds elements.
func editOrCreate[V value.Value](c *Call, key []byte, event string, change func(V) bool) (ok bool) {
	ent, v, ok := lookup[V](c, key)
	switch {
	case !ok:
		return false
	case ent != nil:
		editEntry(c, ent, key, event, change)
		return true
	}
	v = v.Type().New().(V)
	if change(v) && v.Elements() > 0 {
		c.Create(key, v)
		c.Notify(classOf(v), event, key)
	}
	return true
}

// editEntry is like edit for an entry that exists and holds a value of type V.
func editEntry[V value.Value](c *Call, ent *keyspace.Entry, key []byte, event string, change func(V) bool) {
	c.guardChange(ent)
	// Store.Edit preserves the old value for open snapshots. before is the size of the value, which
	// Store.Edited needs to account for the change.
	val, before := c.Store.Edit(c.DB, ent)
	v := val.(V)
	if !change(v) {
		return
	}
	c.Store.Edited(c.DB, ent, before)
	if event != noEvent {
		c.Notify(classOf(v), event, key)
	}
	if v.Elements() == 0 {
		c.Remove(ent)
		c.Notify(ClassGeneric, "del", key)
	}
}

// putString sets the value of a string key, keeps its expiry time, and returns its entry. ent is
// the key's current entry, or nil if the key is absent.
func putString(c *Call, ent *keyspace.Entry, key []byte, val value.Value, event string) *keyspace.Entry {
	if ent == nil {
		ent = c.Create(key, val)
	} else {
		c.Touch(ent)
		c.Replace(ent, val)
	}
	c.Notify(ClassString, event, key)
	return ent
}

// byteRange is the range [from, to) of the bytes of a string.
type byteRange struct{ from, to int }

// editString calls change with the bytes of a string key, and returns the new length. ent is the
// key's current entry, or nil to create the key. change may write only to the given ranges. The
// string is first padded with zeros so that it covers them.
func editString(c *Call, ent *keyspace.Entry, key []byte, event string, change func(b []byte), ranges ...byteRange) int {
	size := 0
	for _, r := range ranges {
		size = max(size, r.to)
	}
	if size > value.Len(valueOf(ent)) {
		c.require(0, size) // the string may have to move
	}
	if ent == nil {
		ent = c.Create(key, &value.Text{Grown: true})
	}
	c.Touch(ent)
	if n, ok := ent.Val.(*value.Number); ok {
		c.Replace(ent, &value.Text{B: value.Bytes(n, nil)})
	}
	v := c.Store.OwnText(ent)
	for _, r := range ranges {
		c.Store.WillOverwrite(c.DB, ent, r.from, r.to)
	}
	v.Grown = true
	if more := size - len(v.B); more > 0 {
		c.work += kilobytes(more)
		v.B = append(v.B, make([]byte, more)...)
		c.Store.Extended(c.DB, more)
	}
	change(v.B)
	c.Notify(ClassString, event, key)
	return len(v.B)
}

// classOf returns the class of the events that belong to the value's type.
func classOf(v value.Value) EventClass {
	switch v.Type().Name {
	case "list":
		return ClassList
	case "set":
		return ClassSet
	case "hash":
		return ClassHash
	case "zset":
		return ClassZSet
	case "stream":
		return ClassStream
	}
	return ClassString
}
