package supervisor

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
)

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

// A program that accepts connections but never responds to the probe still gets requests. After
// half of StartTimeout, a successful connect counts as a response.
func TestSilentProgram(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		addr := testkit.Listen(t).Addr().String()
		i := &instance{app: &Application{cfg: Config{StartTimeout: time.Hour}, dial: testkit.Dialer(t).DialContext}, started: time.Now()}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
		defer cancel()
		if err := i.ping(ctx, addr); !errors.Is(err, errNoResponse) {
			t.Errorf("in the first half of StartTimeout: %v", err)
		}
		time.Sleep(time.Millisecond)
		if err := i.ping(testkit.Context(t), addr); err != nil {
			t.Errorf("later: %v", err)
		}
	})
}

// A program that proxies cannot reach is distinguished from a program that is slow to respond. The
// test passes in the error of a probe to the advertised host h1, while ln plays a program that
// listens only on 127.0.0.1.
func TestLoopbackOnly(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ln := testkit.Listen(t)
		port := ln.Addr().(*net.TCPAddr).Port
		i := &instance{app: &Application{cfg: Config{Host: "h1"}, dial: testkit.Dialer(t).DialContext}, port: port}
		refused := &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
		if got := i.explainProbeError(refused); !strings.Contains(got, "listen on 0.0.0.0:$PORT") || !i.listensOnLoopbackOnly(refused) {
			t.Errorf("it listens on the loopback address: %s", got)
		}
		if got := i.explainProbeError(errNoResponse); !strings.Contains(got, errNoResponse.Error()) || i.listensOnLoopbackOnly(errNoResponse) {
			t.Errorf("it is silent: %s", got)
		}
		_ = ln.Close()
		if i.listensOnLoopbackOnly(refused) {
			t.Error("it does not listen at all")
		}
	})
}

func TestProgramIsMissing(t *testing.T) {
	_, err := New(Config{Programs: []Program{{Name: "app", Args: []string{"no-such-program"}, Copies: 1}}})
	if err == nil || !strings.Contains(err.Error(), "no-such-program") || !strings.Contains(err.Error(), "hint: ") {
		t.Errorf("New returned %v", err)
	}
}

// $PORT in a program's arguments becomes the instance's port, here 8001. inheritedPort is the value
// of PORT in pingd's own environment, which the user's shell may already have substituted.
func TestExpandPort(t *testing.T) {
	for _, tc := range []struct{ args, inheritedPort, want string }{
		{"gunicorn app -b 127.0.0.1:$PORT", "", "gunicorn app -b 127.0.0.1:8001"},
		{"node s.js --port=${PORT} $PORTAL", "", "node s.js --port=8001 $PORTAL"},
		{"gunicorn app -b 127.0.0.1:", "", "gunicorn app -b 127.0.0.1:8001"}, // the shell replaced it by nothing
		{"gunicorn app -b 0.0.0.0:3000", "3000", "gunicorn app -b 0.0.0.0:8001"},
		{"gunicorn app:3000 -b :$PORT", "3000", "gunicorn app:3000 -b :8001"},
		{"runserver 8000", "", "runserver 8000"},
	} {
		if got := strings.Join(expandPort(strings.Fields(tc.args), 8001, tc.inheritedPort), " "); got != tc.want {
			t.Errorf("%s: %s, want %s", tc.args, got, tc.want)
		}
	}
}

// Only "web" serves requests, "release" is skipped, and a simple command gets "exec" so that it
// receives signals. Errors name the line.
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
			if !isValidName(p.Name) || len(p.Args) != 3 || strings.ContainsAny(p.Args[2], "\r\n") {
				t.Errorf("%+v", p)
			}
		}
	})
}

// Each line of an instance's output gets the instance's name as a prefix, however the writes are
// split. A line that exceeds maxLineLength is written without waiting for its end.
func TestOutputIsCutIntoLines(t *testing.T) {
	var out logs
	l := &lineWriter{to: &out, prefix: "h1-8001"}
	for _, s := range []string{"a\nb", "c\r\n", "\n", strings.Repeat("x", maxLineLength+5), "end"} {
		_, _ = l.Write([]byte(s))
	}
	l.flush()
	want := "h1-8001 | a\nh1-8001 | bc\nh1-8001 | \nh1-8001 | " + strings.Repeat("x", maxLineLength+5) + "\nh1-8001 | end\n"
	if got := out.String(); got != want {
		t.Errorf("%d bytes, want %d: %.60q", len(got), len(want), got)
	}
}
