package proxy

import (
	"compress/gzip"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// writeSite writes files to a new directory. All get the same modification time, except that a .gz
// file with "stale" in its name is an hour older.
func writeSite(t testing.TB, files map[string]string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		at := time.Date(2026, 1, 2, 3, 4, 5, 678, time.UTC)
		if strings.Contains(name, "stale") && strings.HasSuffix(name, ".gz") {
			at = at.Add(-time.Hour)
		}
		if err := os.Chtimes(path, at, at); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// clientsByProtocol returns clients for HTTP/1.1, HTTP/1.1 over TLS and HTTP/2, by base URL. The
// HTTP/2 URL ends in "/." only to make its key unique; callers trim that suffix.
func clientsByProtocol(t *testing.T, p *Proxy, pool *x509.CertPool) map[string]*http.Client {
	t.Helper()
	plainURL, tlsURL := "http://"+p.Addrs()["proxy"], "https://"+p.Addrs()["proxy-tls"]
	all := map[string]*http.Client{
		plainURL:      plainClient(t),
		tlsURL:        tlsClient(t, pool, false /* h2 */),
		tlsURL + "/.": tlsClient(t, pool, true /* h2 */),
	}
	for _, c := range all {
		c.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	return all
}

// TestFiles: clients can fetch the files in the directory, and nothing else on the machine.
func TestFiles(t *testing.T) {
	large := strings.Repeat("0123456789", 200_000)
	dir := writeSite(t, map[string]string{
		"www/index.html": "home", "www/a b.txt": "text", "www/docs/index.html": "docs", "www/empty/x": "", "www/long.svg": strings.Repeat("<svg>", 60_000), "www/large.bin": large, "www/zero.css": "",
		"www/app.js": "plain", "www/app.js.br": "br!", "www/app.js.gz": "gz", "www/app.js.zst": "zstd", "www/stale.css": "new", "www/stale.css.gz": "old",
		"www/.env": "secret", "www/.well-known/security.txt": "mail", "www/docs/.git/config": "secret", "secret.txt": "secret", "other/index.html": "other",
	})
	for link, to := range map[string]string{"www/out": "../secret.txt", "www/in": "docs/index.html", "current": "www"} {
		if err := os.Symlink(to, filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	const modified = "Fri, 02 Jan 2026 03:04:05 GMT"
	forEachEngine(t, func(t *testing.T, loops int) {
		p, pool := runWithTLS(t, Config{Loops: loops, Source: Static(nil), Routes: []Route{
			parseRoute(t, "/ files="+dir+"/www response-header=Cache-Control:max-age=60"),
			parseRoute(t, "/s files="+dir+"/www fallback=/index.html"),
			parseRoute(t, "/mixed answer=404"),
		}})
		clients, etag := clientsByProtocol(t, p, pool), ""
		_, gzipped := getWithHeaders(t, plainClient(t), p, testHost, "/long.svg", "Accept-Encoding: gzip")
		if z, err := gzip.NewReader(strings.NewReader(gzipped)); err != nil {
			t.Fatal(err)
		} else if text, err := io.ReadAll(z); err != nil || string(text) != strings.Repeat("<svg>", 60_000) {
			t.Fatal(len(text), err)
		}
		for _, c := range []struct {
			method, path string
			reqHeaders   string // separated by "|"; ETAG stands for the ETag of "/a b.txt"
			status       int
			body, header string // expected in the response; the body is checked only for a status below 300
		}{
			{"GET", "/", "", 200, "home", "Content-Type: text/html; charset=utf-8"},
			{"GET", "/a%20b.txt?x", "", 200, "text", "Last-Modified: " + modified},
			{"HEAD", "/a%20b.txt", "", 200, "", "Content-Length: 4"},
			{"GET", "/docs", "", 308, "", "Location: /docs/"},
			{"GET", "/docs?a=/b", "", 308, "", "Location: /docs/?a=/b"},
			{"GET", "/docs/", "", 200, "docs", "Cache-Control: max-age=60"},
			{"GET", "/index.html/", "", 404, "", ""},
			{"GET", "/empty/", "", 404, "", ""},
			{"GET", "/none", "", 404, "", ""},
			{"POST", "/", "", 404, "", ""},
			{"GET", "/zero.css", "", 200, "", "Content-Length: 0"},
			{"GET", "/in", "", 200, "docs", ""},
			{"GET", "/out", "", 404, "", ""},
			{"GET", "/.env", "", 404, "", ""},
			{"GET", "/%2eenv", "", 404, "", ""},
			{"GET", "/docs/.git/config", "", 404, "", ""},
			{"GET", "/%2e%2e/secret.txt", "", 404, "", ""},
			{"GET", "/docs%2f..%2f..%2fsecret.txt", "", 404, "", ""},
			{"GET", "/.well-known/security.txt", "", 200, "mail", ""},
			{"GET", "/app.js", "", 200, "plain", "Vary: Accept-Encoding"},
			{"GET", "/app.js", "Accept-Encoding: gzip, br;q=0.5", 200, "br!", "Content-Encoding: br"},
			{"GET", "/app.js", "Accept-Encoding: gzip, br;q=0.0, ZSTD", 200, "zstd", "Content-Type: text/javascript; charset=utf-8"},
			{"GET", "/long.svg", "Accept-Encoding: gzip", 200, gzipped, "Content-Encoding: gzip"},
			{"GET", "/long.svg", "Accept-Encoding: gzip|Range: bytes=0-1", 206, gzipped[:2], "Vary: Accept-Encoding"},
			{"HEAD", "/long.svg", "", 200, "", "Content-Length: 300000"},
			{"GET", "/long.svg", "Accept-Encoding: identity", 200, strings.Repeat("<svg>", 60_000), "Vary: Accept-Encoding"},
			{"GET", "/stale.css", "Accept-Encoding: gzip", 200, "new", "Content-Type: text/css; charset=utf-8"},
			{"GET", "/large.bin", "", 200, large, "Accept-Ranges: bytes"},
			{"GET", "/large.bin", "Range: bytes=1999995-", 206, "56789", "Content-Range: bytes 1999995-1999999/2000000"},
			{"GET", "/large.bin", "Range: bytes=5-1000004", 206, large[5:1000005], "Content-Length: 1000000"},
			{"GET", "/large.bin", "Range: bytes=-3", 206, "789", "Content-Range: bytes 1999997-1999999/2000000"},
			{"GET", "/large.bin", "Range: bytes=2000000-", 416, "", "Content-Range: bytes */2000000"},
			{"GET", "/a%20b.txt", "Range: bytes=1-2", 206, "ex", ""},
			{"GET", "/a%20b.txt", "Range: bytes=0-0,2-3", 200, "text", ""},
			{"GET", "/a%20b.txt", "Range: bytes=1-2|If-Range: " + modified, 206, "ex", ""},
			{"GET", "/a%20b.txt", "Range: bytes=1-2|If-Range: \"other\"", 200, "text", ""},
			{"GET", "/a%20b.txt", "If-Modified-Since: " + modified, 304, "", ""},
			{"GET", "/a%20b.txt", "If-Modified-Since: Fri, 02 Jan 2026 03:04:04 GMT", 200, "text", ""},
			{"GET", "/a%20b.txt", "If-None-Match: \"x\", W/ETAG|If-Modified-Since: Fri, 02 Jan 2026 03:04:04 GMT", 304, "", ""},
			{"GET", "/a%20b.txt", "If-None-Match: \"x\"|If-Modified-Since: " + modified, 200, "text", ""},
			{"GET", "/a%20b.txt", "If-Match: \"x\"", 412, "", ""},
			{"GET", "/a%20b.txt", "If-Match: ETAG", 200, "text", ""},
			{"GET", "/a%20b.txt", "If-Unmodified-Since: Fri, 02 Jan 2026 03:04:04 GMT", 412, "", ""},
			{"GET", "/s", "", 308, "", "Location: /s/"},
			{"GET", "/s/users/7", "", 200, "home", "Content-Type: text/html; charset=utf-8"},
			{"GET", "/s/users/ann.lee", "", 200, "home", ""},
			{"GET", "/s/old.js", "", 404, "", ""},
			{"GET", "/s/docs/", "", 200, "docs", ""},
		} {
			for base, client := range clients {
				req, err := http.NewRequestWithContext(t.Context(), c.method, strings.TrimSuffix(base, "/.")+c.path, nil)
				if err != nil {
					t.Fatal(err)
				}
				for line := range strings.SplitSeq(strings.ReplaceAll(c.reqHeaders, "ETAG", etag), "|") {
					name, value, _ := strings.Cut(line, ": ")
					if name != "" {
						req.Header.Set(name, value)
					}
				}
				resp, body := fetchReq(t, client, req)
				if c.path == "/a%20b.txt?x" {
					etag = resp.Header.Get("Etag")
				}
				name, value, _ := strings.Cut(c.header, ": ")
				wrongBody := (c.status < 300 && body != c.body) || strings.Contains(body, "secret")
				wrongHeader := name != "" && resp.Header.Get(name) != value
				if resp.StatusCode != c.status || wrongBody || wrongHeader {
					t.Errorf("%s %s %s %s: %d, %d bytes, %v", resp.Proto, c.method, c.path, c.reqHeaders, resp.StatusCode, len(body), resp.Header)
				}
			}
		}
	})
}

// A request without a matching file goes to the backends, and changes to the directory take effect.
func TestFilesFallBackToBackends(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		dir := writeSite(t, map[string]string{"one/index.html": "one", "two/index.html": "two"})
		link := filepath.Join(dir, "current")
		if err := os.Symlink("one", link); err != nil {
			t.Fatal(err)
		}
		p := runProxy(t, Config{Loops: loops, Source: namedBackend(t, "app"), Routes: []Route{parseRoute(t, "/ files="+link)}})
		c := plainClient(t)
		waitForBackends(t, p, 1)
		if _, body := getWithHeaders(t, c, p, testHost, "/"); body != "one" {
			t.Errorf("%q", body)
		}
		if _, body := getWithHeaders(t, c, p, testHost, "/page"); !strings.HasPrefix(body, "app") {
			t.Errorf("%q", body)
		}
		_ = os.Remove(link)
		if err := os.Symlink("two", link); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "the new directory", func() bool { _, body := getWithHeaders(t, c, p, testHost, "/"); return body == "two" })
	})
}

// TestListing: a directory listing links to the entries that a client may request, and follows
// changes.
func TestListing(t *testing.T) {
	dir := writeSite(t, map[string]string{
		"www/a b&c.txt": "text", "www/x:1": "colon", "www/sub/one": "1", "www/home/index.html": "home", "www/.env": "secret", "www/Z/.git/config": "secret", "secret.txt": "secret",
	})
	if err := os.Symlink("../secret.txt", filepath.Join(dir, "www/out")); err != nil {
		t.Fatal(err)
	}
	for i := range 200 { // makes the listing larger than the files that are cached
		if err := os.MkdirAll(filepath.Join(dir, "www/many", fmt.Sprintf("%0200d", i)), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	links := regexp.MustCompile(`href="([^"]*)"`)
	forEachEngine(t, func(t *testing.T, loops int) {
		p := runProxy(t, Config{Loops: loops, Source: Static(nil), Routes: []Route{
			parseRoute(t, "/ files="+dir+"/www listing=on"), parseRoute(t, "/f files="+dir+"/www listing=on"), parseRoute(t, "/none files="+dir+"/www"),
		}})
		c := plainClient(t)
		listed := func(path string) (all string) {
			_, body := getWithHeaders(t, c, p, testHost, path)
			for _, link := range links.FindAllStringSubmatch(body, -1) {
				all += link[1] + " "
			}
			return all
		}
		for path, want := range map[string]string{
			"/": "./home/ ./many/ ./sub/ ./Z/ ./a%20b&amp;c.txt ./x:1 ", "/f/": "../ ./home/ ./many/ ./sub/ ./Z/ ./a%20b&amp;c.txt ./x:1 ",
			"/sub/": "../ ./one ", "/Z/": "../ ", "/home/": "", "/none/sub/": "", "/Z/.git/": "",
		} {
			if got := listed(path); got != want {
				t.Errorf("%s: %s", path, got)
			}
		}
		if _, body := getWithHeaders(t, c, p, testHost, "/home/"); body != "home" {
			t.Errorf("%q", body)
		}
		for range 3 {
			if n := strings.Count(listed("/many/"), " "); n != 201 { // 200 entries and the parent
				t.Errorf("%d links", n)
			}
		}
		more := filepath.Join(dir, "www/sub/two")
		if err := os.WriteFile(more, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "the new file", func() bool { return listed("/sub/") == "../ ./one ./two " })
		if err := os.Remove(more); err != nil {
			t.Fatal(err)
		}
	})
}
