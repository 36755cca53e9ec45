package watch

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/engine/mvcc"
)

// change is the model's record of an event. Values are never empty, so "" means absent.
type change struct {
	revision             int64
	key, value, previous string
}

// modelWatch is what a client knows about its watch.
type modelWatch struct {
	Options
	reported int64 // the revision up to which the client has seen everything
	// upToDate is set while the watch has nothing to report and the hub has missed no revision.
	upToDate bool
}

func (w *modelWatch) matches(c change) bool {
	filtered := w.NoDelete && c.value == "" || w.NoPut && c.value != ""
	return c.revision >= w.Start && !filtered && w.Range.Contains([]byte(c.key))
}

// model drives a hub with random steps and checks each batch against its own list of changes.
type model struct {
	*keyspace
	random  *rand.Rand
	hub     *Hub
	stream  *Stream
	values  map[string]string
	changes []change
	watches map[int64]*modelWatch
	views   []*mvcc.View // all that were published

	dispatched int64 // the highest revision that the hub has seen
	wanted     int64 // the minimum of the unanswered progress request, or 0
	seen       map[string]int
}

func TestAgainstModel(t *testing.T) {
	seen := map[string]int{}
	seeds := testkit.Cases(25, 1000)
	if testing.Short() {
		seeds = 4
	}
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			k := newKeyspace(t)
			m := &model{
				keyspace: k, random: rand.New(rand.NewPCG(seed, 1)), hub: NewHub(k), seen: seen, dispatched: 1,
				values: map[string]string{}, watches: map[int64]*modelWatch{}, views: []*mvcc.View{k.view},
			}
			m.stream = open(t, m.hub)
			for range 600 {
				m.step()
			}
			m.settle()
			m.stream.Close()
			if h := m.hub; h.Count() != 0 || h.keyBytes != 0 || !h.index.empty() || len(h.waiting) != 0 {
				t.Errorf("the hub retains parts of a closed stream: %+v", h)
			}
		})
	}
	for _, outcome := range []string{"events", "progress", "compacted", "rewind", "gap"} {
		if seen[outcome] == 0 {
			t.Errorf("no seed produced: %s", outcome)
		}
	}
}

func (m *model) step() {
	switch n := m.random.IntN(100); {
	case n < 30:
		m.write()
	case n < 32:
		for range 60 {
			m.write()
		}
	case n < 48:
		m.dispatch(m.store.View())
	case n < 50:
		m.dispatch(m.views[m.random.IntN(len(m.views))])
	case n < 52:
		if view := m.store.View(); view.Compacted() < view.Revision() {
			m.discard(view.Revision() - m.random.Int64N(min(view.Revision()-view.Compacted(), 40)))
		}
	case n < 62:
		m.add()
	case n < 65:
		id := m.random.Int64N(12)
		if found := m.stream.Cancel(id); found != (m.watches[id] != nil) {
			m.t.Fatalf("Cancel(%d) = %v", id, found)
		}
		m.forget(id)
	case n < 70:
		m.requestProgress()
	case n < 97:
		if batch, ok := pollIfReady(m.stream); ok {
			m.check(batch)
		}
	default:
		m.settle()
	}
}

func (m *model) randomKey() string {
	return fmt.Sprintf("%c%d", 'a'+m.random.IntN(8), m.random.IntN(4))
}

func (m *model) randomRange() mvcc.KeyRange {
	a, b := m.randomKey(), m.randomKey()
	switch m.random.IntN(5) {
	case 0:
		return mvcc.KeyRange{Key: []byte(min(a, b)), End: []byte(max(a, b) + "x")}
	case 1:
		return mvcc.KeyRange{Key: []byte(a), End: []byte{0}}
	case 2:
		return prefix(a[:1])
	default:
		return key(a)
	}
}

func (m *model) write() {
	revision := m.store.View().Revision() + 1
	var changes []change
	if m.random.IntN(6) == 0 {
		r := m.randomRange()
		m.apply(remove(r))
		for _, k := range slices.Sorted(maps.Keys(m.values)) {
			if r.Contains([]byte(k)) {
				changes = append(changes, change{revision, k, "", m.values[k]})
				delete(m.values, k)
			}
		}
	} else {
		var ops []mvcc.Op
		for range 1 + m.random.IntN(4) {
			k, value := m.randomKey(), fmt.Sprint(revision)
			if m.values[k] != value {
				ops = append(ops, put(k, value))
				changes = append(changes, change{revision, k, value, m.values[k]})
				m.values[k] = value
			}
		}
		m.apply(ops...)
	}
	m.changes = append(m.changes, changes...)
	for _, w := range m.watches {
		w.upToDate = w.upToDate && !slices.ContainsFunc(changes, w.matches)
	}
}

func (m *model) dispatch(view *mvcc.View) {
	if view.Revision() < m.Current().Revision() {
		m.seen["rewind"]++
	}
	if view.Oldest() > m.dispatched+1 {
		m.seen["gap"]++
		for _, w := range m.watches {
			w.upToDate = false
		}
	}
	m.dispatched = max(m.dispatched, view.Revision())
	m.views = append(m.views, view)
	m.showView(m.hub, view)
}

func (m *model) add() {
	id := m.random.Int64N(12)
	opts := Options{
		Range:       m.randomRange(),
		Start:       m.store.View().Revision() + 1,
		PrevKV:      m.random.IntN(2) == 0,
		NoPut:       m.random.IntN(6) == 0,
		NoDelete:    m.random.IntN(6) == 0,
		OneRevision: m.random.IntN(4) == 0,
	}
	if m.random.IntN(2) == 0 {
		opts.Start = max(1, opts.Start+5-m.random.Int64N(100))
	}
	err := m.stream.Add(id, opts)
	if (err != nil) != (m.watches[id] != nil) {
		m.t.Fatalf("Add(%d) = %v", id, err)
	}
	if err != nil {
		return
	}
	m.watches[id] = &modelWatch{Options: opts, reported: opts.Start - 1}
	if opts.Start-1 > m.Current().Revision() {
		m.wanted = 0 // the stream may drop the request
	}
}

func (m *model) forget(id int64) {
	delete(m.watches, id)
	if len(m.watches) == 0 {
		m.wanted = 0
	}
}

func (m *model) requestProgress() {
	revision := m.store.View().Revision()
	m.stream.RequestProgress(revision)
	for _, w := range m.watches {
		if w.Start-1 > revision {
			return
		}
	}
	if len(m.watches) > 0 {
		m.wanted = revision
	}
}

// unreported returns the changes up to a revision that the client has yet to see.
func (m *model) unreported(w *modelWatch, through int64) []change {
	first, _ := slices.BinarySearchFunc(m.changes, w.reported+1, func(c change, revision int64) int { return int(c.revision - revision) })
	var changes []change
	for _, c := range m.changes[first:] {
		if c.revision <= through && w.matches(c) {
			changes = append(changes, c)
		}
	}
	return changes
}

func (m *model) check(batch Batch) {
	w := m.watches[batch.ID]
	switch {
	case batch.ID == AllWatches:
		m.seen["progress"]++
		for _, w := range m.watches {
			m.advance(w, Batch{Revision: batch.Revision})
		}
		if batch.Revision >= m.wanted {
			m.wanted = 0
		}
	case w == nil:
		m.t.Fatalf("a batch for an ended watch: %s", summarize(batch))
	case batch.Compacted != 0:
		m.seen["compacted"]++
		if w.upToDate || batch.Compacted <= w.reported+1 || batch.Compacted > m.store.View().Compacted() {
			m.t.Fatalf("%+v ended with %s", w, summarize(batch))
		}
		m.forget(batch.ID)
	default:
		m.seen["events"]++
		m.advance(w, batch)
	}
}

// advance checks that a batch holds exactly the changes between the client's position and the
// revision of the batch.
func (m *model) advance(w *modelWatch, batch Batch) {
	want := m.unreported(w, batch.Revision)
	if batch.Revision < w.reported || len(batch.Events) != len(want) {
		m.t.Fatalf("%+v got %s up to %d, want %v", w, summarize(batch), batch.Revision, want)
	}
	for i, e := range batch.Events {
		got := change{revision: e.KV.ModRevision, key: string(e.KV.Key), value: string(e.KV.Value)}
		if e.Prev != nil {
			got.previous = string(e.Prev.Value)
		}
		if !w.PrevKV || e.Prev == nil && got.revision <= m.Current().Compacted() {
			want[i].previous = ""
		}
		if got != want[i] {
			m.t.Fatalf("%+v got %v, want %v", w, got, want[i])
		}
	}
	w.reported = batch.Revision
}

// settle reads everything and checks that nothing is missing.
func (m *model) settle() {
	view := m.store.View()
	m.dispatch(view)
	for batch, ok := pollIfReady(m.stream); ok; batch, ok = pollIfReady(m.stream) {
		m.check(batch)
	}
	for _, w := range m.watches {
		if missing := m.unreported(w, view.Revision()); len(missing) > 0 {
			m.t.Fatalf("%+v has not reported %v", w, missing)
		}
		w.upToDate = true
	}
	if m.wanted != 0 {
		m.t.Fatalf("the progress request for revision %d has no response", m.wanted)
	}
}
