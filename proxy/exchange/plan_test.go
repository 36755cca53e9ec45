package exchange

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/proxy/http1"
	"pingd/proxy/rawconn"
	"pingd/proxy/sticky"
	"pingd/proxy/upstream"
)

// parseRequest returns a request with these additional headers, and the bytes from which it was
// parsed.
func parseRequest(t *testing.T, fields string) (*http1.Request, []byte) {
	t.Helper()
	raw := []byte("GET / HTTP/1.1\r\nHost: h\r\n" + fields + "\r\n")
	var r http1.Request
	if n, err := r.Parse(raw); n != len(raw) || err != nil {
		t.Fatal(n, err)
	}
	return &r, raw
}

// routerFunc is a Router made of a function.
type routerFunc func(q *Query, p *Plan)

func (f routerFunc) Route(q *Query, p *Plan) { f(q, p) }

// TestRequestID: only a trusted proxy may set a request's ID, and only one that is valid in logs and
// headers; all other requests get a new one.
func TestRequestID(t *testing.T) {
	nowhere := routerFunc(func(*Query, *Plan) {})
	ids := NewIDs()
	for _, c := range []struct {
		name, fields      string
		trusted, disabled bool
		want              string // "": a new ID; "-": none
	}{
		{name: "none given"},
		{name: "from an untrusted client", fields: "X-Request-Id: abc\r\n"},
		{name: "from a trusted proxy", fields: "X-Request-Id: abc\r\n", trusted: true, want: "abc"},
		{name: "maximum length", fields: "X-Request-Id: " + strings.Repeat("a", maxIDLen) + "\r\n", trusted: true, want: strings.Repeat("a", maxIDLen)},
		{name: "too long", fields: "X-Request-Id: " + strings.Repeat("a", maxIDLen+1) + "\r\n", trusted: true},
		{name: "with a space", fields: "X-Request-Id: a b\r\n", trusted: true},
		{name: "with a quote", fields: "X-Request-Id: a\"b\r\n", trusted: true},
		{name: "empty", fields: "X-Request-Id:\r\n", trusted: true},
		{name: "not wanted", fields: "X-Request-Id: abc\r\n", trusted: true, disabled: true, want: "-"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := Config{Router: nowhere, NoRequestID: c.disabled}.WithDefaults()
			r, raw := parseRequest(t, c.fields)
			var p Plan
			var rec Record
			p.Make(&cfg, &ids, &Query{Request: r, Buf: raw, Trusted: c.trusted}, &rec)
			got := string(rec.ID)
			switch {
			case c.want == "-" && got == "", c.want != "" && got == c.want:
			case c.want == "" && len(got) == idLen && strings.Trim(got, "0123456789abcdef") == "":
			default:
				t.Errorf("id %q", got)
			}
			var f http1.Forward
			p.fillForward(&f)
			if string(f.RequestID) != got || f.Proto != "" {
				t.Errorf("forwarded %q with proto %q", f.RequestID, f.Proto)
			}
			p.clearForNextRequest()
			a := OwnResponse{}
			p.Annotate(&a, ErrNoService)
			if len(a.RequestID) > 0 {
				t.Errorf("the response to an unrouted request carries the old ID %q", a.RequestID)
			}
		})
	}
}

// TestOriginalClient: the router, the log and the backend all see the same client behind a trusted
// proxy.
func TestOriginalClient(t *testing.T) {
	for _, c := range []struct {
		name, fields     string
		trusted          bool   // the peer, 10.0.0.1, is a trusted proxy
		client, original string // expected: the client for the router and the log, and Forward.OriginalClient
		secure           bool
	}{
		{name: "no forwarding headers", trusted: true, client: "10.0.0.1"},
		{name: "untrusted", fields: "X-Forwarded-For: 192.0.2.7\r\nX-Forwarded-Proto: https\r\n", client: "10.0.0.1"},
		{name: "with a port", fields: "X-Forwarded-For: 192.0.2.7:4711, 10.0.0.2:80\r\n", trusted: true, client: "192.0.2.7", original: "192.0.2.7"},
		{name: "Forwarded", fields: "Forwarded: for=\"[2001:db8::1]:80\";proto=https\r\n", trusted: true, client: "2001:db8::1", original: "2001:db8::1", secure: true},
		{name: "only trusted addresses", fields: "X-Forwarded-For: 10.0.0.3, 10.0.0.2\r\n", trusted: true, client: "10.0.0.3", original: "10.0.0.3"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var seen Query
			cfg := Config{Router: routerFunc(func(q *Query, _ *Plan) { seen = *q }), Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}.WithDefaults()
			r, raw := parseRequest(t, c.fields)
			ids := NewIDs()
			var p Plan
			rec := Record{Client: []byte("10.0.0.1")}
			p.Make(&cfg, &ids, &Query{Request: r, Buf: raw, Client: rec.Client, Trusted: c.trusted}, &rec)
			if string(seen.Client) != c.client || string(rec.Client) != c.client || seen.Secure != c.secure {
				t.Errorf("routed as %s, secure %v, logged as %s", seen.Client, seen.Secure, rec.Client)
			}
			var f http1.Forward
			p.fillForward(&f)
			if string(f.OriginalClient) != c.original || (f.Proto == "https") != c.secure {
				t.Errorf("forwarded %q with proto %q", f.OriginalClient, f.Proto)
			}
		})
	}
}

// TestIDsDiffer: IDs are unique over all generators.
func TestIDsDiffer(t *testing.T) {
	a, b := NewIDs(), NewIDs()
	seen := map[[idLen]byte]bool{}
	for range 10_000 {
		for _, ids := range []*IDs{&a, &b} {
			id := ids.next()
			if seen[id] {
				t.Fatalf("%s twice", id[:])
			}
			seen[id] = true
		}
	}
}

// TestMakeClearsThePlan: Make clears everything of the previous request.
func TestMakeClearsThePlan(t *testing.T) {
	set := upstream.NewSet(upstream.Config{})
	full := routerFunc(func(_ *Query, p *Plan) {
		p.Set, p.Service, p.Cookie, p.SwitchEngine = set, "shop", "C", true
		p.Want.Key = 7
		p.Location, p.RetryAfter, p.Text = "/l", 3, "text"
	})
	r, raw := parseRequest(t, "")
	ids := NewIDs()
	var p Plan
	var rec Record
	cfg := Config{Router: full}.WithDefaults()
	p.Make(&cfg, &ids, &Query{Request: r, Buf: raw, Secure: true}, &rec)
	var f http1.Forward
	p.fillForward(&f)
	if p.Set != set || rec.Service != "shop" || f.Proto != "https" {
		t.Errorf("%+v, proto %q", p, f.Proto)
	}
	cfg.Router = routerFunc(func(*Query, *Plan) {})
	p.Make(&cfg, &ids, &Query{Request: r, Buf: raw}, &rec)
	if p.Set != nil || p.Service != "" || p.Cookie != "" || p.SwitchEngine || p.Want.Key != 0 || p.Location != "" || p.RetryAfter != 0 || p.Text != "" {
		t.Errorf("left over from the previous request: %+v", p)
	}
	if p.Own != ErrNoService || rec.Service != "" {
		t.Errorf("a request without a service gets %v", p.Own)
	}
	f = http1.Forward{}
	p.fillForward(&f)
	if f.Proto != "" {
		t.Errorf("proto %q", f.Proto)
	}
}

// TestRouteTo: RouteTo routes all requests to one set, and makes an event loop switch engines if a
// backend needs more than HTTP/1.1 over TCP.
func TestRouteTo(t *testing.T) {
	for value, needsGeneralEngine := range map[string]bool{"10.0.0.1:80": false, "10.0.0.1:80 proto=h2": true, "10.0.0.1:80 send-proxy=v2": true} {
		b, err := upstream.Parse("", value)
		if err != nil {
			t.Fatal(err)
		}
		set := upstream.NewSet(upstream.Config{})
		set.Update([]upstream.Backend{b})
		for _, inLoop := range []bool{false, true} {
			var p Plan
			RouteTo(set).Route(&Query{InEventLoop: inLoop}, &p)
			if p.Set != set || p.SwitchEngine != (needsGeneralEngine && inLoop) {
				t.Errorf("%s, in an event loop %v: SwitchEngine is %v", value, inLoop, p.SwitchEngine)
			}
		}
	}
}

// TestStickyCookieInResponse: a client that sends the right cookie does not get it again.
func TestStickyCookieInResponse(t *testing.T) {
	set := upstream.NewSet(upstream.Config{})
	b, err := upstream.Parse("", "10.0.0.1:80")
	if err != nil {
		t.Fatal(err)
	}
	set.Update([]upstream.Backend{b})
	server := set.Servers()[0]
	for _, c := range []struct {
		name, cookie string
		prefers      *upstream.Server
		secure, want bool // want: the response sets the cookie
	}{
		{name: "no cookie wanted"},
		{name: "first visit", cookie: "S", want: true},
		{name: "first visit over TLS", cookie: "S", secure: true, want: true},
		{name: "known already", cookie: "S", prefers: server},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := Plan{Cookie: c.cookie, secure: c.secure}
			p.Want.Prefer = c.prefers
			var reply http1.Reply
			extra := make([]byte, 0, 200)
			extra = p.FillReply(&reply, &Record{Server: server}, extra)
			want := ""
			if c.want {
				want = string(sticky.AppendSetCookie(nil, c.cookie, server.Mark(), c.secure))
			}
			if string(reply.Extra) != want || cap(extra) == 0 {
				t.Errorf("%q, want %q", reply.Extra, want)
			}
			if c.want && strings.Contains(want, "Secure") != c.secure {
				t.Errorf("%q with TLS %v", want, c.secure)
			}
		})
	}
}

// TestAnnotatedResponses: the router's additions apply only to the router's own response.
func TestAnnotatedResponses(t *testing.T) {
	own := &http1.Error{Status: 308, Reason: "elsewhere"}
	p := Plan{Own: own, Location: "https://h/", RetryAfter: 9, Text: "token", id: []byte("id1")}
	for _, e := range []*http1.Error{own, ErrNoBackend} {
		a := OwnResponse{Status: e.Status, Reason: e.Reason, Date: []byte("d"), Minor: 1}
		p.Annotate(&a, e)
		text := string(a.Append(nil))
		if fromRouter := e == own; strings.Contains(text, "Location: https://h/\r\n") != fromRouter || strings.HasSuffix(text, "\r\n\r\ntoken") != fromRouter ||
			strings.Contains(text, "Retry-After: 9\r\n") != fromRouter || !strings.Contains(text, "X-Request-Id: id1\r\n") {
			t.Errorf("%s", text)
		}
	}
}

// TestRecordOfFailedAttempts: the first four failed attempts are kept, the others only counted.
func TestRecordOfFailedAttempts(t *testing.T) {
	var r Record
	for i := range 6 {
		r.Fail(FailedDied, rawconn.Instant(i+1))
	}
	if r.FailedCount != 6 || r.Failed[0].At != 1 || r.Failed[3].At != 4 {
		t.Errorf("%d failed, the first at %v, the last kept at %v", r.FailedCount, r.Failed[0].At, r.Failed[3].At)
	}
}

// TestTrustedAndProxyProtocolNetworks: the two lists of networks are independent. Each pair in the
// table says whether the address must send a PROXY protocol header, and whether it is trusted.
func TestTrustedAndProxyProtocolNetworks(t *testing.T) {
	c := Config{
		ProxyProtocolFrom: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")},
		Trusted:           []netip.Prefix{netip.MustParsePrefix("192.168.0.0/16"), netip.MustParsePrefix("fd00::/8")},
	}
	for addr, want := range map[string][2]bool{
		"10.1.1.1": {true, false}, "192.168.1.1": {false, true}, "fd00::1": {false, true}, "fe80::1": {false, false}, "8.8.8.8": {false, false},
	} {
		a := netip.MustParseAddr(addr)
		if got := [2]bool{c.ExpectsProxyHeader(a), c.Trusts(a)}; got != want {
			t.Errorf("%s: PROXY protocol and trusted %v, want %v", addr, got, want)
		}
	}
}

// TestRetryPause: the pause is between half the connect timeout and all of it, and at most a
// quarter of a second. least and most replace the random number with its extremes.
func TestRetryPause(t *testing.T) {
	most := func(n int64) int64 { return n - 1 }
	least := func(int64) int64 { return 0 }
	for connect, want := range map[time.Duration][2]time.Duration{
		5 * time.Second:        {125 * time.Millisecond, 250 * time.Millisecond},
		100 * time.Millisecond: {50 * time.Millisecond, 100 * time.Millisecond},
	} {
		timeouts := Timeouts{Connect: connect}
		if got := []time.Duration{timeouts.RetryPause(least), timeouts.RetryPause(most)}; !slices.Equal(got, want[:]) {
			t.Errorf("%v: %v, want %v", connect, got, want)
		}
	}
}
