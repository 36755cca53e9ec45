package engine

import (
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/mvcc"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// These limit how many expired keys and hash fields, and how many expired tokens, one Apply
// removes. All replicas must use the same limits, so they are not configurable.
const (
	expirePerApply = 512
	tokensPerApply = 8192
)

// Options are the engine's settings. The zero value means the defaults.
type Options struct {
	// MaxTokens is how many tokens of ONCE and ONCEINCR are kept, by default 1,048,576. Beyond
	// that, the tokens that expire first are dropped. All replicas must use the same value.
	MaxTokens int
	// Keep lists prefixes of keys in database 0 that are never evicted, in addition to the system
	// keys. It may differ between replicas.
	Keep []string
}

// Engine holds the data of the store and runs commands on it. Create it with New. Apply and Restore
// must not run concurrently; everything else is safe for concurrent use.
//
// No field or method of Engine mentions the type Call. Call refers to every value type, and Go
// would compile their generic trees again in each package that uses an Engine.
type Engine struct {
	// The callbacks are set by OnEvents, OnMessages and so on, and are nil otherwise.
	onEvents       func([]Event)
	onMessages     func([]Message)
	onRestore      func()
	onUsers        func()
	onSource       func()
	onEtcdChange   func()
	scriptObserver ScriptObserver
	newKeys        atomic.Bool // see ReportNewKeys
	readCalls      sync.Pool   // a pool of *Call
	largeReads     sync.Mutex  // see readTurn
	encodings      atomic.Pointer[EncodingLimits]
	readSeed       atomic.Uint64 // seeds the random choices of reads, which may differ between nodes

	hits, misses, expired, expiredFields, evicted atomic.Int64 // see Counters

	libraries, libraryFunctions atomic.Int64 // see Functions

	etcdView atomic.Pointer[mvcc.View] // see Etcd

	recent       statsCache    // see RecentStats
	waitsForRead atomic.Bool   // see WaitsForRead
	progress     atomic.Uint64 // see ScriptProgress

	entry     entryMeter // the cost of the current log entry
	writeCall any        // *Call, reused by Apply
	events    []Event    // the events of the current Apply; the memory is reused
	messages  []Message  // the messages that scripts published in the current Apply

	usage  usageTable // access statistics for eviction; guarded by the store's lock
	memory memoryLimit

	reserve reserve // the account of the system keys that a full store has admitted

	store *keyspace.Store // its lock is taken once by each Apply and each Read
}

// New returns an empty engine.
func New(opts Options) *Engine {
	e := &Engine{store: keyspace.New(opts.MaxTokens), writeCall: new(Call)}
	e.readCalls.New = func() any { return new(Call) }
	e.entry.progress = &e.progress
	e.etcdView.Store(emptyEtcd)
	e.usage.clear(e.store)
	e.memory.keep = append(slices.Clone(keyspace.SystemPrefixes), opts.Keep...)
	return e
}

// Apply runs cmds in order as one atomic step, and appends one reply for each command to out. First
// it advances log time to stamp.UnixMilli, unless log time is already later, and removes some
// expired keys and tokens.
//
// The replies may total 512 MB; a reply that does not fit is replaced by an error. A command that
// stamp.Budget postpones gets an empty reply. Only one goroutine may call Apply at a time. Apply
// does not retain cmds.
func (e *Engine) Apply(stamp Stamp, cmds []Command, out *Replies) {
	before := e.beginApply()
	e.applyLocked(stamp, cmds, out)
	e.endApply(before)
}

// ApplyTogether calls f with a function that works like Apply and may be called several times.
// Readers see none of the intermediate states, and the events of all calls are reported after f
// returns.
func (e *Engine) ApplyTogether(f func(apply func(Stamp, []Command, *Replies))) {
	before := e.beginApply()
	f(e.applyLocked)
	e.endApply(before)
}

// hookVersions holds the versions of the state whose changes are reported through OnUsers and
// OnSource.
type hookVersions struct{ users, source uint64 }

// beginApply locks the store for applyLocked.
func (e *Engine) beginApply() hookVersions {
	e.waitsForRead.Store(true)
	e.store.Lock()
	e.waitsForRead.Store(false)
	e.entry.reset()
	return hookVersions{users: e.store.Users.Version, source: e.store.Source.Version}
}

// endApply unlocks the store, and calls the hooks for the changes since beginApply.
func (e *Engine) endApply(before hookVersions) {
	events, messages := e.events, e.messages
	e.messages = nil
	after := hookVersions{users: e.store.Users.Version, source: e.store.Source.Version}
	allocated := max(e.entry.bytes, e.entry.peak)
	etcdChanged := e.store.Etcd != nil && e.publishEtcd()
	e.store.Unlock()
	defer e.collectAfter(allocated)
	if etcdChanged && e.onEtcdChange != nil {
		e.onEtcdChange()
	}
	if after.users != before.users && e.onUsers != nil {
		e.onUsers()
	}
	if after.source != before.source && e.onSource != nil {
		e.onSource()
	}
	if len(messages) > 0 {
		e.onMessages(messages)
	}
	if len(events) > 0 {
		e.onEvents(events)
		clear(events)
		e.events = events[:0]
	}
}

// applyLocked is the part of Apply between beginApply and endApply.
func (e *Engine) applyLocked(stamp Stamp, cmds []Command, out *Replies) {
	timeAdvanced := stamp.UnixMilli > e.store.Now
	e.store.Now = max(e.store.Now, stamp.UnixMilli)
	c := e.writeCall.(*Call)
	*c = Call{
		Writer:          resp.Writer{Out: out.Buf},
		Store:           e.store,
		Now:             e.store.Now,
		Writes:          true,
		Level:           stamp.level(),
		Seed:            stamp.Seed,
		term:            stamp.Term,
		implementations: implementations,
		usage:           &e.usage,
		scriptObserver:  e.scriptObserver,
		newKeys:         e.newKeys.Load(),

		// Keep the buffers and caches of the previous call.
		Scratch: c.Scratch[:0],
		runtime: c.runtime,
		access:  c.access.reuse(),
	}
	if e.onEvents != nil {
		c.Events = &e.events
	}
	if e.onMessages != nil {
		c.messages = &e.messages
	}
	removeExpired(c)
	if e.store.Etcd != nil {
		e.store.Etcd.Keys.SetMaxMemory(stamp.maxMemory())
		c.extendLeasesForTerm(timeAdvanced)
		c.maintainEtcd()
	}
	if c.Level >= BudgetLevel {
		c.meter = meter{Budget: stamp.Budget, entry: &e.entry}
		if !e.entry.started {
			e.entry.started, e.entry.weight = true, e.store.Weight()
		}
	}
	limit := out.limit()
	for i := range cmds {
		c.Client = cmds[i].Client
		c.serve(&cmds[i], out, limit)
	}
	c.finish(e)
	e.countMemory()
	e.countFunctions()
}

// Read runs read-only commands and transactions on one consistent state. A command that writes gets
// an error reply. now is the wall clock in unix milliseconds. A key counts as absent if it expires
// at or before the later of now and log time.
func (e *Engine) Read(now int64, cmds []Command, out *Replies) {
	e.read(now, cmds, out, false /* settled */)
}

// ReadSettled is like Read, but a key stays visible until the log has removed it. With Read, a key
// that has expired on one node could reappear on a node whose clock is slower.
func (e *Engine) ReadSettled(now int64, cmds []Command, out *Replies) {
	e.read(now, cmds, out, true /* settled */)
}

// Overdue returns how far the removal of expired keys and hash fields lags behind now, the wall
// clock in unix milliseconds. The result is the time since the oldest of them expired, or 0 if
// there are none.
func (e *Engine) Overdue(now int64) time.Duration {
	e.store.RLock()
	defer e.store.RUnlock()
	settled := e.store.Settled(now) // 1 ms before the oldest expiry that is still pending, or now
	if settled == now {
		return 0
	}
	return time.Duration(now-settled-1) * time.Millisecond
}

// read implements Read and, if settled is set, ReadSettled.
func (e *Engine) read(now int64, cmds []Command, out *Replies, settled bool) {
	c := e.readCalls.Get().(*Call)
	seed := mixBits(e.readSeed.Add(1)) ^ uint64(now) // the counter and the clock grow alike, so a plain XOR could cancel out
	e.store.RLock()
	if settled {
		now = e.store.Settled(now)
	}
	*c = Call{
		Writer:          resp.Writer{Out: out.Buf},
		Store:           e.store,
		Now:             max(e.store.Now, now),
		Level:           spec.Level,
		Seed:            seed,
		implementations: implementations,
		usage:           &e.usage,
		scriptObserver:  e.scriptObserver,
		encodings:       e.encodings.Load(),
		meter:           meter{Budget: e.readBudget(), entry: &c.readMeter, readTurn: readTurn{turn: &e.largeReads}},

		// Keep the buffers and caches of the previous call.
		Scratch:   c.Scratch[:0],
		runtime:   c.runtime,
		access:    c.access.reuse(),
		readMeter: c.readMeter,
	}
	c.readMeter.reset()
	for i := range cmds {
		limit := out.limit()
		if out.ReadLimit > 0 {
			limit = min(limit, out.ReadLimit)
		}
		c.serve(&cmds[i], out, limit)
	}
	e.store.RUnlock()
	e.collectAfter(c.readMeter.peak)
	c.meter.readTurn.release()
	c.finish(e)
	e.readCalls.Put(c)
}

// finish drops the references to the caller's buffers, and adds the counters of the call to the
// engine's counters.
func (c *Call) finish(e *Engine) {
	c.Args, c.Out = nil, nil
	e.hits.Add(c.hits)
	e.misses.Add(c.misses)
	e.expired.Add(c.expired)
	e.expiredFields.Add(c.expiredFields)
	e.evicted.Add(c.evicted)
}

// Now returns log time in unix milliseconds.
func (e *Engine) Now() int64 {
	e.store.RLock()
	defer e.store.RUnlock()
	return e.store.Now
}

// Version returns the version of a key, which WATCH compares. It is 0 if the key is absent at log
// time, and otherwise a number that changes with every change of the key.
func (e *Engine) Version(db uint8, key []byte) uint64 {
	e.store.RLock()
	defer e.store.RUnlock()
	c := Call{Store: e.store, Now: e.store.Now, DB: db}
	return c.Version(db, key)
}

// NextDue returns the earliest expiry time of any key, hash field, token, etcd lease or old etcd
// revision, in unix milliseconds. ok is false if nothing expires. An Apply at that time removes the
// item, even without commands.
func (e *Engine) NextDue() (ms int64, ok bool) {
	e.store.RLock()
	defer e.store.RUnlock()
	return e.store.NextDue()
}

// removeExpired removes a bounded number of expired keys, hash fields and tokens.
func removeExpired(c *Call) {
	c.Store.Tokens.Expire(c.Now, tokensPerApply)
	remaining := expirePerApply
	for c.DB = 0; c.DB < Databases; c.DB++ {
		for ; remaining > 0; remaining-- {
			ent, ok := c.Store.NextExpiringKey(c.DB)
			if !ok || !ent.Expired(c.Now) {
				break
			}
			c.Expire(ent)
		}
		for remaining > 0 {
			ent, at, ok := c.Store.NextExpiringField(c.DB)
			if !ok || at > c.Now {
				break
			}
			remaining -= c.expireFields(ent, remaining)
		}
	}
}

// Snapshot returns the current state, in constant time. The snapshot's WriteTo may run concurrently
// with Apply and Read; see keyspace.Store.Snapshot.
func (e *Engine) Snapshot() *Snapshot { return e.store.Snapshot() }

// Restore replaces the state with a snapshot that Snapshot.WriteTo wrote. On an error nothing
// changes. It must not run concurrently with Apply.
//
// It returns ErrSnapshotFormat, ErrSnapshotCorrupt or an error from r.
func (e *Engine) Restore(r io.Reader) error {
	if err := e.store.Restore(r); err != nil {
		return err
	}
	e.store.Lock()
	e.usage.clear(e.store)
	e.countMemory()
	e.countFunctions()
	etcdChanged := e.publishEtcd()
	e.store.Unlock()
	if etcdChanged && e.onEtcdChange != nil {
		e.onEtcdChange()
	}
	if e.onUsers != nil {
		e.onUsers()
	}
	if e.onSource != nil {
		e.onSource()
	}
	if e.onRestore != nil {
		e.onRestore()
	}
	return nil
}

// Digest returns a hash of the complete state. It reads every key, so it is meant for tests and
// rare checks.
func (e *Engine) Digest() uint64 { return e.store.Digest() }

// Snapshot is the state as it was when Engine.Snapshot was called.
type Snapshot = keyspace.Snapshot

// Restore and Snapshot.WriteTo return these errors.
var (
	ErrSnapshotFormat  = keyspace.ErrSnapshotFormat
	ErrSnapshotCorrupt = keyspace.ErrSnapshotCorrupt
	ErrSnapshotClosed  = keyspace.ErrSnapshotClosed
)
