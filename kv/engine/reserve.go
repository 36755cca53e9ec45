package engine

import (
	"strconv"
	"sync"
	"sync/atomic"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/spec"
)

const (
	// RegistryReserve is the number of bytes by which registrations may grow a full store. It is
	// enough for about 5,000 new backends.
	RegistryReserve = 1 << 20
	// StateReserve is the number of bytes by which the keys under /pingd/ may grow a full store.
	StateReserve = 4 << 20

	// maxRegistration is the largest size of a registration, key and value together.
	maxRegistration = 4 << 10
	// maxRenewalsPerSecond limits the writes to one registration while the disk is nearly full.
	// A renewal does not grow the data, but it does grow the log.
	maxRenewalsPerSecond = 10
	// maxSwapTokenLife is the longest lifetime, in milliseconds, that the ONCE token of a write to
	// the reserve may have. Proxies use ONCE when they swap the lease of a virtual address.
	maxSwapTokenLife = 10_000

	// keyOverhead is at least the memory that a key with an expiry needs besides its name and value.
	keyOverhead = 160
	// minStateValue is the smallest size at which a value under /pingd/ is counted. Leases contain
	// counters, and one more digit must not depend on space in the reserve.
	minStateValue = 512
	// chargeSettleTime is the log time, in milliseconds, after which an admitted write is assumed
	// to have been applied.
	chargeSettleTime = 2000
)

// reserve is the space that a full store keeps for pingd's own writes.
//
// When memory or disk is full, the leader refuses writes that may grow the data. Registrations,
// leases and certificates live in the same store, so refusing them would take down sites that never
// use it. Exempting their keys altogether does not work either, because applications may write
// registrations and could then fill the machine. A limit on the total size of those keys would fail
// in a large cluster that was above the limit before the store became full.
//
// The reserve therefore limits growth. A write that replaces a value by one that is no larger costs
// nothing, so renewals always succeed. Any other write is charged to one of two pools, and is
// refused when its pool is used up. Registrations and the keys under /pingd/ have separate pools,
// so an application cannot starve the latter. A charge is refunded when its key has been deleted or
// has expired.
//
// Only the leader keeps this account. It is not part of the replicated state, and each process that
// leads has its own.
type reserve struct {
	registries atomic.Pointer[registryList] // caches the prefixes under which backends register
	used       atomic.Bool                  // a write was admitted since ResetReserve

	mu         sync.Mutex // guards the fields below; taken after the store's lock
	registry   reservePool
	state      reservePool
	etcdKeys   reservePool // see decideEtcd
	etcdLeases reservePool
	renewals   map[string]int // writes to each registration in the current second
	second     int64          // the current second, in log time
}

// reservePool is the account of one group of keys.
type reservePool struct {
	charges   map[string]charge // by key
	total     int               // sum of the charges
	recounted int64             // log time of the latest recount
}

// charge is the growth of one key.
type charge struct {
	before int   // size of the key before its first charge; 0 if it was absent
	bytes  int   // growth since then, including writes that are not applied yet
	at     int64 // log time of the latest charge
}

// footprint returns the size at which the reserve counts a key with a string of the given length.
func footprint(key []byte, length int) int {
	if isStateKey(key) {
		length = max(length, minStateValue)
	}
	return keyOverhead + len(key) + length
}

// storedFootprint returns the footprint of a key in database 0, or 0 if the key is absent.
func storedFootprint(store *keyspace.Store, key []byte) int {
	ent := store.Lookup(0, key)
	if ent == nil {
		return 0
	}
	return footprint(key, value.Len(ent.Val))
}

// charge records that the footprint of key becomes size at log time now. It reports whether the growth
// fits within limit. sizeOf returns the current footprint of a key, or 0 if the key is absent.
func (p *reservePool) charge(now int64, sizeOf func(key []byte) int, key []byte, size, limit int) bool {
	stored := sizeOf(key)
	growth := size - stored
	if growth <= 0 {
		return true
	}
	if p.total+growth > limit && p.recounted/1000 != now/1000 { // at most once per second
		p.recount(now, sizeOf)
	}
	if p.total+growth > limit {
		return false
	}
	c, known := p.charges[string(key)]
	if !known {
		c.before = stored
	}
	c.bytes += growth
	c.at = now
	if p.charges == nil {
		p.charges = map[string]charge{}
	}
	p.charges[string(key)] = c
	p.total += growth
	return true
}

// recount refunds the charges for keys that have disappeared or become smaller.
func (p *reservePool) recount(now int64, sizeOf func(key []byte) int) {
	p.recounted = now
	for key, c := range p.charges {
		if now < c.at+chargeSettleTime {
			continue
		}
		remaining := min(c.bytes, max(0, sizeOf([]byte(key))-c.before))
		p.total -= c.bytes - remaining
		c.bytes = remaining
		if remaining == 0 {
			delete(p.charges, key)
		} else {
			p.charges[key] = c
		}
	}
}

// countRenewal counts a write to a registration and reports whether the key is within
// maxRenewalsPerSecond. The caller holds r.mu.
func (r *reserve) countRenewal(now int64, key []byte) bool {
	if r.renewals == nil || r.second != now/1000 {
		r.renewals, r.second = map[string]int{}, now/1000
	}
	r.renewals[string(key)]++
	return r.renewals[string(key)] <= maxRenewalsPerSecond
}

// reservePairs returns the keys and values, alternating, of a command that may use the reserve, or
// nil. Such a command only assigns strings (assignedPairs), and each of its keys is under /pingd/
// or is a small registration. The caller holds the store's lock.
func (e *Engine) reservePairs(c *Command) [][]byte {
	pairs := assignedPairs(c)
	if pairs == nil {
		return nil
	}
	if once := c.ResolveOnce(); once != nil {
		if life, err := strconv.Atoi(string(once.TTL)); err != nil || life > maxSwapTokenLife {
			return nil
		}
	}
	for i := 0; i < len(pairs); i += 2 {
		key, val := pairs[i], pairs[i+1]
		if !isStateKey(key) && (len(key)+len(val) > maxRegistration || !e.isRegistration(key)) {
			return nil
		}
	}
	return pairs
}

// chargeReserve reports whether a command may use the reserve and fits into it, and charges it if
// so. If limitRate is set, each registration is also limited to maxRenewalsPerSecond.
func (e *Engine) chargeReserve(c *Command, limitRate bool) bool {
	if assignedPairs(c) == nil {
		return false // without waiting for the lock
	}
	e.store.RLock()
	defer e.store.RUnlock()
	pairs := e.reservePairs(c)
	if pairs == nil {
		return false
	}
	r := &e.reserve
	r.mu.Lock()
	defer r.mu.Unlock()
	r.used.Store(true)
	now := e.store.Now
	stored := func(key []byte) int { return storedFootprint(e.store, key) }
	for i := 0; i < len(pairs); i += 2 {
		key, size := pairs[i], footprint(pairs[i], len(pairs[i+1]))
		var fits bool
		if isStateKey(key) {
			fits = r.state.charge(now, stored, key, size, StateReserve)
		} else {
			fits = r.registry.charge(now, stored, key, size, RegistryReserve) && (!limitRate || r.countRenewal(now, key))
		}
		if !fits {
			return false // a recount refunds the earlier keys
		}
	}
	return true
}

// keepsReservedKey reports whether a command only sets the expiry time of one system key, or
// deletes that key. A registration must exist, and is limited to maxRenewalsPerSecond.
func (e *Engine) keepsReservedKey(db uint8, cmd *spec.Command, args [][]byte) bool {
	deletesOneKey := cmd.Is(spec.DeletesKeys) && len(args) == 2
	if !cmd.Is(spec.SetsExpiry) && !deletesOneKey {
		return false
	}
	key := args[1]
	e.store.RLock()
	defer e.store.RUnlock()
	if db != 0 {
		return false
	}
	if isStateKey(key) {
		return true
	}
	if !e.isRegistration(key) {
		return false
	}
	r := &e.reserve
	r.mu.Lock()
	defer r.mu.Unlock()
	r.used.Store(true)
	_, charged := r.registry.charges[string(key)] // its SET may not be applied yet
	return (charged || e.store.Lookup(0, key) != nil) && r.countRenewal(e.store.Now, key)
}

// leavesReserve reports whether a command renames a system key or moves it to another database. The
// key would be refunded although it still takes space.
func (e *Engine) leavesReserve(db uint8, cmd *spec.Command, args [][]byte) bool {
	if db != 0 || !cmd.Is(spec.MovesKey) {
		return false
	}
	e.store.RLock()
	defer e.store.RUnlock()
	return isStateKey(args[1]) || e.isRegistration(args[1])
}

// ResetReserve forgets all charges. Call it while neither memory nor disk is full: the keys that
// were charged then count as ordinary data.
func (e *Engine) ResetReserve() {
	r := &e.reserve
	if !r.used.Load() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.used.Store(false)
	r.registry, r.state, r.renewals = reservePool{}, reservePool{}, nil
	r.etcdKeys, r.etcdLeases = reservePool{}, reservePool{}
}
