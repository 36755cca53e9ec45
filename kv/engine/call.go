package engine

import (
	"github.com/cespare/xxhash/v2"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/lua"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// Call is the context in which a command runs: its arguments, the keyspace at one moment, and the
// reply. One Call serves all commands of an Apply or a Read in turn, so a command must not retain
// it.
type Call struct {
	resp.Writer // the reply

	Store  *keyspace.Store
	Now    int64  // unix ms: log time or, for a read, the wall clock if that is later
	Writes bool   // the call belongs to Apply and may change the keyspace
	Level  uint8  // the log format version of the entry; newer commands are unknown
	Seed   uint64 // the state of Random
	term   uint64 // see Stamp.Term

	DB     uint8
	Client uint64 // the ID of the client, which is copied to the command's events
	Spec   *spec.Command
	Args   [][]byte

	// the size limits by which Redis would choose an encoding; set only for reads, and may be nil
	encodings *EncodingLimits

	Scratch []*keyspace.Entry // memory reused from call to call

	runtime    *lua.Runtime // reused from call to call; nil until a script runs
	inScript   bool         // a script is running the command
	inOnce     bool         // ONCE is running the command and will store its reply
	fromSource bool         // the command comes from the Redis server that is being copied; see cmdFollow
	storeFull  bool         // the data is over its limit; see Engine.Admit
	work       int          // units of work that the meter has yet to count; see requireWork
	rights     string       // limits the command to a user's permissions; empty means unrestricted
	messages   *[]Message   // collects the messages that scripts publish; nil if nothing receives them

	meter         meter
	savepointMark outputMark // the output at the start of the savepoint
	readMeter     entryMeter // meter.entry points here during a read
	nesting       int        // the depth of Execute calls
	inTransaction bool       // the command is part of MULTI ... EXEC

	scriptHost scriptHost // the host of the running script

	access accessControl // permissions of the running command

	Events         *[]Event // collects keyspace events unless nil
	newKeys        bool     // also record an event for each new key
	scriptObserver ScriptObserver

	implementations       []func(*Call) // the function of each command, indexed like the command table
	hits, misses, expired int64         // counts for Engine.Counters, which receives them when the call finishes
	expiredFields         int64

	usage   *usageTable // the access statistics for LRU and LFU eviction; nil if uses of keys are not recorded
	uses    uint64      // uses recorded so far; varies the random number of countUse
	evicted int64
}

// Get returns the entry of key in the current database, or nil. An expired key counts as absent,
// and expired hash fields are hidden. During a write, Get also removes them.
//
// Get aborts the command if the client's ACL permissions do not cover the key (see guardLookup).
// For a command from a migration's source nothing counts as expired, because the source decides
// when its keys expire.
func (c *Call) Get(key []byte) *keyspace.Entry {
	c.guardLookup(key)
	hash := xxhash.Sum64(key)
	ent := c.Store.LookupHash(c.DB, hash, key)
	if ent != nil && ent.Expired(c.Now) && !c.fromSource {
		if c.Writes {
			c.Expire(ent)
		}
		ent = nil
	}
	if ent != nil && !c.fromSource {
		if h, ok := ent.Val.(*value.Hash); ok && h.HasExpiredField(c.Now) {
			ent = c.withoutExpiredFields(ent)
		}
	}
	if c.usage != nil && c.Spec != nil && !ignoredByUsage[c.Spec.Index] {
		c.noteUse(hash, ent != nil)
	}
	if c.Spec != nil && c.Spec.Is(spec.ReadOnly) {
		if ent != nil {
			c.hits++
		} else {
			c.misses++
		}
	}
	return ent
}

// Expire removes an expired entry from the current database. During a migration it keeps a copied
// entry, because the Redis server that is being copied decides when that expires.
func (c *Call) Expire(ent *keyspace.Entry) {
	if c.Store.ExpirySuspended(ent) {
		return
	}
	c.expired++
	c.unguarded(func() { c.Remove(ent) })
	c.Notify(ClassExpired, "expired", ent.Name())
}

// Create adds a key to the current database. The key must not exist.
func (c *Call) Create(key []byte, val value.Value) *keyspace.Entry {
	c.noteCreated(c.DB, key)
	return c.Store.Create(c.DB, key, val)
}

// Touch must precede every change of an entry. It checks the client's permission, gives the key a
// new version, and preserves the old state for snapshots and rollbacks.
func (c *Call) Touch(ent *keyspace.Entry) {
	c.guardChange(ent)
	c.Store.Touch(c.DB, ent)
}

// Replace sets the value of an entry. Call Touch first.
func (c *Call) Replace(ent *keyspace.Entry, val value.Value) { c.Store.Replace(c.DB, ent, val) }

// Remove deletes an entry of the current database.
func (c *Call) Remove(ent *keyspace.Entry) {
	c.guardChange(ent)
	c.Store.Remove(c.DB, ent)
}

// SetExpire sets the expiry time of an entry in unix ms, or 0 for none. Call Touch first.
func (c *Call) SetExpire(ent *keyspace.Entry, at int64) { c.Store.SetExpire(c.DB, ent, at) }

// SetKey sets the value of a key as SET does. It replaces any previous value, and removes the
// expiry time unless keepTTL is set.
func (c *Call) SetKey(key []byte, val value.Value, keepTTL bool) *keyspace.Entry {
	ent := c.Get(key)
	if ent == nil {
		return c.Create(key, val)
	}
	c.Touch(ent)
	c.Replace(ent, val)
	if !keepTTL {
		c.SetExpire(ent, 0)
	}
	return ent
}

// SetString is like SetKey for a string value. It copies b.
func (c *Call) SetString(key, b []byte, keepTTL bool) *keyspace.Entry {
	ent := c.Get(key)
	if ent == nil {
		return c.createString(key, b)
	}
	c.Touch(ent)
	c.Store.ReplaceString(c.DB, ent, b)
	if !keepTTL {
		c.SetExpire(ent, 0)
	}
	return ent
}

// createString is like Create for a string value. It copies b.
func (c *Call) createString(key, b []byte) *keyspace.Entry {
	c.noteCreated(c.DB, key)
	return c.Store.CreateString(c.DB, key, b)
}

// Version returns the version of a key, which changes with every write to it, or 0 if the key is
// absent. During a write it first removes expired hash fields, so that WATCH notices their expiry.
func (c *Call) Version(db uint8, key []byte) uint64 {
	if db >= keyspace.Databases {
		return 0
	}
	c.guardLookup(key)
	ent := c.Store.Lookup(db, key)
	if ent == nil || ent.Expired(c.Now) {
		return 0
	}
	if h, ok := ent.Val.(*value.Hash); ok && h.HasExpiredField(c.Now) && c.Writes && !c.fromSource {
		currentDB := c.DB
		c.DB = db
		ent = c.withoutExpiredFields(ent)
		c.DB = currentDB
		if ent == nil {
			return 0
		}
	}
	return ent.Version
}

// Random returns the next number of a SplitMix64 generator. Within Apply, the sequence is the same
// on every replica.
func (c *Call) Random() uint64 {
	c.charge(1) // choosing from a sparse table takes many tries
	c.Seed += 0x9e3779b97f4a7c15
	return mixBits(c.Seed)
}

// mixBits is the output function of SplitMix64.
func mixBits(z uint64) uint64 {
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}
