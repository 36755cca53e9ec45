package router

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/http1"
	"pingd/proxy/ratelimit"
	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

// newService returns a Service with backends at addrs.
func newService(t testing.TB, name, balance string, addrs ...string) *Service {
	t.Helper()
	b, err := ParseBalance(balance)
	if err != nil {
		t.Fatal(err)
	}
	s := &Service{Name: name, Balance: b, Set: upstream.NewSet(upstream.Config{Name: name, Balance: b.New})}
	var list []upstream.Backend
	for _, a := range addrs {
		x, err := upstream.Parse("", a)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, x)
	}
	s.Set.Update(list)
	t.Cleanup(s.Set.Close)
	return s
}

func newRoutes(t testing.TB, pairs map[string]*Service) (entries []Route[*Service]) {
	t.Helper()
	for text, s := range pairs {
		p, err := ParsePattern(text)
		if err != nil {
			t.Fatal(err)
		}
		entries = append(entries, Route[*Service]{Pattern: p, To: s})
	}
	return entries
}

// testRequest is a request from a client. By default it has no TLS and comes from an untrusted
// address. In text, "|" stands for CRLF.
type testRequest struct {
	text            string
	client          string
	trusted, secure bool
	inEventLoop     bool
	now             rawconn.Instant
}

// get returns a GET request with additional header lines.
func get(lines ...string) testRequest {
	return testRequest{text: "GET /a?b HTTP/1.1\r\nHost: x.example\r\n" + strings.Join(append(lines, ""), "\r\n") + "\r\n"}
}

// planFor returns the plan that r makes for a request.
func planFor(t testing.TB, r *Router, request testRequest) *exchange.Plan {
	t.Helper()
	buf := []byte(strings.ReplaceAll(request.text, "|", "\r\n"))
	var req http1.Request
	if n, err := req.Parse(buf); n != len(buf) || err != nil {
		t.Fatalf("%q: %d, %v", request.text, n, err)
	}
	if request.client == "" {
		request.client = "192.0.2.1"
	}
	var p exchange.Plan
	var rec exchange.Record
	ids := exchange.NewIDs()
	p.Make(&exchange.Config{Router: r, Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}, &ids, &exchange.Query{
		Request: &req, Buf: buf, Client: []byte(request.client), Trusted: request.trusted, Secure: request.secure, InEventLoop: request.inEventLoop, Now: request.now,
	}, &rec)
	if rec.Service != p.Service {
		t.Errorf("service %q in the record, %q in the plan", rec.Service, p.Service)
	}
	return &p
}

func newRouter(t testing.TB, cfg Config) *Router {
	t.Helper()
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// The host takes precedence over the path. With routes, a default service without backends yields
// 404; without routes, it is always used.
func TestServiceSelection(t *testing.T) {
	shop, api, rest := newService(t, "shop", "", "a:1"), newService(t, "api", "", "b:1"), newService(t, "rest", "")
	r := newRouter(t, Config{Routes: newRoutes(t, map[string]*Service{"shop.example/": shop, "/api": api}), Default: rest})
	for _, c := range []struct {
		text string
		want *upstream.Set
	}{
		{"GET / HTTP/1.1|Host: shop.example||", shop.Set},
		{"GET /api/x HTTP/1.1|Host: shop.example||", shop.Set},
		{"GET /api/x HTTP/1.1|Host: other||", api.Set},
		{"GET http://shop.example/ HTTP/1.1|Host: ignored||", shop.Set},
		{"GET /x HTTP/1.1|Host: other||", nil}, // the default service has no backends
		{"GET /api HTTP/1.0||", api.Set},
	} {
		p := planFor(t, r, testRequest{text: c.text})
		if p.Set != c.want || (c.want == nil) != (p.Own == exchange.ErrNoService) {
			t.Errorf("%s: service %q, %v", c.text, p.Service, p.Own)
		}
	}
	rest.Set.Update([]upstream.Backend{{Name: "c", Addr: "c:1"}})
	if p := planFor(t, r, get()); p.Set != rest.Set {
		t.Error("the default is not used")
	}
	alone := newRouter(t, Config{Default: newService(t, "alone", "")})
	if p := planFor(t, alone, get()); p.Set == nil {
		t.Error("without routes the default service is not used if it has no backends")
	}
	if p := planFor(t, newRouter(t, Config{}), get()); p.Own != exchange.ErrNoService {
		t.Error(p.Own)
	}
	if _, err := New(Config{Routes: append(newRoutes(t, map[string]*Service{"/": shop}), newRoutes(t, map[string]*Service{"/": api})...)}); !errors.Is(err, ErrDuplicateRoute) {
		t.Error(err)
	}
}

// The conditional rules of "*" rank below a route's own rules and above the unconditional rules of
// "*".
func TestConditionalGlobalRules(t *testing.T) {
	var all []Route[*Service]
	for _, text := range []string{
		"* max-body=1 timeout-response=1s", "* timeout-response=2s timeout-silence=2s if-path=/a,/b", "* timeout-response=3s if-method=POST", "/b=x:1 timeout-silence=9s", "/c answer=403",
	} {
		s, err := ParseSpec(text)
		if err != nil {
			t.Fatal(err)
		}
		to := newService(t, s.Name, "", "x:1")
		to.Rules = s.Rules
		all = append(all, Route[*Service]{Pattern: s.Pattern, To: to, If: s.If})
	}
	r := newRouter(t, Config{Routes: all, Default: newService(t, "rest", "", "y:1")})
	// The expected value lists the resulting max-body, timeout-response and timeout-silence.
	for request, want := range map[string]string{
		"GET /": "1 1s 0s", "GET /a?x": "1 2s 2s", "GET /b": "1 2s 9s", "POST /b": "1 2s 9s", "POST /x": "1 3s 0s", "POST /c": "1 3s 0s", "GET /b/c": "1 1s 9s",
	} {
		for range 2 { // the second request uses the cache of merged rules
			p := planFor(t, r, testRequest{text: request + " HTTP/1.1|Host: a||"})
			if got := fmt.Sprint(p.Rules.MaxBody, p.Rules.ResponseTimeout, p.Rules.SilenceTimeout); got != want {
				t.Errorf("%s: %s, want %s", request, got, want)
			}
		}
	}
}

// A request for an HTTP/2 backend leaves the event loop, and is charged to the rate limit only
// afterwards.
func TestEngineSwitch(t *testing.T) {
	grpc := newService(t, "grpc", "", "a:1", "b:1 proto=h2")
	limiter := ratelimit.NewLimiter(ratelimit.Rate{Every: time.Hour, Burst: 1}, 1 /* seed */, time.Second, 1 /* proxies */)
	r := newRouter(t, Config{Default: grpc, Limit: limiter})
	req := get()
	req.inEventLoop = true
	for range 3 {
		if p := planFor(t, r, req); !p.SwitchEngine || p.Own == errRateLimited {
			t.Fatal("the request stays in the event loop, or is rate-limited there")
		}
	}
	req.inEventLoop = false
	if p := planFor(t, r, req); p.SwitchEngine || p.Set != grpc.Set {
		t.Error("the goroutine engine does not serve the request")
	}
}

// A client over the rate limit gets status 429. Forwarding headers identify the client only if they
// come from a trusted proxy, which is one in 10.0.0.0/8.
func TestRateLimit(t *testing.T) {
	s := newService(t, "s", "", "a:1")
	newLimitedRouter := func() *Router {
		return newRouter(t, Config{Default: s, Limit: ratelimit.NewLimiter(ratelimit.Rate{Every: 10 * time.Second, Burst: 1}, 1 /* seed */, time.Second, 1 /* proxies */)})
	}
	// from returns a request from an address, which is a trusted proxy or not, with additional
	// header lines.
	from := func(client string, trusted bool, lines ...string) testRequest {
		a := get(lines...)
		a.client, a.trusted, a.now = client, trusted, rawconn.Instant(time.Hour)
		return a
	}
	r := newLimitedRouter()
	if p := planFor(t, r, from("192.0.2.1", false)); p.Set == nil {
		t.Error(p.Own)
	}
	p := planFor(t, r, from("192.0.2.1", false))
	if p.Own != errRateLimited || p.RetryAfter != 10 {
		t.Errorf("%v, retry after %d", p.Own, p.RetryAfter)
	}
	var resp exchange.OwnResponse
	resp.Status, resp.Reason = p.Own.Status, p.Own.Reason
	p.Annotate(&resp, p.Own)
	if text := string(resp.Append(nil)); !strings.HasPrefix(text, "HTTP/1.1 429 Too Many Requests\r\n") || !strings.Contains(text, "\r\nRetry-After: 10\r\n") || !strings.Contains(text, "\r\nX-Request-Id: ") {
		t.Errorf("%q", text)
	}
	for _, c := range []struct {
		name string
		a, b testRequest
		same bool // whether a and b count as the same client
	}{
		{"two clients", from("192.0.2.1", false), from("192.0.2.2", false), false},
		{"X-Forwarded-For of an untrusted client", from("192.0.2.1", false, "X-Forwarded-For: 1.1.1.1"), from("192.0.2.1", false, "X-Forwarded-For: 2.2.2.2"), true},
		{"X-Forwarded-For of a trusted proxy", from("10.0.0.1", true, "X-Forwarded-For: 1.1.1.1"), from("10.0.0.1", true, "X-Forwarded-For: 2.2.2.2"), false},
		{"two proxies in a row", from("10.0.0.1", true, "X-Forwarded-For: 9.9.9.9, 1.1.1.1, 10.0.0.2"), from("10.0.0.3", true, "X-Forwarded-For: 8.8.8.8, 1.1.1.1"), true},
		{"with ports", from("10.0.0.1", true, "X-Forwarded-For: 1.1.1.1:1"), from("10.0.0.1", true, "X-Forwarded-For: 1.1.1.2:1"), false},
		{"Forwarded", from("10.0.0.1", true, "Forwarded: for=1.1.1.1"), from("10.0.0.1", true, "Forwarded: for=1.1.1.2"), false},
		{"two lines", from("10.0.0.1", true, "X-Forwarded-For: 9.9.9.9", "X-Forwarded-For: 1.1.1.1"), from("10.0.0.1", true, "X-Forwarded-For: 1.1.1.1"), true},
		{"unparsable address from a trusted proxy", from("10.0.0.1", true, "X-Forwarded-For: 9.9.9.9, what"), from("10.0.0.1", true, "X-Forwarded-For: what"), true},
		{"without an address", from("pipe", false), from("socket", false), true},
	} {
		r := newLimitedRouter()
		planFor(t, r, c.a)
		if got := planFor(t, r, c.b).Own == errRateLimited; got != c.same {
			t.Errorf("%s: counted as the same client: %v, want %v", c.name, got, c.same)
		}
	}
}

// Requests without TLS are redirected to HTTPS, except ACME challenges and requests that reached a
// trusted proxy over TLS.
func TestRedirect(t *testing.T) {
	s := newService(t, "s", "", "a:1")
	responses := map[string]string{"tok-1": "tok-1.print"}
	cfg := Config{Default: s, RedirectPort: 443, Challenge: func(token string) (string, bool) { a, ok := responses[token]; return a, ok }}
	r := newRouter(t, cfg)
	cfg.RedirectPort = 8443
	other := newRouter(t, cfg)
	for _, c := range []struct {
		r    *Router
		text string
		want string
	}{
		{r, "GET /a?b=c HTTP/1.1|Host: x.example:8080||", "https://x.example/a?b=c"},
		{other, "GET / HTTP/1.1|Host: x.example||", "https://x.example:8443/"},
		{r, "GET / HTTP/1.1|Host: x.example.:8080||", "https://x.example/"},
		{r, "GET / HTTP/1.1|Host: [::1]:80||", "https://[::1]/"},
		{r, "GET / HTTP/1.1|Host: [::1]||", "https://[::1]/"},
		{r, "GET http://y.example HTTP/1.1|Host: x||", "https://y.example/"},
		{r, "GET http://y.example?q HTTP/1.1|Host: x||", "https://y.example/?q"},
		{r, "OPTIONS * HTTP/1.1|Host: x||", "https://x/"},
	} {
		p := planFor(t, c.r, testRequest{text: c.text})
		if p.Own != redirectToHTTPS || p.Location != c.want {
			t.Errorf("%s: %v to %q, want %q", c.text, p.Own, p.Location, c.want)
		}
	}
	if p := planFor(t, r, testRequest{text: "GET / HTTP/1.0||"}); p.Own != errNoHost {
		t.Error(p.Own)
	}
	if p := planFor(t, r, testRequest{text: "GET / HTTP/1.1|Host: x||", secure: true}); p.Set != s.Set {
		t.Error("a request over TLS is redirected:", p.Own)
	}
	if p := planFor(t, r, testRequest{text: "GET / HTTP/1.1|Host: x|X-Forwarded-Proto: https||"}); p.Own != redirectToHTTPS {
		t.Error("X-Forwarded-Proto of an untrusted client is used")
	}
	if p := planFor(t, r, testRequest{text: "GET / HTTP/1.1|Host: x|X-Forwarded-Proto: HTTPS||", trusted: true}); p.Set != s.Set {
		t.Error("a request that reached a trusted proxy over TLS is redirected")
	}
	if p := planFor(t, r, testRequest{text: "GET / HTTP/1.1|Host: x|Forwarded: for=192.0.2.60;proto=https||", trusted: true}); p.Set != s.Set {
		t.Error("a request that reached a trusted proxy over TLS is redirected because of Forwarded")
	}
	p := planFor(t, r, testRequest{text: "GET /.well-known/acme-challenge/tok-1 HTTP/1.1|Host: x||"})
	resp := exchange.OwnResponse{Status: p.Own.Status}
	p.Annotate(&resp, p.Own)
	if text := string(resp.Append(nil)); !strings.HasPrefix(text, "HTTP/1.1 200 OK\r\n") || !strings.HasSuffix(text, "\r\n\r\ntok-1.print") || !strings.Contains(text, "Content-Length: 11\r\n") {
		t.Errorf("%q", text)
	}
	if p := planFor(t, r, testRequest{text: "GET /.well-known/acme-challenge/tok-2 HTTP/1.1|Host: x||"}); p.Own != redirectToHTTPS {
		t.Error("an unknown token:", p.Own)
	}
}

// Each hashing algorithm derives its key from the right part of a request, or from the client's
// address if that part is missing.
func TestHashKeys(t *testing.T) {
	for _, c := range []struct {
		balance string
		a, b    testRequest
		same    bool // whether a and b get the same key
	}{
		{"hash:client", testRequest{text: get().text, client: "1.1.1.1"}, testRequest{text: get().text, client: "1.1.1.2"}, false},
		{"hash:client", testRequest{text: get("X: 1").text, client: "1.1.1.1"}, testRequest{text: get().text, client: "1.1.1.1"}, true},
		{"hash:client", testRequest{text: get("X-Forwarded-For: 3.3.3.3").text, client: "10.0.0.1", trusted: true}, testRequest{text: get("X-Forwarded-For: 3.3.3.3").text, client: "10.0.0.2", trusted: true}, true},
		{"hash:path", testRequest{text: "GET /a?1 HTTP/1.1|Host: h||"}, testRequest{text: "GET /a?2 HTTP/1.1|Host: h||", client: "2.2.2.2"}, true},
		{"hash:path", testRequest{text: "GET /a HTTP/1.1|Host: h||"}, testRequest{text: "GET /b HTTP/1.1|Host: h||"}, false},
		{"hash:header:X-User", get("x-user: me"), get("X-USER: me", "Y: 1"), true},
		{"hash:header:X-User", get("x-user: me"), get("X-User: you"), false},
		{"hash:header:X-User", testRequest{text: get().text, client: "1.1.1.1"}, testRequest{text: get().text, client: "2.2.2.2"}, false},
		{"hash:cookie:sid", get("Cookie: a=b; sid=1"), get("Cookie: sid=1"), true},
		{"hash:cookie:sid", get("Cookie: sid=1"), get("Cookie: sid=2"), false},
		{"hash:cookie:sid", get("Cookie: a=b", "Cookie: sid=1"), get("Cookie: sid=1"), true},
		{"roundrobin", get(), testRequest{text: "GET /other HTTP/1.1|Host: h||", client: "9.9.9.9"}, true},
	} {
		r := newRouter(t, Config{Default: newService(t, "s", c.balance, "a:1")})
		if got := planFor(t, r, c.a).Want.Key == planFor(t, r, c.b).Want.Key; got != c.same {
			t.Errorf("%s: %q and %q have the same key: %v", c.balance, c.a.text, c.b.text, got)
		}
	}
}

// A cookie with a backend's mark, its keyed hash, selects that backend. Any other client is sent a
// cookie, which is Secure over TLS.
func TestStickyCookie(t *testing.T) {
	s := newService(t, "s", "", "a:1", "b:1")
	s.Cookie = "srv"
	r := newRouter(t, Config{Default: s})
	b := s.Set.Servers()[1]
	p := planFor(t, r, get("Cookie: srv="+string(b.Mark()[:])))
	if p.Want.Prefer != b || p.Cookie != "srv" {
		t.Errorf("%+v", p.Want)
	}
	rec := exchange.Record{Server: b}
	var reply http1.Reply
	p.FillReply(&reply, &rec, nil)
	if len(reply.Extra) > 0 {
		t.Errorf("a valid cookie is set again: %q", reply.Extra)
	}
	p = planFor(t, r, get("Cookie: srv=0123456789abcdef"))
	if p.Want.Prefer != nil {
		t.Error("an unknown cookie value selects a backend")
	}
	p.FillReply(&reply, &rec, nil)
	if !strings.HasPrefix(string(reply.Extra), "Set-Cookie: srv="+string(b.Mark()[:])+"; ") || strings.Contains(string(reply.Extra), "Secure") {
		t.Errorf("%q", reply.Extra)
	}
	a := get()
	a.secure = true
	p = planFor(t, r, a)
	p.FillReply(&reply, &rec, nil)
	if !strings.Contains(string(reply.Extra), "; Secure") {
		t.Errorf("%q", reply.Extra)
	}
}

func TestParseBalance(t *testing.T) {
	for _, text := range []string{"roundrobin", "leastconn", "random", "hash:client", "hash:path", "hash:header:x-user", "hash:cookie:SID"} {
		b, err := ParseBalance(text)
		if err != nil || b.String() != text {
			t.Errorf("%s: %v, %v", text, b, err)
		}
		if b.New(func(*upstream.Server) int64 { return 0 }) == nil {
			t.Errorf("no balancer for %s", text)
		}
	}
	if b, err := ParseBalance(""); err != nil || b != (Balance{}) || b.String() != "roundrobin" {
		t.Error(b, err)
	}
	if b, _ := ParseBalance("hash:header:X-User"); b.String() != "hash:header:x-user" {
		t.Error(b)
	}
	for _, bad := range []string{"rr", "hash", "hash:", "hash:header", "hash:header:", "hash:header:a b", "hash:client:x", "client", "header:x", "hash:uri", "hash:hash:client"} {
		if b, err := ParseBalance(bad); err == nil {
			t.Errorf("%q became %v", bad, b)
		}
	}
}

// TestRouteDoesNotAllocate: Route runs for every request.
func TestRouteDoesNotAllocate(t *testing.T) {
	s := newService(t, "s", "hash:cookie:sid", "a:1")
	s.Cookie = "srv"
	r := newRouter(t, Config{Routes: newRoutes(t, map[string]*Service{"x.example/a": s})})
	buf := []byte("GET /a/b HTTP/1.1\r\nHost: X.example:80\r\nCookie: sid=1\r\n\r\n")
	var req http1.Request
	req.Parse(buf)
	var p exchange.Plan
	var rec exchange.Record
	cfg, ids := &exchange.Config{Router: r}, exchange.NewIDs()
	q := &exchange.Query{Request: &req, Buf: buf, Client: []byte("192.0.2.1")}
	if n := testing.AllocsPerRun(100, func() { p.Make(cfg, &ids, q, &rec) }); n > 0 || p.Set != s.Set {
		t.Errorf("%v allocations", n)
	}
}
