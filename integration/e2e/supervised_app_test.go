//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"pingd/integration/clients"
	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// Users can run their own program behind the proxy with "pingd run", and reload it without losing a
// request. In this test the program is another pingd proxy that serves a fixed response.
func TestSupervisedApplicationReloads(t *testing.T) {
	t.Parallel()
	lab := procs.ForTest(t)
	p := startSingle(t, lab, "one", "store,proxy,monitor", "run", "--copies=2", fmt.Sprintf("--app-ports=%d", testkit.Ports(t, 4)), "--",
		// The address ends in a colon, as if the user's shell had expanded $PORT to nothing. "pingd
		// run" appends each instance's port to such an argument.
		pingdPath(t), "--role=proxy", "--admin-addr=off", "--proxy-addr=127.0.0.1:", "--route=/ answer=200:hello")
	url := "http://" + p.Proxy + "/"
	awaitBody(t, url, "hello")
	testkit.Await(t, func(ctx context.Context) error {
		text, err := getter("http://" + p.Admin + "/status")(ctx)
		if strings.Count(text, `"state": "serving"`)+strings.Count(text, `"state":"serving"`) == 2 {
			return nil
		}
		return fmt.Errorf("want two serving instances: %.2000s %w", text, err)
	})
	reloaded := make(chan error, 1)
	go func() {
		out, err := exec.CommandContext(testkit.Context(t), pingdPath(t), "reload", "--admin-addr="+p.Admin).CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%w: %s", err, out)
		}
		reloaded <- err
	}()
	for n := 0; ; n++ {
		select {
		case err := <-reloaded:
			if err != nil {
				t.Error(err)
			}
			t.Logf("%d requests during the reload", n)
			return
		default:
		}
		resp, err := http.Get(url)
		if err != nil {
			t.Fatal(err)
		}
		if resp.StatusCode != http.StatusOK {
			t.Errorf("request %d got %s", n, resp.Status)
		}
		_ = resp.Body.Close()
	}
}

// haproxyConfig is a typical HAProxy configuration for three backends. The fourth backend is the
// port of a replacement instance.
const haproxyConfig = `global
    log 127.0.0.1 local0
    maxconn 4096
    daemon

defaults
    mode http
    option redispatch
    retries 2
    balance roundrobin
    timeout connect 5000ms
    timeout client 5000ms
    timeout server 5000ms

frontend main
    bind %s
    default_backend webserver

backend webserver
    server app1 127.0.0.1:%d check inter 200 rise 2 fall 5
    server app2 127.0.0.1:%d check inter 200 rise 2 fall 5
    server app3 127.0.0.1:%d check inter 200 rise 2 fall 5
    server app4 127.0.0.1:%d check inter 200 rise 2 fall 5
`

// startImportedProxy converts haproxyConfig, with backends at the given ports, to pingd's settings
// and starts a proxy with them.
func startImportedProxy(t *testing.T, lab *procs.Lab, ports []any) (addr string) {
	t.Helper()
	addr, err := lab.Addr()
	if err != nil {
		t.Fatal(err)
	}
	cfg, settings := filepath.Join(t.TempDir(), "haproxy.cfg"), filepath.Join(t.TempDir(), "pingd.conf")
	if err := os.WriteFile(cfg, fmt.Appendf(nil, haproxyConfig, append([]any{addr}, ports...)...), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(settings, []byte(mustRun(t, "import", cfg)), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := lab.Start(testkit.Context(t), procs.Spec{Name: "front", Path: pingdPath(t), Args: []string{"--config=" + settings, "--admin-addr=off"}}); err != nil {
		t.Fatal(err)
	}
	return addr
}

// A typical stack of HAProxy, gunicorn, Django and Redis with Sentinel runs on pingd with unchanged
// files. No request fails while the application's instances are killed one by one and then
// reloaded.
func TestImportedHAProxyStack(t *testing.T) {
	if out, err := exec.CommandContext(testkit.Context(t), clients.DebianPython, "-c", "import django, redis.sentinel, gunicorn").CombinedOutput(); err != nil {
		t.Fatalf("install the Debian packages gunicorn, python3-django and python3-redis: %s", out)
	}
	lab := procs.ForTest(t)
	files, err := filepath.Abs("../testdata/applications")
	if err != nil {
		t.Fatal(err)
	}
	var ports [4]any // three instances and one replacement
	firstPort := testkit.Ports(t, len(ports))
	for i := range ports {
		ports[i] = firstPort + i
	}
	stack := startSingle(t, lab, "stack", "store,proxy,monitor", "run", "--copies=3", fmt.Sprintf("--app-ports=%d", ports[0]), "--",
		clients.DebianPython, "-B", "-m", "gunicorn", "--preload", "--chdir="+files, "visits:application", "-b", "127.0.0.1:$PORT")

	front := startImportedProxy(t, lab, ports[:])

	// awaitServing waits until all instances are serving and none of them is in oldPIDs.
	awaitServing := func(oldPIDs map[int]bool) (pids []int) {
		testkit.Await(t, func(ctx context.Context) error {
			var s struct {
				Copies []struct {
					Name, State string
					PID         int
				}
			}
			err := roleStatus(ctx, stack.Admin, "program", &s)
			pids = nil
			for _, c := range s.Copies {
				if c.State != "serving" || oldPIDs[c.PID] {
					err = fmt.Errorf("%s, process %d: %s", c.Name, c.PID, c.State)
				}
				pids = append(pids, c.PID)
			}
			return err
		})
		return pids
	}
	initialPIDs := awaitServing(nil)
	var load []*getLoad
	for _, url := range []string{"http://" + front + "/", "http://" + stack.Proxy + "/master"} {
		testkit.Await(t, func(ctx context.Context) error { _, err := getter(url)(ctx); return err })
		load = append(load, startGetLoadWith(t, &http.Transport{MaxIdleConnsPerHost: 2}, 2, url, ""))
	}
	for _, g := range load {
		// On a busy machine, gunicorn may stall between the headers and the body for longer than
		// the proxy waits.
		g.allowedTruncations.Store(1)
	}
	oldPIDs := map[int]bool{}
	var replacementPIDs []int
	// Kill the three instances in turn, so that at least one instance is always serving.
	for i, pid := range initialPIDs {
		if err := syscall.Kill(-pid, syscall.SIGKILL); err != nil { // the instance's process group
			t.Fatal(err)
		}
		oldPIDs[pid] = true
		switch i {
		case 0:
			load[0].awaitResponses(t, 20) // let the other two instances serve some requests
		case 1:
			replacementPIDs = awaitServing(oldPIDs) // wait for replacements before killing the last original
		}
	}
	// SIGHUP reloads the application, which replaces every instance.
	if err := stack.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	for _, pid := range replacementPIDs {
		oldPIDs[pid] = true
		awaitServing(oldPIDs)
	}
	for _, g := range load {
		g.check(t)
		t.Logf("%d visits", g.done.Load())
	}
}
