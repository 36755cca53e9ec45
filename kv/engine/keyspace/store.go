package keyspace

import (
	"sync"

	"github.com/cespare/xxhash/v2"

	"pingd/kv/engine/dedup"
	"pingd/kv/engine/value"
)

// Databases is the number of databases, as in Redis's default configuration.
const Databases = 16

// Store holds all databases and the rest of the replicated state. Create it with New. The embedded
// mutex guards everything in it. The caller must hold the write lock for methods that modify the
// store and the read lock for all others, unless a method says that it takes the lock itself.
type Store struct {
	sync.RWMutex
	state
	maxTokens int
	removed   removals  // the versions at which keys were removed, for WATCH
	epoch     uint32    // incremented by each snapshot; see unshare
	snap      *Snapshot // the newest open snapshot, or nil
	savepoint savepoint // the undo log of the running script or transaction
	allocated int64     // see Allocated
}

// state is everything that replicas must agree on.
type state struct {
	Now       int64        // log time, unix ms
	Tokens    *dedup.Table // replies of ONCE and ONCEINCR
	Scripts   Scripts      // for EVALSHA
	Functions Functions    // libraries from FUNCTION LOAD
	Users     Users        // ACL users
	Source    Source       // the Redis server that this store is copying
	Etcd      *Etcd        // the keyspace of etcd's API; nil until it is used
	version   uint64       // incremented by each change of any key
	databases [Databases]*database
}

// New returns an empty store that keeps up to maxTokens tokens. 0 means dedup.DefaultMax.
func New(maxTokens int) *Store {
	return &Store{state: state{Tokens: dedup.New(maxTokens)}, maxTokens: maxTokens}
}

// Lookup returns the entry of key, or nil. The entry may have expired.
func (s *Store) Lookup(db uint8, key []byte) *Entry {
	return s.databases[db].lookup(xxhash.Sum64(key), key)
}

// Create adds a key, which must not exist. The store takes ownership of val.
func (s *Store) Create(db uint8, key []byte, val value.Value) *Entry {
	ent := s.newEntry()
	ent.set(key, val)
	s.insert(db, ent)
	s.allocated += ent.weight()
	return ent
}

// CreateString is like Create for a string value. It copies b.
func (s *Store) CreateString(db uint8, key, b []byte) *Entry {
	ent := s.newEntry()
	ent.setString(key, b)
	s.insert(db, ent)
	s.allocated += ent.weight()
	return ent
}

// newEntry returns an entry with the next version. Its mark says that no open snapshot refers to
// its value.
func (s *Store) newEntry() *Entry {
	s.version++
	return &Entry{Version: s.version, text: value.Text{Mark: s.epoch}}
}

func (s *Store) insert(db uint8, ent *Entry) {
	if s.databases[db] == nil {
		s.databases[db] = newDatabase()
		if s.Source.State != "" {
			s.databases[db].suspendExpiry()
		}
	}
	s.databases[db].insert(ent)
	s.record(undoCreated, db, ent)
	s.noteCreation(db, ent)
}

// Touch must precede every change of an existing entry: it saves the entry for a running
// snapshot and for a savepoint, and gives it a new version.
func (s *Store) Touch(db uint8, ent *Entry) {
	s.databases[db].saveForSnapshots(ent, s.snap)
	// An entry with a later version has already been recorded, or was created after the savepoint.
	if s.savepoint.active && ent.Version <= s.savepoint.version {
		s.recordEntry(db, ent)
	}
	s.noteChange(db, ent)
	s.version++
	ent.Version = s.version
}

// Edit returns the value of an existing entry for modification in place, and its current size. The
// caller must call Edited afterwards if it changed the value.
func (s *Store) Edit(db uint8, ent *Entry) (value.Value, ValueSize) {
	s.databases[db].saveForSnapshots(ent, s.snap)
	v := s.Own(db, ent)
	return v, sizeOf(v)
}

// Edited gives an entry a new version and accounts for the new size of its value. before is the
// size that Edit returned.
func (s *Store) Edited(db uint8, ent *Entry, before ValueSize) {
	s.version++
	ent.Version = s.version
	s.allocated += max(s.accountResize(db, ent, before), 0)
	s.noteChange(db, ent)
}

// ValueSize is the size of a value before a change.
type ValueSize struct{ bytes, weight int }

func sizeOf(v value.Value) ValueSize { return ValueSize{bytes: v.Size(), weight: value.Weight(v)} }

// accountResize updates the size of the database after the value of an entry has changed. It
// returns the change in weight.
func (s *Store) accountResize(db uint8, ent *Entry, before ValueSize) (grown int64) {
	d, after := s.databases[db], sizeOf(ent.Val)
	grown = int64(after.weight - before.weight)
	d.bytes += int64(after.bytes - before.bytes)
	d.weight += grown
	d.updateFieldExpiry(ent, false /* removed */)
	return grown
}

// Own returns the value of an entry for modification in place. Call Touch first. Own clones the
// value if an open snapshot or a savepoint may refer to it, or if it shares memory with the key.
func (s *Store) Own(db uint8, ent *Entry) value.Value {
	if s.savepoint.active {
		s.cloneForUndo(db, ent)
	}
	return s.unshare(ent)
}

// OwnText is like Own for a string that is not a number. The caller must call WillOverwrite before
// each change. The string is not cloned for a savepoint, so that a script can cheaply set one bit
// of a large bitmap.
func (s *Store) OwnText(ent *Entry) *value.Text { return s.unshare(ent).(*value.Text) }

// unshare clones the value if a running snapshot may refer to it, or if it shares memory with the
// key. ent.text.Mark is the epoch in which the value was last created, cloned or replaced. If that
// is the current epoch, the value is newer than every snapshot.
func (s *Store) unshare(ent *Entry) value.Value {
	mayBeInSnapshot := ent.text.Mark != s.epoch && s.snap != nil
	if ent.isInline() || mayBeInSnapshot {
		s.clone(ent)
	}
	ent.text.Mark = s.epoch
	return ent.Val
}

// clone replaces the value of an entry by a copy that nothing else refers to.
func (s *Store) clone(ent *Entry) {
	wasInline := ent.isInline()
	ent.Val, ent.text.Mark = ent.Val.Clone(), s.epoch
	if wasInline {
		ent.setBytes(ent.Name(), nil)
	}
}

// Replace sets the value of an entry. Call Touch first. The store takes ownership of val.
func (s *Store) Replace(db uint8, ent *Entry, val value.Value) {
	before := sizeOf(ent.Val)
	ent.set(ent.Name(), val)
	s.accountReplacement(db, ent, before)
}

// ReplaceString is like Replace for a string value. It copies b.
func (s *Store) ReplaceString(db uint8, ent *Entry, b []byte) {
	before := sizeOf(ent.Val)
	ent.setString(ent.Name(), b)
	s.accountReplacement(db, ent, before)
}

// accountReplacement does the bookkeeping for a new value. All of its weight counts as allocated.
func (s *Store) accountReplacement(db uint8, ent *Entry, before ValueSize) {
	ent.text.Mark = s.epoch
	s.allocated += s.accountResize(db, ent, before) + int64(before.weight)
}

// Extended accounts for a string in the database that has grown in place by n bytes.
func (s *Store) Extended(db uint8, n int) {
	s.databases[db].bytes += int64(n)
	s.databases[db].weight += int64(n)
	s.allocated += int64(n)
}

// Allocated returns a counter of the bytes that changes have allocated, whether or not they are
// still in use. It grows by the same amounts on every replica.
func (s *Store) Allocated() int64 { return s.allocated }

// Weight returns the approximate memory of all keys and values, including the etcd keyspace. It is
// the same on every replica.
func (s *Store) Weight() (weight int64) {
	for _, d := range s.databases {
		if d != nil {
			weight += d.weight
		}
	}
	return weight + s.Etcd.Bytes()
}

// SetExpire sets the expiry time of an entry in unix ms, or 0 for none. Call Touch first.
func (s *Store) SetExpire(db uint8, ent *Entry, at int64) { s.databases[db].setExpire(ent, at) }

// Remove deletes the entry.
func (s *Store) Remove(db uint8, ent *Entry) {
	s.version++
	s.removed.record(db, ent.hash(), s.version)
	s.databases[db].saveForSnapshots(ent, s.snap)
	s.databases[db].delete(ent)
	s.record(undoRemoved, db, ent)
	s.noteChange(db, ent)
}

// Move creates key, which must not exist, with the value and expiry time of an entry that has been
// removed.
func (s *Store) Move(ent *Entry, db uint8, key []byte) {
	moved := s.newEntry()
	moved.set(key, ent.Val)
	s.insert(db, moved)
	s.allocated += int64(entryOverhead + len(key))
	// A running snapshot may refer to the value through the removed entry.
	moved.text.Mark = ent.text.Mark
	s.SetExpire(db, moved, ent.ExpireAt)
}

// Swap exchanges two databases. It bypasses the bridge, so a store with an etcd keyspace must use
// SwapUserKeys.
func (s *Store) Swap(a, b uint8) {
	for _, d := range []*database{s.databases[a], s.databases[b]} {
		s.removed.recordDatabase(a, d, s.version)
		s.removed.recordDatabase(b, d, s.version)
	}
	s.databases[a], s.databases[b] = s.databases[b], s.databases[a]
}

// Flush empties a database, in time that depends only on the number of bridged keys. An open snapshot
// keeps the old contents.
func (s *Store) Flush(db uint8) {
	s.noteFlush(db)
	s.removed.recordDatabase(db, s.databases[db], s.version)
	s.databases[db] = nil
}
