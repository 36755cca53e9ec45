package keyspace

import (
	"sync"

	"github.com/cespare/xxhash/v2"

	"pingd/kv/engine/dedup"
	"pingd/kv/engine/value"
)

// Databases is how many numbered keyspaces there are, as in Redis's default
// configuration (the databases setting).
const Databases = 16

// Store is all databases and the remembered tokens. Create it with New. Its
// mutex guards everything in it: methods that change something need it locked by
// the caller, methods that look need the read side, unless they say that they
// lock by themselves.
type Store struct {
	sync.RWMutex
	state
	maxTokens int
	removed   removals
	epoch     uint32    // of the latest snapshot
	snap      *Snapshot // the newest open snapshot, or nil
	savepoint savepoint
	allocated int64 // see Allocated
}

// state is everything that replicas must agree on.
type state struct {
	Now       int64        // log time, unix ms
	Tokens    *dedup.Table // of ONCE and ONCEINCR
	Scripts   Scripts      // for EVALSHA
	Functions Functions    // of FUNCTION LOAD
	Users     Users        // of ACL
	Source    Source       // that this store copies
	version   uint64       // of the latest change of any key
	spaces    [Databases]*space
}

// New returns an empty store that keeps up to maxTokens tokens, 0 for the
// default of package dedup.
func New(maxTokens int) *Store {
	return &Store{state: state{Tokens: dedup.New(maxTokens)}, maxTokens: maxTokens}
}

// Lookup returns the entry of key, or nil. It may be due.
func (s *Store) Lookup(db uint8, key []byte) *Entry {
	return s.spaces[db].lookup(xxhash.Sum64(key), key)
}

// Create adds a key that is absent. The store owns val from now on.
func (s *Store) Create(db uint8, key []byte, val value.Value) *Entry {
	ent := s.newEntry()
	ent.set(key, val)
	s.insert(db, ent)
	s.allocated += ent.weight()
	return ent
}

// CreateString is Create for a string, which is copied.
func (s *Store) CreateString(db uint8, key, b []byte) *Entry {
	ent := s.newEntry()
	ent.setString(key, b)
	s.insert(db, ent)
	s.allocated += ent.weight()
	return ent
}

func (s *Store) newEntry() *Entry {
	s.version++
	return &Entry{Version: s.version, text: value.Text{Mark: s.epoch}}
}

func (s *Store) insert(db uint8, ent *Entry) {
	if s.spaces[db] == nil {
		if s.spaces[db] = newSpace(); s.Source.State != "" {
			s.spaces[db].hold()
		}
	}
	s.spaces[db].insert(ent)
	s.record(undoCreated, db, ent)
}

// Touch must precede every change of an existing entry: it saves the entry for a running
// snapshot and for a savepoint, and gives it a new version.
func (s *Store) Touch(db uint8, ent *Entry) {
	s.spaces[db].save(ent, s.snap)
	if s.savepoint.active && ent.Version <= s.savepoint.version {
		s.recordEntry(db, ent)
	}
	s.version++
	ent.Version = s.version
}

// Edit returns the value of an existing entry to be changed in place, and its present size.
// Edited must follow unless nothing was changed.
func (s *Store) Edit(db uint8, ent *Entry) (value.Value, ValueSize) {
	s.spaces[db].save(ent, s.snap)
	v := s.Own(db, ent)
	return v, sizeOf(v)
}

// Edited gives an entry a new version and counts the new size of its value. before is from Edit.
func (s *Store) Edited(db uint8, ent *Entry, before ValueSize) {
	s.version++
	ent.Version = s.version
	s.allocated += max(s.resized(db, ent, before), 0)
}

// ValueSize is the size of a value before a change.
type ValueSize struct{ bytes, weight int }

func sizeOf(v value.Value) ValueSize { return ValueSize{v.Size(), value.Weight(v)} }

// resized counts that the value of an entry has changed, and returns by how much its weight grew.
func (s *Store) resized(db uint8, ent *Entry, before ValueSize) (grown int64) {
	sp, now := s.spaces[db], sizeOf(ent.Val)
	grown = int64(now.weight - before.weight)
	sp.bytes += int64(now.bytes - before.bytes)
	sp.weight += grown
	sp.noteFields(ent, false)
	return grown
}

// Own must precede every change of a value in place, after Touch. It returns the value, cloned if
// a running snapshot or a savepoint may refer to it, or if it shares memory with the key.
func (s *Store) Own(db uint8, ent *Entry) value.Value {
	if s.savepoint.active {
		s.cloneForUndo(db, ent)
	}
	return s.unshare(ent)
}

// OwnText is Own for a string that is not a number. WillOverwrite must precede each change. A
// long string is not cloned for a savepoint, so that a script can set one bit of a large bitmap.
func (s *Store) OwnText(ent *Entry) *value.Text { return s.unshare(ent).(*value.Text) }

// unshare clones the value if a running snapshot may refer to it, or if it shares memory with the key.
func (s *Store) unshare(ent *Entry) value.Value {
	if ent.inside() || ent.text.Mark != s.epoch && s.snap != nil {
		s.clone(ent)
	}
	ent.text.Mark = s.epoch
	return ent.Val
}

// clone gives an entry a value that nothing else refers to.
func (s *Store) clone(ent *Entry) {
	inside := ent.inside()
	ent.Val, ent.text.Mark = ent.Val.Clone(), s.epoch
	if inside {
		ent.put(ent.Name(), nil)
	}
}

// Replace gives a touched entry another value, which the store owns from now on.
func (s *Store) Replace(db uint8, ent *Entry, val value.Value) {
	before := sizeOf(ent.Val)
	ent.set(ent.Name(), val)
	s.replaced(db, ent, before)
}

// ReplaceString is Replace for a string, which is copied.
func (s *Store) ReplaceString(db uint8, ent *Entry, b []byte) {
	before := sizeOf(ent.Val)
	ent.setString(ent.Name(), b)
	s.replaced(db, ent, before)
}

func (s *Store) replaced(db uint8, ent *Entry, before ValueSize) {
	ent.text.Mark = s.epoch
	s.allocated += s.resized(db, ent, before) + int64(before.weight)
}

// Extended counts that a string of the database has grown by n bytes in place.
func (s *Store) Extended(db uint8, n int) {
	s.spaces[db].bytes += int64(n)
	s.spaces[db].weight += int64(n)
	s.allocated += int64(n)
}

// Allocated returns a counter of the bytes that changes have allocated, whether or not they are
// still in use. It grows by the same amounts on every replica.
func (s *Store) Allocated() int64 { return s.allocated }

// Weight returns the approximate memory of all keys and values. It is the same on every replica.
func (s *Store) Weight() (weight int64) {
	for _, sp := range s.spaces {
		if sp != nil {
			weight += sp.weight
		}
	}
	return weight
}

// SetExpire changes when a touched entry expires (unix ms), 0 for never.
func (s *Store) SetExpire(db uint8, ent *Entry, at int64) { s.spaces[db].setExpire(ent, at) }

// Remove deletes the entry.
func (s *Store) Remove(db uint8, ent *Entry) {
	s.version++
	s.removed.note(db, ent.hash(), s.version)
	s.spaces[db].save(ent, s.snap)
	s.spaces[db].delete(ent)
	s.record(undoRemoved, db, ent)
}

// Move gives the value and expiry of an entry that was removed before to a key
// that is absent.
func (s *Store) Move(ent *Entry, db uint8, key []byte) {
	moved := s.newEntry()
	moved.set(key, ent.Val)
	s.insert(db, moved)
	s.allocated += int64(entryOverhead + len(key))
	// A running snapshot may refer to the value through the removed entry.
	moved.text.Mark = ent.text.Mark
	s.SetExpire(db, moved, ent.ExpireAt)
}

// Swap exchanges two databases.
func (s *Store) Swap(a, b uint8) {
	for _, sp := range []*space{s.spaces[a], s.spaces[b]} {
		s.removed.noteSpace(a, sp, s.version)
		s.removed.noteSpace(b, sp, s.version)
	}
	s.spaces[a], s.spaces[b] = s.spaces[b], s.spaces[a]
}

// Flush empties a database at once; a running snapshot keeps the old one.
func (s *Store) Flush(db uint8) {
	s.removed.noteSpace(db, s.spaces[db], s.version)
	s.spaces[db] = nil
}
