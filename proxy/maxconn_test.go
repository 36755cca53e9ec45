package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
)

// These tests fill the proxy up to Config.MaxConn. Each client connection, and each further request
// on an HTTP/2 connection, takes one of MaxConn slots. When all slots are taken and another client
// is waiting, the proxy evicts clients that are idle or too slow.

// slowBackend returns a backend whose responses take some time, so that fake time advances while
// clients keep it busy.
func slowBackend(t *testing.T) Source {
	t.Helper()
	srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(5 * time.Millisecond)
		_, _ = io.WriteString(w, "hello")
	}))
	return Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String())})
}

// startClients starts the given number of goroutines, each of which sends requests with c until the
// test ends. It returns a counter of the successful responses.
func startClients(t *testing.T, c *http.Client, url string, clients int) *atomic.Int64 {
	t.Helper()
	responses := new(atomic.Int64)
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for range clients {
		wg.Go(func() {
			for t.Context().Err() == nil {
				if getSucceeds(t.Context(), c, url) {
					responses.Add(1)
				} else {
					testkit.Sleep(t.Context(), time.Millisecond) // or fake time would stand still
				}
			}
		})
	}
	return responses
}

// getSucceeds reports whether a GET receives a complete response with status 200.
func getSucceeds(ctx context.Context, c *http.Client, url string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false
	}
	resp, err := c.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return err == nil && resp.StatusCode == 200
}

// TestOverloadedListenersAllServe: with more clients than MaxConn, every listener still serves some.
func TestOverloadedListenersAllServe(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		source := slowBackend(t)
		p, pool := runWithTLS(t, Config{
			Source: source, Loops: loops, MaxConn: 4,
			TCP: []TCP{{Listener: testkit.Listen(t), Service: Service{Name: "tcp", Source: source}}},
		})
		addrs := p.Addrs()
		counts := map[string]*atomic.Int64{}
		for name, url := range map[string]string{"plain": "http://" + addrs["proxy"], "TLS": "https://" + addrs["proxy-tls"], "TCP": "http://" + addrs["proxy-tcp tcp"]} {
			c := tlsClient(t, pool, false /* h2 */)
			c.Transport.(*http.Transport).DisableKeepAlives = true
			counts[name] = startClients(t, c, url, 6)
		}
		for name, n := range counts {
			testkit.Eventually(t, "20 responses over "+name, func() bool { return n.Load() >= 20 })
		}
	})
}

// Clients that keep all connections busy do not lock out other clients: when another client is
// waiting, the proxy closes a connection after its response.
func TestBusyKeepAliveClientsMakeRoom(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		const maxConn = 3
		p := runProxy(t, Config{Source: slowBackend(t), Loops: loops, MaxConn: maxConn})
		url := "http://" + p.Addrs()["proxy"]
		for range maxConn {
			responses := startClients(t, plainClient(t), url, 1)
			testkit.Eventually(t, "a busy client's first response", func() bool { return responses.Load() > 0 })
		}
		for i := range 5 {
			if !getSucceeds(t.Context(), plainClient(t), url) {
				t.Errorf("new client %d is not served", i)
			}
		}
	})
}

// longTimeouts never expire during a test, so a client that loses its slot must have been evicted.
var longTimeouts = Timeouts{Headers: time.Hour, Body: time.Hour, Response: time.Hour, KeepAlive: time.Hour}

// occupySlots opens n connections. Each sends the text first, and then the text more every 300 ms.
func occupySlots(t *testing.T, n int, addr, first, more string) {
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for range n {
		conn := testkit.Dial(t, addr)
		_, _ = io.WriteString(conn, first)
		wg.Go(func() {
			for testkit.Sleep(t.Context(), 300*time.Millisecond) {
				_, _ = io.WriteString(conn, more) // fails once the proxy has made room
			}
		})
	}
}

// TestIdleClientsAreEvicted: clients that occupy all slots and send almost nothing do not lock out
// other clients.
func TestIdleClientsAreEvicted(t *testing.T) {
	const maxConn = 4
	for _, c := range []struct{ name, first, more string }{
		{"nothing", "", ""},
		{"incomplete headers", "GET / HTTP/1.1\r\n", ""},
		{"a request, then nothing", "GET / HTTP/1.1\r\nHost: h\r\n\r\n", ""},
		{"endless upload", "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1000000\r\n\r\n", "x"},
	} {
		t.Run(c.name, func(t *testing.T) {
			forEachEngine(t, func(t *testing.T, loops int) {
				p := runProxy(t, Config{Source: echoBackend(t), Loops: loops, MaxConn: maxConn, Timeouts: longTimeouts})
				occupySlots(t, maxConn, p.Addrs()["proxy"], c.first, c.more)
				if !getSucceeds(t.Context(), plainClient(t), "http://"+p.Addrs()["proxy"]) {
					t.Error("a new client gets no response")
				}
			})
		})
	}
	// These clients get their responses before the proxy is full, so it keeps their connections.
	t.Run("idle connections", func(t *testing.T) {
		forEachEngine(t, func(t *testing.T, loops int) {
			p := runProxy(t, Config{Source: echoBackend(t), Loops: loops, MaxConn: maxConn, Timeouts: longTimeouts})
			for range maxConn - 1 {
				getWithHeaders(t, plainClient(t), p, testHost, "/")
			}
			expectNewClientServed(t, p)
		})
	})
	t.Run("no TLS handshake", func(t *testing.T) {
		simulate(t, func(t *testing.T) {
			p, pool := runWithTLS(t, Config{Source: echoBackend(t), MaxConn: maxConn, Timeouts: longTimeouts})
			occupySlots(t, maxConn, p.Addrs()["proxy-tls"], "", "")
			if !getSucceeds(t.Context(), tlsClient(t, pool, false /* h2 */), "https://"+p.Addrs()["proxy-tls"]) {
				t.Error("a new client gets no response")
			}
		})
	})
	t.Run("HTTP/3 without a request", func(t *testing.T) {
		simulate(t, func(t *testing.T) {
			p, pool := runWithTLS(t, Config{Source: echoBackend(t), MaxConn: maxConn, Timeouts: longTimeouts})
			dial := quicDialer(t, p)
			for range maxConn {
				conn, err := dial(t.Context(), p.Addrs()["proxy-tls"], &tls.Config{RootCAs: pool, ServerName: "localhost", NextProtos: []string{"h3"}}, &quic.Config{KeepAlivePeriod: time.Second})
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = conn.CloseWithError(0, "") }()
			}
			testkit.Eventually(t, "a full proxy", p.gate.Crowded)
			expectNewClientServed(t, p)
		})
	})
	for _, h2 := range []bool{false, true} {
		t.Run(fmt.Sprintf("slow sender, HTTP/2 %t", h2), func(t *testing.T) {
			simulate(t, func(t *testing.T) { testSlowSender(t, h2) })
		})
	}
}

// expectNewClientServed fails the test unless a full proxy serves a new client. The listener has
// reserved a slot for its next connection, so the function first fills that slot with an upload
// that is too fast to be evicted.
func expectNewClientServed(t *testing.T, p *Proxy) {
	t.Helper()
	conn := testkit.Dial(t, p.Addrs()["proxy"])
	_, _ = io.WriteString(conn, "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1000000000\r\n\r\n")
	var wg sync.WaitGroup
	defer wg.Wait()
	defer conn.Close()
	wg.Go(func() {
		for err := error(nil); err == nil; time.Sleep(100 * time.Millisecond) {
			_, err = conn.Write(make([]byte, 1000))
		}
	})
	if !getSucceeds(t.Context(), plainClient(t), "http://"+p.Addrs()["proxy"]) {
		t.Error("a new client gets no response")
	}
}

// pausingBody is a request body that arrives in two parts, 2.7 s apart, which averages 700 bytes a
// second.
type pausingBody struct {
	io.Reader
	parts int
}

func (p *pausingBody) Read(b []byte) (int, error) {
	p.parts++
	if p.parts == 2 {
		time.Sleep(2700 * time.Millisecond)
	}
	return p.Reader.Read(b[:min(len(b), 2000)])
}

// testSlowSender: a client that sends at the minimum rate keeps its slot, although another client
// is waiting.
func testSlowSender(t *testing.T, h2 bool) {
	t.Helper()
	srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		_, _ = w.Write(text)
	}))
	p, pool := runWithTLS(t, Config{Source: Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String())}), MaxConn: 3})
	text := strings.Repeat("x", 4000)
	waiting := make(chan bool, 1)
	otherClient, sender := plainClient(t), tlsClient(t, pool, h2)
	time.AfterFunc(100*time.Millisecond, func() { waiting <- getSucceeds(t.Context(), otherClient, "http://"+p.Addrs()["proxy"]) })
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+p.Addrs()["proxy-tls"], &pausingBody{Reader: strings.NewReader(text)})
	if err != nil {
		t.Fatal(err)
	}
	resp, err := sender.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(resp.Body); resp.StatusCode != 200 || string(got) != text {
		t.Errorf("%s, %d bytes, %v", resp.Status, len(got), err)
	}
	_ = resp.Body.Close()
	if !<-waiting {
		t.Error("the other client gets no response")
	}
}

// TestIdleStreamsAreEvicted: idle requests on one HTTP/2 connection do not lock out other clients
// either.
func TestIdleStreamsAreEvicted(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const maxConn = 4
		p, pool := runWithTLS(t, Config{Source: echoBackend(t), MaxConn: maxConn, Timeouts: longTimeouts})
		idleClient := tlsClient(t, pool, true /* h2 */)
		idleClient.Timeout = 0
		// Open the connection first, so that all streams share it.
		fetch(t, idleClient, http.MethodGet, "https://"+p.Addrs()["proxy-tls"], nil)
		ctx, cancel := context.WithCancel(t.Context())
		var uploads sync.WaitGroup
		defer uploads.Wait()
		defer cancel()
		for range maxConn {
			body, bodyWriter := io.Pipe()
			defer bodyWriter.Close()
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+p.Addrs()["proxy-tls"], body)
			if err != nil {
				t.Fatal(err)
			}
			uploads.Go(func() {
				if resp, err := idleClient.Do(req); err == nil {
					_ = resp.Body.Close()
				}
			})
		}
		synctest.Wait()
		if !p.gate.Crowded() {
			t.Fatal("the uploads have not taken all slots")
		}
		expectNewClientServed(t, p)
	})
}

// TestTCPLeavesRoom: TCP proxy connections may be idle for hours, so they must never get all slots.
func TestTCPLeavesRoom(t *testing.T) {
	simulate(t, func(t *testing.T) {
		srv := simhttp.NewServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		source := Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String())})
		const maxConn = 20
		p := runProxy(t, Config{Source: source, MaxConn: maxConn, TCP: []TCP{{Listener: testkit.Listen(t), Service: Service{Name: "tcp", Source: source}}}})
		for range 2 * maxConn {
			testkit.Dial(t, p.Addrs()["proxy-tcp tcp"])
		}
		synctest.Wait()
		if n := p.gate.Stats().Connections; n != maxConn*9/10 {
			t.Errorf("TCP mode has %d of %d slots", n, maxConn)
		}
		if !getSucceeds(t.Context(), plainClient(t), "http://"+p.Addrs()["proxy"]) {
			t.Error("a new client gets no response")
		}
	})
}

// heldBackend responds only after it is released, except to /now.
type heldBackend struct {
	*httptest.Server
	inFlight, peak atomic.Int64 // requests being held: now, and at most
	release        func()       // lets all present and future requests finish
}

func newHeldBackend(t *testing.T) *heldBackend {
	t.Helper()
	released := make(chan struct{})
	h := &heldBackend{release: sync.OnceFunc(func() { close(released) })}
	h.Server = simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/now" {
			return
		}
		n := h.inFlight.Add(1)
		defer h.inFlight.Add(-1)
		for peak := h.peak.Load(); n > peak && !h.peak.CompareAndSwap(peak, n); peak = h.peak.Load() {
		}
		<-released
		_, _ = io.WriteString(w, "hello")
	}))
	t.Cleanup(h.release)
	return h
}

// TestHTTP2RequestsCountAgainstMaxConn: each request on an HTTP/2 connection counts against
// MaxConn. Further requests wait, and once MaxConn requests are waiting, new ones are refused at
// once.
func TestHTTP2RequestsCountAgainstMaxConn(t *testing.T) {
	inBothTiers(t, func(t *testing.T) {
		const maxConn = 12
		srv := newHeldBackend(t)
		p, pool := runWithTLS(t, Config{Source: Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String())}), MaxConn: maxConn, Queue: time.Minute})
		url := "https://" + p.Addrs()["proxy-tls"]
		ctx := testkit.Context(t)
		var wg sync.WaitGroup
		var served, refused atomic.Int64
		var clients [3]*http.Client
		for i := range clients {
			clients[i] = tlsClient(t, pool, true /* h2 */)
			clients[i].Timeout = 0
			fetch(t, clients[i], http.MethodGet, url+"/now", nil) // or each request would make a connection
		}
		for _, c := range clients {
			for range 40 {
				wg.Go(func() {
					req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
					if err != nil {
						t.Error(err)
						return
					}
					resp, err := c.Do(req)
					if err != nil {
						t.Error(err)
						return
					}
					defer resp.Body.Close()
					text, _ := io.ReadAll(resp.Body)
					switch {
					case resp.StatusCode == 200 && string(text) == "hello":
						served.Add(1)
					case resp.StatusCode == 503 && strings.Contains(string(text), "limit of concurrent requests"):
						refused.Add(1)
					default:
						t.Errorf("%d %q", resp.StatusCode, text)
					}
				})
			}
		}
		// Of the 3 × 40 requests, about maxConn are being served and maxConn are waiting. The rest
		// are refused.
		testkit.Eventually(t, "the excess requests to be refused", func() bool { return refused.Load() >= 120-2*maxConn-3 })
		testkit.Eventually(t, "requests at the backend", func() bool { return srv.peak.Load() >= maxConn/2 })
		if s := p.Status().(Status); s.Connections > maxConn || s.PeakConnections > maxConn {
			t.Errorf("%d connections and requests, peak %d", s.Connections, s.PeakConnections)
		}
		srv.release()
		wg.Wait()
		if peak := srv.peak.Load(); served.Load()+refused.Load() != 120 || served.Load() < maxConn || peak > maxConn {
			t.Errorf("%d served, %d refused, %d at once", served.Load(), refused.Load(), peak)
		}
	})
}

// TestHTTP2TakesItsShareOfMemory: when HTTP/2 has used its share of memory, new clients get
// HTTP/1.1 and further HTTP/2 requests wait.
func TestHTTP2TakesItsShareOfMemory(t *testing.T) {
	simulate(t, func(t *testing.T) {
		srv := newHeldBackend(t)
		defer srv.release()
		p, pool := runWithTLS(t, Config{Source: Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String())}), Memory: 8 << 20, Queue: time.Second})
		url := "https://" + p.Addrs()["proxy-tls"]
		var first *http.Client
		for i := range minMaxConn + 4 {
			c := tlsClient(t, pool, true /* h2 */)
			c.Transport.(*http.Transport).Protocols.SetHTTP1(true)
			first = cmp.Or(first, c)
			resp, _ := fetch(t, c, http.MethodGet, url+"/now", nil)
			// With so little memory, the first minMaxConn clients get HTTP/2, and the others
			// HTTP/1.1.
			if want := 2 - i/minMaxConn; resp.StatusCode != 200 || resp.ProtoMajor != want {
				t.Errorf("client %d: %s, want HTTP/%d", i, resp.Proto, want)
			}
		}
		// The connection has one slot. A second concurrent request would need another.
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { getSucceeds(ctx, first, url) })
		testkit.Eventually(t, "the first request", func() bool { return srv.inFlight.Load() == 1 })
		if resp, text := fetch(t, first, http.MethodGet, url+"/now", nil); resp.StatusCode != 503 {
			t.Errorf("%s %q", resp.Status, text)
		}
		cancel()
		wg.Wait()
	})
}
