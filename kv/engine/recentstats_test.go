package engine

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// Status pages must not hang while a long entry locks the store. RecentStats gives up after
// statsWait and returns the previous numbers, and is current again after the entry. The test runs
// in fake time.
func TestRecentStatsWhileAnEntryRuns(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		e := New(Options{})
		e.Apply(Stamp{}, []Command{newCommand("SET", "a", "v")}, &Replies{})
		if keys := e.RecentStats().Keys[0]; keys != 1 {
			t.Errorf("before the entry: %d keys", keys)
		}
		// Fake time stops while a goroutine waits for the store's lock, so this waits for a channel first.
		unlocked := make(chan struct{})
		readStats := func() Stats {
			<-unlocked
			return e.Stats()
		}
		e.ApplyTogether(func(apply func(Stamp, []Command, *Replies)) {
			apply(Stamp{}, []Command{newCommand("SET", "b", "v")}, &Replies{})
			start := time.Now()
			for range 2 { // the second call does not wait again
				if keys := e.recent.get(readStats).Keys[0]; keys != 1 || e.WaitsForRead() || time.Since(start) != statsWait {
					t.Errorf("during the entry: %d keys after %v, waits for a read: %t", keys, time.Since(start), e.WaitsForRead())
				}
			}
		})
		close(unlocked)
		synctest.Wait()
		if keys := e.RecentStats().Keys[0]; keys != 2 {
			t.Errorf("after the entry: %d keys", keys)
		}
	})
}

// WaitsForRead is true exactly while Apply waits for a lock that a reader holds.
func TestWaitsForRead(t *testing.T) {
	e := New(Options{})
	e.store.RLock()
	applied := make(chan struct{})
	go func() {
		defer close(applied)
		e.Apply(Stamp{}, nil, &Replies{})
	}()
	for !e.WaitsForRead() {
		runtime.Gosched()
	}
	e.store.RUnlock()
	<-applied
	if e.WaitsForRead() {
		t.Error("still waits after the entry")
	}
}
