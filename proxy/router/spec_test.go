package router

import (
	"strings"
	"testing"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/ratelimit"
)

// ParseSpec fills in a Spec for each kind of valid --route, and rejects every route in the list at
// the end.
func TestParseSpec(t *testing.T) {
	s, err := ParseSpec("shop.example.org/cart=/app/shop balance=leastconn sticky=srv")
	if err != nil || s.Pattern != (Pattern{Host: "shop.example.org", Path: "/cart"}) || s.Prefix != "/app/shop/" || s.Name != "app/shop" ||
		s.Balance.String() != "leastconn" || s.Cookie != "srv" || s.Servers != nil {
		t.Errorf("%+v, %v", s, err)
	}
	s, err = ParseSpec("/static=10.0.0.1:80,10.0.0.2:80 check=/ok weight=2")
	if err != nil || s.Prefix != "" || s.Name != "/static/" || len(s.Servers) != 2 || s.Servers[1].Addr != "10.0.0.2:80" ||
		s.Servers[1].Weight != 2 || s.Servers[0].Check.Path != "/ok" {
		t.Errorf("%+v, %v", s, err)
	}
	s, err = ParseSpec("/=10.0.0.1:80;weight=3,10.0.0.2:80;backup check=/ok weight=2")
	if err != nil || len(s.Servers) != 2 || s.Servers[0].Weight != 3 || s.Servers[1].Weight != 2 || s.Servers[0].Backup || !s.Servers[1].Backup || s.Servers[1].Check.Path != "/ok" {
		t.Errorf("%+v, %v", s, err)
	}
	s, err = ParseSpec("/api=10.0.0.1:80 path=/v2/ request-header=Host:app.internal response-header=-Server response-header=+Link:<a>;rel=b timeout-response=5m weight=2")
	if err != nil || s.Servers[0].Weight != 2 || s.Rules == nil || s.Rules.Cut != 4 || s.Rules.Path != "/v2" || len(s.Rules.Request) != 1 ||
		len(s.Rules.Response) != 2 || s.Rules.ResponseTimeout != 5*time.Minute {
		t.Errorf("%+v, %+v, %v", s, s.Rules, err)
	}
	s, err = ParseSpec("/ timeout-silence=0s")
	if err != nil || !s.UsesDefaultService() || s.Rules.SilenceTimeout != exchange.Forever || s.Name != "/" {
		t.Errorf("%+v, %v", s, err)
	}
	s, err = ParseSpec("/ auth=/etc/my%20users auth-realm=Staff%20only burst=20 rate-limit=10/s")
	if err != nil || !s.UsesDefaultService() || *s.Guard != (Guard{Users: "/etc/my users", Realm: "Staff only", Rate: ratelimit.Rate{Every: 100 * time.Millisecond, Burst: 20}}) {
		t.Errorf("%+v, %v", s.Guard, err)
	}
	for text, want := range map[string]int64{"500": 500, "1k": 1 << 10, "10MB": 10 << 20, "2GiB": 2 << 30, "3B": 3} {
		if s, err := ParseSpec("/ max-body=" + text); err != nil || s.Rules.MaxBody != want {
			t.Errorf("%s: %+v, %v", text, s.Rules, err)
		}
	}
	for _, bad := range []string{
		// Patterns and targets.
		"", "shop.example.org", "shop.example.org/", "shop.example.org/=", "shop.example.org=/app/", "a b=/x", "/=/", "/=//",
		"/=host", "*.org/=/app/", "a.example path=/",
		// Backend and balancing options.
		"/=/app/ check=/x", "/ check=/x", "/=host:80 color=red", "/api balance=random", "/api sticky=a", "/=/app/ balance=x", "/=/app/ sticky=a;b",
		// Authentication and rate limits.
		"/ auth=", "/ auth=%zz", "/ auth=http://", "/ auth=http://{host}/x", "/ auth=f auth-copy=A", "/ auth=f auth-login=/x",
		"/ auth=http://a auth-copy=a,,b", "/ auth=http://a auth-copy=Content-Length", "/ auth=http://a auth-login=x",
		"/ auth=f auth-realm=a%22b", "/ auth=f auth-realm=", "/ auth=f auth-realm=a%0ab",
		"/ rate-limit=10", "/ rate-limit=10/s burst=0", "/ burst=5",
		// The route "*".
		"*", "* answer=403", "* files=/srv", "* if-method=GET", "* path=/x", "*=10.0.0.1:80", "* balance=random", "* rewrite=^/a:/b",
		// Conditions.
		"/ answer=403 if-path=", "/ answer=403 if-path=a", "/ answer=403 if-path=/a,", "/ answer=403 if-path=~(",
		"/ answer=403 if-header=A:%zz", "/ answer=403 if-header=A~%zz", "/ answer=403 if-header=A~(", "/ answer=403 if-header=~a",
		"/a=/app/ if-method=", "/a=/app/ if-client=home", "/a=/app/ if-header=:1", "/a if-method=GET", "/a=/app/ if-color=red",
		// Redirects and fixed responses.
		"/x redirect=300:/y", "/x redirect=30x:/y", "/x redirect=302:", "/x location=", "/x location=x", "/x location=300:/y",
		"/old=/app/ redirect=/new", "/old redirect=new", "/old redirect=https://a b",
		"/x answer=204:text", "/x answer=304", "/x answer=99", "/x answer=yes", "/x answer=200:%zz",
		// Static files and error pages.
		"/ errors=", "/ errors=%zz", "/ files=", "/ files=%zz", "/ fallback=/index.html", "/ files=/srv fallback=index.html",
		// Sizes and timeouts.
		"/ max-body=", "/ max-body=0", "/ max-body=-1", "/ max-body=10x", "/ max-body=99999999999g", "/ max-body=k",
		"/ timeout-response=5", "/=/app/ timeout-silence=-1s",
		// Headers.
		"/ request-header=X", "/ request-header=-X:1", "/ request-header=Content-Length:1", "/ response-header=transfer_encoding:chunked",
		"/ request-header=A:b%0d%0aC:d", "/ request-header=-Host",
		// Paths and rewrites.
		"/api=/app/ path=v2", "/api=/app/ path=a.example/v2", "/=/app/ path=/",
		"/=/app/ rewrite=^/a", "/=/app/ rewrite=(:/a", "/=/app/ rewrite=(?=a):/a", "/=/app/ rewrite=^/a:/$1", "/=/app/ rewrite=^/a:/\x01",
		"/a=/app/ rewrite=^/a:/b path=/", "/ rewrite=^/a:/b answer=403", "/ rewrite=^/a:/b location=/c", "/a files=/srv rewrite=^/a:/b",
	} {
		if s, err := ParseSpec(bad); err == nil {
			t.Errorf("%q became %+v", bad, s)
		}
	}
}

// Routes with the same key prefix define the same service only if their balance and sticky options
// agree.
func TestSameService(t *testing.T) {
	parse := func(text string) *Spec {
		s, err := ParseSpec(text)
		if err != nil {
			t.Fatal(err)
		}
		return &s
	}
	a := parse("a.example.org/=/app/x/ balance=random")
	if !a.SameService(parse("/x=/app/x balance=random")) || a.SameService(parse("/x=/app/x")) || a.SameService(parse("/x=/app/x balance=random sticky=c")) {
		t.Error("SameService does not distinguish services")
	}
}

// A route that parses has a name, and either a well-formed key prefix, or a list of backends, or
// neither.
func FuzzParseSpec(f *testing.F) {
	f.Add("shop.example.org/cart=/app/shop balance=leastconn sticky=srv")
	f.Add("/=10.0.0.1:80 check=/")
	f.Fuzz(func(t *testing.T, text string) {
		s, err := ParseSpec(text)
		if err != nil {
			return
		}
		hasOneSource := (s.Prefix == "") != (len(s.Servers) == 0)
		validPrefix := s.Prefix == "" || (strings.HasPrefix(s.Prefix, "/") && strings.HasSuffix(s.Prefix, "/"))
		if (!s.UsesDefaultService() && !hasOneSource) || s.Name == "" || !validPrefix {
			t.Fatalf("%q became %+v", text, s)
		}
	})
}

// An option in double quotes may contain spaces and quotes. The target "default" takes no options
// of its own.
func TestQuotedOptions(t *testing.T) {
	s, err := ParseSpec(`/ "response-header=Content-Security-Policy:default-src 'none'; x "y"" response-header=Alt-Svc:h3=":443"` + "\t" + `"answer=200:a b"`)
	if err != nil || s.Rules.Text != "a b\n" || len(s.Rules.Response) != 2 {
		t.Errorf("%+v, %v", s.Rules, err)
	}
	if s, err := ParseSpec("example.org/=default"); err != nil || !s.UsesDefaultService() || s.Rules != nil {
		t.Errorf("%+v, %v", s, err)
	}
	for _, bad := range []string{`/ "answer=200:a b`, `/ "answer=200:a" b"`, "/=default weight=2", "/=default balance=random"} {
		if s, err := ParseSpec(bad); err == nil {
			t.Errorf("%q became %+v", bad, s)
		}
	}
}

func TestParseTCP(t *testing.T) {
	addr, s, err := ParseTCP(":443=10.0.0.5:443,10.0.0.6:443 if-sni=Shop.example,*.shop.example weight=2")
	if err != nil || addr != ":443" || s.Name != "tcp:443[shop.example,*.shop.example]" || len(s.ServerNames) != 2 || len(s.Servers) != 2 || s.Servers[0].Weight != 2 {
		t.Errorf("%s, %+v, %v", addr, s, err)
	}
	for _, bad := range []string{"", "443=h:1", ":443", ":443=h:1 if-sni=", ":443=h:1 if-sni=a_b/c", ":443=h:1 if-sni=a:443", ":443=h:1 if-method=GET", ":443=h:1 auth=f", ":443=h:1 sticky=a"} {
		if _, s, err := ParseTCP(bad); err == nil {
			t.Errorf("%q became %+v", bad, s)
		}
	}
}
