package keyspace

import (
	"bytes"
	"slices"

	"pingd/kv/spec"
)

const (
	// RegistryPrefix is the prefix of the keys of registered backends, unless --prefix sets
	// another. Applications may write these keys.
	RegistryPrefix = "/app/servers/"
	// StatePrefix is the prefix of the keys that nodes share with each other.
	StatePrefix = spec.StatePrefix
)

// SystemPrefixes are the prefixes of system keys, which pingd itself uses. System keys live in the
// same databases as user keys, but commands that list, count or flush keys leave them out.
var SystemPrefixes = []string{RegistryPrefix, StatePrefix}

// IsSystemKey reports whether a key has one of SystemPrefixes. The result of a flush depends on it,
// so adding a prefix requires a new log format version.
func IsSystemKey(name []byte) bool {
	return len(name) > 0 && name[0] == '/' &&
		slices.ContainsFunc(SystemPrefixes, func(p string) bool { return len(name) >= len(p) && string(name[:len(p)]) == p })
}

// SystemKeys returns the number of system keys in a database.
func (s *Store) SystemKeys(db uint8) int {
	if s.databases[db] == nil {
		return 0
	}
	return len(s.databases[db].systemKeys)
}

// SystemExpires returns the number of system keys in a database that have an expiry time.
func (s *Store) SystemExpires(db uint8) (n int) {
	if s.databases[db] == nil {
		return 0
	}
	for ent := range s.databases[db].systemKeys {
		if ent.ExpireAt != 0 {
			n++
		}
	}
	return n
}

// takeSystemKeys removes the system keys from a database and returns them, sorted by name.
func (s *Store) takeSystemKeys(db uint8) []*Entry {
	d := s.databases[db]
	if d == nil || len(d.systemKeys) == 0 {
		return nil
	}
	list := make([]*Entry, 0, len(d.systemKeys))
	for ent := range d.systemKeys {
		list = append(list, ent)
	}
	slices.SortFunc(list, func(a, b *Entry) int { return bytes.Compare(a.Name(), b.Name()) })
	for _, ent := range list {
		s.Remove(db, ent)
	}
	return list
}

// putSystemKeys adds the entries that takeSystemKeys returned to a database.
func (s *Store) putSystemKeys(db uint8, list []*Entry) {
	for _, ent := range list {
		s.Move(ent, db, ent.Name())
	}
}

// FlushUserKeys is like Flush, but keeps the system keys.
func (s *Store) FlushUserKeys(db uint8) {
	systemKeys := s.takeSystemKeys(db)
	s.Flush(db)
	s.putSystemKeys(db, systemKeys)
}

// SwapUserKeys is like Swap, but the system keys stay in their database.
func (s *Store) SwapUserKeys(a, b uint8) {
	if a == b {
		return
	}
	systemKeysA, systemKeysB := s.takeSystemKeys(a), s.takeSystemKeys(b)
	s.Swap(a, b)
	s.putSystemKeys(a, systemKeysA)
	s.putSystemKeys(b, systemKeysB)
}

// EachSystemKey calls fn for each system key in database 0, in no particular order.
func (s *Store) EachSystemKey(fn func(*Entry)) {
	if d := s.databases[0]; d != nil {
		for ent := range d.systemKeys {
			fn(ent)
		}
	}
}

// EachExpiringBefore calls fn for each key in database 0 that expires before the given time in unix
// milliseconds.
func (s *Store) EachExpiringBefore(end int64, fn func(*Entry)) {
	if d := s.databases[0]; d != nil {
		d.expiries.Scan(func(e expiry) bool {
			if e.at < end {
				fn(e.ent)
			}
			return e.at < end
		})
	}
}
