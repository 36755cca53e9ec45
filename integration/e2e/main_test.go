//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// moduleRoot is the path of the module's root, relative to this package.
const moduleRoot = "../.."

// buildPingd builds pingd once for all tests of this package.
var buildPingd = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "pingd-integration-")
	if err != nil {
		return "", err
	}
	buildDir = dir
	return procs.Build(context.Background(), dir, "cmd/pingd")
})

var buildDir string // removed after the tests

func TestMain(m *testing.M) {
	if _, err := buildPingd(); err != nil { // build first, so that the build does not count against a test's timeout
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	if buildDir != "" {
		_ = os.RemoveAll(buildDir)
	}
	if code == 0 {
		if err := goleak.Find(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

func pingdPath(t *testing.T) string {
	t.Helper()
	b, err := buildPingd()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// readDocument returns the text of a file whose path is relative to the module's root.
func readDocument(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(moduleRoot, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// singleProcess is one pingd process with several roles, and the addresses of its listeners.
type singleProcess struct {
	*procs.Process
	Proxy, Redis, Raft, Sentinel, Admin, Counter string
}

// startSingle starts one process with the given comma-separated roles.
func startSingle(t *testing.T, lab *procs.Lab, name, roles string, extraArgs ...string) *singleProcess {
	t.Helper()
	return startUnder(t, lab, nil, name, roles, extraArgs...)
}

// startUnder is like startSingle, but runs pingd under a wrapper command such as prlimit.
func startUnder(t *testing.T, lab *procs.Lab, wrapper []string, name, roles string, extraArgs ...string) *singleProcess {
	t.Helper()
	s := &singleProcess{}
	dir, err := lab.Dir(name)
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"--role=" + roles, "--name=" + name, "--data=" + dir}
	for _, l := range []struct {
		flag, role string
		addr       *string
	}{
		{"proxy-addr", "proxy", &s.Proxy},
		{"redis-addr", "store", &s.Redis},
		{"raft-addr", "store", &s.Raft},
		{"sentinel-addr", "store", &s.Sentinel},
		{"counter-addr", "counter", &s.Counter},
		{"admin-addr", "", &s.Admin}, // every process has this listener
	} {
		if roles != "all" && !strings.Contains(roles, l.role) {
			continue
		}
		if *l.addr, err = lab.Addr(); err != nil {
			t.Fatal(err)
		}
		args = append(args, "--"+l.flag+"="+*l.addr)
	}
	if roles == "all" || strings.Contains(roles, "monitor") {
		args = append(args, "--monitor-docker=off") // ignore the containers on the test machine
	}
	command := append(append(append([]string(nil), wrapper...), pingdPath(t)), append(args, extraArgs...)...)
	p, err := lab.Start(testkit.Context(t), procs.Spec{Name: name, Path: command[0], Args: command[1:]})
	if err != nil {
		t.Fatal(err)
	}
	s.Process = p
	return s
}

// getter returns a function that sends a GET request and returns the body. Any status other than
// 200 is an error.
func getter(url string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return "", err
		}
		req.Close = true
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			return "", err
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		if err != nil {
			return "", err
		}
		if res.StatusCode != http.StatusOK {
			return "", fmt.Errorf("GET %s: %s: %s", url, res.Status, body)
		}
		return strings.TrimSpace(string(body)), nil
	}
}

func mustGet(t *testing.T, url string) string {
	t.Helper()
	body, err := getter(url)(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	return body
}

// awaitBody polls url until its body is want.
func awaitBody(t *testing.T, url, want string) {
	t.Helper()
	testkit.Await(t, func(ctx context.Context) error {
		body, err := getter(url)(ctx)
		if err == nil && body != want {
			err = fmt.Errorf("GET %s: %q, want %q", url, body, want)
		}
		return err
	})
}

// needRedisCLI returns the path of redis-cli, or fails the test. Tests that depend on it call it
// before they start processes.
func needRedisCLI(t *testing.T) string {
	t.Helper()
	return testkit.Need(t, "redis-cli", "redis-tools")
}

// redisCLI runs redis-cli on a store node and returns what it printed.
func redisCLI(t *testing.T, addr string, args ...string) string {
	t.Helper()
	path := needRedisCLI(t)
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(testkit.Context(t), path, append([]string{"-h", host, "-p", port}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("redis-cli -p %s %v: %v\n%s", port, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// roleStatus decodes one role's part of a process's /status.
func roleStatus(ctx context.Context, admin, role string, into any) error {
	body, err := getter("http://" + admin + "/status")(ctx)
	if err != nil {
		return err
	}
	var all struct{ Roles map[string]json.RawMessage }
	if err := json.Unmarshal([]byte(body), &all); err != nil {
		return err
	}
	return json.Unmarshal(all.Roles[role], into)
}

// sendRaw sends bytes on a new connection, half-closes it, and waits until the server has closed it too.
func sendRaw(t *testing.T, addr, data string) {
	t.Helper()
	conn := testkit.Dial(t, addr)
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	_, _ = io.WriteString(conn, data) // the server may already have closed the connection
	_ = testkit.CloseWrite(conn)
	if _, err := io.Copy(io.Discard, conn); isTimeout(err) {
		t.Errorf("%s keeps the connection open after %q and a half-close", addr, data)
	}
}

func atoi(t *testing.T, s string) int64 {
	t.Helper()
	n, err := strconv.ParseInt(strings.TrimSpace(s), 10, 64)
	if err != nil {
		t.Fatalf("not a number: %q", s)
	}
	return n
}

func labDir(t *testing.T, lab *procs.Lab, name string) string {
	t.Helper()
	dir, err := lab.Dir(name)
	if err != nil {
		t.Fatal(err)
	}
	return dir
}
