package importer_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pingd/cmd/pingd/importer"
	"pingd/proxy/exchange"
	"pingd/proxy/http1"
	"pingd/proxy/router"
)

// predicate is what a rule of Traefik means for a request.
type predicate func(method, host, path string) bool

// randomRule returns a rule of some depth, and its meaning.
func randomRule(r *rand.Rand, depth int) (string, predicate) {
	if depth > 0 && r.IntN(3) > 0 {
		leftText, left := randomRule(r, depth-1)
		rightText, right := randomRule(r, depth-1)
		if r.IntN(2) == 0 {
			return "(" + leftText + " && " + rightText + ")", func(m, h, p string) bool { return left(m, h, p) && right(m, h, p) }
		}
		return "(" + leftText + " || " + rightText + ")", func(m, h, p string) bool { return left(m, h, p) || right(m, h, p) }
	}
	negated := r.IntN(4) == 3
	text, holds := randomMatcher(r)
	if negated {
		return "!" + text, func(m, h, p string) bool { return !holds(m, h, p) }
	}
	return text, holds
}

// randomMatcher returns a rule without operators, and its meaning.
func randomMatcher(r *rand.Rand) (string, predicate) {
	paths := []string{"/", "/a", "/a/b", "/b", "/b/a"}
	switch r.IntN(6) {
	case 0, 1, 2:
		name := []string{"x.org", "y.org", "*.y.org", "z.y.org"}[r.IntN(4)]
		suffix, wild := strings.CutPrefix(name, "*")
		return "Host(`" + name + "`)", func(_, host, _ string) bool { return host == name || wild && strings.HasSuffix(host, suffix) }
	case 3:
		exact := paths[r.IntN(len(paths))]
		return "Path(`" + exact + "`)", func(_, _, path string) bool { return path == exact }
	case 4:
		return "Method(`POST`)", func(method, _, _ string) bool { return method == "POST" }
	}
	prefix := paths[r.IntN(len(paths))]
	return "PathPrefix(`" + prefix + "`)", func(_, _, path string) bool { return strings.HasPrefix(path, prefix) }
}

// toServer is the target of a route with a server, whose port is the number of a router.
var toServer = regexp.MustCompile(`=s:(\d+)( path=\S+)?`)

// routed returns a function that tells the router to which pingd sends a request with some routes.
func routed(t *testing.T, settings []importer.Setting) func(method, host, path string) string {
	var cfg router.Config
	for _, s := range settings {
		if s.Key != "route" {
			continue
		}
		spec, err := router.ParseSpec(toServer.ReplaceAllString(s.Value, " answer=200:$1"))
		if err != nil {
			t.Fatal(err)
		}
		cfg.Routes = append(cfg.Routes, router.Route[*router.Service]{Pattern: spec.Pattern, If: spec.If, To: &router.Service{Name: spec.Name, Rules: spec.Rules}})
	}
	table, err := router.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return func(method, host, path string) string {
		buf := []byte(method + " " + path + " HTTP/1.1\r\nHost: " + host + "\r\n\r\n")
		var req http1.Request
		if _, err := req.Parse(buf); err != nil {
			t.Fatal(err)
		}
		var p exchange.Plan
		table.Route(&exchange.Query{Request: &req, Buf: buf, Client: []byte("192.0.2.1")}, &p)
		if p.Own == nil || p.Own.Status == 404 {
			return ""
		}
		return strings.TrimSpace(p.Text)
	}
}

// TestTraefikOrder: of random routers pingd takes the one that Traefik takes.
func TestTraefikOrder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	whole := 0
	for range 400 {
		type one struct {
			holds    predicate
			priority int
		}
		var all []one
		routers, services := "", ""
		for i, priority := range r.Perm(2 + r.IntN(4)) {
			rule, holds := randomRule(r, r.IntN(3))
			all = append(all, one{holds, priority + 1})
			strip := []string{"", ", middlewares: [cut]"}[r.IntN(2)]
			routers += fmt.Sprintf("    r%d: {rule: '%s', priority: %d, service: s%d%s}\n", i, rule, priority+1, i, strip)
			services += fmt.Sprintf("    s%d: {loadBalancer: {servers: [{url: 'http://s:%d'}]}}\n", i, i+1)
		}
		text := "entryPoints: {web: {address: ':80'}}\nhttp:\n  middlewares: {cut: {stripPrefix: {prefixes: [/a]}}}\n  routers:\n" + routers + "  services:\n" + services
		result, err := importer.File(text, none)
		if err != nil {
			t.Fatal(err)
		}
		if len(result.Missing) > 0 {
			continue // it is told
		}
		whole++
		got := routed(t, result.Settings)
		for _, method := range []string{"GET", "POST"} {
			for _, host := range []string{"x.org", "y.org", "z.y.org", "w.y.org", "z.org"} {
				for _, path := range []string{"/", "/a", "/a/b", "/a/b/c", "/a/c", "/b", "/b/a", "/c"} {
					want, best := "", 0
					for i, o := range all {
						if o.priority > best && o.holds(method, host, path) {
							want, best = fmt.Sprint(i+1), o.priority
						}
					}
					if is := got(method, host, path); is != want {
						slices.SortFunc(result.Settings, func(a, b importer.Setting) int { return cmp.Compare(a.Key, b.Key) })
						t.Fatalf("%s %s%s goes to %q, not %q\n%s%v", method, host, path, is, want, text, strings.ReplaceAll(fmt.Sprint(result.Settings), "{route", "\n{route"))
					}
				}
			}
		}
	}
	if whole < 200 {
		t.Errorf("only %d were translated", whole)
	}
}
