package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// asleep runs three nodes, lets some of them sleep together for d, and returns the terms
// before and after that, and how long writes were not served.
func asleep(t *testing.T, seed uint64, d time.Duration, who func(leader int, node int) bool) (before, after uint64, gap time.Duration) {
	t.Helper()
	p := calm()
	p.clients = 0
	simulate(t, seed, p, func(w *world) {
		w.do(func() {
			for _, n := range w.nodes {
				n.start()
			}
		})
		w.healed = time.Now()
		w.settle()
		time.Sleep(time.Second) // all is calm
		leader := slices.IndexFunc(w.nodes, func(n *node) bool { return n.proc.r.IsLeader() })
		if leader < 0 {
			w.fail("no node leads")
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
			time.Sleep(time.Millisecond)
		}
		gap = time.Since(began)
		time.Sleep(d - gap)
		w.net.ThawAll()
		time.Sleep(time.Second)
		for _, n := range w.nodes {
			after = max(after, n.proc.r.Status().Term)
		}
		w.shut()
	}).report(t, scenarioCommand(t))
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
