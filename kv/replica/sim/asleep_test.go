package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// freezeNodes runs three nodes and freezes some of them for d, as if they were not scheduled.
// frozen gets the indexes of the leader and of a node, and reports whether to freeze that node.
// freezeNodes returns the term before and after, and how long no write succeeded.
func freezeNodes(t *testing.T, seed uint64, d time.Duration, frozen func(leader int, node int) bool) (before, after uint64, gap time.Duration) {
	t.Helper()
	p := calmPlan()
	p.clients = 0
	simulate(t, seed, p, func(w *world) {
		w.locked(func() {
			for _, n := range w.nodes {
				n.start()
			}
		})
		w.healedAt = time.Now()
		w.awaitRecovery()
		time.Sleep(time.Second) // the election timeouts return to their minimum
		leader := slices.IndexFunc(w.nodes, func(n *node) bool { return n.proc.replica.IsLeader() })
		if leader < 0 {
			w.fail("no node leads")
			w.shutdown()
			return
		}
		before = w.nodes[leader].proc.replica.Status().Term
		awake := -1 // the first node that is not frozen, through which writes are tried
		for i, n := range w.nodes {
			if frozen(leader, i) {
				w.net.Freeze(n.name)
			} else if awake < 0 {
				awake = i
			}
		}
		began := time.Now()
		for awake >= 0 && time.Since(began) < d && w.whyNotServing(w.nodes[awake]) != "" {
			time.Sleep(time.Millisecond)
		}
		gap = time.Since(began)
		time.Sleep(d - gap)
		w.net.ThawAll()
		time.Sleep(time.Second)
		for _, n := range w.nodes {
			after = max(after, n.proc.replica.Status().Term)
		}
		w.shutdown()
	}).report(t, scenarioCommand(t))
	return before, after, gap
}

// A node that was not scheduled has heard nothing from its leader, but must not start an election.
func TestSleepingNodesKeepTheirLeader(t *testing.T) {
	for name, frozen := range map[string]func(leader, node int) bool{
		"a follower": func(leader, node int) bool { return node == (leader+1)%3 },
		"all nodes":  func(int, int) bool { return true },
	} {
		for seed := range uint64(2) {
			t.Run(fmt.Sprintf("%s, seed %d", name, seed+1), func(t *testing.T) {
				// The detector records a freeze of 1 s as a delay. It ignores 2 s, which exceeds
				// the longest timeout.
				freezeFor := time.Duration(seed+1) * time.Second
				if before, after, _ := freezeNodes(t, seed+1, freezeFor, frozen); after != before {
					t.Errorf("the term changed from %d to %d", before, after)
				}
			})
		}
	}
}

// A frozen leader is replaced within two election timeouts, or after one more election if both
// followers start theirs at the same moment.
func TestSleepingLeaderIsReplaced(t *testing.T) {
	for seed := range uint64(2) {
		t.Run(fmt.Sprint("seed ", seed+1), func(t *testing.T) {
			before, after, gap := freezeNodes(t, seed+1, time.Second, func(leader, node int) bool { return node == leader })
			if after == before || gap > 800*time.Millisecond {
				t.Errorf("the term went from %d to %d, and writes resumed after %s; want a new term within 800ms", before, after, gap)
			}
			t.Log(gap)
		})
	}
}
