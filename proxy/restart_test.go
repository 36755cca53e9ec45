package proxy

import (
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// restartable is a server that can stop and start again at its address.
type restartable struct {
	t    *testing.T
	addr string
	ln   net.Listener
	srv  *http.Server
}

func (r *restartable) start() {
	r.t.Helper()
	ln := testkit.ListenOn(r.t, r.addr)
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "here") })}
	// Only on a real socket can the proxy see that the server has closed an idle connection.
	srv.SetKeepAlivesEnabled(!testkit.Simulated(r.t))
	r.ln, r.srv = ln, srv
	go func() { _ = srv.Serve(ln) }()
}

// stop closes the listener too, which the server does not know before Serve has begun.
func (r *restartable) stop() { _, _ = r.ln.Close(), r.srv.Close() }

func newRestartable(t *testing.T) *restartable {
	r := &restartable{t: t, addr: testkit.Addr(t)}
	r.start()
	t.Cleanup(r.stop)
	return r
}

// TestLastServerRestarts: requests wait while the only server is restarted.
func TestLastServerRestarts(t *testing.T) {
	engines(t, func(t *testing.T, loops int) {
		r := newRestartable(t)
		p := run(t, Config{Loops: loops, Hold: testkit.Patience, Source: Static([]Backend{backend(t, "a", r.addr)})})
		url := "http://" + p.Addrs()["proxy"]
		c := fetcher(t)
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

// TestLastServerStaysAway: requests wait for the only server no longer than Hold, and after that fail at once.
func TestLastServerStaysAway(t *testing.T) {
	simulate(t, func(t *testing.T) { testLastServerStaysAway(t, 0) })
}

// testLastServerStaysAway accepts a delay of up to tolerance for a request that should fail at once.
func testLastServerStaysAway(t *testing.T, tolerance time.Duration) {
	const hold = 2 * time.Second
	r := newRestartable(t)
	p := run(t, Config{Hold: hold, Source: Static([]Backend{backend(t, "a", r.addr)})})
	settled(t, p, 1)
	c := fetcher(t)
	r.stop()
	fail := func() time.Duration {
		began := time.Now()
		if resp, body := ask(t, c, p, "h", "/"); resp.StatusCode != 503 {
			t.Errorf("%s %q", resp.Status, body)
		}
		return time.Since(began)
	}
	if took := fail(); took < hold || took > 2*hold {
		t.Errorf("the first request failed after %v", took)
	}
	if took := fail(); took > tolerance {
		t.Errorf("a later request failed after %v", took)
	}
}
