package keyspace

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"pingd/integration/testkit"
	"pingd/kv/engine/value"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases, unless the flag is given
	_ = flag.Set("rapid.checks", strconv.Itoa(testkit.Cases(25, 500)))
}

// modelKey is the state of one key in the model.
type modelKey struct {
	val      string
	expireAt int64
}

// modelStore is a model of a store, made of plain maps that are copied completely.
type modelStore [Databases]map[string]modelKey

func (model *modelStore) clone() (c modelStore) {
	for db := range model {
		c[db] = maps.Clone(model[db])
	}
	return c
}

// readModel converts a store to a model, and checks the store's counters on the way.
func readModel(t *rapid.T, s *Store) (model modelStore) {
	weight := int64(0)
	for db := range uint8(Databases) {
		model[db] = map[string]modelKey{}
		size, expires, next := int64(0), 0, int64(0)
		s.Each(db, func(ent *Entry) bool {
			model[db][string(ent.Name())] = modelKey{val: storedForm(ent.Val), expireAt: ent.ExpireAt}
			size += ent.Size()
			weight += ent.weight()
			if ent.ExpireAt != 0 {
				expires++
				if next == 0 || ent.ExpireAt < next {
					next = ent.ExpireAt
				}
			}
			if s.Lookup(db, ent.Name()) != ent {
				t.Fatalf("%d %s is listed and not found", db, string(ent.Name()))
			}
			return true
		})
		if s.Size(db) != len(model[db]) || s.Expires(db) != expires || s.Bytes(db) != size {
			t.Fatalf("database %d: counts %d keys, %d expires, %d bytes, has %d, %d, %d",
				db, s.Size(db), s.Expires(db), s.Bytes(db), len(model[db]), expires, size)
		}
		if ent, ok := s.NextExpiringKey(db); ok != (expires > 0) || (ok && ent.ExpireAt != next) {
			t.Fatalf("database %d: the first key to expire is %v, want %d", db, ent, next)
		}
	}
	if s.Weight() != weight {
		t.Fatalf("counts a weight of %d, has %d", s.Weight(), weight)
	}
	return model
}

func modelsEqual(a, b modelStore) bool {
	for db := range a {
		if !maps.Equal(a[db], b[db]) {
			return false
		}
	}
	return true
}

// modelChecker applies the same changes to a store and to its model, following the rules of Store.
type modelChecker struct {
	t     *rapid.T
	store *Store
	model modelStore
}

// storedForm returns the kind and the encoding of a value, for comparisons.
func storedForm(val value.Value) string {
	return string(value.Append([]byte{byte(val.Kind())}, val))
}

// change makes one random change. op selects the kind of change, and n is its value or expiry time.
// n also makes flushes and swaps rare.
func (m *modelChecker) change() {
	db := uint8(rapid.IntRange(0, 2).Draw(m.t, "db"))
	key := fmt.Sprint("k", rapid.IntRange(0, 300).Draw(m.t, "key"))
	n := rapid.IntRange(0, 1000).Draw(m.t, "n")
	ent := m.store.Lookup(db, []byte(key))
	switch op := rapid.IntRange(0, 19).Draw(m.t, "op"); {
	case op == 0 && n < 100:
		m.store.Flush(db)
		m.model[db] = map[string]modelKey{}
	case op == 1 && n < 300:
		other := uint8(rapid.IntRange(0, 2).Draw(m.t, "other"))
		m.store.Swap(db, other)
		m.model[db], m.model[other] = m.model[other], m.model[db]
	case ent == nil:
		m.create(db, key, n)
	case op < 5:
		m.store.Remove(db, ent)
		delete(m.model[db], key)
	case op < 8:
		m.move(db, key, ent)
	case op < 11:
		m.store.Touch(db, ent)
		m.store.SetExpire(db, ent, int64(n))
		m.model[db][key] = modelKey{val: m.model[db][key].val, expireAt: int64(n)}
	case op < 13:
		m.store.Touch(db, ent)
		if n%2 == 0 {
			m.store.Replace(db, ent, &value.Text{B: fmt.Append(nil, "text", n)})
		} else {
			m.store.ReplaceString(db, ent, fmt.Append(nil, "text", n))
		}
		m.model[db][key] = modelKey{val: storedForm(ent.Val), expireAt: m.model[db][key].expireAt}
	default:
		m.changeInPlace(db, key, ent, n)
	}
}

func (m *modelChecker) create(db uint8, key string, n int) {
	var val value.Value = &value.Number{N: int64(n)}
	if n%2 == 0 {
		h := value.NewHash()
		for i := range 1 + n%200 {
			h.Set(fmt.Append(nil, i), fmt.Append(nil, n))
		}
		val = h
	}
	if n%5 == 0 {
		val = &value.Text{B: fmt.Append(nil, "new", n)}
	}
	m.store.Create(db, []byte(key), val)
	m.model[db][key] = modelKey{val: storedForm(val)}
}

// move renames a key to an absent key, possibly in another database.
func (m *modelChecker) move(db uint8, key string, ent *Entry) {
	to, name := uint8(rapid.IntRange(0, 2).Draw(m.t, "to")), key+"x"
	if m.store.Lookup(to, []byte(name)) != nil {
		return
	}
	m.store.Remove(db, ent)
	m.store.Move(ent, to, []byte(name))
	m.model[to][name] = m.model[db][key]
	delete(m.model[db], key)
}

// changeInPlace modifies a value in place.
func (m *modelChecker) changeInPlace(db uint8, key string, ent *Entry, n int) {
	switch ent.Val.(type) {
	case *value.Number:
		m.store.Touch(db, ent)
		m.store.Own(db, ent).(*value.Number).N++
	case *value.Text:
		m.store.Touch(db, ent)
		val := m.store.OwnText(ent)
		m.store.WillOverwrite(db, ent, 0, 1)
		val.B[0]++
		if n%3 == 0 {
			val.B, val.Grown = append(val.B, make([]byte, n)...), true
			m.store.Extended(db, n)
		}
	case *value.Hash:
		edited, before := m.store.Edit(db, ent)
		val := edited.(*value.Hash)
		val.Set(fmt.Append(nil, n%300), []byte("changed"))
		if val.Len() > 1 {
			val.Delete(fmt.Append(nil, n%7))
		}
		m.store.Edited(db, ent, before)
	}
	m.model[db][key] = modelKey{val: storedForm(ent.Val), expireAt: m.model[db][key].expireAt}
}

// step makes one change, or several within a savepoint that is committed or rolled back.
func (m *modelChecker) step() {
	changes := rapid.IntRange(-40, 20).Draw(m.t, "changes in a savepoint")
	if changes <= 0 { // about two of three steps have no savepoint
		m.change()
		return
	}
	before := m.model.clone()
	m.store.Savepoint()
	for range changes {
		m.change()
		m.store.DropGarbage()
	}
	if rapid.Bool().Draw(m.t, "commit") {
		m.store.Commit()
		return
	}
	m.store.Rollback()
	m.model = before
}

// stepWriter changes the store at every write.
type stepWriter struct {
	bytes.Buffer
	step func()
}

func (w *stepWriter) Write(p []byte) (int, error) {
	w.step()
	return w.Buffer.Write(p)
}

// TestStoreAgainstModel changes a store at random and takes snapshots. It keeps changing the store
// while a snapshot is written, and sometimes abandons one. The store must match the model, and a
// restored snapshot must match the model at the time of the snapshot.
func TestStoreAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &modelChecker{t: t, store: New(0)}
		for db := range m.model {
			m.model[db] = map[string]modelKey{}
		}
		for range rapid.IntRange(1, 4).Draw(t, "rounds") {
			for range rapid.IntRange(0, 150).Draw(t, "changes") {
				m.step()
			}
			want := m.model.clone()
			if rapid.IntRange(0, 4).Draw(t, "abandon") == 0 {
				m.store.Snapshot()
				m.change()
				want = m.model.clone()
			}
			m.store.Now++
			snap := m.store.Snapshot()
			version := m.store.version
			w := &stepWriter{step: func() {
				for range 20 {
					m.step()
				}
			}}
			if _, err := snap.WriteTo(w); err != nil {
				t.Fatal(err)
			}
			snap.Close()
			restored := New(0)
			if err := restored.Restore(&w.Buffer); err != nil {
				t.Fatal(err)
			}
			if !modelsEqual(readModel(t, restored), want) || restored.version != version || restored.Now != m.store.Now {
				t.Fatal("a snapshot is not the state at the moment it was taken")
			}
			if !modelsEqual(readModel(t, m.store), m.model) {
				t.Fatal("the store differs from the model")
			}
		}
	})
}

// TestOrderAndDigest creates the same keys in opposite orders. Cursors, random choices and the
// digest must be equal, but a different value must change the digest.
func TestOrderAndDigest(t *testing.T) {
	a, b := New(0), New(0)
	const n = 1000
	for i := range n {
		a.Create(3, fmt.Append(nil, i), &value.Number{N: 1})
		b.Create(3, fmt.Append(nil, n-1-i), &value.Number{N: 1})
	}
	for i := range n { // make the versions equal too
		for _, s := range []*Store{a, b} {
			s.Touch(3, s.Lookup(3, fmt.Append(nil, i)))
		}
	}
	if a.Digest() != b.Digest() {
		t.Error("the digest depends on the order of creation")
	}
	for pos, first := uint64(0), true; first || pos != 0; first = false {
		left, next := a.Scan(3, nil, pos, 10)
		right, other := b.Scan(3, nil, pos, 10)
		if next != other || len(left) != len(right) {
			t.Fatalf("from %x: %d entries and %x, %d and %x", pos, len(left), next, len(right), other)
		}
		for i := range left {
			if !bytes.Equal(left[i].Name(), right[i].Name()) {
				t.Fatalf("from %x: %s and %s", pos, left[i].Name(), right[i].Name())
			}
		}
		pos = next
	}
	seed := uint64(0)
	random := func() uint64 { seed += 0x9e3779b97f4a7c15; return seed * (seed >> 31) }
	one, _ := a.Random(3, random)
	seed = 0
	if other, _ := b.Random(3, random); !bytes.Equal(one.Name(), other.Name()) {
		t.Errorf("the same numbers choose %s and %s", one.Name(), other.Name())
	}
	b.Own(3, b.Lookup(3, []byte("5"))).(*value.Number).N = 2
	if a.Digest() == b.Digest() {
		t.Error("the digest does not depend on a value")
	}
}

// TestNextDue expects the earliest expiry time of all databases.
func TestNextDue(t *testing.T) {
	s := New(0)
	if _, ok := s.NextDue(); ok {
		t.Error("an empty store has something due")
	}
	for db, at := range map[uint8]int64{0: 900, 4: 300, 15: 500} {
		s.SetExpire(db, s.Create(db, []byte("k"), &value.Number{}), at)
	}
	if ms, ok := s.NextDue(); !ok || ms != 300 {
		t.Errorf("next due %d, %v", ms, ok)
	}
	if ent, ok := s.NextExpiringKey(4); !ok || ent.Expired(299) || !ent.Expired(300) {
		t.Errorf("first due %v, %v", ent, ok)
	}
	s.Flush(4)
	if ms, ok := s.NextDue(); !ok || ms != 500 {
		t.Errorf("after a flush: next due %d, %v", ms, ok)
	}
}
