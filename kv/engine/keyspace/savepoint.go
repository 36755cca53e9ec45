package keyspace

import (
	"bytes"

	"pingd/kv/engine/dedup"
	"pingd/kv/engine/value"
)

// savepoint makes the changes of one script or transaction reversible.
//
// A script that exceeds its budget must change nothing, but by the time it exceeds the budget it
// may have changed a lot. Copying the data beforehand is too expensive, and an inverse for each
// operation of each data type would double the code that replicas must agree on.
//
// So the store keeps an undo log of keys. It records each key that is created or removed, and the
// entry of each key before its first change. A value is cloned before its first change in place,
// and the recorded entry keeps the original. Cloning is cheap, because large values share their
// parts with the clone. Long strings are the exception: they are changed in place, and the log
// records the bytes that are overwritten. Rollback replays the log backwards.
//
// Two flags of an entry last until the savepoint ends: text.Cloned marks a value that has been
// cloned, and text.Fresh marks a key that was created after the savepoint began.
//
// The caller holds the store's lock from Savepoint until Commit or Rollback, so no reader and no
// snapshot sees the changes in between.
type savepoint struct {
	active bool

	// The state at the savepoint that is cheap to copy.
	version   uint64
	databases [Databases]*database
	sizes     [Databases]databaseSize
	functions Functions
	users     Users
	source    Source

	log     []undo
	entries []Entry                // one for each undoChanged in log
	texts   []textUndo             // one for each undoText in log
	tokens  []savedToken           // stored by Commit
	byToken map[dedup.Token][]byte // the replies of tokens, for lookups
	garbage []*Entry               // created and removed since the savepoint; see DropGarbage

	// shared is the weight that cloned values still share with their originals. Each change
	// copies some of it.
	shared int
}

// undo is one record of the undo log.
type undo struct {
	kind     undoKind
	database *database
	entry    *Entry
}

type undoKind uint8

const (
	undoCreated undoKind = iota // the key was created
	undoRemoved                 // the key was removed
	undoChanged                 // the entry was about to change
	undoText                    // a string was about to change in place
)

// textUndo is a string before a change in place.
type textUndo struct {
	text   *value.Text
	b      []byte // the previous text.B
	grown  bool
	offset int    // position of old in b
	old    []byte // the bytes that are overwritten
}

// savedToken is a token that was stored since the savepoint. It enters the table only on Commit, so
// a rollback has nothing to undo.
type savedToken struct {
	token dedup.Token
	due   int64
	reply []byte
}

// These are the bytes that the undo log adds to Store.Allocated. They are part of the log format.
const (
	undoBytes   = 48
	changeBytes = 128
	// editBytes is about how much of a large value one change copies: a bucket or a chunk, and
	// the path that leads to it.
	editBytes = 8 << 10
)

// keptRecords is the largest capacity that a slice of the undo log keeps for the next savepoint.
const keptRecords = 1024

// Savepoint starts to record changes, until Commit or Rollback. Savepoints do not nest. The
// scripts that are kept for EVALSHA are a cache, and are not rolled back.
func (s *Store) Savepoint() {
	p := &s.savepoint
	p.active, p.version, p.databases = true, s.version, s.databases
	p.functions, p.users, p.source = s.Functions, s.Users, s.Source
	for db, d := range s.databases {
		if d != nil {
			p.sizes[db] = d.databaseSize
		}
	}
}

// InSavepoint reports whether changes are being recorded.
func (s *Store) InSavepoint() bool { return s.savepoint.active }

// Commit keeps the changes since Savepoint.
func (s *Store) Commit() {
	p := &s.savepoint
	for _, u := range p.log {
		u.entry.text.Cloned, u.entry.text.Fresh = false, false
	}
	for _, t := range p.tokens {
		s.Tokens.Put(t.token, t.due, t.reply)
	}
	p.reset()
}

// Rollback undoes the changes since Savepoint. Keys get their previous versions back, but the
// store's version counter does not go back, because RemovalVersion relies on it.
func (s *Store) Rollback() {
	p := &s.savepoint
	entries, texts := p.entries, p.texts
	for i := len(p.log) - 1; i >= 0; i-- {
		u := p.log[i]
		// DropGarbage has freed the value of a key that was created and removed again.
		dropped := u.entry.Val == nil
		switch u.kind {
		case undoCreated:
			if !dropped {
				u.database.delete(u.entry)
			}
		case undoRemoved:
			if !dropped {
				s.reinsert(u.database, u.entry)
			}
		case undoChanged:
			before := entries[len(entries)-1]
			entries = entries[:len(entries)-1]
			if !dropped {
				u.database.delete(u.entry)
				*u.entry = before
				s.reinsert(u.database, u.entry)
			}
		case undoText:
			t := texts[len(texts)-1]
			texts = texts[:len(texts)-1]
			copy(t.b[t.offset:], t.old)
			t.text.B, t.text.Grown = t.b, t.grown
		}
	}
	s.databases = p.databases
	s.Functions, s.Users, s.Source = p.functions, p.users, p.source
	for db, d := range s.databases {
		if d == nil {
			continue
		}
		d.databaseSize = p.sizes[db]
		// User keys do not expire while the store copies a Redis server, its Source. The rollback may
		// have undone the start or the end of such a migration.
		switch hasSource := s.Source.State != ""; {
		case hasSource && d.suspended == nil:
			d.suspendExpiry()
		case !hasSource && d.suspended != nil:
			d.resumeExpiry()
		}
	}
	p.reset()
}

// reinsert puts an entry back. If an open snapshot will find the entry in the table again, it drops
// the copy that was saved for that snapshot.
func (s *Store) reinsert(d *database, ent *Entry) {
	d.insert(ent)
	for snap := s.snap; snap != nil; snap = snap.older {
		snap.forget(d, ent)
	}
}

func (p *savepoint) reset() {
	p.active, p.shared = false, 0
	p.databases, p.functions, p.users = [Databases]*database{}, Functions{}, Users{}
	p.log, p.entries, p.texts = emptied(p.log), emptied(p.entries), emptied(p.texts)
	p.tokens, p.byToken, p.garbage = nil, nil, emptied(p.garbage)
}

// emptied returns an empty slice. It reuses the memory of list unless list is large.
func emptied[T any](list []T) []T {
	if cap(list) > keptRecords {
		return nil
	}
	clear(list)
	return list[:0]
}

// record adds a record to the undo log, if there is a savepoint.
func (s *Store) record(kind undoKind, db uint8, ent *Entry) {
	if p := &s.savepoint; p.active {
		p.log = append(p.log, undo{kind: kind, database: s.databases[db], entry: ent})
		s.allocated += undoBytes
		switch {
		case kind == undoCreated:
			ent.text.Fresh = true
		case kind == undoRemoved && ent.text.Fresh:
			p.garbage = append(p.garbage, ent)
		}
	}
}

// DropGarbage frees the values of keys that were both created and removed since the savepoint: a
// rollback does not need them. The caller must not use any removed entry afterwards.
func (s *Store) DropGarbage() {
	p := &s.savepoint
	for _, ent := range p.garbage {
		ent.Val = nil
	}
	p.garbage = emptied(p.garbage)
}

// recordEntry records an entry that is about to change.
func (s *Store) recordEntry(db uint8, ent *Entry) {
	s.record(undoChanged, db, ent)
	s.savepoint.entries = append(s.savepoint.entries, *ent)
	s.allocated += changeBytes
}

// cloneForUndo gives an entry a value that may change in place without changing the state at the
// savepoint.
func (s *Store) cloneForUndo(db uint8, ent *Entry) {
	p := &s.savepoint
	if !ent.text.Cloned {
		s.recordEntry(db, ent)
		p.shared += value.Weight(ent.Val)
		s.allocated += int64(value.CloneWeight(ent.Val))
		s.clone(ent)
		ent.text.Cloned = true
	}
	copied := min(p.shared, editBytes)
	p.shared -= copied
	s.allocated += int64(copied)
}

// WillOverwrite must precede each change in place of the string that OwnText returned. Afterwards
// the caller may change the bytes in [from, to) and append to the string.
func (s *Store) WillOverwrite(db uint8, ent *Entry, from, to int) {
	p := &s.savepoint
	if !p.active {
		return
	}
	t := ent.Val.(*value.Text)
	from, to = min(from, len(t.B)), min(to, len(t.B))
	s.record(undoText, db, ent)
	p.texts = append(p.texts, textUndo{text: t, b: t.B, grown: t.Grown, offset: from, old: bytes.Clone(t.B[from:to])})
	s.allocated += int64(changeBytes + to - from)
}

// Token returns the reply that is kept under a token, as dedup.Table.Get does.
func (s *Store) Token(token dedup.Token, now int64) (reply []byte, ok bool) {
	if reply, ok := s.savepoint.byToken[token]; ok {
		return reply, true
	}
	return s.Tokens.Get(token, now)
}

// tokenBytes is what a token adds to Store.Allocated, without its reply.
const tokenBytes = 72

// PutToken keeps a reply under a token, as dedup.Table.Put does.
func (s *Store) PutToken(token dedup.Token, due int64, reply []byte) {
	if len(reply) > dedup.MaxReply {
		reply = nil
	}
	s.allocated += int64(tokenBytes + len(reply))
	p := &s.savepoint
	if !p.active {
		s.Tokens.Put(token, due, reply)
		return
	}
	if p.byToken == nil {
		p.byToken = map[dedup.Token][]byte{}
	}
	reply = bytes.Clone(reply)
	p.tokens = append(p.tokens, savedToken{token: token, due: due, reply: reply})
	p.byToken[token] = reply
	s.allocated += int64(2*tokenBytes + len(reply))
}
