package proxy

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// restartableBackend is a server that can stop and start again at its address.
type restartableBackend struct {
	t    *testing.T
	addr string
	ln   net.Listener
	srv  *http.Server
}

func (r *restartableBackend) start() {
	r.t.Helper()
	ln := testkit.ListenOn(r.t, r.addr)
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "here") })}
	// Only on a real socket can the proxy see that the server has closed an idle connection.
	srv.SetKeepAlivesEnabled(!testkit.Simulated(r.t))
	r.ln, r.srv = ln, srv
	go func() { _ = srv.Serve(ln) }()
}

// stop closes the listener as well, because http.Server does not know of it until Serve has begun.
func (r *restartableBackend) stop() { _, _ = r.ln.Close(), r.srv.Close() }

func newRestartableBackend(t *testing.T) *restartableBackend {
	r := &restartableBackend{t: t, addr: testkit.Addr(t)}
	r.start()
	t.Cleanup(r.stop)
	return r
}

// Requests wait while the only backend is restarted.
func TestLastBackendRestarts(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		r := newRestartableBackend(t)
		p := runProxy(t, Config{Loops: loops, Hold: testkit.Patience, Source: Static([]Backend{mustParseBackend(t, "a", r.addr)})})
		url := "http://" + p.Addrs()["proxy"]
		c := plainClient(t)
		if _, body := fetch(t, c, "GET", url, nil); body != "here" {
			t.Fatal(body)
		}
		r.stop()
		const requests = 10
		var wg sync.WaitGroup
		defer wg.Wait()
		for range requests {
			wg.Go(func() {
				resp, err := c.Post(url, "text/plain", strings.NewReader("x"))
				if err != nil {
					t.Error(err)
					return
				}
				defer resp.Body.Close()
				if resp.StatusCode != 200 {
					t.Errorf("%s during a restart", resp.Status)
				}
			})
		}
		testkit.Eventually(t, "all requests to be queued", func() bool { return p.services[0].Set.Waiting() == requests })
		r.start()
	})
}

// Requests wait at most Hold for the only backend to return. Later requests fail at once.
func TestLastBackendStaysDown(t *testing.T) {
	simulate(t, func(t *testing.T) { testLastBackendStaysDown(t, 0 /* tolerance */) })
}

// testLastBackendStaysDown accepts a delay of up to tolerance for a request that should fail at
// once.
func testLastBackendStaysDown(t *testing.T, tolerance time.Duration) {
	const hold = 2 * time.Second
	r := newRestartableBackend(t)
	p := runProxy(t, Config{Hold: hold, Source: Static([]Backend{mustParseBackend(t, "a", r.addr)})})
	waitForBackends(t, p, 1)
	c := plainClient(t)
	r.stop()
	timeFailedRequest := func() time.Duration {
		began := time.Now()
		if resp, body := getWithHeaders(t, c, p, testHost, "/"); resp.StatusCode != 503 {
			t.Errorf("%s %q", resp.Status, body)
		}
		return time.Since(began)
	}
	if took := timeFailedRequest(); took < hold || took > 2*hold {
		t.Errorf("the first request failed after %v", took)
	}
	if took := timeFailedRequest(); took > tolerance {
		t.Errorf("a later request failed after %v", took)
	}
}

// CloseTunnels ends upgraded connections, and leaves ordinary requests alone.
func TestCloseTunnels(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Upgrade") == "" {
				_, _ = io.WriteString(w, "here")
			} else if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				defer conn.Close()
				_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n")
				_, _ = io.Copy(io.Discard, conn)
			}
		})}
		ln := testkit.Listen(t)
		go func() { _ = srv.Serve(ln) }()
		t.Cleanup(func() { _ = srv.Close() })
		p := runProxy(t, Config{Loops: loops, Source: Static([]Backend{mustParseBackend(t, "a", ln.Addr().String())})})

		conn := testkit.Dial(t, p.Addrs()["proxy"])
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
		_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n")
		if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, "101") {
			t.Fatal(line, err)
		}
		p.CloseTunnels()
		if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error("the tunnel stays open")
		}
		if _, body := fetch(t, plainClient(t), "GET", "http://"+p.Addrs()["proxy"], nil); body != "here" {
			t.Error(body)
		}
	})
}
