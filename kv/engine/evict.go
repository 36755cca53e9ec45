package engine

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strings"

	"pingd/kv/engine/keyspace"
)

const (
	// maxEvictions is the most keys that one call of Evictions selects. Client commands wait
	// meanwhile.
	maxEvictions = 8192
	// maxCandidates is how many of the sampled keys are remembered for later evictions, as
	// in Redis.
	maxCandidates = 16
	// evictionTries is the number of consecutive samples without a removable key after which
	// eviction gives up.
	evictionTries = 64
	// Eviction keeps maxHeadroom bytes free below the limit, or a twentieth of the limit if that is
	// less, because a log entry may need more memory than its length.
	maxHeadroom = 8 << 20
)

// maxSamples caps Limit.Samples.
const maxSamples = 64

// candidate is a sampled key. The higher the score, the sooner it is removed.
type candidate struct {
	db    uint8
	name  []byte
	score int64
}

// Evictions returns the commands that make room for a log entry of entrySize bytes. It returns none
// if there is enough room. The commands may not free enough, so call it again after they were
// applied. now is the wall clock in unix milliseconds, and seed selects the samples. Calls must not
// run concurrently with each other.
func (e *Engine) Evictions(now int64, entrySize int, seed uint64) []Command {
	l := e.memory.limit.Load()
	if l == nil || l.Bytes == 0 || !l.evicts() {
		return nil
	}
	need := e.memory.used.Load() + int64(entrySize) + min(l.Bytes/20, maxHeadroom) - l.Bytes
	if need <= 0 {
		return nil
	}
	e.store.RLock()
	defer e.store.RUnlock()
	ev := evictor{engine: e, limit: l, now: max(now, e.store.Now), seed: seed, chosen: map[*keyspace.Entry]bool{}}
	var cmds []Command
	for need > 0 && len(cmds) < maxEvictions {
		db, ent := ev.next()
		if ent == nil {
			break
		}
		ev.chosen[ent] = true
		need -= ent.Size()
		cmds = append(cmds, evictionCommand(db, ent.Name(), ent.Version))
	}
	// If nothing can be evicted, and no expired key is about to free memory, a store over its limit
	// refuses writes (see RefusesGrowth).
	e.memory.nothingToEvict.Store(len(cmds) == 0 && !ev.sawExpired)
	return cmds
}

// evictor chooses keys for one call of Evictions, while the store does not change.
type evictor struct {
	engine     *Engine
	limit      *Limit
	now        int64
	seed       uint64
	chosen     map[*keyspace.Entry]bool
	db         uint8 // the database that was sampled last
	sawExpired bool  // an expired key was sampled; the next log entries will remove it
}

// random returns the next number of a SplitMix64 generator.
func (ev *evictor) random() uint64 {
	ev.seed += 0x9e3779b97f4a7c15
	return mixBits(ev.seed)
}

// next returns the next key to remove, or nil if it found none.
func (ev *evictor) next() (db uint8, ent *keyspace.Entry) {
	for range evictionTries {
		if strings.HasSuffix(ev.limit.Policy, "-random") {
			db, ent = ev.sample()
			if ent != nil && ev.removable(db, ent) {
				return db, ent
			}
			continue
		}
		ev.collectCandidates()
		db, ent = ev.takeBest()
		if ent != nil {
			return db, ent
		}
	}
	return 0, nil
}

// collectCandidates samples keys and keeps the best of them in memoryLimit.candidates, which is
// sorted by ascending score.
func (ev *evictor) collectCandidates() {
	m := &ev.engine.memory
	for range max(1, min(ev.limit.Samples, maxSamples)) {
		db, ent := ev.sample()
		if ent == nil || !ev.removable(db, ent) {
			continue
		}
		score := ev.score(db, ent)
		tooLow := len(m.candidates) == maxCandidates && score <= m.candidates[0].score
		isSame := func(c candidate) bool { return c.db == db && bytes.Equal(c.name, ent.Name()) }
		if tooLow || slices.ContainsFunc(m.candidates, isSame) {
			continue
		}
		if len(m.candidates) == maxCandidates {
			m.candidates = slices.Delete(m.candidates, 0, 1)
		}
		at, _ := slices.BinarySearchFunc(m.candidates, score, func(c candidate, s int64) int { return cmp.Compare(c.score, s) })
		m.candidates = slices.Insert(m.candidates, at, candidate{db: db, name: bytes.Clone(ent.Name()), score: score})
	}
}

// takeBest removes and returns the candidate with the highest score that can be evicted and was not
// used since it was sampled.
func (ev *evictor) takeBest() (db uint8, ent *keyspace.Entry) {
	m := &ev.engine.memory
	for len(m.candidates) > 0 {
		c := m.candidates[len(m.candidates)-1]
		m.candidates = m.candidates[:len(m.candidates)-1]
		ent := ev.engine.store.Lookup(c.db, c.name)
		if ent != nil && ev.removable(c.db, ent) && ev.score(c.db, ent) >= c.score {
			return c.db, ent
		}
	}
	return 0, nil
}

// sample returns a random key of the next database that has any.
func (ev *evictor) sample() (db uint8, ent *keyspace.Entry) {
	for range Databases {
		ev.db = (ev.db + 1) % Databases
		if ev.volatile() {
			ent, _ = ev.engine.store.RandomExpiring(ev.db, ev.random())
		} else {
			ent, _ = ev.engine.store.Random(ev.db, ev.random)
		}
		if ent != nil {
			return ev.db, ent
		}
	}
	return 0, nil
}

// volatile reports whether the policy evicts only keys that have an expiry time.
func (ev *evictor) volatile() bool { return strings.HasPrefix(ev.limit.Policy, "volatile-") }

// removable reports whether a key may be removed and is not chosen yet. System keys and bridged
// keys are never evicted.
func (ev *evictor) removable(db uint8, ent *keyspace.Entry) bool {
	if ent.Expired(ev.now) {
		ev.sawExpired = true
		return false
	}
	if ev.chosen[ent] || (ev.volatile() && ent.ExpireAt == 0) {
		return false
	}
	name := ent.Name()
	return db != 0 || (!isStateKey(name) && !ev.engine.isRegistration(name) && !ev.engine.store.Etcd.Bridges(name))
}

// score rates a key under the eviction policy. Keys with higher scores are evicted first.
func (ev *evictor) score(db uint8, ent *keyspace.Entry) int64 {
	switch {
	case ev.limit.Policy == "volatile-ttl":
		return math.MaxInt64 - ent.ExpireAt
	case ev.engine.usage.lfu:
		return maxFrequency - int64(ev.engine.usage.frequency(db, ent.Name(), ev.now))
	}
	return ev.engine.usage.idle(db, ent.Name(), ev.now)
}
