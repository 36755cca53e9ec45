package keyspace

import (
	"bytes"
	"iter"
	"maps"
	"slices"

	"pingd/kv/engine/mvcc"
	"pingd/kv/engine/value"
)

const (
	// MaxBridgedSize is the largest Redis string, together with its key, that is copied to the etcd
	// keyspace.
	MaxBridgedSize = mvcc.MaxRequestBytes
	// BridgedKeyBytes is what the copy of a key costs in a budget, in addition to its name and
	// value. It is part of the log format.
	BridgedKeyBytes = 256
)

// bridge notes the Redis changes of bridged keys, which database 0 and the etcd keyspace share. Package
// engine takes the notes after each command and makes the two sides agree again.
//
// The notes are taken here, below the commands, because every change of a key passes through a few
// methods of Store, whichever command, script or expiry causes it.
type bridge struct {
	// prefixes is sorted, and no element is a prefix of another. It is empty while the bridge is off.
	prefixes [][]byte
	// watched is set for each byte with which a prefix begins. It rules out most keys at once.
	watched [256]bool

	// redisChanges holds the bridged keys and the declarations (see RegistriesPrefix) that may have
	// changed in database 0. The values have no Key.
	redisChanges map[string]RedisChange
}

// UpdatePrefixes must follow each change of mvcc.Settings.Bridged.
func (e *Etcd) UpdatePrefixes() {
	e.prefixes, e.watched = nil, [256]bool{}
	for _, p := range slices.Sorted(slices.Values(e.Keys.Peek().Settings().Bridged)) {
		if prefix := []byte(p); p != "" && !e.covers(prefix) {
			e.prefixes = append(e.prefixes, prefix)
			e.watched[p[0]], e.watched[RegistriesPrefix[0]] = true, true
		}
	}
}

// covers reports whether a key begins with one of the prefixes. Only the greatest prefix that does
// not sort after the key can match.
func (b *bridge) covers(key []byte) bool {
	i, found := slices.BinarySearchFunc(b.prefixes, key, bytes.Compare)
	return found || (i > 0 && bytes.HasPrefix(key, b.prefixes[i-1]))
}

// Bridges reports whether a key of database 0 is shared with the etcd keyspace. e may be nil.
func (e *Etcd) Bridges(key []byte) bool {
	return e != nil && len(key) > 0 && e.watched[key[0]] && e.covers(key) && !bytes.HasPrefix(key, []byte(StatePrefix))
}

// BridgedKeys iterates over the bridged keys of the etcd keyspace, which must not change meanwhile.
func (e *Etcd) BridgedKeys() iter.Seq[*mvcc.KeyValue] { return e.BridgedKeysOf(e.Keys.Peek()) }

// BridgedKeysOf is like BridgedKeys for an earlier state of the etcd keyspace.
func (e *Etcd) BridgedKeysOf(view *mvcc.View) iter.Seq[*mvcc.KeyValue] {
	return func(yield func(*mvcc.KeyValue) bool) {
		for _, prefix := range e.prefixes {
			for kv := range view.Keys(mvcc.Prefix(prefix), 0 /* current revision */) {
				if e.Bridges(kv.Key) && !yield(kv) {
					return
				}
			}
		}
	}
}

// CountBridgedKeys returns the number of keys that BridgedKeys yields, without visiting them.
func (e *Etcd) CountBridgedKeys() (n int) {
	view, state := e.Keys.Peek(), []byte(StatePrefix)
	for _, prefix := range e.prefixes {
		n += view.Count(mvcc.Prefix(prefix))
	}
	if e.covers(state) {
		n -= view.Count(mvcc.Prefix(state))
	}
	return n
}

// bridgesUserKeys reports whether some bridged keys are not system keys. e may be nil.
func (e *Etcd) bridgesUserKeys() bool {
	return e != nil && slices.ContainsFunc(e.prefixes, func(prefix []byte) bool { return !IsSystemKey(prefix) })
}

// SwapScans reports whether SwapUserKeys has to visit every key of the two databases, in order to
// find the bridged keys.
func (s *Store) SwapScans(a, b uint8) bool {
	return a != b && min(a, b) == 0 && s.Etcd.bridgesUserKeys()
}

// noteCreation must accompany every creation of a key.
func (s *Store) noteCreation(db uint8, ent *Entry) {
	if s.Etcd != nil && db == 0 {
		s.noteIfBridged(ent, false /* existed */)
	}
}

// noteChange must accompany every change and removal of a key. For a string, it must come first.
func (s *Store) noteChange(db uint8, ent *Entry) {
	if s.Etcd != nil && db == 0 {
		s.noteIfBridged(ent, true /* existed */)
	}
}

// noteIfBridged notes the change of a key of database 0 if the bridge needs to know. The first change
// of a key is charged for the copy that may follow.
func (s *Store) noteIfBridged(ent *Entry, existed bool) {
	e, name := s.Etcd, ent.Name()
	if len(name) == 0 || !e.watched[name[0]] {
		return
	}
	isDeclaration := bytes.HasPrefix(name, []byte(RegistriesPrefix))
	if !isDeclaration && !e.Bridges(name) {
		return
	}
	change, noted := e.redisChanges[string(name)]
	if !noted {
		s.allocated += int64(BridgedKeyBytes + len(name) + min(value.Len(ent.Val), MaxBridgedSize))
		if isDeclaration && existed && value.Len(ent.Val) <= MaxBridgedSize {
			change.Declared = string(value.Bytes(ent.Val, nil))
		}
	}
	change.Expired = ent.Expired(s.Now)
	if e.redisChanges == nil {
		e.redisChanges = map[string]RedisChange{}
	}
	e.redisChanges[string(name)] = change
}

// noteFlush notes that a database is about to lose all its keys.
func (s *Store) noteFlush(db uint8) {
	if s.Etcd == nil || db != 0 {
		return
	}
	for kv := range s.Etcd.BridgedKeys() {
		if ent := s.Lookup(0, kv.Key); ent != nil {
			s.noteChange(0, ent)
		}
	}
}

// RedisChange is a key of database 0 that may have changed. It is bridged or is a declaration.
type RedisChange struct {
	Key     []byte
	Expired bool // if the key is absent now, it has expired

	// Declared is the value that a declaration had before the change, or empty if it is new.
	Declared string
}

// HasRedisChanges reports whether TakeRedisChanges would return any. e may be nil.
func (e *Etcd) HasRedisChanges() bool { return e != nil && e.redisChanges != nil }

// TakeRedisChanges returns the keys that were noted in database 0, in order, and forgets them.
func (e *Etcd) TakeRedisChanges() []RedisChange {
	changes := make([]RedisChange, 0, len(e.redisChanges))
	for _, key := range slices.Sorted(maps.Keys(e.redisChanges)) {
		change := e.redisChanges[key]
		change.Key = []byte(key)
		changes = append(changes, change)
	}
	e.redisChanges = nil
	return changes
}

// ForgetRedisChanges drops the notes about database 0.
func (e *Etcd) ForgetRedisChanges() { e.redisChanges = nil }
