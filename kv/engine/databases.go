package engine

import (
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// databaseCommands act on complete databases. The table also lists the internal commands that
// belong to no other group.
var databaseCommands = commandFuncs{
	"dbsize":        cmdDBSize,
	"flushall":      cmdFlushAll,
	"flushdb":       cmdFlushDB,
	"pingd.full":    cmdFull,
	"pingd.load":    cmdLoad,
	"pingd.sizes":   cmdSizes,
	"pingd.removed": cmdRemoved,
	"pingd.version": cmdVersion,
	"select":        cmdSelect,
	"swapdb":        cmdSwapDB,
}

func cmdDBSize(c *Call) {
	n := c.Store.Size(c.DB)
	if c.hidesSystemKeys() {
		n -= c.Store.SystemKeys(c.DB)
	}
	c.Int(int64(n))
}

// hidesSystemKeys reports whether commands that list, count or flush keys leave out the system
// keys. Entries before flushLevel did not, and must be replayed unchanged. A store with an etcd
// keyspace has no such entries to replay.
func (c *Call) hidesSystemKeys() bool {
	return !c.Writes || c.Level >= flushLevel || c.Store.Etcd != nil
}

// flushLevel is the first log format version in which a flush keeps the system keys.
const flushLevel = 3

// flush empties a database on behalf of a client.
func (c *Call) flush(db uint8) {
	c.chargeDatabase(db)
	if c.hidesSystemKeys() {
		c.Store.FlushUserKeys(db)
	} else {
		c.Store.Flush(db)
	}
}

// chargeDatabase charges for flushing or swapping a database. That moves the system keys and the
// bridged keys, and records the removal of up to a few thousand other keys for WATCH.
func (c *Call) chargeDatabase(db uint8) {
	c.charge(4*elementSteps*c.Store.SystemKeys(db) + 4*min(c.Store.Size(db), keyspace.RemovalSlots))
	if db == 0 && c.Store.Etcd != nil {
		c.charge(4 * elementSteps * c.Store.Etcd.CountBridgedKeys())
	}
}

// cmdSelect implements SELECT within a transaction. It only validates its argument, because each
// command already carries its database.
func cmdSelect(c *Call) {
	if _, ok := argDB(c, 1); ok {
		c.OK()
	}
}

func cmdSwapDB(c *Call) {
	a, ok := value.ParseInt(c.Args[1])
	if !ok {
		c.Fail("ERR invalid first DB index")
		return
	}
	b, ok := value.ParseInt(c.Args[2])
	if !ok {
		c.Fail("ERR invalid second DB index")
		return
	}
	if a < 0 || a >= Databases || b < 0 || b >= Databases {
		c.Fail(msgDBIndex)
		return
	}
	if c.Store.SwapScans(uint8(a), uint8(b)) {
		c.require(2*(c.Store.Size(uint8(a))+c.Store.Size(uint8(b))), 0)
	}
	c.chargeDatabase(uint8(a))
	c.chargeDatabase(uint8(b))
	if c.hidesSystemKeys() {
		c.Store.SwapUserKeys(uint8(a), uint8(b))
	} else {
		c.Store.Swap(uint8(a), uint8(b))
	}
	// Any key of either database may have changed, so clients must drop their caches.
	for _, db := range []int64{a, b} {
		c.NotifyIn(uint8(db), ClassGeneric, "flushdb", nil)
	}
	c.OK()
}

// checkFlushMode validates the option [ASYNC|SYNC], which makes no difference here.
func checkFlushMode(c *Call) bool {
	if len(c.Args) > 2 || (len(c.Args) == 2 && !isWord(c.Args[1], "ASYNC") && !isWord(c.Args[1], "SYNC")) {
		c.Fail(msgSyntax)
		return false
	}
	return true
}

func cmdFlushDB(c *Call) {
	if checkFlushMode(c) {
		c.flush(c.DB)
		c.Notify(ClassGeneric, "flushdb", nil)
		c.OK()
	}
}

func cmdFlushAll(c *Call) {
	if checkFlushMode(c) {
		for db := range uint8(Databases) {
			c.flush(db)
		}
		c.Notify(ClassGeneric, "flushall", nil)
		c.OK()
	}
}
