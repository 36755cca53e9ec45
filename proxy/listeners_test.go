package proxy

import (
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// TestListeners: each listener, with or without TLS, can have its own routes and its own networks
// for the PROXY protocol.
func TestListeners(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		file, pool := writeCertificate(t)
		inner := testkit.Listen(t)
		p := runProxy(t, Config{
			Loops: loops, Source: echoBackend(t), TLS: &TLS{Certificates: []string{file}},
			Announced: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")},
			Listeners: []Listener{
				{Listener: testkit.Listen(t)},
				{Listener: inner, Name: "inner"},
				{Listener: testkit.Listen(t), Name: "lb", Announced: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}},
				{Listener: testkit.Listen(t), Name: "partners", TLS: true},
				{Listener: testkit.Listen(t), TLS: true},
			},
			Routes: []Route{
				parseRoute(t, "/ answer=200:inner if-listener=:"+inner.Addr().String()[len("127.0.0.1:"):]),
				parseRoute(t, "/ answer=200:partners if-listener=x,partners"),
			},
		})
		addrs := p.Addrs()
		if len(addrs) != 7 { // these five, and a plain and a TLS listener that runProxy adds
			t.Errorf("%v", addrs)
		}
		plain, http1Client, http2Client := plainClient(t), tlsClient(t, pool, false /* h2 */), tlsClient(t, pool, true /* h2 */)
		// A listener without a route of its own leads to the backend, whose response begins with
		// the method.
		for _, c := range []struct {
			client    *http.Client
			url, want string
		}{
			{plain, "http://" + addrs["proxy"], "GET "},
			{plain, "http://" + addrs["proxy inner"], "inner\n"},
			{http1Client, "https://" + addrs["proxy-tls partners"], "partners\n"},
			{http2Client, "https://" + addrs["proxy-tls partners"], "partners\n"},
			{http1Client, "https://" + addrs["proxy-tls"], "GET "},
		} {
			if resp, body := fetch(t, c.client, "GET", c.url+"/", nil); resp.StatusCode != 200 || !strings.HasPrefix(body, c.want) {
				t.Errorf("%s: %s %q", c.url, resp.Status, body)
			}
		}
		conn := testkit.Dial(t, addrs["proxy lb"])
		_, _ = io.WriteString(conn, "PROXY TCP4 203.0.113.7 192.0.2.2 56324 443\r\nGET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
		if got, _ := io.ReadAll(conn); !strings.Contains(string(got), " for=203.0.113.7 ") {
			t.Errorf("with a PROXY header: %q", got)
		}
	})
}
