package demo

import (
	"reflect"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/monitor/cluster"
	"pingd/monitor/history"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var begin = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func second(n int) time.Time { return begin.Add(time.Duration(n) * time.Second) }

// play returns the state at each second.
func play(c *Cluster, seconds int) (all []cluster.State) {
	for i := range seconds {
		all = append(all, c.AdvanceTo(second(i)))
	}
	return all
}

// The cluster follows its script: the counter of h3 is down from 100 to 145 s, the leader h2 dies
// at 200 s, h1 takes over at 202 s, and h2 returns at 214 s.
func TestTimeline(t *testing.T) {
	all := play(New(begin), 260)
	counterAlive := func(i int) bool { return all[i].Counters[2].Alive }
	if !counterAlive(99) || counterAlive(101) || counterAlive(144) || !counterAlive(146) {
		t.Errorf("whether the counter of h3 is alive at 99, 101, 144, 146 s: %v %v %v %v", counterAlive(99), counterAlive(101), counterAlive(144), counterAlive(146))
	}
	for at, want := range map[int]string{0: "h2", 199: "h2", 201: "", 203: "h1", 259: "h1"} {
		if all[at].Leader != want {
			t.Errorf("at %d s the leader is %q, want %q", at, all[at].Leader, want)
		}
	}
	if all[259].Term != all[0].Term+1 {
		t.Errorf("term %d, then %d", all[0].Term, all[259].Term)
	}
	for at, want := range map[int]bool{199: true, 201: false, 213: false, 215: true} {
		if all[at].Stores[1].Alive != want {
			t.Errorf("at %d s the store h2 is alive: %v", at, all[at].Stores[1].Alive)
		}
	}
	if v := cluster.VerdictOf(all[50], cluster.Responses{}); v.Word != cluster.OK {
		t.Errorf("at the beginning %+v", v)
	}
	if v := cluster.VerdictOf(all[201], cluster.Responses{}); v.Word != cluster.Down {
		t.Errorf("without a leader %+v", v)
	}
}

// A monitor computes rates from the counters, so they must never decrease.
func TestCountersOnlyGrow(t *testing.T) {
	all := play(New(begin), 260)
	for i := 1; i < len(all); i++ {
		a, b := &all[i-1], &all[i]
		for j := range b.Proxies {
			p, q := &a.Proxies[j], &b.Proxies[j]
			if q.Requests < p.Requests || q.BytesOut < p.BytesOut || q.Errors < p.Errors {
				t.Fatalf("second %d: proxy %+v after %+v", i, q, p)
			}
			for k := range q.Backends {
				if q.Backends[k].Requests < p.Backends[k].Requests || q.Backends[k].DowntimeSec < p.Backends[k].DowntimeSec {
					t.Fatalf("second %d: backend %+v after %+v", i, q.Backends[k], p.Backends[k])
				}
			}
			for k, n := range q.Latency.Counts {
				if n < p.Latency.Counts[k] {
					t.Fatalf("second %d: bucket %d decreased", i, k)
				}
			}
		}
		for j := range b.Stores {
			s := &b.Stores[j]
			if s.Commit < a.Stores[j].Commit || s.Applied > s.Commit || s.Last < s.Commit || (s.Alive && s.Lag != s.Commit-s.Applied) {
				t.Fatalf("second %d: store %+v", i, s)
			}
		}
	}
	if first, last := all[0], all[259]; last.Counters[0].Visits == first.Counters[0].Visits || last.Stores[0].Commands == first.Stores[0].Commands {
		t.Error("visits or commands did not increase")
	}
}

// Two clusters behave identically, so that test failures are reproducible.
func TestDeterminism(t *testing.T) {
	if a, b := play(New(begin), 120), play(New(begin), 120); !reflect.DeepEqual(a, b) {
		t.Error("two clusters differ")
	}
}

// A returned state does not change later.
func TestStatesAreCopies(t *testing.T) {
	c := New(begin)
	first, twin := c.AdvanceTo(second(1)), New(begin).AdvanceTo(second(1))
	play(c, 210)
	if !reflect.DeepEqual(first, twin) {
		t.Error("a state changed after it was returned")
	}
}

func TestSetDeadAndSetLeader(t *testing.T) {
	c := New(begin)
	term := c.AdvanceTo(second(1)).Term
	c.SetDead("h1", true)
	c.SetLeader("h3")
	s := c.AdvanceTo(second(2))
	if s.Leader != "h3" || s.Term != term+1 || s.Nodes[0].Alive || s.Nodes[0].Error == "" || s.Stores[0].Alive || s.Counters[0].Alive || s.Proxies[0].Alive {
		t.Errorf("%+v", s)
	}
	if b := s.Proxies[1].Backends[0]; b.State != "DOWN" || b.ChecksFail == 0 || !b.LastChange.Equal(second(2)) {
		t.Errorf("the dead node's backend, as the other proxy sees it: %+v", b)
	}
	c.SetDead("h1", false)
	c.Change(func(s *cluster.State) { s.Name = "other" })
	s = c.AdvanceTo(second(3))
	if !s.Nodes[0].Alive || s.Nodes[0].Error != "" || s.Proxies[1].Backends[0].State != "UP" || s.Name != "other" {
		t.Errorf("alive again: %+v", s)
	}
}

// A clock that stops, goes back or jumps forward causes no absurd counter values.
func TestClockJumps(t *testing.T) {
	c := New(begin)
	last := c.AdvanceTo(second(10))
	for _, at := range []int{10, 5, 5, 100_000, 100_001} {
		s := c.AdvanceTo(second(at))
		// A step covers at most 60 seconds, of fewer than 8000 requests each.
		if grown := s.Proxies[0].Requests - last.Proxies[0].Requests; grown > 60*8000 {
			t.Errorf("at %d s: %d requests in a step", at, grown)
		}
		last = s
	}
}

// RecordPast plays the first 260 seconds into the history, which include the change of leader to
// h1.
func TestRecordPast(t *testing.T) {
	ring := history.NewRing(400)
	state, events := New(begin).RecordPast(ring, second(260))
	if state.Leader != "h1" || len(events) < 4 {
		t.Errorf("%d events, at the end %q leads", len(events), state.Leader)
	}
	if _, newest := ring.Bounds(); newest != second(259).Unix() {
		t.Errorf("newest second %d, want %d", newest, second(259).Unix())
	}
	for _, name := range []string{"cpu.busy", "mem.used", "net.rx"} {
		if v, ok := ring.Value(name); !ok || v <= 0 {
			t.Errorf("%s is %g, %v", name, v, ok)
		}
	}
	if none, events := New(begin).RecordPast(history.NewRing(10), begin); !none.Time.IsZero() || events != nil {
		t.Errorf("no time passed: %+v, %v", none, events)
	}
}
