package engine

import (
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/spec"
)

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
// keys. Entries before flushLevel did not, and must be replayed unchanged.
func (c *Call) hidesSystemKeys() bool { return !c.Writes || c.Level >= flushLevel }

// flushLevel is the first log format version in which a flush keeps the system keys.
const flushLevel = 3

// LevelWanted returns the log format version that an entry with cmds should preferably have, or 0
// if the version from LevelOf is enough. If some node does not support the result, the leader uses
// the highest version that all nodes support. A higher version gives the entry a budget, makes a
// flush keep the system keys, and lets scripts call newer commands.
func LevelWanted(cmds []Command) (level uint8) {
	for i := range cmds {
		if c := &cmds[i]; c.Txn != nil {
			level = max(level, LevelWanted(c.Txn.Cmds))
		} else {
			level = max(level, levelWanted(c), accessLevelWanted(c))
		}
	}
	return level
}

func levelWanted(c *Command) uint8 {
	cmd, args := c.Resolve(), c.Args
	switch {
	case cmd == nil || !Runs(cmd):
	case cmd.Group == spec.GroupScripting && cmd.Writes():
		return spec.Level
	case cmd == setCommand && len(args) == 6 && isWord(args[3], "PX") && isWord(args[5], "GET"):
		// Every node renews its registration with this command, so it must not prevent a downgrade
		// to 0.2. It needs no budget, because its reply is a value that the command frees.
	case !isBounded(c):
		return BudgetLevel
	case len(args) > 5 && (cmd.Name == "set" || cmd.Name == "getex") && repeatsExpiry(args):
		return repeatedExpiryLevel
	case c.ResolveOnce() != nil:
		return levelWanted(c.WithoutOnce())
	}
	return 0
}

// flush empties a database on behalf of a client.
func (c *Call) flush(db uint8) {
	c.chargeDatabase(db)
	if c.hidesSystemKeys() {
		c.Store.FlushUserKeys(db)
	} else {
		c.Store.Flush(db)
	}
}

// chargeDatabase charges for flushing or swapping a database. That moves the system keys, and
// records the removal of up to a few thousand other keys for WATCH.
func (c *Call) chargeDatabase(db uint8) {
	c.charge(4*elementSteps*c.Store.SystemKeys(db) + 4*min(c.Store.Size(db), keyspace.RemovalSlots))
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

// Stats describes the data of an engine.
type Stats struct {
	Keys        [Databases]int `json:"keys"`         // user keys, including expired keys that are not removed yet
	Expires     [Databases]int `json:"expires"`      // user keys with an expiry time
	Fields      [Databases]int `json:"fields"`       // hashes with fields that expire
	Bytes       int64          `json:"bytes"`        // approximate memory of keys, values, tokens, scripts and functions
	Tokens      int            `json:"tokens"`       // remembered by ONCE and ONCEINCR
	Scripts     int            `json:"scripts"`      // known to EVALSHA
	ScriptMem   int            `json:"script_bytes"` // approximate memory of the scripts
	Libraries   int            `json:"libraries"`    // libraries of functions
	Functions   int            `json:"functions"`
	FunctionMem int            `json:"function_bytes"`
	UnixMilli   int64          `json:"unix_ms"` // log time
}

// Counters counts events in this process since it started. The counts are not replicated.
type Counters struct {
	Expired      int64 // keys that expired
	ExpiredField int64 // fields of hashes that expired
	Evicted      int64 // keys that were removed to make room (Limit)
	Hits, Misses int64 // keys found and not found by read-only commands
}

// Counters returns the current counts.
func (e *Engine) Counters() Counters {
	return Counters{
		Expired: e.expired.Load(), ExpiredField: e.expiredFields.Load(), Evicted: e.evicted.Load(), Hits: e.hits.Load(), Misses: e.misses.Load(),
	}
}

// tokenOverhead is the approximate memory of a token without its reply.
const tokenOverhead = 72

// Stats returns the current statistics.
func (e *Engine) Stats() Stats {
	e.store.RLock()
	defer e.store.RUnlock()
	libraries, functions := e.store.Functions.Len()
	s := Stats{
		Libraries: libraries, Functions: functions,
		Tokens: e.store.Tokens.Len(), UnixMilli: e.store.Now, Bytes: e.usedBytes(),
		Scripts: e.store.Scripts.Len(), ScriptMem: e.store.Scripts.Bytes(),
		FunctionMem: e.store.Functions.Bytes(),
	}
	for db := range uint8(Databases) {
		s.Keys[db] = e.store.Size(db) - e.store.SystemKeys(db)
		s.Expires[db] = e.store.Expires(db) - e.store.SystemExpires(db)
		s.Fields[db] = e.store.FieldExpires(db)
	}
	return s
}

// usedBytes returns Stats.Bytes. The caller holds the store's lock.
func (e *Engine) usedBytes() int64 {
	tokens := e.store.Tokens
	n := int64(tokens.Len()*tokenOverhead + tokens.Bytes() + e.store.Scripts.Bytes() + e.store.Functions.Bytes())
	for db := range uint8(Databases) {
		n += e.store.Bytes(db)
	}
	return n
}
