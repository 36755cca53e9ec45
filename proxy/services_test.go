package proxy

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/proxy/router"
	"pingd/proxy/tlscert"
)

// namedBackend is a server that responds with its name and details of the request.
func namedBackend(t *testing.T, name string) Source {
	t.Helper()
	srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Request-Id", "from the backend")
		fmt.Fprintf(w, "%s id=%s for=%s proto=%s", name, r.Header.Get("X-Request-Id"), r.Header.Get("X-Forwarded-For"), r.Header.Get("X-Forwarded-Proto"))
	}))
	return Static([]Backend{mustParseBackend(t, name, srv.Listener.Addr().String())})
}

// testHost is the Host header of requests whose host does not matter.
const testHost = "h"

// getWithHeaders sends a GET with additional "Name: value" headers and returns the response.
func getWithHeaders(t *testing.T, c *http.Client, p *Proxy, host, path string, headers ...string) (*http.Response, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+p.Addrs()["proxy"]+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Host = host
	for _, f := range headers {
		name, value, _ := strings.Cut(f, ": ")
		req.Header.Set(name, value)
	}
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(body)
}

func mustParsePattern(t *testing.T, text string) Pattern {
	t.Helper()
	p, err := router.ParsePattern(text)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// Routes select a service by host and path, and routes that name the same service share it.
func TestServicesByHostAndPath(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		reg := prometheus.NewPedanticRegistry()
		shop := namedBackend(t, "shop1")
		p := runProxy(t, Config{
			Loops: loops, Source: Static(nil), Metrics: reg,
			Routes: []Route{
				{Pattern: mustParsePattern(t, "shop.example/"), Service: Service{Name: "shop", Source: shop}},
				{Pattern: mustParsePattern(t, "shop.example/cart"), Service: Service{Name: "cart", Source: namedBackend(t, "cart1")}},
				{Pattern: mustParsePattern(t, "*.shop.example/"), Service: Service{Name: "shop", Source: shop}},
			},
		})
		c := plainClient(t)
		for _, q := range []struct{ host, path, want string }{
			{"shop.example", "/", "shop1"},
			{"shop.example", "/cart/1", "cart1"},
			{"www.shop.example", "/cart", "shop1"},
		} {
			if resp, body := getWithHeaders(t, c, p, q.host, q.path); resp.StatusCode != 200 || !strings.HasPrefix(body, q.want+" ") {
				t.Errorf("%s%s: %s %q", q.host, q.path, resp.Status, body)
			}
		}
		if resp, body := getWithHeaders(t, c, p, "other.example", "/"); resp.StatusCode != 404 {
			t.Errorf("an unknown host: %s %q", resp.Status, body)
		}
		waitForBackends(t, p, 2)
		s := p.Status().(Status)
		if len(s.Services) != 3 || len(s.Services[1].Routes) != 2 || s.Services[1].Up != 1 || s.Services[2].Name != "cart" || len(s.Backends) != 2 || s.Backends[0].Service != "shop" {
			t.Errorf("%+v", s.Services)
		}
		if n, err := testutil.GatherAndCount(reg, "pingd_proxy_backend_up"); n != 2 || err != nil {
			t.Error(n, err)
		}
	})
}

func TestInvalidRoutes(t *testing.T) {
	simulate(t, func(t *testing.T) {
		src := Static(nil)
		pattern := mustParsePattern(t, "/a")
		withoutSource := []Route{{Pattern: pattern, Service: Service{Name: "a"}}}
		_, err := New(onTestNetwork(t, Config{Source: src, Routes: withoutSource}))
		if err == nil || !strings.Contains(err.Error(), "route /a/") {
			t.Errorf("service without a source: %v", err)
		}
		duplicates := []Route{
			{Pattern: pattern, Service: Service{Name: "a", Source: src}},
			{Pattern: pattern, Service: Service{Name: "b", Source: src}},
		}
		if _, err := New(onTestNetwork(t, Config{Source: src, Routes: duplicates})); err == nil {
			t.Error("two services for the same path were accepted")
		}
	})
}

// The proxy gives each request a new ID, which both the backend and the client see. It keeps the ID
// from a trusted proxy, and with NoRequestID it leaves the header alone.
func TestRequestIDs(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		c := plainClient(t)
		p := runProxy(t, Config{Loops: loops, Source: namedBackend(t, "a")})
		resp, body := getWithHeaders(t, c, p, testHost, "/", "X-Request-Id: mine", "X-Forwarded-For: 9.9.9.9")
		id := resp.Header.Get("X-Request-Id")
		if len(id) != 16 || body != "a id="+id+" for=127.0.0.1 proto=http" || len(resp.Header["X-Request-Id"]) != 1 {
			t.Errorf("id %q, body %q", resp.Header["X-Request-Id"], body)
		}
		if resp, _ := getWithHeaders(t, c, p, testHost, "/"); resp.Header.Get("X-Request-Id") == id {
			t.Error("the same ID twice")
		}
		trusting := runProxy(t, Config{Loops: loops, Source: namedBackend(t, "a"), Trusted: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}})
		resp, body = getWithHeaders(t, c, trusting, testHost, "/", "X-Request-Id: mine", "X-Forwarded-For: 9.9.9.9", "X-Forwarded-Proto: https")
		if resp.Header.Get("X-Request-Id") != "mine" || body != "a id=mine for=9.9.9.9, 127.0.0.1 proto=https" {
			t.Errorf("from a trusted proxy: %q, %q", resp.Header["X-Request-Id"], body)
		}
		withoutIDs := runProxy(t, Config{Loops: loops, Source: namedBackend(t, "a"), NoRequestID: true})
		resp, body = getWithHeaders(t, c, withoutIDs, testHost, "/", "X-Request-Id: mine")
		if resp.Header.Get("X-Request-Id") != "from the backend" || !strings.HasPrefix(body, "a id=mine ") {
			t.Errorf("without ids: %q, %q", resp.Header["X-Request-Id"], body)
		}
	})
}

// A client with a valid sticky cookie stays on its backend, and an unknown cookie is replaced.
func TestStickyCookie(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		var list []Backend
		for _, name := range []string{"a", "b", "c"} {
			// Watch with a cancelled context delivers the backend once and returns.
			_ = namedBackend(t, name).Watch(cancelledContext(), func(l []Backend) { list = append(list, l...) })
		}
		p := runProxy(t, Config{Loops: loops, Source: Static(list), Cookie: "srv", Secrets: tlscert.Secrets{Cluster: []string{"s"}}})
		c := plainClient(t)
		waitForBackends(t, p, 3)
		resp, first := getWithHeaders(t, c, p, testHost, "/")
		cookies := resp.Cookies()
		if len(cookies) != 1 || cookies[0].Name != "srv" || !cookies[0].HttpOnly {
			t.Fatalf("%v", resp.Header)
		}
		cookieHeader := "Cookie: x=y; srv=" + cookies[0].Value
		for range 6 {
			resp, body := getWithHeaders(t, c, p, testHost, "/", cookieHeader)
			if body[:1] != first[:1] || len(resp.Cookies()) != 0 { // a response begins with the backend's name
				t.Fatalf("the client moved from %s to %s, %v", first, body, resp.Header)
			}
		}
		if resp, _ := getWithHeaders(t, c, p, testHost, "/", "Cookie: srv=0000000000000000"); len(resp.Cookies()) != 1 {
			t.Error("an unknown cookie is not replaced")
		}
	})
}

// cancelledContext returns a context that is already cancelled.
func cancelledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// waitForBackends waits until n backends are up.
func waitForBackends(t *testing.T, p *Proxy, n int) {
	t.Helper()
	testkit.Eventually(t, fmt.Sprint(n, " backends to be up"), func() bool {
		up := 0
		for _, b := range p.Status().(Status).Backends {
			if b.State == "UP" {
				up++
			}
		}
		return up >= n
	})
}

// After its burst of three requests, a client gets status 429 with the time until its next request.
func TestRateLimit(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		p := runProxy(t, Config{Loops: loops, Source: namedBackend(t, "a"), RateLimit: Rate{Every: time.Hour, Burst: 3}})
		c := plainClient(t)
		began := time.Now()
		for i := range 5 {
			resp, body := getWithHeaders(t, c, p, testHost, "/")
			want := 200
			if i >= 3 {
				want = 429
			}
			if resp.StatusCode != want {
				t.Errorf("request %d: %s %q", i, resp.Status, body)
			}
			after, err := strconv.Atoi(resp.Header.Get("Retry-After"))
			// the hour counts from the first request
			if i == 4 && (err != nil || after > 3600 || after < 3600-int(time.Since(began)/time.Second)) {
				t.Errorf("retry after %q", resp.Header.Get("Retry-After"))
			}
		}
	})
}

// TestSendProxy: a backend with send-proxy gets the client's address, and connections are not
// reused.
func TestSendProxy(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		ln := testkit.Listen(t)
		requests := make(chan string, 10)
		go func() {
			for {
				c, err := ln.Accept()
				if err != nil {
					return
				}
				var received []byte
				for b := make([]byte, 1); !strings.HasSuffix(string(received), "\r\n\r\n"); received = append(received, b...) {
					if _, err := c.Read(b); err != nil {
						break
					}
				}
				if s := string(received); strings.Contains(s, "GET /") {
					requests <- s
					_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
				}
				_ = c.Close()
			}
		}()
		p := runProxy(t, Config{Loops: loops, Source: Static([]Backend{mustParseBackend(t, "a", ln.Addr().String()+" send-proxy=v1")})})
		c := plainClient(t)
		for range 2 {
			if resp, body := getWithHeaders(t, c, p, testHost, "/"); resp.StatusCode != 200 || body != "ok" {
				t.Fatalf("%s %q", resp.Status, body)
			}
			want := "PROXY TCP4 127.0.0.1 127.0.0.1 "
			_, port, _ := strings.Cut(p.Addrs()["proxy"], ":")
			got := <-requests
			if !strings.HasPrefix(got, want) || !strings.Contains(got, port+"\r\nGET / HTTP/1.1\r\n") {
				t.Errorf("the backend received %q", got)
			}
		}
	})
}

// A proxy with routes but no default backends responds without delay from its first request on.
func TestEmptyBackendListIsKnownAtOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		p, err := New(onTestNetwork(t, Config{Source: Static(nil), Routes: []Route{parseRoute(t, "/a answer=204")}}))
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		if !p.services[0].Set.Empty() {
			t.Error("requests would wait for a list of backends")
		}
	})
}
