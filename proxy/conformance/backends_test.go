package conformance

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/proxy/exchange"
	"pingd/proxy/health"
	"pingd/proxy/upstream"
)

// eng.start(t, change, backends...) starts the proxy, and startBackend starts a backend that runs a
// script for each connection. hello is a 200 response with the body "hello". A weight of 256 makes
// a backend get the first attempt. SetLinger(0) makes the next Close send a reset.

// awaitBackendsUp waits until exactly n backends are up.
func (e *env) awaitBackendsUp(n int) {
	e.t.Helper()
	testkit.Eventually(e.t, "backends up", func() bool {
		up := 0
		for _, s := range e.set.Servers() {
			if s.State() == health.Up {
				up++
			}
		}
		return up == n
	})
}

// dying is a script that resets each connection after its first request, without a response.
func dying(seen *atomic.Int64) script {
	return func(c net.Conn, r *bufio.Reader, _ int) {
		_, _ = readHeaders(r)
		seen.Add(1)
		_ = c.(socket).SetLinger(0)
	}
}

// TestReplay checks which methods are retried after a backend has died with the request.
func TestReplay(t *testing.T) { onEveryEngineWithCases(t, testReplay) }

func testReplay(t *testing.T, eng engine) {
	for _, c := range []struct {
		method, body, options, status string
		attempts                      int64 // on the dying backend
	}{
		{"GET", "", "", "200", 1},
		{"PUT", "abc", "", "200", 1},
		{"DELETE", "", "", "200", 1},
		{"OPTIONS", "", "", "200", 1},
		{"POST", "abc", "", "502", 1},
		{"PATCH", "abc", "", "502", 1},
		{"FROB", "", "", "502", 1},
		{"GET", "", " retry=connect", "502", 1},
	} {
		runCase(t, c.method+c.options, func(t *testing.T) {
			var seen atomic.Int64
			bad := startBackend(t, dying(&seen))
			e := eng.start(t, nil, bad+" weight=256"+c.options, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
				for {
					head, err := readHeaders(r)
					if err != nil {
						return
					}
					_, _ = r.Discard(int(contentLength(head)))
					_, _ = io.WriteString(c, hello)
				}
			}))
			e.awaitBackendsUp(2)
			p := e.dial().send(fmt.Sprintf("%s / HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", c.method, len(c.body), c.body))
			if head := p.readHeaders(); status(head) != c.status || seen.Load() != c.attempts {
				t.Errorf("%q after %d attempts", head, seen.Load())
			}
		})
	}
}

// TestKeyedPostIsRetried: a POST is retried on a backend that deduplicates by Idempotency-Key,
// whether its body arrives with the headers, later or in pieces.
func TestKeyedPostIsRetried(t *testing.T) { onEveryEngine(t, testKeyedPostIsRetried) }

func testKeyedPostIsRetried(t *testing.T, eng engine) {
	for _, body := range [][]string{{"12345"}, {"", "12345"}, {"1", "23", "45"}} {
		first := make(chan struct{})
		e := eng.start(t, nil, startBackend(t, func(c net.Conn, r *bufio.Reader, n int) {
			if _, err := readHeaders(r); err != nil {
				return
			}
			if n == 0 {
				close(first)
			}
			var got [5]byte
			if _, err := io.ReadFull(r, got[:]); err != nil || n == 0 {
				return // the first connection ends without a response
			}
			if string(got[:]) != "12345" {
				t.Errorf("retried with the body %q", got)
			}
			_, _ = io.WriteString(c, hello)
		})+" idempotency=key")
		e.awaitBackendsUp(1)
		p := e.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\n" + body[0])
		for _, piece := range body[1:] {
			<-first // the headers have reached the backend
			p.send(piece)
		}
		if head := p.readHeaders(); status(head) != "200" || p.readBody(5) != "hello" {
			t.Errorf("body in pieces %q: %q", body, head)
		}
	}
}

// TestReplayKeepsTheKey: a request that a backend may have processed under a key is retried with
// the same key, and only on a backend that deduplicates by key.
func TestReplayKeepsTheKey(t *testing.T) { onBothEngines(t, testReplayKeepsTheKey) }

func testReplayKeepsTheKey(t *testing.T, eng engine) {
	keys := make(chan string, 10)
	recordKey := func(head string) {
		_, after, _ := strings.Cut(head, "Idempotency-Key: ")
		key, _, _ := strings.Cut(after, "\r\n")
		keys <- key
	}
	bad := startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		head, _ := readHeaders(r)
		recordKey(head)
	})
	good := startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		head, _ := readHeaders(r)
		recordKey(head)
		_, _ = io.WriteString(c, hello)
	})
	plain := startBackend(t, replies(hello))
	e := eng.start(t, nil, bad+" weight=256 idempotency=key", plain+" weight=100", good+" weight=1 idempotency=key")
	e.awaitBackendsUp(3)
	p := e.dial().send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	if head := p.readHeaders(); status(head) != "200" {
		t.Fatal(head)
	}
	if a, b := <-keys, <-keys; a == "" || a != b {
		t.Errorf("keys %q and %q", a, b)
	}
}

// TestNoBackend: without backends, or with one that refuses connections, a request gets 503 at once
// and the connection is kept.
func TestNoBackend(t *testing.T) { onBothEngines(t, testNoBackend) }

func testNoBackend(t *testing.T, eng engine) {
	for _, values := range [][]string{nil, {testkit.Addr(t)}} {
		e := eng.start(t, nil, values...)
		if testkit.Simulated(t) {
			time.Sleep(time.Second) // for so long after the start, requests wait for a first backend
		}
		p := e.dial()
		for range 2 {
			began := time.Now()
			p.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
			head := p.readHeaders()
			if status(head) != "503" || !strings.Contains(head, "Retry-After: 1\r\n") {
				t.Fatal(head)
			}
			checkElapsed(t, began, 0)
			p.readBody(int(contentLength(head)))
		}
	}
}

// TestQueue: a request waits for a backend's only slot, and gets 503 if the wait is too long.
func TestQueue(t *testing.T) { onBothEngines(t, testQueue) }

func testQueue(t *testing.T, eng engine) {
	release := make(chan struct{})
	var inFlight, peak atomic.Int64
	server := startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		for {
			if _, err := readHeaders(r); err != nil {
				return
			}
			peak.Store(max(peak.Load(), inFlight.Add(1)))
			<-release
			inFlight.Add(-1)
			_, _ = io.WriteString(c, hello)
		}
	}) + " maxconn=1"
	const get = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
	e := eng.start(t, nil, server)
	t.Cleanup(func() { close(release) })
	e.awaitBackendsUp(1)
	a := e.dial().send(get)
	testkit.Eventually(t, "the first request", func() bool { return inFlight.Load() == 1 })
	b := e.dial().send(get)
	testkit.Eventually(t, "a queue", func() bool { return e.set.Waiting() == 1 })
	release <- struct{}{}
	a.readHeaders()
	release <- struct{}{}
	if head := b.readHeaders(); status(head) != "200" || peak.Load() != 1 {
		t.Errorf("%q, %d at once", head, peak.Load())
	}

	short := eng.startWith(t, func(c *upstream.Config) { c.Queue = 100 * time.Millisecond }, nil, server)
	short.awaitBackendsUp(1)
	a = short.dial().send(get)
	testkit.Eventually(t, "a request that takes long", func() bool { return inFlight.Load() == 1 })
	began := time.Now()
	if head := short.dial().send(get).readHeaders(); status(head) != "503" {
		t.Errorf("after the queue time: %q", head)
	}
	checkElapsed(t, began, 100*time.Millisecond)
	release <- struct{}{}
	if head := a.readHeaders(); status(head) != "200" {
		t.Error(head)
	}
}

// TestTunnel: after an upgrade, bytes pass in both directions, including those that arrive with the
// headers and those after a half-close.
func TestTunnel(t *testing.T) { onEveryEngine(t, testTunnel) }

func testTunnel(t *testing.T, eng engine) {
	e := eng.start(t, nil, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		head, _ := readHeaders(r)
		if !strings.Contains(head, "Upgrade: echo\r\n") || !strings.Contains(head, "Connection: Upgrade\r\n") {
			t.Errorf("upgrade not forwarded: %q", head)
		}
		_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: echo\r\nConnection: upgrade\r\n\r\nfirst")
		_, _ = io.Copy(c, r)
		_, _ = io.WriteString(c, "last")
	}))
	p := e.dial().send("GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\nearly")
	if head := p.readHeaders(); status(head) != "101" || !strings.Contains(head, "Upgrade: echo\r\n") || !strings.Contains(head, "Connection: Upgrade\r\n") {
		t.Fatal(head)
	}
	if got := p.readBody(10); got != "firstearly" {
		t.Errorf("got %q", got)
	}
	p.send("ping")
	if got := p.readBody(4); got != "ping" {
		t.Errorf("got %q", got)
	}
	e.update() // removing the backend does not close an open tunnel
	p.send("pong")
	if got := p.readBody(4); got != "pong" {
		t.Errorf("got %q", got)
	}
	_ = p.CloseWrite()
	if rest, err := p.readToEnd(); rest != "last" || err != nil {
		t.Errorf("after half-close: %q, %v", rest, err)
	}
}

// TestTunnelAfterABody: a request with a body asks for another protocol, as docker exec does. The
// protocol begins after the body, but some backends switch before they have read it.
func TestTunnelAfterABody(t *testing.T) { onEveryEngineWithCases(t, testTunnelAfterABody) }

func testTunnelAfterABody(t *testing.T, eng engine) {
	const head = "POST /exec HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n"
	const length, chunked = "Content-Length: 4\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n"
	for _, c := range []struct {
		name, first, later, want string // sent with the headers, sent after the 101, and the expected echo
	}{
		{"with the headers", length + "body", "", "body"},
		{"chunked", chunked + "4\r\nbody\r\n0\r\n\r\n", "", "4\r\nbody\r\n0\r\n\r\n"},
		{"with the new protocol", length + "bodynew", "", "bodynew"},
		{"after the switch", length + "bo", "dynew", "bodynew"},
		{"all of it after the switch", length, "bodynew", "bodynew"},
	} {
		runCase(t, c.name, func(t *testing.T) {
			e := eng.start(t, nil, startBackend(t, func(conn net.Conn, r *bufio.Reader, _ int) {
				if got, _ := readHeaders(r); !strings.Contains(got, "Upgrade: tcp\r\n") {
					t.Errorf("upgrade not forwarded: %q", got)
				}
				_, _ = io.WriteString(conn, "HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n")
				_, _ = io.Copy(conn, r)
			}))
			p := e.dial().send(head + c.first)
			if got := p.readHeaders(); status(got) != "101" {
				t.Fatal(got)
			}
			p.send(c.later + "-end")
			if got := p.readBody(len(c.want) + 4); got != c.want+"-end" {
				t.Errorf("passed on: %q", got)
			}
		})
	}
	runCase(t, "declined", func(t *testing.T) {
		e := eng.start(t, nil, startBackend(t, func(conn net.Conn, r *bufio.Reader, _ int) {
			for {
				got, err := readHeaders(r)
				if err != nil {
					return
				}
				_, _ = r.Discard(int(contentLength(got)))
				_, _ = io.WriteString(conn, hello)
			}
		}))
		p := e.dial()
		for range 2 {
			if got := p.send(head + length + "body").readHeaders(); status(got) != "200" || p.readBody(5) != "hello" {
				t.Error(got)
			}
		}
	})
}

// TestDrain: a shutdown closes the listener and idle connections, and lets a request in progress
// finish.
func TestDrain(t *testing.T) { onBothEngines(t, testDrain) }

func testDrain(t *testing.T, eng engine) {
	release := make(chan struct{})
	started := make(chan struct{})
	e := eng.start(t, withLongGrace, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		for {
			head, err := readHeaders(r)
			if err != nil {
				return
			}
			if strings.Contains(head, "/slow") {
				close(started)
				<-release
			}
			_, _ = io.WriteString(c, hello)
		}
	}))
	idle := e.dial().send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	idle.readHeaders()
	idle.readBody(5)
	busy := e.dial().send("GET /slow HTTP/1.1\r\nHost: a\r\n\r\n")
	<-started
	stopped := make(chan struct{})
	go func() { e.stop(); close(stopped) }()
	idle.expectClosed()
	if _, err := e.connect(); err == nil {
		t.Error("still accepting")
	}
	close(release)
	if head := busy.readHeaders(); status(head) != "200" || !strings.Contains(head, "Connection: close") || busy.readBody(5) != "hello" {
		t.Error(head)
	}
	busy.expectClosed()
	<-stopped
}

// withLongGrace lets requests finish while the proxy stops.
func withLongGrace(c *exchange.Config) { c.Timeouts.Grace = testkit.Patience }

// TestGraceEnds: a shutdown aborts a request that outlasts the grace period.
func TestGraceEnds(t *testing.T) { onEveryEngine(t, testGraceEnds) }

func testGraceEnds(t *testing.T, eng engine) {
	hang := make(chan struct{})
	e := eng.start(t, func(c *exchange.Config) { c.Timeouts.Grace = 50 * time.Millisecond }, startBackend(t, func(_ net.Conn, r *bufio.Reader, _ int) {
		_, _ = readHeaders(r)
		<-hang
	}))
	t.Cleanup(func() { close(hang) })
	_ = e.dial().send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	testkit.Eventually(t, "the request", func() bool { return e.set.Servers()[0].Requests.Load() == 1 })
	began := time.Now()
	e.stop()
	checkElapsed(t, began, exchange.ShutdownIdleGrace+50*time.Millisecond)
}

// TestDeathWithinAShortResponse: if a backend writes the headers and dies, the client gets the
// response of another backend.
func TestDeathWithinAShortResponse(t *testing.T) { onEveryEngine(t, testDeathWithinAShortResponse) }

func testDeathWithinAShortResponse(t *testing.T, eng engine) {
	head, _, _ := strings.Cut(hello, "hello")
	e := eng.start(t, nil, startBackend(t, respondOnce(head))+" weight=256", startBackend(t, replies(hello)))
	e.awaitBackendsUp(2)
	p := e.dial().send("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
	p.readHeaders()
	text, _ := p.readToEnd()
	r := <-e.records
	// The proxy holds a response back for a limited time. In real time the backend may need longer than that to
	// close its connection, and the response must then be recorded as truncated.
	if !testkit.Simulated(t) && r.Retries == 0 && r.Done.Sub(r.Responded) >= holdBackTime {
		if text != "" || r.End != exchange.EndTruncated {
			t.Errorf("after a late death: body %q, recorded as %q", text, r.End)
		}
		return
	}
	if text != "hello" || r.Retries != 1 || r.Failed[0].Failure != exchange.FailedCut {
		t.Errorf("body %q after %d retries, first failure %v", text, r.Retries, r.Failed[0].Failure)
	}
}
