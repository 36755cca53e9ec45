package router

import (
	"errors"
	"flag"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"pingd/proxy/exchange"
	"pingd/proxy/http1"
	"pingd/proxy/ratelimit"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // every run draws the same cases, unless the command line sets the flag
}

// tableOf returns a table whose targets are the patterns themselves.
func tableOf(t testing.TB, patterns ...string) *table[string] {
	t.Helper()
	var entries []Route[string]
	for _, text := range patterns {
		p, err := ParsePattern(text)
		if err != nil {
			t.Fatal(err)
		}
		entries = append(entries, Route[string]{Pattern: p, To: text})
	}
	tab, err := newTable(entries)
	if err != nil {
		t.Fatal(err)
	}
	return tab
}

// The most specific host wins, and then the longest path prefix of complete segments. want is the
// pattern of the route that must match.
func TestMatch(t *testing.T) {
	full := tableOf(t, "/", "/api", "/api/v2/", "a.example/", "a.example/api", "*.example.org/", "*.b.example.org/x", "[::1]/", "c.example/only")
	for _, c := range []struct{ host, target, want string }{
		{"other", "/", "/"},
		{"", "/", "/"},
		{"other", "/api", "/api"},
		{"other", "/api?x=/api/v2", "/api"},
		{"other", "/apix", "/"},
		{"other", "/api/", "/api"},
		{"other", "/api/v2", "/api/v2/"},
		{"other", "/api/v2/x/y", "/api/v2/"},
		{"other", "/api/v22", "/api"},
		{"other", "/API", "/"},
		{"other", "*", "/"},
		{"a.example", "/api", "a.example/api"},
		{"A.Example.:8080", "/api/x", "a.example/api"},
		{"a.example", "/x", "a.example/"},
		{"b.a.example", "/", "/"},
		{"x.example.org", "/", "*.example.org/"},
		{"x.y.example.org", "/", "*.example.org/"},
		{"example.org", "/", "/"},
		{"x.b.example.org", "/x", "*.b.example.org/x"},
		{"x.b.example.org", "/y", "*.example.org/"},
		{"[::1]:80", "/", "[::1]/"},
		{"c.example", "/only", "c.example/only"},
		{"c.example", "/else", "/"},
		{strings.Repeat("a", 300), "/", "/"},
	} {
		got, ok := full.Match([]byte(c.host), []byte(c.target), nil)
		if !ok || got != c.want {
			t.Errorf("%s%s goes to %q, want %q", c.host, c.target, got, c.want)
		}
	}
	few := tableOf(t, "a.example/api")
	for _, c := range []struct{ host, target string }{{"a.example", "/"}, {"b.example", "/api"}, {"", "/api"}, {"a.example.", "/ap"}} {
		if got, ok := few.Match([]byte(c.host), []byte(c.target), nil); ok {
			t.Errorf("%s%s goes to %q", c.host, c.target, got)
		}
	}
}

func TestMatchDoesNotAllocate(t *testing.T) {
	tab := tableOf(t, "/", "a.example/api", "*.example.org/")
	host, target := []byte("X.Example.ORG:80"), []byte("/a/b?c")
	if n := testing.AllocsPerRun(100, func() { tab.Match(host, target, nil) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestParsePattern(t *testing.T) {
	for text, want := range map[string]Pattern{
		"/":                {},
		"/api///":          {Path: "/api"},
		"A.Example./x":     {Host: "a.example", Path: "/x"},
		"*.Example.org/":   {Host: "*.example.org"},
		"[2001:DB8::1]/":   {Host: "[2001:db8::1]"},
		"127.0.0.1/a/b":    {Host: "127.0.0.1", Path: "/a/b"},
		"a.example/%2e%2e": {Host: "a.example", Path: "/%2e%2e"},
	} {
		got, err := ParsePattern(text)
		if err != nil || got != want {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
		if again, err := ParsePattern(got.String()); err != nil || again != got {
			t.Errorf("%s is written as %s", text, got)
		}
	}
	for _, bad := range []string{"", "a.example", "a.example:80/", "*/", "*.org/", "a.*.org/", "*a.example/", "a b/", "ä.example/", "/a b", "/a?b", "/a#b", "/ä"} {
		if p, err := ParsePattern(bad); err == nil {
			t.Errorf("%q became %+v", bad, p)
		}
	}
}

func TestDuplicateRoute(t *testing.T) {
	p := Pattern{Host: "a.example"}
	if _, err := newTable([]Route[int]{{Pattern: p, To: 1}, {Pattern: p, To: 2}}); !errors.Is(err, ErrDuplicateRoute) {
		t.Error(err)
	}
}

// Match agrees with a linear search that follows the comment of table literally.
func TestMatchAgainstLinearSearch(t *testing.T) {
	hosts := []string{"", "a.x.org", "b.x.org", "*.x.org", "*.a.x.org"}
	paths := []string{"", "/p", "/p/q", "/pq"}
	rapid.Check(t, func(t *rapid.T) {
		var entries []Route[Pattern]
		for _, h := range hosts {
			for _, p := range paths {
				if rapid.Bool().Draw(t, "in") {
					e := Pattern{Host: h, Path: p}
					entries = append(entries, Route[Pattern]{Pattern: e, To: e})
				}
			}
		}
		tab, err := newTable(entries)
		if err != nil {
			t.Fatal(err)
		}
		host := rapid.SampledFrom([]string{"a.x.org", "b.x.org", "c.x.org", "d.a.x.org", "x.org", "y"}).Draw(t, "host")
		target := rapid.SampledFrom([]string{"/", "/p", "/p/", "/p/q/r", "/pq", "/pqr"}).Draw(t, "target")
		var best *Pattern
		for i := range entries {
			e := &entries[i].Pattern
			wild := strings.TrimPrefix(e.Host, "*")
			matchesWildcard := wild != e.Host && strings.HasSuffix(host, wild)
			if e.Host != "" && e.Host != host && !matchesWildcard {
				continue
			}
			if e.Path != "" && target != e.Path && !strings.HasPrefix(target, e.Path+"/") {
				continue
			}
			if best == nil || hostRank(e, host) > hostRank(best, host) || (hostRank(e, host) == hostRank(best, host) && len(e.Path) > len(best.Path)) {
				best = e
			}
		}
		got, ok := tab.Match([]byte(host), []byte(target), nil)
		if ok != (best != nil) || (ok && got != *best) {
			t.Fatalf("%s%s goes to %v, want %v", host, target, got, best)
		}
	})
}

// hostRank orders the patterns that match host: the exact name first, then wildcards by length,
// then any host.
func hostRank(p *Pattern, host string) int {
	switch p.Host {
	case host:
		return 1000
	case "":
		return 0
	}
	return len(p.Host)
}

// A route never matches a target that lacks its path prefix.
func FuzzMatch(f *testing.F) {
	f.Add("a.example/api", "a.example:80", "/api/x?y")
	f.Fuzz(func(t *testing.T, pattern, host, target string) {
		p, err := ParsePattern(pattern)
		if err != nil {
			return
		}
		tab, err := newTable([]Route[int]{{Pattern: p, To: 1}})
		if err != nil {
			t.Fatal(err)
		}
		if _, ok := tab.Match([]byte(host), []byte(target), nil); ok && p.Path != "" && !strings.HasPrefix(target, p.Path) {
			t.Fatalf("%s matches %s", pattern, target)
		}
	})
}

// TestOpenPathDoesNotBypassGuard: if everything except one path is protected, dot segments under
// that path do not bypass the protection.
func TestOpenPathDoesNotBypassGuard(t *testing.T) {
	all, open := newService(t, "all", "", "a:1"), newService(t, "open", "", "a:1")
	all.Guard = &Guard{Rate: ratelimit.Rate{Every: time.Second, Burst: 1}}
	r := newRouter(t, Config{Routes: newRoutes(t, map[string]*Service{"/": all, "/open": open})})
	for target, want := range map[string]*http1.Error{"/open/x": nil, "/open/../x": errDisguisedPath, "/open/%2e%2e/x": errDisguisedPath, "/open/..": errDisguisedPath} {
		if p := planFor(t, r, testRequest{text: "GET " + target + " HTTP/1.1|Host: h||"}); p.Own != want {
			t.Errorf("%s: %v, want %v", target, p.Own, want)
		}
	}
}

// TestDisguisedPaths: no alternative spelling of a path bypasses a protected route. The table gives
// the proxy's own response to each target, or nil if the request goes to a backend.
func TestDisguisedPaths(t *testing.T) {
	all, admin, shop := newService(t, "all", "", "a:1"), newService(t, "admin", "", "b:1"), newService(t, "shop", "", "c:1")
	admin.Rules = &exchange.Rules{Own: &http1.Error{Status: 403}} // as with answer=403
	r := newRouter(t, Config{Routes: newRoutes(t, map[string]*Service{"/": all, "/admin": admin, "/shop": shop})})
	for target, want := range map[string]*http1.Error{
		"/admin/x": admin.Rules.Own, "/admin/%78": admin.Rules.Own,
		"/%61dmin": errDisguisedPath, "//admin": errDisguisedPath, "/x/../admin/y?z": errDisguisedPath, "/./admin": errDisguisedPath, "/admin;a=b/x": errDisguisedPath,
		"/admin%2fx": errDisguisedPath, "/%5cadmin": errDisguisedPath, "/shop/..%2fadmin": errDisguisedPath, "/shop/%2e%2e/admin": errDisguisedPath,
		"/%73hop": nil, "//shop": nil, "/caf%C3%A9": nil, "/x?/../admin": nil, "/x;admin": nil, "/%zz/../x": nil, "/.well-known/admin": nil,
	} {
		if p := planFor(t, r, testRequest{text: "GET " + target + " HTTP/1.1|Host: h||"}); p.Own != want {
			t.Errorf("%s: %v, want %v", target, p.Own, want)
		}
	}
}
