package proxyproto

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

func headerFor(src, dst string) Header {
	return Header{Source: netip.MustParseAddrPort(src), Destination: netip.MustParseAddrPort(dst)}
}

// Version 2 headers without the signature. Each consists of the version and command (0x21 is PROXY,
// 0x20 is LOCAL), the address family and transport (0x11 is TCP over IPv4, 0x21 TCP over IPv6), the
// length of the rest in two bytes, two addresses and two ports.
var (
	v2TCP4 = "\x21\x11\x00\x0c\xc0\x00\x02\x01\xc0\x00\x02\x02\xdc\x04\x01\xbb"
	v2TCP6 = "\x21\x21\x00\x24" + strings.Repeat("\x20\x01\x0d\xb8\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01", 2) + "\xdc\x04\x01\xbb"
)

var validHeaders = []struct {
	bytes string
	want  Header
}{
	{"PROXY TCP4 192.0.2.1 192.0.2.2 56324 443\r\n", headerFor("192.0.2.1:56324", "192.0.2.2:443")},
	{"PROXY TCP4 192.0.2.1 192.0.2.2 0 65535\r\n", headerFor("192.0.2.1:0", "192.0.2.2:65535")},
	{"PROXY TCP6 2001:db8::1 2001:db8::2 56324 443\r\n", headerFor("[2001:db8::1]:56324", "[2001:db8::2]:443")},
	{"PROXY TCP6 ::ffff:192.0.2.1 ::ffff:192.0.2.2 1 2\r\n", headerFor("192.0.2.1:1", "192.0.2.2:2")},
	{"PROXY UNKNOWN\r\n", Header{}},
	{"PROXY UNKNOWN ffff:f...f:ffff what ever 1 2\r\n", Header{}},
	{v2Signature + v2TCP4, headerFor("192.0.2.1:56324", "192.0.2.2:443")},
	{v2Signature + "\x21\x11\x00\x12" + v2TCP4[4:] + "\x04\x00\x03abc", headerFor("192.0.2.1:56324", "192.0.2.2:443")}, // with an extension
	{v2Signature + v2TCP6, headerFor("[2001:db8::1]:56324", "[2001:db8::1]:443")},
	{v2Signature + "\x20\x00\x00\x00", Header{}},                            // LOCAL
	{v2Signature + "\x20\x11\x00\x0c" + v2TCP4[4:], Header{}},               // LOCAL: the addresses are ignored
	{v2Signature + "\x21\x00\x00\x00", Header{}},                            // UNSPEC
	{v2Signature + "\x21\x12\x00\x0c" + v2TCP4[4:], Header{}},               // UDP
	{v2Signature + "\x21\x31\x00\xd8" + strings.Repeat("x", 216), Header{}}, // UNIX
}

// Parse consumes exactly the header, and asks for more data if the header is incomplete.
func TestParse(t *testing.T) {
	for _, c := range validHeaders {
		got, n, err := Parse([]byte(c.bytes + "GET / HTTP/1.1\r\n"))
		if got != c.want || n != len(c.bytes) || err != nil {
			t.Errorf("%q: %+v, %d bytes, %v", c.bytes, got, n, err)
		}
		for cut := range len(c.bytes) { // it may arrive in pieces
			if _, n, err := Parse([]byte(c.bytes[:cut])); n != 0 || err != nil {
				t.Errorf("%q: %d bytes, %v", c.bytes[:cut], n, err)
			}
		}
	}
}

// Other protocols, and headers with any invalid field, are rejected.
func TestMalformed(t *testing.T) {
	for _, s := range []string{
		"GET / HTTP/1.1\r\n", "\x16\x03\x01", "PROXX", "PROXY \r\n", "PROXY TCP4 192.0.2.1 192.0.2.2 1 2\n",
		"PROXY TCP4 192.0.2.1 192.0.2.2 1\r\n", "PROXY TCP4 192.0.2.1 192.0.2.2 1 2 3\r\n", "PROXY TCP4  192.0.2.1 192.0.2.2 1 2\r\n",
		"PROXY TCP4 192.0.2.1 192.0.2.2 1 65536\r\n", "PROXY TCP4 192.0.2.1 192.0.2.2 01 2\r\n", "PROXY TCP4 192.0.2.1 192.0.2.2 -1 2\r\n",
		"PROXY TCP4 2001:db8::1 2001:db8::2 1 2\r\n", "PROXY TCP6 192.0.2.1 192.0.2.2 1 2\r\n", "PROXY TCP6 fe80::1%eth0 fe80::2 1 2\r\n",
		"PROXY TCP5 192.0.2.1 192.0.2.2 1 2\r\n", "PROXY tcp4 192.0.2.1 192.0.2.2 1 2\r\n", "PROXY TCP4 192.0.2.256 192.0.2.2 1 2\r\n",
		"PROXY UNKNOWN" + strings.Repeat("x", 200), "\r\n\r\nGET", v2Signature + "\x11\x11\x00\x0c" + v2TCP4[4:], v2Signature + "\x22\x11\x00\x0c",
		v2Signature + "\x21\x11\x00\x04abcd", v2Signature + "\x21\x21\x00\x0c" + v2TCP4[4:], v2Signature + "\x21\x41\x00\x00", v2Signature + "\x21\x13\x00\x00",
		v2Signature + "\x21\x11\xff\xff",
	} {
		got, n, err := Parse([]byte(s))
		if !errors.Is(err, ErrMalformed) || n != 0 || got != (Header{}) {
			t.Errorf("%q: %+v, %d bytes, %v", s, got, n, err)
		}
	}
}

// Append writes both versions. It uses IPv6 for addresses of different families, and no addresses
// if one is missing.
func TestAppend(t *testing.T) {
	for _, c := range []struct {
		v        Version
		src, dst string
		want     string
	}{
		{V1, "192.0.2.1:56324", "192.0.2.2:443", "PROXY TCP4 192.0.2.1 192.0.2.2 56324 443\r\n"},
		{V1, "[::ffff:192.0.2.1]:56324", "192.0.2.2:443", "PROXY TCP4 192.0.2.1 192.0.2.2 56324 443\r\n"},
		{V1, "[2001:db8::1]:56324", "192.0.2.2:443", "PROXY TCP6 2001:db8::1 ::ffff:192.0.2.2 56324 443\r\n"},
		{V1, "[fe80::1%eth0]:1", "[fe80::2]:2", "PROXY TCP6 fe80::1 fe80::2 1 2\r\n"},
		{V1, "", "192.0.2.2:443", "PROXY UNKNOWN\r\n"},
		{V2, "192.0.2.1:56324", "192.0.2.2:443", v2Signature + v2TCP4},
		{V2, "[2001:db8::1]:56324", "[2001:db8::1]:443", v2Signature + v2TCP6},
		{V2, "192.0.2.1:56324", "", v2Signature + "\x20\x00\x00\x00"},
		{Off, "192.0.2.1:56324", "192.0.2.2:443", ""},
	} {
		src, _ := netip.ParseAddrPort(c.src)
		dst, _ := netip.ParseAddrPort(c.dst)
		if got := string(c.v.Append(nil, src, dst)); got != c.want {
			t.Errorf("%s from %s to %s: %q", c.v, c.src, c.dst, got)
		}
	}
}

func TestVersion(t *testing.T) {
	for _, s := range []string{"v1", "v2"} {
		if v, err := ParseVersion(s); err != nil || v.String() != s {
			t.Errorf("%s: %v, %v", s, v, err)
		}
	}
	if _, err := ParseVersion("3"); err == nil || Off.String() != "" {
		t.Error(err)
	}
}

// FuzzParse: no data is accepted both as a header and as the start of a request, headers do
// not exceed maxLen, and parsed headers can be written again.
func FuzzParse(f *testing.F) {
	for _, c := range validHeaders {
		f.Add([]byte(c.bytes))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		h, n, err := Parse(b)
		tooLong := n > len(b) || n > maxLen
		waitsBeyondLimit := n == 0 && err == nil && len(b) >= maxLen
		if tooLong || waitsBeyondLimit || (err != nil && n != 0) {
			t.Fatalf("%d bytes, %v", n, err)
		}
		if h.Source.IsValid() != h.Destination.IsValid() {
			t.Fatalf("%+v", h)
		}
		if !h.Source.IsValid() {
			return
		}
		for _, v := range []Version{V1, V2} {
			if again, _, err := Parse(v.Append(nil, h.Source, h.Destination)); err != nil || again != h {
				t.Fatalf("%+v became %+v, %v", h, again, err)
			}
		}
	})
}

// TestAccept sends a header and data in pieces of all sizes.
func TestAccept(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		text := validHeaders[0].bytes + "hello"
		for size := 1; size <= len(text); size++ {
			server, client := net.Pipe()
			go func() {
				for rest := text; len(rest) > 0; {
					n := min(size, len(rest))
					_, _ = io.WriteString(client, rest[:n])
					rest = rest[n:]
				}
				_ = client.Close()
			}()
			c, err := Accept(server, time.Now().Add(10*time.Second))
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(c)
			if string(body) != "hello" || err != nil || c.RemoteAddr().String() != "192.0.2.1:56324" || c.LocalAddr().String() != "192.0.2.2:443" {
				t.Errorf("in pieces of %d: %q, %v, from %v to %v", size, body, err, c.RemoteAddr(), c.LocalAddr())
			}
			_ = c.Close()
		}
		for _, text := range []string{"GET / HTTP/1.1\r\n", "PROXY TCP4 1.2"} {
			server, client := net.Pipe()
			go func() { _, _ = io.WriteString(client, text); _ = client.Close() }()
			if _, err := Accept(server, time.Now().Add(10*time.Second)); !errors.Is(err, ErrMalformed) {
				t.Errorf("%q: %v", text, err)
			}
			_ = server.Close()
		}
		server, client := net.Pipe()
		defer client.Close()
		began := time.Now()
		if _, err := Accept(server, began.Add(10*time.Second)); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != 10*time.Second {
			t.Errorf("a silent client: %v after %v", err, time.Since(began))
		}
		local := &Conn{Conn: server}
		if local.RemoteAddr() != server.RemoteAddr() || local.LocalAddr() != server.LocalAddr() || local.NetConn() != server || local.CloseWrite() != nil {
			t.Error("a LOCAL header must leave the connection's addresses unchanged")
		}
	})
}
