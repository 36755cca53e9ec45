package monitor

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/monitor/alert"
	"pingd/monitor/cluster"
	"pingd/monitor/demo"
	"pingd/monitor/host"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// newMonitor returns a monitor that is not running. It watches a fake host unless cfg names another one.
func newMonitor(t testing.TB, cfg Config) *Monitor {
	t.Helper()
	if cfg.HostProc == "" {
		cfg.HostProc, cfg.HostSys = fakeHost(t, "", "processes")
		cfg.HostRoot = t.TempDir()
	}
	cfg.Engine = "off"
	m, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m
}

// newSampledMonitor returns a monitor that has watched the demo cluster for the given number of
// seconds.
func newSampledMonitor(t testing.TB, cfg Config, seconds int) (*Monitor, *demo.Cluster) {
	t.Helper()
	m := newMonitor(t, cfg)
	start := time.Now().Truncate(time.Second).Add(-time.Duration(seconds) * time.Second)
	c := demo.New(start)
	for i := range seconds + 1 {
		now := start.Add(time.Duration(i) * time.Second)
		m.updateCluster(c.AdvanceTo(now), nil, now)
		m.tick(now)
		if cfg.HostProc == "" {
			addCPUTime(t, m.cfg.HostProc)
		}
	}
	return m, c
}

// get returns the body of the monitor's response to a GET request. The status must be 200.
func get(t *testing.T, m *Monitor, url string) string {
	t.Helper()
	r := httptest.NewRequest(http.MethodGet, url, nil)
	r.Host = "127.0.0.1"
	w := httptest.NewRecorder()
	m.Handler().ServeHTTP(w, r)
	if w.Code != http.StatusOK {
		t.Fatalf("%s: %d %s", url, w.Code, w.Body)
	}
	return w.Body.String()
}

func TestTicks(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) { checkTicks(t, Config{}) })
}

// checkTicks checks the API of a monitor after four samples of the host that cfg names.
func checkTicks(t *testing.T, cfg Config) {
	cfg.Name = "h1"
	cfg.Cluster = func(context.Context) (cluster.State, error) { return cluster.State{}, nil }
	m, _ := newSampledMonitor(t, cfg, 3)
	for url, want := range map[string]string{
		"/api/v1/now?name=cpu.busy,raft.has_leader,procs.count,self.memory": `"raft.has_leader":1`,
		"/api/v1/details":            `"processes":[{"pid":`,
		"/api/v1/status":             `"samples":4`,
		"/api/v1/verdict":            `"word":"OK"`,
		"/api/v1/series?name=cpu.*":  `"cpu.busy":[`,
		"/api/v1/sockets":            `"listen"`,
		"/api/v1/host":               `"name":"h1"`,
		"/api/v1/alerts":             `"10min_cpu_usage: cpu.busy avg 10m`,
		"/api/v1/names?name=store.*": `"store.h1.lag"`,
	} {
		if body := get(t, m, url); !strings.Contains(body, want) {
			t.Errorf("%s lacks %q: %.400s", url, want, body)
		}
	}
}

// After the clock is set back, samples, page and alerts continue at the new time.
func TestClockSetBack(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		m, c := newSampledMonitor(t, Config{Name: "h1"}, 90)
		_, newest := m.history.Bounds()
		for i := range int64(3) {
			now := time.Unix(newest-60+i, 0)
			m.updateCluster(c.AdvanceTo(now), nil, now)
			m.tick(now)
			if _, got := m.history.Bounds(); got != now.Unix() {
				t.Fatalf("the newest second is %d s ahead", got-now.Unix())
			}
		}
		if s := m.history.Stat("procs.count", newest-60, newest); s.N != 3 {
			t.Errorf("%d seconds recorded since the clock was set back, want 3", s.N)
		}
		if body := get(t, m, "/api/v1/now?name=procs.count,raft.has_leader"); !strings.Contains(body, `"procs.count":`) || !strings.Contains(body, time.Unix(newest-58, 0).UTC().Format(time.RFC3339)) {
			t.Errorf("now: %s", body)
		}
	})
}

// A poll that fails records its error, but marks nothing as dead and causes no event.
func TestFailingPollKeepsTheState(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		m, _ := newSampledMonitor(t, Config{Rules: []alert.Rule{}}, 2)
		m.updateCluster(cluster.State{}, errors.New("no route"), time.Now())
		c := m.state.Cluster()
		if c.Error != "no route" || c.Leader != "h2" || !c.Stores[0].Alive || len(m.state.Events.Since(0)) != 0 {
			t.Errorf("after a failed poll: error %q, leader %q, events %+v", c.Error, c.Leader, m.state.Events.Since(0))
		}
	})
}

func TestMetrics(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) { checkMetrics(t, Config{}) })
}

// checkMetrics checks the metrics of the host that cfg names, and returns them.
func checkMetrics(t *testing.T, cfg Config) string {
	reg := prometheus.NewPedanticRegistry()
	cfg.Metrics = reg
	m, _ := newSampledMonitor(t, cfg, 2)
	m.readMachine(t.Context())
	m.state.SetAlerts([]alert.Alert{{Rule: "full", Subject: "/", Severity: alert.Crit}})
	// The container's ID is invalid UTF-8, which must not break the scrape.
	m.sample.Containers = []host.Container{{
		ID: "a\xff", Path: "/docker/a\xff", NetKnown: true,
		Pressure: host.Pressure{CPU: host.Stall{Known: true}, Memory: host.Stall{Known: true}, IO: host.Stall{Known: true}},
	}}
	w := httptest.NewRecorder()
	promhttp.HandlerFor(reg, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	body := w.Body.String()
	for _, want := range []string{
		`node_cpu_seconds_total{cpu="0",mode="steal"}`, "node_memory_MemTotal_bytes ", "node_load1 ", "pingd_monitor_series ",
		"# TYPE node_netstat_Tcp_CurrEstab untyped", `node_network_receive_bytes_total{device="lo"}`, "node_filesystem_avail_bytes{", `node_network_up{device="lo"}`,
		"container_cpu_usage_seconds_total{id=\"/docker/a\uFFFD\"", "container_pressure_io_stalled_seconds_total{", "container_network_transmit_bytes_total{",
		`pingd_alert{rule="full",severity="crit",silenced="false",subject="/"} 1`,
	} {
		if !strings.Contains(body, want) {
			t.Errorf("metrics lack %q", want)
		}
	}
	if w.Code != 200 || len(body) > 80<<10 {
		t.Errorf("code %d, %d bytes:\n%.300s", w.Code, len(body), body)
	}
	return body
}

// Sampling, reading the busiest processes, recording and evaluating alerts do not allocate while no
// page is open.
func TestTickAllocations(t *testing.T) {
	proc, sys := fakeHost(t, "", "cgroup-v2")
	m := newMonitor(t, Config{HostProc: proc, HostSys: sys})
	// The tick at every fifth minute of the clock does allocate, so the ticks must not span one.
	now := time.Date(2026, 1, 1, 0, 1, 0, 0, time.UTC)
	next := func() {
		now = now.Add(time.Second)
		m.ticks, m.nextScan = 6, 1000 // between two scans of all processes
		m.self.measuredAt = now
		m.tick(now)
	}
	for range 12 { // the first ten samples look for the networks of containers
		next()
	}
	if n := testing.AllocsPerRun(15, next); n != 0 {
		t.Errorf("a tick allocates %v times, want 0", n)
	}
}

// Run polls the cluster, samples the host, and writes the history to disk when it stops.
func TestRun(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var polled atomic.Bool
		c := demo.New(time.Now())
		m := newMonitor(t, Config{Name: "h1", Dir: t.TempDir(), Keep: 24 * time.Hour, Cluster: func(ctx context.Context) (cluster.State, error) {
			polled.Store(true)
			return c.State(ctx)
		}})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- m.Run(ctx) }()
		synctest.Wait()
		addCPUTime(t, m.cfg.HostProc)
		advance(2 * time.Second)
		if !polled.Load() || m.samples.Load() < 2 { // rates need two samples
			t.Errorf("after two seconds: cluster polled %t, %d samples", polled.Load(), m.samples.Load())
		}
		if _, ok := m.history.Value("cpu.busy"); !ok {
			t.Error("no rates after the second sample")
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if s := m.history.Stats(); s.Frames == 0 {
			t.Errorf("nothing was written to disk at the end: %+v", s)
		}
	})
}

// New reports all mistakes in a configuration, and resources that another monitor already uses.
func TestConfigErrors(t *testing.T) {
	_, err := New(Config{Span: time.Second, Keep: -time.Hour})
	for _, want := range []string{"span 1s", "keep -1h"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v lacks %q", err, want)
		}
	}
	dir := t.TempDir()
	newMonitor(t, Config{Dir: dir})
	if _, err := New(Config{Dir: dir}); err == nil || !strings.Contains(err.Error(), "another process") {
		t.Errorf("a directory in use: %v", err)
	}
	reg := prometheus.NewRegistry()
	newMonitor(t, Config{Metrics: reg})
	if _, err := New(Config{Metrics: reg, Dir: t.TempDir()}); err == nil || !strings.Contains(err.Error(), "register") {
		t.Errorf("metrics registered twice: %v", err)
	}
}

// A monitor in a container that has not mounted the host's root says so, and still shows the host's
// network.
func TestWithoutHostRoot(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		proc, sys := fakeHost(t, "", "cgroup-v2")
		m := newMonitor(t, Config{Name: "h1", HostProc: proc, HostSys: sys, Engine: "off"})
		m.readMachine(t.Context())
		for i := range 6 {
			m.tick(time.Now().Truncate(time.Second).Add(time.Duration(i) * time.Second))
		}
		body := get(t, m, "/api/v1/details")
		for _, want := range []string{"mount its root with -v /:/host/root:ro", `"spaces":null`, `"host":"h1"`} {
			if !strings.Contains(body, want) {
				t.Errorf("details lack %q: %s", want, body)
			}
		}
		now := get(t, m, "/api/v1/now?name=net.*,tcp.established")
		if !strings.Contains(now, `"net.eth0.rx":0`) || !strings.Contains(now, `"tcp.established":5`) {
			t.Errorf("the container's own network is shown: %s", now)
		}
	})
}

func BenchmarkTick(b *testing.B) {
	m, _ := newSampledMonitor(b, Config{HostProc: "/proc", HostSys: "/sys"}, 2)
	now := time.Now()
	b.ReportAllocs()
	for b.Loop() {
		now = now.Add(time.Second)
		m.tick(now)
	}
}
