package proxy

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/proxy/router"
)

// parseRoute converts a value of --route to a Route.
func parseRoute(t *testing.T, text string) Route {
	t.Helper()
	s, err := router.ParseSpec(text)
	if err != nil {
		t.Fatal(err)
	}
	r := Route{Pattern: s.Pattern, Rules: s.Rules, If: s.If, Guard: s.Guard, Errors: s.Errors, Files: s.Files}
	if !s.UsesDefaultService() {
		r.Service = Service{Name: s.Name, Source: Static(s.Servers)}
	}
	return r
}

// TestRules: a route's rules for paths, headers and timeouts apply in both engines, over HTTP/2,
// and to the proxy's own responses.
func TestRules(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Server", "secret")
			if from := r.Header.Get("X-From"); from != "" && from != "/api/x?y" {
				t.Errorf("X-From: %s", from)
			}
			fmt.Fprintf(w, "%s %s env=%s real=%s prefix=%s cookie=%s", r.Host, r.URL, r.Header.Get("X-Env"), r.Header.Get("X-Real-IP"), r.Header.Get("X-Forwarded-Prefix"), r.Header.Get("Cookie"))
		}))
		addr := srv.Listener.Addr().String()
		p, pool := runWithTLS(t, Config{
			Loops: loops, Source: Static([]Backend{mustParseBackend(t, "a", addr)}),
			Routes: []Route{
				parseRoute(t, "/api="+addr+" path=/ request-header=Host:app.internal request-header=X-Env:a%20b request-header=X-Real-IP:{client} request-header=-Cookie request-header=X-From:{uri} response-header=X-Server:{server} response-header=-Server response-header=Strict-Transport-Security:max-age=63072000"),
				parseRoute(t, "/v="+addr+" rewrite=^/v/(\\d+)/(.*)$:/new/$2?v=$1 rewrite=^/v/old.*:/new?"),
				parseRoute(t, "/none="+testkit.Addr(t)+" response-header=X-Frame-Options:SAMEORIGIN response-header=Cache-Control:max-age=60"),
				parseRoute(t, "/ response-header=X-Frame-Options:DENY"),
			},
		})
		// The backend responds with the host, target and headers that it received. server, security
		// and frame are the expected response headers Server, Strict-Transport-Security and
		// X-Frame-Options.
		for _, c := range []struct{ path, body, server, security, frame string }{
			{"/api/x?y", "app.internal /x?y env=a b real=127.0.0.1 prefix=/api cookie=", "", "max-age=63072000", ""},
			{"/apix", "h /apix env= real= prefix= cookie=a=b", "secret", "", "DENY"},
			{"/v/1/a%20b?c", "h /new/a%20b?v=1&c env= real= prefix= cookie=a=b", "secret", "", ""},
			{"/v/old/1?c", "h /new env= real= prefix= cookie=a=b", "secret", "", ""},
			{"/v/x?c", "h /v/x?c env= real= prefix= cookie=a=b", "secret", "", ""},
			{"/none/x", "503 Service Unavailable: no backend is available\n", "", "", "SAMEORIGIN"},
		} {
			for _, endpoint := range []struct {
				base string
				c    *http.Client
			}{{"http://" + p.Addrs()["proxy"], plainClient(t)}, {"https://" + p.Addrs()["proxy-tls"], tlsClient(t, pool, true /* h2 */)}} {
				req, _ := http.NewRequestWithContext(t.Context(), "GET", endpoint.base+c.path, nil)
				req.Host = "h"
				req.Header.Set("Cookie", "a=b")
				resp, body := fetchReq(t, endpoint.c, req)
				h := resp.Header
				if c.path == "/api/x?y" && h.Get("X-Server") != addr {
					t.Errorf("X-Server: %v", h)
				}
				if c.path == "/none/x" && h.Get("Cache-Control") != "no-store" {
					t.Errorf("an error response is cacheable: %v", h)
				}
				if body != c.body || h.Get("Server") != c.server || h.Get("Strict-Transport-Security") != c.security || h.Get("X-Frame-Options") != c.frame {
					t.Errorf("loops %d, %s%s: %q, %v", loops, endpoint.base, c.path, body, h)
				}
			}
		}
	})
}

// TestRedirectsAndFixedResponses: a redirect keeps the part of the path after the route's prefix,
// and a fixed response needs no backend.
func TestRedirectsAndFixedResponses(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		p := runProxy(t, Config{Loops: loops, Source: Static(nil), Routes: []Route{
			parseRoute(t, "example.org/ redirect=https://www.example.org"),
			parseRoute(t, "/old redirect=/new/"),
			parseRoute(t, "/shop answer=503:Back%20at%20noon response-header=Content-Type:text/html response-header=Retry-After:3600"),
			parseRoute(t, "/private answer=403"),
			parseRoute(t, "/gone redirect=/"),
			parseRoute(t, "/none answer=204 response-header=Access-Control-Max-Age:60 response-header=X-Port:{port}"),
			parseRoute(t, "/soon redirect=302:https://soon.example"),
			parseRoute(t, "/login location=302:/sign-in?next={uri}"),
			parseRoute(t, "/secure location=301:https://{host}{uri}"),
			parseRoute(t, "/moved rewrite=^/moved/(\\d+)/(.*)$:/${1}0?page=$2 redirect=301:/"),
			parseRoute(t, "/moved rewrite=^/moved/(\\d+)/(.*)$:/html/$1 redirect=302:/ if-path=*.html"),
			parseRoute(t, "/moved rewrite=^/moved/all$:/list? redirect=https://www.example.org"),
		}})
		c := plainClient(t)
		c.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		for _, q := range []struct {
			host, path string
			status     int
			location   string
			body       string
		}{
			{"example.org", "/a/b?c=d", 308, "https://www.example.org/a/b?c=d", ""},
			{"example.org", "/", 308, "https://www.example.org/", ""},
			{"x", "/old/a?b", 308, "/new/a?b", ""},
			{"x", "/old", 308, "/new", ""},
			{"x", "/older", 404, "", ""},
			{"x", "/gone/a", 308, "/a", ""},
			{"x", "/gone?a", 308, "/?a", ""},
			{"x", "/gone//example.net/", 308, "/example.net/", ""},
			{"x", "/none", 204, "", ""},
			{"x", "/soon/a", 302, "https://soon.example/a", ""},
			{"x", "/login/a?b", 302, "/sign-in?next=/login/a?b", ""},
			{"x:81", "/secure//a", 301, "https://x/secure//a", ""},
			{"x", "/moved/12/a?b", 301, "/120?page=a&b", ""},
			{"x", "/moved/12/", 301, "/120?page=", ""},
			{"x", "/moved/all?b", 308, "https://www.example.org/list", ""},
			{"x", "/moved/x/", 404, "", ""},
			{"x", "/moved/x.html", 404, "", ""},
			{"x", "/shop/1", 503, "", "Back at noon\n"},
			{"x", "/private", 403, "", "Forbidden\n"},
		} {
			resp, body := getWithHeaders(t, c, p, q.host, q.path)
			if resp.StatusCode != q.status || resp.Header.Get("Location") != q.location || (q.body != "" && body != q.body) {
				t.Errorf("%s%s: %d to %q, %q", q.host, q.path, resp.StatusCode, resp.Header.Get("Location"), body)
			}
			if q.path == "/none" && (resp.Header.Get("Access-Control-Max-Age") != "60" || "127.0.0.1:"+resp.Header.Get("X-Port") != p.Addrs()["proxy"] || resp.Header["Content-Length"] != nil) {
				t.Errorf("%v", resp.Header)
			}
			if q.path == "/shop/1" && (resp.Header.Get("Content-Type") != "text/html" || resp.Header.Get("Retry-After") != "3600") {
				t.Errorf("%v", resp.Header)
			}
		}
	})
}

// TestConditions: among the routes for one path, the first whose conditions match wins, then the
// route without conditions, then the routes for shorter prefixes.
func TestConditions(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		p := runProxy(t, Config{Loops: loops, Source: Static(nil), Trusted: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, Routes: []Route{
			parseRoute(t, "/ answer=404:rest"),
			parseRoute(t, "/admin answer=403"),
			parseRoute(t, "/admin answer=200:office if-client=192.0.2.0/24,2001:db8::7"),
			parseRoute(t, "/admin answer=200:token if-header=X-Token:a%20b if-method=GET"),
			parseRoute(t, "/admin answer=200:preflight if-method=OPTIONS,TRACE if-header=origin"),
			parseRoute(t, "/beta answer=200:beta if-header=Cookie:beta=1"),
			parseRoute(t, "/ answer=200:robot if-header=User-Agent:*bot*%2A"),
			parseRoute(t, "/ answer=200:crawler if-header=User-Agent~(?i)^(curl|wget)%20?/"),
			parseRoute(t, "/ answer=200:script if-path=*.php,/cgi/*/run"),
			parseRoute(t, "/ answer=200:number if-path=~^/(?:n|m)/\\d{1,3}$"),
		}})
		// Each route responds with its own word, which want names. client is sent in
		// X-Forwarded-For, and header and value are one further request header.
		for _, c := range []struct{ method, path, client, header, value, want string }{
			{"GET", "/admin/x", "198.51.100.1", "", "", "Forbidden"},
			{"GET", "/admin/x", "192.0.2.77", "", "", "office"},
			{"GET", "/admin", "2001:db8::7", "", "", "office"},
			{"GET", "/admin", "198.51.100.1", "X-Token", "a b", "token"},
			{"POST", "/admin", "198.51.100.1", "X-Token", "a b", "Forbidden"},
			{"GET", "/admin", "198.51.100.1", "X-Token", "a", "Forbidden"},
			{"OPTIONS", "/admin", "198.51.100.1", "Origin", "https://x", "preflight"},
			{"GET", "/beta", "", "Cookie", "beta=1", "beta"},
			{"GET", "/x", "", "User-Agent", "a bot/1*", "robot"},
			{"GET", "/x", "", "User-Agent", "a bot/1", "rest"},
			{"GET", "/x", "", "User-Agent", "WGET /1", "crawler"},
			{"GET", "/x", "", "User-Agent", "a wget/1", "rest"},
			{"GET", "/a/b.php?c", "", "", "", "script"},
			{"GET", "/cgi/x/y/run", "", "", "", "script"},
			{"GET", "/cgi/run", "", "", "", "rest"},
			{"GET", "/a.php/b", "", "", "", "rest"},
			{"GET", "/beta", "", "", "", "rest"},
			{"GET", "/m/123?a", "", "", "", "number"},
			{"GET", "/m/1234", "", "", "", "rest"},
		} {
			req, _ := http.NewRequestWithContext(t.Context(), c.method, "http://"+p.Addrs()["proxy"]+c.path, nil)
			req.Header.Set("X-Forwarded-For", c.client)
			if c.header != "" {
				req.Header.Set(c.header, c.value)
			}
			if _, body := fetchReq(t, plainClient(t), req); body != c.want+"\n" {
				t.Errorf("%+v: %q", c, body)
			}
		}
	})
}

// TestMaxBody: a body over the limit is refused before a backend is contacted if it has a
// Content-Length, and otherwise as soon as it exceeds the limit.
func TestMaxBody(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		p, pool := runWithTLS(t, Config{Loops: loops, Source: echoBackend(t), Routes: []Route{parseRoute(t, "/up max-body=100k")}})
		for _, endpoint := range []struct {
			base string
			c    *http.Client
		}{{"http://" + p.Addrs()["proxy"], plainClient(t)}, {"https://" + p.Addrs()["proxy-tls"], tlsClient(t, pool, true /* h2 */)}} {
			for _, c := range []struct {
				path      string
				size      int
				hasLength bool
				want      int
			}{
				{"/up", 100 << 10, true, 200},
				{"/up", 100 << 10, false, 200},
				{"/up", 100<<10 + 1, true, 413},
				{"/up", 100<<10 + 1, false, 413},
				{"/up", 500 << 10, false, 413},
				{"/", 500 << 10, true, 200},
			} {
				var body io.Reader = bytes.NewReader(make([]byte, c.size))
				if !c.hasLength {
					body = io.MultiReader(body)
				}
				resp, text := fetch(t, endpoint.c, "POST", endpoint.base+c.path, body)
				if resp.StatusCode != c.want || (c.want == 413 && text != "413 Request Entity Too Large: the request body is larger than the limit\n") {
					t.Errorf("%s: %+v: %d %q", resp.Proto, c, resp.StatusCode, text)
				}
			}
			if resp, _ := fetch(t, endpoint.c, "GET", endpoint.base+"/up", nil); resp.StatusCode != 200 {
				t.Errorf("no body: %d", resp.StatusCode)
			}
		}
	})
}

// TestRulesForEveryRoute: the rules of the route "*" apply unless a route overrides them, also to
// the proxy's own responses.
func TestRulesForEveryRoute(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		p := runProxy(t, Config{Loops: loops, Source: echoBackend(t), Routes: []Route{
			parseRoute(t, "/plain=default"),
			parseRoute(t, "/own answer=200 response-header=x-frame-options:SAMEORIGIN response-header=+Link:b"),
			parseRoute(t, "* response-header=X-Frame-Options:DENY response-header=+Link:a max-body=5"),
			parseRoute(t, "/none="+testkit.Addr(t)+" max-body=10"),
		}})
		for _, c := range []struct {
			path, body  string // of the request
			status      int
			frame, link string // the response headers X-Frame-Options and Link
		}{
			{"/own", "", 200, "SAMEORIGIN", "a,b"},
			{"/plain", "", 200, "DENY", "a"},
			{"/none", "1234567", 503, "DENY", "a"},
			{"/", "", 200, "DENY", "a"},
			{"/", "123456", 413, "DENY", "a"},
		} {
			resp, _ := fetch(t, plainClient(t), "POST", "http://"+p.Addrs()["proxy"]+c.path, strings.NewReader(c.body))
			if h := resp.Header; resp.StatusCode != c.status || strings.Join(h["X-Frame-Options"], ",") != c.frame || strings.Join(h["Link"], ",") != c.link {
				t.Errorf("%+v: %d, %v", c, resp.StatusCode, h)
			}
		}
	})
}
