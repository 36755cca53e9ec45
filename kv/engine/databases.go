package engine

import (
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/spec"
)

var databaseCommands = functions{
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
	if c.hidesOwn() {
		n -= c.Store.SystemKeys(c.DB)
	}
	c.Int(int64(n))
}

// hidesOwn reports whether commands that list, count or flush keys leave out pingd's own.
// Versions that know only level 2 of the log do not: their entries must do what they did.
func (c *Call) hidesOwn() bool { return !c.Writes || c.Level >= flushLevel }

// flushLevel is the level of the log from which on a flush keeps pingd's own keys.
const flushLevel = 3

// LevelWanted returns the level that an entry with cmds should have, or the highest below it that
// every node knows: then the entry has a budget, a flush keeps pingd's own keys, and scripts find
// the commands of newer levels. 0: its own level will do.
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
		// Every node renews its registration in this way, which must not end the way back to 0.2.
		// The reply is a value that the command frees.
	case !isBounded(c):
		return BudgetLevel
	case len(args) > 5 && (cmd.Name == "set" || cmd.Name == "getex") && repeatsExpiry(args):
		return repeatLevel
	case c.ResolveOnce() != nil:
		return levelWanted(c.WithoutOnce())
	}
	return 0
}

// flush empties a database for a user.
func (c *Call) flush(db uint8) {
	c.chargeDatabase(db)
	if c.hidesOwn() {
		c.Store.FlushUserKeys(db)
	} else {
		c.Store.Flush(db)
	}
}

// chargeDatabase counts flushing or swapping a database: pingd's own keys are moved, and WATCH
// is told of some thousand others.
func (c *Call) chargeDatabase(db uint8) {
	c.charge(4*elementSteps*c.Store.SystemKeys(db) + 4*min(c.Store.Size(db), keyspace.RemovalSlots))
}

// cmdSelect is SELECT within a transaction. It changes nothing: each command has its
// database already.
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
	if c.hidesOwn() {
		c.Store.SwapUserKeys(uint8(a), uint8(b))
	} else {
		c.Store.Swap(uint8(a), uint8(b))
	}
	// All keys of both may have changed: clients must drop what they have cached.
	for _, db := range []int64{a, b} {
		c.NotifyIn(uint8(db), ClassGeneric, "flushdb", nil)
	}
	c.OK()
}

// flushMode checks [ASYNC|SYNC], which make no difference here.
func flushMode(c *Call) bool {
	if len(c.Args) > 2 || len(c.Args) == 2 && !isWord(c.Args[1], "ASYNC") && !isWord(c.Args[1], "SYNC") {
		c.Fail(msgSyntax)
		return false
	}
	return true
}

func cmdFlushDB(c *Call) {
	if flushMode(c) {
		c.flush(c.DB)
		c.Notify(ClassGeneric, "flushdb", nil)
		c.OK()
	}
}

func cmdFlushAll(c *Call) {
	if flushMode(c) {
		for db := range uint8(Databases) {
			c.flush(db)
		}
		c.Notify(ClassGeneric, "flushall", nil)
		c.OK()
	}
}

// Stats are figures about an engine.
type Stats struct {
	Keys        [Databases]int `json:"keys"`    // of users, per database, due keys not yet removed included
	Expires     [Databases]int `json:"expires"` // those with an expiry
	Fields      [Databases]int `json:"fields"`  // hashes with fields that expire
	Bytes       int64          `json:"bytes"`   // approximate memory of keys, values, tokens, scripts and functions
	Tokens      int            `json:"tokens"`  // remembered by ONCE and ONCEINCR
	Scripts     int            `json:"scripts"` // known to EVALSHA
	ScriptMem   int            `json:"script_bytes"`
	Libraries   int            `json:"libraries"` // of functions
	Functions   int            `json:"functions"`
	FunctionMem int            `json:"function_bytes"`
	UnixMilli   int64          `json:"unix_ms"` // log time
}

// Counters are figures of this process since it started. They are not replicated.
type Counters struct {
	Expired      int64 // keys that expired
	ExpiredField int64 // fields of hashes that expired
	Evicted      int64 // keys that were removed to make room (Limit)
	Hits, Misses int64 // keys found and not found by read-only commands
}

// Counters returns the current figures.
func (e *Engine) Counters() Counters {
	return Counters{
		Expired: e.expired.Load(), ExpiredField: e.expiredFields.Load(), Evicted: e.evicted.Load(), Hits: e.hits.Load(), Misses: e.misses.Load(),
	}
}

// tokenOverhead is the approximate memory of a token without its reply.
const tokenOverhead = 72

// Stats returns the current figures.
func (e *Engine) Stats() Stats {
	e.store.RLock()
	defer e.store.RUnlock()
	libraries, functions := e.store.Functions.Len()
	s := Stats{
		Libraries: libraries, Functions: functions,
		Tokens: e.store.Tokens.Len(), UnixMilli: e.store.Now, Bytes: e.bytes(),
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

// bytes returns Stats.Bytes. The caller holds the store's lock.
func (e *Engine) bytes() int64 {
	tokens := e.store.Tokens
	n := int64(tokens.Len()*tokenOverhead + tokens.Bytes() + e.store.Scripts.Bytes() + e.store.Functions.Bytes())
	for db := range uint8(Databases) {
		n += e.store.Bytes(db)
	}
	return n
}
