package engine

import (
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/engine/keyspace"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// These limit how many expired keys and fields, and tokens, one Apply removes. All replicas must have the
// same, so they are not options.
const (
	expirePerApply = 512
	tokensPerApply = 8192
)

// Options are the engine's settings. The zero value means the defaults.
type Options struct {
	// MaxTokens is how many tokens of ONCE and ONCEINCR are kept, by default 1,048,576.
	// Beyond it those that end soonest are dropped. All replicas must have the same
	// value.
	MaxTokens int
	// Keep lists prefixes of keys in database 0 that are never evicted, beside pingd's own.
	// It may differ between replicas.
	Keep []string
}

// Engine is the keyspace. Create it with New. Apply and Restore must not run at the same
// time; everything else is safe for concurrent use.
//
// None of its fields and methods has the type Call, whose methods know every type of value: Go
// would compile their trees again in each package that uses an Engine.
type Engine struct {
	onEvents   func([]Event)
	onMessages func([]Message)
	onRestore  func()
	onUsers    func()
	onSource   func()
	scripts    ScriptObserver
	newKeys    atomic.Bool // see ReportNewKeys
	reads      sync.Pool   // of *Call
	largeReads sync.Mutex  // see readTurn
	encodings  atomic.Pointer[EncodingLimits]
	readSeed   atomic.Uint64 // reads need not choose the same on every node

	hits, misses, expired, expiredFields, evicted atomic.Int64 // of this process

	libraries, libraryFunctions atomic.Int64 // see Functions

	recent       statsCache    // see RecentStats
	waitsForRead atomic.Bool   // see WaitsForRead
	progress     atomic.Uint64 // see ScriptProgress

	entry entryMeter // of the current Apply
	write any        // *Call, reused by Apply
	fired []Event    // of the current Apply; reused
	sent  []Message  // by scripts of the current Apply

	usage  usage // of keys; the store's lock guards it
	memory memoryLimit

	reserve reserve

	store *keyspace.Store // its lock is taken once by each Apply and each Read
}

// New returns an empty engine.
func New(opts Options) *Engine {
	e := &Engine{store: keyspace.New(opts.MaxTokens), write: new(Call)}
	e.reads.New = func() any { return new(Call) }
	e.entry.progress = &e.progress
	e.usage.clear(e.store)
	e.memory.keep = append(slices.Clone(keyspace.OwnPrefixes), opts.Keep...)
	return e
}

// Apply runs cmds in order as one atomic step and appends one reply for each to out. Before,
// log time moves to stamp.UnixMilli unless it is later already, and some expired keys and
// tokens are removed. The replies may have 512 MB together; an error replaces each that does
// not fit, and commands that stamp.Budget postpones get an empty one. Only one goroutine may call Apply at a time. It does not retain cmds.
func (e *Engine) Apply(stamp Stamp, cmds []Command, out *Replies) {
	before := e.begin()
	e.apply(stamp, cmds, out)
	e.end(before)
}

// ApplyTogether runs f, which may call apply several times: as Apply, but no reader sees what is
// between the calls, and the events of all follow the last.
func (e *Engine) ApplyTogether(f func(apply func(Stamp, []Command, *Replies))) {
	before := e.begin()
	f(e.apply)
	e.end(before)
}

// counts tell whether the users and the source of a copy have changed.
type counts struct{ users, source uint64 }

// begin locks the store for apply.
func (e *Engine) begin() counts {
	e.waitsForRead.Store(true)
	e.store.Lock()
	e.waitsForRead.Store(false)
	e.entry.reset()
	return counts{e.store.Users.Version, e.store.Source.Version}
}

// end unlocks the store, and reports what has changed since begin.
func (e *Engine) end(before counts) {
	fired, sent := e.fired, e.sent
	e.sent = nil
	now := counts{e.store.Users.Version, e.store.Source.Version}
	allocated := max(e.entry.bytes, e.entry.peak)
	e.store.Unlock()
	defer e.collectAfter(allocated)
	if now.users != before.users && e.onUsers != nil {
		e.onUsers()
	}
	if now.source != before.source && e.onSource != nil {
		e.onSource()
	}
	if len(sent) > 0 {
		e.onMessages(sent)
	}
	if len(fired) > 0 {
		e.onEvents(fired)
		clear(fired)
		e.fired = fired[:0]
	}
}

// apply is Apply for a store that is locked, without the events.
func (e *Engine) apply(stamp Stamp, cmds []Command, out *Replies) {
	e.store.Now = max(e.store.Now, stamp.UnixMilli)
	c := e.write.(*Call)
	*c = Call{
		Store: e.store, Now: e.store.Now, Writes: true, Seed: stamp.Seed, Scratch: c.Scratch[:0], runtime: c.runtime,
		Writer: resp.Writer{Out: out.Buf}, functions: implementations, usage: &e.usage,
		Level: stamp.level(), access: c.access.reuse(), scripts: e.scripts, newKeys: e.newKeys.Load(),
	}
	if e.onEvents != nil {
		c.Events = &e.fired
	}
	if e.onMessages != nil {
		c.messages = &e.sent
	}
	sweep(c)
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

// Read runs read-only commands, and transactions of such, on one consistent state. The reply
// to a command that writes is an error. now is the wall clock in unix milliseconds: a key is
// absent if it expires at or before the later of now and log time.
func (e *Engine) Read(now int64, cmds []Command, out *Replies) { e.read(now, cmds, out, false) }

// ReadSettled is Read for nodes whose clocks differ: a key exists until log time reaches its
// expiry. So a key that has expired on one node does not exist again on another whose clock
// is behind.
func (e *Engine) ReadSettled(now int64, cmds []Command, out *Replies) { e.read(now, cmds, out, true) }

// Overdue returns the longest time for which a key has existed beyond its expiry by the wall
// clock now.
func (e *Engine) Overdue(now int64) time.Duration {
	e.store.RLock()
	defer e.store.RUnlock()
	settled := e.store.Settled(now)
	if settled == now {
		return 0
	}
	return time.Duration(now-settled-1) * time.Millisecond
}

func (e *Engine) read(now int64, cmds []Command, out *Replies, settled bool) {
	c := e.reads.Get().(*Call)
	seed := mix(e.readSeed.Add(1)) ^ uint64(now) // mixed: both grow alike, and would cancel each other out
	e.store.RLock()
	if settled {
		now = e.store.Settled(now)
	}
	*c = Call{
		Store: e.store, Now: max(e.store.Now, now), Seed: seed, Scratch: c.Scratch[:0], runtime: c.runtime,
		Writer: resp.Writer{Out: out.Buf}, functions: implementations, usage: &e.usage,
		Level: spec.Level, access: c.access.reuse(), scripts: e.scripts, encodings: e.encodings.Load(),
		meter: meter{Budget: e.readBudget(), entry: &c.readMeter, readTurn: readTurn{turn: &e.largeReads}}, readMeter: c.readMeter,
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
	e.reads.Put(c)
}

// finish releases the memory of the caller and adds its figures to the engine's.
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

// Version returns the version of a key that WATCH compares: 0 if the key is absent at log
// time, else a number that differs after every change of the key.
func (e *Engine) Version(db uint8, key []byte) uint64 {
	e.store.RLock()
	defer e.store.RUnlock()
	c := Call{Store: e.store, Now: e.store.Now, DB: db}
	return c.Version(db, key)
}

// NextDue returns when the next key, field or token expires, in unix milliseconds; false if none
// does. An Apply at that time removes it, even without commands.
func (e *Engine) NextDue() (ms int64, ok bool) {
	e.store.RLock()
	defer e.store.RUnlock()
	return e.store.NextDue()
}

// sweep removes some of the keys and tokens that have expired.
func sweep(c *Call) {
	c.Store.Tokens.Expire(c.Now, tokensPerApply)
	budget := expirePerApply
	for c.DB = 0; c.DB < Databases; c.DB++ {
		for ; budget > 0; budget-- {
			ent, ok := c.Store.NextExpiringKey(c.DB)
			if !ok || !ent.Expired(c.Now) {
				break
			}
			c.Expire(ent)
		}
		for budget > 0 {
			ent, at, ok := c.Store.NextExpiringField(c.DB)
			if !ok || at > c.Now {
				break
			}
			budget -= c.expireFields(ent, budget)
		}
	}
}

// Snapshot returns the current state, in constant time. Its WriteTo may run at the same time
// as Apply and Read; see keyspace.Store.Snapshot.
func (e *Engine) Snapshot() *Snapshot { return e.store.Snapshot() }

// Restore replaces the whole state by one that Snapshot.WriteTo wrote. On an error nothing
// changes. It must not run at the same time as Apply.
//
// Errors: ErrSnapshotFormat, ErrSnapshotCorrupt, and those of r.
func (e *Engine) Restore(r io.Reader) error {
	if err := e.store.Restore(r); err != nil {
		return err
	}
	e.store.Lock()
	e.usage.clear(e.store)
	e.countMemory()
	e.countFunctions()
	e.store.Unlock()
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

// Digest returns a hash of the whole state. It reads every key: for tests and rare checks.
func (e *Engine) Digest() uint64 { return e.store.Digest() }

// Snapshot is the state as it was when Engine.Snapshot was called.
type Snapshot = keyspace.Snapshot

// Errors of Restore and of Snapshot.WriteTo.
var (
	ErrSnapshotFormat  = keyspace.ErrSnapshotFormat
	ErrSnapshotCorrupt = keyspace.ErrSnapshotCorrupt
	ErrSnapshotClosed  = keyspace.ErrSnapshotClosed
)
