//go:build e2e

package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"go.uber.org/goleak"

	"pingd/integration/testkit"
)

// leakChecked runs the tests and then reports leaked goroutines.
type leakChecked struct{ *testing.M }

func (m leakChecked) Run() int {
	status := m.M.Run()
	if status == 0 {
		if err := goleak.Find(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
	}
	return status
}

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "4") // the scripts mostly wait; a command-line flag overrides this
	testscript.Main(leakChecked{m}, map[string]func(){"pingd": main})
}

// TestScripts runs the command-line scenarios in testdata. Each script can use $PORT1 to $PORT6,
// which are reserved for it.
func TestScripts(t *testing.T) {
	testkit.NeedRoot(t) // for a small file system and a network namespace
	for program, pkg := range map[string]string{
		"curl": "curl", "ip": "iproute2", "openssl": "openssl", "python3": "python3",
		"redis-cli": "redis-tools", "redis-server": "redis-server", "unshare": "util-linux",
	} {
		testkit.Need(t, program, pkg)
	}
	testscript.Run(t, testscript.Params{
		Dir: "testdata",
		Setup: func(env *testscript.Env) error {
			env.Setenv("PINGD_MONITOR_DOCKER", "off")
			env.Setenv("GORACE", "atexit_sleep_ms=0") // otherwise every process sleeps a second when it exits
			first := testkit.Ports(t, 6)
			for i := range 6 {
				env.Setenv(fmt.Sprintf("PORT%d", i+1), strconv.Itoa(first+i))
			}
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"await-response": cmdAwaitResponse,
			"await-output":   cmdAwaitOutput,
			"occupy-port":    cmdOccupyPort,
		},
	})
}

// cmdAwaitResponse implements "await-response URL STATUS [TEXT]", which waits until a GET returns
// that status and a body that contains the text.
func cmdAwaitResponse(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 || len(args) > 3 {
		ts.Fatalf("usage: await-response URL STATUS [TEXT]")
	}
	transport := &http.Transport{DisableKeepAlives: true}
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
	defer cancel()
	ts.Check(testkit.Poll(ctx, func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, args[0], nil)
		ts.Check(err)
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			return err
		}
		hasText := len(args) < 3 || strings.Contains(string(body), args[2])
		if strconv.Itoa(resp.StatusCode) != args[1] || !hasText {
			return fmt.Errorf("%s: %.500s", resp.Status, body)
		}
		return nil
	}))
}

// cmdAwaitOutput implements "await-output TEXT COMMAND...", which retries a command until it
// succeeds and its output contains the text.
func cmdAwaitOutput(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: await-output TEXT COMMAND...")
	}
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
	defer cancel()
	ts.Check(testkit.Poll(ctx, func(context.Context) error {
		if err := ts.Exec(args[1], args[2:]...); err != nil {
			return err
		}
		if !strings.Contains(ts.ReadFile("stdout"), args[0]) {
			return fmt.Errorf("no %q in the output", args[0])
		}
		return nil
	}))
}

// cmdOccupyPort implements "occupy-port PORT", which listens on a port of 127.0.0.1 until the
// script ends.
func cmdOccupyPort(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: occupy-port PORT")
	}
	ln, err := net.Listen("tcp", "127.0.0.1:"+args[0])
	ts.Check(err)
	ts.Defer(func() { _ = ln.Close() })
}
