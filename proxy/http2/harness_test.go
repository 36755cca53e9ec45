package http2

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// listen serves unencrypted HTTP/2 on a free port until the test ends. It returns the
// address and a function that stops it gracefully.
func listen(t testing.TB, cfg ServerConfig) (addr string, stop func()) {
	t.Helper()
	ln := testkit.Listen(t)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { Serve(ctx, c, nil, cfg) })
		}
	})
	stop = sync.OnceFunc(func() {
		cancel()
		_ = ln.Close()
		wg.Wait()
	})
	t.Cleanup(stop)
	return ln.Addr().String(), stop
}

// handle serves one request with h, which reads and writes HTTP/1.1.
func handle(t testing.TB, h func(w io.Writer, r *http.Request) error) func(net.Conn) {
	return func(c net.Conn) {
		r, err := http.ReadRequest(bufio.NewReader(c))
		if err != nil {
			return // canceled or malformed: h2spec sends both
		}
		if err := h(c, r); err != nil && t != nil {
			t.Log(err)
		}
	}
}

// echo responds with the method, the host, the URL, the length of the body and the trailers.
func echo(w io.Writer, r *http.Request) error {
	n, err := io.Copy(io.Discard, r.Body)
	if err != nil {
		return err
	}
	body := fmt.Sprintf("%s %s %s %d %v", r.Method, r.Host, r.URL, n, r.Trailer)
	if r.Method == "HEAD" {
		_, err = fmt.Fprintf(w, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", len(body))
		return err
	}
	_, err = fmt.Fprintf(w, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\nX-From: echo\r\nConnection: close\r\n\r\n%s", len(body), body)
	return err
}

// transport returns Go's client for unencrypted HTTP/2.
func transport(t testing.TB) *http.Client {
	t.Helper()
	tr := simhttp.Transport(t)
	tr.DisableCompression, tr.Protocols = true, new(http.Protocols)
	tr.Protocols.SetUnencryptedHTTP2(true)
	return &http.Client{Transport: tr}
}

// do sends a request, and returns the response with its complete body.
func do(t testing.TB, c *http.Client, method, url string, body io.Reader) (*http.Response, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(testkit.Context(t), method, url, body)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("%s %s: %v after %q", method, url, err, text[:min(len(text), 100)])
	}
	return resp, string(text)
}

func wantContains(t testing.TB, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("%q is not in %q", want, got)
	}
}
