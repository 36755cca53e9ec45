package keyspace

import "github.com/cespare/xxhash/v2"

// RemovalSlots is how many removed keys the store tells apart.
const RemovalSlots = 8192

// removals records when keys were removed, as versions of the store. It is this process's own:
// replicas need not agree on more than that a removal which both know has one version on both.
type removals struct {
	slots [RemovalSlots]removal
	all   uint64 // nothing is known of removals before it
}

// removal is the latest one of a slot, and the version of the latest before it of another key:
// few keys are taken for one another.
type removal struct{ hash, version, others uint64 }

// place returns the slot of a key, and its hash in a database.
func (r *removals) place(db uint8, hash uint64) (*removal, uint64) {
	hash += uint64(db) * 0x9e3779b97f4a7c15
	return &r.slots[hash%uint64(len(r.slots))], hash
}

func (r *removals) note(db uint8, hash, version uint64) {
	slot, hash := r.place(db, hash)
	if slot.hash != hash {
		slot.hash, slot.others = hash, slot.version
	}
	slot.version = version
}

func (r *removals) noteAll(version uint64) { r.all = version }

// noteSpace notes that all keys of a space are gone from a database, or have come to it.
func (r *removals) noteSpace(db uint8, sp *space, version uint64) {
	switch {
	case sp == nil:
	case sp.len() > len(r.slots): // each slot would have several
		r.noteAll(version)
	default:
		sp.table.Each(func(ent *Entry) bool {
			r.note(db, ent.hash(), version)
			return true
		})
	}
}

// Removed returns a number that becomes another one whenever key is removed from the database,
// and rarely without reason. That of another replica may differ
// without reason too, but is not the same if the key was removed in between.
func (s *Store) Removed(db uint8, key []byte) uint64 {
	slot, hash := s.removed.place(db, xxhash.Sum64(key))
	if slot.hash == hash {
		return max(s.removed.all, slot.version)
	}
	return max(s.removed.all, slot.others)
}
