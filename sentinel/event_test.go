package sentinel

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// The tests start from threeNodes, a healthy cluster of a (10.0.0.1, the leader), b (10.0.0.2) and c
// (host-c), and derive further views with the with... helpers. withLastContact(v, i, d) is v as c
// sees it, with its last contact to node number i (0 is a) d ago. The master's name is "m".

// Each scenario is a sequence of views of a cluster. Subscribers must get exactly the listed
// events, in this order.
func TestEventsOfScenarios(t *testing.T) {
	idB, idC := sentinelID("b"), sentinelID("c")
	for _, tc := range []struct {
		name  string
		steps []View
		want  string // events of each step; steps are separated by an empty line
	}{
		{"first view", []View{threeNodes()}, `
+monitor master m 10.0.0.1 6379 quorum 2
+slave slave 10.0.0.2:6379 10.0.0.2 6379 @ m 10.0.0.1 6379
+slave slave host-c:6380 host-c 6380 @ m 10.0.0.1 6379
+sentinel sentinel ` + idB + ` 10.0.0.2 26379 @ m 10.0.0.1 6379
+sentinel sentinel ` + idC + ` host-c 26380 @ m 10.0.0.1 6379`},

		{"no leader yet", []View{{Term: 1, Nodes: threeNodes().Nodes}}, ""},

		{"leader killed, then elected, then back", []View{
			threeNodes(), withDeadNode(threeNodes(), "a"), withLeader(withDeadNode(threeNodes(), "a"), "b"), withLeader(threeNodes(), "b"),
		}, `
+sdown master m 10.0.0.1 6379
+odown master m 10.0.0.1 6379 #quorum 2/2

+new-epoch 4
+elected-leader master m 10.0.0.1 6379
+promoted-slave slave 10.0.0.2:6379 10.0.0.2 6379 @ m 10.0.0.1 6379
+role-change slave 10.0.0.2:6379 10.0.0.2 6379 @ m 10.0.0.1 6379 new reported role is master
+switch-master m 10.0.0.1 6379 10.0.0.2 6379
+slave slave 10.0.0.1:6379 10.0.0.1 6379 @ m 10.0.0.2 6379
+slave slave host-c:6380 host-c 6380 @ m 10.0.0.2 6379
+failover-end master m 10.0.0.2 6379
+sdown slave 10.0.0.1:6379 10.0.0.1 6379 @ m 10.0.0.2 6379

-sdown slave 10.0.0.1:6379 10.0.0.1 6379 @ m 10.0.0.2 6379`},

		{"leader killed, seen only after the election", []View{threeNodes(), withLeader(withDeadNode(threeNodes(), "a"), "c")}, `
+sdown master m 10.0.0.1 6379
+odown master m 10.0.0.1 6379 #quorum 2/2
+new-epoch 4
+elected-leader master m 10.0.0.1 6379
+promoted-slave slave host-c:6380 host-c 6380 @ m 10.0.0.1 6379
+role-change slave host-c:6380 host-c 6380 @ m 10.0.0.1 6379 new reported role is master
+switch-master m 10.0.0.1 6379 host-c 6380
+slave slave 10.0.0.1:6379 10.0.0.1 6379 @ m host-c 6380
+slave slave 10.0.0.2:6379 10.0.0.2 6379 @ m host-c 6380
+failover-end master m host-c 6380
+sdown slave 10.0.0.1:6379 10.0.0.1 6379 @ m host-c 6380`},

		{"leadership transfer", []View{threeNodes(), withLeader(threeNodes(), "b")}, `
+new-epoch 4
+elected-leader master m 10.0.0.1 6379
+promoted-slave slave 10.0.0.2:6379 10.0.0.2 6379 @ m 10.0.0.1 6379
+role-change slave 10.0.0.2:6379 10.0.0.2 6379 @ m 10.0.0.1 6379 new reported role is master
+switch-master m 10.0.0.1 6379 10.0.0.2 6379
+slave slave 10.0.0.1:6379 10.0.0.1 6379 @ m 10.0.0.2 6379
+slave slave host-c:6380 host-c 6380 @ m 10.0.0.2 6379
+convert-to-slave slave 10.0.0.1:6379 10.0.0.1 6379 @ m 10.0.0.2 6379
+failover-end master m 10.0.0.2 6379`},

		{"leadership transfer with a moment without a leader", []View{
			threeNodes(), modified(threeNodes(), func(v *View) { v.Leader = "" }), withLeader(threeNodes(), "b"),
		}, `
+sdown master m 10.0.0.1 6379
+odown master m 10.0.0.1 6379 #quorum 2/2

+new-epoch 4
+elected-leader master m 10.0.0.1 6379
+promoted-slave slave 10.0.0.2:6379 10.0.0.2 6379 @ m 10.0.0.1 6379
+role-change slave 10.0.0.2:6379 10.0.0.2 6379 @ m 10.0.0.1 6379 new reported role is master
+switch-master m 10.0.0.1 6379 10.0.0.2 6379
+slave slave 10.0.0.1:6379 10.0.0.1 6379 @ m 10.0.0.2 6379
+slave slave host-c:6380 host-c 6380 @ m 10.0.0.2 6379
+convert-to-slave slave 10.0.0.1:6379 10.0.0.1 6379 @ m 10.0.0.2 6379
+failover-end master m 10.0.0.2 6379
-sdown slave 10.0.0.1:6379 10.0.0.1 6379 @ m 10.0.0.2 6379`},

		{"the same leader is elected again", []View{
			threeNodes(), modified(threeNodes(), func(v *View) { v.Leader = "" }), withLeader(threeNodes(), "a"),
		}, `
+sdown master m 10.0.0.1 6379
+odown master m 10.0.0.1 6379 #quorum 2/2

+new-epoch 4
-sdown master m 10.0.0.1 6379
-odown master m 10.0.0.1 6379`},

		{"a replica dies and comes back", []View{threeNodes(), withDeadNode(threeNodes(), "c"), threeNodes()}, `
+sdown slave host-c:6380 host-c 6380 @ m 10.0.0.1 6379
+sdown sentinel ` + idC + ` host-c 26380 @ m 10.0.0.1 6379

-sdown slave host-c:6380 host-c 6380 @ m 10.0.0.1 6379
-sdown sentinel ` + idC + ` host-c 26380 @ m 10.0.0.1 6379`},

		{"a node joins, then leaves", []View{
			threeNodes(),
			modified(threeNodes(), func(v *View) {
				v.Nodes = append(v.Nodes, Node{Name: "d", Host: "d", RedisPort: 1, SentinelPort: 2, Alive: true})
			}),
			threeNodes(),
		}, `
+slave slave d:1 d 1 @ m 10.0.0.1 6379
+sentinel sentinel ` + sentinelID("d") + ` d 2 @ m 10.0.0.1 6379

+reset-master master m 10.0.0.1 6379`},

		{"the leader moves to another address", []View{
			threeNodes(), modified(threeNodes(), func(v *View) { v.Nodes[0].Host = "10.0.0.9" }),
		}, `
+sdown master m 10.0.0.1 6379
+odown master m 10.0.0.1 6379 #quorum 2/2
+elected-leader master m 10.0.0.1 6379
+promoted-slave slave 10.0.0.9:6379 10.0.0.9 6379 @ m 10.0.0.1 6379
+role-change slave 10.0.0.9:6379 10.0.0.9 6379 @ m 10.0.0.1 6379 new reported role is master
+switch-master m 10.0.0.1 6379 10.0.0.9 6379
+slave slave 10.0.0.2:6379 10.0.0.2 6379 @ m 10.0.0.9 6379
+slave slave host-c:6380 host-c 6380 @ m 10.0.0.9 6379
+failover-end master m 10.0.0.9 6379`},

		{"a replica restarts between two views", []View{
			modified(threeNodes(), func(v *View) { v.Nodes[1].RunID = strings.Repeat("1", 40) }),
			modified(threeNodes(), func(v *View) { v.Nodes[1].RunID = strings.Repeat("2", 40) }),
		}, `
+reboot slave 10.0.0.2:6379 10.0.0.2 6379 @ m 10.0.0.1 6379`},

		// The last probe succeeded shortly before the kill: until the next one the store
		// reports the node as alive.
		{"leader killed between two probes, then back", []View{
			threeNodes(), withLastContact(withLeader(threeNodes(), "b"), 0, 200*time.Millisecond), withLastContact(withLeader(threeNodes(), "b"), 0, 1200*time.Millisecond),
			withLastContact(withLeader(threeNodes(), "b"), 0, 100*time.Millisecond),
		}, `
+sdown master m 10.0.0.1 6379
+odown master m 10.0.0.1 6379 #quorum 2/2
+new-epoch 4
+elected-leader master m 10.0.0.1 6379
+promoted-slave slave 10.0.0.2:6379 10.0.0.2 6379 @ m 10.0.0.1 6379
+role-change slave 10.0.0.2:6379 10.0.0.2 6379 @ m 10.0.0.1 6379 new reported role is master
+switch-master m 10.0.0.1 6379 10.0.0.2 6379
+slave slave 10.0.0.1:6379 10.0.0.1 6379 @ m 10.0.0.2 6379
+slave slave host-c:6380 host-c 6380 @ m 10.0.0.2 6379
+failover-end master m 10.0.0.2 6379
+sdown slave 10.0.0.1:6379 10.0.0.1 6379 @ m 10.0.0.2 6379



-sdown slave 10.0.0.1:6379 10.0.0.1 6379 @ m 10.0.0.2 6379
-sdown sentinel ` + sentinelID("a") + ` 10.0.0.1 26379 @ m 10.0.0.2 6379`},

		{"no change", []View{threeNodes(), threeNodes()}, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var s state
			var got []string
			for i, v := range tc.steps {
				var events []Event
				s, events = nextState(s, v, time.Unix(int64(i), 0), "m")
				if i == 0 && len(tc.steps) > 1 {
					continue // the events of the first view are the same in every scenario
				}
				var lines []string
				for _, e := range events {
					lines = append(lines, e.Channel+" "+e.Text)
				}
				got = append(got, strings.Join(lines, "\n"))
			}
			if text := strings.Join(got, "\n\n"); strings.TrimSpace(text) != strings.TrimSpace(tc.want) {
				t.Errorf("got:\n%s\nwant:\n%s", text, tc.want)
			}
		})
	}
}

// A former leader counts as down until there is contact with it again or it leads again. It never
// counts as down at its own endpoint.
func TestFormerLeaderCountsAsDown(t *testing.T) {
	since := time.Unix(10, 0)
	for _, c := range []struct {
		name    string
		at      time.Time     // of the view
		contact time.Duration // before the view
		change  func(*View)
		alive   bool
	}{
		{"last contact before it lost leadership", since.Add(time.Second), 1001 * time.Millisecond, nil, false},
		{"contact after it lost leadership", since.Add(time.Second), 999 * time.Millisecond, nil, true},
		{"a view from before the change is no evidence", since.Add(-time.Millisecond), 0, nil, false},
		{"the endpoint is its own", since, time.Second, func(v *View) { v.Self = "a" }, true},
		{"it leads again", since, time.Second, func(v *View) { v.Leader = "a" }, true},
		{"recent contact, but reported dead", since.Add(time.Second), 0, func(v *View) { v.Nodes[0].Alive = false }, false},
	} {
		s, _ := nextState(state{}, threeNodes(), time.Unix(0, 0), "m")
		s, _ = nextState(s, withLastContact(withLeader(threeNodes(), "b"), 0, time.Second), since, "m")
		if n, _ := s.view.node("a"); n.Alive {
			t.Fatal("the former leader does not count as down")
		}
		v := withLastContact(withLeader(threeNodes(), "b"), 0, c.contact)
		v.At = c.at
		if c.change != nil {
			c.change(&v)
		}
		s, _ = nextState(s, v, since.Add(5*time.Second), "m")
		if n, _ := s.view.node("a"); n.Alive != c.alive {
			t.Errorf("%s: alive %t, want %t", c.name, n.Alive, c.alive)
		}
	}
}

// nextState must not modify its arguments, because other goroutines still read the previous state.
func TestNextStateDoesNotChangeItsArguments(t *testing.T) {
	v := threeNodes()
	slices.Reverse(v.Nodes)
	s, _ := nextState(state{}, v, time.Unix(0, 0), "m")
	if v.Nodes[0].Name != "c" {
		t.Error("the view's nodes were sorted in place")
	}
	before := len(s.downSince)
	nextState(s, withDeadNode(v, "b"), time.Unix(1, 0), "m")
	if len(s.downSince) != before || s.down {
		t.Error("the earlier state was changed")
	}
}

// A replica's down time counts from the first view in which it is down, and disappears when it
// recovers.
func TestDownTimes(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	s, _ := nextState(state{}, threeNodes(), at(0), "m")
	s, _ = nextState(s, withDeadNode(threeNodes(), "b"), at(10), "m")
	s, _ = nextState(s, withDeadNode(threeNodes(), "b"), at(12), "m")
	if got := s.downFor("b", at(15)); got != 5*time.Second {
		t.Errorf("down for %v", got)
	}
	for _, f := range s.replicaFields(s.view.Nodes[1], defaultSettings(), at(15)) {
		switch {
		case f.name == "s-down-time" && f.value != "5000",
			f.name == "flags" && f.value != "s_down,slave,disconnected",
			f.name == "master-link-status" && f.value != "err":
			t.Errorf("%s is %s", f.name, f.value)
		}
	}
	s, _ = nextState(s, threeNodes(), at(20), "m")
	for _, f := range s.replicaFields(s.view.Nodes[1], defaultSettings(), at(21)) {
		if f.name == "s-down-time" || (f.name == "flags" && f.value != "slave") {
			t.Errorf("a healthy replica has %s %s", f.name, f.value)
		}
	}
}

// A node whose connection has just ended is not down yet, but client libraries must not
// connect to it.
func TestFlagsOfDisconnectedNodes(t *testing.T) {
	v := modified(threeNodes(), func(v *View) {
		for i := range v.Nodes {
			v.Nodes[i].Disconnected = true
		}
	})
	s, events := nextState(state{}, threeNodes(), time.Unix(0, 0), "m")
	s, more := nextState(s, v, time.Unix(0, 0), "m")
	if len(events) == 0 || len(more) != 0 {
		t.Errorf("events %v", more)
	}
	set, now := defaultSettings(), time.Unix(0, 0)
	for want, fields := range map[string][]field{
		"master,disconnected":   s.masterFields("m", set, now),
		"slave,disconnected":    s.replicaFields(s.view.Nodes[1], set, now),
		"sentinel,disconnected": s.sentinelFields(s.view.Nodes[1], set, now),
	} {
		for _, f := range fields {
			if (f.name == "flags" && f.value != want) || f.name == "s-down-time" {
				t.Errorf("%s %s, want %s", f.name, f.value, want)
			}
		}
	}
}

// A replica that has no vote, or that leaves leadership to others, has priority 0.
func TestPriorityOfNodesThatDoNotLead(t *testing.T) {
	v := modified(threeNodes(), func(v *View) { v.Nodes[1].Yields, v.Nodes[2].Voter = true, false })
	s, _ := nextState(state{}, v, time.Unix(0, 0), "m")
	for _, n := range s.replicas() {
		want := "0"
		if n.Voter && !n.Yields {
			want = "100"
		}
		for _, f := range s.replicaFields(n, defaultSettings(), time.Unix(0, 0)) {
			if f.name == "slave-priority" && f.value != want {
				t.Errorf("%s: priority %s, want %s", n.Name, f.value, want)
			}
		}
	}
}

// After a contact a former leader counts as up, also while there is no leader, and however
// often the state is read.
func TestFormerLeaderStaysUpAfterContact(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	s, _ := nextState(state{}, withLastContact(threeNodes(), 0, 0), at(0), "m")
	leaderless := withLeader(threeNodes(), "")
	s, _ = nextState(s, withLastContact(leaderless, 0, time.Second), at(10), "m")
	if n, _ := s.view.node("a"); n.Alive {
		t.Fatal("the former leader does not count as down")
	}
	s, _ = nextState(s, withLastContact(leaderless, 0, 0), at(11), "m")
	for second := int64(12); second < 15; second++ {
		var events []Event
		s, events = nextState(s, withLastContact(leaderless, 0, time.Second), at(second), "m")
		if n, _ := s.view.node("a"); !n.Alive || len(events) > 0 {
			t.Errorf("second %d: alive %t, events %v", second, n.Alive, events)
		}
	}
	s, _ = nextState(s, withLastContact(withLeader(threeNodes(), "a"), 0, 0), at(20), "m")
	s, _ = nextState(s, withLastContact(leaderless, 0, time.Second), at(21), "m")
	if n, _ := s.view.node("a"); n.Alive {
		t.Error("the node does not count as down after losing leadership again")
	}
}
