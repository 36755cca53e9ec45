package proxy

import (
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/proxy/exchange"
)

// runWithTwoBackends starts a proxy with two backends. shares sends n requests and returns how many
// each backend received.
func runWithTwoBackends(t *testing.T, cfg Config) (p *Proxy, shares func(n int) map[string]int) {
	t.Helper()
	var list []Backend
	for _, name := range []string{"a", "b"} {
		// Watch with a cancelled context delivers the backend once and returns.
		_ = namedBackend(t, name).Watch(cancelledContext(), func(l []Backend) { list = append(list, l...) })
	}
	cfg.Source = Static(list)
	p = runProxy(t, cfg)
	waitForBackends(t, p, 2)
	c := plainClient(t)
	return p, func(n int) map[string]int {
		got := map[string]int{}
		for range n {
			_, body := getWithHeaders(t, c, p, testHost, "/")
			got[body[:1]]++ // the response begins with the backend's name
		}
		return got
	}
}

// An operator's actions (drain, ready and weight) change how requests are shared, and invalid
// actions are rejected.
func TestAct(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		p, shares := runWithTwoBackends(t, Config{Loops: loops})
		act := func(a Action) {
			t.Helper()
			if err := p.Act(t.Context(), a); err != nil {
				t.Fatal(err)
			}
		}
		act(Action{Server: "a", Do: "drain"})
		if got := shares(6); got["b"] != 6 {
			t.Errorf("drained: %v", got)
		}
		if s := p.Status().(Status); s.Backends[0].State != "DRAIN" || s.Backends[0].Weight != 0 {
			t.Errorf("%+v", s.Backends[0])
		}
		act(Action{Server: "a", Do: "ready"})
		act(Action{Service: "default", Server: "b", Do: "weight", Weight: 3})
		if got := shares(16); got["b"] < 10 || got["a"] < 2 { // each event loop has its own order
			t.Errorf("weight 3: %v", got)
		}
		act(Action{Server: "a", Do: "drain"})
		act(Action{Server: "b", Do: "weight", Weight: 0})
		if resp, body := getWithHeaders(t, plainClient(t), p, testHost, "/"); resp.StatusCode != 503 {
			t.Errorf("all drained: %s %q", resp.Status, body)
		}
		act(Action{Server: "b", Do: "weight", Weight: -1})
		act(Action{Server: "a", Do: "ready"})
		if s := p.Status().(Status); s.Backends[0].Weight != 1 || s.Backends[1].Weight != 1 {
			t.Errorf("%+v", s.Backends)
		}
		for name, a := range map[string]Action{"unknown backend": {Server: "x", Do: "drain"}, "unknown action": {Server: "a", Do: "kill"}, "weight too high": {Server: "a", Do: "weight", Weight: 257}} {
			if err := p.Act(t.Context(), a); err == nil {
				t.Errorf("%s: no error", name)
			}
		}
	})
}

// If two services have a backend with the same name, an action must name the service.
func TestSameNameInTwoServices(t *testing.T) {
	simulate(t, func(t *testing.T) {
		src := Static([]Backend{{Name: "a", Addr: testkit.Addr(t), Weight: 1}})
		p := runProxy(t, Config{Source: src, Routes: []Route{{Pattern: mustParsePattern(t, "/x"), Service: Service{Name: "x", Source: src}}}})
		synctest.Wait() // both services know their backends
		if err := p.Act(t.Context(), Action{Server: "a", Do: "drain"}); !errors.Is(err, ErrAmbiguousServer) {
			t.Errorf("without a service: %v", err)
		}
		if err := p.Act(t.Context(), Action{Service: "x", Server: "a", Do: "drain"}); err != nil {
			t.Error(err)
		}
	})
}

// Explain finds a request by the X-Request-Id of its response.
func TestExplain(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		p, _ := runWithTwoBackends(t, Config{Loops: loops, Name: "p1"})
		c := plainClient(t)
		resp, body := getWithHeaders(t, c, p, testHost, "/why?x")
		id := resp.Header.Get("X-Request-Id")
		testkit.Eventually(t, "the record of the request", func() bool { return len(p.Explain(id)) > 0 })
		found := p.Explain(id)
		q := found[0]
		if len(found) != 1 || q.Proxy != "p1" || q.Target != "/why?x" || q.Server != body[:1] || q.Status != 200 || q.Service != "default" || q.Why == "" {
			t.Errorf("%+v", found)
		}
		if got := p.Explain("0000000000000000"); len(got) != 0 {
			t.Error(got)
		}
		for _, q := range p.Explain("") {
			if testkit.Simulated(t) || q.Trouble() != "slow" { // in real time any request may be slow
				t.Errorf("unexpected troubled request: %+v", q)
			}
		}
	})
}

// Without an ID, Explain returns the newest requests that went wrong.
func TestTroubledRequests(t *testing.T) {
	h := newRequestHistory()
	for i := range 600 {
		status := 200
		if i%2 == 0 {
			status = 502
		}
		h.Add(&exchange.Record{ID: []byte(strconv.Itoa(i)), Status: status, End: exchange.EndOK})
	}
	got := h.Troubled(3)
	if len(got) != 3 || got[0].ID != "598" || got[2].ID != "594" || len(h.Troubled(1000)) != 300 {
		t.Errorf("%+v", got)
	}
	for want, q := range map[string]Request{
		"a answered 500": {Server: "a", Status: 500, End: "ok"}, "slow": {Status: 200, End: "ok"}, "client left": {End: "client left"},
		"b: no response in time": {Attempts: []Attempt{{Server: "a"}, {Server: "b", What: "no response in time"}}, Status: 200, End: "ok"},
	} {
		if got := q.Trouble(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// The operators' HTTP API lists backends, executes actions and explains requests, and rejects
// invalid requests with the right status.
func TestAPI(t *testing.T) {
	simulate(t, func(t *testing.T) {
		p, shares := runWithTwoBackends(t, Config{})
		srv := simhttp.NewServer(t, http.StripPrefix("/proxy", p.API()))
		do := func(method, path, body string) (int, string) {
			t.Helper()
			req, _ := http.NewRequestWithContext(t.Context(), method, srv.URL+path, strings.NewReader(body))
			resp, text := fetchReq(t, plainClient(t), req)
			return resp.StatusCode, text
		}
		code, text := do("GET", "/proxy/servers", "")
		var rows []BackendStatus
		if err := json.Unmarshal([]byte(text), &rows); err != nil || code != 200 || len(rows) != 2 || rows[0].Name != "a" {
			t.Errorf("%d %s %v", code, text, err)
		}
		if code, text := do("POST", "/proxy/servers", `{"server":"a","do":"drain"}`); code != 204 {
			t.Errorf("%d %s", code, text)
		}
		if got := shares(4); got["b"] != 4 {
			t.Error(got)
		}
		for body, want := range map[string]int{`{"server":"x","do":"drain"}`: 404, `{"server":"a","do":"x"}`: 400, `{`: 400, `"` + strings.Repeat("x", maxAPIBody) + `"`: 400} {
			if code, text := do("POST", "/proxy/servers", body); code != want {
				t.Errorf("%.40s: %d %s", body, code, text)
			}
		}
		resp, _ := getWithHeaders(t, plainClient(t), p, testHost, "/")
		synctest.Wait() // the request is recorded
		code, text = do("GET", "/proxy/explain?id="+resp.Header.Get("X-Request-Id"), "")
		var found []Request
		if err := json.Unmarshal([]byte(text), &found); err != nil || code != 200 || len(found) != 1 {
			t.Errorf("%d %s %v", code, text, err)
		}
		if code, _ := do("DELETE", "/proxy/servers", ""); code != 405 {
			t.Errorf("DELETE: status %d, want 405", code)
		}
	})
}
