package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pingd/kv/replica/logstore"
)

// asleep runs three nodes, lets some of them sleep together for d, and returns the terms
// before and after that, and how long writes were not served.
func asleep(t *testing.T, seed uint64, d time.Duration, who func(leader int, node int) bool) (before, after uint64, gap time.Duration) {
	t.Helper()
	if left := bubble(t, func() {
		w := newWorldOf(seed, plan{
			nodes: 3, kind: logstore.WAL, election: 150 * time.Millisecond, commit: 10 * time.Millisecond, stale: time.Second,
			diskSlow: 2 * time.Second, diskStall: 20 * time.Second, snapshotBytes: 1 << 30, trailing: 64,
			base: 100 * time.Microsecond, jitter: time.Millisecond, sync: time.Millisecond,
		})
		w.do(func() {
			for _, n := range w.nodes {
				n.start()
			}
		})
		w.healed = time.Now()
		w.settle()
		pass(time.Second) // all is calm
		leader := slices.IndexFunc(w.nodes, func(n *node) bool { return n.proc.r.IsLeader() })
		if leader < 0 {
			t.Error("no node leads")
			w.shut()
			return
		}
		before = w.nodes[leader].proc.r.Status().Term
		awake := -1
		for i, n := range w.nodes {
			if who(leader, i) {
				w.net.Freeze(n.name)
			} else if awake < 0 {
				awake = i
			}
		}
		began := time.Now()
		for awake >= 0 && time.Since(began) < d && w.serves(w.nodes[awake]) != "" {
			pass(time.Millisecond)
		}
		gap = time.Since(began)
		pass(d - gap)
		w.net.ThawAll()
		pass(time.Second)
		for _, n := range w.nodes {
			after = max(after, n.proc.r.Status().Term)
		}
		w.shut()
	}); left != "" {
		t.Errorf("remaining goroutines:\n%s", left)
	}
	return before, after, gap
}

// A node that was not scheduled has heard nothing, and starts no election.
func TestSleepingNodesKeepTheirLeader(t *testing.T) {
	for name, who := range map[string]func(leader, node int) bool{
		"a follower": func(leader, node int) bool { return node == (leader+1)%3 },
		"all nodes":  func(int, int) bool { return true },
	} {
		for seed := range uint64(2) {
			t.Run(fmt.Sprintf("%s, seed %d", name, seed+1), func(t *testing.T) {
				sleeps := time.Duration(seed+1) * time.Second // the first is learned as a delay, the second is too long for that
				if before, after, _ := asleep(t, seed+1, sleeps, who); after != before {
					t.Errorf("the term was %d and is %d", before, after)
				}
			})
		}
	}
}

// A leader that sleeps is replaced in two time-outs of a calm machine, or after one more election if
// the others started theirs at the same moment.
func TestSleepingLeaderIsReplaced(t *testing.T) {
	for seed := range uint64(2) {
		t.Run(fmt.Sprint("seed ", seed+1), func(t *testing.T) {
			before, after, gap := asleep(t, seed+1, time.Second, func(leader, node int) bool { return node == leader })
			if after == before || gap > 800*time.Millisecond {
				t.Errorf("the term was %d and is %d, writes were served after %s", before, after, gap)
			}
			t.Log(gap)
		})
	}
}
