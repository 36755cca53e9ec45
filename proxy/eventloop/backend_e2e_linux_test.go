//go:build e2e && (amd64 || arm64)

package eventloop

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/proxy/exchange"
	"pingd/proxy/upstream"
)

// newTestEngine(t, loops, change, backends...) starts an Engine with that number of loops on a
// loopback port. serveEcho is a backend that responds to each request with its path.

// observedBackend starts a backend that passes its connections to the test. It skips the
// connections of health checks, on which nothing is sent.
func observedBackend(t *testing.T, serve func(net.Conn)) (addr string, conns chan net.Conn) {
	t.Helper()
	ln := testkit.Listen(t)
	conns = make(chan net.Conn, 100)
	served := make(chan struct{})
	open := 1 // this goroutine
	ended := make(chan struct{}, 1000)
	go func() {
		defer close(served)
		for {
			c, err := ln.Accept()
			if err != nil {
				break
			}
			open++
			go func() {
				defer func() { _ = c.Close(); ended <- struct{}{} }()
				in := bufio.NewReader(c)
				if _, err := in.Peek(1); err != nil {
					return
				}
				conns <- c
				serve(bufferedConn{Conn: c, in: in})
			}()
		}
		for ; open > 1; open-- {
			<-ended
		}
	}()
	t.Cleanup(func() {
		_ = ln.Close()
		for {
			select {
			case c := <-conns:
				_ = c.Close()
				continue
			case <-served:
			}
			return
		}
	})
	return ln.Addr().String(), conns
}

// bufferedConn is a connection of which a part has already been read into a buffer.
type bufferedConn struct {
	net.Conn
	in *bufio.Reader
}

func (p bufferedConn) Read(b []byte) (int, error) { return p.in.Read(b) }

// get sends a GET on a new connection and returns the response.
func (l *testEngine) get(path string) string {
	l.t.Helper()
	c := l.dial()
	defer c.Close()
	_, _ = io.WriteString(c, "GET "+path+" HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
	b, err := io.ReadAll(c)
	if err != nil {
		l.t.Fatal(err)
	}
	return string(b)
}

// TestIdleBackendConnections: successive requests share one connection to the backend. It is closed when the backend
// closes it, after the idle time, and when the backend is removed.
func TestIdleBackendConnections(t *testing.T) {
	for _, c := range []struct {
		name string
		end  func(l *testEngine, conn net.Conn)
	}{
		{"closed by the backend", func(_ *testEngine, conn net.Conn) { _ = conn.Close() }},
		{"reset by the backend", func(_ *testEngine, conn net.Conn) { _ = conn.(*net.TCPConn).SetLinger(0); _ = conn.Close() }},
		{"unsolicited data", func(_ *testEngine, conn net.Conn) { _, _ = io.WriteString(conn, "HTTP/1.1 408 Late\r\n\r\n") }},
		{"backend removed", func(l *testEngine, _ net.Conn) { l.set.Update(nil) }},
		{"idle timeout", func(l *testEngine, _ net.Conn) {
			l.engine.postToAll(func(l *loop) {
				for _, p := range l.pools {
					for _, s := range p.idle {
						l.setDeadline(s.fd, l.env.Now)
					}
				}
			})
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			addr, conns := observedBackend(t, serveEcho)
			l := newTestEngine(t, 1, nil, addr)
			server := l.set.Servers()[0]
			for i := range 20 {
				path := fmt.Sprintf("/%d", i)
				if got := l.get(path); !strings.HasSuffix(got, "\r\n\r\n"+path) {
					t.Fatalf("%q", got)
				}
			}
			first := <-conns
			if len(conns) > 0 {
				t.Errorf("%d additional backend connections", len(conns))
			}
			testkit.Eventually(t, "the connection to become idle", func() bool { v := server.View(); return v.Idle == 1 && v.Active == 0 })
			c.end(l, first)
			testkit.Eventually(t, "the idle connection to be closed", func() bool { return server.View().Idle == 0 })
			if c.name != "backend removed" {
				if got := l.get("/again"); !strings.HasSuffix(got, "\r\n\r\n/again") {
					t.Errorf("%q", got)
				}
			}
			_ = first.Close()
		})
	}
}

// TestIdleConnectionLimit: the pool keeps only as many idle connections as the set allows.
func TestIdleConnectionLimit(t *testing.T) {
	release := make(chan struct{})
	addr, conns := observedBackend(t, func(c net.Conn) {
		in := bufio.NewReader(c)
		for {
			for line := ""; line != "\r\n"; {
				var err error
				if line, err = in.ReadString('\n'); err != nil {
					return
				}
			}
			<-release
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		}
	})
	l := newTestEngine(t, 1, nil, addr)
	const requests, maxIdle = 12, 3
	var clients []net.Conn
	for range requests {
		c := l.dial()
		_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: h\r\n\r\n")
		clients = append(clients, c)
	}
	server := l.set.Servers()[0]
	testkit.Eventually(t, "all requests to reach the backend", func() bool { return len(conns) == requests })
	l.onLoops(func(l *loop) {
		for _, p := range l.pools {
			p.maxIdle = maxIdle
		}
	})
	close(release)
	for _, c := range clients {
		if line, err := bufio.NewReader(c).ReadString('\n'); !strings.Contains(line, "200") {
			t.Fatal(line, err)
		}
	}
	testkit.Eventually(t, "all to be free", func() bool { return server.View().Active == 0 })
	l.onLoops(func(*loop) {}) // the loop has finished the last response
	if got := server.View().Idle; got != maxIdle {
		t.Errorf("%d kept, want %d", got, maxIdle)
	}
}

// TestResetAfterGracePeriod: after the grace period all connections are reset, whether idle or not, so that no
// response looks complete.
func TestResetAfterGracePeriod(t *testing.T) {
	hang := make(chan struct{})
	gotRequest := make(chan struct{}, 10)
	addr, _ := observedBackend(t, func(c net.Conn) {
		_, _ = c.Read(make([]byte, 1000))
		gotRequest <- struct{}{}
		<-hang
	})
	l := newTestEngine(t, 2, func(c *exchange.Config) { c.Timeouts.Grace = 50 * time.Millisecond }, addr)
	t.Cleanup(func() { close(hang) })
	c := l.dial()
	_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: h\r\n\r\n")
	<-gotRequest
	half := l.dial()
	_, _ = io.WriteString(half, "GET / HTT")
	l.stop()
	for name, conn := range map[string]net.Conn{"waiting": c, "partial headers": half} {
		if b, err := io.ReadAll(conn); len(b) > 0 || !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("%s: %q, %v", name, b, err)
		}
	}
	l.awaitIdle()
}

// TestResponseSeenAfterDeadline: a response that arrived in time counts, even if the loop sees it only after the
// deadline.
func TestResponseSeenAfterDeadline(t *testing.T) {
	gotRequest, respond := make(chan struct{}), make(chan struct{})
	addr, _ := observedBackend(t, func(c net.Conn) {
		_, _ = c.Read(make([]byte, 1000))
		close(gotRequest)
		<-respond
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
		_, _ = io.Copy(io.Discard, c)
	})
	l := newTestEngine(t, 1, nil, addr)
	c := l.dial()
	_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
	<-gotRequest
	// On the loop's own thread: wait until the response is in the socket, and then let the deadline
	// pass, so that the loop finds both at once.
	l.engine.loops[0].post(func(l *loop) {
		close(respond)
		for fd := range l.fds {
			if c := l.fds[fd].client; c != nil && c.backend != nil {
				for isQuiet(c.backend.fd) {
					runtime.Gosched()
				}
				l.setDeadline(c.fd, l.env.Now)
			}
		}
		l.lastSweep = 0
	})
	if b, err := io.ReadAll(c); !strings.HasPrefix(string(b), "HTTP/1.1 200") || err != nil {
		t.Errorf("%q, %v", b, err)
	}
}

// TestIdleLoopNotifiesScheduler: after some time without events, a loop waits in a system call that notifies
// the Go scheduler. After the next event it uses raw calls again.
func TestIdleLoopNotifiesScheduler(t *testing.T) {
	l, err := newLoop(&Engine{cfg: Config{Exchange: exchange.Config{}}})
	if err != nil {
		t.Fatal(err)
	}
	defer l.close()
	events := make([]event, 8)
	for l.emptyWaits < maxEmptyRawWaits {
		if n := l.waitForEvents(events); n != 0 {
			t.Fatalf("%d events without a cause", n)
		}
	}
	go l.post(func(*loop) {})
	for l.waitForEvents(events) == 0 { // a signal may end it early
	}
	if l.emptyWaits != 0 {
		t.Errorf("emptyWaits is still %d after an event", l.emptyWaits)
	}
}

// TestPoolOfRemovedBackend: the pool of a removed backend is removed too.
func TestPoolOfRemovedBackend(t *testing.T) {
	l := newTestEngine(t, 1, nil, echoBackend(t), echoBackend(t))
	pools := func() (n int) {
		l.onLoops(func(l *loop) { n = len(l.pools) })
		return n
	}
	testkit.Eventually(t, "a pool for each backend", func() bool {
		l.get("/x")
		return pools() == 2
	})
	l.set.Update([]upstream.Backend{*l.set.Servers()[1].Backend()})
	testkit.Eventually(t, "one pool", func() bool { return pools() == 1 })
	l.set.Update(nil)
	testkit.Eventually(t, "no pool", func() bool { return pools() == 0 })
}
