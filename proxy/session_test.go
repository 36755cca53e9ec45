package proxy

import (
	"io"
	"net/http"
	"testing"

	"pingd/integration/testkit/simhttp"
)

// The session of an operator, which a browser sends to every port of a host, stays at the proxy in
// every protocol and both engines; other cookies pass.
func TestSessionsOfOperatorsStay(t *testing.T) {
	engines(t, func(t *testing.T, loops int) {
		srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.WriteString(w, r.Header.Get("Cookie"))
		}))
		source := Static([]Backend{backend(t, "a", srv.Listener.Addr().String())})
		check := func(name string, c *http.Client, url string) {
			t.Helper()
			for sent, want := range map[string]string{
				"a=b; pingd=1798000000.ABC-D.c2ln; c=d": "a=b; c=d",
				"pingd=1798000000.c2ln":                 "", // of 25a7ce5
				"a=b; pingd=dark; c=d":                  "a=b; pingd=dark; c=d",
			} {
				req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
				if err != nil {
					t.Fatal(err)
				}
				req.Header.Set("Cookie", sent)
				if _, got := fetchReq(t, c, req); got != want {
					t.Errorf("%s: %q arrives as %q, want %q", name, sent, got, want)
				}
			}
		}
		p, pool := runSecure(t, Config{Loops: loops, Source: source})
		check("HTTP/1.1", fetcher(t), "http://"+p.Addrs()["proxy"])
		check("HTTP/1.1 over TLS", over(t, pool, false), "https://"+p.Addrs()["proxy-tls"])
		check("HTTP/2", over(t, pool, true), "https://"+p.Addrs()["proxy-tls"])
	})
}
