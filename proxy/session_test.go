package proxy

import (
	"io"
	"net/http"
	"testing"

	"pingd/integration/testkit/simhttp"
)

// A browser sends an operator's session cookie to every port of a host. The proxy removes that
// cookie in every protocol and both engines, and forwards other cookies.
func TestOperatorSessionCookieIsNotForwarded(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.WriteString(w, r.Header.Get("Cookie"))
		}))
		source := Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String())})
		check := func(name string, c *http.Client, url string) {
			t.Helper()
			// pingd's web page stores an operator's login in the cookie "pingd". The proxy
			// recognizes it by the format of its value, so an application's cookie of the same name
			// passes.
			for sent, want := range map[string]string{
				"a=b; pingd=1798000000.ABC-D.c2ln; c=d": "a=b; c=d",
				"pingd=1798000000.c2ln":                 "", // the format of early versions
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
		p, pool := runWithTLS(t, Config{Loops: loops, Source: source})
		check("HTTP/1.1", plainClient(t), "http://"+p.Addrs()["proxy"])
		check("HTTP/1.1 over TLS", tlsClient(t, pool, false /* h2 */), "https://"+p.Addrs()["proxy-tls"])
		check("HTTP/2", tlsClient(t, pool, true /* h2 */), "https://"+p.Addrs()["proxy-tls"])
	})
}
