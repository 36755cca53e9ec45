package engine

import (
	"bytes"
	"slices"
	"strconv"

	"pingd/kv/engine/keyspace"
)

// cmdScan is SCAN cursor [MATCH pattern] [COUNT n] [TYPE type]. The cursor is a position in
// the order of the keys' hashes, so it is valid on every node and after a restart, and a
// key that exists during the whole scan is returned exactly once.
func cmdScan(c *Call) {
	pos, ok := c.ArgCursor(1)
	if !ok {
		return
	}
	o, ok := c.parseScan(2, true)
	if !ok {
		return
	}
	keys, next := c.Store.Scan(c.DB, c.Scratch[:0], pos, o.Count)
	c.charge(2 * len(keys))
	c.Scratch = slices.DeleteFunc(keys, func(ent *keyspace.Entry) bool { return ent.Expired(c.Now) || !o.wants(c, ent) || c.hides(ent, o.Match) })
	c.Array(2)
	c.BulkString(strconv.FormatUint(next, 10))
	bulkKeys(c, c.Scratch)
}

// hides reports whether a key is one of pingd's own, which are listed only for a pattern that
// begins as they do, and only to clients that may see them.
func (c *Call) hides(ent *keyspace.Entry, pattern []byte) bool {
	return c.conceals(ent.Name()) || c.hidesOwn() && !bytes.HasPrefix(pattern, []byte("/")) && keyspace.IsOwn(ent.Name())
}

func bulkKeys(c *Call, keys []*keyspace.Entry) {
	c.Array(len(keys))
	for _, ent := range keys {
		c.Bulk(ent.Name())
	}
	clear(keys)
}

// each calls fn for every key of the current database that has not expired.
func each(c *Call, fn func(*keyspace.Entry) bool) {
	c.Store.Each(c.DB, func(ent *keyspace.Entry) bool {
		c.charge(2)
		return ent.Expired(c.Now) || fn(ent)
	})
}

// keysWork is how many names KEYS looks at in the time that afford counts for one element.
const keysWork = 8

func cmdKeys(c *Call) {
	o := scanOptions{Match: c.Args[1]}
	if string(o.Match) == "*" {
		o.Match = nil
	}
	c.work += c.Store.Size(c.DB) / keysWork
	keys := c.Scratch[:0]
	each(c, func(ent *keyspace.Entry) bool {
		if o.wants(c, ent) && !c.hides(ent, o.Match) {
			keys = append(keys, ent)
		}
		return true
	})
	c.Scratch = keys
	bulkKeys(c, keys)
}

// cmdRandomKey tries random keys until one has not expired, and after many tries takes the
// first such key.
func cmdRandomKey(c *Call) {
	var found *keyspace.Entry
	for tries := 0; c.Store.Size(c.DB) > 0 && found == nil && tries < 100; tries++ {
		if ent, ok := c.Store.Random(c.DB, c.Random); ok && !ent.Expired(c.Now) && !c.hides(ent, nil) {
			found = ent
		}
	}
	if found == nil {
		each(c, func(ent *keyspace.Entry) bool {
			if !c.hides(ent, nil) {
				found = ent
			}
			return found == nil
		})
	}
	if found == nil {
		c.Null()
		return
	}
	c.Bulk(found.Name())
}
