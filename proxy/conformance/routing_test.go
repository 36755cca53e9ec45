package conformance

import (
	"strings"
	"testing"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/ratelimit"
	"pingd/proxy/router"
)

// TestRouting: routes, sticky cookies and rate limits work in both engines, and cause no engine
// switch. One route leads to two backends that respond with their names. The first response sets
// the cookie, the rest of the allowed burst must reach the same backend, and the next request gets
// 429.
func TestRouting(t *testing.T) { onBothEngines(t, testRouting) }

func testRouting(t *testing.T, eng engine) {
	named := func(name string) script { return replies(strings.Replace(hello, "hello", name, 1)) }
	const burst = 40
	e := eng.start(t, func(c *exchange.Config) {
		pattern, err := router.ParsePattern("shop.example/cart")
		if err != nil {
			t.Fatal(err)
		}
		set := c.Router // the harness routes all requests to one set
		apps := &router.Service{Name: "apps", Cookie: "SERVER"}
		var plan exchange.Plan
		set.Route(&exchange.Query{}, &plan)
		apps.Set = plan.Set
		router, err := router.New(router.Config{
			Routes: []router.Route[*router.Service]{{Pattern: pattern, To: apps}},
			Limit:  ratelimit.NewLimiter(ratelimit.Rate{Every: time.Hour, Burst: burst}, 1 /* seed */, time.Second /* drainInterval */, 1 /* proxies */),
		})
		if err != nil {
			t.Fatal(err)
		}
		c.Router = router
	}, startBackend(t, named("serv1")), startBackend(t, named("serv2")))
	e.awaitBackendsUp(2)
	const cart = "GET /cart/1 HTTP/1.1\r\nHost: shop.example\r\n"
	first := e.dial().send(cart + "\r\n")
	head := first.readHeaders()
	_, cookie, found := strings.Cut(head, "Set-Cookie: SERVER=")
	cookie, _, _ = strings.Cut(cookie, ";")
	server := first.readBody(5)
	if status(head) != "200" || !found {
		t.Fatal(head)
	}
	for range burst - 1 { // over new connections, and so over both loops
		p := e.dial().send(cart + "Cookie: a=b; SERVER=" + cookie + "\r\nConnection: close\r\n\r\n")
		head := p.readHeaders()
		if status(head) != "200" || strings.Contains(head, "Set-Cookie") || p.readBody(5) != server {
			t.Fatalf("with the cookie of %s: %q", server, head)
		}
		p.expectClosed()
	}
	if head := first.send("GET /other HTTP/1.1\r\nHost: shop.example\r\n\r\n").readHeaders(); status(head) != "404" {
		t.Error(head)
	} else {
		first.readBody(int(contentLength(head)))
	}
	if head := first.send(cart + "\r\n").readHeaders(); status(head) != "429" || !strings.Contains(head, "Retry-After: ") {
		t.Errorf("request number %d in an hour: %q", burst+1, head)
	}
	if n := e.adopted.Load(); n != 0 {
		t.Errorf("%d clients switched engines", n)
	}
}
