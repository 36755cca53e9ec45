package proxy

import (
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// TestErrorPages: error pages replace the proxy's plain-text responses in all protocols. A route's
// pages take precedence.
func TestErrorPages(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		dir := t.TempDir()
		large := strings.Repeat("Sorry. ", 30_000)
		for name, text := range map[string]string{
			"general/503.html": large, "general/5xx.json": `{"error":true}`, "general/404.HTM": "\xe9", "general/maintenance.txt": "painting", "general/notes.html": "x",
			"sorry.html": "<h1>Sorry</h1>",
		} {
			_ = os.Mkdir(filepath.Join(dir, "general"), 0o700)
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		p, pool := runWithTLS(t, Config{Loops: loops, Source: Static(nil), Errors: filepath.Join(dir, "general"), Trusted: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, Routes: []Route{
			// Nothing listens at testkit.Addr, so the proxy itself responds with 503 to /shop and
			// /api.
			parseRoute(t, "/shop="+testkit.Addr(t)+" errors="+dir+"/sorry.html"),
			parseRoute(t, "/api="+testkit.Addr(t)),
			parseRoute(t, "/text answer=503:gone"),
		}})
		clients := clientsByProtocol(t, p, pool)
		// expectPage sends a request with an optional "Name: value" header in each protocol, and
		// checks the status, content type and body of the response. The keys of clients are base
		// URLs, and the suffix "/." only tells the HTTP/2 client's key apart.
		expectPage := func(method, path, header string, status int, contentType, want string) {
			t.Helper()
			for base, client := range clients {
				req, _ := http.NewRequestWithContext(t.Context(), method, strings.TrimSuffix(base, "/.")+path, nil)
				if name, value, ok := strings.Cut(header, ": "); ok {
					req.Header.Set(name, value)
				}
				resp, body := fetchReq(t, client, req)
				if method == "HEAD" && body == "" && resp.ContentLength == int64(len(want)) {
					body = want
				}
				if resp.StatusCode != status || resp.Header.Get("Content-Type") != contentType || body != want {
					t.Errorf("%s %s %s: %d %s, %d bytes", resp.Proto, path, header, resp.StatusCode, resp.Header.Get("Content-Type"), len(body))
				}
			}
		}
		const html, text = "text/html; charset=utf-8", "text/plain; charset=utf-8"
		expectPage("GET", "/shop", "", 503, html, "<h1>Sorry</h1>")
		expectPage("GET", "/api", "", 503, html, large)
		expectPage("HEAD", "/api", "", 503, html, large)
		expectPage("GET", "/none", "", 404, "text/html", "\xe9") // not UTF-8, so no charset is declared
		expectPage("GET", "/text", "", 503, text, "gone\n")      // a route's fixed response is not replaced
		// During maintenance, only clients in the exempt network get past the maintenance page.
		if err := p.Maintain(t.Context(), Maintenance{Closure: Closure{At: "/api/v2", Except: []string{"192.0.2.0/24"}}}); err != nil {
			t.Fatal(err)
		}
		expectPage("GET", "/api/v2/x", "", 503, text, "painting")
		expectPage("GET", "/api/v2/x", "X-Forwarded-For: 192.0.2.7", 503, html, large)
		expectPage("GET", "/api/v20", "", 503, html, large)
		if err := os.WriteFile(filepath.Join(dir, "sorry.html"), []byte("Back soon"), 0o600); err != nil {
			t.Fatal(err)
		}
		c := plainClient(t)
		testkit.Eventually(t, "the page is read again", func() bool { _, body := getWithHeaders(t, c, p, testHost, "/shop"); return body == "Back soon" })
		if err := p.Maintain(t.Context(), Maintenance{Open: true}); err != nil || len(p.router.Closures()) > 0 {
			t.Error(err, p.router.Closures())
		}
		expectPage("GET", "/api/v2/x", "", 503, html, large)
	})
}
