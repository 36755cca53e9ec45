package admin

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type fakeRole struct {
	ready  error
	status any
}

func (r *fakeRole) Status() any              { return r.status }
func (r *fakeRole) Ready() error             { return r.ready }
func (r *fakeRole) Addrs() map[string]string { return map[string]string{"proxy": "127.0.0.1:8080"} }

// newServer returns a server that is not running. mutate, if not nil, changes its configuration. It
// must be called in testkit.Simulate, which provides fake time and a simulated network.
func newServer(t *testing.T, mutate func(*Config)) *Server {
	t.Helper()
	ln := testkit.Listen(t)
	cfg := Config{Listener: ln, Name: "Node1", Version: "1.2", Hosts: []string{"0.0.0.0", "db.example.org"}, Registry: prometheus.NewRegistry()}
	if mutate != nil {
		mutate(&cfg)
	}
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// request sends a request to the handler.
func request(s *Server, method, target string, change ...func(*http.Request)) *httptest.ResponseRecorder {
	req := httptest.NewRequest(method, target, nil)
	req.Host = "127.0.0.1"
	for _, c := range change {
		c(req)
	}
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, req)
	return w
}

func TestPaths(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, nil)
		s.AddRole("proxy", &fakeRole{status: map[string]int{"requests": 7}})
		for path, want := range map[string]string{
			"/healthz": "ok\n",
			"/readyz":  "ok\n",
			"/":        "pingd 1.2, node Node1",
			"/status":  `"requests": 7`,
			"/metrics": "promhttp_metric_handler_requests_total",
		} {
			w := request(s, http.MethodGet, path)
			if path == "/metrics" {
				w = request(s, http.MethodGet, path) // the second response counts the first request
			}
			if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), want) {
				t.Errorf("%s: got %d %q, want %q", path, w.Code, w.Body, want)
			}
			if w.Header().Get("X-Content-Type-Options") != "nosniff" {
				t.Errorf("%s: headers %v", path, w.Header())
			}
		}
		if w := request(s, http.MethodGet, "/nothing"); w.Code != http.StatusNotFound {
			t.Errorf("got %d", w.Code)
		}
	})
}

func TestStatus(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, nil)
		s.AddRole("proxy", &fakeRole{status: "fine"})
		var st struct {
			statusHeader
			statusBody
		}
		if err := json.Unmarshal(request(s, http.MethodGet, "/status").Body.Bytes(), &st); err != nil {
			t.Fatal(err)
		}
		if st.Name != "Node1" || st.Version != "1.2" || st.Started.IsZero() || st.Roles["proxy"] != "fine" ||
			st.Addrs["proxy"] != "127.0.0.1:8080" || st.Addrs["admin"] != s.Addr() {
			t.Errorf("got %+v", st)
		}
	})
}

// countingRole counts the calls for its status. The full status takes a millisecond.
type countingRole struct {
	fakeRole
	full, brief int
}

func (r *countingRole) Status() any { r.full++; time.Sleep(time.Millisecond); return r.full }
func (r *countingRole) Brief() any  { r.brief++; return r.brief }

// A hundred monitors cost no more than one, yet each response has the current time.
func TestStatusIsCached(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s, r := newServer(t, nil), &countingRole{}
		s.AddRole("proxy", r)
		start := time.Unix(1_800_000_000, 0)
		for i := range 100 {
			now := start.Add(time.Duration(i) * 10 * time.Millisecond)
			text, err := s.statusText(now, true /* brief */)
			if err != nil {
				t.Fatal(err)
			}
			var st struct {
				statusHeader
				statusBody
			}
			if err := json.Unmarshal(text, &st); err != nil || !st.Now.Equal(now) || st.Age != float64(i)/100 || st.Roles["proxy"] != 1.0 {
				t.Fatalf("%v: %s", err, text)
			}
		}
		if _, err := s.statusText(start.Add(time.Second), true /* brief */); err != nil || r.brief != 2 {
			t.Errorf("brief status collected %d times, %v", r.brief, err)
		}
		// The full status is refreshed after 50 times the time that it took to collect.
		for _, after := range []time.Duration{0, 49 * time.Millisecond, 50 * time.Millisecond} {
			if _, err := s.statusText(start.Add(after), false /* brief */); err != nil {
				t.Fatal(err)
			}
		}
		if r.full != 2 {
			t.Errorf("full status collected %d times", r.full)
		}
		if w := request(s, http.MethodGet, "/status?brief=1"); strings.Contains(w.Body.String(), "  ") || r.brief != 3 {
			t.Errorf("brief: %s", w.Body)
		}
	})
}

func TestStatusThatCannotBeEncoded(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, nil)
		s.AddRole("proxy", &fakeRole{status: func() {}})
		if w := request(s, http.MethodGet, "/status"); w.Code != http.StatusInternalServerError {
			t.Errorf("got %d", w.Code)
		}
	})
}

func TestReady(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, nil)
		r := &fakeRole{ready: errors.New("no leader yet")}
		s.AddRole("store", r)
		if w := request(s, http.MethodGet, "/readyz"); w.Code != http.StatusServiceUnavailable || w.Body.String() != "store: no leader yet\n" {
			t.Errorf("got %d %q", w.Code, w.Body)
		}
		r.ready = nil
		if w := request(s, http.MethodGet, "/readyz"); w.Code != http.StatusOK {
			t.Errorf("got %d", w.Code)
		}
		s.MarkStopping()
		if w := request(s, http.MethodGet, "/readyz"); w.Code != http.StatusServiceUnavailable || w.Body.String() != "stopping\n" {
			t.Errorf("got %d %q", w.Code, w.Body)
		}
		if w := request(s, http.MethodGet, "/healthz"); w.Code != http.StatusOK {
			t.Errorf("a process that stops is alive; got %d", w.Code)
		}
	})
}

func TestPageNeedsTheSecret(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, func(c *Config) { c.Secrets = []string{"hush"} })
		s.MountPage(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, "page "+r.URL.Path) }))
		if w := request(s, http.MethodGet, "/api/v1/x"); w.Code != http.StatusUnauthorized {
			t.Errorf("without the secret: %d", w.Code)
		}
		bearer := func(r *http.Request) { r.Header.Set("Authorization", "Bearer hush") }
		if w := request(s, http.MethodGet, "/api/v1/x", bearer); w.Body.String() != "page /api/v1/x" {
			t.Errorf("got %q", w.Body)
		}
		if w := request(s, http.MethodGet, "/status", bearer); !strings.Contains(w.Body.String(), `"Node1"`) {
			t.Errorf("the page must not replace /status; got %q", w.Body)
		}
	})
}

// To prevent DNS rebinding, the Host header must be an IP address, localhost or a configured name.
// Other names get 421 Misdirected Request.
func TestHosts(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, nil)
		for host, want := range map[string]int{
			"127.0.0.1":            200,
			"10.1.2.3:19999":       200,
			"[::1]:19999":          200,
			"localhost":            200,
			"LOCALHOST:1":          200,
			"a.localhost":          200,
			"node1":                200,
			"NODE1:80":             200,
			"db.example.org":       200,
			"db.example.org.:80":   200,
			"evil.example.org":     421,
			"127.0.0.1.nip.io":     421,
			"localhost.evil.org":   421,
			"":                     421,
			"node1@evil.org":       421,
			"xdb.example.org":      421,
			"db.example.org.evil":  421,
			"\x00":                 421,
			"127.0.0.1:1.evil.org": 421,
		} {
			if w := request(s, http.MethodGet, "/status", func(r *http.Request) { r.Host = host }); w.Code != want {
				t.Errorf("Host %q: got %d, want %d", host, w.Code, want)
			}
		}
	})
}

func TestOnlyGETAndHEADAreAllowed(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, nil)
		for _, method := range []string{"POST", "PUT", "DELETE", "PATCH", "OPTIONS", "TRACE", "CONNECT", "X"} {
			for _, path := range []string{"/", "/status", "/metrics", "/healthz"} {
				if w := request(s, method, path); w.Code != http.StatusMethodNotAllowed || w.Header().Get("Allow") != "GET, HEAD" {
					t.Errorf("%s %s: got %d", method, path, w.Code)
				}
			}
		}
		if w := request(s, http.MethodHead, "/status"); w.Code != http.StatusOK {
			t.Errorf("HEAD: got %d", w.Code)
		}
	})
}

// The private paths need the secret, as a Bearer token or a Basic password, or a valid session
// cookie ("expiry.ID.signature"). The health checks need neither.
func TestSecret(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, func(c *Config) { c.Secrets = []string{"hush"} })
		set := func(k, v string) func(*http.Request) { return func(r *http.Request) { r.Header.Set(k, v) } }
		basic := func(user, pass string) func(*http.Request) {
			return func(r *http.Request) { r.SetBasicAuth(user, pass) }
		}
		good := s.auth.newCookie(time.Now().Add(time.Hour))
		tests := []struct {
			name   string
			change func(*http.Request)
			want   int
		}{
			{"nothing", func(*http.Request) {}, 401},
			{"bearer", set("Authorization", "Bearer hush"), 200},
			{"bearer in lower case", set("Authorization", "bearer hush"), 200},
			{"wrong bearer", set("Authorization", "Bearer hus"), 401},
			{"empty bearer", set("Authorization", "Bearer "), 401},
			{"no scheme", set("Authorization", "hush"), 401},
			{"basic", basic("any-user", "hush"), 200},
			{"wrong basic", basic("hush", "x"), 401},
			{"invalid basic", set("Authorization", "Basic !"), 401},
			{"cookie", set("Cookie", cookieName+"="+good), 200},
			{"second of two cookies", set("Cookie", cookieName+"=x; "+cookieName+"="+good), 200},
			{"cookie of another secret", set("Cookie", cookieName+"="+newAuthenticator([]string{"x"}).newCookie(time.Now().Add(time.Hour))), 401},
			{"expired cookie", set("Cookie", cookieName+"="+s.auth.newCookie(time.Now().Add(-time.Second))), 401},
			{"cookie with a changed expiry", set("Cookie", cookieName+"=9999999999."+strings.SplitN(good, ".", 2)[1]), 401},
			{"cookie without a signature", set("Cookie", cookieName+"=9999999999"), 401},
			{"wrong header, right cookie", func(r *http.Request) {
				r.Header.Set("Authorization", "Bearer x")
				r.Header.Set("Cookie", cookieName+"="+good)
			}, 401},
		}
		for _, tt := range tests {
			for _, path := range []string{"/", "/status", "/metrics"} {
				if w := request(s, http.MethodGet, path, tt.change); w.Code != tt.want {
					t.Errorf("%s, %s: got %d, want %d", tt.name, path, w.Code, tt.want)
				}
			}
			for _, path := range []string{"/healthz", "/readyz"} {
				if w := request(s, http.MethodGet, path, tt.change); w.Code != 200 {
					t.Errorf("%s, %s: got %d, want 200", tt.name, path, w.Code)
				}
			}
		}
	})
}

func TestLogin(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, func(c *Config) { c.Secrets = []string{"hush"} })
		w := request(s, http.MethodGet, "/", func(r *http.Request) { r.Header.Set("Accept", "text/html") })
		if w.Code != http.StatusSeeOther || w.Header().Get("Location") != "/login" {
			t.Fatalf("a browser is sent to %d %q", w.Code, w.Header().Get("Location"))
		}
		if w := request(s, http.MethodGet, "/login"); w.Code != 200 || !strings.Contains(w.Body.String(), `type="password"`) {
			t.Errorf("form: %d %q", w.Code, w.Body)
		}
		post := func(body string) *httptest.ResponseRecorder {
			return request(s, http.MethodPost, "/login", func(r *http.Request) { r.Body = io.NopCloser(strings.NewReader(body)) })
		}
		for _, body := range []string{"", "secret=", "secret=x", "secret=%zz", "secret=" + strings.Repeat("a", 5<<10), "other=hush"} {
			if w := post(body); w.Code != http.StatusUnauthorized || len(w.Result().Cookies()) > 0 {
				t.Errorf("%.20q: got %d with %v", body, w.Code, w.Result().Cookies())
			}
		}
		w = post(url.Values{"secret": {"hush"}}.Encode())
		cookies := w.Result().Cookies()
		if w.Code != http.StatusSeeOther || len(cookies) != 1 || !cookies[0].HttpOnly || cookies[0].SameSite != http.SameSiteStrictMode {
			t.Fatalf("got %d with %v", w.Code, cookies)
		}
		if w := request(s, http.MethodGet, "/status", func(r *http.Request) { r.AddCookie(cookies[0]) }); w.Code != 200 {
			t.Errorf("with the cookie: %d", w.Code)
		}
	})
}

func TestLoginIsRateLimited(t *testing.T) {
	a := newAuthenticator([]string{"hush"})
	now := time.Now()
	a.now = func() time.Time { return now }
	for i := range maxLoginAttempts {
		if !a.allowLoginAttempt(fmt.Sprint("192.0.2.1:", 1000+i)) {
			t.Fatal("refused too early")
		}
	}
	if a.allowLoginAttempt("192.0.2.1:9") {
		t.Fatal("allowed more than maxLoginAttempts")
	}
	if !a.allowLoginAttempt("192.0.2.2:9") || !a.allowLoginAttempt("[2001:db8::1]:9") || !a.allowLoginAttempt("") {
		t.Error("another address is refused")
	}
	for i := range 2 * maxLoginAttempts { // a host can use all addresses of its /64
		if got, want := a.allowLoginAttempt(fmt.Sprintf("[2001:db8:5::%x%%eth0]:9", i)), i < maxLoginAttempts; got != want {
			t.Errorf("address %d of an IPv6 network: allowed is %v", i, got)
		}
	}
	if a.allowLoginAttempt("[::ffff:192.0.2.1]:9") {
		t.Error("the same address in another notation may try again")
	}
	now = now.Add(loginWindow)
	if !a.allowLoginAttempt("192.0.2.1:9") {
		t.Error("still refused after loginWindow")
	}
	for i := range 3 * maxAddresses {
		a.allowLoginAttempt(fmt.Sprintf("[2001:db8:0:%x::1]:9", i))
	}
	if len(a.attempts) > maxAddresses {
		t.Errorf("%d addresses are remembered", len(a.attempts))
	}
}

// Wrong secrets are counted and logged without filling the log. They do not lock out clients at the
// same address that have the correct secret.
func TestWrongSecretsAreLogged(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var log bytes.Buffer
		s := newServer(t, func(c *Config) { c.Secrets, c.Logger = []string{"hush"}, slog.New(slog.NewTextHandler(&log, nil)) })
		now := time.Now()
		s.auth.now = func() time.Time { return now }
		bearer := func(secret string) int {
			return request(s, http.MethodGet, "/status", func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+secret) }).Code
		}
		const guesses = 1000
		for i := range guesses {
			if code := bearer(fmt.Sprint(i)); code != http.StatusUnauthorized {
				t.Fatalf("guess %d: %d", i, code)
			}
		}
		if code := bearer("hush"); code != 200 {
			t.Errorf("the right secret is refused: %d", code)
		}
		request(s, http.MethodGet, "/status") // without a secret
		request(s, http.MethodPost, "/login", func(r *http.Request) { r.Body = io.NopCloser(strings.NewReader("secret=x")) })
		text := request(s, http.MethodGet, "/metrics", func(r *http.Request) { r.SetBasicAuth("x", "hush") }).Body.String()
		if want := fmt.Sprintf("pingd_admin_wrong_passwords_total %d\n", guesses+1); !strings.Contains(text, want) {
			t.Errorf("metrics lack %q", want)
		}
		now = now.Add(logInterval)
		bearer("x")
		if n := strings.Count(log.String(), "wrong secret"); n != 2 {
			t.Errorf("logged %d times, want 2:\n%s", n, log.String())
		}
		if strings.Contains(log.String(), "hush") || !strings.Contains(log.String(), "remote=192.0.2.1:1234") {
			t.Errorf("log: %s", log.String())
		}
	})
}

func TestRunServesAndStops(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, nil)
		streaming := make(chan struct{})
		s.MountPage(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(200)
			_ = http.NewResponseController(w).Flush()
			close(streaming)
			<-r.Context().Done() // a stream ends with the process
		}))
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- s.Run(ctx) }()
		resp, err := simhttp.Client(t).Get("http://" + s.Addr() + "/stream")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		<-streaming
		stopped := time.Now()
		cancel()
		if err := <-done; err != nil {
			t.Errorf("got %v", err)
		}
		if took := time.Since(stopped); took >= drainTimeout {
			t.Errorf("an open stream delays the stop by %v", took)
		}
	})
}

func TestRunFailsWithItsListener(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, nil)
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if err := s.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "serve admin on 127.0.0.1:") {
			t.Errorf("got %v", err)
		}
	})
}

func TestNewNeedsAListener(t *testing.T) {
	if _, err := New(Config{}); err == nil {
		t.Error("no error")
	}
}

func TestLargeHeadersAreRefused(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, nil)
		conn := testkit.Dial(t, serve(t, s))
		go func() { // the server may stop reading before the end
			_, _ = io.WriteString(conn, "GET /healthz HTTP/1.1\r\nHost: localhost\r\nX: "+strings.Repeat("a", 64<<10)+"\r\n\r\n")
		}()
		buf := make([]byte, 64)
		n, _ := conn.Read(buf)
		if !strings.HasPrefix(string(buf[:n]), "HTTP/1.1 431") {
			t.Errorf("got %q", buf[:n])
		}
		time.Sleep(time.Second) // net/http waits before it closes a connection with unread input
	})
}

func TestStatusHistory(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, func(c *Config) { c.RecordHistory = true })
		s.AddRole("proxy", &fakeRole{status: "busy"})
		s.AddRole("monitor", &fakeRole{status: "long"})
		serve(t, s)
		time.Sleep(2 * time.Second)
		body := request(s, http.MethodGet, fmt.Sprintf("/status/past?from=%d&to=%d", time.Now().Unix()-60, time.Now().Unix()+1)).Body.String()
		if !strings.Contains(body, `"proxy":"busy"`) || strings.Contains(body, "long") {
			t.Errorf("recorded %q, want no monitor", body)
		}
		zipped := request(s, http.MethodGet, "/status/past?from=0&to=9999999999", func(r *http.Request) { r.Header.Set("Accept-Encoding", "gzip") })
		z, err := gzip.NewReader(zipped.Body)
		if err != nil {
			t.Fatal(err)
		}
		if text, err := io.ReadAll(z); err != nil || !strings.Contains(string(text), "busy") {
			t.Errorf("compressed %q, %v", text, err)
		}
		if w := request(s, http.MethodGet, "/status/past?from=x"); w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "hint: ") {
			t.Errorf("got %d %s", w.Code, w.Body)
		}
	})
}

// Requests that change something reach the page only with Config.Actions and the secret.
func TestActions(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		page := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Method) })
		bearer := func(r *http.Request) { r.Header.Set("Authorization", "Bearer hush") }
		for name, tc := range map[string]struct {
			change func(*Config)
			path   string
			with   func(*http.Request)
			want   int
		}{
			"actions off":          {func(c *Config) { c.Secrets = []string{"hush"} }, "/api/v1/x", bearer, 405},
			"no secret configured": {func(c *Config) { c.Actions = true }, "/api/v1/x", bearer, 405},
			"secret not sent":      {func(c *Config) { c.Actions, c.Secrets = true, []string{"hush"} }, "/api/v1/x", func(*http.Request) {}, 401},
			"another path":         {func(c *Config) { c.Actions, c.Secrets = true, []string{"hush"} }, "/status", bearer, 405},
			"secret sent":          {func(c *Config) { c.Actions, c.Secrets = true, []string{"hush"} }, "/api/v1/x", bearer, 200},
			"unknown host":         {func(c *Config) { c.Actions, c.Secrets = true, []string{"hush"} }, "/api/v1/x", func(r *http.Request) { bearer(r); r.Host = "evil.example.com" }, 421},
		} {
			s := newServer(t, tc.change)
			s.MountPage(page)
			w := request(s, http.MethodPost, tc.path, tc.with)
			if w.Code != tc.want {
				t.Errorf("%s: %d, want %d", name, w.Code, tc.want)
			}
			if isOff := w.Code == 405 && tc.path == "/api/v1/x"; strings.Contains(w.Body.String(), "--monitor-actions") != isOff {
				t.Errorf("%s: %s", name, w.Body)
			}
		}
	})
}

// TestProxyAPI tests which requests may reach the proxy's API.
func TestProxyAPI(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Method, " ", r.URL.Path) })
		from := func(addr, kind string) func(*http.Request) {
			return func(r *http.Request) { r.RemoteAddr = addr; r.Header.Set("Content-Type", kind) }
		}
		withSecret := func(r *http.Request) { r.Header.Set("Authorization", "Bearer s3cret") }
		unprotected, protected := newServer(t, nil), newServer(t, func(c *Config) { c.Secrets = []string{"s3cret"} })
		if w := request(unprotected, http.MethodGet, "/proxy/servers"); w.Code != http.StatusNotFound || !strings.Contains(w.Body.String(), "hint: ") {
			t.Errorf("without a proxy: %d %s", w.Code, w.Body)
		}
		unprotected.MountProxy(api)
		protected.MountProxy(api)
		for _, c := range []struct {
			name   string
			s      *Server
			method string
			change []func(*http.Request)
			want   int
		}{
			{"read from anywhere", unprotected, "GET", []func(*http.Request){from("10.1.2.3:4", "")}, 200},
			{"change from this machine", unprotected, "POST", []func(*http.Request){from("127.0.0.1:4", "application/json")}, 200},
			{"change from this machine over IPv6", unprotected, "POST", []func(*http.Request){from("[::1]:4", "application/json")}, 200},
			{"change from another machine", unprotected, "POST", []func(*http.Request){from("10.1.2.3:4", "application/json")}, 405},
			{"form from this machine", unprotected, "POST", []func(*http.Request){from("127.0.0.1:4", "application/x-www-form-urlencoded")}, 405},
			{"change without the secret", protected, "POST", []func(*http.Request){from("127.0.0.1:4", "application/json")}, 401},
			{"change with the secret", protected, "POST", []func(*http.Request){from("10.1.2.3:4", "application/json"), withSecret}, 200},
			{"form with the secret", protected, "POST", []func(*http.Request){from("10.1.2.3:4", "text/plain"), withSecret}, 405},
			{"read without the secret", protected, "GET", nil, 401},
		} {
			w := request(c.s, c.method, "/proxy/servers", c.change...)
			if w.Code != c.want || (c.want == 200 && w.Body.String() != c.method+" /servers") {
				t.Errorf("%s: %d %s", c.name, w.Code, w.Body)
			}
		}
	})
}

// When the listener fails, Run must stop its background tasks and return the error, so that the
// process does not keep running without health checks.
func TestRunReturnsWhenListenerFails(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, func(cfg *Config) { cfg.RecordHistory = true })
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := s.Run(ctx); err == nil || ctx.Err() != nil {
			t.Errorf("Run returned %v; context error: %v", err, ctx.Err())
		}
	})
}
