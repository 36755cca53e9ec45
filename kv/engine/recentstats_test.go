package engine

import (
	"runtime"
	"testing"
)

func TestRecentStatsWhileAnEntryRuns(t *testing.T) {
	e := New(Options{})
	set := func(key string) []Command {
		return []Command{{Proto: 2, Args: [][]byte{[]byte("SET"), []byte(key), []byte("v")}}}
	}
	awaitKeys := func(want int) {
		for e.RecentStats().Keys[0] != want { // a busy machine may miss statsWait
			runtime.Gosched()
		}
	}
	e.Apply(Stamp{}, set("a"), &Replies{})
	awaitKeys(1)
	e.ApplyTogether(func(apply func(Stamp, []Command, *Replies)) {
		apply(Stamp{}, set("b"), &Replies{})
		if keys := e.RecentStats().Keys[0]; keys != 1 || e.WaitsForRead() {
			t.Errorf("during the entry: %d keys, waits for a read: %t", keys, e.WaitsForRead())
		}
	})
	awaitKeys(2)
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
