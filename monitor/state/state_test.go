package state

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/monitor/alert"
	"pingd/monitor/cluster"
	"pingd/monitor/history"
	"pingd/monitor/host"
	"pingd/monitor/series"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func newState(t *testing.T) *State {
	t.Helper()
	h, err := history.Open(history.Config{}, noon)
	if err != nil {
		t.Fatal(err)
	}
	return New("h1", "v1", h, func() any { return "status" })
}

func store(name string, alive bool) cluster.Store {
	return cluster.Store{Name: name, Alive: alive, Voter: true, State: "follower"}
}

// UpdateCluster sorts a copy of the state, keeps missing stores as dead, and numbers and stores the
// events.
func TestUpdateCluster(t *testing.T) {
	st := newState(t)
	if got := st.Cluster(); !got.Time.IsZero() {
		t.Errorf("before the first state: %+v", got)
	}
	first := cluster.State{Leader: "a", Stores: []cluster.Store{store("b", true), store("a", true)}}
	st.UpdateCluster(first, noon)
	if first.Stores[0].Name != "b" {
		t.Error("UpdateCluster sorted the caller's slice")
	}
	if got := st.Cluster(); got.Stores[0].Name != "a" || !got.Time.Equal(noon) {
		t.Errorf("the state is not sorted or has no time: %+v", got)
	}
	events := st.UpdateCluster(cluster.State{Leader: "b", Term: 2, Stores: []cluster.Store{store("b", true)}}, noon.Add(time.Second))
	if len(events) == 0 {
		t.Error("no events for a new leader and a missing store")
	}
	for i, e := range events {
		if e.ID == 0 || (i > 0 && e.ID <= events[i-1].ID) {
			t.Errorf("IDs of events: %+v", events)
		}
	}
	if all := st.Events.Newest(100); !slices.ContainsFunc(all, func(e cluster.Event) bool { return e.ID == events[len(events)-1].ID }) {
		t.Errorf("stored events: %+v", all)
	}
	before, now := st.ClusterStates()
	if before.Leader != "a" || now.Leader != "b" || len(now.Stores) != 2 || now.Stores[0].Alive {
		t.Errorf("before %+v, now %+v: a missing store must stay, as dead", before, now)
	}
	if again := st.UpdateCluster(now, noon.Add(2*time.Second)); again != nil {
		t.Errorf("events without a change: %+v", again)
	}
}

// A failed poll does not change the last state.
func TestSetClusterError(t *testing.T) {
	st := newState(t)
	st.HasCluster = true
	st.UpdateCluster(cluster.State{Leader: "a", Quorum: 1, Stores: []cluster.Store{store("a", true)}}, noon)
	st.SetClusterError(errors.New("no route"))
	got := st.Cluster()
	if got.Error != "no route" || got.Leader != "a" || !got.Stores[0].Alive || !got.Time.Equal(noon) {
		t.Errorf("%+v", got)
	}
	st.UpdateCluster(cluster.State{Leader: "a", Quorum: 1, Stores: []cluster.Store{store("a", true)}}, noon.Add(time.Second))
	if got := st.Cluster(); got.Error != "" {
		t.Errorf("error %q after a successful poll", got.Error)
	}
}

// SetSlow reports whether the warnings differ from those of the previous call.
func TestSetSlow(t *testing.T) {
	st := newState(t)
	for i, test := range []struct {
		warnings []string
		changed  bool
	}{
		{nil, false}, {[]string{}, false}, {[]string{"a"}, true}, {[]string{"a"}, false}, {[]string{"a", "b"}, true}, {[]string{"b", "a"}, true}, {nil, true},
	} {
		if got := st.SetSlow(Slow{Warnings: test.warnings, Count: i}); got != test.changed {
			t.Errorf("%d: %q changed %v", i, test.warnings, got)
		}
		if st.Slow().Count != i {
			t.Errorf("%d: kept %+v", i, st.Slow())
		}
	}
}

func TestDetails(t *testing.T) {
	st := newState(t)
	st.Actions = Actions{Drain: true}
	st.SetSlow(Slow{Count: 7})
	st.SetMachine(Machine{Inventory: host.Inventory{Cores: 3}})
	d := st.Details()
	if d.Name != "h1" || d.Version != "v1" || d.Count != 7 || d.Inventory.Cores != 3 || d.Monitor != "status" || !d.Actions.Drain {
		t.Errorf("%+v", d)
	}
	if none := New("x", "y", st.History, nil).Details(); none.Monitor != nil {
		t.Errorf("without a status function: %v", none.Monitor)
	}
	// status is called without the lock, as it may call methods of State.
	var own *State
	own = New("x", "y", st.History, func() any { own.SetSlow(Slow{Count: 1}); return own.Slow().Count })
	if got := own.Details(); got.Monitor != 1 {
		t.Errorf("%+v", got)
	}
}

func TestSilences(t *testing.T) {
	st := newState(t)
	if got := st.Silences(noon); got == nil || len(got) != 0 {
		t.Errorf("no silences: %v, want an empty list, not null", got)
	}
	st.SetSilences([]alert.Silence{
		{Rule: "past", Until: noon.Add(-time.Second)},
		{Rule: "ends", Until: noon},
		{Rule: "holds", Until: noon.Add(time.Nanosecond)},
	})
	if got := st.Silences(noon); len(got) != 1 || got[0].Rule != "holds" {
		t.Errorf("%+v", got)
	}
}

// TestAlerts checks the order of alerts and their nodes, and that cluster alerts are listed once.
func TestAlerts(t *testing.T) {
	st := newState(t)
	own := []alert.Alert{
		{Rule: "disk", Subject: "/", Severity: alert.Warn, Since: 10},
		{Rule: "cpu", Severity: alert.Crit, Since: 20},
		{Rule: "leader", Severity: alert.Crit, Since: 30, Cluster: true},
	}
	st.SetAlerts(own)
	st.SetSilences([]alert.Silence{{Rule: "cpu", Node: "h1", Until: noon.Add(time.Hour)}})
	remoteAlert := func(node, rule string, aboutCluster bool) cluster.Alert {
		return cluster.Alert{Node: node, Alert: alert.Alert{Rule: rule, Severity: alert.Crit, Since: 20, Cluster: aboutCluster}}
	}
	st.UpdateCluster(cluster.State{Alerts: []cluster.Alert{remoteAlert("h2", "leader", true), remoteAlert("h2", "cpu", false), remoteAlert("h1", "cpu", false)}}, noon)
	var got []string
	for _, a := range st.Alerts(noon) {
		got = append(got, a.Node+" "+a.Rule)
		if a.Silenced != (a.Node == "h1" && a.Rule == "cpu") {
			t.Errorf("%s of %s: silenced %v", a.Rule, a.Node, a.Silenced)
		}
		if a.Node == "h1" && a.Text == "" {
			t.Errorf("%s has no text", a.Rule)
		}
	}
	if want := []string{"h1 leader", "h1 cpu", "h2 cpu", "h1 disk"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if own[0].Rule != "disk" {
		t.Error("Alerts sorted the caller's slice")
	}
	if list := st.OwnAlerts(noon.Add(2 * time.Hour)); list[1].Silenced {
		t.Error("silenced after the silence expired")
	}
}

// The alerts of a host decide the verdict only if no cluster is watched. The columns are the name,
// whether a cluster is watched, its state, the raised alerts, whether they are silenced, and the
// verdict.
func TestVerdict(t *testing.T) {
	good := cluster.State{Leader: "a", Quorum: 1, Stores: []cluster.Store{{Name: "a", Alive: true, Voter: true, State: "leader"}}}
	bad := cluster.State{Quorum: 1, Stores: []cluster.Store{store("a", true)}}
	crit, warn := []alert.Alert{{Rule: "disk", Severity: alert.Crit}}, []alert.Alert{{Rule: "disk", Severity: alert.Warn}}
	for _, test := range []struct {
		name      string
		clustered bool
		state     *cluster.State
		alerts    []alert.Alert
		silenced  bool
		want      cluster.Word
	}{
		{"a host alone", false, nil, nil, false, cluster.OK},
		{"a host alone, of a cluster that is down", false, &bad, nil, false, cluster.OK},
		{"a warning", false, nil, warn, false, cluster.OK},
		{"an alert", false, nil, crit, false, cluster.Degraded},
		{"an alert, silenced", false, nil, crit, true, cluster.OK},
		{"no state yet", true, nil, crit, false, cluster.Unknown},
		{"a healthy cluster", true, &good, nil, false, cluster.OK},
		{"a healthy cluster, an alert of a host", true, &good, crit, false, cluster.OK},
		{"a healthy cluster that responds slowly", true, &good, []alert.Alert{{Rule: "latency_p99", Series: "latency.p99", Cluster: true, Severity: alert.Crit}}, false, cluster.Degraded},
		{"a cluster that is down, an alert", true, &bad, crit, false, cluster.Down},
	} {
		st := newState(t)
		st.HasCluster = test.clustered
		if test.state != nil {
			st.UpdateCluster(*test.state, noon)
		}
		st.SetAlerts(test.alerts)
		if test.silenced {
			st.SetSilences([]alert.Silence{{Rule: "*", Until: noon.Add(time.Hour)}})
		}
		if got := st.Verdict(noon); got.Word != test.want || got.Why == "" {
			t.Errorf("%s: %+v, want %s", test.name, got, test.want)
		}
	}
}

// The verdict weights errors by requests, not by seconds, and names the failing backend.
func TestVerdictOfResponses(t *testing.T) {
	st := newState(t)
	st.HasCluster = true
	st.UpdateCluster(cluster.State{Leader: "a", Quorum: 1, Stores: []cluster.Store{store("a", true)}}, noon)
	var rec series.Recorder
	for i := range int64(60) {
		rec.Begin(st.History.Ring, noon.Unix()-59+i)
		requests, errors := 20.0, 0.0
		if i%12 == 11 {
			requests, errors = 1, 1 // five seconds in which the only request fails
		}
		rec.Put(requests, "requests.rate")
		rec.Put(errors, "requests.errors")
		rec.Put(errors, "backend.c1.errors")
		rec.Put(0, "backend.c2.errors")
		rec.End()
	}
	if v := st.Verdict(noon); v.Word != cluster.OK {
		t.Errorf("5 errors in 1105 responses: %+v", v)
	}
	for i := range int64(20) {
		rec.Begin(st.History.Ring, noon.Unix()+1+i)
		rec.Put(10, "requests.rate")
		rec.Put(1, "requests.errors")
		rec.Put(1, "backend.c1.errors")
		rec.End()
	}
	if v := st.Verdict(noon); v.Word != cluster.Degraded || !strings.HasSuffix(v.Why, "all from c1") {
		t.Errorf("a tenth fails: %+v", v)
	}
	if v := st.Verdict(noon.Add(10 * time.Second)); v.Word != cluster.Unknown || !v.Since.Equal(noon) {
		t.Errorf("with a stale state: %+v", v)
	}
}

// Host turns the percentages of the series into fractions, and reports the fullest file system.
func TestHost(t *testing.T) {
	st := newState(t)
	if h := st.Host(); h.Name != "h1" || !h.Alive || h.CPU != 0 || h.Space != 0 {
		t.Errorf("before the first second: %+v", h)
	}
	var rec series.Recorder
	rec.Begin(st.History.Ring, noon.Unix())
	for name, v := range map[string]float64{"cpu.busy": 25, "mem.used": 1 << 30, "psi.io": 50, "tcp.retrans": 1, "net.rx": 7} {
		rec.Put(v, name)
	}
	rec.End()
	st.SetMachine(Machine{Inventory: host.Inventory{Cores: 4}, Spaces: []host.Space{
		{Mount: "/boot/efi", Size: 100, Free: 1, Avail: 1}, // a full boot partition is normal
		{Mount: "/", Size: 100, Free: 60, Avail: 60},
		{Mount: "/data", Size: 100, Free: 30, Avail: 30},
	}})
	h := st.Host()
	if !h.Time.Equal(noon) || h.Cores != 4 || h.CPU != 0.25 || h.Memory != 1<<30 || h.PSIIO != 0.5 || h.Retrans != 0.01 || h.Rx != 7 || h.Space != 0.7 {
		t.Errorf("%+v", h)
	}
}

// TestConcurrency reads and writes concurrently, for the race detector. Each state that is
// read must be consistent.
func TestConcurrency(t *testing.T) {
	st := newState(t)
	st.HasCluster = true
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			for n := range 50 {
				now := noon.Add(time.Duration(n) * time.Second)
				st.UpdateCluster(cluster.State{Leader: "a", Term: uint64(n), Quorum: n, Stores: []cluster.Store{store("a", n%2 == 0)}}, now)
				st.SetSlow(Slow{Count: i})
				st.SetAlerts([]alert.Alert{{Rule: "r", Severity: alert.Crit}})
				st.SetSilences([]alert.Silence{{Rule: "r", Until: now}})
				st.SetClusterError(errors.New("x"))
				if c := st.Cluster(); int(c.Term) != c.Quorum {
					t.Errorf("term %d, quorum %d: from two states", c.Term, c.Quorum)
				}
				_ = st.Verdict(now)
				_ = st.Details()
				_ = st.Host()
			}
		})
	}
	wg.Wait()
}
