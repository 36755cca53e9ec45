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

// Table records which clients of a node may have cached which keys. Create it with NewTable;
// it is safe for concurrent use. Its lock is taken before those of connections.
type Table struct {
	find func(id int64) (Client, bool)
	on   atomic.Int64 // number of trackers; 0 makes all methods cheap
	max  atomic.Int64 // keys; 0 = no limit

	mu       sync.Mutex
	trackers map[*Tracker]struct{} // with tracking on
	keys     map[string]*tracked
	items    int                              // keys times their trackers
	prefixes map[string]map[*Tracker]struct{} // BCAST
	sorted   []string                         // names of prefixes
}

// tracked is a key that clients may have cached.
type tracked struct {
	name     string
	trackers []*Tracker
}

// NewTable returns an empty table. find returns the connection with an ID.
func NewTable(find func(id int64) (Client, bool)) *Table {
	return &Table{
		find: find, trackers: map[*Tracker]struct{}{}, keys: map[string]*tracked{},
		prefixes: map[string]map[*Tracker]struct{}{},
	}
}

// NewTracker returns the Tracker of a connection, with tracking off.
func (t *Table) NewTracker(id int64, self Client) *Tracker {
	return &Tracker{table: t, id: id, self: self}
}

func (t *Table) client(id int64) Client {
	if c, ok := t.find(id); ok {
		return c
	}
	return nil
}

// SetMax limits the number of recorded keys (tracking-table-max-keys); 0 = no limit.
func (t *Table) SetMax(n int64) {
	t.max.Store(n)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.evict()
}

// Counts are the figures of INFO.
type Counts struct{ Clients, Keys, Items, Prefixes int }

// Counts returns the current figures.
func (t *Table) Counts() Counts {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Counts{len(t.trackers), len(t.keys), t.items, len(t.prefixes)}
}

func (t *Table) turnOn(r *Tracker, o options) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !r.on {
		r.on = true
		r.keys = map[*tracked]struct{}{}
		t.trackers[r] = struct{}{}
		t.on.Add(1)
	}
	asked := o.prefixes
	o.prefixes = r.opt.prefixes
	r.opt, r.broken = o, false
	if o.bCast {
		r.addPrefixes(asked)
		for _, p := range r.opt.prefixes {
			if t.prefixes[p] == nil {
				t.prefixes[p] = map[*Tracker]struct{}{}
				at, _ := slices.BinarySearch(t.sorted, p)
				t.sorted = slices.Insert(t.sorted, at, p)
			}
			t.prefixes[p][r] = struct{}{}
		}
	}
}

// TurnOff ends tracking for r. It must be called at the end of the connection too.
func (t *Table) TurnOff(r *Tracker) {
	if !r.on {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.on.Add(-1)
	delete(t.trackers, r)
	for k := range r.keys {
		if k.trackers = slices.DeleteFunc(k.trackers, func(o *Tracker) bool { return o == r }); len(k.trackers) == 0 {
			delete(t.keys, k.name)
		}
	}
	t.items -= len(r.keys)
	for _, p := range r.opt.prefixes {
		if delete(t.prefixes[p], r); len(t.prefixes[p]) == 0 {
			delete(t.prefixes, p)
			at, _ := slices.BinarySearch(t.sorted, p)
			t.sorted = slices.Delete(t.sorted, at, at+1)
		}
	}
	r.on, r.opt, r.keys, r.broken, r.caching = false, options{}, nil, false, false
	r.busy, r.held, r.size = false, nil, 0
}

// begin marks r as busy and records its keys.
func (t *Table) begin(r *Tracker, keys []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.busy = true
	for _, name := range keys {
		k := t.keys[name]
		if k == nil {
			k = &tracked{name: name}
			t.keys[name] = k
		}
		if _, has := r.keys[k]; !has {
			r.keys[k] = struct{}{}
			k.trackers = append(k.trackers, r)
			t.items++
		}
	}
	t.evict()
}

func (t *Table) end(r *Tracker) {
	t.mu.Lock()
	defer t.mu.Unlock()
	held := r.held
	r.busy, r.held, r.size = false, nil, 0
	for _, m := range held {
		r.send(m)
	}
}

// evict removes keys in any order while there are too many, and invalidates them as if they
// had changed.
func (t *Table) evict() {
	limit := t.max.Load()
	if limit == 0 {
		return
	}
	for name := range t.keys {
		if int64(len(t.keys)) <= limit {
			return
		}
		t.invalidate(name, 0)
	}
}

// invalidate notifies the clients that may have cached a key, except by with the option
// NOLOOP, the client that has changed it.
func (t *Table) invalidate(name string, by uint64) {
	k := t.keys[name]
	if k == nil {
		return
	}
	delete(t.keys, name)
	t.items -= len(k.trackers)
	for _, r := range k.trackers {
		delete(r.keys, k)
		if r.opt.noLoop && uint64(r.id) == by {
			continue
		}
		r.notify(message{keys: []string{name}})
	}
}

// Changed handles the keyspace events of a log entry.
func (t *Table) Changed(events []engine.Event) {
	if t.on.Load() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range events {
		if e := &events[i]; e.Key == nil {
			t.flush()
		} else if _, known := t.keys[string(e.Key)]; known {
			t.invalidate(string(e.Key), e.Client)
		}
	}
	for _, prefix := range t.sorted {
		t.broadcast(prefix, t.prefixes[prefix], events)
	}
}

// broadcast notifies the clients with a prefix of all its changed keys in one message.
func (t *Table) broadcast(prefix string, trackers map[*Tracker]struct{}, events []engine.Event) {
	by := map[string]uint64{} // by key: the client that has changed it, 0 if several have
	var keys []string
	for i := range events {
		e := &events[i]
		if e.Key == nil || !strings.HasPrefix(string(e.Key), prefix) {
			continue
		}
		name := string(e.Key)
		if was, seen := by[name]; !seen {
			keys = append(keys, name)
			by[name] = e.Client
		} else if was != e.Client {
			by[name] = 0
		}
	}
	if len(keys) == 0 {
		return
	}
	slices.Sort(keys)
	mayHide := slices.ContainsFunc(keys, func(k string) bool { return strings.HasPrefix(k, keyspace.StatePrefix) })
	for r := range trackers {
		mine := keys
		if r.opt.noLoop || mayHide {
			mine = slices.DeleteFunc(slices.Clone(keys), func(k string) bool {
				return r.opt.noLoop && by[k] == uint64(r.id) || mayHide && !r.self.Sees([]byte(k))
			})
		}
		if len(mine) > 0 {
			r.notify(message{keys: mine})
		}
	}
}

// Flush invalidates all keys for every client.
func (t *Table) Flush() {
	if t.on.Load() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.flush()
}

func (t *Table) flush() {
	t.keys, t.items = map[string]*tracked{}, 0
	for _, r := range slices.SortedFunc(maps.Keys(t.trackers), func(a, b *Tracker) int { return cmp.Compare(a.id, b.id) }) {
		clear(r.keys)
		r.notify(message{})
	}
}
