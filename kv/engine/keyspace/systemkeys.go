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
	// RegistriesPrefix is the prefix of the keys in which processes declare further registry prefixes.
	RegistriesPrefix = StatePrefix + "registries/"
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

// takeKeys removes the system keys and some other entries from a database. It returns them all, sorted
// by name.
func (s *Store) takeKeys(db uint8, others []*Entry) []*Entry {
	d := s.databases[db]
	if d == nil {
		return nil
	}
	list := slices.Grow(others, len(d.systemKeys))
	for ent := range d.systemKeys {
		list = append(list, ent)
	}
	slices.SortFunc(list, func(a, b *Entry) int { return bytes.Compare(a.Name(), b.Name()) })
	for _, ent := range list {
		s.Remove(db, ent)
	}
	return list
}

// putKeys adds the entries that takeKeys returned to a database.
func (s *Store) putKeys(db uint8, list []*Entry) {
	for _, ent := range list {
		s.Move(ent, db, ent.Name())
	}
}

// FlushUserKeys is like Flush, but keeps the system keys and the keys that are shared with the etcd
// keyspace.
func (s *Store) FlushUserKeys(db uint8) {
	var shared []*Entry
	if db == 0 && s.Etcd.bridgesUserKeys() {
		for kv := range s.Etcd.BridgedKeys() {
			if ent := s.Lookup(0, kv.Key); ent != nil && !IsSystemKey(kv.Key) {
				shared = append(shared, ent)
			}
		}
	}
	kept := s.takeKeys(db, shared)
	s.Flush(db)
	s.putKeys(db, kept)
}

// SwapUserKeys is like Swap, but the system keys stay in their database. If one of the databases is
// database 0, so do the keys under bridged prefixes.
func (s *Store) SwapUserKeys(a, b uint8) {
	if a == b {
		return
	}
	var bridgedA, bridgedB []*Entry
	if s.SwapScans(a, b) {
		bridgedA, bridgedB = s.findBridgedUserKeys(a), s.findBridgedUserKeys(b)
	}
	keptA, keptB := s.takeKeys(a, bridgedA), s.takeKeys(b, bridgedB)
	s.Swap(a, b)
	s.putKeys(a, keptA)
	s.putKeys(b, keptB)
}

// findBridgedUserKeys returns the entries of a database that have a bridged prefix and are not system
// keys.
func (s *Store) findBridgedUserKeys(db uint8) (list []*Entry) {
	s.Each(db, func(ent *Entry) bool {
		if s.Etcd.Bridges(ent.Name()) && !IsSystemKey(ent.Name()) {
			list = append(list, ent)
		}
		return true
	})
	return list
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
