//go:build e2e

package supervisor

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// TestMain also acts as the program that the tests supervise. Its first argument selects the
// behavior.
func TestMain(m *testing.M) {
	if len(os.Args) < 3 || os.Args[1] != "program" {
		os.Exit(m.Run())
	}
	listen := "127.0.0.1:" + os.Getenv("PORT")
	switch os.Args[2] {
	case "fail":
		fmt.Fprintln(os.Stderr, "no module named app")
		os.Exit(3)
	case "ignore-sigterm":
		signal.Ignore(syscall.SIGTERM)
	case "never-listen":
		select {}
	case "fixed":
		listen = os.Args[3]
	case "early": // listens before it can respond
		ln, err := net.Listen("tcp", listen)
		if err != nil {
			os.Exit(1)
		}
		time.Sleep(300 * time.Millisecond)
		if err := os.WriteFile(os.Args[3], nil, 0o600); err != nil {
			os.Exit(1)
		}
		_ = http.Serve(ln, http.NotFoundHandler())
	}
	fmt.Println("listening")
	err := http.ListenAndServe(listen, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(20 * time.Millisecond)
		fmt.Fprint(w, os.Getpid())
	}))
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

// fakeProxies plays the proxies in front of the instances.
type fakeProxies struct {
	mu       sync.Mutex
	backends map[string]string
}

func (p *fakeProxies) register(ctx context.Context, name, addr string) error {
	p.mu.Lock()
	p.backends[name] = addr
	p.mu.Unlock()
	<-ctx.Done()
	p.mu.Lock()
	delete(p.backends, name)
	p.mu.Unlock()
	return nil
}

// request sends a request to one of the backends. It connects while the backend is registered, so
// the application must wait for the response before it stops that backend.
func (p *fakeProxies) request(n int) error {
	p.mu.Lock()
	addrs := slices.Sorted(maps.Values(p.backends))
	conn, err := net.Dial("tcp", addrs[n%len(addrs)])
	p.mu.Unlock()
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: app\r\n\r\n"); err != nil {
		return err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

func (p *fakeProxies) addrs() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Values(p.backends))
}

// startApp runs copies instances of the test program until the test ends or stop is called. args
// select the program's behavior (see TestMain). stopTimeout is how long an instance may take to
// exit before it is killed. out collects the log and the output of the instances.
func startApp(t *testing.T, copies int, stopTimeout time.Duration, args ...string) (a *Application, p *fakeProxies, out *logs, stop func()) {
	t.Helper()
	p, out = &fakeProxies{backends: map[string]string{}}, &logs{}
	var err error
	a, err = New(Config{
		Programs: []Program{{Name: "app", Args: append([]string{os.Args[0], "program"}, args...), Copies: copies, Serves: true}},
		Name:     "h1", Host: "127.0.0.1", Port: testkit.Ports(t, 10), Register: p.register, StartTimeout: 2 * testkit.Patience, StopTimeout: stopTimeout,
		PropagationDelay: 50 * time.Millisecond, Stdout: out, Stderr: out, Log: slog.New(slog.NewTextHandler(out, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); _ = a.Run(ctx) }()
	stop = func() { cancel(); <-done }
	t.Cleanup(func() {
		stop()
		if t.Failed() {
			t.Log(out)
		}
	})
	return a, p, out, stop
}

// pids returns the process ID of each instance. An Application has one keeper for each instance,
// which keeps that instance running.
func pids(a *Application) (list []int) {
	for _, k := range a.keepers {
		list = append(list, k.status().PID)
	}
	return list
}

// No request is lost while the instances are replaced, and no process is left at the end.
func TestInstancesAreReplacedUnderLoad(t *testing.T) {
	t.Parallel()
	a, p, out, stop := startApp(t, 2, testkit.Patience, "serve")
	testkit.Eventually(t, "two backends", func() bool { return len(p.addrs()) == 2 })
	if err := a.Ready(); err != nil {
		t.Error(err)
	}
	before := pids(a)
	loadCtx, stopLoad := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for n := range 4 {
		clients.Go(func() {
			for i := n; loadCtx.Err() == nil; i++ {
				if err := p.request(i); err != nil {
					t.Errorf("a request was lost: %v", err)
					return
				}
			}
		})
	}
	if err := a.Reload(t.Context()); err != nil {
		t.Fatal(err)
	}
	stopLoad()
	clients.Wait()
	after := pids(a)
	for _, pid := range before {
		if slices.Contains(after, pid) || syscall.Kill(pid, 0) == nil {
			t.Errorf("process %d of %v still runs; now %v", pid, before, after)
		}
	}
	if err := syscall.Kill(after[0], syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the killed instance to be replaced", func() bool { return len(p.addrs()) == 2 && pids(a)[0] != after[0] })
	after = pids(a)
	stop()
	for _, pid := range after {
		if syscall.Kill(pid, 0) == nil {
			t.Errorf("process %d still runs", pid)
		}
	}
	if len(p.addrs()) > 0 || !strings.Contains(out.String(), " | listening\n") {
		t.Errorf("registered: %v\n%s", p.addrs(), out)
	}
}

func TestMisbehavingPrograms(t *testing.T) {
	t.Parallel()
	t.Run("exits at once", func(t *testing.T) {
		t.Parallel()
		_, p, out, _ := startApp(t, 1, testkit.Patience, "fail")
		testkit.Eventually(t, "the reason", func() bool { return strings.Contains(out.String(), `result="exit status 3: no module named app"`) })
		if len(p.addrs()) > 0 {
			t.Error("it was registered")
		}
	})
	t.Run("ignores SIGTERM", func(t *testing.T) {
		t.Parallel()
		a, p, out, stop := startApp(t, 1, 200*time.Millisecond, "ignore-sigterm")
		testkit.Eventually(t, "the backend", func() bool { return len(p.addrs()) == 1 })
		pid := pids(a)[0]
		stop()
		if syscall.Kill(pid, 0) == nil || !strings.Contains(out.String(), "killing it") {
			t.Errorf("it still runs\n%s", out)
		}
	})
	t.Run("successor does not respond", func(t *testing.T) {
		t.Parallel()
		a, p, out, _ := startApp(t, 1, testkit.Patience, "serve")
		testkit.Eventually(t, "the backend", func() bool { return len(p.addrs()) == 1 })
		pid := pids(a)[0]
		a.cfg.StartTimeout = 200 * time.Millisecond
		a.keepers[0].program.Args = []string{os.Args[0], "program", "never-listen"}
		if err := a.Reload(t.Context()); err == nil || !strings.Contains(err.Error(), "the old instance keeps running") {
			t.Errorf("Reload returned %v", err)
		}
		if pids(a)[0] != pid || len(p.addrs()) != 1 {
			t.Errorf("the old instance did not keep running\n%s", out)
		}
	})
	t.Run("listens before it is loaded", func(t *testing.T) {
		t.Parallel()
		// The program signals with a file, because its output could arrive after its first
		// response.
		loaded := filepath.Join(t.TempDir(), "loaded")
		_, p, out, _ := startApp(t, 1, testkit.Patience, "early", loaded)
		testkit.Eventually(t, "the backend", func() bool { return len(p.addrs()) == 1 })
		if _, err := os.Stat(loaded); err != nil {
			t.Errorf("it got requests too early: %v\n%s", err, out)
		}
	})
	t.Run("has a port of its own", func(t *testing.T) {
		t.Parallel()
		own := testkit.Addr(t)
		a, p, _, _ := startApp(t, 1, testkit.Patience, "fixed", own)
		testkit.Eventually(t, "the backend", func() bool { return slices.Equal(p.addrs(), []string{own}) })
		if err := a.Reload(t.Context()); err != nil {
			t.Error(err)
		}
		testkit.Eventually(t, "its successor", func() bool { return slices.Equal(p.addrs(), []string{own}) })
	})
}
