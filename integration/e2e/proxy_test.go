//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
	"pingd/proxy"
)

// getLoad sends GET requests to a proxy until check is called, by default about 1,000 per second.
type getLoad struct {
	done               atomic.Int64 // completed requests, including failures
	failed             atomic.Int64
	allowedTruncations atomic.Int64          // how many truncated responses are tolerated
	firstErr           atomic.Pointer[error] // the first failure
	stop               func()
}

// By default, getClients clients each send a request every getInterval.
const getClients, getInterval = 20, 20 * time.Millisecond

// startGetLoad starts the default load. Every response must have the body want.
func startGetLoad(t *testing.T, url, want string) *getLoad {
	t.Helper()
	return startGetLoadWith(t, &http.Transport{MaxIdleConnsPerHost: getClients, DisableCompression: true}, getClients, url, want)
}

func startGetLoadWith(t *testing.T, transport *http.Transport, clients int, url, want string) *getLoad {
	t.Helper()
	g := &getLoad{}
	client := &http.Client{Transport: transport, Timeout: visitTimeout}
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for range clients {
		wg.Go(func() {
			tick := time.NewTicker(getInterval)
			defer tick.Stop()
			for {
				select {
				case <-stop:
					return
				case <-tick.C:
				}
				err := getOnce(client, url, want)
				if errors.Is(err, io.ErrUnexpectedEOF) && g.allowedTruncations.Add(-1) >= 0 {
					err = nil
				}
				if err != nil {
					g.failed.Add(1)
					g.firstErr.CompareAndSwap(nil, &err)
				}
				g.done.Add(1)
			}
		})
	}
	g.stop = sync.OnceFunc(func() {
		close(stop)
		wg.Wait()
		transport.CloseIdleConnections()
	})
	t.Cleanup(g.stop)
	return g
}

// getOnce returns an error unless the response has status 200 and the body want. An empty want
// matches any body.
func getOnce(client *http.Client, url, want string) error {
	res, err := client.Get(url)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err == nil && (res.StatusCode != http.StatusOK || (want != "" && string(body) != want)) {
		err = fmt.Errorf("%s: %s", res.Status, body)
	}
	return err
}

// awaitResponses waits until n more requests have completed.
func (g *getLoad) awaitResponses(t *testing.T, n int64) {
	t.Helper()
	until := g.done.Load() + n
	testkit.Await(t, func(context.Context) error {
		if g.done.Load() < until {
			return errors.New("too few requests have completed")
		}
		return nil
	})
}

// check stops the load and fails the test if a client saw a failure.
func (g *getLoad) check(t *testing.T) {
	t.Helper()
	g.stop()
	if n := g.failed.Load(); n > 0 {
		t.Errorf("%d of %d requests failed, the first with: %v", n, g.done.Load(), *g.firstErr.Load())
	}
}

// backendStatus returns a backend's entry in the proxy's status.
func backendStatus(ctx context.Context, admin, addr string) (proxy.BackendStatus, error) {
	var s proxy.Status
	if err := roleStatus(ctx, admin, "proxy", &s); err != nil {
		return proxy.BackendStatus{}, err
	}
	for _, b := range s.Backends {
		if b.Addr == addr {
			return b, nil
		}
	}
	return proxy.BackendStatus{}, fmt.Errorf("no backend %s in %+v", addr, s.Backends)
}

// awaitInRotation waits until the proxy sends requests to a backend.
func awaitInRotation(t *testing.T, admin, addr string) {
	t.Helper()
	awaitRotation(t, admin, addr, true)
}

// awaitOutOfRotation waits until the proxy sends no requests to a backend.
func awaitOutOfRotation(t *testing.T, admin, addr string) {
	t.Helper()
	awaitRotation(t, admin, addr, false)
}

// awaitRotation waits until a backend is in rotation if wantUp is set, and out of rotation
// otherwise.
func awaitRotation(t *testing.T, admin, addr string, wantUp bool) {
	t.Helper()
	testkit.Await(t, func(ctx context.Context) error {
		b, err := backendStatus(ctx, admin, addr)
		if err == nil && (b.State == "UP") != wantUp {
			err = fmt.Errorf("backend %s is %s", addr, b.State)
		}
		return err
	})
}

// maxRemovalTime is the promised time to take a killed backend out of rotation under load.
const maxRemovalTime = 100 * time.Millisecond

func restartBackend(t *testing.T, admin string, app *thirdparty.Proxy) {
	t.Helper()
	if err := app.Restart(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	awaitInRotation(t, admin, app.Addr)
}

// Clients see no failure while backends are killed, come back, and go through a rolling restart.
// This holds for both proxy engines, event loops and goroutines.
func TestClientsSeeNoBackendFaults(t *testing.T) {
	for name, loops := range map[string]string{"loops": "0", "goroutines": "-1"} {
		t.Run(name, func(t *testing.T) { testBackendFaults(t, "--proxy-loops="+loops) })
	}
}

func testBackendFaults(t *testing.T, args ...string) {
	testkit.Need(t, "nginx", "nginx-light")
	lab := procs.ForTest(t)
	var apps []*thirdparty.Proxy
	for i := range 3 {
		app, err := thirdparty.StartBackend(testkit.Context(t), lab, fmt.Sprintf("app%d", i+1), "hello")
		if err != nil {
			t.Fatal(err)
		}
		apps = append(apps, app)
		args = append(args, "--backend="+app.Addr)
	}
	p := startSingle(t, lab, "front", "proxy", args...)
	for _, app := range apps {
		awaitInRotation(t, p.Admin, app.Addr)
	}
	load := startGetLoad(t, "http://"+p.Proxy+"/", "hello")
	load.awaitResponses(t, 500)

	t.Run("kill -9", func(t *testing.T) {
		killed := time.Now()
		if err := apps[0].Kill(); err != nil {
			t.Fatal(err)
		}
		awaitOutOfRotation(t, p.Admin, apps[0].Addr)
		testkit.CheckDuration(t, "from kill -9 to out of rotation", time.Since(killed), maxRemovalTime)
		before, err := backendStatus(testkit.Context(t), p.Admin, apps[0].Addr)
		if err != nil {
			t.Fatal(err)
		}
		load.awaitResponses(t, 500)
		after, err := backendStatus(testkit.Context(t), p.Admin, apps[0].Addr)
		if err != nil {
			t.Fatal(err)
		}
		if after.Requests != before.Requests {
			t.Errorf("%d requests went to a dead backend", after.Requests-before.Requests)
		}
	})
	t.Run("return", func(t *testing.T) {
		began := time.Now()
		restartBackend(t, p.Admin, apps[0])
		t.Logf("back in rotation %s after its restart", time.Since(began))
		before, err := backendStatus(testkit.Context(t), p.Admin, apps[0].Addr)
		if err != nil {
			t.Fatal(err)
		}
		load.awaitResponses(t, 300)
		after, err := backendStatus(testkit.Context(t), p.Admin, apps[0].Addr)
		if err != nil {
			t.Fatal(err)
		}
		if after.Requests == before.Requests {
			t.Error("a restarted backend gets no requests")
		}
	})
	t.Run("rolling restart", func(t *testing.T) {
		for _, app := range apps {
			if err := app.Terminate(testkit.Context(t)); err != nil {
				t.Fatal(err)
			}
			awaitOutOfRotation(t, p.Admin, app.Addr)
			restartBackend(t, p.Admin, app)
		}
		load.awaitResponses(t, 300)
	})
	load.check(t)
	t.Logf("%d requests, %d failed", load.done.Load(), load.failed.Load())
	if err := p.Terminate(testkit.Context(t)); err != nil {
		t.Error(err)
	}
}
