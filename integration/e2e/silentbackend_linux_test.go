//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// longTimeouts disables the proxy's timeouts in effect, so that only the detection of silent
// backends can end a request. A backend is silent if its machine no longer acknowledges packets.
const longTimeouts = " --admin-addr=off --timeout-response=1h --timeout-connect=1h --timeout-client=1h --check-interval=1h"

func listenOn(t *testing.T, m *procs.Machine, port int) (ln net.Listener) {
	t.Helper()
	if err := m.InNetwork(func() (err error) {
		ln, err = net.Listen("tcp4", fmt.Sprintf(":%d", port))
		return err
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	return ln
}

// serveAllProtocols serves HTTP/1.1 and HTTP/2 on the ports 8000 and 8001, and HTTPS on port 8443.
func serveAllProtocols(t *testing.T, m *procs.Machine, handler http.HandlerFunc) {
	t.Helper()
	certSource := httptest.NewTLSServer(nil)
	certSource.Close()
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	server := &http.Server{Handler: handler, Protocols: &protocols, ErrorLog: log.New(io.Discard, "", 0)}
	var wg sync.WaitGroup
	for _, ln := range []net.Listener{listenOn(t, m, 8000), listenOn(t, m, 8001), tls.NewListener(listenOn(t, m, 8443), certSource.TLS)} {
		wg.Go(func() { _ = server.Serve(ln) })
	}
	t.Cleanup(func() {
		_ = server.Close()
		wg.Wait()
	})
}

// localClient sends requests from a machine to its own ports.
type localClient struct {
	ctx    context.Context
	client *http.Client
}

func newLocalClient(t *testing.T, m *procs.Machine) localClient {
	return localClient{testkit.Context(t), &http.Client{Transport: &http.Transport{DialContext: m.Dial, DisableKeepAlives: true}}}
}

// send returns the body of a response with status 200, and the status code of any other response.
// It returns "broken" if the connection fails, and "no response" on a timeout.
func (v localClient) send(method string, port int, path string, body []byte) string {
	req, _ := http.NewRequestWithContext(v.ctx, method, fmt.Sprintf("http://127.0.0.1:%d%s", port, path), bytes.NewReader(body))
	resp, err := v.client.Do(req)
	var text []byte
	if err == nil {
		defer resp.Body.Close()
		text, err = io.ReadAll(resp.Body)
	}
	switch {
	case v.ctx.Err() != nil:
		return "no response"
	case err != nil:
		return "broken"
	case resp.StatusCode != http.StatusOK:
		return fmt.Sprint(resp.StatusCode)
	}
	return string(text)
}

// The preferred backend's machine stops responding while the proxy has connections to it in every
// state. Each request must be retried on the backup or fail within two seconds.
func TestSilentBackend(t *testing.T) {
	t.Parallel()
	t.Run("cut off", func(t *testing.T) { testSilentBackend(t, 100 /* sent */, 100 /* received */) })
	t.Run("only sends", func(t *testing.T) { testSilentBackend(t, 0 /* sent */, 100 /* received */) })
}

// testSilentBackend drops the given percentages of the packets that the backend's machine sends and
// receives.
func testSilentBackend(t *testing.T, sent, received int) {
	lan := procs.NewLAN(t)
	front, lost, spare := lan.AddMachine("h1"), lan.AddMachine("h2"), lan.AddMachine("h3")
	front.Install(pingdPath(t), "pingd")
	arrived, silent := make(chan struct{}, 1000), make(chan struct{})
	// Each backend responds with its machine's name. On h2, /slow hangs before the response and
	// /stream in the middle of it. The channel silent is closed when the fault begins.
	serveAllProtocols(t, lost, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "h2")
		if r.URL.Path == "/" {
			return
		}
		if r.URL.Path == "/stream" {
			_ = http.NewResponseController(w).Flush()
		}
		arrived <- struct{}{}
		<-silent
		if r.URL.Path == "/stream" { // never acknowledged, so it is retransmitted again and again
			_, _ = io.WriteString(w, "more")
			_ = http.NewResponseController(w).Flush()
		}
		<-r.Context().Done()
	})
	serveAllProtocols(t, spare, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "h3") })

	// One proxy runs for each setup. Proxy i listens on port 80+i.
	setups := []struct{ name, flags string }{
		{"event loops", "--backend=h2:8000 --backend='h3:8000 backup' --proxy-addr=:%d"},
		{"goroutines", "--backend=10.0.0.2:8000 --backend='10.0.0.3:8000 backup' --proxy-loops=-1 --proxy-addr=:%d"},
		{"TLS", "--backend='https://h2:8443 tls-verify=off' --backend='https://h3:8443 tls-verify=off backup' --proxy-addr=:%d"},
		{"HTTP/2", "--backend='h2:8000 proto=h2' --backend='h3:8000 proto=h2 backup' --proxy-addr=:%d"},
		{"TCP mode", "--backend=h3:8000 --proxy-tcp=':%d=h2:8000,h3:8000;backup' --proxy-addr=:70"},
	}
	client := newLocalClient(t, front)
	for i, setup := range setups {
		if _, err := front.Start(client.ctx, fmt.Sprint("proxy", i), "pingd --role=proxy "+fmt.Sprintf(setup.flags, 80+i)+longTimeouts); err != nil {
			t.Fatal(err)
		}
	}

	var wg sync.WaitGroup
	var silentSince time.Time
	// expect sends a request to proxy i in the background and checks its result. TCP mode cannot
	// retry a connection that has carried data.
	expect := func(i int, method, path, want string) {
		if setups[i].name == "TCP mode" && path != "/" {
			want = "broken"
		}
		wg.Go(func() {
			what := fmt.Sprintf("%s: %s %s", setups[i].name, method, path)
			if got := client.send(method, 80+i, path, nil); got != want {
				t.Errorf("%s: %s, want %s", what, got, want)
			}
			<-silent
			testkit.CheckDuration(t, what, time.Since(silentSince), 2*time.Second)
		})
	}
	const manyRequests = 150 // more than the retry budget allows
	waiting := 0
	for i := range setups {
		testkit.Eventually(t, "the preferred backend serves", func() bool { return client.send("GET", 80+i, "/", nil) == "h2" })
		expect(i, "GET", "/slow", "h3")
		expect(i, "POST", "/slow", "502")
		expect(i, "GET", "/stream", "broken")
		waiting += 3
	}
	for range manyRequests {
		wg.Go(func() {
			if got := client.send("GET", 80, "/slow", nil); got != "h3" {
				t.Errorf("one of many requests: %s, want h3", got)
			}
		})
	}
	for range waiting + manyRequests {
		select {
		case <-arrived:
		case <-client.ctx.Done():
		}
	}
	for i := range setups { // leave an idle keep-alive connection to the backend
		if got := client.send("GET", 80+i, "/", nil); got != "h2" {
			t.Errorf("%s: %s before the fault, want h2", setups[i].name, got)
		}
	}

	if err := lost.DropFrames(sent, received); err != nil {
		t.Error(err)
	}
	silentSince = time.Now()
	close(silent)
	for i := range setups {
		expect(i, "GET", "/", "h3") // over the keep-alive connection
		expect(i, "GET", "/", "h3") // over a new connection
	}
	wg.Wait()

	// Later requests must avoid the silent backend. A POST shows this, because it could not be
	// retried.
	for i := range setups {
		if got := client.send("POST", 80+i, "/", nil); got != "h3" {
			t.Errorf("%s: POST after the fault: %s, want h3", setups[i].name, got)
		}
	}
}

// The kernel retransmits a lost SYN from the same port. Here all SYNs from the first port are
// dropped, so the request succeeds only if the proxy makes a new connection attempt.
func TestLostSYNIsReplaced(t *testing.T) {
	t.Parallel()
	lan := procs.NewLAN(t)
	front, back := lan.AddMachine("h1"), lan.AddMachine("h2")
	front.Install(pingdPath(t), "pingd")
	serveAllProtocols(t, back, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
		_, _ = io.WriteString(w, "h2")
	})
	client := newLocalClient(t, front)
	for i, flags := range []string{"--backend=h2:8000", "--backend=h2:8001 --proxy-loops=-1"} {
		if _, err := front.Start(client.ctx, fmt.Sprint("proxy", i), fmt.Sprintf("pingd --role=proxy --proxy-addr=:%d %s", 80+i, flags+longTimeouts)); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "the backend serves", func() bool { return client.send("GET", 80+i, "/", nil) == "h2" })
		// The set has room for one element, so it remembers the source port of the first SYN. All
		// packets from that port are dropped.
		if _, err := back.Run(client.ctx, fmt.Sprintf(`nft -f - <<END
table ip first%[1]d {
	set port { type inet_service; flags dynamic; size 1; }
	chain in { type filter hook input priority 0; tcp dport %[1]d tcp flags == syn add @port { tcp sport }; tcp dport %[1]d tcp sport @port drop; }
}
END`, 8000+i)); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if got := client.send("POST", 80+i, "/", nil); got != "h2" {
			t.Errorf("%s: %s", flags, got)
		}
		testkit.CheckDuration(t, flags, time.Since(began), 500*time.Millisecond)
	}
}

// A backend that neither accepts connections nor reads nor responds for a while is slow, not silent.
func TestSlowBackendIsNotCutOff(t *testing.T) {
	t.Parallel()
	lan := procs.NewLAN(t)
	front, slow := lan.AddMachine("h1"), lan.AddMachine("h2")
	front.Install(pingdPath(t), "pingd")
	client := newLocalClient(t, front)

	var wg sync.WaitGroup
	for i, flags := range []string{
		"--backend=h2:%d --proxy-addr=:%d", "--backend=h2:%d --proxy-addr=:%d --proxy-loops=-1",
		"--proxy-tcp=:%[2]d=h2:%[1]d --backend=h2:1 --proxy-addr=:70",
	} {
		backend := startSingleWorker(t, listenOn(t, slow, 8000+i))
		p, err := front.Start(client.ctx, fmt.Sprint("proxy", i), "pingd --role=proxy "+fmt.Sprintf(flags, 8000+i, 80+i)+longTimeouts)
		if err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "the backend serves", func() bool { return client.send("GET", 80+i, "/", nil) == "0" })
		upload := make([]byte, 16<<20) // more than the sockets hold
		wg.Go(func() {
			if got := client.send("POST", 80+i, "/stall", upload); got != fmt.Sprint(len(upload)) {
				t.Errorf("%s: upload: %s\n%s", flags, got, p.Tail(10))
			}
		})
		wg.Go(func() {
			select {
			case <-backend.stalled:
			case <-client.ctx.Done():
			}
			for range 4 { // more than the accept queue holds
				wg.Go(func() {
					if got := client.send("POST", 80+i, "/", []byte("x")); got != "1" {
						t.Errorf("%s: queued request: %s\n%s", flags, got, p.Tail(10))
					}
				})
			}
		})
	}
	wg.Wait()
}

// singleWorker is a backend that serves one request at a time, and responds with the length of the
// body. On a request for /stall, it shrinks its accept queue to two and waits several times as long
// as the proxy tolerates silence before it reads the body.
type singleWorker struct{ stalled chan struct{} }

func startSingleWorker(t *testing.T, ln net.Listener) singleWorker {
	t.Helper()
	setBacklog := func(n int) {
		raw, err := ln.(*net.TCPListener).SyscallConn()
		if err == nil {
			err = raw.Control(func(fd uintptr) { _ = syscall.Listen(int(fd), n) })
		}
		if err != nil && !errors.Is(err, os.ErrClosed) {
			t.Error(err)
		}
	}
	w := singleWorker{stalled: make(chan struct{})}
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			if req, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
				if strings.HasSuffix(req.URL.Path, "/stall") {
					setBacklog(1)
					close(w.stalled)
					testkit.Sleep(t.Context(), 3500*time.Millisecond)
					setBacklog(128)
				}
				n, _ := io.Copy(io.Discard, req.Body)
				_, _ = fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%d", len(fmt.Sprint(n)), n)
			}
			_ = conn.Close()
		}
	})
	t.Cleanup(func() {
		_ = ln.Close()
		wg.Wait()
	})
	return w
}

// The proxy avoids a counter whose process is frozen, as by docker pause, although the counter's
// kernel still acknowledges packets.
func TestFrozenBackend(t *testing.T) {
	t.Parallel()
	lan := procs.NewLAN(t)
	front, frozen := lan.AddMachine("h1"), lan.AddMachine("h2")
	client := newLocalClient(t, front)
	for m, flags := range map[*procs.Machine]string{
		front:  "--role=store,proxy,counter --data=/var/lib/pingd --proxy-addr=:80 --timeout-response=1h",
		frozen: "--role=counter --join=h1",
	} {
		m.Install(pingdPath(t), "pingd")
		if _, err := m.Start(client.ctx, "pingd", "pingd --bind=0.0.0.0 --insecure "+flags); err != nil {
			t.Fatal(err)
		}
	}
	countersUp := func(n int) func() bool {
		return func() bool {
			servers, _ := front.Run(client.ctx, "pingd servers")
			return strings.Count(servers, " UP ") == n
		}
	}
	testkit.Eventually(t, "two counters are up", countersUp(2))
	testkit.Eventually(t, "both processes are announced", func() bool {
		names, _ := front.Run(client.ctx, "pingd redis-cli exists /pingd/nodes/h1 /pingd/nodes/h2")
		return strings.Contains(names, "2")
	})
	visit := func() {
		if got := client.send("GET", 80, "/", nil); len(got) > 2 { // anything longer is a status code or an error
			t.Fatalf("visit: %s", got)
		}
	}
	for range 4 {
		visit()
	}

	if err := frozen.StopProcesses(); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	for range 4 {
		visit()
	}
	testkit.CheckDuration(t, "four visits", time.Since(began), 1500*time.Millisecond)

	if err := frozen.ContinueProcesses(); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the counter is back", countersUp(2))
}
