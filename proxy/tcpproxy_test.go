package proxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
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

// startTCPServer calls do with each connection of a listener.
func startTCPServer(t *testing.T, do func(net.Conn)) string {
	t.Helper()
	ln := testkit.Listen(t)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { defer conn.Close(); do(conn) })
		}
	})
	t.Cleanup(func() { _ = ln.Close(); wg.Wait() })
	return ln.Addr().String()
}

// namedTCPServer is a server that sends its name, echoes its input and then sends "bye".
func namedTCPServer(t *testing.T, name string) string {
	return startTCPServer(t, func(conn net.Conn) {
		fmt.Fprintf(conn, "%s\n", name)
		_, _ = io.Copy(conn, conn)
		_, _ = io.WriteString(conn, "bye")
	})
}

// watchedListener calls onClose after it has been closed.
type watchedListener struct {
	net.Listener
	onClose func()
}

func (l watchedListener) Close() error {
	defer l.onClose()
	return l.Listener.Close()
}

// testTCPProxy is a running TCP proxy. Its backends are named s0, s1 and so on.
type testTCPProxy struct {
	addr   string
	set    *upstream.Set
	stop   func() error  // stops the proxy
	closed chan struct{} // closed with the listener
}

// runTCPProxy runs a TCP proxy for the given backends until the test ends. change, if not nil,
// modifies its configuration.
func runTCPProxy(t *testing.T, change func(*tcpProxyConfig), backends ...string) *testTCPProxy {
	t.Helper()
	set := upstream.NewSet(upstream.Config{
		Name: "s", Hold: testkit.Patience, Queue: testkit.Patience, Health: Checks{Timeout: testkit.Patience}, Dial: testkit.Dialer(t),
	})
	var list []upstream.Backend
	for i, value := range backends {
		b, err := upstream.Parse(fmt.Sprintf("s%d", i), value)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, b)
	}
	set.Update(list)
	cfg := tcpProxyConfig{
		Set: set, Gate: exchange.NewGate(100), TCPGate: exchange.NewGate(100), Retries: 2, Logger: slog.New(slog.DiscardHandler),
		Timeouts: exchange.Timeouts{Connect: testkit.Patience, Headers: testkit.Patience, Body: testkit.Patience, Grace: testkit.Patience}.WithDefaults(),
	}
	if change != nil {
		change(&cfg)
	}
	closed := make(chan struct{})
	ln := watchedListener{Listener: testkit.Listen(t), onClose: sync.OnceFunc(func() { close(closed) })}
	ctx, cancel := context.WithCancel(context.Background())
	checkCtx, stopChecks := context.WithCancel(context.Background())
	var checks sync.WaitGroup
	checks.Go(func() { set.Run(checkCtx) })
	served := make(chan error, 1)
	go func() { served <- newTCPProxy(cfg).Serve(ctx, ln) }()
	p := &testTCPProxy{addr: ln.Addr().String(), set: set, closed: closed}
	p.stop = sync.OnceValue(func() error { cancel(); return <-served })
	t.Cleanup(func() {
		if err := p.stop(); err != nil {
			t.Error(err)
		}
		stopChecks()
		checks.Wait()
		set.Close()
	})
	testkit.Eventually(t, "the first checks", set.Settled)
	return p
}

func dialTCP(t *testing.T, addr string) (net.Conn, *bufio.Reader) {
	t.Helper()
	conn := testkit.Dial(t, addr)
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	return conn, bufio.NewReader(conn)
}

func readLine(t *testing.T, r *bufio.Reader) string {
	t.Helper()
	s, err := r.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSuffix(s, "\n")
}

// expectReset fails the test unless err comes from a reset. The proxy resets a connection with a socket
// option, which simulated connections lack: there a regular end is accepted.
func expectReset(t *testing.T, what string, err error) {
	t.Helper()
	if testkit.Simulated(t) && err == io.EOF {
		return
	}
	if !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("%s: got %v, want a reset", what, err)
	}
}

// TestTCPForwardsBothWays: data is forwarded unchanged, a side that has half-closed still receives
// data, and the backends take turns.
func TestTCPForwardsBothWays(t *testing.T) {
	inBothTiers(t, func(t *testing.T) {
		p := runTCPProxy(t, nil, namedTCPServer(t, "a"), namedTCPServer(t, "b"))
		seen := map[string]int{}
		large := strings.Repeat("x", 1<<20)
		for range 6 {
			conn, r := dialTCP(t, p.addr)
			seen[readLine(t, r)]++
			go func() {
				_, _ = io.WriteString(conn, large)
				_ = testkit.CloseWrite(conn)
			}()
			if got, err := io.ReadAll(r); err != nil || string(got) != large+"bye" {
				t.Fatalf("%d bytes, %v", len(got), err)
			}
		}
		if seen["a"] != 3 || seen["b"] != 3 {
			t.Errorf("connections per backend: %v", seen)
		}
		if err := p.stop(); err != nil { // all connections have ended and are counted
			t.Error(err)
		}
		in := int64(0)
		for _, m := range p.set.Servers() {
			in += m.BytesIn.Load()
		}
		if in != 6<<20 {
			t.Errorf("%d bytes received", in)
		}
	})
}

// TestTCPCloseOnDown: a failed check resets the open connections to a backend that still serves them,
// but only with on-down=close. That works again after the backend has recovered.
func TestTCPCloseOnDown(t *testing.T) {
	testkit.Simulate(t, afterProcessStart(func(t *testing.T) {
		var status atomic.Int64
		status.Store(200)
		_, checkPort, _ := net.SplitHostPort(startTCPServer(t, func(conn net.Conn) {
			if _, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
				fmt.Fprintf(conn, "HTTP/1.0 %d Status\r\n\r\n", status.Load())
			}
		}))
		backend := namedTCPServer(t, "a") + " check=/primary check-rise=1 check-fall=1 check-down-interval=10ms check-port=" + checkPort
		closing, keeping := runTCPProxy(t, nil, backend+" on-down=close"), runTCPProxy(t, nil, backend)
		setStatus := func(code int64, want health.State) {
			status.Store(code)
			testkit.Eventually(t, "the checks", func() bool {
				return closing.set.Servers()[0].State() == want && keeping.set.Servers()[0].State() == want
			})
		}
		for range 2 {
			setStatus(200, health.Up)
			_, closed := dialTCP(t, closing.addr)
			keptConn, kept := dialTCP(t, keeping.addr)
			readLine(t, closed)
			readLine(t, kept)

			setStatus(503, health.Down)
			_, err := closed.ReadByte()
			expectReset(t, "with on-down=close", err)
			fmt.Fprintln(keptConn, "still open")
			if got := readLine(t, kept); got != "still open" {
				t.Errorf("without the option, the echo is %q", got)
			}
			_ = keptConn.Close()
		}
	}))
}

// TestTCPBackendUnreachable: another backend is tried; if there is none, the connection is reset.
func TestTCPBackendUnreachable(t *testing.T) {
	inBothTiers(t, func(t *testing.T) {
		p := runTCPProxy(t, nil, testkit.Addr(t), namedTCPServer(t, "b"))
		for range 4 {
			_, r := dialTCP(t, p.addr)
			if got := readLine(t, r); got != "b" {
				t.Errorf("served by %q", got)
			}
		}
		alone := runTCPProxy(t, nil, testkit.Addr(t))
		conn, err := testkit.Dialer(t)(t.Context(), alone.addr) // the reset may arrive before Dial returns
		if err == nil {
			defer conn.Close()
			_, err = conn.Read(make([]byte, 1))
		}
		expectReset(t, "without a backend", err)
	})
}

// A connection waits while the only backend is restarted.
func TestTCPBackendRestarts(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newRestartableBackend(t)
		p := runTCPProxy(t, nil, r.addr)
		r.stop()
		conn, in := dialTCP(t, p.addr)
		fmt.Fprint(conn, "GET / HTTP/1.0\r\n\r\n")
		testkit.Eventually(t, "a refused connection", func() bool { return p.set.Servers()[0].ConnectErrors.Load() > 0 })
		r.start()
		if got := readLine(t, in); got != "HTTP/1.0 200 OK\r" {
			t.Errorf("%q", got)
		}
	})
}

// TestTCPSlotsAndQueue: a connection holds a slot while it is open, then the next one in the
// queue gets it.
func TestTCPSlotsAndQueue(t *testing.T) {
	simulate(t, func(t *testing.T) {
		p := runTCPProxy(t, nil, namedTCPServer(t, "a")+" maxconn=1")
		first, r1 := dialTCP(t, p.addr)
		readLine(t, r1)
		_, r2 := dialTCP(t, p.addr)
		testkit.Eventually(t, "the second connection to be queued", func() bool { return p.set.Waiting() == 1 })
		_ = first.Close()
		if got := readLine(t, r2); got != "a" {
			t.Errorf("%q", got)
		}
	})
}

// TestTCPDrain: a drained backend gets no new connections and keeps its open connections.
func TestTCPDrain(t *testing.T) {
	simulate(t, func(t *testing.T) {
		p := runTCPProxy(t, nil, namedTCPServer(t, "a"), namedTCPServer(t, "b"))
		conn, r := dialTCP(t, p.addr)
		drained := readLine(t, r)
		server := "s0"
		if drained == "b" {
			server = "s1"
		}
		p.set.Override(map[string]upstream.Override{server: {Drain: true}})
		for range 4 {
			_, other := dialTCP(t, p.addr)
			if got := readLine(t, other); got == drained {
				t.Errorf("%s got a new connection although it is drained", got)
			}
		}
		if _, err := io.WriteString(conn, "still\n"); err != nil || readLine(t, r) != "still" {
			t.Error("an open connection was cut", err)
		}
	})
}

// TestTCPStop: open connections may continue during the grace period, and are then reset.
func TestTCPStop(t *testing.T) {
	inBothTiers(t, func(t *testing.T) {
		p := runTCPProxy(t, nil, namedTCPServer(t, "a"))
		conn, r := dialTCP(t, p.addr)
		readLine(t, r)
		stopped := make(chan error, 1)
		go func() { stopped <- p.stop() }()
		<-p.closed
		if _, err := io.WriteString(conn, "still\n"); err != nil || readLine(t, r) != "still" {
			t.Error("closed before the end of the grace period", err)
		}
		_ = conn.Close()
		if err := <-stopped; err != nil {
			t.Error(err)
		}

		shortGrace := runTCPProxy(t, func(c *tcpProxyConfig) { c.Timeouts.Grace = time.Millisecond }, namedTCPServer(t, "a"))
		_, r = dialTCP(t, shortGrace.addr)
		readLine(t, r)
		if err := shortGrace.stop(); err != nil {
			t.Error(err)
		}
		_, err := r.ReadByte()
		expectReset(t, "after the grace period", err)
	})
}

// PROXY protocol headers are read from clients and sent to backends.
func TestTCPProxyProtocol(t *testing.T) {
	inBothTiers(t, func(t *testing.T) {
		backendAddr := startTCPServer(t, func(conn net.Conn) {
			s, _ := bufio.NewReader(conn).ReadString('\n')
			_, _ = io.WriteString(conn, "got "+s)
		})
		sendsProxyHeader := func(a netip.Addr) bool { return a.IsLoopback() }
		p := runTCPProxy(t, func(c *tcpProxyConfig) { c.Announces = sendsProxyHeader }, backendAddr+" send-proxy=v1")
		conn, r := dialTCP(t, p.addr)
		_, _ = io.WriteString(conn, "PROXY TCP4 9.8.7.6 1.2.3.4 555 443\r\n")
		if got := readLine(t, r); got != "got PROXY TCP4 9.8.7.6 1.2.3.4 555 443\r" {
			t.Errorf("%q", got)
		}
		conn, r = dialTCP(t, p.addr)
		_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\n\r\n")
		if _, err := r.ReadByte(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a client without a header is not disconnected: %v", err)
		}
	})
}

// TestTCPIdleTimeout: an idle connection is closed.
func TestTCPIdleTimeout(t *testing.T) {
	simulate(t, func(t *testing.T) {
		p := runTCPProxy(t, func(c *tcpProxyConfig) { c.Timeouts.Tunnel = time.Second }, namedTCPServer(t, "a"))
		_, r := dialTCP(t, p.addr)
		readLine(t, r)
		began := time.Now()
		if _, err := r.ReadByte(); err == nil || time.Since(began).Truncate(time.Microsecond) != time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}
