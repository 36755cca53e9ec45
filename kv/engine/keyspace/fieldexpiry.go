package keyspace

import "pingd/kv/engine/value"

// updateFieldExpiry keeps the index of hashes with expiring fields (HEXPIRE) up to date. The queue
// fieldExpiries orders these hashes by their earliest field expiry, and the map fieldExpiryOf
// records the time under which each hash is queued.
//
// It must be called after every change of a value. removed is set if the entry is being removed.
func (d *database) updateFieldExpiry(ent *Entry, removed bool) {
	at := int64(0) // the earliest field expiry of the entry, or 0 if there is none
	if h, ok := ent.Val.(*value.Hash); ok && !removed {
		at = h.NextExpiry()
	}
	if at == 0 && len(d.fieldExpiryOf) == 0 { // the common case needs no lookup
		return
	}
	old := d.fieldExpiryOf[ent]
	if at == old {
		return
	}
	if old != 0 {
		d.fieldExpiries.Delete(expiry{at: old, ent: ent})
		delete(d.fieldExpiryOf, ent)
	}
	if at == 0 {
		return
	}
	if d.fieldExpiryOf == nil {
		d.fieldExpiries, d.fieldExpiryOf = newExpiryQueue(), map[*Entry]int64{}
	}
	d.fieldExpiries.Set(expiry{at: at, ent: ent})
	d.fieldExpiryOf[ent] = at
}

// nextFieldExpiry returns the hash whose field expires first. It returns false while expiry is
// suspended because the store is copying a Redis server (the Source), which then decides when
// fields expire.
func (d *database) nextFieldExpiry() (expiry, bool) {
	if d == nil || len(d.fieldExpiryOf) == 0 || d.suspended != nil {
		return expiry{}, false
	}
	return d.fieldExpiries.Min()
}

// nextExpiry returns the earliest expiry of a key or a hash field.
func (d *database) nextExpiry() (expiry, bool) {
	key, hasKey := d.nextKeyExpiry()
	field, hasField := d.nextFieldExpiry()
	if hasField && (!hasKey || field.at < key.at) {
		return field, true
	}
	return key, hasKey
}

// NextExpiringField returns the hash whose field expires first, and the expiry time of that field.
func (s *Store) NextExpiringField(db uint8) (ent *Entry, at int64, ok bool) {
	next, ok := s.databases[db].nextFieldExpiry()
	return next.ent, next.at, ok
}

// FieldExpires returns the number of hashes with fields that expire.
func (s *Store) FieldExpires(db uint8) int {
	if s.databases[db] == nil {
		return 0
	}
	return len(s.databases[db].fieldExpiryOf)
}

// WithoutExpiredFields returns a read-only copy of a hash entry that hides the fields that have
// expired at now. It returns nil if all fields have expired.
func (ent *Entry) WithoutExpiredFields(now int64) *Entry {
	h := ent.Val.(*value.Hash).At(now)
	if h.Len() == 0 {
		return nil
	}
	c := *ent
	c.Val = h
	return &c
}
