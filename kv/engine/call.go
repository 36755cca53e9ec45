package engine

import (
	"github.com/cespare/xxhash/v2"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/lua"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// Call is what the function of a command works with: the arguments, the keyspace at one
// moment of log time, the reply. It is valid while the function runs.
type Call struct {
	resp.Writer // the reply

	Store  *keyspace.Store
	Now    int64  // unix ms: log time, or for a read the wall clock if that is later
	Writes bool   // the keyspace may be changed
	Level  uint8  // of the log entry: commands of a higher one are unknown
	Seed   uint64 // state of Random

	DB     uint8
	Client uint64 // Command.Client
	Spec   *spec.Command
	Args   [][]byte

	encodings *EncodingLimits // of a read; nil: the real encodings

	Scratch []*keyspace.Entry // memory reused from call to call

	runtime  *lua.Runtime // reused from call to call; nil until a script runs
	inScript bool         // a script runs the command
	once     bool         // ONCE does, and keeps its reply
	follows  bool         // it comes from keyspace.Source
	full     bool         // the data is over its limit, see Engine.Admit
	work     int          // of commands that look at whole values, see afford
	rights   string       // Command.Rights
	messages *[]Message   // published by scripts; nil if nothing receives them

	meter         meter
	before        outputMark // of the savepoint
	readMeter     entryMeter // meter.entry of a read
	nesting       int        // of Execute
	inTransaction bool

	hosted scriptHost // of the script that runs

	access accessControl // permissions of the running command

	Events  *[]Event // collects keyspace events unless nil
	newKeys bool     // with one for each new key
	scripts ScriptObserver

	functions             []func(*Call) // implementations
	hits, misses, expired int64
	expiredFields         int64

	usage   *usage // nil: uses of keys are not recorded
	uses    uint64 // recorded by this call
	evicted int64
}

// Get returns the entry of key in the current database, or nil. What has expired, the key or
// fields of a hash, is not there; a write removes it.
func (c *Call) Get(key []byte) *keyspace.Entry {
	c.guardLookup(key)
	hash := xxhash.Sum64(key)
	ent := c.Store.LookupHash(c.DB, hash, key)
	if ent != nil && ent.Expired(c.Now) && !c.follows {
		if c.Writes {
			c.Expire(ent)
		}
		ent = nil
	}
	if ent != nil && !c.follows {
		if h, ok := ent.Val.(*value.Hash); ok && h.HasExpiredField(c.Now) {
			ent = c.withoutDue(ent)
		}
	}
	if c.usage != nil && c.Spec != nil && !unobserved[c.Spec.Index] {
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

// Expire removes an expired entry of the current database, unless a keyspace.Source says when.
func (c *Call) Expire(ent *keyspace.Entry) {
	if c.Store.ExpirySuspended(ent) {
		return
	}
	c.expired++
	c.unguarded(func() { c.Remove(ent) })
	c.Notify(ClassExpired, "expired", ent.Name())
}

// Create adds an absent key to the current database (keyspace.Store.Create).
func (c *Call) Create(key []byte, val value.Value) *keyspace.Entry {
	c.created(c.DB, key)
	return c.Store.Create(c.DB, key, val)
}

// Touch must precede every change of an entry (keyspace.Store.Touch).
func (c *Call) Touch(ent *keyspace.Entry) {
	c.guardChange(ent)
	c.Store.Touch(c.DB, ent)
}

// Replace gives a touched entry another value (keyspace.Store.Replace).
func (c *Call) Replace(ent *keyspace.Entry, val value.Value) { c.Store.Replace(c.DB, ent, val) }

// Remove deletes an entry of the current database.
func (c *Call) Remove(ent *keyspace.Entry) {
	c.guardChange(ent)
	c.Store.Remove(c.DB, ent)
}

// SetExpire changes when a touched entry expires (unix ms), 0 for never.
func (c *Call) SetExpire(ent *keyspace.Entry, at int64) { c.Store.SetExpire(c.DB, ent, at) }

// SetKey gives a key a value as SET does: whatever it held is replaced, and its expiry
// removed unless keepTTL is set.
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

// SetString is SetKey for a string, which is copied.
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

// createString is Create for a string, which is copied.
func (c *Call) createString(key, b []byte) *keyspace.Entry {
	c.created(c.DB, key)
	return c.Store.CreateString(c.DB, key, b)
}

// Version returns the version of a key, 0 if it is absent.
func (c *Call) Version(db uint8, key []byte) uint64 {
	if db >= keyspace.Databases {
		return 0
	}
	c.guardLookup(key)
	ent := c.Store.Lookup(db, key)
	if ent == nil || ent.Expired(c.Now) {
		return 0
	}
	if h, ok := ent.Val.(*value.Hash); ok && h.HasExpiredField(c.Now) && c.Writes && !c.follows {
		c.DB, db = db, c.DB
		ent = c.withoutDue(ent)
		c.DB = db
		if ent == nil {
			return 0
		}
	}
	return ent.Version
}

// Random returns the next number of the generator (SplitMix64), the same on
// every replica within Apply.
func (c *Call) Random() uint64 {
	c.charge(1) // choosing from a sparse table takes many tries
	c.Seed += 0x9e3779b97f4a7c15
	return mix(c.Seed)
}

// mix is the second half of SplitMix64.
func mix(z uint64) uint64 {
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}
