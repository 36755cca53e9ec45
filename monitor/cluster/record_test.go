package cluster

import (
	"math"
	"strings"
	"testing"
	"time"

	"pingd/monitor/history"
	"pingd/monitor/series"
)

// recorded runs fn for one second of a new ring and returns the ring.
func recorded(t *testing.T, fn func(*series.Recorder)) *history.Ring {
	t.Helper()
	ring := history.NewRing(300)
	var r series.Recorder
	r.Begin(ring, t0.Unix())
	fn(&r)
	r.End()
	for _, name := range ring.Names() {
		if _, known := series.UnitOf(name); !known {
			t.Errorf("series.Families lacks %s", name)
		}
	}
	return ring
}

// expect checks the values of series. A name that starts with "-" means that the series must have
// no value.
func expect(t *testing.T, ring *history.Ring, want map[string]float64) {
	t.Helper()
	for name, v := range want {
		got, ok := ring.Value(strings.TrimPrefix(name, "-"))
		switch {
		case name[0] == '-' && ok:
			t.Errorf("%s has %v, and should have nothing", name[1:], got)
		case name[0] != '-' && (!ok || math.Abs(got-v) > 1e-4*math.Max(1, math.Abs(v))):
			t.Errorf("%s = %v (%v), want %v", name, got, ok, v)
		}
	}
}

func stateWithProxy(t time.Time, requests uint64) State {
	b := Backend{Name: "c1", State: "UP", Requests: requests, Current: 3}
	p := Proxy{Name: "p1", Alive: true, LastSeen: t, Requests: requests, Connections: 5, MaxConn: 20, Backends: []Backend{b, {Name: "c2", State: "DOWN"}}}
	return State{Time: t, Leader: "s1", Term: 3, Quorum: 2, Proxies: []Proxy{p}}
}

// Record derives the series from two states that lie two seconds apart, so each rate is half of its
// counter's growth. All fsyncs are in the bucket from 1 to 10 ms, so their median is 5.5 ms.
// raft.margin is the number of live voters beyond the quorum, which is 0 with s3 dead.
func TestRecord(t *testing.T) {
	old, now := stateWithProxy(t0, 100), stateWithProxy(t0.Add(2*time.Second), 300)
	now.Proxies[0].Errors, now.Proxies[0].Codes = 20, Codes{0, 180, 0, 0, 20}
	now.Proxies[0].Backends[0].Codes[4] = 20
	now.Proxies[0].Backends[0].LastChange = t0
	for i, s := range []*State{&old, &now} {
		for _, name := range []string{"s1", "s2", "s3"} {
			s.Stores = append(s.Stores, Store{
				Name: name, Alive: true, Voter: true, Commit: uint64(1000 + 500*i), Lag: uint64(7 * i), Commands: uint64(100 * i),
				Fsync: Latency{Bounds: []float64{0.001, 0.01}, Counts: []uint64{0, uint64(10 * i), 0}},
			})
		}
		s.Counters = []Counter{{Name: "c1", Alive: true, Visits: uint64(10 * i), Batches: uint64(2 * i)}}
		s.Nodes = []Node{{Name: "h1", Alive: true, SkewMS: 12}, {Name: "h2"}, {Name: "h3", Left: t0}}
		s.Hosts = []Host{{Name: "h1", Alive: true, CPU: 0.5, Memory: 1, MemoryMax: 4, Space: 0.9}, {Name: "h2", CPU: 1}}
	}
	now.Stores[2].Alive = false
	now.Leader, old.LastLeader, now.LastLeader = "s2", "s1", "s2"
	ring := recorded(t, func(r *series.Recorder) { Record(r, &old, &now) })
	expect(t, ring, map[string]float64{
		"requests.rate": 100, "requests.errors": 10, "requests.error_share": 10, "requests.2xx": 90, "requests.5xx": 10, "requests.connections": 5,
		"proxy.p1.requests": 100, "proxy.p1.connection_share": 25,
		"backend.c1.requests": 100, "backend.c1.errors": 10, "backend.c1.error_share": 10, "backend.c1.up": 1, "backend.c1.current": 3,
		"backend.c2.up": 0, "backend.c2.requests": 0, "backends.up": 1, "backends.down": 1, "-latency.p50": 0,
		"visits.rate": 5, "visits.batches": 1, "counter.c1.visits": 5,
		"raft.commits": 250, "raft.commands": 100, "raft.has_leader": 1, "raft.leader_changes": 1, "raft.failovers": 1, "raft.alive": 2, "raft.margin": 0, "raft.lag": 7,
		"raft.fsync.p50": 5.5, "store.s1.lag": 7, "store.s1.p50": 5.5, "-store.s3.lag": 0,
		"nodes.alive": 1, "nodes.dead": 1, "node.h1.skew": 12, "-node.h2.skew": 0,
		"host.h1.cpu": 50, "host.h1.memory": 25, "host.h1.space": 90, "-host.h2.cpu": 0,
	})
	if none := recorded(t, func(r *series.Recorder) { Record(r, &State{}, &now); Record(r, &now, &old) }); none.Len() != 0 {
		t.Errorf("a first state or a state from the past recorded %q", none.Names())
	}
}

// A leadership transfer is a change of leader, but no failover. It is recognized by TransferTerm,
// the term that began with the transfer, so the same change in a later term is a failover.
func TestRecordLeadershipTransfer(t *testing.T) {
	old := State{Time: t0, Leader: "s1", LastLeader: "s1", Term: 3}
	now := State{Time: t0.Add(time.Second), Leader: "s2", Term: 4, Stores: []Store{{Name: "s2", Alive: true, TransferTerm: 4}}}
	record := func(r *series.Recorder) { Record(r, &old, &now) }
	expect(t, recorded(t, record), map[string]float64{"raft.leader_changes": 1, "raft.failovers": 0})
	now.Term = 5
	expect(t, recorded(t, record), map[string]float64{"raft.leader_changes": 1, "raft.failovers": 1})
}

// The requests that a proxy counted during a minute of being unreachable cause no spike: its 6,100
// requests are spread over the 61 seconds since it was last seen. A proxy that has restarted, or
// that was not known before, has the rate 0.
func TestRecordAfterOutage(t *testing.T) {
	old, now := stateWithProxy(t0, 100), stateWithProxy(t0.Add(61*time.Second), 6200)
	old.Time, old.Proxies[0].Alive = t0.Add(60*time.Second), false // as Merge keeps it
	ring := recorded(t, func(r *series.Recorder) { Record(r, &old, &now) })
	expect(t, ring, map[string]float64{"requests.rate": 100, "backend.c1.requests": 100})
	restarted := stateWithProxy(t0.Add(62*time.Second), 5)
	ring = recorded(t, func(r *series.Recorder) { Record(r, &now, &restarted) })
	expect(t, ring, map[string]float64{"requests.rate": 0})
	fresh := State{Time: t0.Add(60 * time.Second), Proxies: []Proxy{}}
	ring = recorded(t, func(r *series.Recorder) { Record(r, &fresh, &now) })
	expect(t, ring, map[string]float64{"requests.rate": 0, "proxy.p1.connections": 5})
}

// A proxy without backends serves nobody, so the rule all_backends_down must get a value.
func TestProxyWithoutBackends(t *testing.T) {
	old, now := stateWithProxy(t0, 1), stateWithProxy(t0.Add(time.Second), 1)
	now.Proxies[0].Backends = nil
	expect(t, recorded(t, func(r *series.Recorder) { Record(r, &old, &now) }), map[string]float64{"backends.up": 0})
	now.Proxies[0].Alive = false
	expect(t, recorded(t, func(r *series.Recorder) { Record(r, &old, &now) }), map[string]float64{"-backends.up": 0})
}
