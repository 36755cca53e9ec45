package node

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// With --data-slots, several store nodes share one data directory. Each process locks a numbered
// subdirectory, its slot, and is named after it. The node in the first slot is the founder, which
// starts the cluster that the other nodes join.

// claim claims the lowest free slot in dir, as a starting process does.
func claim(t *testing.T, dir string) *dataSlot {
	t.Helper()
	s, err := claimSlot(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.lock.Close() })
	return s
}

func releaseSlots(t *testing.T, all ...*dataSlot) {
	t.Helper()
	for _, s := range all {
		if err := s.release(); err != nil {
			t.Fatal(err)
		}
	}
}

// writeMark writes a file that identifies the slot, and reports whether it existed.
func writeMark(t *testing.T, s *dataSlot) (existed bool) {
	t.Helper()
	path := filepath.Join(s.dir, "log")
	text, err := os.ReadFile(path)
	if err == nil && string(text) != s.name {
		t.Errorf("%s holds the file of %s", s.name, text)
	}
	existed = err == nil
	if err := os.WriteFile(path, []byte(s.name), 0o600); err != nil {
		t.Fatal(err)
	}
	return existed
}

// A process that takes over a slot finds the data of its predecessor, and the founder stays the
// same.
func TestSlotsAreFoundAgain(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data") // absent at first
	a, b, c := claim(t, dir), claim(t, dir), claim(t, dir)
	for i, s := range []*dataSlot{a, b, c} {
		if want := []string{"store-1", "store-2", "store-3"}[i]; s.name != want || filepath.Base(s.dir) != want {
			t.Errorf("slot %d: %+v", i, s)
		}
		if s.founder != (i == 0) {
			t.Errorf("%s: founder %v", s.name, s.founder)
		}
		writeMark(t, s)
	}
	// A node in the middle is replaced.
	releaseSlots(t, b)
	b = claim(t, dir)
	if b.name != "store-2" || b.founder || !writeMark(t, b) {
		t.Errorf("second slot after it was claimed again: %+v", b)
	}
	// Fewer nodes run, then as many as before. The first is still the founder.
	releaseSlots(t, a, c)
	a = claim(t, dir)
	if a.name != "store-1" || !a.founder || !writeMark(t, a) {
		t.Errorf("first slot: %+v", a)
	}
	c = claim(t, dir)
	if c.name != "store-3" || !writeMark(t, c) {
		t.Errorf("third slot: %+v", c)
	}
}

// A founder whose directory was lost must join the others, not start a second cluster.
func TestLostFounderJoins(t *testing.T) {
	dir := t.TempDir()
	a, b := claim(t, dir), claim(t, dir)
	releaseSlots(t, a, b)
	if err := os.RemoveAll(a.dir); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		a = claim(t, dir)
		if a.name != "store-1" || a.founder {
			t.Errorf("%+v", a)
		}
		releaseSlots(t, a)
	}
}

// The data of a node that was removed from the cluster is set aside, so its slot is empty again.
func TestRemovedNodeStartsAsNew(t *testing.T) {
	dir := t.TempDir()
	a := claim(t, dir)
	for range 2 { // data that was set aside before is replaced
		b := claim(t, dir)
		writeMark(t, b)
		if err := b.setAside(); err != nil {
			t.Fatal(err)
		}
		releaseSlots(t, b)
		again := claim(t, dir)
		if again.name != "store-2" || again.founder || writeMark(t, again) {
			t.Errorf("%+v", again)
		}
		if _, err := os.Stat(filepath.Join(dir, "store-2.removed", "log")); err != nil {
			t.Error(err)
		}
		releaseSlots(t, again)
	}
	releaseSlots(t, a)
}

// Processes that start at the same moment get different slots, and one is the founder.
func TestSlotsClaimedAtOnce(t *testing.T) {
	dir := t.TempDir()
	const n = 20
	slots := make([]*dataSlot, n)
	var wg sync.WaitGroup
	for i := range slots {
		wg.Go(func() {
			var err error
			slots[i], err = claimSlot(dir)
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	names, founders := map[string]bool{}, 0
	for _, s := range slots {
		if s == nil {
			continue
		}
		names[s.name] = true
		if s.founder {
			founders++
		}
		releaseSlots(t, s)
	}
	if len(names) != n || founders != 1 {
		t.Errorf("%d names, %d founders", len(names), founders)
	}
}

func TestSlotsFull(t *testing.T) {
	dir := t.TempDir()
	for range maxSlots {
		claim(t, dir)
	}
	if _, err := claimSlot(dir); !errors.Is(err, errSlotsFull) {
		t.Errorf("claiming more than maxSlots: %v", err)
	}
}

func TestSlotsInUnusableDirectory(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := claimSlot(file); err == nil {
		t.Error("accepted a file as the data directory")
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "store-1"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := claimSlot(dir); err == nil {
		t.Error("accepted a file as a slot")
	}
	// The failed claim must not keep its lock.
	if err := os.Remove(filepath.Join(dir, "store-1")); err != nil {
		t.Fatal(err)
	}
	if s := claim(t, dir); s.name != "store-1" {
		t.Errorf("%+v", s)
	}
}

// The process that created the first slot was killed before it wrote the marker file. The next
// process must become the founder, or no cluster would ever start.
func TestFounderAfterAKill(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "store-1"), 0o700); err != nil {
		t.Fatal(err)
	}
	a, b := claim(t, dir), claim(t, dir)
	if a.name != "store-1" || !a.founder || b.founder {
		t.Errorf("first %+v, second %+v", a, b)
	}
}
