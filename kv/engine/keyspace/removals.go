package keyspace

import "github.com/cespare/xxhash/v2"

// RemovalSlots is the size of the table that records removed keys.
const RemovalSlots = 8192

// removals records the store version at which keys were removed. WATCH needs this to notice a key
// that was created and removed again. The table has a fixed size, so it may report a removal that
// did not happen, but never misses one.
//
// The table is local to this process. Replicas agree only on the version of a removal that both
// have recorded.
type removals struct {
	slots [RemovalSlots]removal
	all   uint64 // every key counts as removed at this version
}

// removal is one slot of the table. hash and version describe the latest removal. others is the
// version of the latest earlier removal of a different key, and applies to all other keys of the
// slot. This keeps false reports rare.
type removal struct{ hash, version, others uint64 }

// slotFor returns the slot of a key, and the key's hash combined with the database number.
func (r *removals) slotFor(db uint8, hash uint64) (*removal, uint64) {
	hash += uint64(db) * 0x9e3779b97f4a7c15
	return &r.slots[hash%uint64(len(r.slots))], hash
}

// record notes that the key with the given hash was removed at a version of the store.
func (r *removals) record(db uint8, hash, version uint64) {
	slot, hash := r.slotFor(db, hash)
	if slot.hash != hash {
		slot.hash, slot.others = hash, slot.version
	}
	slot.version = version
}

// recordAll makes every key count as removed at the version.
func (r *removals) recordAll(version uint64) { r.all = version }

// recordDatabase records a removal from database number db for every key of d. It is used when d
// is flushed or swapped.
func (r *removals) recordDatabase(db uint8, d *database, version uint64) {
	switch {
	case d == nil:
	case d.len() > len(r.slots): // more keys than slots
		r.recordAll(version)
	default:
		d.table.Each(func(ent *Entry) bool {
			r.record(db, ent.hash(), version)
			return true
		})
	}
}

// RemovalVersion returns a number that changes whenever key is removed from the database. It
// occasionally changes for other reasons, and may differ between replicas. Two calls never return
// the same number if the key was removed in between, even on different replicas.
func (s *Store) RemovalVersion(db uint8, key []byte) uint64 {
	slot, hash := s.removed.slotFor(db, xxhash.Sum64(key))
	if slot.hash == hash {
		return max(s.removed.all, slot.version)
	}
	return max(s.removed.all, slot.others)
}
