package keyspace

import (
	"bytes"

	"github.com/tidwall/btree"

	"pingd/kv/engine/exthash"
)

// space is one numbered database. A nil *space is an empty one that must not be
// written to.
type space struct {
	spaceSize

	table *exthash.Table[*Entry]
	due   timetable           // keys that expire, by time
	own   map[*Entry]struct{} // pingd's own keys
	held  timetable           // in place of due for users' keys while there is a Source; else nil

	// Hashes with fields that expire, by the time of the first, and the time by which each is
	// there; nil before the first.
	fields   timetable
	fieldsAt map[*Entry]int64
}

// spaceSize is the approximate memory of a database, in bytes.
type spaceSize struct {
	bytes  int64 // by Entry.Size
	weight int64 // by Entry.weight, which is the same on every replica
}

type due struct {
	at  int64
	ent *Entry
}

// timetable is a *btree.BTreeG[due]. As an interface it is compiled here alone: Go compiles all
// methods of a generic type in each package that knows a type with such a field.
type timetable interface {
	Set(due) (due, bool)
	Delete(due) (due, bool)
	Min() (due, bool)
	GetAt(i int) (due, bool)
	Scan(func(due) bool)
	Len() int
}

func newSpace() *space { return &space{table: exthash.New[*Entry](), due: newDue()} }

func newDue() timetable {
	less := func(a, b due) bool {
		if a.at != b.at {
			return a.at < b.at
		}
		return bytes.Compare(a.ent.Name(), b.ent.Name()) < 0
	}
	return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
}

// expiring returns the place of the entry's expiry.
func (sp *space) expiring(ent *Entry) timetable {
	if sp.held != nil && !IsOwn(ent.Name()) {
		return sp.held
	}
	return sp.due
}

func (sp *space) firstDue() (due, bool) {
	if sp == nil {
		return due{}, false
	}
	return sp.due.Min()
}

func (sp *space) lookup(h uint64, key []byte) *Entry {
	if sp == nil {
		return nil
	}
	ent, _ := sp.table.Get(h, key)
	return ent
}

func (sp *space) len() int {
	if sp == nil {
		return 0
	}
	return sp.table.Len()
}

// save keeps the entry as it is, once, for snap and for the older snapshots that are open.
func (sp *space) save(ent *Entry, snap *Snapshot) {
	for ; snap != nil; snap = snap.older {
		snap.save(sp, ent)
	}
}

// insert adds an entry whose key is absent.
func (sp *space) insert(ent *Entry) {
	if IsOwn(ent.Name()) {
		if sp.own == nil {
			sp.own = map[*Entry]struct{}{}
		}
		sp.own[ent] = struct{}{}
	}
	sp.table.Put(ent.hash(), ent)
	sp.bytes += ent.Size()
	sp.weight += ent.weight()
	if ent.ExpireAt != 0 {
		sp.expiring(ent).Set(due{ent.ExpireAt, ent})
	}
	sp.noteFields(ent, false)
}

// delete removes the entry; the caller has saved it.
func (sp *space) delete(ent *Entry) {
	delete(sp.own, ent)
	sp.noteFields(ent, true)
	if ent.ExpireAt != 0 {
		sp.expiring(ent).Delete(due{ent.ExpireAt, ent})
	}
	sp.bytes -= ent.Size()
	sp.weight -= ent.weight()
	sp.table.Delete(ent.hash(), ent.Name())
}

// setExpire changes when the entry expires; the caller has saved it.
func (sp *space) setExpire(ent *Entry, at int64) {
	if ent.ExpireAt == at {
		return
	}
	if ent.ExpireAt != 0 {
		sp.expiring(ent).Delete(due{ent.ExpireAt, ent})
		sp.bytes -= dueOverhead
	}
	if ent.ExpireAt = at; at != 0 {
		sp.expiring(ent).Set(due{at, ent})
		sp.bytes += dueOverhead
	}
}
