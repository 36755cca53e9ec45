package conformance

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/proxy/eventloop"
	"pingd/proxy/exchange"
	"pingd/proxy/health"
	"pingd/proxy/perconn"
	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

func TestMain(m *testing.M) {
	if testkit.E2E {
		// Each busy event loop occupies a P (see eventloop.Config), so allow two for each
		// concurrent test.
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 16)
		_ = flag.Set("test.parallel", "8") // most tests only wait; a command-line flag overrides this
	}
	goleak.VerifyTestMain(m)
}

// script is what a backend does with a connection. It gets the connection, a reader for it, and the
// number of connections before it.
type script func(c net.Conn, r *bufio.Reader, n int)

// startBackend starts a backend that runs do for each connection, and returns its address. do is not
// called for health checks, which are connections on which nothing is sent.
func startBackend(t testing.TB, do script) string {
	t.Helper()
	addr, _ := killableBackend(t, listen(t), do)
	return addr
}

// killableBackend is startBackend on a given listener. kill closes the listener, resets all connections, and
// waits for do to return.
func killableBackend(t testing.TB, ln net.Listener, do script) (addr string, kill func()) {
	var accepting, serving sync.WaitGroup
	var conns []socket
	var count atomic.Int64
	accepting.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			conns = append(conns, c.(socket))
			serving.Go(func() {
				defer c.Close()
				r := bufio.NewReader(c)
				if _, err := r.Peek(1); err == nil {
					do(c, r, int(count.Add(1))-1)
				}
			})
		}
	})
	kill = sync.OnceFunc(func() {
		_ = ln.Close()
		accepting.Wait()
		for _, c := range conns {
			_ = c.SetLinger(0)
			_ = c.Close()
		}
		serving.Wait()
	})
	t.Cleanup(kill)
	return ln.Addr().String(), kill
}

// readHeaders reads a start line and headers, and returns them including the empty line.
func readHeaders(r *bufio.Reader) (string, error) {
	var head strings.Builder
	for {
		line, err := r.ReadString('\n')
		head.WriteString(line)
		if err != nil || line == "\r\n" {
			return head.String(), err
		}
	}
}

// replies is a script that responds to every request with raw. It does not read request bodies.
func replies(raw string) script {
	return func(c net.Conn, r *bufio.Reader, _ int) {
		for {
			if _, err := readHeaders(r); err != nil {
				return
			}
			if _, err := io.WriteString(c, raw); err != nil {
				return
			}
		}
	}
}

// respondEarly is a script that responds before it has read the request body. It closes the
// connection as RFC 9112 section 9.6 requires: half-close, read the rest, close. If it closed at
// once, the kernel would send a reset when more of the body arrives, and the reset could overtake
// the response.
func respondEarly(raw string) script {
	return func(c net.Conn, r *bufio.Reader, n int) {
		respondOnce(raw)(c, r, n)
		_ = c.(socket).CloseWrite()
		_, _ = io.Copy(io.Discard, r)
	}
}

// respondOnce is a script that responds to the first request with raw and closes the connection.
func respondOnce(raw string) script {
	return func(c net.Conn, r *bufio.Reader, _ int) {
		if _, err := readHeaders(r); err == nil {
			_, _ = io.WriteString(c, raw)
		}
	}
}

// hello is the response of most backends in these tests.
const hello = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello"

// holdBackTime is how long the proxy holds back a short response that is incomplete.
const holdBackTime = 50 * time.Millisecond

// engine names an engine and how clients connect to it.
type engine string

const (
	goroutines engine = "goroutines" // package perconn
	loops      engine = "loops"      // package eventloop, with perconn for engine switches
	secure     engine = "secure"     // the same, for TLS clients
)

// eachEngine runs a subtest for each of the engines that is available. Event loops need real sockets.
func eachEngine(t *testing.T, test func(*testing.T, engine), engines ...engine) {
	for _, k := range engines {
		if k == goroutines || (testkit.E2E && eventloop.Supported) {
			t.Run(string(k), func(t *testing.T) { test(t, k) })
		}
	}
}

// inBothTiers returns a test that runs test in testkit.InBothTiers.
func inBothTiers(test func(*testing.T, engine)) func(*testing.T, engine) {
	return func(t *testing.T, eng engine) { testkit.InBothTiers(t, func(t *testing.T) { test(t, eng) }) }
}

// onBothEngines runs test with both engines, in parallel with other tests.
func onBothEngines(t *testing.T, test func(*testing.T, engine)) {
	onBothEnginesWithCases(t, inBothTiers(test))
}

// onBothEnginesSerially is onBothEngines for a test that measures memory or keeps all CPUs busy.
func onBothEnginesSerially(t *testing.T, test func(*testing.T, engine)) {
	eachEngine(t, inBothTiers(test), goroutines, loops)
}

// onEveryEngine runs test with both engines, and with event loops for TLS clients.
func onEveryEngine(t *testing.T, test func(*testing.T, engine)) {
	onEveryEngineWithCases(t, inBothTiers(test))
}

// onBothEnginesWithCases is onBothEngines for a test that does its work in calls of runCase.
func onBothEnginesWithCases(t *testing.T, test func(*testing.T, engine)) {
	t.Parallel()
	eachEngine(t, test, goroutines, loops)
}

// onEveryEngineWithCases is onEveryEngine for a test that does its work in calls of runCase.
func onEveryEngineWithCases(t *testing.T, test func(*testing.T, engine)) {
	t.Parallel()
	eachEngine(t, test, goroutines, loops, secure)
}

// runCase runs a parallel subtest in testkit.InBothTiers.
func runCase(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		testkit.InBothTiers(t, test)
	})
}

// checkCase calls check, and logs name if the test fails in it. It is for cases that share an engine,
// because a test in fake time cannot have subtests.
func checkCase(t *testing.T, name string, check func()) {
	failedBefore := t.Failed()
	defer func() {
		if t.Failed() && !failedBefore {
			t.Logf("the first case that failed is %q", name)
		}
	}()
	check()
}

// checkElapsed checks that want has passed since began: exactly in fake time, and at least in real time.
// Each deadline of package rawconn adds a nanosecond.
func checkElapsed(t *testing.T, began time.Time, want time.Duration) {
	t.Helper()
	took := time.Since(began).Round(time.Microsecond)
	if took < want || (took > want && testkit.Simulated(t)) {
		t.Errorf("took %v, want %v", took, want)
	}
}

// env is a running engine.
type env struct {
	t       testing.TB
	addr    string
	set     *upstream.Set  // the backends
	gate    *exchange.Gate // limits and counts the clients
	stop    func()
	records chan exchange.Record // the record of each request that has ended
	adopted atomic.Int64         // clients that have switched engines
	secure  bool                 // clients use TLS

	http2Clients []*http.Transport // HTTP/2 clients
}

// start runs an engine and waits for the first checks of its backends. change, which may be nil,
// adjusts the configuration. values describes the backends, in the notation of upstream.Parse.
func (eng engine) start(t testing.TB, change func(*exchange.Config), values ...string) *env {
	t.Helper()
	return eng.startWith(t, func(*upstream.Config) {}, change, values...)
}

// startDialing is start with a function that connects to backends. Event loops ignore it.
func (eng engine) startDialing(t testing.TB, dial func(context.Context, string) (net.Conn, error), values ...string) *env {
	t.Helper()
	return eng.startWith(t, func(c *upstream.Config) { c.Dial = dial }, nil, values...)
}

// startWith is like start, but lets tune change the configuration of the set of backends.
func (eng engine) startWith(t testing.TB, tune func(*upstream.Config), change func(*exchange.Config), values ...string) *env {
	t.Helper()
	ln := listenReserved(t)
	e := &env{t: t, addr: ln.Addr().String(), records: make(chan exchange.Record, 1000)}
	setConfig := upstream.Config{
		Health: health.Config{Interval: 200 * time.Millisecond, FastInterval: 20 * time.Millisecond, Timeout: testkit.Patience},
		Queue:  testkit.Patience,
	}
	if testkit.Simulated(t) {
		setConfig.Dial = dialer(t)
		// Fake time begins before the start of the process, where a rawconn.Instant would be negative.
		time.Sleep(time.Until(rawconn.Instant(0).Time()))
	}
	tune(&setConfig)
	e.set = upstream.NewSet(setConfig)
	cfg := exchange.Config{
		NoRequestID: true,
		Router:      exchange.RouteTo(e.set), Retry: exchange.RetryPolicy{Connects: 2, Replays: 1}, Via: "pingd",
		// A test shortens the timeout that it examines. Grace only ends the requests that a test leaves behind.
		Timeouts: exchange.Timeouts{
			Connect: testkit.Patience, Headers: testkit.Patience, Body: testkit.Patience, Response: testkit.Patience,
			KeepAlive: 2 * testkit.Patience, Grace: 100 * time.Millisecond,
		},
		Queue: testkit.Patience,
		Record: func(r *exchange.Record) {
			cp := *r
			select {
			case e.records <- cp:
			default:
			}
		},
	}
	if change != nil {
		change(&cfg)
	}
	if cfg.Gate == nil {
		cfg.Gate = exchange.NewGate(100)
	}
	e.gate = cfg.Gate
	e.update(values...)
	ctx, cancel := context.WithCancel(t.Context())
	checksCtx, stopChecks := context.WithCancel(context.Background())
	var wg, serving sync.WaitGroup
	wg.Go(func() { e.set.Run(checksCtx) })
	general := perconn.New(cfg)
	if eng != goroutines {
		adopt := func(c net.Conn, early []byte, on *exchange.Listener) bool {
			e.adopted.Add(1)
			return general.Adopt(c, early, on)
		}
		fast, err := eventloop.New(eventloop.Config{Exchange: cfg, Loops: 2, Sets: []*upstream.Set{e.set}, Adopt: adopt}, eventloop.Port{Listener: ln})
		if err != nil {
			t.Fatal(err)
		}
		if eng == secure {
			general.Offload(fast.Admit)
			tlsListener := listenReserved(t)
			e.addr, e.secure = tlsListener.Addr().String(), true
			serving.Go(func() { _ = general.Listen(ctx, tlsListener, nil, serverTLS(t)) })
		}
		serving.Go(func() {
			if err := fast.Serve(ctx); err != nil {
				t.Error(err)
			}
		})
		serving.Go(func() { _ = general.Serve(ctx, nil) })
	} else {
		serving.Go(func() {
			if err := general.Serve(ctx, ln); err != nil {
				t.Error(err)
			}
		})
	}
	e.stop = sync.OnceFunc(func() {
		cancel()
		serving.Wait()
		stopChecks()
		wg.Wait()
		e.set.Close()
	})
	t.Cleanup(e.stop)
	testkit.Eventually(t, "the first checks", func() bool {
		return !slices.ContainsFunc(e.set.Servers(), func(s *upstream.Server) bool { return s.View().Check == "" })
	})
	return e
}

// update replaces the backends with values, in the notation of upstream.Parse.
func (e *env) update(values ...string) {
	e.t.Helper()
	var list []upstream.Backend
	for _, v := range values {
		b, err := upstream.Parse("", v)
		if err != nil {
			e.t.Fatal(err)
		}
		list = append(list, b)
	}
	e.set.Update(list)
}

// closeIdleBackendConns waits until no request is in progress and the proxy has no idle backend
// connection. The backends must have closed their connections. Event loops notice that by
// themselves, and this function empties the pool of package perconn.
func (e *env) closeIdleBackendConns() {
	e.t.Helper()
	for _, s := range e.set.Servers() {
		testkit.Eventually(e.t, "the end of all connections to "+s.Name(), func() bool {
			if s.View().Active > 0 {
				return false
			}
			for c := s.TakeIdle(false); c != nil; c = s.TakeIdle(false) {
				_ = c.Close()
			}
			return s.View().Idle == 0
		})
	}
}

// closedGate returns a gate whose slots are all taken until open is called. A client that connects and
// writes before that call cannot be too slow for a short timeout.
func closedGate(slots int) (gate *exchange.Gate, open func()) {
	gate = exchange.NewGate(slots)
	for range slots {
		gate.TryTake()
	}
	return gate, func() {
		for range slots {
			gate.Cancel()
		}
	}
}

// rawClient is a client that sends and receives raw bytes.
type rawClient struct {
	t testing.TB
	socket
	r *bufio.Reader
}

// socket is a TCP connection, or TLS on one.
type socket interface {
	net.Conn
	CloseWrite() error
	SetLinger(seconds int) error
}

// tlsSocket is TLS on a TCP connection.
type tlsSocket struct {
	*tls.Conn
	tcp socket
}

func (s tlsSocket) SetLinger(seconds int) error { return s.tcp.SetLinger(seconds) }

// serverTLS returns a server's TLS configuration.
var serverTLS = func() func(testing.TB) *tls.Config {
	generate := sync.OnceValues(func() (*tls.Config, error) {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			return nil, err
		}
		template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"a"}, NotAfter: time.Now().Add(time.Hour)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
		return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, NextProtos: []string{"h2", "http/1.1"}}, err
	})
	return func(t testing.TB) *tls.Config {
		t.Helper()
		cfg, err := generate()
		if err != nil {
			t.Fatal(err)
		}
		return cfg
	}
}()

// clientTLS is the TLS configuration for clients of serverTLS.
var clientTLS = &tls.Config{InsecureSkipVerify: true} //nolint:gosec // the certificate is made for these tests

// http2 returns a client that speaks HTTP/2, over TLS if the engine does.
func (e *env) http2() *http.Transport {
	tr := &http.Transport{DialContext: testkit.Dialer(e.t).DialContext, Protocols: new(http.Protocols), TLSClientConfig: clientTLS.Clone()}
	tr.Protocols.SetUnencryptedHTTP2(!e.secure)
	tr.Protocols.SetHTTP2(e.secure)
	e.t.Cleanup(tr.CloseIdleConnections)
	e.http2Clients = append(e.http2Clients, tr)
	return tr
}

// closeHTTP2Clients ends the connections of all HTTP/2 clients.
func (e *env) closeHTTP2Clients() {
	for _, tr := range e.http2Clients {
		tr.CloseIdleConnections()
	}
}

// url is the address of path with the scheme that clients use.
func (e *env) url(path string) string {
	if e.secure {
		return "https://" + e.addr + path
	}
	return "http://" + e.addr + path
}

// connect connects to the engine.
func (e *env) connect() (socket, error) {
	c, err := dialer(e.t)(context.Background(), e.addr)
	if err != nil {
		return nil, err
	}
	if tcp := c.(socket); e.secure {
		return tlsSocket{Conn: tls.Client(tcp, clientTLS), tcp: tcp}, nil
	}
	return c.(socket), nil
}

// forwarded returns text, the request that a backend is expected to receive, adjusted for the
// scheme that clients use.
func (e *env) forwarded(text string) string {
	if e.secure {
		return strings.ReplaceAll(text, "X-Forwarded-Proto: http\r\n", "X-Forwarded-Proto: https\r\n")
	}
	return text
}

// dial connects a client, which is closed at the end of the test.
func (e *env) dial() *rawClient {
	e.t.Helper()
	s, err := e.connect()
	if err != nil {
		e.t.Fatal(err)
	}
	_ = s.SetDeadline(time.Now().Add(testkit.Patience))
	e.t.Cleanup(func() { _ = s.Close() })
	return &rawClient{t: e.t, socket: s, r: bufio.NewReader(s)}
}

func (p *rawClient) send(raw string) *rawClient {
	p.t.Helper()
	if _, err := io.WriteString(p, raw); err != nil {
		p.t.Fatal(err)
	}
	return p
}

// readHeaders reads the status line and the headers of a response.
func (p *rawClient) readHeaders() string {
	p.t.Helper()
	h, err := readHeaders(p.r)
	if err != nil {
		p.t.Fatalf("headers: %v after %q", err, h)
	}
	return h
}

// readBody reads n bytes.
func (p *rawClient) readBody(n int) string {
	p.t.Helper()
	b := make([]byte, n)
	if m, err := io.ReadFull(p.r, b); err != nil {
		p.t.Fatalf("body: %v after %q", err, b[:m])
	}
	return string(b)
}

// readToEnd reads up to the end of the connection. It returns an error unless the close was
// orderly.
func (p *rawClient) readToEnd() (string, error) {
	b, err := io.ReadAll(p.r)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		p.t.Fatalf("the connection stays open after %q", b)
	}
	return string(b), err
}

// expectClosed checks that the connection ends without more data.
func (p *rawClient) expectClosed() {
	p.t.Helper()
	if rest, err := p.readToEnd(); rest != "" || err != nil {
		p.t.Errorf("rest %q, %v", rest, err)
	}
}

// status returns the status code in a response's header section, or all of head if there is none.
func status(head string) string {
	if f := strings.Fields(head); len(f) > 1 {
		return f[1]
	}
	return head
}
