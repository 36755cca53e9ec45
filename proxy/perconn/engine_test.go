package perconn

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"pingd/proxy/exchange"
	"pingd/proxy/http1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// ownResponseRouter is a Router that responds to every request with an own response.
type ownResponseRouter func(q *exchange.Query) *http1.Error

func (r ownResponseRouter) Route(q *exchange.Query, p *exchange.Plan) { p.Own = r(q) }

// teapot is the response by which the tests recognize that a request was served.
var teapot = &http1.Error{Status: 418, Reason: "short and stout"}

// teapotConfig returns a configuration that responds to every request with teapot, except for
// /panic.
func teapotConfig() exchange.Config {
	return exchange.Config{Router: ownResponseRouter(func(q *exchange.Query) *http1.Error {
		if string(q.Request.Target(q.Buf)) == "/panic" {
			panic("a fault of the proxy")
		}
		return teapot
	})}
}

// listener is a net.Listener whose Accept returns the connections and errors that a test puts into it.
type listener struct {
	next   chan any
	once   sync.Once
	closed chan struct{}
}

func newListener() *listener {
	return &listener{next: make(chan any, 100), closed: make(chan struct{})}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case v := <-l.next:
		if err, ok := v.(error); ok {
			return nil, err
		}
		return v.(net.Conn), nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error   { l.once.Do(func() { close(l.closed) }); return nil }
func (l *listener) Addr() net.Addr { return &net.TCPAddr{} }

// dial gives the listener a connection and returns the other end.
func (l *listener) dial() net.Conn {
	ours, theirs := net.Pipe()
	l.next <- theirs
	return ours
}

// requestStatus sends a request and returns the status of the response, or 0 if none arrived.
func requestStatus(c net.Conn, target string) int { return requestStatusAfter(c, "", target) }

// requestStatusAfter is like requestStatus, but sends before ahead of the request, in the same
// write.
func requestStatusAfter(c net.Conn, before, target string) int {
	if _, err := io.WriteString(c, before+"GET "+target+" HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil {
		return 0
	}
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return 0
	}
	_, _ = io.Copy(io.Discard, res.Body)
	return res.StatusCode
}

// serve runs an Engine until stop is called, which returns the result of Serve.
func serve(cfg exchange.Config, ln net.Listener) (engine *Engine, stop func() error) {
	engine = New(cfg)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- engine.Serve(ctx, ln) }()
	return engine, func() error { cancel(); return <-done }
}

// TestAcceptContinuesAfterErrors: the engine retries Accept after any error other than a closed
// listener, with pauses that grow up to a second.
func TestAcceptContinuesAfterErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		cfg, ln := teapotConfig(), newListener()
		cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		_, stop := serve(cfg, ln)
		for range 12 {
			ln.next <- errors.New("too many open files")
		}
		began := time.Now()
		c := ln.dial()
		if status := requestStatus(c, "/"); status != 418 {
			t.Errorf("status %d", status)
		}
		// 5 ms, twice as long each time, and then a second each.
		if took := time.Since(began); took < 4*time.Second || took > 7*time.Second {
			t.Errorf("12 errors took %s", took)
		}
		if n := strings.Count(log.String(), "too many open files"); n != 12 || !strings.Contains(log.String(), "retry_in=5ms") || !strings.Contains(log.String(), "retry_in=1s") {
			t.Errorf("%d lines:\n%s", n, &log)
		}
		// A successful Accept resets the pause.
		ln.next <- errors.New("once")
		synctest.Wait()
		if !strings.Contains(log.String()[strings.Index(log.String(), "once"):], "retry_in=5ms") {
			t.Errorf("after a client that was served:\n%s", &log)
		}
		_ = c.Close()
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

// TestServeEndsWithTheListener: Serve returns the error if its listener is closed by someone else.
func TestServeEndsWithTheListener(t *testing.T) {
	ln := newListener()
	engine := New(teapotConfig())
	_ = ln.Close()
	if err := engine.Serve(t.Context(), ln); !errors.Is(err, net.ErrClosed) {
		t.Errorf("%v, want the error that ended accepting", err)
	}
	// Without a listener only the context ends it.
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := New(teapotConfig()).Serve(ctx, nil); err != nil {
		t.Error(err)
	}
}

// TestPanicEndsOneConnection: a panic in a request is logged and ends only that client's connection.
func TestPanicEndsOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		cfg, ln := teapotConfig(), newListener()
		cfg.Logger, cfg.Gate = slog.New(slog.NewTextHandler(&log, nil)), exchange.NewGate(3)
		_, stop := serve(cfg, ln)
		bystander := ln.dial()
		if status := requestStatus(bystander, "/"); status != 418 {
			t.Errorf("status %d", status)
		}
		for range 5 { // more than the gate allows, unless their slots are freed
			c := ln.dial()
			if status := requestStatus(c, "/panic"); status != 0 {
				t.Errorf("the request that panicked got status %d", status)
			}
			_ = c.Close()
		}
		if status := requestStatus(bystander, "/"); status != 418 {
			t.Errorf("afterwards status %d", status)
		}
		if n := strings.Count(log.String(), "a fault of the proxy"); n != 5 || !strings.Contains(log.String(), "engine_test.go") {
			t.Errorf("logged %d times, or without the stack:\n%s", n, &log)
		}
		synctest.Wait()
		// Only the bystander is still connected, and its two teapots are the only responses (Own[4]
		// counts 4xx).
		if s := cfg.Gate.Stats(); s.Connections != 1 || s.Accepted != 6 || s.Own[4] != 2 {
			t.Errorf("the gate counts %+v", s)
		}
		_ = bystander.Close()
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

// TestAdoptAfterShutdown: once the engine has stopped, Adopt closes the connection and frees its slot.
func TestAdoptAfterShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := teapotConfig()
		cfg.Gate = exchange.NewGate(2)
		engine, stop := serve(cfg, nil)
		adopt := func() (net.Conn, bool) {
			if !cfg.Gate.TryEnter() {
				t.Fatal("no room")
			}
			cfg.Gate.Accepted()
			ours, theirs := net.Pipe()
			return ours, engine.Adopt(theirs, []byte("GET /early HTTP/1.1\r\nHo"), nil)
		}
		c, ok := adopt()
		if !ok {
			t.Fatal("not adopted while it serves")
		}
		// The first request begins with the data that was read before.
		if _, err := io.WriteString(c, "st: h\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		res, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil || res.StatusCode != 418 {
			t.Fatalf("%v, %v", res, err)
		}
		_ = res.Body.Close()
		_ = c.Close()
		if err := stop(); err != nil {
			t.Error(err)
		}
		for range 3 {
			c, ok := adopt()
			if _, err := c.Read(make([]byte, 1)); ok || !errors.Is(err, io.EOF) {
				t.Errorf("adopted %v, then %v", ok, err)
			}
		}
		if s := cfg.Gate.Stats(); s.Connections != 0 {
			t.Errorf("the gate counts %+v", s)
		}
	})
}

// TestHold: after Hold, Adopt accepts connections while the engine stops, and Serve waits for release.
func TestHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := teapotConfig()
		engine := New(cfg)
		release := engine.Hold()
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- engine.Serve(ctx, nil) }()
		cancel()
		synctest.Wait()
		engine.cfg.Gate.TryEnter()
		engine.cfg.Gate.Accepted()
		ours, theirs := net.Pipe()
		if !engine.Adopt(theirs, nil, nil) {
			t.Error("Adopt refused a connection during Hold")
		}
		if status := requestStatus(ours, "/"); status != 418 {
			t.Errorf("status %d", status)
		}
		_ = ours.Close()
		synctest.Wait()
		select {
		case err := <-ended:
			t.Errorf("Serve returned during Hold: %v", err)
		default:
		}
		release()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// TestStopping: when the engine stops, requests in progress finish with Connection: close, idle
// clients may send one more request for a short time, and an incomplete request is aborted after
// the grace period.
func TestStopping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, ln := teapotConfig(), newListener()
		cfg.Timeouts.Grace, cfg.Timeouts.Headers = 3*time.Second, time.Hour
		_, stop := serve(cfg, ln)
		idle, late, half := ln.dial(), ln.dial(), ln.dial()
		for _, c := range []net.Conn{idle, late} {
			if status := requestStatus(c, "/"); status != 418 {
				t.Errorf("status %d", status)
			}
		}
		if _, err := io.WriteString(half, "GET / HTTP/1.1\r\nHos"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		began := time.Now()
		ended := make(chan time.Duration, 1)
		go func() {
			if err := stop(); err != nil {
				t.Error(err)
			}
			ended <- time.Since(began)
		}()
		closed := make(chan time.Duration, 1)
		go func() {
			_, _ = idle.Read(make([]byte, 1))
			closed <- time.Since(began)
		}()
		synctest.Wait()
		<-time.After(exchange.ShutdownIdleGrace / 2)
		if _, err := io.WriteString(late, "GET / HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		res, err := http.ReadResponse(bufio.NewReader(late), nil)
		if err != nil || res.StatusCode != 418 || !res.Close {
			t.Errorf("within the idle grace period: %v, %v", res, err)
		} else {
			_ = res.Body.Close()
		}
		_ = late.Close()
		if at := <-closed; at.Round(time.Millisecond) != exchange.ShutdownIdleGrace {
			t.Errorf("the idle client was closed after %s", at)
		}
		if at := <-ended; at.Round(time.Millisecond) != exchange.ShutdownIdleGrace+3*time.Second {
			t.Errorf("Serve returned after %s", at)
		}
		for _, c := range []net.Conn{idle, half} {
			_ = c.Close()
		}
	})
}

// TestSlowHeaders: a client that stalls in the middle of its headers gets 408, and a silent client
// is disconnected without a response.
func TestSlowHeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, ln := teapotConfig(), newListener()
		cfg.Timeouts.Headers = 2 * time.Second
		_, stop := serve(cfg, ln)
		began := time.Now()
		slow, silent := ln.dial(), ln.dial()
		if _, err := io.WriteString(slow, "GET / HTTP/1.1\r\n"); err != nil {
			t.Fatal(err)
		}
		res, err := http.ReadResponse(bufio.NewReader(slow), nil)
		if took := time.Since(began).Round(time.Millisecond); err != nil || res.StatusCode != 408 || took != 2*time.Second {
			t.Errorf("%v, %v after %s", res, err, time.Since(began))
		} else {
			_ = res.Body.Close()
		}
		if n, err := silent.Read(make([]byte, 1)); n != 0 || !errors.Is(err, io.EOF) || time.Since(began) > 3*time.Second {
			t.Errorf("the silent client: %d bytes, %v after %s", n, err, time.Since(began))
		}
		_ = slow.Close()
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

// TestAddrPort checks the client address that each kind of net.Addr is converted to.
func TestAddrPort(t *testing.T) {
	for _, test := range []struct {
		addr net.Addr
		want string
	}{
		{&net.TCPAddr{IP: net.IPv4(10, 1, 2, 3), Port: 80}, "10.1.2.3:80"},
		{&net.TCPAddr{IP: net.ParseIP("::ffff:10.1.2.3"), Port: 80}, "10.1.2.3:80"}, // an IPv4 client of an IPv6 listener
		{&net.TCPAddr{IP: net.ParseIP("fe80::1"), Port: 1, Zone: "eth0"}, "[fe80::1]:1"},
		{&net.TCPAddr{}, "invalid AddrPort"},
		{&net.UDPAddr{IP: net.IPv4(1, 1, 1, 1), Port: 443}, "1.1.1.1:443"},
		{&net.UnixAddr{Name: "x"}, "127.0.0.1:0"}, // a client on this machine
		{nil, "invalid AddrPort"},
	} {
		got := addrPort(test.addr)
		if test.want == "invalid AddrPort" && !got.IsValid() {
			continue
		}
		if want, err := netip.ParseAddrPort(test.want); err != nil || got != want {
			t.Errorf("%v is %v, want %s", test.addr, got, test.want)
		}
	}
}

// connWithAddr is a connection with this remote address.
type connWithAddr struct {
	net.Conn
	from net.Addr
}

func (l connWithAddr) RemoteAddr() net.Addr { return l.from }

// dialFrom is dial from this address.
func (l *listener) dialFrom(ip string) net.Conn {
	ours, theirs := net.Pipe()
	l.next <- connWithAddr{theirs, &net.TCPAddr{IP: net.ParseIP(ip), Port: 4711}}
	return ours
}

// TestProxyProtocolClients: PROXY protocol headers are accepted only from the configured networks, and required
// there.
func TestProxyProtocolClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen []string
		cfg, ln := teapotConfig(), newListener()
		cfg.ProxyProtocolFrom = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
		cfg.Trusted = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
		cfg.Router = ownResponseRouter(func(q *exchange.Query) *http1.Error {
			who := string(q.Client)
			if q.Trusted {
				who += " trusted"
			}
			seen = append(seen, who)
			return teapot
		})
		_, stop := serve(cfg, ln)
		for _, test := range []struct {
			from, header string
			status       int    // 0: the connection is closed without a response
			who          string // the client as the router sees it
		}{
			{"172.16.0.1", "", 418, "172.16.0.1"},
			{"172.16.0.1", "PROXY TCP4 1.2.3.4 5.6.7.8 1 2\r\n", 400, ""},
			{"10.0.0.1", "PROXY TCP4 1.2.3.4 5.6.7.8 1 2\r\n", 418, "1.2.3.4"},
			{"10.0.0.1", "PROXY TCP4 192.0.2.7 5.6.7.8 1 2\r\n", 418, "192.0.2.7 trusted"},
			{"10.0.0.1", "PROXY UNKNOWN\r\n", 418, "10.0.0.1"},
			{"10.0.0.1", "PROXY TCP4 nonsense\r\n", 0, ""},
			{"10.0.0.1", "\r\n\r\n\x00\r\nQUIT\n\x51\x11\x00\x00", 0, ""}, // invalid version 2
			{"10.0.0.1", "", 0, ""},
		} {
			seen = nil
			c := ln.dialFrom(test.from)
			got := requestStatusAfter(c, test.header, "/")
			if who := strings.Join(seen, ","); got != test.status || who != test.who {
				t.Errorf("from %s, %q: status %d by %q, want %d by %q", test.from, test.header, got, who, test.status, test.who)
			}
			_ = c.Close()
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

// TestHandshakeFails: clients that send no TLS, or nothing, are disconnected in time and counted.
func TestHandshakeFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, ln := teapotConfig(), newListener()
		cfg.Timeouts.Headers = 2 * time.Second
		engine, stop := serve(cfg, nil)
		ctx, cancel := context.WithCancel(t.Context())
		listened := make(chan error, 1)
		go func() { listened <- engine.Listen(ctx, ln, nil, &tls.Config{}) }()
		began := time.Now()
		silent, plain := ln.dial(), ln.dial()
		go func() { _, _ = io.WriteString(plain, "GET / HTTP/1.1\r\nHost: h\r\n\r\n") }()
		if text, _ := io.ReadAll(plain); bytes.Contains(text, []byte("418")) {
			t.Errorf("served without TLS: %q", text)
		}
		if time.Since(began) > time.Second {
			t.Errorf("refused after %s", time.Since(began))
		}
		if _, err := silent.Read(make([]byte, 1)); !errors.Is(err, io.EOF) || time.Since(began).Round(time.Millisecond) != 2*time.Second {
			t.Errorf("the silent client: %v after %s", err, time.Since(began))
		}
		synctest.Wait()
		if s := engine.TLSStats(); s.Failed != 2 || s.Handshakes != 0 {
			t.Errorf("%+v", s)
		}
		_, _ = silent.Close(), plain.Close()
		cancel()
		if err := errors.Join(<-listened, stop()); err != nil {
			t.Error(err)
		}
	})
}
