package watch

import (
	"cmp"
	"slices"

	"pingd/kv/engine/mvcc"
)

// A batch ends with the revision at which it reaches one of these limits.
const (
	maxBatchBytes     = 1 << 20
	maxBatchRevisions = 1000
)

// eventOverhead is what each key-value pair counts toward maxBatchBytes besides its key and value.
const eventOverhead = 48

// firstSearchBudget is the number of records that a search examines before it tries the other order.
const firstSearchBudget = 64

// search returns the first batch of events of a watch in the revisions [from, to], and the revision
// up to which the batch is complete.
//
// The history can be read in the order of revisions, which is slow for a small range in a busy
// keyspace, or in the order of keys, which is slow for a large range with few changes. The sizes are
// not known in advance. So search alternates between both orders with a growing budget, and costs a
// small multiple of the cheaper order.
func search(view *mvcc.View, w *watcher, from, to int64) (events []mvcc.Event, through int64) {
	c := collector{view: view, watch: w, from: from, through: to}
	if w.singleKey() {
		c.readSingleKey()
		return c.events, c.through
	}
	for budget := firstSearchBudget; ; budget *= 4 {
		if c.readByRevision(budget) || c.readByKey(budget) {
			return c.events, c.through
		}
	}
}

// collector builds one batch.
type collector struct {
	view  *mvcc.View
	watch *watcher
	// from and through are the first and the last revision that remain to be searched.
	from, through int64

	events           []mvcc.Event
	bytes, revisions int
}

// add appends the next change within the range. It returns false if the batch is complete without
// that change.
func (c *collector) add(kv *mvcc.KeyValue) bool {
	if kv.ModRevision > c.through {
		return false
	}
	if !c.watch.accepts(kv) {
		return true
	}
	if len(c.events) == 0 || c.events[len(c.events)-1].KV.ModRevision != kv.ModRevision {
		if c.full() {
			c.through = kv.ModRevision - 1
			return false
		}
		c.revisions++
	}
	event := mvcc.Event{KV: kv}
	c.bytes += eventSize(kv)
	if c.watch.PrevKV && kv.ModRevision > c.watch.compacted {
		event.Prev = c.view.Previous(kv)
		c.bytes += eventSize(event.Prev)
	}
	c.events = append(c.events, event)
	return true
}

func (c *collector) full() bool {
	if c.watch.OneRevision {
		return c.revisions > 0
	}
	return c.bytes >= maxBatchBytes || c.revisions >= maxBatchRevisions
}

func eventSize(kv *mvcc.KeyValue) int {
	if kv == nil {
		return 0
	}
	return len(kv.Key) + len(kv.Value) + eventOverhead
}

func (c *collector) readSingleKey() {
	for kv := range c.view.History(c.watch.Range, c.from) {
		if kv.ModRevision >= c.from && !c.add(kv) {
			return
		}
	}
}

// readByRevision completes the batch, or returns false after it has passed budget changes of other
// keys. It keeps the complete revisions that it has found until then.
func (c *collector) readByRevision(budget int) (complete bool) {
	checkpoint := *c
	for kv := range c.view.Changes(c.from) {
		if kv.ModRevision > c.through {
			break
		}
		if kv.ModRevision > c.from {
			c.from = kv.ModRevision
			checkpoint = *c
		}
		if c.watch.Range.Contains(kv.Key) {
			if !c.add(kv) {
				break
			}
			continue
		}
		budget--
		if budget < 0 {
			*c = checkpoint
			return false
		}
	}
	return true
}

// readByKey completes the batch, or does nothing and returns false if the range has more than
// budget records to examine.
func (c *collector) readByKey(budget int) (complete bool) {
	var changes []*mvcc.KeyValue
	for kv := range c.view.History(c.watch.Range, c.from) {
		budget--
		if budget < 0 {
			return false
		}
		if c.from <= kv.ModRevision && kv.ModRevision <= c.through {
			changes = append(changes, kv)
		}
	}
	slices.SortFunc(changes, func(a, b *mvcc.KeyValue) int {
		return cmp.Or(cmp.Compare(a.ModRevision, b.ModRevision), cmp.Compare(a.Sub, b.Sub))
	})
	for _, kv := range changes {
		if !c.add(kv) {
			break
		}
	}
	return true
}
