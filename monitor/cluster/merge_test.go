package cluster

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // every run draws the same cases, unless the flag is given
}

// In these tests, healthy(i) is the state i seconds after t0 of a cluster with the nodes h1 to h3
// and the stores s1 (the leader) to s3, which have all applied entry 100.

// Merge keeps a missing store as dead for a day, computes the lag, and remembers when the leader
// was lost.
func TestMerge(t *testing.T) {
	old := Merge(State{}, healthy(0), t0)
	next := healthy(1)
	next.Stores = slices.Delete(next.Stores, 1, 2)
	next.Stores[1].Applied, next.Leader = 90, ""
	got := Merge(old, next, t0.Add(time.Second))
	if len(got.Stores) != 3 || got.Stores[1].Name != "s2" || got.Stores[1].Alive || !got.Stores[1].LastSeen.Equal(t0) {
		t.Errorf("a missing store must be kept and marked as dead: %+v", got.Stores)
	}
	if got.Stores[2].Lag != 10 {
		t.Errorf("lag %d, want 10", got.Stores[2].Lag)
	}
	if !got.LeaderLost.Equal(next.Time) {
		t.Errorf("leader lost at %v", got.LeaderLost)
	}
	if later := Merge(got, next, t0.Add(2*time.Second)); !later.LeaderLost.Equal(next.Time) {
		t.Errorf("leader lost again at %v", later.LeaderLost)
	}
	if !old.Stores[1].Alive {
		t.Error("the old state was changed")
	}
	if got.Stores[1].Alive || got.wasRemoved("s2") {
		t.Error("a missing store that is still a member counts as alive or as removed")
	}
	gone := Merge(got, next, t0.Add(25*time.Hour))
	if len(gone.Stores) != 2 {
		t.Errorf("a store that has been dead for a day must be removed: %+v", gone.Stores)
	}
}

// Merge tells a node that was stopped cleanly from a node that crashed. Only a crash degrades the
// cluster.
func TestStoppedNode(t *testing.T) {
	seen := Merge(State{}, healthy(0), t0)
	next := healthy(1)
	next.Nodes = next.Nodes[:2]
	stopped := Merge(seen, next, t0.Add(time.Second))
	if n := stopped.Nodes[2]; n.Alive || n.Left.IsZero() {
		t.Errorf("a node that disappears right after a response must count as stopped: %+v", n)
	}
	if v := VerdictOf(stopped, Responses{}); v.Word != OK {
		t.Errorf("verdict %v with a stopped node", v)
	}
	if later := Merge(stopped, next, t0.Add(keepDeadRole+2*time.Second)); len(later.Nodes) != 2 {
		t.Errorf("a stopped node must be dropped after keepDeadRole: %+v", later.Nodes)
	}

	failing := healthy(1)
	failing.Nodes[2].Alive, failing.Nodes[2].Error = false, "connection refused"
	died := Merge(seen, failing, t0.Add(time.Second))
	died = Merge(died, next, t0.Add(10*time.Second)) // the announcement expires later
	if n := died.Nodes[2]; n.Alive || !n.Left.IsZero() {
		t.Errorf("a node that failed before its announcement expired must count as crashed: %+v", n)
	}
	if v := VerdictOf(died, Responses{}); v.Word != Degraded || !strings.HasPrefix(v.Headline, "h3 is down") {
		t.Errorf("verdict %v", v)
	}
	back := Merge(stopped, healthy(20), t0.Add(20*time.Second))
	if n := back.Nodes[2]; !n.Alive || !n.Left.IsZero() {
		t.Errorf("back again: %+v", n)
	}
}

// A missing store is dropped at once if it is no longer a member.
func TestRemovedStore(t *testing.T) {
	old := Merge(State{}, healthy(0), t0)
	next := healthy(1)
	next.Stores, next.Members = next.Stores[:2], []string{"s1", "s2"}
	got := Merge(old, next, t0.Add(time.Second))
	if len(got.Stores) != 2 {
		t.Errorf("stores %+v", got.Stores)
	}
	next.Members = append(next.Members, "s3")
	if got = Merge(old, next, t0.Add(time.Second)); len(got.Stores) != 3 || got.Stores[2].Alive {
		t.Errorf("a member that does not respond must be kept and marked as dead: %+v", got.Stores)
	}
}

// Merge never modifies the old state.
func TestMergeKeepsOld(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		draw := func(label string) State {
			s := healthy(rapid.IntRange(0, 100).Draw(t, label))
			for i := range s.Nodes {
				s.Nodes[i].Alive = rapid.Bool().Draw(t, "alive")
			}
			s.Nodes = s.Nodes[:rapid.IntRange(0, len(s.Nodes)).Draw(t, "nodes")]
			s.Stores = s.Stores[:rapid.IntRange(0, len(s.Stores)).Draw(t, "stores")]
			s.Proxies[0].Backends = s.Proxies[0].Backends[:rapid.IntRange(0, 2).Draw(t, "backends")]
			if rapid.Bool().Draw(t, "no leader") {
				s.Leader = ""
			}
			return s
		}
		a, b := draw("a"), draw("b")
		old := Merge(State{}, a, t0)
		before := fmt.Sprintf("%+v", old)
		next := Merge(old, b, t0.Add(time.Second))
		Events(old, next)
		VerdictOf(next, Responses{})
		if after := fmt.Sprintf("%+v", old); after != before {
			t.Fatalf("the old state changed\n from %s\n to   %s", before, after)
		}
		if len(next.Nodes) > 3 { // both states draw from the same three nodes
			t.Fatalf("nodes %+v", next.Nodes)
		}
	})
}

// RefusesSince is the time of the first state that reports the refusal. A dead store refuses
// nothing.
func TestRefusesSince(t *testing.T) {
	var s State
	for i, refuses := range []string{"", "why", "why"} {
		next := healthy(i)
		next.Stores[0].Refuses = refuses
		s = Merge(s, next, next.Time)
	}
	if since := s.Stores[0].RefusesSince; !since.Equal(t0.Add(time.Second)) {
		t.Errorf("refuses writes since %v", since)
	}
	next := healthy(3)
	next.Stores = next.Stores[1:]
	if s = Merge(s, next, next.Time); s.Stores[0].Refuses != "" || !s.Stores[0].RefusesSince.IsZero() {
		t.Errorf("a dead store refuses writes: %+v", s.Stores[0])
	}
}
