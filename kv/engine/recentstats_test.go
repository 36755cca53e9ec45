package engine

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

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
