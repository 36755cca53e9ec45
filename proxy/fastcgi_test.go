package proxy

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/fcgi"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"pingd/integration/testkit"
)

// startFastCGI serves FastCGI on ln until the test ends, and returns its address.
func startFastCGI(t *testing.T, ln net.Listener, h http.HandlerFunc) (addr string) {
	t.Helper()
	var wg sync.WaitGroup
	wg.Go(func() { _ = fcgi.Serve(ln, h) })
	t.Cleanup(func() { _ = ln.Close(); wg.Wait() })
	return ln.Addr().String()
}

// TestFastCGI: a FastCGI application works like any other backend, together with the static files
// in its directory.
func TestFastCGI(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		// The application responds with the method, the script that it was asked to run, and the
		// request body.
		addr := startFastCGI(t, testkit.Listen(t), func(w http.ResponseWriter, r *http.Request) {
			env := fcgi.ProcessEnv(r)
			if r.URL.Path == "/big" {
				_, _ = io.Copy(w, r.Body)
				return
			}
			w.Header().Set("X-From", r.RemoteAddr[:strings.LastIndexByte(r.RemoteAddr, ':')])
			if r.URL.Path == "/teapot" {
				w.WriteHeader(http.StatusTeapot)
			}
			body, _ := io.ReadAll(r.Body)
			_, _ = fmt.Fprintf(w, "%s %s %s", r.Method, strings.TrimPrefix(env["SCRIPT_FILENAME"], env["DOCUMENT_ROOT"]), body)
		})
		// No response may contain "secret", the source code of the scripts.
		dir := writeSite(t, map[string]string{"index.php": "secret", "index.html": "no", "admin/index.php": "secret", "a.css": "css", "conf.php.bak": "secret", "docs/index.html": "docs"})
		big := bytes.Repeat([]byte("0123456789abcdef"), 50_000)
		p, pool := runWithTLS(t, Config{
			Loops: loops, Source: Static(nil), Trusted: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")},
			Routes: []Route{
				parseRoute(t, "/="+addr+" proto=fastcgi files="+dir+" fallback=/index.php response-header=X-Rule:1"),
				parseRoute(t, "/plain files="+dir), parseRoute(t, "/strict="+addr+" proto=fastcgi fastcgi-root=/srv"),
			},
		})
		// The keys are base URLs. The suffix "/." only tells the HTTP/2 client's key apart.
		clients := clientsByProtocol(t, p, pool)
		for _, c := range []struct {
			method, path, sent string // sent is the request body
			status             int
			want               string // the response body; not checked if empty
		}{
			{"GET", "/", "", 200, "GET /index.php "},
			{"HEAD", "/", "", 200, ""},
			{"GET", "/any/page?x=1", "", 200, "GET /index.php "},
			{"POST", "/admin/", "hello", 200, "POST /admin/index.php hello"},
			{"GET", "/admin", "", 308, ""},
			{"GET", "/admin/index.php/x", "", 200, "GET /admin/index.php "},
			{"GET", "/a.css", "", 200, "css"},
			{"GET", "/docs/", "", 200, "docs"},
			{"GET", "/conf.php.bak", "", 200, "GET /index.php "},
			{"GET", "/index.ph%70", "", 200, "GET /index.php "},
			{"PUT", "/teapot", "x", 418, "PUT /index.php x"},
			{"POST", "/big", string(big), 200, string(big)},
			{"GET", "/plain/index.php", "", 404, ""},
			{"GET", "/strict/none", "", 404, "there is no such file or script\n"},
			{"POST", "/strict/a.php", "x", 200, "POST /strict/a.php x"},
		} {
			for base, client := range clients {
				// The second reader hides the length of the body, so the request has no
				// Content-Length.
				bodies := []io.Reader{strings.NewReader(c.sent), io.MultiReader(strings.NewReader(c.sent))}
				if c.sent == "" {
					bodies = []io.Reader{nil}
				}
				for _, sent := range bodies {
					req, err := http.NewRequestWithContext(t.Context(), c.method, strings.TrimSuffix(base, "/.")+c.path, sent)
					if err != nil {
						t.Fatal(err)
					}
					req.Header.Set("X-Forwarded-For", "192.0.2.7")
					resp, got := fetchReq(t, client, req)
					if resp.StatusCode != c.status || (c.want != "" && got != c.want) || strings.Contains(got, "secret") {
						t.Errorf("%s %s %s: %d, %d bytes %.50q", resp.Proto, c.method, c.path, resp.StatusCode, len(got), got)
					}
					if from := resp.Header.Get("X-From"); from != "" && from != "192.0.2.7" {
						t.Errorf("%s: the application saw the client address %s", c.path, from)
					}
				}
			}
		}
	})
}

// TestFastCGIRewritten: the rewritten path selects the script, and REQUEST_URI is the path that the
// client sent.
func TestFastCGIRewritten(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		addr := startFastCGI(t, testkit.Listen(t), func(w http.ResponseWriter, r *http.Request) {
			_, _ = fmt.Fprintf(w, "%s %s %q", fcgi.ProcessEnv(r)["SCRIPT_FILENAME"], r.URL.RequestURI(), r.Header["X-Pingd-Asked"])
		})
		p := runProxy(t, Config{Loops: loops, Source: Static(nil), Routes: []Route{
			parseRoute(t, `/=`+addr+` proto=fastcgi fastcgi-root=/srv rewrite=^/(\d+)/(\w+)$:/show.php?id=$1`),
		}})
		for target, want := range map[string]string{
			"/7/chair?x=%20": "/srv/show.php /7/chair?x=%20 []",
			"/a.php?x=1":     "/srv/a.php /a.php?x=1 []",
		} {
			// The proxy passes the original path in X-Pingd-Asked internally, so a client's own
			// header must have no effect.
			if _, got := getWithHeaders(t, plainClient(t), p, testHost, target, "X-Pingd-Asked: /forged"); got != want {
				t.Errorf("%s: got %s, want %s", target, got, want)
			}
		}
	})
}

// TestFastCGIFails: requests are retried as for any other backend, and the client can detect a
// truncated response.
func TestFastCGIFails(t *testing.T) {
	inBothTiers(t, func(t *testing.T) {
		var dropsLeft atomic.Int64 // how many more requests the backend drops without a response
		ln := testkit.Listen(t)
		// A FastCGI record (version 1, type STDOUT, request 1, 9 bytes) with a header and one byte of body.
		// The record that would end the response never follows.
		const firstRecord = "\x01\x06\x00\x01\x00\x09\x00\x00A: b\r\n\r\nx"
		go func() {
			for {
				c, err := ln.Accept()
				if err != nil {
					return
				}
				go func() {
					defer c.Close()
					buf := make([]byte, 4096)
					if n, _ := c.Read(buf); n == 0 { // a health check
						return
					}
					if dropsLeft.Add(-1) < 0 {
						_, _ = io.WriteString(c, firstRecord)
					}
				}()
			}
		}()
		p := runProxy(t, Config{Source: Static([]Backend{mustParseBackend(t, "a", ln.Addr().String()+" proto=fastcgi fastcgi-root=/srv fastcgi-script=/x.php")})})
		url := "http://" + p.Addrs()["proxy"]
		dropsLeft.Store(1)
		resp, err := plainClient(t).Get(url) // succeeds on the retry
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if text, err := io.ReadAll(resp.Body); err == nil || string(text) != "x" || resp.Header.Get("A") != "b" {
			t.Errorf("%q, %v", text, err)
		}
		// A POST that the backend may have received is not retried.
		dropsLeft.Store(1)
		if resp, _ := fetch(t, plainClient(t), "POST", url, strings.NewReader("x")); resp.StatusCode != http.StatusBadGateway {
			t.Errorf("status %d", resp.StatusCode)
		}
	})
}
