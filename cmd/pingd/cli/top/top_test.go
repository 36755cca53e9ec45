package top

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pingd/monitor/adminclient"

	"github.com/gdamore/tcell/v2"
	"github.com/rogpeppe/go-internal/txtar"
	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/monitor"
	"pingd/monitor/alert"
	"pingd/monitor/api"
	"pingd/monitor/cluster"
	"pingd/monitor/demo"
	"pingd/monitor/host"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeHost writes the /proc and /sys of a machine from the testdata of package host, and returns their paths.
func fakeHost(t *testing.T) (proc, sys string) {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"machine", "processes"} {
		archive, err := txtar.ParseFile("../../../../monitor/host/testdata/" + name + ".txtar")
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range archive.Files {
			path := filepath.Join(dir, f.Name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, f.Data, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
	}
	return filepath.Join(dir, "proc"), filepath.Join(dir, "sys")
}

// waitForText waits until the screen shows a text.
func waitForText(t *testing.T, screen tcell.SimulationScreen, want string) {
	t.Helper()
	testkit.Await(t, func(context.Context) error {
		synctest.Wait() // until the screen is drawn completely
		if text := screenText(screen); !strings.Contains(text, want) {
			return fmt.Errorf("no %q on\n%s", want, text)
		}
		return nil
	})
}

// startMonitor returns a client of a monitor that has run long enough to have rates, and its simulated cluster.
func startMonitor(t *testing.T) (*Client, *demo.Cluster) {
	t.Helper()
	c := demo.New(time.Now())
	c.SetLeader("h1")
	proc, sys := fakeHost(t)
	m, err := monitor.New(monitor.Config{Name: "h1", HostProc: proc, HostSys: sys, HostRoot: filepath.Join(proc, "no-root"), Version: "test", Cluster: c.State, Rules: []alert.Rule{}, Engine: "off", Inspect: api.Inspect{
		Requests: func(context.Context) ([]api.Request, error) {
			return []api.Request{{ID: "7", Method: "GET", Path: "/broken", Status: 502, Why: "502", Steps: []string{"0 ms first byte"}}}, nil
		},
		Slow: func(context.Context) ([]api.SlowCommand, error) {
			return []api.SlowCommand{{Store: "h1", MS: 12, Command: "KEYS *"}}, nil
		},
		Troubles: func(context.Context) ([]cluster.Event, error) {
			return []cluster.Event{{Time: time.Now(), Severity: cluster.Warn, Text: "h2: disk is slow" + strings.Repeat(" and the line is long", 9) + ": the end"}}, nil
		},
	}})
	if err != nil {
		t.Fatal(err)
	}
	srv := simhttp.NewServer(t, m.Handler())
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- m.Run(ctx) }()
	client := &Client{Base: srv.URL, HTTP: *simhttp.Client(t)}
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	time.Sleep(3 * time.Second)
	return client, c
}

// The text output has the verdict and every section, for a real monitor of a simulated cluster.
func TestOnce(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c, _ := startMonitor(t)
		var out bytes.Buffer
		if err := Once(t.Context(), c, &out); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{
			"✓ Healthy  ★ leader h1", "leader h1, term 8, 3 stores, 3 backends", "★ leader", "● follower", "responds 200", "NODE", "HOST", "PROCESS", "EVENTS", "requests", "commits", " of ",
		} {
			if !strings.Contains(out.String(), want) {
				t.Errorf("no %q in\n%s", want, &out)
			}
		}
	})
}

// The screen shows a failure, keys scroll, and q restores the terminal.
func TestFollow(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c, demoCluster := startMonitor(t)
		screen := terminal{tcell.NewSimulationScreen("UTF-8"), make(chan struct{})}
		done := make(chan error)
		go func() { done <- Follow(t.Context(), c, screen) }()
		<-screen.initialized
		screen.SetSize(120, 12)
		_ = screen.PostEvent(tcell.NewEventResize(120, 12))
		waitForText(t, screen, "✓ Healthy")
		waitForText(t, screen, "q quit")
		// A slash begins a filter, which ignores case and hides all other lines. Escape ends it.
		for _, r := range "/FOLLOWER" {
			screen.InjectKey(tcell.KeyRune, r, tcell.ModNone)
		}
		waitForText(t, screen, "/FOLLOWER")
		if text := screenText(screen); strings.Contains(text, "NODE") || !strings.Contains(text, "● follower") {
			t.Errorf("filtered:\n%s", text)
		}
		screen.InjectKey(tcell.KeyEscape, 0, tcell.ModNone)
		screen.InjectKey(tcell.KeyRune, '?', tcell.ModNone)
		waitForText(t, screen, "show or hide this help")
		screen.InjectKey(tcell.KeyRune, '?', tcell.ModNone)
		waitForText(t, screen, "NODE")
		screen.InjectKey(tcell.KeyRune, 's', tcell.ModNone)
		waitForText(t, screen, "sorted by CPU")
		// Tab visits each tab in turn. The list has one text that each tab must show.
		for tab, want := range []string{"p99 ", "responds 200", "GET /broken", "KEYS *", "IOWAIT", "nothing is wrong", "h2: disk is slow"} {
			if tab > 0 {
				screen.InjectKey(tcell.KeyTab, 0, tcell.ModNone)
			}
			waitForText(t, screen, want)
			waitForText(t, screen, "["+tabs[tab].name+"]")
		}
		// Enter shows lines in full, and a digit selects a tab by its number.
		waitForText(t, screen, "Enter full lines")
		screen.InjectKey(tcell.KeyEnter, 0, tcell.ModNone)
		waitForText(t, screen, "long: the end")
		screen.InjectKey(tcell.KeyRune, '3', tcell.ModNone)
		waitForText(t, screen, "GET /broken")
		screen.InjectKey(tcell.KeyEnter, 0, tcell.ModNone)
		waitForText(t, screen, "pingd explain 7")
		waitForText(t, screen, "0 ms first byte")
		screen.InjectKey(tcell.KeyRune, '1', tcell.ModNone)
		waitForText(t, screen, "p99 ")
		// The event of the failure is at the end of the page. The verdict stays in the first line
		// while the rest scrolls.
		demoCluster.SetDead("h3", true)
		waitForText(t, screen, "! h3 is down, visits go on")
		for range 200 {
			screen.InjectKey(tcell.KeyPgDn, 0, tcell.ModNone)
		}
		waitForText(t, screen, "node h3 is down")
		if !strings.HasPrefix(screenText(screen), "! h3 is down") {
			t.Error("the first line scrolls")
		}
		screen.InjectKey(tcell.KeyHome, 0, tcell.ModNone)
		waitForText(t, screen, "latest event")
		screen.SetSize(20, 3)
		_ = screen.PostEvent(tcell.NewEventResize(20, 3))
		waitForText(t, screen, "q qui")
		screen.InjectKey(tcell.KeyRune, 'q', tcell.ModNone)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// terminal is a simulated screen that closes initialized once Follow has called Init. The screen
// must not be read before that.
type terminal struct {
	tcell.SimulationScreen
	initialized chan struct{}
}

func (t terminal) Init() error {
	defer close(t.initialized)
	return t.SimulationScreen.Init()
}

func screenText(s tcell.SimulationScreen) string {
	width, height := s.Size()
	var b strings.Builder
	for y := range height {
		for x := range width {
			text, _, _ := s.Get(x, y)
			b.WriteString(text)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// When the monitor stops responding, the screen keeps the last state and marks it as out of date.
func TestOutOfDate(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		broken := make(chan struct{})
		srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			select {
			case <-broken:
				http.Error(w, "no\x1b[31m", http.StatusInternalServerError)
				return
			default:
			}
			switch strings.TrimPrefix(r.URL.Path, "/api/v1/") {
			case "verdict":
				_, _ = w.Write([]byte(`{"word":"OK","why":"as ever"}`))
			case "events":
				_, _ = w.Write([]byte(`[]`))
			default:
				_, _ = w.Write([]byte(`{}`))
			}
		}))
		screen := terminal{tcell.NewSimulationScreen("UTF-8"), make(chan struct{})}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		c := &Client{Base: srv.URL, HTTP: *simhttp.Client(t)}
		go func() { done <- Follow(ctx, c, screen) }()
		<-screen.initialized
		waitForText(t, screen, "as ever")
		close(broken)
		waitForText(t, screen, "out of date: ")
		if text := screenText(screen); !strings.Contains(text, "as ever") || strings.Contains(text, "\x1b") {
			t.Errorf("screen\n%s", text)
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestMonitorErrors(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		status := http.StatusOK
		srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "Bearer hush" {
				t.Errorf("the request lacks the secret: %v", r.Header)
			}
			w.WriteHeader(status)
			_, _ = w.Write([]byte("x"))
		}))
		c := &Client{Base: srv.URL, HTTP: *simhttp.Client(t)}
		c.HTTP.Transport = adminclient.WithSecrets(c.HTTP.Transport, []string{"hush"})
		for _, tc := range []struct {
			status int
			want   string
		}{
			{200, "read the response"},
			{401, "hint: --secret-file=FILE"},
			{404, "has no monitor\nhint: --admin-addr="},
			{500, "500 Internal Server Error: x"},
		} {
			status = tc.status
			if err := Once(t.Context(), c, new(bytes.Buffer)); err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%d: %v", tc.status, err)
			}
		}
		c.Base = "http://" + testkit.Addr(t)
		if err := Follow(t.Context(), c, nil); err == nil || !strings.Contains(err.Error(), "hint: use --admin-addr=") {
			t.Errorf("without a monitor: %v", err)
		}
	})
}

// Control characters in names must not reach the terminal, however narrow it is.
func TestHostileNames(t *testing.T) {
	const evil = "a\x1b[2J\x07\u202e\n<b>"
	s := &Snapshot{Verdict: cluster.Verdict{Word: cluster.Degraded, Why: evil}}
	s.Cluster.Leader, s.Cluster.Error = evil, evil
	s.Cluster.Stores = []cluster.Store{{Name: evil, State: evil, Alive: true, Voter: true}, {Name: "x", State: evil, Alive: true}, {Name: "y"}}
	s.Cluster.Proxies = []cluster.Proxy{{Name: evil, Alive: true, Backends: []cluster.Backend{{Name: evil, Addr: evil, State: "DOWN", Check: evil}, {Name: "m", State: evil}}}, {Name: "gone"}}
	s.Cluster.Hosts = []cluster.Host{{Name: evil}, {Name: "h", Alive: true}}
	s.Details.Warnings = []string{evil}
	s.Details.Processes = []host.Process{{Name: evil, Command: evil, Own: true}}
	s.Alerts = api.Alerts{Active: []cluster.Alert{{Node: evil, Text: evil}, {Node: "b", Text: evil}, {Alert: alert.Alert{Severity: alert.Crit, Rule: "r"}, Silenced: true}}, Past: []cluster.PastProblem{{Title: evil, Node: evil}}}
	s.Events = []cluster.Event{{Text: evil, Severity: cluster.Bad}, {Text: "then", Severity: cluster.Info}}
	s.tabData = tabData{
		failure: evil, requests: []api.Request{{ID: evil, Method: evil, Path: evil, Why: evil, Server: evil, Steps: []string{evil}}},
		slow: []api.SlowCommand{{Command: evil, Store: evil}}, troubles: []cluster.Event{{Text: evil}},
	}
	for _, width := range []int{0, 1, 7, 40, 80, 300} {
		all := Lines(s, width, sortableColumns[0], time.Now())
		for i := range tabs {
			s.tabData.tab = tabs[i].name
			all = append(all, tabs[i].lines(s, layout{width: width, expanded: true})...)
		}
		for _, l := range all {
			if strings.ContainsAny(l.String(), "\x1b\x07\n\u202e") {
				t.Errorf("width %d: %q", width, l)
			}
		}
	}
}

// A table fits the width of the screen, and aligns its columns even with characters that take two
// cells.
func TestTableFits(t *testing.T) {
	tab := &table{header: []string{"NAME ", "N", "TEXT "}}
	tab.add(textSpan("日本語"), textSpan("5"), textSpan(strings.Repeat("long ", 50)))
	tab.add(textSpan("a"), textSpan("12345"), textSpan("b"))
	for _, width := range []int{20, 40, 80} {
		for _, l := range tab.lines(width) {
			if w := strings.TrimRight(l.String(), " "); len([]rune(w)) > width {
				t.Errorf("%d cells hold %q", width, w)
			}
		}
	}
	lines := tab.lines(80)
	if len(lines) != 3 || !strings.HasPrefix(lines[1].String(), "日本語      5  long") || !strings.HasPrefix(lines[2].String(), "a       12345  b") {
		t.Errorf("lines %q", lines)
	}
	if (&table{}).lines(80) != nil {
		t.Error("an empty table has a header")
	}
}

// The key s sorts each table that has the column, by value rather than by text.
func TestSort(t *testing.T) {
	tab := &table{header: []string{"NAME ", "MEMORY", "P99"}, maxRows: 5}
	for _, row := range [][3]string{{"a", "9 B", "5ms"}, {"b", "1.5 GiB", "1.2s"}, {"c", "2 KiB", "–"}, {"d", "40 MiB", "900ms"}, {"e", "1e+03 B", "7ms"}} {
		tab.add(textSpan(row[0]), textSpan(row[1]), textSpan(row[2]))
	}
	tab.add(textSpan("dead"))
	// Each case is a column and the expected order of the rows. The table has no CPU column, so
	// that order stays.
	for _, tc := range [][2]string{{"MEMORY", "bdcea"}, {"P99", "bdeac"}, {"CPU", "bdeac"}} {
		tab.sort(tc[0])
		got := ""
		for _, row := range tab.rows[:5] {
			got += row[0].Text
		}
		if got != tc[1] {
			t.Errorf("by %s: %s, want %s", tc[0], got, tc[1])
		}
	}
	if lines := tab.lines(80); len(lines) != 6 {
		t.Errorf("%d lines, want the header and 5 rows", len(lines))
	}
}

// A chart shows the last n values as bars. top is the value of a full bar, or 0 to scale to the
// largest value. NaN is a gap.
func TestChart(t *testing.T) {
	nan := recentSeries{Avg: map[string][]*float64{"a": {nil}}}.values("a")[0]
	for _, tc := range []struct {
		values []float64
		n      int
		top    float64
		want   string
	}{
		{[]float64{0, 50, 100}, 3, 100, "▁▅█"},
		{[]float64{1, 2, 3, 4}, 2, 0, "▇█"},
		{[]float64{4}, 3, 8, "  ▅"},
		{[]float64{nan, 0}, 2, 0, " ▁"},
		{[]float64{2, nan, 4}, 3, 0, "▅ █"},
		{[]float64{-1, 900}, 2, 100, "▁█"},
		{nil, 2, 1, "  "},
	} {
		if got := chart(tc.values, tc.n, tc.top); got != tc.want {
			t.Errorf("%v: %q, want %q", tc.values, got, tc.want)
		}
	}
}

// Huge numbers must not break the layout.
func TestHugeNumbers(t *testing.T) {
	s := &Snapshot{Now: api.Now{Values: map[string]float64{}}}
	for _, series := range strings.Split(chartedSeries, ",") {
		s.Now.Values[series] = math.MaxFloat64
	}
	s.Now.Values["mem.total"] = math.MaxFloat64
	v := 1.0
	s.Past.Avg = map[string][]*float64{"requests.rate": {&v, nil, &v}, "latency.p99": {&v}}
	for _, width := range []int{0, 40, 300} {
		if lines := Lines(s, width, "", time.Now()); len(lines) == 0 {
			t.Error("nothing is shown")
		}
	}
}

// A line that is too long is wrapped, and no character is lost. In want, "|" separates the lines.
func TestWrap(t *testing.T) {
	for _, tc := range []struct {
		line Line
		want string
	}{
		{Line{{"short", Normal}}, "short"},
		{Line{{"12:00 ", Dim}, {"disk of h1 is nearly full", Normal}}, "12:00 disk of h1 is|      nearly full"},
		{Line{{"  do: systemctl start pingd", Normal}}, "  do: systemctl|  start pingd"},
		{Line{{"a ", Normal}, {strings.Repeat("x", 30), Normal}}, "a " + strings.Repeat("x", 18) + "|  " + strings.Repeat("x", 12)},
		{Line{{strings.Repeat("界", 12), Normal}}, strings.Repeat("界", 10) + "|" + strings.Repeat("界", 2)},
	} {
		var got []string
		for _, l := range tc.line.wrap(20) {
			got = append(got, l.String())
		}
		if text := strings.Join(got, "|"); text != tc.want {
			t.Errorf("%q: %q, want %q", tc.line, text, tc.want)
		}
	}
}
