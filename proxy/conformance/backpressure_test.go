package conformance

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/proxy/exchange"
)

// eng.start(t, change, backends...) starts the proxy, and startBackend starts a backend that runs a
// script for each connection. hello is a 200 response with the body "hello". e.records receives the
// record of each request that has ended. SetLinger(0) makes the next Close send a reset.

// flood is a script that sends bodies as fast as the proxy reads them. The request path gives the
// length, and sent counts the bytes.
func flood(sent *atomic.Int64) script {
	return func(c net.Conn, r *bufio.Reader, _ int) {
		part := make([]byte, 64<<10)
		for {
			head, err := readHeaders(r)
			if err != nil {
				return
			}
			var size int64
			_, _ = fmt.Sscanf(strings.Fields(head)[1], "/%d", &size)
			fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", size)
			for size > 0 {
				n, err := c.Write(part[:min(size, int64(len(part)))])
				sent.Add(int64(n))
				if size -= int64(n); err != nil {
					return
				}
			}
		}
	}
}

// largeBody returns a size that is several times what the connections between a client and a backend buffer.
// Allocations for such a body are counted only on real sockets: a simulated connection copies each write.
func largeBody(t *testing.T) int64 {
	if testkit.Simulated(t) {
		return 4 << 20
	}
	return 64 << 20
}

// TestSlowReaderSlowsTheBackend: a client that does not read makes the proxy stop reading from the backend,
// instead of buffering the response, and gets everything once it reads.
func TestSlowReaderSlowsTheBackend(t *testing.T) {
	onBothEnginesSerially(t, testSlowReaderSlowsTheBackend)
}

func testSlowReaderSlowsTheBackend(t *testing.T, eng engine) {
	var sent atomic.Int64
	e := eng.start(t, nil, startBackend(t, flood(&sent)))
	e.awaitBackendsUp(1)
	size := largeBody(t)
	p := e.dial().send(fmt.Sprintf("GET /%d HTTP/1.1\r\nHost: h\r\n\r\n", size))
	p.readHeaders()
	// The backend is stopped when the buffers of the sockets are full.
	last := int64(-1)
	testkit.Eventually(t, "the backend to be blocked", func() bool {
		time.Sleep(50 * time.Millisecond)
		now := sent.Load()
		still := now == last
		last = now
		return still
	})
	if last > size/2 {
		t.Errorf("%d of %d bytes sent although the client does not read", last, size)
	}
	runtime.GC()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if n, err := io.CopyN(io.Discard, p.r, size); n != size || err != nil {
		t.Fatalf("%d bytes, %v", n, err)
	}
	runtime.ReadMemStats(&after)
	if grown := after.TotalAlloc - before.TotalAlloc; grown > 8<<20 && !testkit.Simulated(t) {
		t.Errorf("%d bytes allocated for %d", grown, size)
	}
	p.send("GET /3 HTTP/1.1\r\nHost: h\r\n\r\n") // the connection still works
	if head := p.readHeaders(); status(head) != "200" {
		t.Error(head)
	}
}

// TestBackendStopsReading: if a backend neither reads the request body nor responds, the client gets
// 504 after Timeouts.Body.
func TestBackendStopsReading(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) { testBackendStopsReading(t, goroutines) })
}

func testBackendStopsReading(t *testing.T, eng engine) {
	hang := make(chan struct{})
	e := eng.start(t, func(c *exchange.Config) {
		c.Timeouts.Body, c.Timeouts.Response = time.Second, time.Second
	}, startBackend(t, func(_ net.Conn, r *bufio.Reader, _ int) {
		_, _ = readHeaders(r)
		<-hang
	}))
	t.Cleanup(func() { close(hang) })
	e.awaitBackendsUp(1)
	p := e.dial().send("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1000000000\r\n\r\n")
	began := time.Now()
	go func() { _, _ = io.Copy(p, zeros{}) }()
	if head := p.readHeaders(); status(head) != "504" || !strings.Contains(head, "Connection: close\r\n") {
		t.Error(head)
	}
	// Without raw system calls, the proxy learns only at the timeout whether its last write was partial. If so,
	// that counts as progress, and the timeout begins once more. The sizes of the writes depend on scheduling.
	want := time.Second
	if testkit.Simulated(t) && time.Since(began) >= 2*time.Second {
		want *= 2
	}
	checkElapsed(t, began, want)
	if n := e.set.Servers()[0].Timeouts.Load(); n != 1 {
		t.Errorf("%d timeouts counted", n)
	}
}

// TestClientStopsReading: a client that does not read its response is disconnected after
// Timeouts.Body.
func TestClientStopsReading(t *testing.T) { onEveryEngine(t, testClientStopsReading) }

func testClientStopsReading(t *testing.T, eng engine) {
	var sent atomic.Int64
	e := eng.start(t, func(c *exchange.Config) { c.Timeouts.Body = 300 * time.Millisecond }, startBackend(t, flood(&sent)))
	e.awaitBackendsUp(1)
	began := time.Now()
	p := e.dial().send(fmt.Sprintf("GET /%d HTTP/1.1\r\nHost: h\r\n\r\n", int64(1)<<40))
	p.readHeaders()
	if r := <-e.records; r.End != exchange.EndClientStall || r.Status != 200 {
		t.Errorf("recorded %d %q", r.Status, r.End)
	}
	checkElapsed(t, began, 300*time.Millisecond)
	testkit.Eventually(t, "the slot to be free", func() bool { return e.set.Servers()[0].View().Active == 0 })
}

// TestBothDirectionsAtOnce: a backend that echoes a body while it is still arriving must not cause
// a deadlock.
func TestBothDirectionsAtOnce(t *testing.T) { onEveryEngine(t, testBothDirectionsAtOnce) }

func testBothDirectionsAtOnce(t *testing.T, eng engine) {
	const size = 8 << 20
	e := eng.start(t, nil, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		head, err := readHeaders(r)
		if err != nil {
			return
		}
		n := contentLength(head)
		fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", n)
		_, _ = io.CopyN(c, r, n)
	}))
	e.awaitBackendsUp(1)
	p := e.dial().send(fmt.Sprintf("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n", size))
	go func() { _, _ = io.Copy(p, io.LimitReader(zeros{}, size)) }()
	if head := p.readHeaders(); status(head) != "200" {
		t.Fatal(head)
	}
	if n, err := io.CopyN(io.Discard, p.r, size); n != size || err != nil {
		t.Fatalf("%d bytes, %v", n, err)
	}
}

// TestClientGoneDuringDownload: the backend connection is closed when the client leaves.
func TestClientGoneDuringDownload(t *testing.T) { onEveryEngine(t, testClientGoneDuringDownload) }

func testClientGoneDuringDownload(t *testing.T, eng engine) {
	var sent atomic.Int64
	e := eng.start(t, nil, startBackend(t, flood(&sent)))
	e.awaitBackendsUp(1)
	p := e.dial().send(fmt.Sprintf("GET /%d HTTP/1.1\r\nHost: h\r\n\r\n", int64(1)<<40))
	p.readHeaders()
	_ = p.SetLinger(0)
	_ = p.Close()
	if r := <-e.records; r.End != exchange.EndClientGone || r.Status != 200 {
		t.Errorf("recorded %d %q", r.Status, r.End)
	}
	testkit.Eventually(t, "the slot to be free", func() bool { return e.set.Servers()[0].View().Active == 0 })
	if n := e.set.Servers()[0].View().Idle; n != 0 {
		t.Errorf("%d connections kept", n)
	}
}

// TestBackendByName: a backend may have a host name in place of an address.
func TestBackendByName(t *testing.T) { onBothEngines(t, testBackendByName) }

func testBackendByName(t *testing.T, eng engine) {
	_, port, _ := net.SplitHostPort(startBackend(t, replies(hello)))
	e := eng.start(t, nil, "localhost:"+port)
	e.awaitBackendsUp(1)
	if head := e.dial().send("GET / HTTP/1.1\r\nHost: h\r\n\r\n").readHeaders(); status(head) != "200" {
		t.Error(head)
	}
}

// TestConnectTimeout: if a backend neither accepts nor refuses the connection, the request goes to
// another backend after the connect timeout.
func TestConnectTimeout(t *testing.T) { testkit.Simulate(t, testConnectTimeout) }

func testConnectTimeout(t *testing.T) {
	const timeout = 100 * time.Millisecond
	silent, _ := killableBackend(t, listenOn(t, "10.0.0.2:80"), replies(hello))
	e := goroutines.start(t, func(c *exchange.Config) { c.Timeouts.Connect = timeout }, silent+" weight=256", startBackend(t, replies(hello)))
	e.awaitBackendsUp(2)
	testkit.Network(t).Partition("127.0.0.1", "10.0.0.2")
	began := time.Now()
	head := e.dial().send("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n").readHeaders()
	checkElapsed(t, began, timeout)
	if r := <-e.records; status(head) != "200" || r.Retries != 1 || r.Redispatches != 1 {
		t.Errorf("got %q after %d retries", head, r.Retries)
	}
	if n := e.set.Servers()[0].ConnectErrors.Load(); n != 1 {
		t.Errorf("%d connection errors", n)
	}
}

// TestFairQueue: requests get free slots in the order in which they came.
func TestFairQueue(t *testing.T) { onBothEngines(t, testFairQueue) }

func testFairQueue(t *testing.T, eng engine) {
	next := make(chan struct{})
	served := make(chan string, 20)
	e := eng.start(t, nil, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		for {
			head, err := readHeaders(r)
			if err != nil {
				return
			}
			served <- strings.Fields(head)[1]
			<-next
			_, _ = io.WriteString(c, hello)
		}
	})+" maxconn=1")
	t.Cleanup(func() { close(next) })
	e.awaitBackendsUp(1)
	var peers []*rawClient
	for i := range 8 {
		peers = append(peers, e.dial().send(fmt.Sprintf("GET /%d HTTP/1.1\r\nHost: h\r\n\r\n", i)))
		testkit.Eventually(t, "the request to wait", func() bool { return e.set.Waiting() == max(i, 0) && (i > 0 || len(served) == 1) }) // request 0 holds the slot, and the others wait
	}
	for i, p := range peers {
		if got := <-served; got != fmt.Sprintf("/%d", i) {
			t.Errorf("%s was served as number %d", got, i)
		}
		next <- struct{}{}
		if head := p.readHeaders(); status(head) != "200" {
			t.Error(head)
		}
	}
}

// TestWaitingClientLeaves: a client that disconnects while it waits does not keep a slot from others.
func TestWaitingClientLeaves(t *testing.T) { onEveryEngine(t, testWaitingClientLeaves) }

func testWaitingClientLeaves(t *testing.T, eng engine) {
	next := make(chan struct{})
	e := eng.start(t, nil, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		for {
			if _, err := readHeaders(r); err != nil {
				return
			}
			<-next
			_, _ = io.WriteString(c, hello)
		}
	})+" maxconn=1")
	respondToAll := sync.OnceFunc(func() { close(next) })
	t.Cleanup(respondToAll)
	e.awaitBackendsUp(1)
	first := e.dial().send("GET /1 HTTP/1.1\r\nHost: h\r\n\r\n")
	testkit.Eventually(t, "the first", func() bool { return e.set.Servers()[0].Requests.Load() == 1 })
	gone := e.dial().send("GET /2 HTTP/1.1\r\nHost: h\r\n\r\n")
	testkit.Eventually(t, "a queue", func() bool { return e.set.Waiting() == 1 })
	last := e.dial().send("GET /3 HTTP/1.1\r\nHost: h\r\n\r\n")
	testkit.Eventually(t, "a longer queue", func() bool { return e.set.Waiting() == 2 })
	_ = gone.SetLinger(0)
	_ = gone.Close()
	next <- struct{}{}
	first.readHeaders()
	respondToAll() // the abandoned request too, if the engine did not notice that its client left
	if head := last.readHeaders(); status(head) != "200" {
		t.Error(head)
	}
}

// TestEventsPassAtOnce: each part of a response reaches the client at once, however the response is
// framed. The backend sends an event only after the client has received the previous event.
func TestEventsPassAtOnce(t *testing.T) { onEveryEngine(t, testEventsPassAtOnce) }

func testEventsPassAtOnce(t *testing.T, eng engine) {
	for _, framed := range []string{"Transfer-Encoding: chunked\r\n", "Content-Length: 50\r\n", ""} {
		seen := make(chan struct{})
		e := eng.start(t, nil, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
			if _, err := readHeaders(r); err != nil {
				return
			}
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n"+framed+"\r\n")
			for range 5 {
				event := "data: xxx\n"
				if strings.Contains(framed, "chunked") {
					event = "a\r\n" + event + "\r\n"
				}
				_, _ = io.WriteString(c, event)
				<-seen
			}
		}))
		e.awaitBackendsUp(1)
		p := e.dial().send("GET / HTTP/1.1\r\nHost: h\r\n\r\n")
		if head := p.readHeaders(); status(head) != "200" {
			t.Fatal(head)
		}
		for range 5 {
			size := len("data: xxx\n")
			// Without a Content-Length, the client receives each event as a chunk.
			if !strings.Contains(framed, "Length") {
				size += len("a\r\n\r\n")
			}
			if got := p.readBody(size); !strings.Contains(got, "data: xxx\n") {
				t.Errorf("%q: event %q", framed, got)
			}
			seen <- struct{}{}
		}
	}
}
