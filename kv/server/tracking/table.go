package tracking

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"pingd/kv/engine"
	"pingd/kv/engine/keyspace"
)

// Table records which clients of a node may have cached which keys. Create it with NewTable. It is
// safe for concurrent use. Its lock is acquired before the locks of connections.
type Table struct {
	findClient  func(id int64) (Client, bool)
	numTrackers atomic.Int64 // len(trackers); while it is 0, writes take no lock
	maxKeys     atomic.Int64 // 0 means no limit

	mu             sync.Mutex
	trackers       map[*Tracker]struct{} // the trackers that have tracking on
	keys           map[string]*trackedKey
	items          int                              // the number of (key, tracker) pairs
	prefixes       map[string]map[*Tracker]struct{} // the trackers in BCAST mode, by prefix
	sortedPrefixes []string                         // the keys of prefixes
}

// trackedKey is a key that clients may have cached.
type trackedKey struct {
	name     string
	trackers []*Tracker
}

// NewTable returns an empty table. find looks up a connection by its client ID.
func NewTable(find func(id int64) (Client, bool)) *Table {
	return &Table{
		findClient: find, trackers: map[*Tracker]struct{}{}, keys: map[string]*trackedKey{},
		prefixes: map[string]map[*Tracker]struct{}{},
	}
}

// NewTracker returns the Tracker of a connection, with tracking off.
func (t *Table) NewTracker(id int64, self Client) *Tracker {
	return &Tracker{table: t, id: id, self: self}
}

// client returns the connection with the given ID, or nil.
func (t *Table) client(id int64) Client {
	if c, ok := t.findClient(id); ok {
		return c
	}
	return nil
}

// SetMax limits the number of recorded keys (tracking-table-max-keys). 0 means no limit.
func (t *Table) SetMax(n int64) {
	t.maxKeys.Store(n)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.evict()
}

// Counts holds the tracking statistics that INFO reports.
type Counts struct{ Clients, Keys, Items, Prefixes int }

// Counts returns the current statistics.
func (t *Table) Counts() Counts {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Counts{Clients: len(t.trackers), Keys: len(t.keys), Items: t.items, Prefixes: len(t.prefixes)}
}

// turnOn enables tracking or changes its options. New prefixes are added to the existing ones.
func (t *Table) turnOn(tracker *Tracker, o options) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !tracker.on {
		tracker.on = true
		tracker.keys = map[*trackedKey]struct{}{}
		t.trackers[tracker] = struct{}{}
		t.numTrackers.Add(1)
	}
	requested := o.prefixes
	o.prefixes = tracker.opt.prefixes
	tracker.opt, tracker.redirectBroken = o, false
	if o.broadcast {
		tracker.addPrefixes(requested)
		for _, p := range tracker.opt.prefixes {
			if t.prefixes[p] == nil {
				t.prefixes[p] = map[*Tracker]struct{}{}
				at, _ := slices.BinarySearch(t.sortedPrefixes, p)
				t.sortedPrefixes = slices.Insert(t.sortedPrefixes, at, p)
			}
			t.prefixes[p][tracker] = struct{}{}
		}
	}
}

// TurnOff disables tracking for a connection. It must also be called when the connection closes.
func (t *Table) TurnOff(tracker *Tracker) {
	if !tracker.on {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.numTrackers.Add(-1)
	delete(t.trackers, tracker)
	for k := range tracker.keys {
		k.trackers = slices.DeleteFunc(k.trackers, func(other *Tracker) bool { return other == tracker })
		if len(k.trackers) == 0 {
			delete(t.keys, k.name)
		}
	}
	t.items -= len(tracker.keys)
	for _, p := range tracker.opt.prefixes {
		delete(t.prefixes[p], tracker)
		if len(t.prefixes[p]) == 0 {
			delete(t.prefixes, p)
			at, _ := slices.BinarySearch(t.sortedPrefixes, p)
			t.sortedPrefixes = slices.Delete(t.sortedPrefixes, at, at+1)
		}
	}
	tracker.on = false
	tracker.opt = options{}
	tracker.keys = nil
	tracker.redirectBroken = false
	tracker.caching = false
	tracker.stopHolding()
}

// beginRead records keys for a tracker before its connection reads them. It also starts to hold
// back the tracker's messages, because an invalidation must reach the client after the reply that
// it invalidates.
func (t *Table) beginRead(tracker *Tracker, keys []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	tracker.holding = true
	for _, name := range keys {
		k := t.keys[name]
		if k == nil {
			k = &trackedKey{name: name}
			t.keys[name] = k
		}
		if _, has := tracker.keys[k]; !has {
			tracker.keys[k] = struct{}{}
			k.trackers = append(k.trackers, tracker)
			t.items++
		}
	}
	t.evict()
}

// endRead sends the messages that were held back since beginRead.
func (t *Table) endRead(tracker *Tracker) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range tracker.stopHolding() {
		tracker.send(m)
	}
}

// evict removes arbitrary keys until the table is within its limit, and invalidates them as if they
// had changed. The caller holds t.mu.
func (t *Table) evict() {
	limit := t.maxKeys.Load()
	if limit == 0 {
		return
	}
	for name := range t.keys {
		if int64(len(t.keys)) <= limit {
			return
		}
		t.invalidate(name, 0 /* no writer */)
	}
}

// invalidate forgets a key and notifies the clients that may have cached it. writer is the ID of
// the client that changed the key, which is not notified if it uses NOLOOP. The caller holds t.mu.
func (t *Table) invalidate(name string, writer uint64) {
	k := t.keys[name]
	if k == nil {
		return
	}
	delete(t.keys, name)
	t.items -= len(k.trackers)
	for _, tracker := range k.trackers {
		delete(tracker.keys, k)
		if tracker.opt.noLoop && uint64(tracker.id) == writer {
			continue
		}
		tracker.notify(message{keys: []string{name}})
	}
}

// Changed invalidates the keys that a log entry has changed.
func (t *Table) Changed(events []engine.Event) {
	if t.numTrackers.Load() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range events {
		if e := &events[i]; e.Key == nil { // FLUSHDB or FLUSHALL
			t.flush()
		} else if _, known := t.keys[string(e.Key)]; known {
			t.invalidate(string(e.Key), e.Client)
		}
	}
	for _, prefix := range t.sortedPrefixes {
		t.broadcast(prefix, t.prefixes[prefix], events)
	}
}

// broadcast sends each tracker of a prefix one message with all changed keys that have the prefix.
// The caller holds t.mu.
func (t *Table) broadcast(prefix string, trackers map[*Tracker]struct{}, events []engine.Event) {
	writers := map[string]uint64{} // by key: the client that changed it, or 0 if several did
	var keys []string
	for i := range events {
		e := &events[i]
		if e.Key == nil || !strings.HasPrefix(string(e.Key), prefix) {
			continue
		}
		name := string(e.Key)
		if was, seen := writers[name]; !seen {
			keys = append(keys, name)
			writers[name] = e.Client
		} else if was != e.Client {
			writers[name] = 0
		}
	}
	if len(keys) == 0 {
		return
	}
	slices.Sort(keys)
	// pingd's own keys are hidden from some clients.
	mayHide := slices.ContainsFunc(keys, func(k string) bool { return strings.HasPrefix(k, keyspace.StatePrefix) })
	for tracker := range trackers {
		visible := keys
		if tracker.opt.noLoop || mayHide {
			visible = slices.DeleteFunc(slices.Clone(keys), func(k string) bool {
				ownWrite := tracker.opt.noLoop && writers[k] == uint64(tracker.id)
				return ownWrite || (mayHide && !tracker.self.Sees([]byte(k)))
			})
		}
		if len(visible) > 0 {
			tracker.notify(message{keys: visible})
		}
	}
}

// Flush invalidates all keys for every client.
func (t *Table) Flush() {
	if t.numTrackers.Load() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.flush()
}

// flush forgets all keys and sends every client the message without keys, which invalidates
// everything. The caller holds t.mu.
func (t *Table) flush() {
	t.keys, t.items = map[string]*trackedKey{}, 0
	for _, tracker := range slices.SortedFunc(maps.Keys(t.trackers), func(a, b *Tracker) int { return cmp.Compare(a.id, b.id) }) {
		clear(tracker.keys)
		tracker.notify(message{})
	}
}
