//go:build e2e

package e2e

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// Unauthenticated clients open ten times as many connections and requests as each port allows. The
// store in the same process keeps working, the operator can reach it, and enough file descriptors
// remain.
func TestConnectionFloodLeavesDescriptorsForTheStore(t *testing.T) {
	const limit = 1000 // of open files
	prlimit := testkit.Need(t, "prlimit", "util-linux")
	needRedisCLI(t)
	lab := procs.ForTest(t)
	app, err := net.Listen("tcp", "127.0.0.1:0") // a backend that never responds
	if err != nil {
		t.Fatal(err)
	}
	defer app.Close()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("the operators know it"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("REDISCLI_AUTH", "the operators know it")
	tcp, err := lab.Addr()
	if err != nil {
		t.Fatal(err)
	}
	nofile := strconv.Itoa(limit)
	p := startUnder(t, lab, []string{prlimit, "--nofile=" + nofile + ":" + nofile}, "one", "store,counter,proxy", "--secret-file="+secret,
		"--backend="+app.Addr().String(), "--proxy-tcp="+tcp+"="+app.Addr().String())
	testkit.Await(t, procs.RespondsOK("http://"+p.Admin+"/readyz"))

	ctx, stopFlood := context.WithCancel(t.Context())
	var flood sync.WaitGroup
	defer flood.Wait()
	defer stopFlood()
	// Each number is ten times the port's limit at this file limit. The Raft and admin ports are
	// covered by a test below cmd/pingd.
	for addr, n := range map[string]int{p.Proxy: 400, tcp: 400, p.Counter: 300, p.Redis: 1800, p.Sentinel: 600} {
		flood.Go(func() {
			for range n {
				if conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr); err == nil {
					defer conn.Close()
					_, _ = io.WriteString(conn, "GET /")
				}
			}
			<-ctx.Done()
		})
	}
	// Also send 400 concurrent HTTP/2 requests, which the backend never answers.
	for range 4 {
		tr := &http.Transport{Protocols: new(http.Protocols)}
		tr.Protocols.SetUnencryptedHTTP2(true)
		defer tr.CloseIdleConnections()
		for range 100 {
			flood.Go(func() {
				req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.Proxy, nil)
				if err != nil {
					t.Error(err)
					return
				}
				if resp, err := tr.RoundTrip(req); err == nil {
					_ = resp.Body.Close()
				}
			})
		}
	}
	// Write to the store for at least half a second and at least five times, and count the
	// descriptors.
	peak := 0
	for began, n := time.Now(), 0; time.Since(began) < 500*time.Millisecond || n < 5; n++ {
		if got := redisCLI(t, p.Redis, "SET", "k", strconv.Itoa(n)); got != "OK" {
			t.Errorf("SET: %q", got)
		}
		open, err := os.ReadDir(filepath.Join("/proc", strconv.Itoa(p.PID()), "fd"))
		if err != nil {
			t.Fatal(err)
		}
		peak = max(peak, len(open))
	}
	if peak > limit-50 {
		t.Errorf("%d of %d descriptors were in use", peak, limit)
	}
	if log := p.Tail(1000); strings.Contains(log, "too many open files") {
		t.Error(log)
	}
	t.Logf("up to %d descriptors", peak)
}
