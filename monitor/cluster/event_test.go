package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

var t0 = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// healthy returns the state of a healthy cluster of three nodes at second i.
func healthy(i int) State {
	s := State{Time: t0.Add(time.Duration(i) * time.Second), Leader: "s1", Term: 3}
	for _, n := range []string{"1", "2", "3"} {
		s.Nodes = append(s.Nodes, Node{Name: "h" + n, Alive: true})
		s.Counters = append(s.Counters, Counter{Name: "c" + n, Alive: true})
		s.Stores = append(s.Stores, Store{Name: "s" + n, Alive: true, Voter: true, Term: 3, Commit: 100, Applied: 100})
	}
	s.Proxies = []Proxy{{Name: "p1", Alive: true, Backends: []Backend{{Name: "c1", State: "UP"}, {Name: "c2", State: "UP"}}}}
	return s
}

// Each case changes the older (o) or the newer (n) of two healthy states, and lists the events that
// must result.
func TestEvents(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(old, next *State)
		want   []string // severity kind text
	}{
		{"nothing", func(_, _ *State) {}, nil},
		{"first state", func(o, _ *State) { *o = State{} }, nil},
		{"leader moves", func(_, n *State) { n.Leader, n.Term = "s2", 4 }, []string{"warn leader leader s1 → s2, term 4"}},
		{"leader lost", func(_, n *State) { n.Leader = "" }, []string{"bad leader no leader: s1 was the leader in term 3"}},
		{
			"leader found", func(o, n *State) { o.Leader, o.LeaderLost = "", t0.Add(-500*time.Millisecond) },
			[]string{"good leader s1 is the leader, term 3, after 1.5 s without a leader"},
		},
		{"store dies", func(_, n *State) { n.Stores[2].Alive = false }, []string{"bad store store s3 is down"}},
		{"disk is full", func(_, n *State) { n.Stores[0].Refuses = "why" }, []string{"bad store s1 refuses writes: its disk is nearly full"}},
		{"disk has space again", func(o, _ *State) { o.Stores[0].Refuses = "why" }, []string{"good store s1 accepts writes again"}},
		{"store returns", func(o, _ *State) { o.Stores[2].Alive = false }, []string{"good store store s3 is back"}},
		{"store joins", func(o, _ *State) { o.Stores = o.Stores[:2] }, []string{"info store store s3 appeared"}},
		{"node stopped", func(_, n *State) {
			n.Nodes[1].Alive, n.Nodes[1].Left = false, t0
		}, []string{"info node node h2 was stopped"}},
		{"node restarted", func(o, n *State) {
			o.Nodes[0].Started, n.Nodes[0].Started = t0.Add(-time.Hour), t0
		}, []string{"warn node node h1 restarted"}},
		{"node restarted with another version", func(o, n *State) {
			o.Nodes[0].Started, n.Nodes[0].Started = t0.Add(-time.Hour), t0
			o.Nodes[0].Version, n.Nodes[0].Version = "1", "2"
		}, []string{"warn node node h1 restarted, version 1 → 2"}},
		{"store removed", func(_, n *State) {
			n.Members = []string{"s1", "s3"}
			n.Stores = slices.Delete(n.Stores, 1, 2)
		}, []string{"warn member store s2 is no longer a member"}},
		{"leader moves after a gap", func(_, n *State) {
			n.Leader, n.Term = "s2", 4
			n.Stores[0].Term, n.Stores[0].Gap = 4, 0.42
			n.Stores[1].Gap = 9 // of an older term
		}, []string{"warn leader leader s1 → s2, term 4, after 0.42 s without a leader"}},
		{"same leader, new term", func(_, n *State) { n.Term = 5 }, []string{"info leader s1 was re-elected, term 5"}},
		{"same leader, after some time without one", func(_, n *State) { n.Term, n.Stores[0].Term, n.Stores[0].Gap = 5, 5, 0.43 }, []string{"warn leader s1 was re-elected, term 5, after 0.43 s without a leader"}},
		{"backend reconfigured", func(o, n *State) {
			o.Proxies[0].Backends[0].Weight, o.Proxies[0].Backends[0].Addr = 1, "a:1"
			n.Proxies[0].Backends[0].Weight, n.Proxies[0].Backends[0].Addr = 3, "a:2"
		}, []string{"info config backend c1: address a:1 → a:2", "info config backend c1: weight 1 → 3"}},
		{"learner becomes a voter", func(o, _ *State) { o.Stores[0].Voter = false }, []string{"good member s1 is a voter"}},
		{"node dies with its roles", func(o, n *State) {
			o.Stores[1].Name, n.Stores[1].Name = "h2", "h2"
			n.Nodes[1].Alive, n.Stores[1].Alive = false, false
		}, []string{"bad node node h2 is down"}},
		{"role dead after its process", func(o, n *State) {
			o.Stores[1].Name, n.Stores[1].Name = "h2", "h2"
			o.Nodes[1].Alive, n.Nodes[1].Alive, n.Stores[1].Alive = false, false, false
		}, nil},
		{"backend goes down", func(_, n *State) {
			n.Proxies[0].Backends = []Backend{{Name: "c1", State: "DOWN", Check: "L4CON"}, {Name: "c2", State: "UP"}}
		}, []string{"bad backend backend c1 is down at proxy p1: refuses connections"}},
		{"backend that another proxy has, too", func(o, n *State) {
			more := Proxy{Name: "p2", Alive: true, Backends: []Backend{{Name: "c1", State: "UP"}, {Name: "c9", State: "UP"}}}
			o.Proxies, n.Proxies = append(o.Proxies, more), append(n.Proxies, more)
			n.Proxies[0].Backends = []Backend{{Name: "c2", State: "UP"}, {Name: "c9", State: "UP"}}
		}, nil},
		{"backend added and removed", func(_, n *State) {
			n.Proxies[0].Backends = []Backend{{Name: "c2", State: "UP"}, {Name: "c9", Addr: "a:1", State: "CHECKING"}}
		}, []string{"info backend backend c9 (a:1) was added", "info backend backend c1 was removed"}},
		{"two proxies, one event", func(o, n *State) {
			o.Proxies = append(o.Proxies, Proxy{Name: "p2", Alive: true, Backends: []Backend{{Name: "c1", State: "UP"}}})
			n.Proxies = []Proxy{
				{Name: "p1", Alive: true, Backends: []Backend{{Name: "c1", State: "DRAIN"}, {Name: "c2", State: "UP"}}},
				{Name: "p2", Alive: true, Backends: []Backend{{Name: "c1", State: "DRAIN"}}},
			}
		}, []string{"info backend backend c1 is drained: it gets no new requests"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			old, next := healthy(0), healthy(1)
			tc.change(&old, &next)
			var got []string
			for _, e := range Events(old, next) {
				got = append(got, fmt.Sprintf("%s %s %s", e.Severity, e.Kind, e.Text))
				if !e.Time.Equal(next.Time) {
					t.Errorf("event at %v", e.Time)
				}
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("events\n got %q\nwant %q", got, tc.want)
			}
		})
	}
}

// A note has one event, however often the store sends all notes.
func TestNotes(t *testing.T) {
	var l Log
	first := Note{Time: time.Unix(100, 5), Text: "deployed 1.4"}
	if got := l.AddNotes([]Note{first, first}); len(got) != 1 || got[0].Text != first.Text || got[0].Severity != Info || got[0].ID != 1 {
		t.Errorf("the first note: %+v", got)
	}
	if got := l.AddNotes([]Note{first, {Time: time.Unix(100, 6), Text: "deployed 1.4"}}); len(got) != 1 || got[0].ID != 2 {
		t.Errorf("the same text again: %+v", got)
	}
	if got := l.AddNotes([]Note{first}); got != nil {
		t.Errorf("known notes: %+v", got)
	}
	for text, want := range map[string]string{" a\n b\xff": "a b�", " \n": "", strings.Repeat("é", 301): ""} {
		if got, err := NormalizeNote(text); got != want || (err == nil) != (want != "") {
			t.Errorf("%.20q: %q, %v", text, got, err)
		}
	}
}
