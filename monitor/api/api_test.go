package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/monitor/alert"
	"pingd/monitor/cluster"
	"pingd/monitor/demo"
	"pingd/monitor/history"
	"pingd/monitor/series"
	"pingd/monitor/state"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// newTestState returns a monitor's state with five minutes of data from the simulated cluster of
// package demo, which has the stores h1 to h3. It also returns that cluster.
func newTestState(t testing.TB) (*state.State, *demo.Cluster) {
	t.Helper()
	now := time.Now().Truncate(time.Second)
	hist, err := history.Open(history.Config{}, now)
	if err != nil {
		t.Fatal(err)
	}
	st := state.New("h1", "test", hist, func() any { return map[string]int{"series": hist.Len()} })
	st.HasCluster = true
	demoCluster := demo.New(now.Add(-300 * time.Second))
	newest, events := demoCluster.RecordPast(hist.Ring, now.Add(time.Second))
	st.UpdateCluster(newest, now)
	st.Events.Add(events)
	st.SetSlow(state.Slow{Warnings: []string{"no \x1b[2Jescape"}, Count: 7})
	return st, demoCluster
}

func newTestServer(t testing.TB, cfg Config) *Server {
	t.Helper()
	s := New(cfg)
	t.Cleanup(s.Close)
	return s
}

// request serves one request. The headers alternate between names and values.
func request(s *Server, method, url, body string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, url, strings.NewReader(body))
	r.Host = "127.0.0.1:19999"
	for i := 0; i+1 < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
		if headers[i] == "Host" {
			r.Host = headers[i+1]
		}
	}
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, r)
	return w
}

// Every read-only route responds with the expected status and a body that contains want, and sets
// the security headers.
func TestResponses(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		st, _ := newTestState(t)
		s := newTestServer(t, Config{State: st, Rules: []string{"a: cpu.busy warn > 1"}, Sockets: func(context.Context) (map[string]int, error) {
			return map[string]int{"listen": 3}, nil
		}})
		for _, tc := range []struct {
			url, want string
			code      int
		}{
			{"/api/v1/now?name=raft.*", `"raft.has_leader":1`, 200},
			{"/api/v1/now?name=mem.total,none", `"values":{"mem.total":16000000000}`, 200},
			{"/api/v1/names?name=cpu.user,mem.used", `["cpu.user","mem.used"]`, 200},
			{"/api/v1/names?name=disk.*.util", `[]`, 200},
			{"/api/v1/series?name=raft.has_leader&from=-2", `"avg":{"raft.has_leader":[1,1,1]}`, 200},
			{"/api/v1/series?name=cpu.busy&from=-60&step=10&minmax=1", `"min":{"cpu.busy":[`, 200},
			{"/api/v1/series?name=raft.has_leader&format=csv", "time,raft.has_leader\n", 200},
			{"/api/v1/series?name=none", `"points":0,"avg":{}`, 200},
			{"/api/v1/series?from=x", "hint: from=-300", 400},
			{"/api/v1/series?step=0", `step="0"`, 400},
			{"/api/v1/series?to=99999999999999999999", "not a number", 400},
			{"/api/v1/series?name=cpu.busy&from=99999999999", `"points":1`, 200},
			{"/api/v1/cluster", `"leader":"h1"`, 200},
			{"/api/v1/verdict", `{"word":"OK","headline":"Healthy","why":"leader h1, term 8, 3 stores, 3 backends"}`, 200},
			{"/api/v1/events?limit=1", `"text":"store h2 is back"`, 200},
			{"/api/v1/events?format=csv", "id,time,severity,kind,subject,text\n1,", 200},
			{"/api/v1/events?since=999999", `[]`, 200},
			{"/api/v1/events?since=x", `since="x" is not a number`, 400},
			{"/api/v1/alerts", `"rules":["a: cpu.busy warn \u003e 1"]`, 200},
			{"/api/v1/host", `"name":"h1"`, 200},
			{"/api/v1/details", `"process_count":7`, 200},
			{"/api/v1/sockets", `{"listen":3}`, 200},
			{"/api/v1/status", `"series":`, 200},
			{"/api/v1/nothing", "404", 404},
			{"/", "<title>pingd</title>", 200},
			{"/nothing", "404", 404},
			{"/?format=text", "STORE", 200},
		} {
			w := request(s, http.MethodGet, tc.url, "")
			if w.Code != tc.code || !strings.Contains(w.Body.String(), tc.want) {
				t.Errorf("%s: %d %.300s, want %d with %q", tc.url, w.Code, w.Body, tc.code, tc.want)
			}
			if w.Header().Get("Content-Security-Policy") != contentPolicy || w.Header().Get("Access-Control-Allow-Origin") != "" || w.Header().Get("X-Content-Type-Options") != "nosniff" {
				t.Errorf("%s: headers %v", tc.url, w.Header())
			}
		}
		if w := request(newTestServer(t, Config{State: st}), http.MethodGet, "/api/v1/sockets", ""); w.Code != 404 {
			t.Errorf("sockets without Config.Sockets: %d", w.Code)
		}
	})
}

func TestTooManySeries(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		st, _ := newTestState(t)
		var r series.Recorder
		_, newest := st.History.Bounds()
		r.Begin(st.History.Ring, newest)
		for i := range maxNames + 1 {
			r.Put(1, "disk", fmt.Sprint(i), "util")
		}
		r.End()
		s := newTestServer(t, Config{State: st})
		if w := request(s, http.MethodGet, "/api/v1/series", ""); w.Code != 400 || !strings.Contains(w.Body.String(), "hint: name=cpu.*") {
			t.Errorf("all series: %d %.200s", w.Code, w.Body)
		}
	})
}

// Series.Unpack turns the JSON of /api/v1/series back into points.
func TestUnpack(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		st, _ := newTestState(t)
		s := newTestServer(t, Config{State: st})
		var got Series
		body := request(s, http.MethodGet, "/api/v1/series?name=cpu.busy&from=-100&step=10&minmax=1", "").Body
		if err := json.Unmarshal(body.Bytes(), &got); err != nil {
			t.Fatal(err)
		}
		start, all := got.Unpack()
		points := all["cpu.busy"]
		if start != got.From || len(points) != got.Points || points[3].Min >= points[3].Avg || points[3].Max <= points[3].Avg {
			t.Errorf("%d points from %d: %v", len(points), start, points)
		}
		var withGap Series
		if err := json.Unmarshal([]byte(`{"avg":{"a":[1,null]}}`), &withGap); err != nil {
			t.Fatal(err)
		}
		if _, all := withGap.Unpack(); all["a"][0].Min != 1 || !all["a"][1].Empty() {
			t.Errorf("points %v", all["a"])
		}
	})
}

func TestEventsCSVEscapesFormulas(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		st, _ := newTestState(t)
		st.Events.Add([]cluster.Event{{Kind: "node", Subject: `=HYPERLINK("http://evil")`, Text: "+1"}})
		w := request(newTestServer(t, Config{State: st}), http.MethodGet, "/api/v1/events?format=csv&limit=1", "")
		if body := w.Body.String(); !strings.Contains(body, `"'=HYPERLINK(""http://evil"")",'+1`) {
			t.Errorf("csv %s", body)
		}
	})
}

// Requests are refused for an unknown Host, for a method that changes something, and without the
// secret.
func TestGuard(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		st, _ := newTestState(t)
		st.Name = "h1.example.org"
		authorized := true
		s := newTestServer(t, Config{State: st, Hosts: []string{"mon.example.org"}, Authorize: func(*http.Request) bool { return authorized }})
		for host, want := range map[string]int{
			"127.0.0.1:19999": 200, "[::1]:1": 200, "localhost": 200, "h2": 200, "h1.example.org:80": 200, "MON.example.org.": 200,
			"evil.example.com": 421, "127.0.0.1.evil.com": 421, "x.localhost": 200,
		} {
			if w := request(s, http.MethodGet, "/api/v1/now", "", "Host", host); w.Code != want {
				t.Errorf("Host %q: %d, want %d", host, w.Code, want)
			}
		}
		for _, method := range []string{"POST", "PUT", "DELETE", "OPTIONS", "PATCH"} {
			w := request(s, method, "/api/v1/silences", "{}", "Content-Type", "application/json")
			if w.Code != 405 || !strings.Contains(w.Body.String(), "--monitor-actions") {
				t.Errorf("%s: %d %s, want 405", method, w.Code, w.Body)
			}
		}
		authorized = false
		if w := request(s, http.MethodGet, "/api/v1/now", ""); w.Code != 401 {
			t.Errorf("without the secret: %d, want 401", w.Code)
		}
	})
}

// The plain-text page for curl shows the state, and replaces control characters in names.
func TestText(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		st, c := newTestState(t)
		now := time.Now()
		c.Change(func(s *cluster.State) {
			s.Counters = append(s.Counters, cluster.Counter{Name: "evil\x1b[2J\nname\u202e", Alive: true})
		})
		c.SetDead("h3", true)
		st.UpdateCluster(c.AdvanceTo(now), now)
		st.SetAlerts([]alert.Alert{{Rule: "full", Subject: "/", Severity: alert.Crit, Since: now.Unix() - 90, Value: 99, Unit: "%", About: "space used on"}})
		s := newTestServer(t, Config{State: st})
		w := request(s, http.MethodGet, "/", "", "User-Agent", "curl/8.5.0", "Accept", "*/*")
		body := w.Body.String()
		for _, want := range []string{
			"cluster DEGRADED: h3 is down, visits go on", "★ leader", "DEAD", "evil.[2J.name.", "EVENTS", "CRITICAL  1 m", "space used on /: 99 %", "h2 ", "no .[2Jescape",
		} {
			if !strings.Contains(body, want) {
				t.Errorf("text lacks %q:\n%s", want, body)
			}
		}
		if strings.ContainsAny(body, "\x1b\u202e") || w.Header().Get("Content-Type") != "text/plain; charset=utf-8" {
			t.Errorf("control characters in the text, or type %q", w.Header().Get("Content-Type"))
		}
		if w := request(s, http.MethodGet, "/", "", "User-Agent", "Mozilla/5.0", "Accept", "text/html"); !strings.Contains(w.Body.String(), "<title>") {
			t.Error("a browser got text")
		}
		for d, want := range map[time.Duration]string{-1: "0 s", 59 * time.Second: "59 s", 61 * time.Minute: "1 h 1 m", 50 * time.Hour: "2 d"} {
			if got := FormatDuration(d); got != want {
				t.Errorf("FormatDuration(%v) = %q, want %q", d, got, want)
			}
		}
	})
}

func TestTextWithoutCluster(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		st, _ := newTestState(t)
		st.HasCluster = false
		w := request(newTestServer(t, Config{State: st}), http.MethodGet, "/?format=text", "")
		if body := w.Body.String(); !strings.HasPrefix(body, "pingd test  host OK: Healthy\n  h1\n") || strings.Contains(body, "STORE") {
			t.Errorf("text %s", body)
		}
	})
}

// fakeOperator records its calls. Draining the backend "none" fails, and is recorded as "fail".
type fakeOperator struct{ calls []string }

func (o *fakeOperator) record(format string, args ...any) error {
	o.calls = append(o.calls, fmt.Sprintf(format, args...))
	if strings.Contains(format, "fail") {
		return errors.New("no such backend")
	}
	return nil
}

func (o *fakeOperator) Silence(_ context.Context, s alert.Silence) error {
	return o.record("silence %s", s.ID())
}

func (o *fakeOperator) Note(_ context.Context, text string) error { return o.record("note %s", text) }

func (o *fakeOperator) Unsilence(_ context.Context, id string) error {
	return o.record("unsilence %s", id)
}

func (o *fakeOperator) Drain(_ context.Context, b string, d bool) error {
	if b == "none" {
		return o.record("fail")
	}
	return o.record("drain %s %v", b, d)
}

func (o *fakeOperator) SetWeight(_ context.Context, b string, w int) error {
	return o.record("weight %s %d", b, w)
}

// An action reaches the Operator only if it is allowed and valid, and cannot have come from another
// site.
func TestActions(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		st, _ := newTestState(t)
		st.Actions = state.Actions{Silence: true, Note: true, Drain: true}
		op := &fakeOperator{}
		s := newTestServer(t, Config{State: st, Operator: op})
		jsonType := []string{"Content-Type", "application/json; charset=utf-8"}
		until := time.Now().Add(time.Hour).Format(time.RFC3339)
		for _, tc := range []struct {
			method, url, body string
			headers           []string
			code              int
			call              string // the call that the Operator must get; a silence's ID is node/rule/subject
		}{
			{"POST", "/api/v1/silences", `{"rule":"full","subject":"/","until":"` + until + `"}`, jsonType, 204, "silence /full//"},
			{"DELETE", "/api/v1/silences?id=/full//", "", jsonType, 204, "unsilence /full//"},
			{"POST", "/api/v1/notes", `{"text":" deployed\n 1.4 "}`, jsonType, 204, "note deployed 1.4"},
			{"POST", "/api/v1/notes", `{"text":" "}`, jsonType, 400, ""},
			{"POST", "/api/v1/backends/drain", `{"backend":"c1","drain":true}`, jsonType, 204, "drain c1 true"},
			{"POST", "/api/v1/backends/drain", `{"backend":"none"}`, jsonType, 409, "fail"},
			// st.Actions does not allow weights
			{"POST", "/api/v1/backends/weight", `{"backend":"c1","weight":3}`, jsonType, 404, ""},
			{"POST", "/api/v1/silences", `{"rule":"full","until":"2001-01-01T00:00:00Z"}`, jsonType, 400, ""},
			{"POST", "/api/v1/silences", `{"rule":"full","unknown":1}`, jsonType, 400, ""},
			{"POST", "/api/v1/silences", `{} {}`, jsonType, 400, ""},
			{"POST", "/api/v1/silences", strings.Repeat(" ", maxActionBytes+1), jsonType, 400, ""},
			{"POST", "/", "{}", jsonType, 405, ""},
			// Requests that a page of another site can make a browser send.
			{"POST", "/api/v1/backends/drain", `{"backend":"c1"}`, []string{"Content-Type", "text/plain"}, 405, ""},
			{"POST", "/api/v1/backends/drain", `{"backend":"c1"}`, nil, 405, ""},
			{"POST", "/api/v1/backends/drain", `{"backend":"c1"}`, append([]string{"Origin", "http://evil.example.org"}, jsonType...), 405, ""},
			{"POST", "/api/v1/backends/drain", `{"backend":"c1"}`, append([]string{"Origin", "null"}, jsonType...), 405, ""},
			{"POST", "/api/v1/backends/drain", `{"backend":"c1"}`, append([]string{"Sec-Fetch-Site", "cross-site"}, jsonType...), 405, ""},
			{"POST", "/api/v1/backends/drain", `{"backend":"c2"}`, append([]string{"Sec-Fetch-Site", "same-origin", "Origin", "http://127.0.0.1:19999"}, jsonType...), 204, "drain c2 false"},
		} {
			op.calls = nil
			w := request(s, tc.method, tc.url, tc.body, tc.headers...)
			if call := strings.Join(op.calls, ","); w.Code != tc.code || call != tc.call {
				t.Errorf("%s %s %.60s %v: %d, call %q; want %d, %q\n%s", tc.method, tc.url, tc.body, tc.headers, w.Code, call, tc.code, tc.call, w.Body)
			}
		}
	})
}

// Requests with ?node= go to that node's monitor, with the cluster's secret instead of the viewer's
// credentials. Here h1 is the local monitor, h2 works, h3 has no monitor, h4 hangs up, and h5 has
// an invalid address.
func TestForwardToNode(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		remoteState, _ := newTestState(t)
		remoteState.Name = "h2"
		remote := newTestServer(t, Config{State: remoteState, Authorize: func(r *http.Request) bool {
			if r.Header.Get("Cookie") != "" {
				t.Error("the viewer's cookie was forwarded")
			}
			return r.Header.Get("Authorization") == "Bearer cluster's"
		}})
		srv := simhttp.NewServer(t, remote.Handler())
		silent := simhttp.NewServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
		st, _ := newTestState(t)
		s := newTestServer(t, Config{State: st, Operator: &fakeOperator{}, Dial: testkit.Dialer(t).DialContext, Peer: func(node string) (Peer, bool) {
			return map[string]Peer{
				"h2": {Base: srv.URL, Header: http.Header{"Authorization": {"Bearer cluster's"}}},
				"h4": {Base: silent.URL},
				"h5": {Base: "://"},
			}[node], node == "h2" || node == "h4" || node == "h5"
		}})
		for _, tc := range []struct {
			method, url, want string
			code              int
		}{
			{"GET", "/api/v1/host?node=h2", `"name":"h2"`, 200},
			{"GET", "/api/v1/host?node=h1", `"name":"h1"`, 200},
			{"GET", "/api/v1/names?node=h2&name=mem.total", `["mem.total"]`, 200},
			{"GET", "/api/v1/host?node=h3", "no monitor on that node", 404},
			{"GET", "/api/v1/host?node=h4", "is not responding", 502},
			{"GET", "/api/v1/host?node=h5", "is not responding", 502},
			{"POST", "/api/v1/silences?node=h2", "read only", 405},
		} {
			w := request(s, tc.method, tc.url, "{}", "Authorization", "Basic viewer", "Cookie", "pingd=viewer", "Content-Type", "application/json")
			if w.Code != tc.code || !strings.Contains(w.Body.String(), tc.want) {
				t.Errorf("%s %s: %d %.200s, want %d with %q", tc.method, tc.url, w.Code, w.Body, tc.code, tc.want)
			}
			if w.Header().Get("Content-Security-Policy") != contentPolicy {
				t.Errorf("%s: headers %v", tc.url, w.Header())
			}
		}
		if w := request(newTestServer(t, Config{State: st}), "GET", "/api/v1/host?node=h2", ""); w.Code != 404 {
			t.Errorf("a monitor without a cluster: %d", w.Code)
		}

		// Streams are forwarded without buffering.
		local := simhttp.NewServer(t, s.Handler())
		ctx, cancel := context.WithCancel(t.Context())
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, local.URL+"/api/v1/stream?node=h2", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := simhttp.Client(t).Do(req)
		if err != nil {
			t.Fatal(err)
		}
		in := newEventReader(resp.Body)
		if name, _, data := in.next(t); name != "hello" || !strings.Contains(data, `"name":"h2"`) {
			t.Errorf("greeting %q %.100s", name, data)
		}
		const withDetails = false
		remote.Publish(time.Now(), withDetails)
		if name, _, _ := in.next(t); name != "names" { // the first tick begins with the names of the series
			t.Errorf("a forwarded tick is %q", name)
		}
		cancel()
		_, _ = io.Copy(io.Discard, resp.Body) // fails, as the stream was cancelled
		_ = resp.Body.Close()
	})
}

func TestFormulasInCSV(t *testing.T) {
	for in, want := range map[string]string{
		"":             "",
		"app1":         "app1",
		"a;b-c":        "a;b-c",
		"=1+1":         "'=1+1",
		"x;=1+1":       "x;'=1+1", // spreadsheets in many countries split cells at semicolons
		"x\t@SUM(A1)":  "x\t'@SUM(A1)",
		`x;"=1+1&"`:    `x;'"=1+1&"`,
		"\t=1":         "'\t'=1",
		"Müller;+4930": "Müller;'+4930",
	} {
		if got := escapeFormulas(in)[0]; got != want {
			t.Errorf("%q becomes %q, want %q", in, got, want)
		}
	}
}
