package watch

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"pingd/kv/engine/mvcc"
)

// These are the errors of Stream.Add. The first two have etcd's texts, which clients display.
var (
	ErrDuplicateID    = errors.New("mvcc: duplicate watch ID provided on the WatchStream")
	ErrEmptyRange     = errors.New("mvcc: watcher range is empty")
	ErrTooManyWatches = fmt.Errorf("too many watches: a node allows %d watches with %d MiB of keys", MaxWatches, MaxKeyBytes>>20)
	ErrClosed         = errors.New("the watch stream is closed")
)

// Batch is the next message for one watch, or a progress notification for AllWatches.
type Batch struct {
	ID int64
	// Revision is for the header. Unless Compacted is set, the watch has now reported every change up
	// to this revision, and none after it.
	Revision  int64
	Events    []mvcc.Event // complete revisions only; none in a progress notification
	Compacted int64        // if not 0, the watch has fallen behind this revision and has ended
}

// Stream is a set of watches with one reader. It queues no events.
//
// Only one goroutine at a time may call Poll or Next. The other methods may be called concurrently
// with them, but then a batch that is being read can still arrive after its watch was canceled. A
// goroutine that selects on Ready and makes all calls itself never sees such a batch.
type Stream struct {
	hub   *Hub
	ready chan struct{} // holds a token if Poll may have work

	// Hub.mu protects the remaining fields.
	watchers map[int64]*watcher // nil after Close
	pending  queue              // the watches that are notified or behind
	progress progress
}

// NewStream returns a stream without watches. The caller must close it.
func (h *Hub) NewStream() *Stream {
	return &Stream{hub: h, ready: make(chan struct{}, 1), watchers: map[int64]*watcher{}}
}

// Add starts a watch under an ID that the caller chooses. If opts.Start has been compacted, Add
// succeeds and the only batch of the watch says so.
func (s *Stream) Add(id int64, opts Options) error {
	if !opts.singleKey() && !upperBoundOf(opts.Range).above(opts.Range.Key) {
		return ErrEmptyRange
	}
	opts.Range = mvcc.KeyRange{Key: bytes.Clone(opts.Range.Key), End: bytes.Clone(opts.Range.End)}
	opts.Start = max(opts.Start, 1)
	h := s.hub
	current := h.source.Current()
	w := &watcher{id: id, stream: s, Options: opts, cursor: opts.Start, compacted: current.Compacted()}

	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case s.watchers == nil:
		return ErrClosed
	case s.watchers[id] != nil:
		return ErrDuplicateID
	case !w.Internal && (h.watches >= MaxWatches || h.keyBytes+w.keyBytes() > MaxKeyBytes):
		return ErrTooManyWatches
	}
	s.watchers[id] = w
	if !w.Internal {
		h.watches++
		h.keyBytes += w.keyBytes()
	}
	if w.startsTooEarly() || w.Start <= h.revision {
		h.markBehind(w)
	} else {
		h.markSynced(w, w.Start)
	}
	s.trackProgress(w, current.Revision())
	return nil
}

// Has reports whether the stream has a watch with this ID.
func (s *Stream) Has(id int64) bool {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	return s.watchers[id] != nil
}

// Cancel ends a watch and reports whether it existed.
func (s *Stream) Cancel(id int64) (found bool) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	w := s.watchers[id]
	if w != nil {
		s.remove(w)
	}
	return w != nil
}

// Close ends all watches of the stream.
func (s *Stream) Close() {
	h := s.hub
	h.mu.Lock()
	watchers := s.watchers
	s.watchers = nil
	h.mu.Unlock()

	// The lock is released after each watch, so that a large stream does not delay the dispatcher.
	for _, w := range watchers {
		h.mu.Lock()
		s.remove(w)
		h.mu.Unlock()
	}
}

func (s *Stream) remove(w *watcher) {
	if w.state == ended {
		return
	}
	h := s.hub
	w.state = ended
	w.dequeue()
	h.index.remove(w)
	if !w.Internal {
		h.watches--
		h.keyBytes -= w.keyBytes()
	}
	delete(s.watchers, w.id)
	s.untrackProgress(w)
}

// enqueue gives a watch a turn after those that are waiting already.
func (s *Stream) enqueue(w *watcher) {
	if w.queue == nil {
		s.pending.push(w)
		s.wake()
	}
}

func (s *Stream) wake() {
	select {
	case s.ready <- struct{}{}:
	default:
	}
}

// Ready returns a channel that receives a value when Poll may have a batch. Call Poll once for each
// value. The channel is always the same.
func (s *Stream) Ready() <-chan struct{} { return s.ready }

// Next blocks until a watch has something to report, or ctx is done.
func (s *Stream) Next(ctx context.Context) (Batch, error) {
	for {
		select {
		case <-s.ready:
			if batch, ok := s.Poll(); ok {
				return batch, nil
			}
		case <-ctx.Done():
			return Batch{}, ctx.Err()
		}
	}
}

// Poll gives one watch its turn, without waiting. It may find nothing although other watches have
// events; Ready then receives another value.
func (s *Stream) Poll() (Batch, bool) {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	defer func() {
		if s.pending.first != nil || s.progress.hasWork() {
			s.wake()
		}
	}()

	if batch, ok := s.nextProgress(); ok {
		return batch, true
	}
	w := s.pending.first
	if w == nil {
		return Batch{}, false
	}
	if w.startsTooEarly() || w.cursor < h.view.Oldest() {
		s.remove(w)
		compacted := max(w.compacted, h.view.Compacted())
		return Batch{ID: w.id, Revision: max(h.revision, compacted), Compacted: compacted}, true
	}
	return s.readEvents(w)
}

// readEvents reads the next batch of a watch from the queue. It releases Hub.mu during the search.
func (s *Stream) readEvents(w *watcher) (Batch, bool) {
	h := s.hub
	from, to := w.cursor, h.revision
	if w.state == notified {
		to = from
	}
	// The watch returns to the index before the search, so that the dispatcher notices the changes
	// that arrive meanwhile.
	if barrier := s.progress.barrier; barrier != 0 && barrier < to {
		to = barrier
		s.holdBack(w)
	} else {
		h.markSynced(w, max(from, h.revision+1))
	}
	if from > to {
		return Batch{}, false
	}

	view := h.view
	h.mu.Unlock()
	events, through := search(view, w, from, to)
	h.mu.Lock()

	if w.state == ended {
		return Batch{}, false
	}
	if through < to {
		w.cursor = through + 1
		w.dequeue()
		h.markBehind(w)
	}
	if len(events) == 0 {
		return Batch{}, false
	}
	w.sentEvents = true
	s.progress.raiseMinRevision(through)
	return Batch{ID: w.id, Revision: through, Events: events}, true
}
