package keyspace

// Size returns the number of keys in a database, including expired keys that have not been removed
// yet.
func (s *Store) Size(db uint8) int { return s.databases[db].len() }

// Expires returns the number of keys that have an expiry time, including those whose expiry is
// suspended during a migration.
func (s *Store) Expires(db uint8) int {
	if s.databases[db] == nil {
		return 0
	}
	n := s.databases[db].expiries.Len()
	if suspended := s.databases[db].suspended; suspended != nil {
		n += suspended.Len()
	}
	return n
}

// Bytes returns the approximate memory of the keys and values of a database.
func (s *Store) Bytes(db uint8) int64 {
	if s.databases[db] == nil {
		return 0
	}
	return s.databases[db].bytes
}

// NextExpiringKey returns the key in a database that expires first.
func (s *Store) NextExpiringKey(db uint8) (ent *Entry, ok bool) {
	next, ok := s.databases[db].nextKeyExpiry()
	return next.ent, ok
}

// NextDue returns the earliest expiry time of any key, hash field, token or etcd lease, or the time
// at which the etcd history is compacted, in unix ms. ok is false if nothing is due.
func (s *Store) NextDue() (ms int64, ok bool) {
	ms, ok = s.Tokens.NextDue()
	for _, d := range s.databases {
		if next, has := d.nextExpiry(); has && (!ok || next.at < ms) {
			ms, ok = next.at, true
		}
	}
	if s.Etcd != nil {
		if at, has := s.Etcd.Keys.NextDue(); has && (!ok || at < ms) {
			ms, ok = at, true
		}
	}
	return ms, ok
}

// Settled returns the latest time, no later than now, at which none of the stored keys and hash
// fields has expired.
func (s *Store) Settled(now int64) int64 {
	for _, d := range s.databases {
		if next, has := d.nextExpiry(); has && next.at <= now {
			now = next.at - 1
		}
	}
	return now
}

// Each calls fn for every key in order until fn returns false.
func (s *Store) Each(db uint8, fn func(*Entry) bool) {
	if d := s.databases[db]; d != nil {
		d.table.Each(fn)
	}
}

// Scan appends about limit entries to dst, starting at the cursor. It returns the next cursor, or 0
// at the end. A cursor is valid on every replica.
func (s *Store) Scan(db uint8, dst []*Entry, cursor uint64, limit int) (entries []*Entry, next uint64) {
	if d := s.databases[db]; d != nil {
		return d.table.Scan(dst, cursor, limit)
	}
	return dst, 0
}

// Random returns a random entry. random must return 64 random bits.
func (s *Store) Random(db uint8, random func() uint64) (ent *Entry, ok bool) {
	if d := s.databases[db]; d != nil {
		return d.table.Random(random)
	}
	return nil, false
}
