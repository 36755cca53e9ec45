package engine

import (
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/loadfmt"
	"pingd/kv/engine/value"
)

// cmdLoad implements PINGD.LOAD payload, with which imports and restores write many keys at once.
// It sets the keys that package loadfmt has encoded, or none if the payload is malformed. A large
// value is split: its first record sets the key, and records of the kind loadfmt.More add to it.
// The reply has three numbers: the keys that were set, the keys that were skipped because they have
// expired, and the parts of large values whose key does not exist.
func cmdLoad(c *Call) {
	records, err := loadfmt.Decode(c.Args[1], c.Level)
	if err != nil {
		c.Fail("ERR PINGD.LOAD: " + err.Error())
		return
	}
	c.charge(len(c.Args[1]) / 2) // an element may be as short as a few bytes
	set, expired, orphans := 0, 0, 0
	for i := range records {
		r := &records[i]
		c.DB = r.DB
		switch {
		case r.Op == loadfmt.Flush:
			flushExcept(c, r.Keep)
		case r.Op == loadfmt.More && c.Get(r.Name) == nil:
			orphans++
		case r.Op == loadfmt.More:
			if !appendLoadedPart(c, r) {
				return
			}
			c.Notify(ClassGeneric, "restore", r.Name)
		case r.ExpireAt != 0 && c.hasPassed(r.ExpireAt):
			expired++
		default:
			loadKey(c, r)
			set++
		}
	}
	c.Array(3)
	c.Int(int64(set))
	c.Int(int64(expired))
	c.Int(int64(orphans))
}

// loadKey sets a key, replacing any value.
func loadKey(c *Call, r *loadfmt.Record) {
	c.SetExpire(c.SetKey(r.Name, r.Value, false /* keepTTL */), r.ExpireAt)
	c.Notify(ClassGeneric, "restore", r.Name)
}

// appendLoadedPart adds the next part to the value of an existing key. If the types differ, it
// replies with an error and returns false.
func appendLoadedPart(c *Call, r *loadfmt.Record) bool {
	ent := c.Get(r.Name)
	if ent.Val.Type().Name != r.Value.Type().Name {
		c.Fail(msgWrongType)
		return false
	}
	v, before := c.Store.Edit(c.DB, ent)
	merged, _ := value.Merge(v, r.Value)
	if merged != v { // the value has changed its representation
		c.Touch(ent)
		c.Replace(ent, merged)
	} else {
		c.Store.Edited(c.DB, ent, before)
	}
	return true
}

// flushExcept empties all databases, except for the keys of database 0 that are listed in keep.
// These are the registrations of running processes.
func flushExcept(c *Call, keep [][]byte) {
	c.DB = 0
	var kept []*keyspace.Entry
	for _, key := range keep {
		if ent := c.Get(key); ent != nil {
			kept = append(kept, ent)
		}
	}
	for db := range uint8(Databases) {
		c.Store.Flush(db)
	}
	c.Notify(ClassGeneric, "flushall", nil)
	for _, ent := range kept {
		if c.Get(ent.Name()) == nil { // keep may list a key twice
			c.Store.Move(ent, 0, ent.Name())
		}
	}
}

// cmdSizes implements PINGD.SIZES, which replies with the number of keys in each database.
func cmdSizes(c *Call) {
	c.Array(Databases)
	for db := range uint8(Databases) {
		c.Int(int64(c.Store.Size(db)))
	}
}
