package watch

import (
	"bytes"
	"context"
	"sync"

	"pingd/kv/engine/mvcc"
)

// These are the limits of one node.
const (
	// MaxWatches is the number of watches that may be open.
	MaxWatches = 500_000
	// MaxKeyBytes is the total length of the keys and range ends of all open watches.
	MaxKeyBytes = 128 << 20
)

// maxStepsPerLock is the number of changes and matches after which the dispatcher releases Hub.mu
// at the next revision, so that readers can proceed during a long backlog.
const maxStepsPerLock = 1024

// Source is the keyspace of a node. *store.Store implements it.
type Source interface {
	Current() *mvcc.View
	Changed() <-chan struct{}
}

// Hub serves all watches of a node. It is safe for concurrent use.
type Hub struct {
	source Source

	// mu protects the fields below, and all streams and watches of the hub. Readers do not hold it
	// while they search the history.
	mu sync.Mutex
	// view is the only view that the package retains.
	view *mvcc.View
	// revision is the last revision that has been dispatched. It is at most that of view, and no watch
	// reports anything later.
	revision int64
	index    index
	// waiting holds the streams whose progress request needs a later revision.
	waiting map[*Stream]struct{}
	// watches and keyBytes count toward MaxWatches and MaxKeyBytes.
	watches, keyBytes int
	// matches is a buffer for the results of the index.
	matches []*watcher
}

// NewHub returns a hub for the keyspace. Watches see new changes only while Run runs.
func NewHub(source Source) *Hub {
	view := source.Current()
	return &Hub{
		source:   source,
		view:     view,
		revision: view.Revision(),
		index:    index{keys: map[string]*group{}},
		waiting:  map[*Stream]struct{}{},
	}
}

// Run dispatches changes until ctx is done, and then returns nil.
func (h *Hub) Run(ctx context.Context) error {
	for {
		changed := h.source.Changed()
		h.dispatch(h.source.Current())
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// Count returns the number of watches that clients have open.
func (h *Hub) Count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.watches
}

// dispatch makes view the current view and notifies the watches that its new changes match.
func (h *Hub) dispatch(view *mvcc.View) {
	for done := false; !done; {
		done = h.dispatchPart(view)
	}
}

// dispatchPart dispatches a bounded number of complete revisions and reports whether the hub has
// reached the revision of view.
func (h *Hub) dispatchPart(view *mvcc.View) (done bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer h.wakeWaitingStreams()

	switch {
	case view.Revision() < h.revision:
		h.rewind(view.Revision())
	case view.Oldest() > h.revision+1:
		h.skipDiscardedRevisions(view)
	}
	h.view = view

	steps := 0
	for kv := range view.Changes(h.revision + 1) {
		if h.index.empty() {
			break
		}
		if kv.ModRevision > h.revision && steps >= maxStepsPerLock {
			return false
		}
		h.revision = kv.ModRevision
		h.matches = h.index.appendMatching(h.matches[:0], kv.Key)
		for _, w := range h.matches {
			h.notify(w, kv)
		}
		steps += 1 + len(h.matches)
		clear(h.matches)
	}
	h.revision = view.Revision()
	return true
}

// notify tells a watch in the index about a change within its range.
func (h *Hub) notify(w *watcher, kv *mvcc.KeyValue) {
	if kv.ModRevision < w.cursor || !w.accepts(kv) {
		return
	}
	switch {
	case w.state == synced:
		w.state = notified
		w.cursor = kv.ModRevision
		w.stream.enqueue(w)
	case kv.ModRevision > w.cursor:
		h.markBehind(w)
	}
}

// markSynced records that a watch has nothing to report before cursor, which is after h.revision.
func (h *Hub) markSynced(w *watcher, cursor int64) {
	w.state = synced
	w.cursor = cursor
	w.dequeue()
	h.index.add(w)
}

// markBehind leaves it to the reader to find the changes from the cursor of the watch on.
func (h *Hub) markBehind(w *watcher) {
	w.state = behind
	h.index.remove(w)
	w.stream.enqueue(w)
}

// rewind handles a view that is older than the dispatched revision. The dispatcher will see the
// same revisions again, so the implicit cursors must become explicit.
func (h *Hub) rewind(revision int64) {
	for _, w := range h.index.all() {
		if w.state == synced {
			w.cursor = max(w.cursor, h.revision+1)
		} else {
			h.markBehind(w)
		}
	}
	h.revision = revision
}

// skipDiscardedRevisions handles a view whose history begins after revisions that the dispatcher
// has not seen. Only a key that exists unchanged in both views is known to have been quiet. Any
// other key may have been created and deleted in between.
func (h *Hub) skipDiscardedRevisions(view *mvcc.View) {
	for _, w := range h.index.all() {
		if w.state == synced {
			w.cursor = max(w.cursor, h.revision+1)
			if w.cursor >= view.Oldest() {
				continue
			}
			if w.singleKey() && unchanged(h.view.Get(w.Range.Key), view.Get(w.Range.Key)) {
				continue
			}
		}
		h.markBehind(w)
	}
	h.revision = view.Oldest() - 1
}

// unchanged compares the values too, because keys that are loaded from another cluster keep the
// revisions that they had there.
func unchanged(before, after *mvcc.KeyValue) bool {
	return before != nil && after != nil &&
		before.ModRevision == after.ModRevision && bytes.Equal(before.Value, after.Value)
}

func (h *Hub) wakeWaitingStreams() {
	for s := range h.waiting {
		if h.revision >= s.progress.minRevision {
			delete(h.waiting, s)
			s.wake()
		}
	}
}
