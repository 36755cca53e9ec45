package keyspace

import (
	"bytes"
	"testing"
)

// Freeze and Snapshot each open a view of the state, and each view saves an entry before it
// changes. A rollback puts those entries back in the table. Neither view may then see them twice.
func TestRollbackDuringHashAndSnapshot(t *testing.T) {
	hash := func(f *Frozen) StateHash {
		defer f.Close()
		h, err := f.Hash(func() error { return nil })
		if err != nil {
			t.Fatal(err)
		}
		return h
	}
	s := New(0)
	changed, removed := s.CreateString(0, []byte("a"), []byte("old")), s.CreateString(0, []byte("b"), []byte("old"))
	want := hash(s.Freeze())
	frozen, snap := s.Freeze(), s.Snapshot()
	defer snap.Close()
	s.Savepoint()
	s.Touch(0, changed)
	s.ReplaceString(0, changed, []byte("new"))
	s.Remove(0, removed)
	s.Rollback()

	var written bytes.Buffer
	restored := New(0)
	if _, err := snap.WriteTo(&written); err != nil || restored.Restore(&written) != nil {
		t.Fatalf("the snapshot cannot be written and restored: %v", err)
	}
	if live, copied := hash(frozen), hash(restored.Freeze()); live != want || copied != want {
		t.Errorf("hashes %x and %x, want %x", live, copied, want)
	}
}
