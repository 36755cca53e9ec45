//go:build e2e && (amd64 || arm64)

package eventloop

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/proxy/exchange"
	"pingd/proxy/health"
	"pingd/proxy/upstream"
)

// testEngine is a running Engine with backends that echo paths.
type testEngine struct {
	t       *testing.T
	engine  *Engine
	addr    string
	set     *upstream.Set
	gate    *exchange.Gate // limits and counts the clients
	adopted chan string    // for each engine switch, the bytes that the loop had read
	stop    func()
}

// echoBackend starts a backend that responds to each request with its path.
func echoBackend(t *testing.T) string {
	t.Helper()
	ln := testkit.Listen(t)
	var wg sync.WaitGroup
	var mu sync.Mutex
	var open []net.Conn
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if errors.Is(err, syscall.EMFILE) { // a test has lowered the limit of descriptors
				time.Sleep(time.Millisecond)
				continue
			}
			if err != nil {
				return
			}
			mu.Lock()
			open = append(open, c)
			mu.Unlock()
			wg.Go(func() { defer c.Close(); serveEcho(c) })
		}
	})
	t.Cleanup(func() {
		_ = ln.Close()
		mu.Lock()
		for _, c := range open {
			_ = c.Close()
		}
		mu.Unlock()
		wg.Wait()
	})
	return ln.Addr().String()
}

// serveEcho responds to each request on c with its path. It does not read request bodies.
func serveEcho(c net.Conn) {
	r := bufio.NewReader(c)
	for {
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}
		for head := ""; head != "\r\n"; {
			if head, err = r.ReadString('\n'); err != nil {
				return
			}
		}
		path := strings.Fields(line)[1]
		if _, err := fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(path), path); err != nil {
			return
		}
	}
}

// newTestEngine starts an Engine with the given number of loops, and waits until its backends are
// up. change, which may be nil, adjusts the configuration. backends are descriptions for
// upstream.Parse.
func newTestEngine(t *testing.T, loops int, change func(*exchange.Config), backends ...string) *testEngine {
	t.Helper()
	ln := testkit.Listen(t)
	l := &testEngine{t: t, addr: ln.Addr().String(), adopted: make(chan string, 100)}
	// Each backend gets a single health check, so that a lack of descriptors cannot fail a later one.
	l.set = upstream.NewSet(upstream.Config{
		Health: health.Config{Interval: time.Hour, FastInterval: time.Hour, Timeout: testkit.Patience},
		Queue:  testkit.Patience,
	})
	var list []upstream.Backend
	for _, v := range backends {
		b, err := upstream.Parse("", v)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, b)
	}
	l.set.Update(list)
	cfg := exchange.Config{
		Router: exchange.RouteTo(l.set), Retry: exchange.RetryPolicy{Connects: 2, Replays: 1}, Gate: exchange.NewGate(4000),
		Timeouts: exchange.Timeouts{
			Connect: testkit.Patience, Headers: testkit.Patience, Body: testkit.Patience, Response: testkit.Patience,
			KeepAlive: 2 * testkit.Patience, Grace: time.Second,
		},
	}
	if change != nil {
		change(&cfg)
	}
	l.gate = cfg.Gate
	var err error
	l.engine, err = New(Config{Exchange: cfg, Loops: loops, Sets: []*upstream.Set{l.set}, Adopt: l.adopt}, Port{Listener: ln})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	checksCtx, stopChecks := context.WithCancel(context.Background())
	var wg, serving sync.WaitGroup
	wg.Go(func() { l.set.Run(checksCtx) })
	serving.Go(func() { _ = l.engine.Serve(ctx) })
	l.stop = sync.OnceFunc(func() {
		cancel()
		serving.Wait()
		stopChecks()
		wg.Wait()
	})
	t.Cleanup(l.stop)
	for _, s := range l.set.Servers() {
		testkit.Eventually(t, s.Name()+" to be up", func() bool { return s.State() == health.Up })
	}
	return l
}

// onLoops calls do on the thread of each loop, one after the other, and waits for it.
func (l *testEngine) onLoops(do func(*loop)) {
	for _, each := range l.engine.loops {
		done := make(chan struct{})
		each.post(func(each *loop) { do(each); close(done) })
		<-done
	}
}

// adopt stands in for package perconn. It writes "adopted" to the client, closes the connection,
// and reports the bytes that the loop had already read.
func (l *testEngine) adopt(c net.Conn, early []byte, _ *exchange.Listener) bool {
	_, _ = io.WriteString(c, "adopted")
	_ = c.Close()
	l.gate.Leave()
	l.adopted <- string(early)
	return true
}

// awaitIdle waits until no request is in progress and no client is connected.
func (l *testEngine) awaitIdle() {
	l.t.Helper()
	testkit.Eventually(l.t, "all clients to be gone", func() bool { return l.gate.Stats().Connections == 0 })
	testkit.Eventually(l.t, "all slots to be free", func() bool {
		for _, s := range l.set.Servers() {
			if s.View().Active != 0 {
				return false
			}
		}
		return l.set.Waiting() == 0
	})
}

func (l *testEngine) dial() net.Conn {
	l.t.Helper()
	c := testkit.Dial(l.t, l.addr)
	_ = c.SetDeadline(time.Now().Add(testkit.Patience))
	return c
}

// TestChurn concurrently opens, uses, resets and closes connections, so that descriptors are reused all the
// time. No client may get the response to another request, and in the end all slots must be free.
func TestChurn(t *testing.T) {
	churn(t, echoBackend(t), echoBackend(t)+" maxconn=3", echoBackend(t)+" maxconn=1")
}

// churn runs TestChurn with the given backends, which must respond with the path of each request.
func churn(t *testing.T, backends ...string) {
	t.Helper()
	l := newTestEngine(t, 3, nil, backends...)
	var wrong, served atomic.Int64
	var wg sync.WaitGroup
	for worker := range 8 {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(uint64(worker), 1))
			for i := range 150 {
				if err := runRandomClient(l.addr, r, fmt.Sprintf("/%d-%d", worker, i), &served); err != nil {
					wrong.Add(1)
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	if wrong.Load() > 0 || served.Load() < 300 {
		t.Errorf("%d wrong of %d", wrong.Load(), served.Load())
	}
	l.awaitIdle()
}

var errWrongResponse = errors.New("wrong response")

// runRandomClient uses one connection in a random way.
func runRandomClient(addr string, r *rand.Rand, id string, served *atomic.Int64) error {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(testkit.Patience))
	if r.IntN(3) == 0 {
		_ = c.(*net.TCPConn).SetLinger(0) // ends with a reset
	}
	in := bufio.NewReader(c)
	for n := range 1 + r.IntN(4) {
		path := fmt.Sprintf("%s-%d", id, n)
		request := "GET " + path + " HTTP/1.1\r\nHost: h\r\n\r\n"
		switch r.IntN(8) {
		case 0:
			_, _ = io.WriteString(c, request[:r.IntN(len(request))])
			return nil // disconnects in the middle of the headers
		case 1:
			_, _ = io.WriteString(c, request)
			return nil // disconnects before the response
		case 2:
			_, _ = io.WriteString(c, "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 10\r\n\r\nabc")
			return nil // disconnects within a body
		}
		if _, err := io.WriteString(c, request); err != nil {
			return err
		}
		var body string
		for head := ""; head != "\r\n"; {
			if head, err = in.ReadString('\n'); err != nil {
				return fmt.Errorf("response to %s: %w", path, err)
			}
		}
		b := make([]byte, len(path))
		if _, err := io.ReadFull(in, b); err != nil {
			return err
		}
		body = string(b)
		if body != path {
			return fmt.Errorf("%w: %q to %q", errWrongResponse, body, path)
		}
		served.Add(1)
	}
	return nil
}

// TestClientsAreSpreadEvenly: clients are spread evenly over the loops, whichever loop accepts them.
func TestClientsAreSpreadEvenly(t *testing.T) {
	l := newTestEngine(t, 4, nil, echoBackend(t))
	for i := range int64(40) {
		l.dial()
		// Loops that accept at the same time may choose the same loop.
		testkit.Eventually(t, "the client to get a loop", func() bool {
			var assigned int64
			for _, loop := range l.engine.loops {
				assigned += loop.clients.Load()
			}
			return assigned == i+1
		})
	}
	for i, loop := range l.engine.loops {
		if n := loop.clients.Load(); n < 8 || n > 12 {
			t.Errorf("loop %d has %d of 40", i, n)
		}
	}
}

// TestEngineSwitch: an upgrade request is passed to Config.Adopt, together with all bytes that have
// been read.
func TestEngineSwitch(t *testing.T) {
	l := newTestEngine(t, 1, nil, echoBackend(t))
	c := l.dial()
	const upgrade = "GET / HTTP/1.1\r\nHost: h\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\nmore"
	_, _ = io.WriteString(c, upgrade)
	if got := <-l.adopted; got != upgrade {
		t.Errorf("adopted with %q", got)
	}
	if b, err := io.ReadAll(c); string(b) != "adopted" || err != nil {
		t.Errorf("%q, %v", b, err)
	}
	l.awaitIdle()
}

// TestManyIdleClients: a request is served while 1,500 other clients are idle, and all slots are
// freed afterwards.
func TestManyIdleClients(t *testing.T) {
	l := newTestEngine(t, 2, nil, echoBackend(t))
	var conns []net.Conn
	for range 1500 {
		conns = append(conns, l.dial())
	}
	testkit.Eventually(t, "all to be accepted", func() bool { return l.gate.Stats().Connections == 1500 })
	c := l.dial()
	_, _ = io.WriteString(c, "GET /x HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
	if b, _ := io.ReadAll(c); !strings.HasSuffix(string(b), "\r\n\r\n/x") {
		t.Errorf("%q", b)
	}
	for _, c := range conns {
		_ = c.Close()
	}
	l.awaitIdle()
}

// TestStop: idle clients and kept connections are closed at once.
func TestStop(t *testing.T) {
	l := newTestEngine(t, 2, nil, echoBackend(t))
	c := l.dial()
	_, _ = io.WriteString(c, "GET /x HTTP/1.1\r\nHost: h\r\n\r\n")
	in := bufio.NewReader(c)
	if line, _ := in.ReadString('\n'); !strings.Contains(line, "200") {
		t.Fatal(line)
	}
	l.stop()
	if n := l.set.Servers()[0].View().Idle; n != 0 {
		t.Errorf("%d connections kept", n)
	}
	if _, err := io.ReadAll(in); err != nil {
		t.Errorf("an idle client sees %v", err)
	}
}

// TestCloseWithoutServe: Close frees the resources of an Engine that never served.
func TestCloseWithoutServe(t *testing.T) {
	ln := testkit.ListenOn(t, testkit.Addr(t)) // no one else gets the port after Close
	e, err := New(Config{Loops: 2, Exchange: exchange.Config{}}, Port{Listener: ln})
	if err != nil {
		t.Fatal(err)
	}
	e.Close()
	if c, err := net.Dial("tcp", ln.Addr().String()); err == nil {
		_ = c.Close()
		t.Error("still listening")
	}
}
