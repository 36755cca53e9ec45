package application

import (
	"bytes"
	"context"
	"errors"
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

// TestMain is also the program that the tests run: its first argument says what it does.
func TestMain(m *testing.M) {
	if len(os.Args) < 3 || os.Args[1] != "program" {
		os.Exit(m.Run())
	}
	listen := "127.0.0.1:" + os.Getenv("PORT")
	switch os.Args[2] {
	case "fail":
		fmt.Fprintln(os.Stderr, "no module named app")
		os.Exit(3)
	case "stubborn":
		signal.Ignore(syscall.SIGTERM)
	case "deaf":
		select {}
	case "fixed":
		listen = os.Args[3]
	case "early": // listens before it can answer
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

// proxies stands for those in front of the copies.
type proxies struct {
	mu      sync.Mutex
	servers map[string]string
}

func (p *proxies) register(ctx context.Context, name, addr string) error {
	p.mu.Lock()
	p.servers[name] = addr
	p.mu.Unlock()
	<-ctx.Done()
	p.mu.Lock()
	delete(p.servers, name)
	p.mu.Unlock()
	return nil
}

func (p *proxies) all() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Values(p.servers))
}

// logs collects what an application writes.
type logs struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *logs) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(b)
}

func (l *logs) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// started runs copies of the program of TestMain until the test ends. stop ends them earlier.
func started(t *testing.T, copies int, args ...string) (a *Application, p *proxies, out *logs, stop func()) {
	t.Helper()
	p, out = &proxies{servers: map[string]string{}}, &logs{}
	var err error
	a, err = New(Config{
		Programs: []Program{{Name: "app", Args: append([]string{os.Args[0], "program"}, args...), Copies: copies, Serves: true}},
		Name:     "h1", Host: "127.0.0.1", Port: testkit.Ports(t, 10), Register: p.register, StartTime: time.Minute, StopTime: time.Second,
		Notice: 50 * time.Millisecond, Stdout: out, Stderr: out, Log: slog.New(slog.NewTextHandler(out, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); _ = a.Run(ctx) }()
	stop = func() { cancel(); <-done }
	t.Cleanup(stop)
	return a, p, out, stop
}

func eventually(t *testing.T, what string, out fmt.Stringer, ok func() bool) {
	t.Helper()
	for began := time.Now(); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > 20*time.Second {
			t.Fatalf("waited in vain for %s:\n%s", what, out)
		}
	}
}

func pids(a *Application) (list []int) {
	for _, k := range a.keepers {
		list = append(list, k.status().PID)
	}
	return list
}

// No request is lost while the copies are replaced, and no process is left at the end.
func TestCopiesAreReplacedUnderLoad(t *testing.T) {
	t.Parallel()
	a, p, out, stop := started(t, 2, "serve")
	eventually(t, "two servers", out, func() bool { return len(p.all()) == 2 })
	if err := a.Ready(); err != nil {
		t.Error(err)
	}
	before := pids(a)
	loaded, end := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for n := range 4 {
		clients.Go(func() {
			for i := n; loaded.Err() == nil; i++ {
				servers := p.all()
				resp, err := http.Get("http://" + servers[i%len(servers)])
				if err != nil {
					t.Errorf("a request was lost: %v", err)
					return
				}
				_, _ = io.Copy(io.Discard, resp.Body)
				_ = resp.Body.Close()
			}
		})
	}
	if err := a.Reload(t.Context()); err != nil {
		t.Fatal(err)
	}
	end()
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
	eventually(t, "a new copy in place of one that was killed", out, func() bool { return len(p.all()) == 2 && pids(a)[0] != after[0] })
	after = pids(a)
	stop()
	for _, pid := range after {
		if syscall.Kill(pid, 0) == nil {
			t.Errorf("process %d still runs", pid)
		}
	}
	if len(p.all()) > 0 || !strings.Contains(out.String(), " | listening\n") {
		t.Errorf("registered: %v\n%s", p.all(), out)
	}
}

func TestProgramsThatDoNotBehave(t *testing.T) {
	t.Parallel()
	t.Run("ends at once", func(t *testing.T) {
		t.Parallel()
		_, p, out, _ := started(t, 1, "fail")
		eventually(t, "the reason", out, func() bool { return strings.Contains(out.String(), `result="exit status 3: no module named app"`) })
		if len(p.all()) > 0 {
			t.Error("it was registered")
		}
	})
	t.Run("ignores SIGTERM", func(t *testing.T) {
		t.Parallel()
		a, p, out, stop := started(t, 1, "stubborn")
		eventually(t, "the server", out, func() bool { return len(p.all()) == 1 })
		pid := pids(a)[0]
		stop()
		if syscall.Kill(pid, 0) == nil || !strings.Contains(out.String(), "killing it") {
			t.Errorf("it still runs\n%s", out)
		}
	})
	t.Run("successor does not answer", func(t *testing.T) {
		t.Parallel()
		a, p, out, _ := started(t, 1, "serve")
		eventually(t, "the server", out, func() bool { return len(p.all()) == 1 })
		pid := pids(a)[0]
		a.cfg.StartTime = 200 * time.Millisecond
		a.keepers[0].program.Args = []string{os.Args[0], "program", "deaf"}
		if err := a.Reload(t.Context()); err == nil || !strings.Contains(err.Error(), "the old one goes on") {
			t.Errorf("Reload returned %v", err)
		}
		if pids(a)[0] != pid || len(p.all()) != 1 {
			t.Errorf("the old copy does not go on\n%s", out)
		}
	})
	t.Run("listens before it is loaded", func(t *testing.T) {
		t.Parallel()
		loaded := filepath.Join(t.TempDir(), "loaded") // what it prints may come after its first answer
		_, p, out, _ := started(t, 1, "early", loaded)
		eventually(t, "the server", out, func() bool { return len(p.all()) == 1 })
		if _, err := os.Stat(loaded); err != nil {
			t.Errorf("it got requests too early: %v\n%s", err, out)
		}
	})
	t.Run("has a port of its own", func(t *testing.T) {
		t.Parallel()
		own := testkit.Addr(t)
		a, p, out, _ := started(t, 1, "fixed", own)
		if _, known := connections(1); !known {
			t.Skip("only Linux tells it")
		}
		eventually(t, "the server", out, func() bool { return slices.Equal(p.all(), []string{own}) })
		if err := a.Reload(t.Context()); err != nil {
			t.Error(err)
		}
		eventually(t, "its successor", out, func() bool { return slices.Equal(p.all(), []string{own}) })
	})
}

// A program that stays silent gets requests all the same, but late.
func TestSilentProgram(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	i := &instance{app: &Application{cfg: Config{StartTime: time.Hour}}, started: time.Now()}
	for wait := 50 * time.Millisecond; ; wait *= 2 { // a busy machine may take longer to connect
		ctx, cancel := context.WithTimeout(t.Context(), wait)
		err := i.ping(ctx, ln.Addr().String())
		cancel()
		if errors.Is(err, errSilent) {
			break
		}
		if wait > 10*time.Second {
			t.Fatalf("at first: %v", err)
		}
	}
	i.started = time.Now().Add(-time.Hour)
	if err := i.ping(t.Context(), ln.Addr().String()); err != nil {
		t.Errorf("later: %v", err)
	}
}

// TestLoopbackOnly: a program that proxies cannot reach is told from one that is slow to answer.
func TestLoopbackOnly(t *testing.T) {
	ln, err := net.Listen("tcp", testkit.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	port := ln.Addr().(*net.TCPAddr).Port
	i := &instance{app: &Application{cfg: Config{Host: "h1"}}, port: port}
	refused := &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	if got := i.explain(refused); !strings.Contains(got, "listen on 0.0.0.0:$PORT") || !i.onlyLocal(refused) {
		t.Errorf("it listens on the loopback address: %s", got)
	}
	if got := i.explain(errSilent); !strings.Contains(got, errSilent.Error()) || i.onlyLocal(errSilent) {
		t.Errorf("it is silent: %s", got)
	}
	_ = ln.Close()
	if i.onlyLocal(refused) {
		t.Error("it does not listen at all")
	}
}

func TestProgramIsMissing(t *testing.T) {
	_, err := New(Config{Programs: []Program{{Name: "app", Args: []string{"no-such-program"}, Copies: 1}}})
	if err == nil || !strings.Contains(err.Error(), "no-such-program") || !strings.Contains(err.Error(), "hint: ") {
		t.Errorf("New returned %v", err)
	}
}

func TestExpand(t *testing.T) {
	for _, tc := range []struct{ args, outer, want string }{
		{"gunicorn app -b 127.0.0.1:$PORT", "", "gunicorn app -b 127.0.0.1:8001"},
		{"node s.js --port=${PORT} $PORTAL", "", "node s.js --port=8001 $PORTAL"},
		{"gunicorn app -b 127.0.0.1:", "", "gunicorn app -b 127.0.0.1:8001"}, // the shell replaced it by nothing
		{"gunicorn app -b 0.0.0.0:3000", "3000", "gunicorn app -b 0.0.0.0:8001"},
		{"gunicorn app:3000 -b :$PORT", "3000", "gunicorn app:3000 -b :8001"},
		{"runserver 8000", "", "runserver 8000"},
	} {
		if got := strings.Join(expand(strings.Fields(tc.args), 8001, tc.outer), " "); got != tc.want {
			t.Errorf("%s: %s, want %s", tc.args, got, tc.want)
		}
	}
}

func TestParseProcfile(t *testing.T) {
	all, err := ParseProcfile("\ufeff# ours\r\nweb:  gunicorn app -b :$PORT\r\nworker: A=1 celery worker\r\nrelease: migrate\r\nboth: a && b")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, p := range all {
		got = append(got, fmt.Sprint(p.Name, " ", p.Serves, " ", p.Args[2]))
	}
	want := []string{"web true exec gunicorn app -b :$PORT", "worker false exec env A=1 celery worker", "both false a && b"}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	for text, what := range map[string]string{"": "no program", "web gunicorn": "line 1", "\n\nweb: a\nweb: b": "line 4", "a b: c": "line 1"} {
		if _, err := ParseProcfile(text); !errors.Is(err, ErrProcfile) || !strings.Contains(err.Error(), what) {
			t.Errorf("%q: %v, want %s", text, err, what)
		}
	}
}

func FuzzParseProcfile(f *testing.F) {
	f.Add("web: gunicorn app.wsgi\nworker: celery -A app worker\n")
	f.Add("\ufeffweb: a\r\n#x\r\nb:")
	f.Fuzz(func(t *testing.T, text string) {
		all, err := ParseProcfile(text)
		if (err == nil) != (len(all) > 0) {
			t.Errorf("%d programs, %v", len(all), err)
		}
		for _, p := range all {
			if !isName(p.Name) || len(p.Args) != 3 || strings.ContainsAny(p.Args[2], "\r\n") {
				t.Errorf("%+v", p)
			}
		}
	})
}

func TestOutputIsCutIntoLines(t *testing.T) {
	var out logs
	l := &lines{to: &out, prefix: "h1-8001"}
	for _, s := range []string{"a\nb", "c\r\n", "\n", strings.Repeat("x", longLine+5), "end"} {
		_, _ = l.Write([]byte(s))
	}
	l.flush()
	want := "h1-8001 | a\nh1-8001 | bc\nh1-8001 | \nh1-8001 | " + strings.Repeat("x", longLine+5) + "\nh1-8001 | end\n"
	if got := out.String(); got != want {
		t.Errorf("%d bytes, want %d: %.60q", len(got), len(want), got)
	}
}
