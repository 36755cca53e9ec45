//go:build e2e && (amd64 || arm64)

package conformance

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pingd/integration/testkit"
	"pingd/proxy/exchange"
	"pingd/proxy/upstream"
)

// The tests in this file need event loops, or the state of a socket that the proxy gets from the
// kernel without reading.
//
// eng.start(t, change, backends...) starts the proxy with an engine, such as goroutines, loops or
// secure (with TLS). hello is a 200 response with the body "hello", and e.records receives the
// record of each request that has ended.

// listenWithoutAccepting returns the address of a listener whose backlog holds one connection, and a function
// that reports whether the backlog is full. The kernel then neither completes nor refuses further connections.
func listenWithoutAccepting(t *testing.T) (addr string, full func() bool) {
	t.Helper()
	ln := testkit.Listen(t)
	raw, err := ln.(*net.TCPListener).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	control := func(call func(fd int) error) {
		var failed error
		if err := raw.Control(func(fd uintptr) { failed = call(int(fd)) }); err != nil || failed != nil {
			t.Fatal(err, failed)
		}
	}
	control(func(fd int) error { return unix.Listen(fd, 0) })
	return ln.Addr().String(), func() bool {
		listener := []unix.PollFd{{Events: unix.POLLIN}}
		control(func(fd int) error {
			listener[0].Fd = int32(fd)
			if _, err := unix.Poll(listener, 0); !errors.Is(err, unix.EINTR) {
				return err
			}
			return nil
		})
		return listener[0].Revents&unix.POLLIN != 0
	}
}

// TestConnectTimeoutOfSockets: each engine gives up a connection that the kernel neither completes nor refuses.
// TestConnectTimeout covers the retry, for which the same timeout would apply.
func TestConnectTimeoutOfSockets(t *testing.T) {
	onBothEngines(t, func(t *testing.T, eng engine) {
		addr, full := listenWithoutAccepting(t)
		e := eng.start(t, func(c *exchange.Config) { c.Timeouts.Connect, c.Retry = shortTimeout, exchange.RetryPolicy{} }, addr)
		e.awaitBackendsUp(1)
		testkit.Eventually(t, "the health check to fill the backlog", full)
		began := time.Now()
		if head := e.dial().send("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n").readHeaders(); status(head) != "503" {
			t.Error(head)
		}
		checkElapsed(t, began, shortTimeout)
		if r := <-e.records; r.Failed[0].Failure != exchange.FailedConnect {
			t.Errorf("failure %v", r.Failed[0].Failure)
		}
		if n := e.set.Servers()[0].ConnectErrors.Load(); n != 1 {
			t.Errorf("%d connection errors", n)
		}
	})
}

// TestStaleConnection: no request fails because the backend has closed a kept connection, whatever
// the method.
func TestStaleConnection(t *testing.T) { onEveryEngine(t, testStaleConnection) }

func testStaleConnection(t *testing.T, eng engine) {
	e := eng.start(t, nil, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		head, _ := readHeaders(r)
		_, _ = r.Discard(int(contentLength(head)))
		_, _ = io.WriteString(c, hello)
		_ = c.Close() // without Connection: close
	}))
	p := e.dial()
	for range 20 {
		p.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx")
		if head := p.readHeaders(); status(head) != "200" {
			t.Fatal(head)
		}
		p.readBody(5)
		<-e.records // the connection has been returned to the pool before
		// An event loop closes the dead connection by itself. The other engine checks an idle
		// connection only in TakeIdle, so the test takes the connection and puts it back until
		// TakeIdle discards it.
		testkit.Eventually(t, "the closed connection to be noticed", func() bool {
			if eng != goroutines {
				return e.set.Servers()[0].View().Idle == 0
			}
			c := e.set.Servers()[0].TakeIdle(false /* verify */)
			if c != nil {
				e.set.Servers()[0].Keep(c)
			}
			return c == nil
		})
	}
}

// TestTunnelWithoutAClient: a client that has half-closed its tunnel vanishes while the backend is
// silent.
func TestTunnelWithoutAClient(t *testing.T) { onEveryEngine(t, testTunnelWithoutAClient) }

func testTunnelWithoutAClient(t *testing.T, eng engine) {
	ended, testDone := make(chan struct{}), make(chan struct{})
	defer close(testDone)
	e := eng.start(t, nil, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		_, _ = readHeaders(r)
		_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: echo\r\nConnection: upgrade\r\n\r\n")
		_, _ = io.Copy(io.Discard, r)
		close(ended)
		<-testDone
	}))
	p := e.dial().send("GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
	if head := p.readHeaders(); status(head) != "101" {
		t.Fatal(head)
	}
	_ = p.CloseWrite()
	<-ended
	if n := e.gate.Stats().Connections; n != 1 {
		t.Errorf("half-closed: %d connections", n)
	}
	_ = p.SetLinger(0)
	_ = p.Close()
	testkit.Eventually(t, "the end of the tunnel", func() bool { return e.gate.Stats().Connections == 0 })
}

// TestSlowHandshakeWhileStopping: a handshake that is in progress during a shutdown or a hot
// restart completes, even over a slow link.
func TestSlowHandshakeWhileStopping(t *testing.T) {
	t.Parallel()
	e := secure.start(t, withLongGrace, startBackend(t, replies(hello)))
	stopped := make(chan struct{})
	slow := clientTLS.Clone()
	slow.VerifyConnection = func(tls.ConnectionState) error { // before the client's last message
		go func() { e.stop(); close(stopped) }()
		time.Sleep(exchange.ShutdownIdleGrace + 200*time.Millisecond)
		return nil
	}
	tcp := testkit.Dial(t, e.addr)
	_ = tcp.SetDeadline(time.Now().Add(testkit.Patience))
	c := tls.Client(&bufferingConn{Conn: tcp}, slow) // the request arrives with the end of the handshake
	p := &rawClient{t: t, socket: tlsSocket{Conn: c, tcp: tcp.(socket)}, r: bufio.NewReader(c)}
	if head := p.send("GET / HTTP/1.1\r\nHost: h\r\n\r\n").readHeaders(); status(head) != "200" {
		t.Error(head)
	}
	_ = c.Close()
	<-stopped
}

// bufferingConn buffers writes until the next read.
type bufferingConn struct {
	net.Conn
	pending []byte
}

func (g *bufferingConn) Write(p []byte) (int, error) {
	g.pending = append(g.pending, p...)
	return len(p), nil
}

func (g *bufferingConn) Read(p []byte) (int, error) {
	if len(g.pending) > 0 {
		if _, err := g.Conn.Write(g.pending); err != nil {
			return 0, err
		}
		g.pending = nil
	}
	return g.Conn.Read(p)
}

// TestLeaving: when a client closes its connection, the backend notices at once, not only when it
// sends the next part. The request is not retried, and the log does not blame the backend.
func TestLeaving(t *testing.T) { onEveryEngineWithCases(t, testLeaving) }

func testLeaving(t *testing.T, eng engine) {
	for _, c := range leavingAt {
		runCase(t, c.name, func(t *testing.T) {
			gotRequest, backendReadErr := make(chan struct{}, 9), make(chan error, 9)
			e := eng.start(t, nil, startBackend(t, func(conn net.Conn, r *bufio.Reader, _ int) {
				_, _ = readHeaders(r)
				_, _ = io.WriteString(conn, c.sent)
				gotRequest <- struct{}{}
				_, err := r.ReadByte()
				backendReadErr <- err
			}))
			p := e.dial().send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
			<-gotRequest
			if c.sent != "" {
				_, _ = p.r.ReadByte()
			}
			_ = p.Close()
			select {
			case err := <-backendReadErr:
				if err == nil {
					t.Error("the backend got more")
				}
			case <-time.After(testkit.Patience / 2): // before the proxy's own timeouts
				t.Fatal("the backend connection was not closed")
			}
			if r := <-e.records; r.End != exchange.EndClientGone || r.Retries > 0 || r.Server.Deaths.Load()+r.Server.Truncated.Load() > 0 {
				t.Errorf("recorded %q after %d retries", r.End, r.Retries)
			}
			if len(gotRequest) > 0 {
				t.Error("the request was retried")
			}
		})
	}
}

// TestOnlyUpgradesSwitchEngines: a client leaves its event loop only if it asks for another
// protocol.
func TestOnlyUpgradesSwitchEngines(t *testing.T) {
	e := loops.start(t, nil, startBackend(t, func(c net.Conn, r *bufio.Reader, _ int) {
		for {
			head, err := readHeaders(r)
			if err != nil {
				return
			}
			if strings.Contains(head, "Expect") {
				_, _ = io.WriteString(c, "HTTP/1.1 100 Continue\r\n\r\n")
			}
			_, _ = r.Discard(int(contentLength(head)))
			_, _ = io.WriteString(c, hello)
		}
	}))
	e.awaitBackendsUp(1)
	for i, c := range []struct {
		fields, body string
		want         int64 // engine switches so far
	}{
		{"", "", 0},
		{"Expect: 100-continue\r\nContent-Length: 3\r\n", "abc", 0},
		{"TE: trailers\r\nConnection: TE\r\n", "", 0},
		{"Upgrade: h2c\r\nConnection: Upgrade\r\n", "", 0}, // never forwarded
		{"Upgrade: chat\r\n", "", 0},                       // invalid without Connection: Upgrade
		{"Upgrade: chat\r\nConnection: Upgrade\r\n", "", 1},
	} {
		p := e.dial().send("POST / HTTP/1.1\r\nHost: h\r\n" + c.fields + "\r\n" + c.body)
		head := p.readHeaders()
		if status(head) == "100" {
			head = p.readHeaders()
		}
		if status(head) != "200" || p.readBody(5) != "hello" || e.adopted.Load() != c.want {
			t.Errorf("%d: %q, %d engine switches", i, head, e.adopted.Load())
		}
	}
}

// TestRequestDoesNotAllocate counts the allocations of the whole process for a request. The test's
// client and backend do not allocate.
func TestRequestDoesNotAllocate(t *testing.T) { onBothEnginesSerially(t, testRequestDoesNotAllocate) }

func testRequestDoesNotAllocate(t *testing.T, eng engine) {
	rarely := func(c *upstream.Config) { c.Health.Interval = time.Hour } // a check allocates too
	e := eng.startWith(t, rarely, func(c *exchange.Config) { c.Record = nil }, startBackend(t, func(c net.Conn, _ *bufio.Reader, _ int) {
		response, buf := []byte(hello), make([]byte, 4096)
		_, _ = c.Write(response)
		for {
			if _, err := c.Read(buf); err != nil {
				return
			}
			_, _ = c.Write(response)
		}
	}))
	e.awaitBackendsUp(1)
	p := e.dial()
	request, buf := []byte("GET / HTTP/1.1\r\nHost: a\r\n\r\n"), make([]byte, 4096)
	sendRequest := func() {
		_, _ = p.Write(request)
		n, err := p.Read(buf)
		if err != nil || !bytes.HasSuffix(buf[:n], []byte("hello")) {
			t.Fatalf("%q %v", buf[:n], err)
		}
	}
	sendRequest()
	// The race detector makes sync.Pool drop items at random, hence the margin.
	if n := testing.AllocsPerRun(50, sendRequest); n > 8 {
		t.Errorf("%v allocations per request", n)
	}
}
