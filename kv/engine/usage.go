package engine

import (
	"math/bits"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"pingd/kv/engine/keyspace"
	"pingd/kv/spec"
)

// usageTable records when each key was last used (LRU), or how often it is used (LFU), for eviction
// and OBJECT. It is local to this node, so replicas need not agree on it.
//
// The hash of a key selects a slot of four bytes. Two keys may share a slot, and then both count as
// used when either is. That never evicts a key that is in use; it only lets an unused key stay
// longer.
//
// Readers update slots atomically while they hold the store's read lock. Losing one of two
// concurrent updates does not matter. All other fields are changed under the write lock.
type usageTable struct {
	// pages holds the slots, indexed by the leading bits of the hash. When the table doubles, its
	// pages are split a few at a time, so that no log entry waits for all of them. From index split
	// on, each pair of indexes still shares one page. A slot is 0 if it has not been used since the
	// time in reset.
	pages []*[pageSlots]uint32
	split int
	shift uint8 // a hash shifted right by this many bits is an index of pages

	lfu         bool  // slots count uses (LFU) instead of the time of the last one (LRU)
	reset       int64 // unix ms
	keyEstimate int   // upper estimate of the number of keys: each failed lookup of a write adds one
}

const (
	pageBits  = 10
	pageSlots = 1 << pageBits
	minPages  = 2
	// splitsPerApply is the number of pages that each log entry splits. One split per 1024 new keys
	// would be enough.
	splitsPerApply = 1

	// The time of the last use has a resolution of 1<<usageUnit milliseconds, so the 32 bits of a
	// slot can represent ages of up to a year.
	usageUnit = 4

	// The LFU counters work as in Redis: they grow with the logarithm of the number of uses, and
	// fall by one for each minute without a use.
	newFrequency    = 5
	maxFrequency    = 255
	frequencyFactor = 10 // lfu-log-factor
)

// ignoredByUsage marks the commands that do not count as a use of their key, as in Redis. It is
// indexed by spec.Command.Index.
var ignoredByUsage = func() []bool {
	list := make([]bool, spec.Len())
	for _, name := range []string{
		"exists", "type", "ttl", "pttl", "expiretime", "pexpiretime", "memory|usage", "pingd.version", "pingd.removed",
		"object|encoding", "object|freq", "object|idletime", "object|refcount",
	} {
		list[spec.Named(name).Index] = true
	}
	return list
}()

// usageTime converts unix ms to the value of an LRU slot, which is never 0.
func usageTime(ms int64) uint32 { return max(1, uint32(ms>>usageUnit)) }

// usageMinutes converts unix ms to the upper 24 bits of an LFU slot. The lower 8 bits are the
// counter.
func usageMinutes(ms int64) uint32 { return uint32(ms/60_000) & (1<<24 - 1) }

// slot returns the slot of a key, given its hash. The leading bits of the hash select the page, and
// the next pageBits bits select the slot in it.
func (u *usageTable) slot(db uint8, hash uint64) *uint32 {
	hash += uint64(db) * 0x9e3779b97f4a7c15 // the same name gets a different slot in each database
	i, shift := int(hash>>(u.shift&63)), u.shift-pageBits
	if i >= u.split { // a shared page serves two indexes, so the last bit of the index selects its half
		shift++
	}
	return &u.pages[i][hash>>(shift&63)%pageSlots]
}

// noteUse records that the command uses a key that exists, or that the command may create.
func (c *Call) noteUse(hash uint64, exists bool) {
	u := c.usage
	if !exists {
		if !c.Writes {
			return
		}
		u.keyEstimate++
	}
	slot := u.slot(c.DB, hash)
	old := atomic.LoadUint32(slot)
	updated := usageTime(c.Now)
	if u.lfu {
		updated = c.countUse(old, exists)
	}
	if updated != old {
		atomic.StoreUint32(slot, updated)
	}
}

// countUse returns the value of an LFU slot after another use. It must not call c.Random, because
// it would advance the generator on only some replicas.
func (c *Call) countUse(old uint32, exists bool) uint32 {
	n := uint64(c.usage.decayed(old, c.Now))
	if !exists {
		n = max(n, newFrequency)
	} else if n < maxFrequency {
		c.uses++
		random := mixBits(c.Seed + c.uses*0x9e3779b97f4a7c15)
		above := max(n, newFrequency) - newFrequency
		// Count the use with a probability of 1/(above*frequencyFactor+1).
		if (random>>32)*(above*frequencyFactor+1) < 1<<32 {
			n++
		}
	}
	return usageMinutes(c.Now)<<8 | uint32(n)
}

// decayed returns the counter of an LFU slot, reduced by the minutes since its last use.
func (u *usageTable) decayed(slot uint32, now int64) uint32 {
	if slot == 0 {
		slot = usageMinutes(u.reset)<<8 | newFrequency
	}
	passed := (usageMinutes(now) - slot>>8) & (1<<24 - 1)
	if passed >= 1<<23 { // the clock of the last use was ahead
		passed = 0
	}
	return slot&0xff - min(slot&0xff, passed)
}

// frequency returns the LFU counter of a key.
func (u *usageTable) frequency(db uint8, key []byte, now int64) uint32 {
	return u.decayed(atomic.LoadUint32(u.slot(db, xxhash.Sum64(key))), now)
}

// idle returns for how many milliseconds a key has not been used.
func (u *usageTable) idle(db uint8, key []byte, now int64) int64 {
	slot := atomic.LoadUint32(u.slot(db, xxhash.Sum64(key)))
	if slot == 0 {
		slot = usageTime(u.reset)
	}
	return max(0, int64(int32(usageTime(now)-slot))) << usageUnit
}

// setIdle records that a key was last used the given number of seconds ago.
func (u *usageTable) setIdle(db uint8, key []byte, now, seconds int64) {
	if !u.lfu {
		atomic.StoreUint32(u.slot(db, xxhash.Sum64(key)), usageTime(max(now-min(seconds, now/1000)*1000, 0)))
	}
}

// setFrequency sets the LFU counter of a key. n must be at most 255.
func (u *usageTable) setFrequency(db uint8, key []byte, now int64, n uint32) {
	if u.lfu {
		atomic.StoreUint32(u.slot(db, xxhash.Sum64(key)), usageMinutes(now)<<8|n)
	}
}

// size returns the number of slots.
func (u *usageTable) size() int { return len(u.pages) * pageSlots }

// clear empties u and makes room for the keys of a store.
func (u *usageTable) clear(s *keyspace.Store) {
	*u = usageTable{lfu: u.lfu, reset: s.Now}
	n := minPages
	u.countKeys(s)
	for n*pageSlots < u.keyEstimate {
		n *= 2
	}
	u.pages = make([]*[pageSlots]uint32, n)
	for i := range u.pages {
		u.pages[i] = new([pageSlots]uint32)
	}
	u.resized(n)
}

// countKeys sets keyEstimate to the exact number of keys.
func (u *usageTable) countKeys(s *keyspace.Store) {
	u.keyEstimate = 0
	for db := range uint8(Databases) {
		u.keyEstimate += s.Size(db)
	}
}

// resized sets split, and derives shift from the number of pages, which is a power of two.
func (u *usageTable) resized(split int) {
	u.split, u.shift = split, uint8(64-bits.TrailingZeros(uint(len(u.pages))))
}

// grow keeps at least about as many slots as there are keys.
func (u *usageTable) grow(s *keyspace.Store) {
	if u.keyEstimate > u.size() {
		u.countKeys(s)
		for u.keyEstimate > u.size() {
			u.splitPages(len(u.pages)) // finish the previous doubling
			pages := make([]*[pageSlots]uint32, 2*len(u.pages))
			for i, p := range u.pages {
				pages[2*i], pages[2*i+1] = p, p
			}
			u.pages = pages
			u.resized(0)
		}
	}
	u.splitPages(splitsPerApply)
}

// splitPages replaces up to n shared pages with two separate pages each.
func (u *usageTable) splitPages(n int) {
	for ; n > 0 && u.split < len(u.pages); n-- {
		old := u.pages[u.split]
		for half := range 2 {
			p := new([pageSlots]uint32)
			for i := range p {
				p[i] = old[half*pageSlots/2+i/2]
			}
			u.pages[u.split+half] = p
		}
		u.split += 2
	}
}
