package monitor

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/monitor/alert"
	"pingd/monitor/api"
	"pingd/monitor/cluster"
	"pingd/monitor/demo"
	"pingd/monitor/history"
)

// These tests run in fake time, which advance moves forward. startMonitor runs a monitor named h1
// on a fake host. It watches the simulated cluster of package demo, whose leader is h2 until that
// node dies after 200 s. An empty list of rules turns the alerts off.

// TestFillGap cuts a monitor off from the cluster while the leader changes. Afterwards it
// must have all series and events of that time.
func TestFillGap(t *testing.T) {
	proc, sys := fakeHost(t, "" /* loadavg */)
	testkit.Simulate(t, func(t *testing.T) {
		c := demo.New(time.Now())
		var mu sync.Mutex
		remembered := map[int64]cluster.State{} // what the processes remember; guarded by mu
		cutOff := false
		r := startMonitor(t, proc, sys, func(cfg *Config) {
			cfg.Rules = []alert.Rule{}
			cfg.Cluster = func(context.Context) (cluster.State, error) {
				now := time.Now()
				s := c.AdvanceTo(now)
				s.Time = now.Truncate(time.Second)
				mu.Lock()
				defer mu.Unlock()
				remembered[now.Unix()] = s
				if cutOff {
					return cluster.State{}, errors.New("cut off")
				}
				return s, nil
			}
			cfg.Past = func(_ context.Context, from, to time.Time) (out []cluster.State, err error) {
				mu.Lock()
				defer mu.Unlock()
				for s := from.Unix(); s <= to.Unix(); s++ {
					if state, ok := remembered[s]; ok {
						out = append(out, state)
					}
				}
				return out, nil
			}
		})
		advance(30 * time.Second)
		setCutOff := func(on bool) {
			mu.Lock()
			defer mu.Unlock()
			cutOff = on
		}
		setCutOff(true)
		from := time.Now().Unix() + 2
		advance(10 * time.Second)
		c.SetLeader("h3")
		advance(20 * time.Second)
		to := time.Now().Unix() - 2
		// probeSeries has a value for every second in which the cluster responded.
		if v := r.history.Stat(probeSeries, from, to); v.N != 0 {
			t.Fatalf("%d seconds recorded while it was cut off", v.N)
		}
		setCutOff(false)
		advance(30 * time.Second)
		if v := r.history.Stat("requests.rate", from, to); v.N < int(to-from) || v.Min < 1000 {
			t.Errorf("the %d missed seconds were not filled: %+v", to-from+1, v)
		}
		var leaders []string
		for _, e := range r.state.Events.Since(0) {
			if e.Kind == "leader" {
				leaders = append(leaders, e.Text)
			}
		}
		if len(leaders) != 1 || !strings.HasPrefix(leaders[0], "leader h2 → h3") {
			t.Errorf("events %q, want one change of leader", leaders)
		}
	})
}

// TestFillFirstHour starts a monitor in a cluster that has run for 15 minutes. The monitor must get
// the series of those minutes, and their events with the right times.
func TestFillFirstHour(t *testing.T) {
	proc, sys := fakeHost(t, "" /* loadavg */)
	testkit.Simulate(t, func(t *testing.T) {
		clusterStart := time.Now()
		advance(15 * time.Minute)
		old := demo.New(clusterStart)
		var remembered []cluster.State
		for s := clusterStart; s.Before(time.Now()); s = s.Add(time.Second) {
			remembered = append(remembered, old.AdvanceTo(s))
		}
		requests := 0
		r := startMonitor(t, proc, sys, func(cfg *Config) {
			cfg.Rules = []alert.Rule{}
			cfg.Past = func(_ context.Context, from, to time.Time) (out []cluster.State, err error) {
				requests++
				if to.Sub(from) > 10*time.Minute {
					t.Errorf("requested %v at once", to.Sub(from))
				}
				for _, s := range remembered {
					if !s.Time.Before(from) && !s.Time.After(to) {
						out = append(out, s)
					}
				}
				return out, nil
			}
		})
		advance(time.Minute)
		if v := r.history.Stat("raft.commits", clusterStart.Unix()+5, clusterStart.Unix()+850); v.N < 840 {
			t.Errorf("%d of 845 seconds are filled", v.N)
		}
		found := false
		for _, e := range r.state.Events.Since(0) {
			if e.Kind == "leader" && strings.HasPrefix(e.Text, "no leader") {
				found = true
				if at := e.Time.Sub(clusterStart).Seconds(); at < 200 || at > 202 {
					t.Errorf("the leader was lost at %v s, want 201", at)
				}
			}
		}
		if !found {
			t.Error("no event for the loss of the leader")
		}
		before := requests
		advance(time.Minute)
		if requests != before {
			t.Errorf("the same gaps were requested %d more times", requests-before)
		}
	})
}

// TestBackfill starts a monitor with an empty disk: it must copy the last days from an
// older monitor.
func TestBackfill(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		proc, sys := fakeHost(t, "" /* loadavg */)
		now := time.Now().Truncate(time.Hour).Add(90 * time.Second)
		peer := newMonitor(t, Config{Name: "h2", HostProc: proc, HostSys: sys, Engine: "off", Dir: t.TempDir(), Rules: []alert.Rule{}})
		const hours = 3
		start := now.Add(-hours * time.Hour)
		c := demo.New(start)
		// Give the peer three hours of history, by doing the work of its ticks by hand.
		for i := range hours*3600 + 1 {
			at := start.Add(time.Duration(i) * time.Second)
			if i%20 != 0 && i < hours*3600-60 {
				continue // one value in twenty seconds is enough
			}
			state := c.AdvanceTo(at)
			peer.state.UpdateCluster(state, at)
			peer.previousSample.Time = at.Add(-time.Second)
			peer.sample.Time = at
			peer.record(at)
			if at.Second() == 3 || i%60 == 0 {
				peer.history.WriteMinute(at.Unix())
			}
		}
		srv := simhttp.NewServer(t, peer.Handler())

		m := newMonitor(t, Config{Name: "h1", HostProc: proc, HostSys: sys, Engine: "off", Dir: t.TempDir(), Rules: []alert.Rule{}, Dial: testkit.Dialer(t).DialContext, Peer: func(node string) (api.Peer, bool) {
			return api.Peer{Base: srv.URL}, node == "h2"
		}})
		m.updateCluster(c.AdvanceTo(now), nil, now)
		m.tick(now)
		gaps := m.history.Missing(probeSeries, now.Unix())
		if len(gaps) < 24 {
			t.Fatalf("an empty archive has %d gaps", len(gaps))
		}
		m.backfill(t.Context(), now, 0 /* pause */)
		from := start.Unix()/3600*3600 + 3600 // the first full hour of the peer's history
		q := m.history.Fit(history.Query{From: from, To: from + 3*3600 - 1, Step: 60})
		points, err := m.history.Points([]string{"requests.rate", "cpu.busy"}, q)
		if err != nil {
			t.Fatal(err)
		}
		known := 0
		for _, p := range points[0] {
			if !p.Empty() && p.Avg > 1000 && p.Min <= p.Avg && p.Avg <= p.Max {
				known++
			}
		}
		if known < 57 {
			t.Errorf("%d of 60 minutes were copied", known)
		}
		for _, p := range points[1] {
			if !p.Empty() {
				t.Fatalf("series of the other host were copied: %v", p)
			}
		}
		srv.Close()
		m.backfill(t.Context(), now, 0 /* pause */) // the peer does not respond
	})
}
