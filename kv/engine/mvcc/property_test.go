package mvcc

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestRandomRequestsMatchTheModel(t *testing.T) {
	outcomes := map[error]int{}
	for seed := range uint64(30) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { runAgainstModel(t, seed, 400, outcomes) })
	}
	for _, err := range []error{
		nil, ErrKeyNotFound, ErrDuplicateKey, ErrCompacted, ErrFutureRevision, ErrNoSpace,
		ErrLeaseNotFound, ErrLeaseExists, ErrTooMuchWork,
	} {
		if outcomes[err] == 0 {
			t.Errorf("no request had the outcome %v", err)
		}
	}
}

// simulation runs the same calls on a model, on a store, and on a replica that is restored from a
// snapshot of the store again and again.
type simulation struct {
	generator
	t              *testing.T
	store, replica *Store
	outcomes       map[error]int
}

func runAgainstModel(t *testing.T, seed uint64, steps int, outcomes map[error]int) {
	m := newModel()
	m.now = startTime
	s := &simulation{generator: generator{rand.New(rand.NewPCG(seed, 1)), m}, t: t, store: New(), replica: New(), outcomes: outcomes}
	views := map[*View][][]byte{}
	for range steps {
		m.now += s.Int64N(400)
		s.step()
		v := s.store.Peek()
		if v.compacted < m.compacted || v.compacted > m.revision || v.Oldest() > v.Compacted() {
			t.Fatalf("oldest %d, compacted %d; the model has [%d, %d]", v.Oldest(), v.compacted, m.compacted, m.revision)
		}
		m.compacted = v.compacted // automatic compaction has its own tests
		if s.oneIn(4) {
			s.checkKeysAndLeases(v)
			s.checkHistory(v)
		}
		if s.oneIn(8) {
			checkSameState(t, s.replica.View(), v)
			checkHistoryBytes(t, v)
			s.replica = restore(t, v)
		}
		if s.oneIn(40) {
			views[s.store.View()] = recordsOf(t, v)
		}
	}
	for view, records := range views {
		if !slices.EqualFunc(recordsOf(t, view), records, bytes.Equal) {
			t.Fatalf("the view of revision %d has changed", view.Revision())
		}
	}
}

func (s *simulation) step() {
	m := s.model
	both := func(call func(*Store)) {
		call(s.store)
		call(s.replica)
	}
	switch n := s.IntN(50); {
	case n < 3:
		m.expire()
		both(func(store *Store) { store.Maintain(m.now) })
	case n < 9:
		// A small limit leaves revisions half discarded, as Maintain does with large ones.
		limit := 1 + s.IntN(6)
		both(func(store *Store) { store.trimHistory(m.now, limit) })
	case n < 10:
		m.extend()
		both(func(store *Store) { store.ExtendLeases(m.now) })
	case n < 14:
		ops := s.mirrored()
		m.mirror(ops)
		both(func(store *Store) { store.Mirror(m.now, ops) })
	default:
		s.apply(s.request())
	}
}

func (s *simulation) apply(req *Request) {
	m, encoded, seed := s.model, AppendRequest(nil, req), s.Uint64()>>2
	newRandom := func() func() uint64 {
		next := seed
		return func() uint64 { next++; return next }
	}
	run := func(store *Store, afford func(steps, bytes int64) bool) []byte {
		buf := bytes.Clone(encoded)
		decoded, err := DecodeRequest(buf)
		if err != nil {
			s.t.Fatal(err)
		}
		resp, err := store.Apply(Env{Now: m.now, Random: newRandom(), Afford: afford}, decoded)
		clear(buf) // the store must have copied what it keeps
		return AppendResponse(nil, resp, err)
	}
	if s.oneIn(8) && s.applyOverBudget(run) {
		return
	}

	readResult, readErr := s.store.Peek().Read(&req.Op)
	m.random = newRandom()
	resp, err := m.apply(req)
	s.outcomes[err]++
	want := AppendResponse(nil, resp, err)
	var costs [2][]int64
	for i, store := range []*Store{s.store, s.replica} {
		got := run(store, func(steps, bytes int64) bool {
			costs[i] = append(costs[i], steps, bytes)
			return true
		})
		if !bytes.Equal(got, want) {
			s.t.Fatalf("request %x:\n got %x\nwant %x", encoded, got, want)
		}
	}
	if !slices.Equal(costs[0], costs[1]) {
		s.t.Fatalf("request %x costs %d on the store and %d on the replica", encoded, costs[0], costs[1])
	}
	if got := AppendResponse(nil, &Response{Revision: m.revision, Result: readResult}, readErr); req.ReadOnly() && !bytes.Equal(got, want) {
		s.t.Fatalf("Read %x:\n got %x\nwant %x", encoded, got, want)
	}
	decoded, decodedErr := DecodeResponse(want)
	if got := AppendResponse(nil, decoded, decodedErr); !bytes.Equal(got, want) {
		s.t.Fatalf("the response %x became %x after decoding", want, got)
	}
}

// applyOverBudget lets a random call of Afford refuse or panic, and checks that the request changes
// nothing. It reports false, and runs nothing on the store, if the request never calls Afford.
func (s *simulation) applyOverBudget(run func(*Store, func(steps, bytes int64) bool) []byte) bool {
	calls := 0
	run(restore(s.t, s.store.Peek()), func(int64, int64) bool { calls++; return true })
	if calls == 0 {
		return false
	}
	allowed, panics, abort := s.IntN(calls), s.oneIn(2), errors.New("abort")
	defer checkSameState(s.t, s.store.Peek(), s.replica.Peek())
	got := func() (response []byte) {
		defer func() {
			if p := recover(); p != nil && p != any(abort) {
				panic(p)
			}
		}()
		return run(s.store, func(int64, int64) bool {
			allowed--
			if allowed < 0 && panics {
				panic(abort)
			}
			return allowed >= 0
		})
	}()
	if !panics && !bytes.Equal(got, []byte{byte(ErrTooMuchWork)}) {
		s.t.Fatalf("got the response %x to a request that is not affordable", got)
	}
	s.outcomes[ErrTooMuchWork]++
	return true
}

func (s *simulation) checkKeysAndLeases(v *View) {
	m, all := s.model, Prefix(nil)
	stats := v.Stats()
	got := [4]int64{stats.Revision, stats.Keys, stats.Leases, stats.Bytes}
	if want := [4]int64{m.revision, int64(len(m.keys)), int64(len(m.leases)), m.bytes()}; got != want {
		s.t.Fatalf("revision, keys, leases and bytes: got %d, want %d", got, want)
	}
	checkKeyValues(s.t, "current keys", slices.Collect(v.Keys(all, 0)), selectKeys(m.keys, all))
	if revision := max(v.Compacted(), 1, min(s.revision(), m.revision)); revision < m.revision {
		checkKeyValues(s.t, fmt.Sprint("keys at ", revision), slices.Collect(v.Keys(all, revision)), selectKeys(m.states[revision], all))
	}
	for lease := range v.Leases() {
		if byID, _ := v.Lease(lease.ID); lease != m.leases[lease.ID].Lease || byID != lease {
			s.t.Fatalf("got the leases %+v and %+v, want %+v", lease, byID, m.leases[lease.ID])
		}
		if got, want := slices.Collect(v.LeaseKeys(lease.ID)), m.leaseKeys(lease.ID); !slices.EqualFunc(got, want, bytes.Equal) {
			s.t.Fatalf("keys of lease %d: got %q, want %q", lease.ID, got, want)
		}
	}
}

func (s *simulation) checkHistory(v *View) {
	m, r := s.model, s.keyRange()
	from := max(v.Oldest(), s.revision())
	var want, wantInRange []*KeyValue
	for _, kv := range m.log {
		if kv.ModRevision < from {
			continue
		}
		want = append(want, kv)
		if inRange(r, kv.Key) != r.Contains(kv.Key) {
			s.t.Fatalf("Contains is wrong for %q in %q", kv.Key, r)
		}
		if r.Contains(kv.Key) {
			wantInRange = append(wantInRange, kv)
		}
	}
	changes := slices.Collect(v.Changes(from))
	checkKeyValues(s.t, "Changes", changes, want)

	history := slices.DeleteFunc(slices.Collect(v.History(r, from)), func(kv *KeyValue) bool { return kv.ModRevision < from })
	slices.SortStableFunc(wantInRange, func(a, b *KeyValue) int { return cmp.Compare(string(a.Key), string(b.Key)) })
	checkKeyValues(s.t, "History", history, wantInRange)

	for _, kv := range changes {
		var prev *KeyValue
		if kv.Version != 1 && kv.ModRevision > v.Oldest() {
			prev = m.states[kv.ModRevision-1][string(kv.Key)]
		}
		if got := v.Previous(kv); !equalKeyValue(got, prev) {
			s.t.Fatalf("Previous(%+v): got %+v, want %+v", kv, got, prev)
		}
	}
}

// checkHistoryBytes recomputes the size of the history, and checks that every anchor has its change.
func checkHistoryBytes(t *testing.T, v *View) {
	var size int64
	anchors := 0
	for i := range v.changes.len {
		c := v.changes.at(i)
		size += c.size()
		if i >= v.released {
			size += c.prev.size()
		} else if c.prev != nil && c.prev.ModRevision < c.kv.ModRevision {
			t.Fatalf("the released change %d still holds its previous state", i)
		}
		if c.kv.isAnchor() {
			anchors++
		}
	}
	if size != v.historyBytes || anchors != v.anchors.len {
		t.Fatalf("the history has %d bytes and %d anchors, want %d and %d", v.historyBytes, v.anchors.len, size, anchors)
	}
}
