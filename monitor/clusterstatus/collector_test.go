package clusterstatus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"pingd/counter"
	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/kv"
	"pingd/kv/replica"
	"pingd/monitor"
	"pingd/monitor/alert"
	"pingd/monitor/cluster"
	"pingd/proxy"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeStore is a store with fixed keys.
type fakeStore map[string]string

func (k fakeStore) Watch(ctx context.Context, prefix string, fn func(map[string]string)) error {
	if prefix != Prefix {
		return errors.New("unexpected prefix")
	}
	fn(k)
	<-ctx.Done()
	return ctx.Err()
}

// startProcess starts the admin listener of a process. The listener serves status, or responds with
// 503 if status is nil, and it serves past as the process's history. It requires the secret unless
// that is empty.
func startProcess(t *testing.T, name string, status *ProcessStatus, past string, secret string) Announcement {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("/status", func(w http.ResponseWriter, r *http.Request) {
		if status == nil {
			http.Error(w, "not now", http.StatusServiceUnavailable)
			return
		}
		_ = json.NewEncoder(w).Encode(status)
	})
	mux.HandleFunc("/status/past", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("from") != "100" || r.URL.Query().Get("to") != "103" {
			t.Errorf("asked for %s", r.URL)
		}
		fmt.Fprint(w, past)
	})
	srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if secret != "" && r.Header.Get("Authorization") != "Bearer "+secret {
			http.Error(w, "no", http.StatusUnauthorized)
			return
		}
		mux.ServeHTTP(w, r)
	}))
	return Announcement{Name: name, Admin: strings.TrimPrefix(srv.URL, "http://"), Roles: []string{"store", "monitor"}}
}

// newCollector returns a collector that has the list of processes.
func newCollector(t *testing.T, secret string, list ...Announcement) *Collector {
	t.Helper()
	store := fakeStore{Prefix + "broken": "{"}
	for _, a := range list {
		text, err := json.Marshal(a)
		if err != nil {
			t.Fatal(err)
		}
		store[Prefix+a.Name] = string(text)
	}
	collector := New(store, strings.Fields(secret), nil, slog.New(slog.DiscardHandler))
	if _, err := collector.State(t.Context()); !errors.Is(err, ErrNoList) {
		t.Errorf("before the store responded: %v", err)
	}
	follow(t, collector)
	return collector
}

// follow connects the collector to the simulated network, and lets it watch its store until the
// test ends.
func follow(t *testing.T, collector *Collector) {
	t.Helper()
	collector.transport.DialContext = testkit.Dialer(t).DialContext
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- collector.Follow(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	synctest.Wait()
	if _, err := collector.Nodes(); err != nil {
		t.Fatal(err)
	}
}

// newStatus returns the status of a process whose clock shows now. It runs a monitor and the store
// s1, which leads a cluster of one.
func newStatus(now time.Time) *ProcessStatus {
	status := &ProcessStatus{Now: now}
	status.Roles.Store = &kv.Status{Raft: replica.Status{
		Name: "s1", Leader: "s1", State: "leader", Term: 3, Voters: 1, LeaderGap: 0.25,
		Members: []replica.Member{{Name: "s1", Alive: true, Voter: true}},
	}}
	status.Roles.Store.Raft.Fsync.Bounds, status.Roles.Store.Raft.Fsync.Counts = []float64{1}, []uint64{5, 0}
	status.Roles.Monitor = &monitor.Status{
		Host:   cluster.Host{Name: "own", CPU: 0.5},
		Alerts: []cluster.Alert{{Alert: alert.Alert{Rule: "disk"}, Node: "own"}},
	}
	return status
}

// Every announced process appears in the state: s1 is healthy, s2 responds with 503, s3 has no
// admin listener, s4 is not listening, and s5 requires another secret.
func TestState(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		// newCollector takes requestTimeout of fake time, which the clock of s1 must allow for.
		collector := newCollector(t, "hush",
			startProcess(t, "s1", newStatus(time.Now().Add(time.Hour+requestTimeout)), "", "hush"),
			startProcess(t, "s2", nil, "", "hush"),
			Announcement{Name: "s3"},
			Announcement{Name: "s4", Admin: "127.0.0.1:1"},
			startProcess(t, "s5", newStatus(time.Now()), "", "another"),
		)
		c, err := collector.State(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if c.Leader != "s1" || len(c.Nodes) != 5 || len(c.Members) != 1 {
			t.Fatalf("state %+v", c)
		}
		for i, want := range []string{"", "503", "no admin listener", "connection refused", "401"} {
			if n := c.Nodes[i]; n.Alive != (want == "") || !strings.Contains(n.Error, want) {
				t.Errorf("%s: alive %v, error %q, want %q", n.Name, n.Alive, n.Error, want)
			}
		}
		if skew := c.Nodes[0].SkewMS; skew != 3_600_000 {
			t.Errorf("skew %v ms of a clock that is an hour ahead", skew)
		}
		if len(c.Hosts) != 1 || c.Hosts[0].Name != "s1" || !c.Hosts[0].Alive || len(c.Alerts) != 1 || c.Alerts[0].Node != "s1" {
			t.Errorf("hosts %+v, alerts %+v", c.Hosts, c.Alerts)
		}
		if st := c.Stores[0]; st.Gap != 0.25 || len(st.Fsync.Counts) != 2 {
			t.Errorf("store %+v", st)
		}
	})
}

// Many processes that do not respond must not delay the state of the others.
func TestProcessesThatHang(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		hang := make(chan struct{})
		srv := simhttp.NewServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-hang }))
		defer close(hang)
		list := []Announcement{startProcess(t, "z1", newStatus(time.Now()), "", "")}
		for i := range 100 {
			list = append(list, Announcement{Name: fmt.Sprint("h", i), Admin: strings.TrimPrefix(srv.URL, "http://")})
		}
		collector := newCollector(t, "", list...)
		began := time.Now()
		c, err := collector.State(t.Context())
		if err != nil || c.Nodes[0].Alive || len(c.Nodes) != 101 || c.Leader != "s1" {
			t.Fatalf("leader %q, nodes %+v, %v", c.Leader, c.Nodes, err)
		}
		if took := time.Since(began); took != requestTimeout {
			t.Errorf("the state took %v, want %v", took, requestTimeout)
		}
	})
}

// A proxy with thousands of backends has a large status, and must still count as alive. The status
// is in the format of older versions, which have no brief form.
func TestManyBackends(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		status := newStatus(time.Now())
		status.Roles.Proxy = &proxy.Status{Latency: proxy.Latency{Bounds: []float64{1}, Counts: []uint64{0, 0}}}
		for i := range 12_000 {
			status.Roles.Proxy.Backends = append(status.Roles.Proxy.Backends, proxy.BackendStatus{
				Name: fmt.Sprint("server-", i), State: "UP", Check: strings.Repeat("L7OK", 20), Latency: proxy.Latency{Bounds: []float64{1}, Counts: []uint64{1, 0}},
			})
		}
		collector := newCollector(t, "", startProcess(t, "s1", status, "", ""))
		c, err := collector.State(t.Context())
		if err != nil || c.Leader != "s1" || !c.Nodes[0].Alive || len(c.Proxies[0].Backends) != 12_000 {
			t.Fatalf("leader %q, nodes %+v, %v", c.Leader, c.Nodes, err)
		}
		if l := c.Proxies[0].Backends[0].Latency; len(l.Bounds) != 1 || len(l.Counts) != 2 {
			t.Errorf("latency of a backend: %+v", l)
		}
	})
}

// Polling every second must not open a new connection, with a TLS handshake, each time.
func TestConnectionsAreReused(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		text, err := json.Marshal(newStatus(time.Now()))
		if err != nil {
			t.Fatal(err)
		}
		var connected atomic.Int64
		srv := simhttp.NewUnstartedServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write(text)
			_ = http.NewResponseController(w).Flush() // sends the end of the body separately, as in a long response
			_, _ = w.Write([]byte("\n"))
		}))
		srv.Config.ConnState = func(_ net.Conn, s http.ConnState) {
			if s == http.StateNew {
				connected.Add(1)
			}
		}
		srv.Start()
		collector := newCollector(t, "", Announcement{Name: "s1", Admin: strings.TrimPrefix(srv.URL, "http://")})
		for range 5 {
			if c, err := collector.State(t.Context()); err != nil || !c.Nodes[0].Alive {
				t.Fatalf("%+v, %v", c.Nodes, err)
			}
			time.Sleep(time.Second)
		}
		if n := connected.Load(); n != 1 {
			t.Errorf("%d connections for 5 polls", n)
		}
	})
}

// Rates are based on when a process read its values, not on when it was polled.
func TestStatusAge(t *testing.T) {
	status := newStatus(time.Now())
	status.Age = 0.75
	status.Roles.Counter = &counter.Status{Visits: 1}
	c := merge(mergeTime, []Announcement{{Name: "s1"}}, []*ProcessStatus{status}, []error{nil})
	if seen := c.Counters[0].LastSeen; !seen.Equal(mergeTime.Add(-750 * time.Millisecond)) {
		t.Errorf("seen at %v", seen)
	}
}

// readHistory accepts a long response: five minutes of a process's history, with 5 KB for each
// second.
func TestLongHistory(t *testing.T) {
	var lines strings.Builder
	for i := range 300 {
		fmt.Fprintf(&lines, `%d {"name":"s1","version":%q}`+"\n", i, strings.Repeat("x", 5000))
	}
	if got, err := readHistory(strings.NewReader(lines.String())); err != nil || len(got) != 300 {
		t.Errorf("%d of 300 seconds, %v", len(got), err)
	}
}

// The histories of all processes are merged second by second. The result is written as
// "second:term", followed by whether each of the three processes was alive.
func TestHistory(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		line := func(second, term int) string {
			status := newStatus(time.Time{})
			status.Roles.Store.Raft.Term = uint64(term)
			status.Roles.Monitor = nil
			text, err := json.Marshal(status)
			if err != nil {
				t.Fatal(err)
			}
			return fmt.Sprintf("%d %s\n", second, text)
		}
		collector := newCollector(t, "",
			startProcess(t, "s1", nil, line(100, 1)+line(102, 2), ""),
			startProcess(t, "s2", nil, line(102, 3)+"torn", ""),
			Announcement{Name: "s3", Admin: "127.0.0.1:1"},
		)
		got, err := collector.History(t.Context(), time.Unix(100, 0), time.Unix(103, 0))
		if err != nil {
			t.Fatal(err)
		}
		text := ""
		for _, c := range got {
			text += fmt.Sprintf("%d:%d", c.Time.Unix(), c.Term)
			for _, n := range c.Nodes {
				text += fmt.Sprintf(",%v", n.Alive)
			}
			text += " "
		}
		if text != "100:1,true,false,false 102:3,true,true,false " {
			t.Errorf("history %s", text)
		}
	})
}

// Backends with the same name in different services must get different names.
func TestSeveralServices(t *testing.T) {
	p := &proxy.Status{Services: []proxy.ServiceStatus{{Name: "app"}}, Backends: []proxy.BackendStatus{{Service: "app", Name: "a"}}}
	if got := proxyOf(time.Now(), Announcement{}, p, backendsOf(p)).Backends[0].Name; got != "a" {
		t.Errorf("one service: %q", got)
	}
	p.Services, p.Backends = append(p.Services, proxy.ServiceStatus{Name: "api"}), append(p.Backends, proxy.BackendStatus{Service: "api", Name: "a"})
	got := proxyOf(time.Now(), Announcement{}, p, backendsOf(p)).Backends
	if got[0].Name != "app/a" || got[1].Name != "api/a" {
		t.Errorf("two services: %+v", got)
	}
}

// Older proxies report the state NEW for a backend that has never passed a check.
func TestBackendThatNeverResponded(t *testing.T) {
	for failed, want := range map[int64]string{0: "NEW", 1: "NEW", 5: "DOWN"} {
		if got := backendOf(&proxy.BackendStatus{State: "NEW", ChecksFailed: failed}).State; got != want {
			t.Errorf("after %d failed checks: %s", failed, got)
		}
	}
}

// Only a process with the monitor role is a peer, and requests to it carry the secret.
func TestPeer(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		collector := newCollector(t, "hush", Announcement{Name: "m", Admin: "h:1", Roles: []string{"monitor"}}, Announcement{Name: "p", Admin: "h:2", Roles: []string{"proxy"}})
		if p, ok := collector.Peer("m"); !ok || p.Base != "http://h:1" || p.Header.Get("Authorization") != "Bearer hush" {
			t.Errorf("peer %+v, %v", p, ok)
		}
		for _, name := range []string{"p", "none", ""} {
			if _, ok := collector.Peer(name); ok {
				t.Errorf("got a peer for %q, which has no monitor", name)
			}
		}
		if _, ok := New(fakeStore{}, nil, nil, nil).Peer("m"); ok {
			t.Error("a peer before the store has responded")
		}
	})
}

// A process without a store watches only itself.
func TestSelf(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var announced atomic.Pointer[Announcement]
		a := startProcess(t, "me", newStatus(time.Now()), "", "")
		announced.Store(&a)
		collector := New(Self(&announced), nil, nil, slog.New(slog.DiscardHandler))
		follow(t, collector)
		if c, err := collector.State(t.Context()); err != nil || len(c.Nodes) != 1 || !c.Nodes[0].Alive {
			t.Errorf("state %+v, %v", c.Nodes, err)
		}
	})
}

func TestFollowFails(t *testing.T) {
	collector := New(failingStore{}, nil, nil, slog.New(slog.DiscardHandler))
	if err := collector.Follow(t.Context()); err == nil || !strings.Contains(err.Error(), "watch the list of processes") {
		t.Errorf("got %v", err)
	}
}

type failingStore struct{}

func (failingStore) Watch(context.Context, string, func(map[string]string)) error {
	return errors.New("no store")
}
