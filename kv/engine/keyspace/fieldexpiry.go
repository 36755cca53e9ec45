package keyspace

import "pingd/kv/engine/value"

// updateFieldExpiry updates the position of a hash in fieldExpiries. It must be called after every
// change of a value. removed is set if the entry is being removed.
func (sp *database) updateFieldExpiry(ent *Entry, removed bool) {
	at := int64(0)
	if h, ok := ent.Val.(*value.Hash); ok && !removed {
		at = h.NextExpiry()
	}
	if at == 0 && len(sp.fieldExpiryOf) == 0 {
		return
	}
	old := sp.fieldExpiryOf[ent]
	if at == old {
		return
	}
	if old != 0 {
		sp.fieldExpiries.Delete(expiry{old, ent})
		delete(sp.fieldExpiryOf, ent)
	}
	if at == 0 {
		return
	}
	if sp.fieldExpiryOf == nil {
		sp.fieldExpiries, sp.fieldExpiryOf = newExpiryQueue(), map[*Entry]int64{}
	}
	sp.fieldExpiries.Set(expiry{at, ent})
	sp.fieldExpiryOf[ent] = at
}

// nextFieldExpiry returns the hash whose field expires first. It returns false while there is a
// Source, because the source then decides when fields expire.
func (sp *database) nextFieldExpiry() (expiry, bool) {
	if sp == nil || len(sp.fieldExpiryOf) == 0 || sp.suspended != nil {
		return expiry{}, false
	}
	return sp.fieldExpiries.Min()
}

// nextExpiry returns the earliest expiry of a key or a hash field.
func (sp *database) nextExpiry() (expiry, bool) {
	key, ok := sp.nextKeyExpiry()
	if field, has := sp.nextFieldExpiry(); has && (!ok || field.at < key.at) {
		return field, true
	}
	return key, ok
}

// NextExpiringField returns the hash whose field expires first, and the expiry time of that field.
func (s *Store) NextExpiringField(db uint8) (ent *Entry, at int64, ok bool) {
	d, ok := s.databases[db].nextFieldExpiry()
	return d.ent, d.at, ok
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
