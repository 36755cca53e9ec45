package keyspace

import (
	"bytes"
	"slices"
)

const (
	// RegistryPrefix begins the keys of registered backends, unless --prefix names another prefix.
	// Applications may write these keys.
	RegistryPrefix = "/app/servers/"
	// StatePrefix begins the keys that nodes share with each other.
	StatePrefix = "/pingd/"
)

// OwnPrefixes begin the names of pingd's own keys: registered servers, and what nodes share.
// They are in the users' databases, but listing, counting and flushing those leaves them out.
var OwnPrefixes = []string{RegistryPrefix, StatePrefix}

// IsOwn reports whether a key is one of pingd's own. What a flush leaves depends on it, so
// after a release another prefix needs a new level of the log.
func IsOwn(name []byte) bool {
	return len(name) > 0 && name[0] == '/' &&
		slices.ContainsFunc(OwnPrefixes, func(p string) bool { return len(name) >= len(p) && string(name[:len(p)]) == p })
}

// OwnKeys returns the number of pingd's own keys in a database.
func (s *Store) OwnKeys(db uint8) int {
	if s.spaces[db] == nil {
		return 0
	}
	return len(s.spaces[db].own)
}

// OwnExpires returns how many of pingd's own keys in a database expire.
func (s *Store) OwnExpires(db uint8) (n int) {
	if s.spaces[db] == nil {
		return 0
	}
	for ent := range s.spaces[db].own {
		if ent.ExpireAt != 0 {
			n++
		}
	}
	return n
}

// takeOwn removes pingd's own keys from a database and returns them by name.
func (s *Store) takeOwn(db uint8) []*Entry {
	sp := s.spaces[db]
	if sp == nil || len(sp.own) == 0 {
		return nil
	}
	list := make([]*Entry, 0, len(sp.own))
	for ent := range sp.own {
		list = append(list, ent)
	}
	slices.SortFunc(list, func(a, b *Entry) int { return bytes.Compare(a.Name(), b.Name()) })
	for _, ent := range list {
		s.Remove(db, ent)
	}
	return list
}

func (s *Store) putOwn(db uint8, list []*Entry) {
	for _, ent := range list {
		s.Move(ent, db, ent.Name())
	}
}

// FlushUsers is Flush, but keeps pingd's own keys.
func (s *Store) FlushUsers(db uint8) {
	own := s.takeOwn(db)
	s.Flush(db)
	s.putOwn(db, own)
}

// SwapUsers is Swap, but pingd's own keys stay in their database.
func (s *Store) SwapUsers(a, b uint8) {
	if a == b {
		return
	}
	ownA, ownB := s.takeOwn(a), s.takeOwn(b)
	s.Swap(a, b)
	s.putOwn(a, ownA)
	s.putOwn(b, ownB)
}

// EachOwn calls fn for each of pingd's own keys in database 0, in no particular order.
func (s *Store) EachOwn(fn func(*Entry)) {
	if sp := s.spaces[0]; sp != nil {
		for ent := range sp.own {
			fn(ent)
		}
	}
}

// EachExpiringBefore calls fn for each key in database 0 that expires before the given time in unix
// milliseconds.
func (s *Store) EachExpiringBefore(end int64, fn func(*Entry)) {
	if sp := s.spaces[0]; sp != nil {
		sp.due.Scan(func(d due) bool {
			if d.at < end {
				fn(d.ent)
			}
			return d.at < end
		})
	}
}
