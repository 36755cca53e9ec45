package engine

import (
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/resp"
)

var keyCommands = commandFuncs{
	"sort":            func(c *Call) { cmdSort(c, false /* readOnly */) },
	"sort_ro":         func(c *Call) { cmdSort(c, true /* readOnly */) },
	"copy":            cmdCopy,
	"del":             cmdDel,
	"dump":            cmdDump,
	"exists":          cmdExists,
	"expire":          cmdExpire,
	"expireat":        cmdExpireAt,
	"expiretime":      cmdExpireTime,
	"keys":            cmdKeys,
	"memory":          cmdUnknownSubcommand,
	"memory|usage":    cmdMemoryUsage,
	"move":            cmdMove,
	"object":          cmdUnknownSubcommand,
	"object|encoding": cmdObjectEncoding,
	"object|freq":     cmdObjectFreq,
	"object|help":     cmdObjectHelp,
	"object|idletime": cmdObjectIdleTime,
	"object|refcount": cmdObjectRefCount,
	"persist":         cmdPersist,
	"pexpire":         cmdPExpire,
	"pexpireat":       cmdPExpireAt,
	"pexpiretime":     cmdPExpireTime,
	"pttl":            cmdPTTL,
	"randomkey":       cmdRandomKey,
	"rename":          cmdRename,
	"renamenx":        cmdRenameNX,
	"restore":         cmdRestore,
	"scan":            cmdScan,
	"touch":           cmdExists,
	"ttl":             cmdTTL,
	"type":            cmdType,
	"unlink":          cmdDel,
}

// cmdDel implements DEL and UNLINK. They are the same here, because the garbage collector frees the
// memory in the background.
func cmdDel(c *Call) {
	n := 0
	for _, key := range c.Args[1:] {
		if ent := c.Get(key); ent != nil {
			c.Remove(ent)
			c.Notify(ClassGeneric, "del", key)
			n++
		}
	}
	c.Int(int64(n))
}

// cmdExists implements EXISTS and TOUCH. A key that is named twice counts twice.
func cmdExists(c *Call) {
	n := 0
	for _, key := range c.Args[1:] {
		if c.Get(key) != nil {
			n++
		}
	}
	c.Int(int64(n))
}

func cmdType(c *Call) {
	if ent := c.Get(c.Args[1]); ent != nil {
		c.Status(ent.Val.Type().Name)
	} else {
		c.Status("none")
	}
}

func cmdRename(c *Call) {
	if rename(c, false /* nx */) {
		c.OK()
	}
}

func cmdRenameNX(c *Call) {
	if rename(c, true /* nx */) {
		c.Int(1)
	}
}

// rename moves the value and the expiry time to the new key. If nx is set, that key must not exist.
// If rename returns false, it has already replied.
func rename(c *Call, nx bool) bool {
	from, to := c.Args[1], c.Args[2]
	ent := c.Get(from)
	if ent == nil {
		c.Fail(msgNoKey)
		return false
	}
	if string(from) == string(to) {
		if nx {
			c.Int(0)
		}
		return !nx
	}
	if old := c.Get(to); old != nil {
		if nx {
			c.Int(0)
			return false
		}
		c.Remove(old)
	}
	c.Remove(ent)
	c.noteCreated(c.DB, to)
	c.Store.Move(ent, c.DB, to)
	c.Notify(ClassGeneric, "rename_from", from)
	c.Notify(ClassGeneric, "rename_to", to)
	return true
}

// argDB parses argument i as a database number.
func argDB(c *Call, i int) (uint8, bool) {
	n, ok := value.ParseInt(c.Args[i])
	if !ok {
		c.Fail(msgNotInteger)
		return 0, false
	}
	if n < 0 || n >= Databases {
		c.Fail(msgDBIndex)
		return 0, false
	}
	return uint8(n), true
}

// cmdCopy implements COPY source destination [DB n] [REPLACE].
func cmdCopy(c *Call) {
	from, to := c.Args[1], c.Args[2]
	db, replace := c.DB, false
	for i := 3; i < len(c.Args); i++ {
		switch {
		case isWord(c.Args[i], "REPLACE"):
			replace = true
		case isWord(c.Args[i], "DB") && i+1 < len(c.Args):
			i++
			var ok bool
			if db, ok = argDB(c, i); !ok {
				return
			}
		default:
			c.Fail(msgSyntax)
			return
		}
	}
	if db == c.DB && string(from) == string(to) {
		c.Fail(msgSameObject)
		return
	}
	ent := c.Get(from)
	if ent == nil {
		c.Int(0)
		return
	}
	sourceDB := c.DB
	c.DB = db
	old := c.Get(to)
	if old != nil && !replace {
		c.DB = sourceDB
		c.Int(0)
		return
	}
	// A large value shares its parts with the copy at first, but not after a restart, so the copy
	// is charged in full.
	c.require(0, value.Weight(ent.Val))
	if old != nil {
		c.Remove(old)
	}
	copied := c.Create(to, ent.Val.Clone())
	c.SetExpire(copied, ent.ExpireAt)
	c.Notify(ClassGeneric, "copy_to", to)
	c.DB = sourceDB
	c.Int(1)
}

func cmdMove(c *Call) {
	db, ok := argDB(c, 2)
	if !ok {
		return
	}
	if db == c.DB {
		c.Fail(msgSameObject)
		return
	}
	key, sourceDB := c.Args[1], c.DB
	ent := c.Get(key)
	if ent == nil {
		c.Int(0)
		return
	}
	c.DB = db
	taken := c.Get(key) != nil
	c.DB = sourceDB
	if taken {
		c.Int(0)
		return
	}
	c.Remove(ent)
	c.noteCreated(db, key)
	c.Store.Move(ent, db, key)
	c.Notify(ClassGeneric, "move_from", key)
	c.NotifyIn(db, ClassGeneric, "move_to", key)
	c.Int(1)
}

// cmdUnknownSubcommand replies to OBJECT or MEMORY with an unknown subcommand.
func cmdUnknownSubcommand(c *Call) { c.Fail(resp.MsgUnknownSubcommand(c.Spec.Name, c.Args[1])) }

// lookupObject returns the entry that a subcommand of OBJECT refers to. If the key is absent, it
// replies with null and ok is false.
func lookupObject(c *Call) (ent *keyspace.Entry, ok bool) {
	ent = c.Get(c.Args[2])
	if ent == nil {
		c.Null()
		return nil, false
	}
	return ent, true
}

// cmdObjectEncoding implements OBJECT ENCODING. A read reports the encoding that Redis would use
// with the configured limits (see EncodingLimits). Within a log entry, the reply is the real
// encoding.
func cmdObjectEncoding(c *Call) {
	if ent, ok := lookupObject(c); ok {
		if c.encodings != nil {
			c.BulkString(c.encodings.encodingOf(ent.Val))
		} else {
			c.BulkString(ent.Val.Encoding())
		}
	}
}

func cmdObjectRefCount(c *Call) {
	if ent, ok := lookupObject(c); ok {
		c.Int(refCount(ent))
	}
}

const msgAdjust = " Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."

// cmdObjectIdleTime implements OBJECT IDLETIME. Within a log entry it replies with 0, because the
// reply may be stored and each replica has its own access times. For the same reason, cmdObjectFreq
// replies with an error there.
func cmdObjectIdleTime(c *Call) {
	switch ent, ok := lookupObject(c); {
	case !ok:
	case c.Writes:
		c.Int(0)
	case c.usage.lfu:
		c.Fail("ERR An LFU maxmemory policy is selected, idle time not tracked." + msgAdjust)
	default:
		c.Int(c.usage.idle(c.DB, ent.Name(), c.Now) / 1000)
	}
}

func cmdObjectFreq(c *Call) {
	switch ent, ok := lookupObject(c); {
	case !ok:
	case c.Writes || !c.usage.lfu:
		c.Fail("ERR An LFU maxmemory policy is not selected, access frequency not tracked." + msgAdjust)
	default:
		c.Int(int64(c.usage.frequency(c.DB, ent.Name(), c.Now)))
	}
}

func cmdObjectHelp(c *Call) {
	c.Array(len(objectHelp))
	for _, line := range objectHelp {
		c.Status(line)
	}
}

// refCount imitates Redis's reference count. Redis shares the integers below 10,000, and reports
// the largest int32 for them.
func refCount(ent *keyspace.Entry) int64 {
	if n, ok := ent.Val.(*value.Number); ok && n.N >= 0 && n.N < 10000 {
		return 1<<31 - 1
	}
	return 1
}

var objectHelp = []string{
	"OBJECT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
	"ENCODING <key>",
	"    Return the kind of internal representation used in order to store the value",
	"    associated with a <key>.",
	"FREQ <key>",
	"    Return the access frequency index of the <key>. The returned integer is",
	"    proportional to the logarithm of the recent access frequency of the key.",
	"IDLETIME <key>",
	"    Return the idle time of the <key>, that is the approximated number of",
	"    seconds elapsed since the last access to the key.",
	"REFCOUNT <key>",
	"    Return the number of references of the value associated with the specified",
	"    <key>.",
	"HELP",
	"    Prints this help.",
}
