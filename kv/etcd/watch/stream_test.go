package watch

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
	"weak"

	"pingd/integration/testkit"
	"pingd/kv/engine/mvcc"
)

func TestCompactionEndsOnlyWatchesThatFellBehind(t *testing.T) {
	k := newKeyspace(t)
	hub := NewHub(k)
	s := open(t, hub,
		Options{Range: key("quiet"), Start: 2},
		Options{Range: key("busy"), Start: 2, NoPut: true},
		Options{Range: key("busy"), Start: 2})
	for range 3 {
		k.apply(put("busy", "v"))
		k.show(hub)
	}
	k.discard(4)
	k.apply(put("quiet", "v"), remove(key("busy")))
	k.show(hub)
	expect(t, s, "2: compacted 4; 0: quiet@5; 1: busy@5")
	if s.Has(2) || hub.Count() != 2 {
		t.Errorf("the compacted watch remains: %d watches", hub.Count())
	}
	expect(t, open(t, hub, Options{Range: key("quiet"), Start: 3}, Options{Range: key("busy"), Start: 4}),
		"0: compacted 4; 1: busy@4 busy@5")
}

// One log entry can hold writes and their compaction, so the dispatcher never sees a view in between.
func TestCompactionRightAfterWritesLosesNothing(t *testing.T) {
	k := newKeyspace(t)
	hub := NewHub(k)
	s := open(t, hub, Options{Range: prefix("quiet"), Start: 2}, Options{Range: key("a"), Start: 2})
	k.apply(put("a", "v"))
	k.apply(put("a", "v"))
	k.request(&mvcc.Request{Compact: &mvcc.Compact{Revision: k.apply(put("b", "v"))}})
	k.store.Maintain(k.now)
	k.show(hub)
	expect(t, s, "1: a@2 a@3")
	expect(t, open(t, hub, Options{Range: key("a"), Start: 2}), "0: compacted 4")
}

func TestSnapshotThatSkipsRevisions(t *testing.T) {
	k := newKeyspace(t)
	k.apply(put("unchanged", "v"), put("changed", "v"))
	hub := NewHub(k)
	k.show(hub)
	unchanged := open(t, hub, Options{Range: key("unchanged"), Start: 3})
	changed := open(t, hub, Options{Range: key("changed"), Start: 3})
	shortLived := open(t, hub, Options{Range: key("short-lived"), Start: 3})
	future := open(t, hub, Options{Range: prefix("u"), Start: 5})

	k.apply(put("changed", "w"), put("short-lived", "v"))
	k.apply(remove(key("short-lived")))
	k.discard(k.apply(put("unchanged-sibling", "v")))
	k.show(hub)
	k.apply(put("unchanged", "w"))
	k.show(hub)
	expect(t, unchanged, "0: unchanged@6")
	expect(t, changed, "0: compacted 5")
	expect(t, shortLived, "0: compacted 5")
	expect(t, future, "0: unchanged-sibling@5 unchanged@6")
}

func TestBatchesAreBoundedAndWatchesTakeTurns(t *testing.T) {
	k := newKeyspace(t)
	large := strings.Repeat("x", maxBatchBytes/2)
	for range 3 {
		k.apply(put("large/1", large), put("large/2", large), put("large/3", "v"))
	}
	for range maxBatchRevisions + 1 {
		k.apply(put("small", "v"))
	}
	hub := NewHub(k)
	k.show(hub)
	var got []string
	for _, b := range drain(open(t, hub, Options{Range: prefix("large"), Start: 1}, Options{Range: key("small"), Start: 1})) {
		got = append(got, fmt.Sprintf("%d:%d", b.ID, len(b.Events)))
	}
	if want := "[0:3 1:1000 0:3 1:1 0:3]"; fmt.Sprint(got) != want {
		t.Errorf("got batches of %v events, want %v", got, want)
	}
}

func TestProgressRequestIsAnsweredDuringConstantWrites(t *testing.T) {
	k := newKeyspace(t)
	hub := NewHub(k)
	s := open(t, hub, Options{Range: key("a"), Start: 2}, Options{Range: key("a"), Start: 2})
	s.RequestProgress(3)
	var batches []Batch
	for range 6 {
		k.apply(put("a", "v"))
		k.show(hub)
		batch, _ := pollIfReady(s)
		batches = append(batches, batch)
	}
	want := "0: a@2; 1: a@2 a@3; 0: a@3; -1: progress 3; 0: a@4 a@5 a@6; 1: a@4 a@5 a@6 a@7"
	if got := summarize(batches...); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestProgressRequestIsIgnoredAsInEtcd(t *testing.T) {
	hub := NewHub(newKeyspace(t))
	empty := open(t, hub)
	empty.RequestProgress(1)
	expect(t, empty, "")

	s := open(t, hub, Options{Range: key("a"), Start: 2}, Options{Range: key("a"), Start: 100})
	s.RequestProgress(1)
	expect(t, s, "")
	s.Cancel(1)
	s.RequestProgress(1)
	expect(t, s, "-1: progress 1")
}

func TestPeriodicProgressOfQuietWatches(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		k := newKeyspace(t)
		s := open(t, runHub(t, k),
			Options{Range: key("quiet"), Start: 2, ProgressNotify: true},
			Options{Range: key("a"), Start: 2, ProgressNotify: true},
			Options{Range: key("future"), Start: 100, ProgressNotify: true},
			Options{Range: key("silent"), Start: 2})
		start := time.Now()
		next := func(want string, intervals time.Duration) {
			t.Helper()
			batch, err := s.Next(t.Context())
			if got := summarize(batch); err != nil || got != want || time.Since(start) != intervals*ProgressInterval {
				t.Fatalf("got %q, %v after %v, want %q", got, err, time.Since(start), want)
			}
		}
		k.apply(put("a", "v"))
		k.publish(k.store.View())
		next("1: a@2", 0)
		next("0: progress 2", 1)
		s.Cancel(0)
		next("1: progress 2", 2)
		next("1: progress 2", 3)
	})
}

func TestStalledReaderCostsNothing(t *testing.T) {
	k := newKeyspace(t)
	hub := NewHub(k)
	s := open(t, hub, Options{Range: prefix("a"), Start: 2})
	k.apply(put("a", "v"))
	k.show(hub)
	expect(t, s, "0: a@2")
	old := weak.Make(k.Current())
	for range 2 {
		k.apply(put("a", "v"))
		k.show(hub)
	}
	runtime.GC()
	if old.Value() != nil || !hub.index.empty() {
		t.Errorf("old view retained: %v; index empty: %v", old.Value() != nil, hub.index.empty())
	}
	expect(t, s, "0: a@3 a@4")
}

func TestAddRefuses(t *testing.T) {
	hub := NewHub(newKeyspace(t))
	s := open(t, hub, Options{Range: key("a"), Start: 2})
	refused := func(id int64, r mvcc.KeyRange, want error) {
		t.Helper()
		if err := s.Add(id, Options{Range: r, Start: 2}); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	refused(0, key("b"), ErrDuplicateID)
	refused(1, mvcc.KeyRange{Key: []byte("b"), End: []byte("b")}, ErrEmptyRange)
	hub.keyBytes = MaxKeyBytes - 1
	refused(1, key("bb"), ErrTooManyWatches)
	hub.watches = MaxWatches
	refused(1, key("b"), ErrTooManyWatches)
	s.Cancel(0)
	refused(1, key("bb"), nil)
	s.Close()
	refused(2, key("b"), ErrClosed)
}

// If the cost were the product of watches and changes, each phase would take billions of steps.
func TestManyWatches(t *testing.T) {
	const perRevision = 100
	keys := testkit.Cases(25_000, 100_000)
	if testing.Short() {
		keys = 1000
	}
	k := newKeyspace(t)
	hub := NewHub(k)
	s := open(t, hub)
	name := func(i int) string { return fmt.Sprintf("%06d/", i) }
	putAll := func() {
		for i := 0; i < keys; i += perRevision {
			var ops []mvcc.Op
			for j := range perRevision {
				ops = append(ops, put(name(i+j), "v"))
			}
			k.apply(ops...)
		}
		k.show(hub)
	}
	expectEach := func(events int) {
		t.Helper()
		batches := drain(s)
		if len(batches) != keys {
			t.Fatalf("got %d batches, want %d", len(batches), keys)
		}
		for _, b := range batches {
			if len(b.Events) != events || string(b.Events[0].KV.Key) != name(int(b.ID)) {
				t.Fatalf("got %s", summarize(b))
			}
		}
	}

	putAll()
	for i := range keys {
		r := key(name(i))
		if i%2 == 0 {
			r = prefix(name(i))
		}
		if err := s.Add(int64(i), Options{Range: r, Start: 1}); err != nil {
			t.Fatal(err)
		}
	}
	expectEach(1) // from the history
	k.apply(remove(prefix("0")))
	k.show(hub)
	expectEach(1) // from one huge revision
}

func TestConcurrentReadersSeeEveryRevisionOnce(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		const last = 2000
		k := newKeyspace(t)
		hub := runHub(t, k)
		var readers sync.WaitGroup
		for range 4 {
			s := open(t, hub, Options{Range: prefix("a"), Start: 2})
			readers.Go(func() {
				for id := range int64(200) {
					_ = s.Add(id+1, Options{Range: key("a1"), Start: 2 + id})
					s.RequestProgress(1)
					s.Cancel(id + 1)
				}
			})
			readers.Go(func() {
				for events := int64(0); events < 2*(last-1); {
					batch, err := s.Next(t.Context())
					if err != nil || batch.ID > 0 {
						continue
					}
					for _, e := range batch.Events {
						if e.KV.ModRevision != 2+events/2 {
							t.Errorf("event %d has revision %d", events, e.KV.ModRevision)
						}
						events++
					}
					if events != 2*(batch.Revision-1) {
						t.Errorf("%d events up to revision %d", events, batch.Revision)
						return
					}
				}
			})
		}
		for k.apply(put("a1", "v"), put("a2", "v")) < last {
			k.publish(k.store.View())
			runtime.Gosched()
		}
		k.publish(k.store.View())
		readers.Wait()
	})
}
