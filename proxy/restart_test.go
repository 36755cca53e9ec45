package proxy

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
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
	ln, err := net.Listen("tcp", r.addr)
	if err != nil {
		r.t.Fatal(err)
	}
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "here") })}
	r.ln, r.srv = ln, srv
	go func() { _ = srv.Serve(ln) }()
}

// stop closes the listener too, which the server does not know before Serve has begun.
func (r *restartable) stop() { _, _ = r.ln.Close(), r.srv.Close() }

func newRestartable(t *testing.T) *restartable {
	r := &restartable{t: t, addr: testkit.Addr(t)}
	r.start()
	return r
}

// TestLastServerRestarts: requests wait while the only server is restarted, and fail at once when it has
// been away for long.
func TestLastServerRestarts(t *testing.T) {
	engines(t, func(t *testing.T, loops int) {
		t.Parallel()
		r := newRestartable(t)
		const hold = 2 * time.Second
		p := run(t, Config{Loops: loops, Hold: hold, Source: Static([]Backend{backend(t, "a", r.addr)})})
		url := "http://" + p.Addrs()["proxy"]
		c := fetcher(t)
		if _, body := fetch(t, c, "GET", url, nil); body != "here" {
			t.Fatal(body)
		}
		r.stop()
		var failed atomic.Int64
		ended := make(chan struct{}, 10)
		for range cap(ended) {
			go func() {
				defer func() { ended <- struct{}{} }()
				if resp, err := c.Post(url, "text/plain", strings.NewReader("x")); err != nil || resp.StatusCode != 200 {
					failed.Add(1)
				} else {
					_ = resp.Body.Close()
				}
			}()
		}
		<-time.After(200 * time.Millisecond) // they wait
		r.start()
		for range cap(ended) {
			<-ended
		}
		if n := failed.Load(); n > 0 {
			t.Errorf("%d requests failed during a restart", n)
		}
		r.stop()
		deadline := time.Now().Add(20 * time.Second)
		for began := time.Now(); ; began = time.Now() { // the first ones wait
			resp, body := fetch(t, c, "GET", url, nil)
			if took := time.Since(began); resp.StatusCode == 503 && took < hold/4 {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("still %d %s", resp.StatusCode, body)
			}
		}
		_ = r.srv.Shutdown(context.Background())
	})
}
