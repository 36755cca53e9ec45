package engine

import (
	"bytes"
	"slices"
	"strconv"

	"pingd/kv/engine/keyspace"
)

// cmdScan implements SCAN cursor [MATCH pattern] [COUNT n] [TYPE type]. The cursor is a position in
// the order of the keys' hashes, so it is valid on every node and after a restart. A key that
// exists during the entire scan is returned exactly once.
func cmdScan(c *Call) {
	pos, ok := c.ArgCursor(1)
	if !ok {
		return
	}
	o, ok := c.parseScan(2 /* first option */, true /* withType */)
	if !ok {
		return
	}
	keys, next := c.Store.Scan(c.DB, c.Scratch[:0], pos, o.Count)
	c.charge(2 * len(keys)) // steps, which count against the budget of a script or transaction
	c.Scratch = slices.DeleteFunc(keys, func(ent *keyspace.Entry) bool {
		return ent.Expired(c.Now) || !o.selects(c, ent) || c.omitsKey(ent, o.Match)
	})
	c.Array(2)
	c.BulkString(strconv.FormatUint(next, 10))
	replyKeys(c, c.Scratch)
}

// omitsKey reports whether SCAN, KEYS and RANDOMKEY leave out a key. System keys are listed only
// for a pattern that begins with a slash, and only to clients that may see them.
func (c *Call) omitsKey(ent *keyspace.Entry, pattern []byte) bool {
	if c.conceals(ent.Name()) {
		return true
	}
	return c.hidesSystemKeys() && !bytes.HasPrefix(pattern, []byte("/")) && keyspace.IsSystemKey(ent.Name())
}

// replyKeys replies with the names of keys. It then clears the slice, which is reused and must not
// keep entries alive.
func replyKeys(c *Call, keys []*keyspace.Entry) {
	c.Array(len(keys))
	for _, ent := range keys {
		c.Bulk(ent.Name())
	}
	clear(keys)
}

// eachLiveKey calls fn for every key of the current database that has not expired, until fn returns
// false.
func eachLiveKey(c *Call, fn func(*keyspace.Entry) bool) {
	c.Store.Each(c.DB, func(ent *keyspace.Entry) bool {
		c.charge(2)
		return ent.Expired(c.Now) || fn(ent)
	})
}

// keysPerWork is the number of keys that KEYS examines per unit of Call.work.
const keysPerWork = 8

func cmdKeys(c *Call) {
	o := scanOptions{Match: c.Args[1]}
	if string(o.Match) == "*" {
		o.Match = nil
	}
	c.work += c.Store.Size(c.DB) / keysPerWork
	keys := c.Scratch[:0]
	eachLiveKey(c, func(ent *keyspace.Entry) bool {
		if o.selects(c, ent) && !c.omitsKey(ent, o.Match) {
			keys = append(keys, ent)
		}
		return true
	})
	c.Scratch = keys
	replyKeys(c, keys)
}

// cmdRandomKey implements RANDOMKEY. It picks random keys until it finds one that is neither
// expired nor hidden. After 100 tries it takes the first such key in table order.
func cmdRandomKey(c *Call) {
	var found *keyspace.Entry
	for tries := 0; c.Store.Size(c.DB) > 0 && found == nil && tries < 100; tries++ {
		if ent, ok := c.Store.Random(c.DB, c.Random); ok && !ent.Expired(c.Now) && !c.omitsKey(ent, nil) {
			found = ent
		}
	}
	if found == nil {
		eachLiveKey(c, func(ent *keyspace.Entry) bool {
			if !c.omitsKey(ent, nil) {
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
