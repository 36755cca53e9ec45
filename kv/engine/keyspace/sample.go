package keyspace

// RandomExpiring returns one of the entries that have an expiry time, as a sample for eviction. The
// random number n selects it.
func (s *Store) RandomExpiring(db uint8, n uint64) (ent *Entry, ok bool) {
	if s.Expires(db) == 0 {
		return nil, false
	}
	queue := s.databases[db].expiries
	// During a migration, the user keys are in the suspended queue, and only system keys are in the
	// other.
	if suspended := s.databases[db].suspended; suspended != nil && suspended.Len() > 0 {
		queue = suspended
	}
	chosen, ok := queue.GetAt(int(n % uint64(queue.Len())))
	return chosen.ent, ok
}

// LookupHash is like Lookup for a key whose xxhash64 is already known.
func (s *Store) LookupHash(db uint8, hash uint64, key []byte) *Entry {
	return s.databases[db].lookup(hash, key)
}
