package mvcc

import (
	"errors"
	"slices"
	"testing"
	"time"
)

func TestCompactTakesEffectAtOnceButSparesRunningWatchers(t *testing.T) {
	f := newFixture(t, Settings{})
	f.must(Request{Compact: &Compact{Revision: 0}}) // etcd accepts this once
	f.refuse(Request{Compact: &Compact{Revision: 0}}, ErrCompacted)
	f.run(putOp("a", "1"))
	f.run(putOp("a", "2"))
	f.run(deleteOp("a", ""))
	f.refuse(Request{Compact: &Compact{Revision: 5}}, ErrFutureRevision)
	f.must(Request{Compact: &Compact{Revision: 4}})
	f.Maintain(f.now)
	if _, err := f.View().Read(&Op{Range: &Range{KeyRange: span("a", ""), Revision: 3}}); !errors.Is(err, ErrCompacted) {
		t.Errorf("read below the compacted revision: got %v", err)
	}
	if changes := slices.Collect(f.View().Changes(2)); len(changes) != 3 {
		t.Errorf("a running watcher gets %s", describe(changes))
	}

	f.idle(2 * graceMillis)
	deletion := &KeyValue{Key: []byte("a"), ModRevision: 4}
	checkKeyValues(t, "changes at the compacted revision", slices.Collect(f.View().Changes(2)), []*KeyValue{deletion})
	if got, want := f.stats().HistoryBytes, changeBytes+deletion.size(); got != want || f.View().Oldest() != 4 {
		t.Errorf("the history begins at %d and has %d bytes, want %d", f.View().Oldest(), got, want)
	}
}

func TestHistoryEndsAtItsAgeWithFewWakeups(t *testing.T) {
	f := newFixture(t, Settings{HistoryAge: 1000 * time.Second})
	for range 1500 {
		f.now += 1000
		f.Maintain(f.now)
		f.run(putOp("a", ""))
	}
	if stats := f.stats(); stats.Revision-stats.Compacted != 1000 {
		t.Errorf("one put per second: got %+v, want 1000 revisions of history", stats)
	}
	if calls := f.idle(1100_000); calls > 11 {
		t.Errorf("the idle store was woken %d times", calls)
	}
	if _, due := f.NextDue(); due || f.stats().Compacted != f.stats().Revision {
		t.Errorf("at the end: due %t, %+v", due, f.stats())
	}
}

// The time stands still and Maintain is never called, as within one log entry.
func TestHistoryIsBoundedAtAnyWriteRate(t *testing.T) {
	const limit = 1 << 20
	f := newFixture(t, Settings{HistoryBytes: limit})
	large := string(make([]byte, 100_000))
	var peak int64
	for i := range 10_200 {
		if i < 10_000 {
			f.run(putOp("small", ""))
			f.run(deleteOp("small", ""))
		} else {
			f.run(putOp("large", large))
		}
		peak = max(peak, f.stats().HistoryBytes)
	}
	// Each small put also leaves a deletion of the same size.
	if peak > 5*limit || f.stats().HistoryBytes > 2*limit+int64(len(large)) {
		t.Errorf("the history had up to %d bytes, and has %d", peak, f.stats().HistoryBytes)
	}
	f.idle(2 * graceMillis)
	if got := f.stats().HistoryBytes; got > limit || got < limit/2 {
		t.Errorf("after the grace period the history has %d bytes", got)
	}
}

func TestLargeDeletionStaysReadableAndIsFreedInBoundedSteps(t *testing.T) {
	const keys = 2 * maintainTrims
	f := newFixture(t, Settings{HistoryBytes: 10_000})
	f.fill("k", keys, nil, 0)
	f.idle(time.Minute.Milliseconds())
	before := f.run(putOp("a", "")).Revision
	f.run(deleteOp("k", "l"))
	f.run(putOp("a", ""))
	f.Maintain(f.now + graceMillis - 1)
	result, err := f.View().Read(&Op{Range: &Range{KeyRange: span("k", "l"), Revision: before, CountOnly: true}})
	if err != nil || result.Range.Count != keys {
		t.Fatalf("read before the deletion: got %+v, %v", result.Range, err)
	}

	f.now += graceMillis
	calls := 0
	for ; f.stats().HistoryBytes > 10_000 && calls < 100; calls++ {
		f.Maintain(f.now)
		f.Store = restore(t, f.View())
	}
	if calls < 4 || calls > 5 {
		t.Errorf("freeing %d keys took %d calls of Maintain", keys, calls)
	}
}
