//go:build e2e

package browser

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/monitor"
	"pingd/monitor/alert"
	"pingd/monitor/api"
	"pingd/monitor/cluster"
	"pingd/monitor/demo"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testMonitor is a running monitor of a simulated cluster, and the URL of its page.
type testMonitor struct {
	*monitor.Monitor
	cluster *demo.Cluster
	url     string
}

// startMonitor starts a monitor that has ten minutes of the simulated cluster's history. If change
// is not nil, it can modify the configuration and the cluster first.
func startMonitor(t *testing.T, change func(*monitor.Config, *demo.Cluster)) testMonitor {
	t.Helper()
	start := time.Now().Truncate(time.Second).Add(-600 * time.Second)
	c := demo.New(start)
	var history []cluster.State
	for at := start; at.Before(time.Now()); at = at.Add(time.Second) {
		history = append(history, c.AdvanceTo(at))
	}
	cfg := monitor.Config{
		Name: "h1", Version: "test", Cluster: c.State, Rules: []alert.Rule{}, Engine: "off",
		Past: func(_ context.Context, from, to time.Time) (out []cluster.State, err error) {
			for _, s := range history {
				if !s.Time.Before(from) && !s.Time.After(to) {
					out = append(out, s)
				}
			}
			return out, nil
		},
	}
	if change != nil {
		change(&cfg, c)
	}
	m, err := monitor.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	srv := httptest.NewServer(m.Handler())
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- m.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		srv.Close()
	})
	return testMonitor{Monitor: m, cluster: c, url: srv.URL + "/"}
}

func alertRules(t *testing.T, lines ...string) []alert.Rule {
	t.Helper()
	var rules []alert.Rule
	for _, l := range lines {
		r, err := alert.Parse(l)
		if err != nil {
			t.Fatal(err)
		}
		rules = append(rules, r)
	}
	return rules
}

const (
	// maxFirstChartTime is the promised time from the request of the page to its first chart.
	maxFirstChartTime = 1500 * time.Millisecond
	// maxNewLeaderTime is the promised time from a change of leader to its name on the page.
	maxNewLeaderTime = 2 * time.Second
	// pageIsDrawn is JavaScript that is true once the charts and the first leader, h1, are shown.
	pageIsDrawn = `document.querySelectorAll("#charts .legend td").length > 20 && document.querySelector("#lead").textContent === "★ h1"`
	// xssPayload changes the page's title if it is ever interpreted as HTML.
	xssPayload = `<img src=x onerror=document.title='broken'>`
)

// The page shows the state of the cluster soon after it is opened. It loads nothing from other
// hosts, and markup in the name of a node is never executed.
func TestPage(t *testing.T) {
	s := startMonitor(t, func(cfg *monitor.Config, c *demo.Cluster) {
		cfg.Inspect.Requests = func(context.Context) ([]api.Request, error) {
			return []api.Request{{ID: "7", Time: time.Now(), Method: "GET", Path: "/" + xssPayload, Status: 502, MS: 12, Why: "h3: no response in time", Steps: []string{"0 ms first byte", "12 ms ended"}}}, nil
		}
		cfg.Inspect.Slow = func(context.Context) ([]api.SlowCommand, error) {
			return []api.SlowCommand{{Time: time.Now(), Store: "h1", MS: 31, Command: "KEYS " + xssPayload}, {Command: "GET /pingd/", Own: true}}, nil
		}
		cfg.Inspect.Keys = func(context.Context) (api.KeySizes, error) {
			return api.KeySizes{Seen: 7, Total: 7, Done: true, Types: []api.KeyType{{Type: "hash", Keys: 7, Bytes: 4096, Largest: []api.Key{{Name: xssPayload, Bytes: 2048}}}}}, nil
		}
		cfg.Inspect.Log = func(_ context.Context, name string) (api.LogLines, error) {
			return api.LogLines{Of: name, Lines: []string{"of " + name, xssPayload}, Programs: []string{"h1-8001"}}, nil
		}
		cfg.Inspect.Troubles = func(context.Context) ([]cluster.Event, error) {
			return []cluster.Event{{Time: time.Now(), Kind: "log", Severity: cluster.Warn, Text: "h2: " + xssPayload}}, nil
		}
		c.Change(func(s *cluster.State) {
			for _, name := range []string{xssPayload, strings.Repeat("long", 125), "\u202eturned"} {
				s.Counters = append(s.Counters, cluster.Counter{Name: name, Alive: true, Visits: 1})
				s.Nodes = append(s.Nodes, cluster.Node{Name: name, Alive: true, Version: name})
			}
		})
	})
	b := Start(t, 1440, 900)
	b.Blank()
	b.Open(s.url + "?theme=dark")
	b.Wait(pageIsDrawn)
	testkit.CheckDuration(t, "from the request to the first chart", b.Millis(`performance.getEntriesByName("first chart")[0].startTime`), maxFirstChartTime)
	if n := len(b.Requests()); n > 4 {
		t.Errorf("%d requests, at most 4 are promised: %q", n, b.Requests())
	}
	if foreign := b.Foreign(s.url); len(foreign) > 0 {
		t.Errorf("requests to other hosts: %q", foreign)
	}
	// Each case is a JavaScript expression and its expected value.
	for _, tc := range [][2]string{
		{`document.documentElement.dataset.theme`, "dark"},
		{`document.images.length + document.title`, "0pingd · h1"},
		{`document.querySelector("#word").textContent`, "Healthy"},
		{`document.querySelector(".lead b").textContent`, "h1"},
		{`[...document.querySelectorAll(".node b")].some(b => b.textContent.startsWith("<img"))`, "true"},
		{`document.documentElement.scrollWidth <= innerWidth`, "true"},
		// this character would reverse the text after the name
		{`document.body.textContent.includes("\u202e")`, "false"},
		{`document.querySelector('canvas[aria-label^="Requests"]').getAttribute("aria-label").includes("h1")`, "true"},
		{`[...document.querySelectorAll("#t-backends th")].some(h => h.textContent === "retries")`, "true"},
		{`document.querySelectorAll("#t-backends tbody .act, #t-backends [type=checkbox]").length`, "0"}, // no actions without --monitor-actions
		{`[...document.querySelectorAll("button, [tabindex='0']")].every(b => b.textContent.trim() || b.getAttribute("aria-label"))`, "true"},
	} {
		if got := b.Eval(tc[0]); got != tc[1] {
			t.Errorf("%s = %q, want %q", tc[0], got, tc[1])
		}
	}
	b.Wait(`[...document.querySelectorAll("#log li")].some(l => l.textContent.includes("h1 is the leader"))`) // from the history
	b.Shot("dark.png")
	// a click opens the details
	b.Eval(`[...document.querySelectorAll("button.tile")].find(e => e.textContent.startsWith("Errors")).click()`)
	b.Wait(`document.querySelector("#found pre")?.textContent === "request 7\n0 ms first byte\n12 ms ended"`)
	for title, want := range map[string]string{
		"Slow commands": "KEYS " + xssPayload, "Largest keys": "2.0 KiB" + xssPayload, "Past alerts": "none recently",
	} {
		b.Eval(`[...document.querySelectorAll("#lists button")].find(e => e.textContent === "` + title + `").click()`)
		b.Wait(`document.querySelector("#found").textContent.replaceAll("\u202f", " ").includes(` + strconv.Quote(want) + `)`)
	}
	b.Eval(`document.querySelector("#col-store .node.lead").click()`)
	b.Wait(`document.getElementById("card").open && document.querySelector("#card code").textContent === "pingd transfer h1"`)
	b.Shot("card.png")
	b.Wait(`document.querySelector("#card pre").textContent === ` + strconv.Quote("of h1\n"+xssPayload))
	b.Eval(`[...document.querySelectorAll("#card .act")].find(e => e.textContent === "h1-8001").click()`)
	b.Wait(`document.querySelector("#card pre").textContent.startsWith("of h1-8001")`)
	b.Shot("card.png")
	b.Eval(`document.getElementById("card").close(); document.getElementById("log-panel").scrollIntoView()`)
	b.Wait(`document.querySelector("#log").textContent.includes(` + strconv.Quote("h2: "+xssPayload) + `)`) // from a log
	b.Eval(`scrollTo(0, 0)`)
	b.Eval(`document.getElementById("theme").click()`)
	b.Wait(`document.documentElement.dataset.theme === "light"`)
	b.Shot("light.png")

	s.cluster.SetLeader("h2")
	took := b.Wait(`document.querySelector("#lead").textContent === "★ h2" && document.querySelector(".lead b").textContent === "h2"`)
	testkit.CheckDuration(t, "from a failover to the new leader's name", took, maxNewLeaderTime)
	b.Size(320, 2400) // as with a zoom of 400 % in a window of 1280
	b.Wait(`innerWidth === 320 && document.documentElement.scrollWidth <= 320`)
	b.Size(360, 2400)
	b.Wait(`document.documentElement.scrollWidth <= 360`)
	b.Shot("narrow.png")
	if len(b.Console()) > 0 {
		t.Errorf("console: %s", strings.Join(b.Console(), "\n"))
	}
}

// An operator can explore the history by zooming, choosing a range, using keyboard shortcuts and
// filtering the log, and can share the view as a URL.
func TestPageNavigation(t *testing.T) {
	s := startMonitor(t, nil)
	b := Start(t, 1440, 900)
	b.Open(s.url)
	b.Wait(pageIsDrawn)
	b.Eval(`document.getElementById("timeline").scrollIntoView({block: "center"})`)
	y, err := strconv.ParseFloat(b.Eval(`(() => { const r = document.getElementById("timeline").getBoundingClientRect(); return r.top + r.height / 2; })()`), 64)
	if err != nil {
		t.Fatal(err)
	}
	mouse := func(kind string, x float64) {
		t.Helper()
		b.Call("Input.dispatchMouseEvent", map[string]any{"type": kind, "x": x, "y": y, "button": "left", "buttons": 1, "clickCount": 1}, nil)
	}
	mouse("mousePressed", 400)
	mouse("mouseMoved", 600)
	mouse("mouseMoved", 800)
	mouse("mouseReleased", 800)
	b.Wait(`location.hash.includes("span=") && location.hash.includes("end=") && document.getElementById("live").textContent === "paused"`)
	hash := b.Eval(`location.hash`)
	b.Call("Page.reload", nil, nil)
	b.Wait(`document.getElementById("live")?.textContent === "paused" && document.querySelectorAll("#charts .legend td").length > 20`)
	if got := b.Eval(`location.hash`); got != hash {
		t.Errorf("the URL was %s, and is %s after a reload", hash, got)
	}
	b.Eval(`document.activeElement.blur()`)
	// press presses a key and waits until the JavaScript expression want is true.
	press := func(k, want string) {
		t.Helper()
		b.Eval(`document.body.dispatchEvent(new KeyboardEvent("keydown", {key: "` + k + `", bubbles: true, cancelable: true}))`)
		b.Wait(want)
	}
	press("Escape", `document.getElementById("live").textContent === "live" && !location.hash.includes("end=")`)
	press("2", `document.querySelector('#ranges [aria-pressed="true"]').textContent === "1h" && location.hash === "#span=3600"`)
	press("n", `getComputedStyle(document.querySelector(".legend thead")).display === "table-header-group" && document.querySelector(".legend td.x").textContent !== ""`)
	press("t", `document.documentElement.dataset.theme === "dark" || document.documentElement.dataset.theme === "light"`)
	press("c", `document.getElementById("compare").textContent === "with yesterday" && location.hash.includes("ago=86400")`)
	press("c", `location.hash.includes("ago=604800")`)
	press("c", `!location.hash.includes("ago")`)
	press("1", `location.hash === ""`)
	b.Eval(`(() => { const f = document.querySelector("#log-panel input"); f.value = "no leader"; f.dispatchEvent(new Event("input")); })()`)
	b.Wait(`document.querySelectorAll("#log li").length === 1 && document.querySelector("#log li").textContent.includes("no leader")`)
	b.Eval(`document.querySelector("#log .time").click()`)
	b.Wait(`location.hash.includes("end=")`)
	if len(b.Console()) > 0 {
		t.Errorf("console: %s", strings.Join(b.Console(), "\n"))
	}
}

// An operator sees dead nodes and alerts on the page, and can silence an alert.
func TestPageAlerts(t *testing.T) {
	s := startMonitor(t, func(cfg *monitor.Config, _ *demo.Cluster) {
		cfg.Actions = true
		cfg.Rules = alertRules(t, "node_dead: nodes.dead warn > 0", "backend_down: backend.*.up crit < 1", "quorum_at_risk: raft.margin warn < 1")
		cfg.Operator = refusingOperator{}
	})
	b := Start(t, 1440, 900)
	b.Open(s.url + "?theme=dark")
	b.Wait(pageIsDrawn)
	// Remember some elements, to check below that updates do not replace them.
	b.Eval(`kept = ["#latest button", "#log button", "#col-store .node", "#t-backends td button", "#t-hosts button"].map(q => document.querySelector(q))`)
	s.cluster.SetDead("h3", true)
	b.Wait(`document.querySelector("#word").textContent === "h3 is down, visits go on" && document.querySelectorAll("#alert-list .events li").length === 3`)
	for _, tc := range [][2]string{
		{`document.querySelector("#why").textContent.startsWith("writes stop if one more store fails; start pingd there")`, "true"},
		{`document.querySelectorAll("#alert-list>li").length`, "1"}, // the three alerts have one cause
		{`document.querySelector("#alert-list .grow").textContent`, "h3 is not responding (store, proxy, counter, sentinel, monitor)"},
		{`[...document.querySelectorAll("#alert-list li:first-child code")].map(e => e.textContent).join("; ")`, "systemctl start pingd; pingd replace h3 NEW"},
		{`document.querySelector("#bell").textContent`, "1 alert"},
		{`document.title.startsWith("h3 is down")`, "true"},
		// replacing an element would lose the keyboard focus
		{`kept.filter(e => !e.isConnected).map(e => e.outerHTML).join()`, ""},
		{`[...document.querySelectorAll(".node.bad .st")].some(e => e.textContent === "✕ DEAD")`, "true"},
		// one row per backend
		{`[...document.querySelectorAll("#t-backends tbody .act")].filter(e => e.textContent === "drain").length`, "3"},
	} {
		if got := b.Eval(tc[0]); got != tc[1] {
			t.Errorf("%s = %q, want %q", tc[0], got, tc[1])
		}
	}
	b.Eval(`window.prompt = () => "deployed 1.4"; document.querySelector("#add-note").click()`)
	b.Wait(`document.querySelector("#latest").textContent.includes("deployed 1.4")`)
	b.Eval(`document.querySelector("#alert-list summary").click()`)
	b.Shot("trouble.png")
	checkAccessibility(t, b)
	// the card of the dead store
	if got := b.Eval(`document.querySelector("#card code").textContent`); got != "systemctl start pingd" {
		t.Errorf("the card suggests the command %q", got)
	}
	b.Eval(`document.querySelector("#alert-list .act").click()`)
	b.Wait(`document.querySelectorAll("#alert-list .events li.off").length === 1 && document.querySelectorAll("#silences li").length === 1`)
	b.Eval(`document.querySelector("#silences .act").click()`)
	b.Wait(`document.querySelectorAll("#silences li").length === 0`)
	b.Eval(`[...document.querySelectorAll("#t-backends tbody .act")].find(e => e.textContent === "drain").click()`)
	b.Wait(`document.querySelector("#note").textContent === "not yet"`)
	// Select both backends that are up. Retry, because a click is lost if the table is redrawn at
	// that moment.
	b.Wait(`[...document.querySelectorAll("#t-backends [type=checkbox]")].slice(1).every(e => e.checked || e.click()) &&
		document.querySelector("#t-backends .tools").textContent.includes("2 selected")`)
	// drains both backends
	b.Eval(`window.confirm = q => { window.asked = q; return true; }; document.querySelector("#t-backends .tools .act").click()`)
	b.Wait(`window.asked?.startsWith("No backend would be left")`)
	b.Wait(`document.querySelector("#note").textContent.startsWith("2 backends were not changed. h")`)
	b.Eval(`[...document.querySelectorAll("#t-backends .act")].find(e => e.textContent === "by proxy").click()`)
	b.Wait(`document.querySelectorAll("#t-backends tbody tr").length === 6`)
	b.Eval(`(() => { const f = document.querySelector("#t-backends [type=search]"); f.value = "10.0.0.2:"; f.dispatchEvent(new Event("input")); })()`)
	b.Wait(`document.querySelectorAll("#t-backends tbody tr").length === 2`)
	b.Size(360, 900)
	b.Wait(`document.documentElement.scrollWidth <= 360`)
	b.Eval(`[...document.querySelectorAll("#jumps button")].at(-1).click()`)
	b.Wait(`document.querySelector("#log-panel").getBoundingClientRect().top < innerHeight`)
	unexpected := slices.DeleteFunc(b.Console(), func(line string) bool { // this monitor has no logs
		return strings.Contains(line, "/api/v1/troubles") || strings.Contains(line, "/api/v1/log")
	})
	if len(unexpected) != 3 { // the browser logs the refused requests
		t.Errorf("console: %s", strings.Join(unexpected, "\n"))
	}
}

// faults changes what a simulated cluster reports, and can freeze its monitor.
type faults struct {
	mu           sync.Mutex
	errorPercent uint64 // percentage of the responses that are errors
	lastRequests map[string]uint64
	errors       map[string]uint64
	change       func(*cluster.State) // a further change, or nil
	frozen       chan struct{}        // if not nil, blocks every response until it is closed
}

func (f *faults) set(errorPercent uint64, change func(*cluster.State)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.errorPercent, f.change = errorPercent, change
}

func (f *faults) apply(s *cluster.State) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range s.Proxies {
		p := &s.Proxies[i]
		if before, known := f.lastRequests[p.Name]; known {
			f.errors[p.Name] += (p.Requests - before) * f.errorPercent / 100
		}
		f.lastRequests[p.Name] = p.Requests
		p.Errors += f.errors[p.Name]
	}
	if f.change != nil {
		f.change(s)
	}
}

func withoutLeader(s *cluster.State) { s.Leader = "" }

func withOneBackendDown(s *cluster.State) {
	for i := range s.Proxies {
		s.Proxies[i].Backends[2].State, s.Proxies[i].Backends[2].Check = "DOWN", "L4CON connection refused"
	}
}

func withAllBackendsDown(s *cluster.State) {
	for i := range s.Proxies {
		for j := range s.Proxies[i].Backends {
			s.Proxies[i].Backends[j].State, s.Proxies[i].Backends[j].Check = "DOWN", "L4CON connection refused"
		}
	}
}

func (f *faults) freeze(on bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if on {
		f.frozen = make(chan struct{})
	} else {
		close(f.frozen)
		f.frozen = nil
	}
}

func (f *faults) waitWhileFrozen() {
	f.mu.Lock()
	frozen := f.frozen
	f.mu.Unlock()
	if frozen != nil {
		<-frozen
	}
}

// freezableWriter blocks each write while the monitor is frozen.
type freezableWriter struct {
	http.ResponseWriter
	f *faults
}

func (w freezableWriter) Write(b []byte) (int, error) {
	w.f.waitWhileFrozen()
	return w.ResponseWriter.Write(b)
}

func (w freezableWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// In each kind of outage, the page's headline says whether clients are being served.
func TestOutages(t *testing.T) {
	f := &faults{lastRequests: map[string]uint64{}, errors: map[string]uint64{}}
	s := startMonitor(t, func(cfg *monitor.Config, c *demo.Cluster) {
		// always fires, as on a host that a build keeps busy
		cfg.Rules = alertRules(t, "10min_cpu_usage: cpu.busy warn > -1 quiet")
		cfg.Cluster = func(ctx context.Context) (cluster.State, error) {
			state, err := c.State(ctx)
			f.apply(&state)
			return state, err
		}
	})
	var streams atomic.Int32 // the number of requests for the event stream
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/v1/stream" {
			streams.Add(1)
		}
		f.waitWhileFrozen()
		s.Handler().ServeHTTP(freezableWriter{w, f}, r)
	}))
	t.Cleanup(srv.Close)
	b := Start(t, 1440, 900)
	// advanceClock moves the page's clock forward by five seconds.
	const advanceClock = `(() => { const now = performance.now.bind(performance); performance.now = () => now() + 5000; })()`
	b.Open(srv.URL + "/?theme=dark")
	b.Wait(pageIsDrawn)
	// Each case begins a fault, waits for the headline and the sign next to it, and ends the fault.
	// The sign is ! for a warning, ✕ for an outage and … for a lost connection to the monitor.
	for _, tc := range []struct {
		name           string
		begin, end     func()
		headline, sign string
	}{
		{"the leader is killed", func() { s.cluster.SetDead("h1", true); s.cluster.SetLeader("h2") }, func() { s.cluster.SetDead("h1", false) }, "h1 is down, visits go on", "!"},
		{"half of the requests fail", func() { f.set(50, nil) }, func() { f.set(0, nil) }, "Some requests are failing", "!"},
		{"a backend is killed", func() { f.set(0, withOneBackendDown) }, func() { f.set(0, nil) }, "h3 is down, visits go on", "!"},
		{"the stores have no leader", func() { f.set(0, withoutLeader) }, func() { f.set(0, nil) }, "Writes are unavailable", "✕"},
		{"no backend is up", func() { f.set(0, withAllBackendsDown) }, func() { f.set(0, nil) }, "Requests are failing", "✕"},
		{"both proxies die", func() { s.cluster.SetDead("h1", true); s.cluster.SetDead("h2", true); s.cluster.SetLeader("h3") }, func() { s.cluster.SetDead("h1", false); s.cluster.SetDead("h2", false) }, "The service is unreachable", "✕"},
		{"all requests fail", func() { f.set(100, nil) }, func() { f.set(0, nil) }, "Requests are failing", "✕"},
		{"the monitor hangs", func() { f.freeze(true); b.Eval(advanceClock) }, func() { f.freeze(false) }, "No data since", "…"},
	} {
		tc.begin()
		b.Wait(`document.querySelector("#word").textContent.startsWith("` + tc.headline + `") && document.querySelector("#sign").textContent === "` + tc.sign + `"`)
		if tc.sign != "…" { // the text version for curl has the same headline
			w := httptest.NewRecorder()
			s.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1/?format=text", nil))
			if first, _, _ := strings.Cut(w.Body.String(), "\n"); !strings.Contains(first, tc.headline) {
				t.Errorf("%s: as text %q", tc.name, first)
			}
		}
		if tc.sign == "…" {
			if got := b.Eval(`document.querySelector("#why").textContent + [...document.querySelectorAll("#why a")].length`); got != "h1 is not responding. Other monitors: h2 · h32" { // the final 2 is the number of links
				t.Errorf("%s: %q", tc.name, got)
			}
			b.Shot("lost.png")
			streamsBefore := streams.Load()
			b.Eval(advanceClock)
			testkit.Eventually(t, "a new stream", func() bool { return streams.Load() != streamsBefore })
			b.Eval(advanceClock)
			b.Eval(advanceClock) // the first event may take ten seconds over a slow link
			b.Wait(`new Promise(ok => setTimeout(() => ok(true), 1100))`)
			if got := streams.Load() - streamsBefore; got != 1 {
				t.Errorf("the page asked %d times for a new stream, want once", got)
			}
		}
		tc.end()
	}
	b.Wait(`document.querySelector("#word").textContent === "Healthy" && document.querySelector("#why").textContent.includes("h1: CPU busy")`)
	if len(b.Console()) > 0 {
		t.Errorf("console: %s", strings.Join(b.Console(), "\n"))
	}
}

// refusingOperator rejects every action with a reason.
type refusingOperator struct{}

func (refusingOperator) Can() (drain, weight bool)                 { return true, true }
func (refusingOperator) Drain(context.Context, string, bool) error { return errors.New("not yet") }

func (refusingOperator) SetWeight(context.Context, string, int) error { return errors.New("not yet") }

// The page is useful without a cluster, for a monitor that watches only its host.
func TestOneHost(t *testing.T) {
	s := startMonitor(t, func(cfg *monitor.Config, _ *demo.Cluster) { cfg.Cluster, cfg.Past = nil, nil })
	b := Start(t, 1440, 900)
	b.Open(s.url + "?theme=dark")
	b.Wait(`document.querySelector("#word").textContent === "Healthy" && document.querySelector("#lead").textContent === "h1"`)
	b.Wait(`document.querySelectorAll("#t-processes tbody tr").length > 0 && document.getElementById("cluster").hidden`)
	b.Shot("host.png")
	b.Size(360, 900)
	b.Wait(`document.documentElement.scrollWidth <= 360`)
	if len(b.Console()) > 0 {
		t.Errorf("console: %s", strings.Join(b.Console(), "\n"))
	}
}
