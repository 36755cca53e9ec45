//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
	"pingd/proxy"
)

// slowClientModes are the modes of slowhttptest: endless headers, endless bodies, many ranges and
// slow reads. Together they open 2,000 connections.
var slowClientModes = map[string][]string{
	"slow headers": {"-H", "-i", "1", "-x", "10"},     // up to 10 more bytes every second
	"slow bodies":  {"-B", "-i", "1", "-s", "100000"}, // a Content-Length of 100,000, with a few bytes every second
	"many ranges":  {"-R"},
	// Three pipelined requests, a TCP window of one byte, and one byte read every second.
	"slow readers": {"-X", "-w", "1", "-y", "1", "-n", "1", "-z", "1", "-k", "3"},
}

// Ordinary clients are served without delay while thousands of slow clients hold connections.
func TestSlowClientsDoNotDelayOthers(t *testing.T) {
	testkit.Need(t, "nginx", "nginx-light")
	program := testkit.Need(t, "slowhttptest", "slowhttptest")
	lab := procs.ForTest(t)
	app, err := thirdparty.StartBackend(testkit.Context(t), lab, "app", "hello")
	if err != nil {
		t.Fatal(err)
	}
	p := startSingle(t, lab, "front", "proxy", "--backend="+app.Addr)
	awaitInRotation(t, p.Admin, app.Addr)
	load := startGetLoad(t, "http://"+p.Proxy+"/", "hello")
	load.awaitResponses(t, 100)

	ctx := testkit.Context(t)
	var slowClients sync.WaitGroup
	for name, args := range slowClientModes {
		path := "/"
		if name == "slow readers" {
			path = thirdparty.LargePath
		}
		// 500 connections, opened at 500 a second, for 5 seconds, with a probe timeout of 3 seconds.
		args = append(args, "-c", "500", "-r", "500", "-l", "5", "-p", "3", "-v", "1", "-u", "http://"+p.Proxy+path)
		slowClients.Go(func() {
			// Ignore the exit status. It says whether the proxy was unavailable, which the load
			// checks more precisely.
			if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); len(out) == 0 {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	done := make(chan struct{})
	go func() { slowClients.Wait(); close(done) }()
	// Until the slow clients have finished, track how many connections the proxy has had at once.
	for peak := int64(0); ; {
		select {
		case <-done:
			if peak < 500 {
				t.Errorf("only %d concurrent connections, too few for a meaningful test", peak)
			}
			load.awaitResponses(t, 100)
			load.check(t)
			t.Logf("%d requests, up to %d slow clients", load.done.Load(), peak)
			return
		case <-time.After(100 * time.Millisecond):
			if s, err := proxyStatus(ctx, p.Admin); err == nil {
				peak = max(peak, s.PeakConnections)
			}
		}
	}
}

// With a low limit on open files, the proxy serves as many clients as the limit permits. The
// operator can still reach it, and the waiting clients cost no CPU time. Each client is allotted
// two descriptors, and some are reserved, so 700 are too few for the 300 clients of this test.
func TestFewDescriptors(t *testing.T) {
	testkit.Need(t, "nginx", "nginx-light")
	lab := procs.ForTest(t)
	app, err := thirdparty.StartBackend(testkit.Context(t), lab, "app", "hello")
	if err != nil {
		t.Fatal(err)
	}
	prlimit := testkit.Need(t, "prlimit", "util-linux")
	p := startUnder(t, lab, []string{prlimit, "--nofile=700:700"}, "front", "proxy", "--backend="+app.Addr)
	awaitInRotation(t, p.Admin, app.Addr)
	var conns []net.Conn
	defer func() {
		for _, c := range conns {
			_ = c.Close()
		}
	}()
	for range 300 {
		c, err := net.Dial("tcp", p.Proxy)
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, c)
	}
	testkit.Await(t, func(ctx context.Context) error {
		s, err := proxyStatus(ctx, p.Admin)
		if err == nil && s.Connections < 100 {
			err = fmt.Errorf("%d connections", s.Connections)
		}
		return err
	})
	before, err := p.Usage()
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second)
	after, err := p.Usage()
	if err != nil {
		t.Fatal(err)
	}
	if used := after.CPU() - before.CPU(); used > 500*time.Millisecond {
		t.Errorf("%v of CPU time in one idle second", used)
	}
	for _, c := range conns {
		_ = c.Close()
	}
	testkit.Await(t, procs.RespondsOK("http://"+p.Proxy+"/"))
	if !strings.Contains(p.Tail(100), "maxconn reduced to fit the limit on open files") {
		t.Error("the log does not say why fewer clients are served")
	}
}

func proxyStatus(ctx context.Context, admin string) (s proxy.Status, err error) {
	err = roleStatus(ctx, admin, "proxy", &s)
	return s, err
}
