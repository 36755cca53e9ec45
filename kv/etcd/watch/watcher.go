package watch

import "pingd/kv/engine/mvcc"

// Options describe one watch.
type Options struct {
	Range mvcc.KeyRange
	// Start is the first revision to report. It is positive: for "from now on", callers pass the
	// revision after that of store.Serializable. It may be in the future.
	Start           int64
	PrevKV          bool
	NoPut, NoDelete bool
	ProgressNotify  bool
	// OneRevision limits each batch to one revision, for a caller that needs only the next change.
	OneRevision bool
	// Internal marks a watch that the node needs for itself. Hub.Count and the limits ignore it.
	Internal bool
}

// accepts reports whether a change within the range passes the filters.
func (o *Options) accepts(kv *mvcc.KeyValue) bool {
	if kv.Deleted() {
		return !o.NoDelete
	}
	return !o.NoPut
}

func (o *Options) singleKey() bool { return len(o.Range.End) == 0 }
func (o *Options) keyBytes() int   { return len(o.Range.Key) + len(o.Range.End) }

// state says what a watch has yet to report. The package comment lists the transitions.
type state uint8

const (
	// synced means that the watch has reported everything up to the dispatched revision.
	synced state = iota
	// notified means that only the revision of the cursor has unreported changes.
	notified
	// behind means that the reader must search the history from the cursor on.
	behind
	// ended means that the watch has been removed from its stream.
	ended
)

// watcher is one watch. The fields before state never change; Hub.mu protects the others.
type watcher struct {
	id     int64
	stream *Stream
	Options
	// compacted is the compacted revision at the time when the watch was added. The keyspace keeps older
	// history for a few seconds, but only for the watches that were already running.
	compacted int64

	state state
	// cursor is the first revision that has not been reported. While the watch is synced, it is only
	// a lower bound: the true cursor is at least the revision after Hub.revision.
	cursor int64
	// sentEvents is set if the watch has reported events in the current progress interval.
	sentEvents bool

	group    *group // the entry of the index, or nil
	position int    // in group.watchers

	queue          *queue // the queue that holds the watch, or nil
	previous, next *watcher
}

func (w *watcher) startsTooEarly() bool { return w.Start < w.compacted }

// queue is a first-in, first-out list of watches from which any watch can be removed in constant
// time.
type queue struct{ first, last *watcher }

func (q *queue) push(w *watcher) {
	w.queue = q
	w.previous = q.last
	if q.last == nil {
		q.first = w
	} else {
		q.last.next = w
	}
	q.last = w
}

// dequeue removes the watch from its queue, if it is in one.
func (w *watcher) dequeue() {
	q := w.queue
	if q == nil {
		return
	}
	if w.previous == nil {
		q.first = w.next
	} else {
		w.previous.next = w.next
	}
	if w.next == nil {
		q.last = w.previous
	} else {
		w.next.previous = w.previous
	}
	w.queue, w.previous, w.next = nil, nil, nil
}
