package keyspace

import (
	"bytes"

	"pingd/kv/engine/dedup"
	"pingd/kv/engine/value"
)

// savepoint makes the changes of one script or transaction reversible.
//
// A script that exceeds its budget must change nothing, but that is known only when it has
// changed much already. Copying the data beforehand is out of the question, and an inverse for
// each operation of each data type would double the code that replicas must agree on.
//
// So the store keeps an undo log of keys. It records each key that is created or removed, and the
// entry of each key before its first change. A value is cloned before its first change in place,
// and the recorded entry keeps the original. Cloning is cheap, because large values share their
// parts with the clone. Long strings are the exception: they are changed in place, and the log
// records the bytes that are overwritten. Rollback replays the log backwards.
//
// The caller holds the store's lock from Savepoint until Commit or Rollback, so no reader and no
// snapshot sees the changes in between.
type savepoint struct {
	active bool

	// The state at the savepoint that is cheap to copy.
	version   uint64
	spaces    [Databases]*space
	sizes     [Databases]spaceSize
	functions Functions
	users     Users
	source    Source

	log     []undo
	entries []Entry      // for each undoChanged in log
	texts   []textUndo   // for each undoText in log
	tokens  []savedToken // that Commit will store
	byToken map[dedup.Token][]byte
	garbage []*Entry // created and removed since the savepoint; see DropGarbage

	// shared is the weight that cloned values still share with their originals. Each change
	// copies some of it.
	shared int
}

// undo is one record of the undo log.
type undo struct {
	kind  undoKind
	space *space
	entry *Entry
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
	b      []byte // text.B
	grown  bool
	offset int    // of old in b
	old    []byte // the bytes that are overwritten
}

type savedToken struct {
	token dedup.Token
	due   int64
	reply []byte
}

// What the undo log adds to Store.Allocated, in bytes. These are part of the log format.
const (
	undoBytes   = 48
	changeBytes = 128
	// editBytes is about how much of a large value one change copies: a bucket or a chunk, and
	// the path that leads to it.
	editBytes = 8 << 10
)

// keptRecords is the most records whose memory is kept for the next savepoint.
const keptRecords = 1024

// Savepoint starts to record changes, until Commit or Rollback. Savepoints do not nest. The
// scripts that are kept for EVALSHA are a cache, and are not rolled back.
func (s *Store) Savepoint() {
	p := &s.savepoint
	p.active, p.version, p.spaces = true, s.version, s.spaces
	p.functions, p.users, p.source = s.Functions, s.Users, s.Source
	for db, sp := range s.spaces {
		if sp != nil {
			p.sizes[db] = sp.spaceSize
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

// Rollback takes back the changes since Savepoint. Keys get their former versions back, but the
// store's counter of versions does not go back: Removed relies on that.
func (s *Store) Rollback() {
	p := &s.savepoint
	entries, texts := p.entries, p.texts
	for i := len(p.log) - 1; i >= 0; i-- {
		u := p.log[i]
		dropped := u.entry.Val == nil
		switch u.kind {
		case undoCreated:
			if !dropped {
				u.space.delete(u.entry)
			}
		case undoRemoved:
			if !dropped {
				s.reinsert(u.space, u.entry)
			}
		case undoChanged:
			before := entries[len(entries)-1]
			entries = entries[:len(entries)-1]
			if !dropped {
				u.space.delete(u.entry)
				*u.entry = before
				s.reinsert(u.space, u.entry)
			}
		case undoText:
			t := texts[len(texts)-1]
			texts = texts[:len(texts)-1]
			copy(t.b[t.offset:], t.old)
			t.text.B, t.text.Grown = t.b, t.grown
		}
	}
	s.spaces = p.spaces
	s.Functions, s.Users, s.Source = p.functions, p.users, p.source
	for db, sp := range s.spaces {
		if sp == nil {
			continue
		}
		sp.spaceSize = p.sizes[db]
		switch held := s.Source.State != ""; {
		case held && sp.held == nil:
			sp.hold()
		case !held && sp.held != nil:
			sp.release()
		}
	}
	p.reset()
}

// reinsert puts an entry back. If a running snapshot will find it in the table again, the copy
// that was saved for the snapshot has to go.
func (s *Store) reinsert(sp *space, ent *Entry) {
	sp.insert(ent)
	for snap := s.snap; snap != nil; snap = snap.older {
		snap.forget(sp, ent)
	}
}

func (p *savepoint) reset() {
	p.active, p.shared = false, 0
	p.spaces, p.functions, p.users = [Databases]*space{}, Functions{}, Users{}
	p.log, p.entries, p.texts = emptied(p.log), emptied(p.entries), emptied(p.texts)
	p.tokens, p.byToken, p.garbage = nil, nil, emptied(p.garbage)
}

// emptied returns an empty list that reuses the memory of a short one.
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
		p.log = append(p.log, undo{kind, s.spaces[db], ent})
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

// WillOverwrite must precede each change in place of the string that OwnText returned. The
// string may grow, and its bytes from one offset up to another may change.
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
	p.tokens, p.byToken[token] = append(p.tokens, savedToken{token, due, reply}), reply
	s.allocated += int64(2*tokenBytes + len(reply))
}
