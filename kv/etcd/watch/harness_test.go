package watch

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/kv/engine/mvcc"
)

// keyspace is a real store that publishes its views as a node does. One goroutine writes to it.
type keyspace struct {
	t     testing.TB
	store *mvcc.Store
	now   int64

	mu      sync.Mutex
	view    *mvcc.View
	changed chan struct{}
}

func newKeyspace(t testing.TB) *keyspace {
	k := &keyspace{t: t, store: mvcc.New(), now: 1e12, changed: make(chan struct{})}
	k.view = k.store.View()
	return k
}

func (k *keyspace) Current() *mvcc.View {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.view
}

func (k *keyspace) Changed() <-chan struct{} {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.changed
}

func (k *keyspace) publish(view *mvcc.View) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.view = view
	close(k.changed)
	k.changed = make(chan struct{})
}

// apply commits operations as one revision, without publishing it.
func (k *keyspace) apply(ops ...mvcc.Op) int64 {
	return k.request(&mvcc.Request{Op: mvcc.Op{Txn: &mvcc.Txn{Success: ops}}})
}

func (k *keyspace) request(req *mvcc.Request) int64 {
	response, err := k.store.Apply(mvcc.Env{Now: k.now}, req)
	if err != nil {
		k.t.Fatal(err)
	}
	return response.Revision
}

// discard compacts the history before a revision and waits until it is really gone.
func (k *keyspace) discard(revision int64) {
	k.request(&mvcc.Request{Compact: &mvcc.Compact{Revision: revision}})
	for range 100 {
		k.now += time.Second.Milliseconds()
		k.store.Maintain(k.now)
		if k.store.View().Oldest() == revision || revision == 1 {
			return
		}
	}
	k.t.Fatalf("the history before %d is still there", revision)
}

// show publishes the latest view and dispatches it, for tests in which the hub does not run.
func (k *keyspace) show(hub *Hub) { k.showView(hub, k.store.View()) }

func (k *keyspace) showView(hub *Hub, view *mvcc.View) {
	k.publish(view)
	hub.dispatch(view)
}

func put(key, value string) mvcc.Op {
	return mvcc.Op{Put: &mvcc.Put{Key: []byte(key), Value: []byte(value)}}
}

func remove(r mvcc.KeyRange) mvcc.Op { return mvcc.Op{Delete: &mvcc.Delete{KeyRange: r}} }

func key(k string) mvcc.KeyRange    { return mvcc.KeyRange{Key: []byte(k)} }
func prefix(p string) mvcc.KeyRange { return mvcc.Prefix([]byte(p)) }

func runHub(t *testing.T, k *keyspace) *Hub {
	hub := NewHub(k)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = hub.Run(ctx) })
	t.Cleanup(func() {
		cancel()
		wg.Wait()
	})
	return hub
}

// open returns a stream with the watches 0, 1 and so on.
func open(t testing.TB, hub *Hub, watches ...Options) *Stream {
	t.Helper()
	s := hub.NewStream()
	t.Cleanup(s.Close)
	for id, opts := range watches {
		if err := s.Add(int64(id), opts); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// pollIfReady returns the next batch, unless the stream would block. It relies on Ready, so a missing
// wake-up loses batches.
func pollIfReady(s *Stream) (Batch, bool) {
	for {
		select {
		case <-s.Ready():
			if batch, ok := s.Poll(); ok {
				return batch, true
			}
		default:
			return Batch{}, false
		}
	}
}

func drain(s *Stream) []Batch {
	var batches []Batch
	for batch, ok := pollIfReady(s); ok; batch, ok = pollIfReady(s) {
		batches = append(batches, batch)
	}
	return batches
}

// summarize returns a text such as "0: a@2 b@2; 1: compacted 5; -1: progress 7".
func summarize(batches ...Batch) string {
	var parts []string
	for _, b := range batches {
		text := fmt.Sprintf("%d:", b.ID)
		if b.Compacted != 0 {
			text += fmt.Sprintf(" compacted %d", b.Compacted)
		} else if len(b.Events) == 0 {
			text += fmt.Sprintf(" progress %d", b.Revision)
		}
		for _, e := range b.Events {
			text += fmt.Sprintf(" %s@%d", e.KV.Key, e.KV.ModRevision)
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, "; ")
}

func expect(t *testing.T, s *Stream, want string) {
	t.Helper()
	if got := summarize(drain(s)...); got != want {
		t.Fatalf("got batches %q, want %q", got, want)
	}
}
