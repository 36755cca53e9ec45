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

// getting sends about 1,000 GETs a second to a proxy until check is called.
type getting struct {
	done   atomic.Int64 // answered, correctly or not
	failed atomic.Int64
	mayCut atomic.Int64          // responses whose server was killed long after their beginning
	first  atomic.Pointer[error] // the first failure
	end    func()
}

const getters, getEvery = 20, 20 * time.Millisecond

func startGetting(t *testing.T, url, want string) *getting {
	t.Helper()
	return startGettingOver(t, &http.Transport{MaxIdleConnsPerHost: getters, DisableCompression: true}, getters, url, want)
}

func startGettingOver(t *testing.T, transport *http.Transport, clients int, url, want string) *getting {
	t.Helper()
	g := &getting{}
	client := &http.Client{Transport: transport, Timeout: visitTimeout}
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for range clients {
		wg.Go(func() {
			tick := time.NewTicker(getEvery)
			defer tick.Stop()
			for {
				select {
				case <-stop:
					return
				case <-tick.C:
				}
				err := getOnce(client, url, want)
				if errors.Is(err, io.ErrUnexpectedEOF) && g.mayCut.Add(-1) >= 0 {
					err = nil
				}
				if err != nil {
					g.failed.Add(1)
					g.first.CompareAndSwap(nil, &err)
				}
				g.done.Add(1)
			}
		})
	}
	g.end = sync.OnceFunc(func() {
		close(stop)
		wg.Wait()
		transport.CloseIdleConnections()
	})
	t.Cleanup(g.end)
	return g
}

// getOnce returns an error if the answer is not 200 with this text, or with any if want is empty.
func getOnce(client *http.Client, url, want string) error {
	res, err := client.Get(url)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err == nil && (res.StatusCode != http.StatusOK || want != "" && string(body) != want) {
		err = fmt.Errorf("%s: %s", res.Status, body)
	}
	return err
}

// more waits until n further requests have been answered.
func (g *getting) more(t *testing.T, n int64) {
	t.Helper()
	until := g.done.Load() + n
	testkit.Await(t, func(context.Context) error {
		if g.done.Load() < until {
			return errors.New("no request is answered")
		}
		return nil
	})
}

// check ends the load and fails the test if a client saw a failure.
func (g *getting) check(t *testing.T) {
	t.Helper()
	g.end()
	if n := g.failed.Load(); n > 0 {
		t.Errorf("%d of %d requests failed, the first with: %v", n, g.done.Load(), *g.first.Load())
	}
}

// row returns a backend's row of the proxy's status.
func row(ctx context.Context, admin, addr string) (proxy.BackendStatus, error) {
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

// rotation waits until a backend is in rotation, or out of it.
func rotation(t *testing.T, admin, addr string, in bool) {
	t.Helper()
	testkit.Await(t, func(ctx context.Context) error {
		b, err := row(ctx, admin, addr)
		if err == nil && (b.State == "UP") != in {
			err = fmt.Errorf("backend %s is %s", addr, b.State)
		}
		return err
	})
}

// outWithin is the promised time to take a killed backend out of rotation under load.
const outWithin = 100 * time.Millisecond

func restart(t *testing.T, admin string, app *thirdparty.Proxy) {
	t.Helper()
	if err := app.Restart(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	rotation(t, admin, app.Addr, true)
}

// Visitors see no failure while backends are killed, come back and are restarted one after the
// other, with event loops and with goroutines.
func TestVisitorsSeeNoBackendFaults(t *testing.T) {
	for name, loops := range map[string]string{"loops": "0", "goroutines": "-1"} {
		t.Run(name, func(t *testing.T) { hidesFaults(t, "--proxy-loops="+loops) })
	}
}

func hidesFaults(t *testing.T, args ...string) {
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
		rotation(t, p.Admin, app.Addr, true)
	}
	load := startGetting(t, "http://"+p.Proxy+"/", "hello")
	load.more(t, 500)

	t.Run("kill -9", func(t *testing.T) {
		killed := time.Now()
		if err := apps[0].Kill(); err != nil {
			t.Fatal(err)
		}
		rotation(t, p.Admin, apps[0].Addr, false)
		testkit.CheckDuration(t, "from kill -9 to out of rotation", time.Since(killed), outWithin)
		before, err := row(testkit.Context(t), p.Admin, apps[0].Addr)
		if err != nil {
			t.Fatal(err)
		}
		load.more(t, 500)
		after, err := row(testkit.Context(t), p.Admin, apps[0].Addr)
		if err != nil {
			t.Fatal(err)
		}
		if after.Requests != before.Requests {
			t.Errorf("%d requests went to a dead backend", after.Requests-before.Requests)
		}
	})
	t.Run("back", func(t *testing.T) {
		began := time.Now()
		restart(t, p.Admin, apps[0])
		t.Logf("back in rotation %s after its restart", time.Since(began))
		before, err := row(testkit.Context(t), p.Admin, apps[0].Addr)
		if err != nil {
			t.Fatal(err)
		}
		load.more(t, 300)
		after, err := row(testkit.Context(t), p.Admin, apps[0].Addr)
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
			rotation(t, p.Admin, app.Addr, false)
			restart(t, p.Admin, app)
		}
		load.more(t, 300)
	})
	load.check(t)
	t.Logf("%d requests, %d failed", load.done.Load(), load.failed.Load())
	if err := p.Terminate(testkit.Context(t)); err != nil {
		t.Error(err)
	}
}
