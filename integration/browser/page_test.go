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

// shown is a running monitor of a simulated cluster, and the URL of its page.
type shown struct {
	*monitor.Monitor
	c   *demo.Cluster
	url string
}

// show runs a monitor that has ten minutes of the simulated cluster's history.
func show(t *testing.T, change func(*monitor.Config, *demo.Cluster)) shown {
	t.Helper()
	born := time.Now().Truncate(time.Second).Add(-600 * time.Second)
	c := demo.New(born)
	var remembered []cluster.State
	for at := born; at.Before(time.Now()); at = at.Add(time.Second) {
		remembered = append(remembered, c.At(at))
	}
	cfg := monitor.Config{
		Name: "h1", Version: "test", Cluster: c.State, Rules: []alert.Rule{}, Engine: "off",
		Past: func(_ context.Context, from, to time.Time) (out []cluster.State, err error) {
			for _, s := range remembered {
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
	return shown{m, c, srv.URL + "/"}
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
	// firstChart is the promised time from the request of the page to its first chart.
	firstChart = 1500 * time.Millisecond
	// newLeader is the promised time from a change of leader to its name on the page.
	newLeader = 2 * time.Second
	drawn     = `document.querySelectorAll("#charts .legend td").length > 20 && document.querySelector("#lead").textContent === "★ h1"`
	evil      = `<img src=x onerror=document.title='broken'>`
)

// An operator sees the state of the cluster on one page soon after it is opened. The page loads
// nothing from other hosts, and a hostile name of a server runs no script in it.
func TestPage(t *testing.T) {
	s := show(t, func(cfg *monitor.Config, c *demo.Cluster) {
		cfg.Inspect.Requests = func(context.Context) ([]api.Request, error) {
			return []api.Request{{ID: "7", Time: time.Now(), Method: "GET", Path: "/" + evil, Status: 502, MS: 12, Why: "h3: no response in time", Steps: []string{"0 ms first byte", "12 ms ended"}}}, nil
		}
		cfg.Inspect.Slow = func(context.Context) ([]api.SlowCommand, error) {
			return []api.SlowCommand{{Time: time.Now(), Store: "h1", MS: 31, Command: "KEYS " + evil}, {Command: "GET /pingd/", Own: true}}, nil
		}
		cfg.Inspect.Keys = func(context.Context) (api.KeySizes, error) {
			return api.KeySizes{Seen: 7, Total: 7, Done: true, Types: []api.KeyType{{Type: "hash", Keys: 7, Bytes: 4096, Largest: []api.Key{{Name: evil, Bytes: 2048}}}}}, nil
		}
		cfg.Inspect.Log = func(_ context.Context, name string) (api.LogLines, error) {
			return api.LogLines{Of: name, Lines: []string{"of " + name, evil}, Programs: []string{"h1-8001"}}, nil
		}
		cfg.Inspect.Troubles = func(context.Context) ([]cluster.Event, error) {
			return []cluster.Event{{Time: time.Now(), Kind: "log", Severity: cluster.Warn, Text: "h2: " + evil}}, nil
		}
		c.Change(func(s *cluster.State) {
			for _, name := range []string{evil, strings.Repeat("long", 125), "\u202eturned"} {
				s.Counters = append(s.Counters, cluster.Counter{Name: name, Alive: true, Visits: 1})
				s.Nodes = append(s.Nodes, cluster.Node{Name: name, Alive: true, Version: name})
			}
		})
	})
	b := Start(t, 1440, 900)
	b.Blank()
	b.Open(s.url + "?theme=dark")
	b.Wait(drawn)
	testkit.CheckDuration(t, "from the request to the first chart", b.Millis(`performance.getEntriesByName("first chart")[0].startTime`), firstChart)
	if n := len(b.Requests()); n > 4 {
		t.Errorf("%d requests, at most 4 are promised: %q", n, b.Requests())
	}
	if bad := b.Foreign(s.url); len(bad) > 0 {
		t.Errorf("requests to other hosts: %q", bad)
	}
	for _, tc := range [][2]string{
		{`document.documentElement.dataset.theme`, "dark"},
		{`document.images.length + document.title`, "0pingd · h1"},
		{`document.querySelector("#word").textContent`, "Healthy"},
		{`document.querySelector(".lead b").textContent`, "h1"},
		{`[...document.querySelectorAll(".node b")].some(b => b.textContent.startsWith("<img"))`, "true"},
		{`document.documentElement.scrollWidth <= innerWidth`, "true"},
		{`document.body.textContent.includes("\u202e")`, "false"}, // would turn what is behind the name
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
	b.Eval(`[...document.querySelectorAll("button.tile")].find(e => e.textContent.startsWith("Errors")).click()`) // a click opens what is behind
	b.Wait(`document.querySelector("#found pre")?.textContent === "request 7\n0 ms first byte\n12 ms ended"`)
	for title, want := range map[string]string{
		"Slow commands": "KEYS " + evil, "Largest keys": "2.0 KiB" + evil, "Past alerts": "none recently",
	} {
		b.Eval(`[...document.querySelectorAll("#lists button")].find(e => e.textContent === "` + title + `").click()`)
		b.Wait(`document.querySelector("#found").textContent.replaceAll("\u202f", " ").includes(` + strconv.Quote(want) + `)`)
	}
	b.Eval(`document.querySelector("#col-store .node.lead").click()`)
	b.Wait(`document.getElementById("card").open && document.querySelector("#card code").textContent === "pingd transfer h1"`)
	b.Shot("card.png")
	b.Wait(`document.querySelector("#card pre").textContent === ` + strconv.Quote("of h1\n"+evil))
	b.Eval(`[...document.querySelectorAll("#card .act")].find(e => e.textContent === "h1-8001").click()`)
	b.Wait(`document.querySelector("#card pre").textContent.startsWith("of h1-8001")`)
	b.Shot("card.png")
	b.Eval(`document.getElementById("card").close(); document.getElementById("log-panel").scrollIntoView()`)
	b.Wait(`document.querySelector("#log").textContent.includes(` + strconv.Quote("h2: "+evil) + `)`) // from a log
	b.Eval(`scrollTo(0, 0)`)
	b.Eval(`document.getElementById("theme").click()`)
	b.Wait(`document.documentElement.dataset.theme === "light"`)
	b.Shot("light.png")

	s.c.Lead("h2")
	took := b.Wait(`document.querySelector("#lead").textContent === "★ h2" && document.querySelector(".lead b").textContent === "h2"`)
	testkit.CheckDuration(t, "from a failover to the new leader's name", took, newLeader)
	b.Size(320, 2400) // as with a zoom of 400 % in a window of 1280
	b.Wait(`innerWidth === 320 && document.documentElement.scrollWidth <= 320`)
	b.Size(360, 2400)
	b.Wait(`document.documentElement.scrollWidth <= 360`)
	b.Shot("narrow.png")
	if len(b.Console()) > 0 {
		t.Errorf("console: %s", strings.Join(b.Console(), "\n"))
	}
}

// An operator can search the past: zoom, ranges, keys, a filter, and a URL to share.
func TestPageNavigation(t *testing.T) {
	s := show(t, nil)
	b := Start(t, 1440, 900)
	b.Open(s.url)
	b.Wait(drawn)
	b.Eval(`document.getElementById("timeline").scrollIntoView({block: "center"})`)
	y, err := strconv.ParseFloat(b.Eval(`(() => { const r = document.getElementById("timeline").getBoundingClientRect(); return r.top + r.height / 2; })()`), 64)
	if err != nil {
		t.Fatal(err)
	}
	at := func(kind string, x float64) {
		t.Helper()
		b.Call("Input.dispatchMouseEvent", map[string]any{"type": kind, "x": x, "y": y, "button": "left", "buttons": 1, "clickCount": 1}, nil)
	}
	at("mousePressed", 400)
	at("mouseMoved", 600)
	at("mouseMoved", 800)
	at("mouseReleased", 800)
	b.Wait(`location.hash.includes("span=") && location.hash.includes("end=") && document.getElementById("live").textContent === "paused"`)
	held := b.Eval(`location.hash`)
	b.Call("Page.reload", nil, nil)
	b.Wait(`document.getElementById("live")?.textContent === "paused" && document.querySelectorAll("#charts .legend td").length > 20`)
	if got := b.Eval(`location.hash`); got != held {
		t.Errorf("the URL was %s, and is %s after a reload", held, got)
	}
	b.Eval(`document.activeElement.blur()`)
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
	s := show(t, func(cfg *monitor.Config, _ *demo.Cluster) {
		cfg.Actions = true
		cfg.Rules = alertRules(t, "node_dead: nodes.dead warn > 0", "backend_down: backend.*.up crit < 1", "quorum_at_risk: raft.margin warn < 1")
		cfg.Operator = drains{}
	})
	b := Start(t, 1440, 900)
	b.Open(s.url + "?theme=dark")
	b.Wait(drawn)
	b.Eval(`kept = ["#latest button", "#log button", "#col-store .node", "#t-backends td button", "#t-hosts button"].map(q => document.querySelector(q))`)
	s.c.Break("h3", true)
	b.Wait(`document.querySelector("#word").textContent === "h3 is down, visits go on" && document.querySelectorAll("#alert-list .events li").length === 3`)
	for _, tc := range [][2]string{
		{`document.querySelector("#why").textContent.startsWith("writes stop if one more store fails; start pingd there")`, "true"},
		{`document.querySelectorAll("#alert-list>li").length`, "1"}, // one cause
		{`document.querySelector("#alert-list .grow").textContent`, "h3 is not responding (store, proxy, counter, sentinel, monitor)"},
		{`[...document.querySelectorAll("#alert-list li:first-child code")].map(e => e.textContent).join("; ")`, "systemctl start pingd; pingd replace h3 NEW"},
		{`document.querySelector("#bell").textContent`, "1 alert"},
		{`document.title.startsWith("h3 is down")`, "true"},
		{`kept.filter(e => !e.isConnected).map(e => e.outerHTML).join()`, ""}, // what goes takes the focus with it
		{`[...document.querySelectorAll(".node.bad .st")].some(e => e.textContent === "✕ DEAD")`, "true"},
		{`[...document.querySelectorAll("#t-backends tbody .act")].filter(e => e.textContent === "drain").length`, "3"}, // a row for each server
	} {
		if got := b.Eval(tc[0]); got != tc[1] {
			t.Errorf("%s = %q, want %q", tc[0], got, tc[1])
		}
	}
	b.Eval(`window.prompt = () => "deployed 1.4"; document.querySelector("#add-note").click()`)
	b.Wait(`document.querySelector("#latest").textContent.includes("deployed 1.4")`)
	b.Eval(`document.querySelector("#alert-list summary").click()`)
	b.Shot("trouble.png")
	readable(t, b)
	if got := b.Eval(`document.querySelector("#card code").textContent`); got != "systemctl start pingd" { // of the dead store
		t.Errorf("its card says to type %s", got)
	}
	b.Eval(`document.querySelector("#alert-list .act").click()`)
	b.Wait(`document.querySelectorAll("#alert-list .events li.off").length === 1 && document.querySelectorAll("#silences li").length === 1`)
	b.Eval(`document.querySelector("#silences .act").click()`)
	b.Wait(`document.querySelectorAll("#silences li").length === 0`)
	b.Eval(`[...document.querySelectorAll("#t-backends tbody .act")].find(e => e.textContent === "drain").click()`)
	b.Wait(`document.querySelector("#note").textContent === "not yet"`)
	// Both that are up. The table may be drawn anew in between, and then takes no click.
	b.Wait(`[...document.querySelectorAll("#t-backends [type=checkbox]")].slice(1).every(e => e.checked || e.click()) &&
		document.querySelector("#t-backends .tools").textContent.includes("2 selected")`)
	b.Eval(`window.confirm = q => { window.asked = q; return true; }; document.querySelector("#t-backends .tools .act").click()`) // drains both that are up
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
	bad := slices.DeleteFunc(b.Console(), func(line string) bool { // this monitor has no logs
		return strings.Contains(line, "/api/v1/troubles") || strings.Contains(line, "/api/v1/log")
	})
	if len(bad) != 3 { // the browser logs the refused requests
		t.Errorf("console: %s", strings.Join(bad, "\n"))
	}
}

// faults changes what a simulated cluster reports, and can freeze its monitor.
type faults struct {
	mu     sync.Mutex
	share  uint64 // percent of the answers that are errors
	last   map[string]uint64
	errors map[string]uint64
	change func(*cluster.State) // nil: nothing else
	frozen chan struct{}        // blocks every answer until it is closed; nil: none
}

func (f *faults) set(share uint64, change func(*cluster.State)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.share, f.change = share, change
}

func (f *faults) apply(s *cluster.State) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range s.Proxies {
		p := &s.Proxies[i]
		if before, known := f.last[p.Name]; known {
			f.errors[p.Name] += (p.Requests - before) * f.share / 100
		}
		f.last[p.Name] = p.Requests
		p.Errors += f.errors[p.Name]
	}
	if f.change != nil {
		f.change(s)
	}
}

func withoutLeader(s *cluster.State) { s.Leader = "" }

func withoutServer(s *cluster.State) {
	for i := range s.Proxies {
		s.Proxies[i].Backends[2].State, s.Proxies[i].Backends[2].Check = "DOWN", "L4CON connection refused"
	}
}

func withoutServers(s *cluster.State) {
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

func (f *faults) wait() {
	f.mu.Lock()
	frozen := f.frozen
	f.mu.Unlock()
	if frozen != nil {
		<-frozen
	}
}

// slowWriter waits before each write while its monitor is frozen.
type slowWriter struct {
	http.ResponseWriter
	f *faults
}

func (w slowWriter) Write(b []byte) (int, error) { w.f.wait(); return w.ResponseWriter.Write(b) }

func (w slowWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// An operator reads in the first line whether visitors are served, in each kind of outage.
func TestOutages(t *testing.T) {
	f := &faults{last: map[string]uint64{}, errors: map[string]uint64{}}
	s := show(t, func(cfg *monitor.Config, c *demo.Cluster) {
		cfg.Rules = alertRules(t, "10min_cpu_usage: cpu.busy warn > -1 quiet") // a build keeps the host busy all the time
		cfg.Cluster = func(ctx context.Context) (cluster.State, error) {
			state, err := c.State(ctx)
			f.apply(&state)
			return state, err
		}
	})
	var streams atomic.Int32 // that were asked for
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/v1/stream" {
			streams.Add(1)
		}
		f.wait()
		s.Handler().ServeHTTP(slowWriter{w, f}, r)
	}))
	t.Cleanup(srv.Close)
	b := Start(t, 1440, 900)
	const later = `(() => { const now = performance.now.bind(performance); performance.now = () => now() + 5000; })()` // five seconds pass
	b.Open(srv.URL + "/?theme=dark")
	b.Wait(drawn)
	for _, tc := range []struct {
		name           string
		begin, end     func()
		headline, sign string
	}{
		{"the leader is killed", func() { s.c.Break("h1", true); s.c.Lead("h2") }, func() { s.c.Break("h1", false) }, "h1 is down, visits go on", "!"},
		{"every second visitor gets an error", func() { f.set(50, nil) }, func() { f.set(0, nil) }, "Some requests are failing", "!"},
		{"a server is killed", func() { f.set(0, withoutServer) }, func() { f.set(0, nil) }, "h3 is down, visits go on", "!"},
		{"the stores have no leader", func() { f.set(0, withoutLeader) }, func() { f.set(0, nil) }, "Writes are unavailable", "✕"},
		{"no server is up", func() { f.set(0, withoutServers) }, func() { f.set(0, nil) }, "Requests are failing", "✕"},
		{"both proxies die", func() { s.c.Break("h1", true); s.c.Break("h2", true); s.c.Lead("h3") }, func() { s.c.Break("h1", false); s.c.Break("h2", false) }, "The service is unreachable", "✕"},
		{"all visitors get errors", func() { f.set(100, nil) }, func() { f.set(0, nil) }, "Requests are failing", "✕"},
		{"the monitor hangs", func() { f.freeze(true); b.Eval(later) }, func() { f.freeze(false) }, "No data since", "…"},
	} {
		tc.begin()
		b.Wait(`document.querySelector("#word").textContent.startsWith("` + tc.headline + `") && document.querySelector("#sign").textContent === "` + tc.sign + `"`)
		if tc.sign != "…" { // the same words for curl
			w := httptest.NewRecorder()
			s.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1/?format=text", nil))
			if first, _, _ := strings.Cut(w.Body.String(), "\n"); !strings.Contains(first, tc.headline) {
				t.Errorf("%s: as text %q", tc.name, first)
			}
		}
		if tc.sign == "…" {
			if got := b.Eval(`document.querySelector("#why").textContent + [...document.querySelectorAll("#why a")].length`); got != "h1 is not responding. Other monitors: h2 · h32" {
				t.Errorf("%s: %q", tc.name, got)
			}
			b.Shot("lost.png")
			asked := streams.Load()
			b.Eval(later)
			testkit.Eventually(t, "a new stream", func() bool { return streams.Load() != asked })
			b.Eval(later)
			b.Eval(later) // a greeting may take ten seconds over a slow line
			b.Wait(`new Promise(ok => setTimeout(() => ok(true), 1100))`)
			if got := streams.Load() - asked; got != 1 {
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

// drains refuses every action with a reason.
type drains struct{}

func (drains) Can() (drain, weight bool)                    { return true, true }
func (drains) Drain(context.Context, string, bool) error    { return errors.New("not yet") }
func (drains) SetWeight(context.Context, string, int) error { return errors.New("not yet") }

// The page is useful without a cluster, for a monitor that watches only its host.
func TestOneHost(t *testing.T) {
	s := show(t, func(cfg *monitor.Config, _ *demo.Cluster) { cfg.Cluster, cfg.Past = nil, nil })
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
