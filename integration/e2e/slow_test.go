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

// attacks are those of slowhttptest, with 2,000 connections in all: endless heads and bodies,
// ranges, and slow readers.
var attacks = map[string][]string{
	"slow heads":   {"-H", "-i", "1", "-x", "10"},
	"slow bodies":  {"-B", "-i", "1", "-s", "100000"},
	"many ranges":  {"-R"},
	"slow readers": {"-X", "-w", "1", "-y", "1", "-n", "1", "-z", "1", "-k", "3"},
}

// Visitors are served without delay while thousands of slow clients hold connections.
func TestSlowClientsDelayNoVisitor(t *testing.T) {
	testkit.Need(t, "nginx", "nginx-light")
	program := testkit.Need(t, "slowhttptest", "slowhttptest")
	lab := procs.ForTest(t)
	app, err := thirdparty.StartBackend(testkit.Context(t), lab, "app", "hello")
	if err != nil {
		t.Fatal(err)
	}
	p := startSingle(t, lab, "front", "proxy", "--backend="+app.Addr)
	rotation(t, p.Admin, app.Addr, true)
	load := startGetting(t, "http://"+p.Proxy+"/", "hello")
	load.more(t, 100)

	ctx := testkit.Context(t)
	var attackers sync.WaitGroup
	for name, args := range attacks {
		path := "/"
		if name == "slow readers" {
			path = thirdparty.LargePath
		}
		args = append(args, "-c", "500", "-r", "500", "-l", "5", "-p", "3", "-v", "1", "-u", "http://"+p.Proxy+path)
		attackers.Go(func() {
			// Its exit status says whether the server was unavailable, which the
			// load checks better.
			if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); len(out) == 0 {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	ended := make(chan struct{})
	go func() { attackers.Wait(); close(ended) }()
	for most := int64(0); ; {
		select {
		case <-ended:
			if most < 500 {
				t.Errorf("only %d concurrent connections: that is no attack", most)
			}
			load.more(t, 100)
			load.check(t)
			t.Logf("%d requests, up to %d slow clients", load.done.Load(), most)
			return
		case <-time.After(100 * time.Millisecond):
			if s, err := proxyStatus(ctx, p.Admin); err == nil {
				most = max(most, s.PeakConnections)
			}
		}
	}
}

// With a low limit of open files a proxy serves as many clients as that permits, the operator
// still reaches it, and waiting clients cost no processor time.
func TestFewDescriptors(t *testing.T) {
	testkit.Need(t, "nginx", "nginx-light")
	lab := procs.ForTest(t)
	app, err := thirdparty.StartBackend(testkit.Context(t), lab, "app", "hello")
	if err != nil {
		t.Fatal(err)
	}
	prlimit := testkit.Need(t, "prlimit", "util-linux")
	p := startUnder(t, lab, []string{prlimit, "--nofile=700:700"}, "front", "proxy", "--backend="+app.Addr)
	rotation(t, p.Admin, app.Addr, true)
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
		t.Errorf("%v of processor time in a second, with nothing to do", used)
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
