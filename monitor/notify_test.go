package monitor

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
	"pingd/monitor/alert"
	"pingd/monitor/cluster"
	"pingd/monitor/demo"
	"pingd/monitor/notify"
)

// The second argument of fakeHost is the content of /proc/loadavg. A load of 5 raises the host alert
// "busy" that startMonitor configures, and a load of 0.5 does not.

// recordingChannel is a notify.Channel that records its messages.
type recordingChannel struct {
	mu  sync.Mutex
	got []string
}

func (w *recordingChannel) Name() string { return "test" }

func (w *recordingChannel) Send(_ context.Context, m notify.Message) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range m.Notices {
		w.got = append(w.got, m.Node+" "+notify.Line(&m.Notices[i]))
	}
	return nil
}

// take returns the messages since the last call, separated by semicolons.
func (w *recordingChannel) take() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := strings.Join(w.got, "; ")
	w.got = nil
	return s
}

func parseRules(t *testing.T, lines ...string) []alert.Rule {
	t.Helper()
	out := []alert.Rule{}
	for _, l := range lines {
		r, err := alert.Parse(l)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, r)
	}
	return out
}

// runningMonitor is a monitor that runs in fake time.
type runningMonitor struct {
	*Monitor
	cluster *demo.Cluster
	channel *recordingChannel
}

// startMonitor starts a monitor that stops at the end of the test. Its host has no file systems, so
// that a full disk of the real machine raises no alert. The function change, if it is not nil,
// adjusts the configuration.
func startMonitor(t *testing.T, proc, sys string, change func(*Config)) runningMonitor {
	t.Helper()
	r := runningMonitor{cluster: demo.New(time.Now()), channel: &recordingChannel{}}
	cfg := Config{
		Name: "h1", HostProc: proc, HostSys: sys, HostRoot: filepath.Join(proc, "no-root"), Engine: "off", Cluster: r.cluster.State, Channels: []notify.Channel{r.channel},
		Rules: parseRules(t, "no_leader: raft.has_leader crit < 1 for 2s", "dead: nodes.dead warn > 0", "busy: load.1 warn > 1"),
	}
	if change != nil {
		change(&cfg)
	}
	m, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	r.Monitor = m
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- m.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return r
}

// advance lets fake time pass, and waits for the work that is due by then.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// The loss of a node causes one notification, and its return another.
func TestNotifications(t *testing.T) {
	proc, sys := fakeHost(t, "0.5 0 0 1/1 1")
	testkit.Simulate(t, func(t *testing.T) {
		r := startMonitor(t, proc, sys, nil)
		advance(5 * time.Second)
		if got := r.channel.take(); got != "" {
			t.Errorf("notifications without a problem: %q", got)
		}
		r.cluster.SetDead("h3", true)
		advance(5 * time.Second)
		if got := r.channel.take(); got != "h1 WARNING: h3 is down, visits go on" {
			t.Errorf("sent %q", got)
		}
		if body := get(t, r.Monitor, "/api/v1/alerts"); !strings.Contains(body, `"rule":"dead"`) || !strings.Contains(body, `"node":"h1"`) {
			t.Errorf("alerts %s", body)
		}
		if body := get(t, r.Monitor, "/api/v1/events"); !strings.Contains(body, `"kind":"alert","severity":"warn","subject":"dead"`) {
			t.Errorf("events %s", body)
		}
		r.cluster.SetDead("h3", false)
		advance(5 * time.Second)
		if got := r.channel.take(); got != "h1 CLEARED: h3 is back after 7 s" {
			t.Errorf("sent %q", got)
		}
	})
}

// The monitor whose name sorts first sends the cluster's notifications, and the next monitor takes
// over when it dies. Each monitor sends the notifications about its own host.
func TestOneMonitorNotifies(t *testing.T) {
	proc, sys := fakeHost(t, "5 0 0 1/1 1")
	testkit.Simulate(t, func(t *testing.T) {
		r := startMonitor(t, proc, sys, func(c *Config) { c.Name = "h2" })
		advance(5 * time.Second)
		if got := r.channel.take(); got != "h2 WARNING: load.1: 5" {
			t.Errorf("sent %q, want the alert of its own host", got)
		}
		r.cluster.SetDead("h3", true)
		advance(5 * time.Second)
		if got := r.channel.take(); got != "" {
			t.Errorf("sent %q, want nothing: h1 sends it", got)
		}
		r.cluster.SetDead("h1", true)
		advance(5 * time.Second)
		if got := r.channel.take(); got != "h2 WARNING: h1 and h3 are down, visits go on" {
			t.Errorf("sent %q, want the problem reported again, because h1 may have died before reporting it", got)
		}
	})
}

// A silence that is posted to the API suppresses notifications, but the alert is still shown.
func TestSilence(t *testing.T) {
	proc, sys := fakeHost(t, "5 0 0 1/1 1")
	dir := t.TempDir()
	testkit.Simulate(t, func(t *testing.T) {
		r := startMonitor(t, proc, sys, func(c *Config) { c.Actions, c.Dir = true, dir })
		send := func(method, url, body string) int {
			req := httptest.NewRequest(method, url, strings.NewReader(body))
			req.Host = "127.0.0.1"
			req.Header.Set("Content-Type", "application/json")
			w := httptest.NewRecorder()
			r.Handler().ServeHTTP(w, req)
			return w.Code
		}
		advance(3 * time.Second)
		r.channel.take()
		until := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
		if code := send(http.MethodPost, "/api/v1/silences", `{"rule":"dead","until":"`+until+`","why":"known"}`); code != 204 {
			t.Fatalf("silence: %d", code)
		}
		r.cluster.SetDead("h3", true)
		advance(5 * time.Second)
		if got := r.channel.take(); got != "" {
			t.Errorf("sent %q although silenced", got)
		}
		body := get(t, r.Monitor, "/api/v1/alerts")
		if !strings.Contains(body, `"silenced":true`) || !strings.Contains(body, `"why":"known"`) {
			t.Errorf("alerts %s", body)
		}
		// A silence's ID is node/rule/subject.
		if code := send(http.MethodDelete, "/api/v1/silences?id=/dead/", ""); code != 204 {
			t.Fatalf("end of the silence: %d", code)
		}
		if body := get(t, r.Monitor, "/api/v1/alerts"); strings.Contains(body, `"silenced":true`) {
			t.Errorf("alerts %s", body)
		}
		if code := send(http.MethodPost, "/api/v1/backends/drain", `{"backend":"h1","drain":true}`); code != 404 {
			t.Errorf("drain without an operator: %d", code)
		}
		if code := send(http.MethodPost, "/api/v1/silences", `{"rule":"busy","until":"`+until+`"}`); code != 204 {
			t.Fatalf("silence: %d", code)
		}
	})
	// Alerts, silences and events survive a restart, and notifications are not repeated.
	testkit.Simulate(t, func(t *testing.T) {
		r := startMonitor(t, proc, sys, func(c *Config) { c.Dir = dir })
		r.cluster.SetDead("h3", true)
		advance(5 * time.Second)
		if got := r.channel.take(); got != "" {
			t.Errorf("sent again after a restart: %q", got)
		}
		body := get(t, r.Monitor, "/api/v1/alerts")
		if !strings.Contains(body, `"silences":[{"rule":"busy"`) || !strings.Contains(body, `"rule":"dead"`) {
			t.Errorf("alerts %s", body)
		}
		if body := get(t, r.Monitor, "/api/v1/events"); strings.Count(body, `"subject":"dead"`) != 1 || !strings.Contains(body, `"id":1,`) {
			t.Errorf("events %s", body)
		}
	})
}

// sharedSilences implements Silences in memory.
type sharedSilences struct {
	mu     sync.Mutex
	all    map[string]alert.Silence
	notify func([]alert.Silence)
}

func (s *sharedSilences) Watch(ctx context.Context, fn func([]alert.Silence)) error {
	s.mu.Lock()
	s.notify = fn
	s.mu.Unlock()
	<-ctx.Done()
	return ctx.Err()
}

func (s *sharedSilences) change(fn func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn()
	var list []alert.Silence
	for _, one := range s.all {
		list = append(list, one)
	}
	s.notify(list)
	return nil
}

func (s *sharedSilences) Put(_ context.Context, one alert.Silence) error {
	return s.change(func() { s.all[one.ID()] = one })
}

func (s *sharedSilences) Delete(_ context.Context, id string) error {
	return s.change(func() { delete(s.all, id) })
}

// fakeOperator can drain backends, but not change weights.
type fakeOperator struct{ calls []string }

func (o *fakeOperator) Can() (drain, weight bool) { return true, false }

func (o *fakeOperator) Drain(_ context.Context, backend string, drain bool) error {
	o.calls = append(o.calls, fmt.Sprintf("%s %v", backend, drain))
	return nil
}

func (o *fakeOperator) SetWeight(context.Context, string, int) error { return ErrNoOperator }

// If the configuration has shared silences and an operator, the page's actions go to them.
func TestSharedActions(t *testing.T) {
	proc, sys := fakeHost(t, "")
	testkit.Simulate(t, func(t *testing.T) {
		s, o := &sharedSilences{all: map[string]alert.Silence{}}, &fakeOperator{}
		r := startMonitor(t, proc, sys, func(c *Config) { c.Actions, c.Silences, c.Operator = true, s, o })
		advance(2 * time.Second)
		a := pageActions{r.Monitor}
		if err := a.Silence(t.Context(), alert.Silence{Rule: "busy", Until: time.Now().Add(time.Hour)}); err != nil {
			t.Fatal(err)
		}
		if got := r.state.Silences(time.Now()); len(got) != 1 || got[0].Rule != "busy" {
			t.Errorf("silences %+v", got)
		}
		if err := a.Unsilence(t.Context(), "/busy/"); err != nil {
			t.Fatal(err)
		}
		if got := r.state.Silences(time.Now()); len(got) != 0 {
			t.Errorf("silences %+v", got)
		}
		if err := a.Drain(t.Context(), "h1", true); err != nil || !slices.Equal(o.calls, []string{"h1 true"}) {
			t.Errorf("drained %q, %v", o.calls, err)
		}
		if body := get(t, r.Monitor, "/api/v1/details"); !strings.Contains(body, `"actions":{"silence":true,"note":true,"drain":true,"weight":false}`) {
			t.Errorf("details %.300s", body)
		}
	})
	m := newMonitor(t, Config{HostProc: proc, HostSys: sys})
	if err := (pageActions{m}).Drain(t.Context(), "x", true); err == nil {
		t.Error("drained without an operator")
	}
	if err := (pageActions{m}).SetWeight(t.Context(), "x", 1); err == nil {
		t.Error("changed a weight without an operator")
	}
}

// A page shows the host alerts of other monitors, and shows each cluster alert only once.
func TestAlertsOfOtherHosts(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		m, c := newSampledMonitor(t, Config{Name: "h1", Rules: []alert.Rule{}}, 2)
		now := time.Now()
		state := c.AdvanceTo(now)
		state.Alerts = []cluster.Alert{
			{Alert: alert.Alert{Rule: "disk", Subject: "/", Severity: alert.Crit}, Node: "h2", Text: "full"},
			{Alert: alert.Alert{Rule: "no_leader", Severity: alert.Crit, Cluster: true}, Node: "h2"},
			{Alert: alert.Alert{Rule: "old", Severity: alert.Warn}, Node: "h1"},
		}
		m.updateCluster(state, nil, now)
		all := m.state.Alerts(now)
		if len(all) != 1 || all[0].Node != "h2" || all[0].Rule != "disk" {
			t.Errorf("alerts %+v", all)
		}
		if v := m.state.Verdict(now); v.Word != cluster.Degraded || v.Why != "full" {
			t.Errorf("verdict %+v", v)
		}
	})
}
