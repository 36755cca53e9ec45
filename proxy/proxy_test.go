package proxy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/proxy/rawconn"
)

func TestMain(m *testing.M) {
	if testkit.E2E {
		// Each event loop occupies one of GOMAXPROCS (see eventloop.Config), so add two for each
		// parallel test.
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 16)
		_ = flag.Set("test.parallel", "8") // most tests only wait; the command line overrides this
	}
	goleak.VerifyTestMain(m)
}

// simulate is testkit.Simulate with a clock that suits the proxy.
func simulate(t *testing.T, test func(*testing.T)) {
	t.Helper()
	testkit.Simulate(t, afterProcessStart(test))
}

// inBothTiers is testkit.InBothTiers with a clock that suits the proxy.
func inBothTiers(t *testing.T, test func(*testing.T)) {
	t.Helper()
	testkit.InBothTiers(t, afterProcessStart(test))
}

// afterProcessStart advances fake time before test runs. A rawconn.Instant counts from the start of the
// process and must be positive, but fake time begins in the year 2000.
func afterProcessStart(test func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) {
		time.Sleep(time.Until(rawconn.Instant(0).Time()))
		test(t)
	}
}

// forEachEngine runs a test once for each engine. Event loops need real sockets, so without the build tag
// e2e it runs only with the goroutine engine, in fake time. loops is the value for Config.Loops.
func forEachEngine(t *testing.T, test func(t *testing.T, loops int)) {
	if testkit.E2E {
		t.Parallel()
		t.Run("loops", func(t *testing.T) { test(t, 2) })
	}
	t.Run("goroutines", func(t *testing.T) {
		inBothTiers(t, func(t *testing.T) { test(t, -1) })
	})
}

// onTestNetwork adds a plain listener to cfg, and a TLS listener if cfg.TLS is set. In fake time the
// proxy uses the simulated network. In real time its default timeouts are raised, so that none
// expires on a loaded machine.
func onTestNetwork(t *testing.T, cfg Config) Config {
	t.Helper()
	if !testkit.Simulated(t) {
		testkit.RequireE2E(t, "a real socket")
		cfg.Addr = "127.0.0.1:0"
		if cfg.TLS != nil {
			cfg.TLS.Addr = "127.0.0.1:0"
		}
		timeouts := &cfg.Timeouts
		for _, timeout := range []*time.Duration{&timeouts.Connect, &timeouts.Headers, &timeouts.Body, &timeouts.Response, &cfg.Queue, &cfg.Checks.Timeout} {
			*timeout = cmp.Or(*timeout, testkit.Patience)
		}
		return cfg
	}
	cfg.Dial = testkit.Dialer(t)
	if cfg.Lookup == nil {
		cfg.Lookup = (&fakeResolver{names: map[string]string{"localhost": "127.0.0.1"}}).lookup
	}
	first := []Listener{{Listener: testkit.Listen(t)}}
	if cfg.TLS != nil {
		secure := Listener{Listener: testkit.Listen(t), TLS: true}
		if cfg.TLS.HTTP3 {
			secure.Packets = listenSimulatedUDP(secure.Addr())
		}
		first = append(first, secure)
	}
	cfg.Listeners = append(first, cfg.Listeners...)
	return cfg
}

// startProxy starts a proxy for cfg on the network of the test. stop makes it shut down and does
// not wait. The end of the test stops the proxy too, waits for it, and fails if Run returned an
// error.
func startProxy(t *testing.T, cfg Config) (p *Proxy, stop func()) {
	t.Helper()
	p, err := New(onTestNetwork(t, cfg))
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	return p, stop
}

// runProxy starts a proxy that runs until the end of the test.
func runProxy(t *testing.T, cfg Config) *Proxy {
	t.Helper()
	p, _ := startProxy(t, cfg)
	return p
}

func mustParseBackend(t *testing.T, name, value string) Backend {
	t.Helper()
	b, err := ParseBackend(name, value)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// plainClient returns a client without TLS.
func plainClient(t *testing.T) *http.Client {
	tr := simhttp.Transport(t)
	tr.DisableCompression = true
	return &http.Client{Transport: tr, Timeout: testkit.Patience}
}

// A request that arrives before the first health check is served, and its target and body reach the
// backend unchanged.
func TestServesFromTheFirstRequest(t *testing.T) {
	inBothTiers(t, func(t *testing.T) {
		srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			fmt.Fprintf(w, "%s %s %s %s", r.Method, r.URL, r.Header.Get("X-Forwarded-For"), body)
		}))
		p := runProxy(t, Config{Source: Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String())})})
		c := plainClient(t)
		url := "http://" + p.Addrs()["proxy"]
		for range 3 {
			resp, err := c.Get(url + "/x?a=1;b=2")
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if got := string(body); got != "GET /x?a=1;b=2 127.0.0.1 " || resp.StatusCode != 200 {
				t.Fatalf("got %d %q", resp.StatusCode, got)
			}
		}
		big := strings.Repeat("x", 1<<20)
		resp, err := c.Post(url+"/p", "text/plain", io.MultiReader(strings.NewReader(big)))
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || len(body) != len("POST /p 127.0.0.1 ")+len(big) {
			t.Fatalf("got %d bytes, %v", len(body), err)
		}
	})
}

// One request shows up consistently in the access log, the status, the brief status and the
// metrics.
func TestStatusAndMetrics(t *testing.T) {
	inBothTiers(t, func(t *testing.T) {
		srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") }))
		reg := prometheus.NewPedanticRegistry()
		var lines syncBuffer
		p := runProxy(t, Config{
			Source:  Merge(Static(nil), Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String()+" check=/ weight=2")})),
			Metrics: reg, AccessLog: &lines,
		})
		resp, err := plainClient(t).Get("http://" + p.Addrs()["proxy"] + "/x")
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
		testkit.Eventually(t, "the access log", func() bool { return strings.Contains(lines.String(), "/x\" ") })
		s := p.Status().(Status)
		if len(s.Backends) != 1 {
			t.Fatalf("%+v", s)
		}
		row := s.Backends[0]
		if row.Name != "a" || row.State != "UP" || row.Check != "L7OK 200" || row.Weight != 2 || row.Responses["2xx"] != 1 || row.BytesOut != 2 || s.Accepted != 1 {
			t.Errorf("%+v", s)
		}
		for what, l := range map[string]Latency{"proxy": s.Latency, "backend": row.Latency} {
			var n uint64
			for _, c := range l.Counts {
				n += c
			}
			if n != 1 || len(l.Counts) != len(l.Bounds)+1 {
				t.Errorf("latency of the %s: %+v", what, l)
			}
		}
		if s.MaxConnections != int64(divideFiles(availableFiles(), 10_000).requests) || s.PeakConnections != 1 || s.Refused["5xx"] != 0 || len(s.Refused) != 5 {
			t.Errorf("%+v", s)
		}
		text, err := json.Marshal(p.Brief())
		if err != nil {
			t.Fatal(err)
		}
		var brief Status
		if err := json.Unmarshal(text, &brief); err != nil {
			t.Fatalf("%v: %s", err, text)
		}
		if err := brief.Unpack(); err != nil || len(brief.Backends) != 1 {
			t.Fatalf("%v: %s", err, text)
		}
		if b := brief.Backends[0]; b.State != "UP" || b.Responses["2xx"] != 1 || len(b.Responses) != 1 || !slices.Equal(b.Latency.Counts, row.Latency.Counts) {
			t.Errorf("the brief status differs: %s", text)
		}
		problems, err := testutil.GatherAndLint(reg)
		if err != nil || len(problems) > 0 {
			t.Errorf("%v %v", problems, err)
		}
		want := `# HELP pingd_proxy_requests_total Responses sent to clients, by service, backend and status class. The backend is "none" for responses that the proxy generated.
# TYPE pingd_proxy_requests_total counter
pingd_proxy_requests_total{backend="a",code="1xx",service="default"} 0
pingd_proxy_requests_total{backend="a",code="2xx",service="default"} 1
pingd_proxy_requests_total{backend="a",code="3xx",service="default"} 0
pingd_proxy_requests_total{backend="a",code="4xx",service="default"} 0
pingd_proxy_requests_total{backend="a",code="5xx",service="default"} 0
pingd_proxy_requests_total{backend="none",code="1xx",service="none"} 0
pingd_proxy_requests_total{backend="none",code="2xx",service="none"} 0
pingd_proxy_requests_total{backend="none",code="3xx",service="none"} 0
pingd_proxy_requests_total{backend="none",code="4xx",service="none"} 0
pingd_proxy_requests_total{backend="none",code="5xx",service="none"} 0
`
		if err := testutil.GatherAndCompare(reg, strings.NewReader(want), "pingd_proxy_requests_total"); err != nil {
			t.Error(err)
		}
	})
}

// syncBuffer is a buffer for concurrent use.
type syncBuffer struct {
	mu sync.Mutex
	b  strings.Builder
}

func (s *syncBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *syncBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

// manualSource is a Source that the test controls.
type manualSource chan []Backend

func (p manualSource) Watch(ctx context.Context, fn func([]Backend)) error {
	for {
		select {
		case l, ok := <-p:
			if !ok {
				return errors.New("source broke")
			}
			fn(l)
		case <-ctx.Done():
			return nil
		}
	}
}

func TestMergePrefersEarlierSource(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b := make(manualSource), make(manualSource)
		got := make(chan []Backend, 10)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- Merge(a, b).Watch(ctx, func(l []Backend) { got <- l }) }()
		b <- []Backend{{Name: "x", Addr: "late"}, {Name: "y"}}
		if l := <-got; len(l) != 2 {
			t.Error(l)
		}
		a <- []Backend{{Name: "x", Addr: "early"}}
		if l := <-got; len(l) != 2 || l[0].Addr != "early" || l[1].Name != "y" {
			t.Error(l)
		}
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func TestSourceFailureStopsProxy(t *testing.T) {
	simulate(t, func(t *testing.T) {
		src := make(manualSource)
		p, err := New(onTestNetwork(t, Config{Source: src}))
		if err != nil {
			t.Fatal(err)
		}
		close(src)
		if err := p.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "source broke") {
			t.Error(err)
		}
	})
}

func TestInvalidConfig(t *testing.T) {
	_, err := New(Config{MaxConn: -1, Queue: -1})
	for _, want := range []string{"no source", "no address", "maxconn -1", "queue timeout"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not in %v", want, err)
		}
	}
	_, err = New(Config{Addr: "127.0.0.1:0", Source: Static(nil), MaxConn: 1, TLS: &TLS{Addr: "127.0.0.1:0"}})
	if err == nil || !strings.Contains(err.Error(), "maxconn 1 leaves no connection for plain HTTP, because 1 other") {
		t.Errorf("the TLS listener uses the only connection: %v", err)
	}
}

func BenchmarkProxy(b *testing.B) {
	srv := simhttp.NewServer(b, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "hello") }))
	be, err := ParseBackend("a", srv.Listener.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	p, err := New(Config{Addr: "127.0.0.1:0", Source: Static([]Backend{be})})
	if err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithCancel(b.Context())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	c := testkit.Dial(b, p.Addrs()["proxy"])
	request, buf := []byte("GET / HTTP/1.1\r\nHost: a\r\n\r\n"), make([]byte, 4096)
	b.ReportAllocs()
	for b.Loop() {
		_, _ = c.Write(request)
		if n, err := c.Read(buf); err != nil || !strings.HasSuffix(string(buf[:n]), "hello") {
			b.Fatalf("%q %v", buf[:n], err)
		}
	}
	_ = c.Close()
	cancel()
	<-ended
}
