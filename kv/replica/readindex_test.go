package replica

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
)

// testQuorum is a fake leader with its voters b and c and its clock. The tests check when a
// readIndex confirms the leadership for a read: after a round in which a majority says yes, or
// within a lease after a majority has accepted heartbeats. Most tests use term 7 and commit index
// 42.
type testQuorum struct {
	mu    sync.Mutex
	state leaderState
	now   time.Duration
	votes map[raft.ServerID]string // "yes" or "no"; otherwise no response before the round times out
	// onAsk may be nil. If it returns true, it has responded, and votes is not consulted.
	onAsk  func(vote func(bool)) (ok bool)
	asked  atomic.Int32
	spawns sync.WaitGroup
}

func newTestQuorum(term, commit uint64) *testQuorum {
	return &testQuorum{
		state: leaderState{isLeader: true, term: term, commit: commit, voters: 3, others: []raft.Server{{ID: "b", Address: "b:1"}, {ID: "c", Address: "c:1"}}},
		votes: map[raft.ServerID]string{}, now: time.Hour,
	}
}

// readIndex returns a readIndex for the fake leader. A lease of 0 makes every read ask the voters.
func (q *testQuorum) readIndex(t *testing.T, lease time.Duration) *readIndex {
	t.Cleanup(q.spawns.Wait)
	return newReadIndex(q, func() time.Duration { q.mu.Lock(); defer q.mu.Unlock(); return q.now }, lease)
}

func (q *testQuorum) leaderState() leaderState { q.mu.Lock(); defer q.mu.Unlock(); return q.state }
func (q *testQuorum) spawn(f func()) bool      { q.spawns.Go(f); return true }

func (q *testQuorum) askTerm(ctx context.Context, v raft.Server, _ uint64, vote func(bool)) {
	q.asked.Add(1)
	if q.onAsk != nil && q.onAsk(vote) {
		return
	}
	q.mu.Lock()
	response := q.votes[v.ID]
	q.mu.Unlock()
	switch response {
	case "yes", "no":
		vote(response == "yes")
	default:
		q.spawns.Go(func() { <-ctx.Done(); vote(false) })
	}
}

func TestMajorityConfirmsLeader(t *testing.T) {
	for name, c := range map[string]struct {
		b, c string // the responses of the two voters
		want error
	}{
		"both":               {"yes", "yes", nil},
		"one is enough":      {"yes", "no", nil},
		"one is silent":      {"", "yes", nil},
		"none":               {"no", "no", errNotLeader},
		"one no, one silent": {"no", "", errNotLeader},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				q := newTestQuorum(7, 42)
				q.votes["b"], q.votes["c"] = c.b, c.c
				index, term, err := q.readIndex(t, 0).get(t.Context())
				if !errors.Is(err, c.want) {
					t.Fatalf("error %v, want %v", err, c.want)
				}
				if err == nil && (index != 42 || term != 7) {
					t.Fatalf("index %d, term %d", index, term)
				}
			})
		})
	}
}

func TestDeposedLeaderIsNotConfirmed(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		q := newTestQuorum(7, 42)
		q.votes["b"], q.votes["c"] = "yes", "yes"
		q.state.isLeader = false
		r := q.readIndex(t, 0)
		if _, _, err := r.get(t.Context()); !errors.Is(err, errNotLeader) {
			t.Fatalf("a follower was confirmed: %v", err)
		}
		q.state.isLeader = true
		q.onAsk = func(func(bool)) bool {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.state.term = 8
			return false
		}
		if _, _, err := r.get(t.Context()); !errors.Is(err, errNotLeader) {
			t.Fatalf("another term was confirmed: %v", err)
		}
	})
}

func TestSingleNodeNeedsNoConfirmation(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		q := newTestQuorum(3, 9)
		q.state.voters, q.state.others = 1, nil
		r := q.readIndex(t, 0)
		if index, _, err := r.get(t.Context()); err != nil || index != 9 {
			t.Fatalf("get = %d, %v; want 9", index, err)
		}
		if age, ok := r.quorumAge(); !ok || age != 0 {
			t.Fatalf("quorumAge = %v, %t; want 0, true", age, ok)
		}
	})
}

func TestReadsShareRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newTestQuorum(7, 42)
		r := q.readIndex(t, 0)
		release := make(chan struct{})
		q.onAsk = func(vote func(bool)) bool {
			q.spawns.Go(func() { <-release; vote(true) })
			return true
		}
		var wg sync.WaitGroup
		for range 50 {
			wg.Go(func() {
				if _, _, err := r.get(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		close(release)
		wg.Wait()
		// The first read starts a round; the others wait for the next one.
		if n := q.asked.Load(); n > 4 {
			t.Errorf("%d requests to 2 voters for 50 reads, want at most 4", n)
		}
	})
}

func TestCanceledRead(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		r := newTestQuorum(7, 42).readIndex(t, 0)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, _, err := r.get(ctx); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	})
}

const testLease = 100 * time.Millisecond

// accept records a heartbeat that a voter accepted and that was sent some time ago.
func (q *testQuorum) accept(r *readIndex, id string, term uint64, ago time.Duration) {
	r.heartbeatAccepted(id, term, q.now-ago)
}

// Each case records heartbeats with accept(r, voter, term, age) for a leader in term 7. The voters
// would say no in a round, so a read succeeds only if the lease is valid.
func TestLease(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(q *testQuorum, r *readIndex)
		want bool // the read succeeds without a round
	}{
		"fresh":                       {func(q *testQuorum, r *readIndex) { q.accept(r, "b", 7, testLease/2) }, true},
		"no heartbeat":                {func(*testQuorum, *readIndex) {}, false},
		"too old":                     {func(q *testQuorum, r *readIndex) { q.accept(r, "b", 7, testLease) }, false},
		"one of two is enough":        {func(q *testQuorum, r *readIndex) { q.accept(r, "b", 7, 9*testLease); q.accept(r, "c", 7, 1) }, true},
		"followed by an older one":    {func(q *testQuorum, r *readIndex) { q.accept(r, "b", 7, 1); q.accept(r, "b", 7, 9*testLease) }, true},
		"of an earlier term":          {func(q *testQuorum, r *readIndex) { q.accept(r, "b", 6, 1) }, false},
		"followed by an earlier term": {func(q *testQuorum, r *readIndex) { q.accept(r, "b", 7, 1); q.accept(r, "c", 6, 1) }, true},
		"of a non-voter":              {func(q *testQuorum, r *readIndex) { q.accept(r, "d", 7, 1) }, false},
		"during a transfer":           {func(q *testQuorum, r *readIndex) { q.accept(r, "b", 7, 1); r.endLease(7) }, false},
		"after a transfer in term 6":  {func(q *testQuorum, r *readIndex) { q.accept(r, "b", 7, 1); r.endLease(6) }, true},
		"another node leads":          {func(q *testQuorum, r *readIndex) { q.accept(r, "b", 7, 1); q.state.isLeader = false }, false},
		"the machine slept":           {func(q *testQuorum, r *readIndex) { q.accept(r, "b", 7, 1); q.now += time.Hour }, false},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				q := newTestQuorum(7, 42)
				q.votes["b"], q.votes["c"] = "no", "no"
				r := q.readIndex(t, testLease)
				c.do(q, r)
				index, term, err := r.get(t.Context())
				if got := err == nil; got != c.want || (got && (index != 42 || term != 7)) {
					t.Fatalf("index %d, term %d, %v", index, term, err)
				}
				if c.want && q.asked.Load() > 0 {
					t.Error("voters were asked")
				}
			})
		})
	}
}

// With five voters, the leader needs two others, so the second newest heartbeat gives the age.
func TestQuorumAgeOfFive(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		q := newTestQuorum(7, 42)
		q.state.voters = 5
		q.state.others = []raft.Server{{ID: "b"}, {ID: "c"}, {ID: "d"}, {ID: "e"}}
		r := q.readIndex(t, testLease)
		for i, id := range []string{"b", "c", "d", "e"} {
			q.accept(r, id, 7, time.Duration(i+1)*time.Millisecond)
		}
		if age, ok := r.quorumAge(); !ok || age != 2*time.Millisecond {
			t.Fatalf("quorumAge = %v, %t; want 2ms, true", age, ok)
		}
	})
}

// Without a lease, even a fresh heartbeat does not replace a round.
func TestNoLease(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		q := newTestQuorum(7, 42)
		q.votes["b"] = "yes"
		r := q.readIndex(t, 0)
		q.accept(r, "b", 7, 1)
		if _, _, err := r.get(t.Context()); err != nil || q.asked.Load() == 0 {
			t.Fatalf("get returned %v after %d requests; want success after asking the voters", err, q.asked.Load())
		}
	})
}

func TestBoottime(t *testing.T) {
	a := boottime()
	if b := boottime(); b < a || a <= 0 {
		t.Fatalf("boottime returned %v and then %v, want positive times that do not decrease", a, b)
	}
}

func BenchmarkLease(b *testing.B) {
	r := newReadIndex(newTestQuorum(7, 42), boottime, time.Hour)
	r.heartbeatAccepted("b", 7, boottime())
	for b.Loop() {
		if _, _, err := r.get(context.Background()); err != nil {
			b.Fatal(err)
		}
	}
}
