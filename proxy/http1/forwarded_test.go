package http1

import (
	"net/netip"
	"strings"
	"testing"
)

// TestForwardedFor covers the spellings that gateways use. Azure's adds a port, and others add
// brackets or quotes. Each row has header lines, separated by |, and the expected addresses,
// beginning with the address that the nearest proxy added.
func TestForwardedFor(t *testing.T) {
	for _, c := range []struct{ fields, want string }{
		{"X-Forwarded-For: 192.0.2.1", "192.0.2.1"},
		{"X-Forwarded-For: 192.0.2.1, 10.0.0.1", "10.0.0.1 192.0.2.1"},
		{"X-Forwarded-For: 192.0.2.1|X-Forwarded-For: 10.0.0.1", "10.0.0.1 192.0.2.1"},
		{"X-Forwarded-For: 192.0.2.1:4711 ,10.0.0.1:80,", "10.0.0.1 192.0.2.1"},
		{"X-Forwarded-For: 2001:db8::1", "2001:db8::1"},
		{"X-Forwarded-For: [2001:db8::1]:4711, [2001:db8::2]", "2001:db8::2 2001:db8::1"},
		{"X-Forwarded-For: fe80::1%eth0, ::ffff:192.0.2.7", "192.0.2.7 fe80::1"},
		{"X-Forwarded-For: 192.0.2.1, unknown, 10.0.0.1", "10.0.0.1"},
		{"X-Forwarded-For: [2001:db8::1", ""},
		{"Forwarded: for=192.0.2.60;proto=http;by=203.0.113.43", "192.0.2.60"},
		{"Forwarded: for=192.0.2.43, For=\"[2001:db8:cafe::17]:4711\"", "2001:db8:cafe::17 192.0.2.43"},
		{"Forwarded: proto=https; for = \"192.0.2.43:80\"", "192.0.2.43"},
		{"Forwarded: for=192.0.2.1|Forwarded: for=_hidden, for=10.0.0.1", "10.0.0.1"},
		{"Forwarded: for=\"192.0.2.1, for=10.0.0.1", "10.0.0.1 192.0.2.1"},
		{"Forwarded: for=192.0.2.1|X-Forwarded-For: 192.0.2.2", "192.0.2.2"},
		{"Forwarded: proto=https", ""},
		{"X-Forwarded: 192.0.2.1", ""},
	} {
		r, buf := requestWithHeaders(t, c.fields)
		var got []string
		r.EachForwardedFor(buf, func(a netip.Addr) bool { got = append(got, a.String()); return true })
		if all := strings.Join(got, " "); all != c.want {
			t.Errorf("%s: %q, want %q", c.fields, all, c.want)
		}
	}
}

// TestForwardedSecure checks which forwarding headers say that the original client used TLS.
func TestForwardedSecure(t *testing.T) {
	for fields, want := range map[string]bool{
		"X-Forwarded-Proto: https":                                true,
		"X-Forwarded-Proto: HTTPS":                                true,
		"X-Forwarded-Proto: wss":                                  true,
		"X-Forwarded-Proto: https, http":                          true,
		"X-Forwarded-Proto: https,https":                          true,
		"X-Forwarded-Proto: http, https":                          false,
		"X-Forwarded-Proto: http|X-Forwarded-Ssl: on":             false,
		"Forwarded: for=192.0.2.60;proto=https":                   true,
		"Forwarded: for=192.0.2.60;Proto=\"https\", for=10.0.0.1": true,
		"Forwarded: for=192.0.2.60, proto=https":                  false,
		"X-Forwarded-Ssl: on":                                     true,
		"X-Forwarded-Scheme: https":                               true,
		"A: b":                                                    false,
	} {
		if r, buf := requestWithHeaders(t, fields); r.ForwardedSecure(buf) != want {
			t.Errorf("%s: %v", fields, !want)
		}
	}
}

// requestWithHeaders parses a request with the given header lines, which are separated by |.
func requestWithHeaders(t testing.TB, fields string) (*Request, []byte) {
	t.Helper()
	buf := []byte("GET / HTTP/1.1\r\nHost: a\r\n" + strings.ReplaceAll(fields, "|", "\r\n") + "\r\n\r\n")
	r := new(Request)
	if n, err := r.Parse(buf); n != len(buf) || err != nil {
		t.Fatal(n, err)
	}
	return r, buf
}

// FuzzForwarded: whatever a client sends before it, the address that the nearest proxy has added
// comes first.
func FuzzForwarded(f *testing.F) {
	f.Add("for=\"[::1]:80\";proto=https")
	f.Add("for=\"192.0.2.1")
	f.Add("for=;;=,")
	f.Fuzz(func(t *testing.T, sent string) {
		for _, c := range [][2]string{{"X-Forwarded-For: ", "10.0.0.1:80"}, {"Forwarded: ", "for=10.0.0.1"}} {
			buf := []byte("GET / HTTP/1.1\r\nHost: a\r\n" + c[0] + sent + ", " + c[1] + "\r\n\r\n")
			var r Request
			if n, err := r.Parse(buf); n != len(buf) || err != nil || r.count != 2 {
				return
			}
			first := netip.Addr{}
			r.EachForwardedFor(buf, func(a netip.Addr) bool { first = a; return false })
			if first != netip.MustParseAddr("10.0.0.1") {
				t.Errorf("%q: %v", buf, first)
			}
			r.ForwardedSecure(buf)
		}
	})
}
