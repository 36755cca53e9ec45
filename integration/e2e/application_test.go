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

// Users start a program of their own behind the proxy, and replace it without losing a request.
// Here the program is a proxy that answers by itself.
func TestOwnApplication(t *testing.T) {
	t.Parallel()
	lab := procs.ForTest(t)
	p := startSingle(t, lab, "one", "store,proxy,monitor", "run", "--copies=2", fmt.Sprintf("--app-ports=%d", testkit.Ports(t, 4)), "--",
		pingd(t), "--role=proxy", "--admin-addr=off", "--proxy-addr=127.0.0.1:", "--route=/ answer=200:hello") // the shell has removed $PORT
	url := "http://" + p.Proxy + "/"
	awaitBody(t, url, "hello")
	testkit.Await(t, func(ctx context.Context) error {
		text, err := get("http://" + p.Admin + "/status")(ctx)
		if strings.Count(text, `"state": "serving"`)+strings.Count(text, `"state":"serving"`) == 2 {
			return nil
		}
		return fmt.Errorf("not two copies that serve: %.2000s %w", text, err)
	})
	replaced := make(chan error, 1)
	go func() {
		out, err := exec.CommandContext(testkit.Context(t), pingd(t), "reload", "--admin-addr="+p.Admin).CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%w: %s", err, out)
		}
		replaced <- err
	}()
	for n := 0; ; n++ {
		select {
		case err := <-replaced:
			if err != nil {
				t.Error(err)
			}
			t.Logf("%d requests meanwhile", n)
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

// haproxyConfig is the usual file for three servers. The fourth is for the successor of one of them.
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

// startImported starts a proxy with what haproxyConfig becomes for servers at these ports.
func startImported(t *testing.T, lab *procs.Lab, ports []any) (addr string) {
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
	if _, err := lab.Start(testkit.Context(t), procs.Spec{Name: "front", Path: pingd(t), Args: []string{"--config=" + settings, "--admin-addr=off"}}); err != nil {
		t.Fatal(err)
	}
	return addr
}

// The stack of HAProxy, gunicorn, Django and Redis with Sentinel moves to pingd with its files as
// they are: no request fails while its applications are killed one by one, and replaced.
func TestUsualStack(t *testing.T) {
	if out, err := exec.CommandContext(testkit.Context(t), clients.DebianPython, "-c", "import django, redis.sentinel, gunicorn").CombinedOutput(); err != nil {
		t.Fatalf("install the Debian packages gunicorn, python3-django and python3-redis: %s", out)
	}
	lab := procs.ForTest(t)
	files, err := filepath.Abs("../testdata/applications")
	if err != nil {
		t.Fatal(err)
	}
	var ports [4]any // of the copies, and of one's successor
	for i, first := 0, testkit.Ports(t, len(ports)); i < len(ports); i++ {
		ports[i] = first + i
	}
	stack := startSingle(t, lab, "stack", "store,proxy,monitor", "run", "--copies=3", fmt.Sprintf("--app-ports=%d", ports[0]), "--",
		clients.DebianPython, "-B", "-m", "gunicorn", "--preload", "--chdir="+files, "visits:application", "-b", "127.0.0.1:$PORT")

	front := startImported(t, lab, ports[:])

	// serving waits until all copies do, or those that have taken the place of others.
	serving := func(ended map[int]bool) (pids []int) {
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
				if c.State != "serving" || ended[c.PID] {
					err = fmt.Errorf("%s, process %d: %s", c.Name, c.PID, c.State)
				}
				pids = append(pids, c.PID)
			}
			return err
		})
		return pids
	}
	first := serving(nil)
	var load []*getting
	for _, url := range []string{"http://" + front + "/", "http://" + stack.Proxy + "/master"} {
		testkit.Await(t, func(ctx context.Context) error { _, err := get(url)(ctx); return err })
		load = append(load, startGettingOver(t, &http.Transport{MaxIdleConnsPerHost: 2}, 2, url, ""))
	}
	for _, g := range load {
		g.mayCut.Store(1) // a busy machine may pause gunicorn between head and text for longer than the proxy waits
	}
	ended, again := map[int]bool{}, []int(nil)
	for i, pid := range first {
		if err := syscall.Kill(-pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		switch ended[pid] = true; i {
		case 0:
			load[0].more(t, 20) // two are left, and then one
		case 1:
			again = serving(ended)
		}
	}
	if err := stack.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	for _, pid := range again {
		ended[pid] = true
		serving(ended)
	}
	for _, g := range load {
		g.check(t)
		t.Logf("%d visits", g.done.Load())
	}
}
