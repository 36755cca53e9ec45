package proxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"
	quicsim "github.com/quic-go/quic-go/testutils/simnet"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/proxy/exchange"
)

// simulatedUDP is an in-memory UDP socket. A client reaches it by attaching its own socket to
// router.
type simulatedUDP struct {
	*quicsim.SimConn
	router *quicsim.PerfectRouter
}

// listenSimulatedUDP returns a socket with the address and port of a TCP listener.
func listenSimulatedUDP(tcp net.Addr) simulatedUDP {
	router := new(quicsim.PerfectRouter)
	return simulatedUDP{SimConn: quicsim.NewBlockingSimConn(net.UDPAddrFromAddrPort(tcpAddress(tcp)), router), router: router}
}

// quicDialer returns a function that connects to the HTTP/3 port of p, from a simulated or real socket.
func quicDialer(t *testing.T, p *Proxy) func(context.Context, string, *tls.Config, *quic.Config) (*quic.Conn, error) {
	t.Helper()
	if !testkit.Simulated(t) {
		return quic.DialAddr
	}
	server := p.ports[1].quic.packets.(simulatedUDP) // the TLS port follows the plain port
	socket := quicsim.NewBlockingSimConn(net.UDPAddrFromAddrPort(netip.MustParseAddrPort(testkit.Addr(t))), server.router)
	transport := &quic.Transport{Conn: socket}
	t.Cleanup(func() { _, _ = transport.Close(), socket.Close() })
	return func(ctx context.Context, _ string, secure *tls.Config, cfg *quic.Config) (*quic.Conn, error) {
		return transport.Dial(ctx, server.LocalAddr(), secure, cfg)
	}
}

// http3Client returns a client of p that speaks HTTP/3. It sends nothing to keep its connection open.
func http3Client(t *testing.T, p *Proxy, pool *x509.CertPool) *http.Client {
	t.Helper()
	tr := &http3.Transport{
		DisableCompression: true, TLSClientConfig: &tls.Config{RootCAs: pool, ServerName: "localhost"},
		QUICConfig: &quic.Config{HandshakeIdleTimeout: testkit.Patience, MaxIdleTimeout: testkit.Patience}, Dial: quicDialer(t, p),
	}
	t.Cleanup(func() { _ = tr.Close() })
	return &http.Client{Transport: tr, Timeout: testkit.Patience}
}

// TestHTTP3: HTTP/3 is advertised to HTTP/1 and HTTP/2 clients, and its requests are routed in the
// same way.
func TestHTTP3(t *testing.T) {
	inBothTiers(t, func(t *testing.T) {
		arrived, cancelled := make(chan struct{}, 1), make(chan struct{}, 1)
		srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case "/echo":
				_ = http.NewResponseController(w).EnableFullDuplex()
				_, _ = io.Copy(w, r.Body)
			case "/wait":
				arrived <- struct{}{}
				<-r.Context().Done()
				cancelled <- struct{}{}
			case "/hints":
				w.Header().Set("Link", "</a.css>; rel=preload")
				w.WriteHeader(http.StatusEarlyHints)
				w.WriteHeader(http.StatusNoContent)
			default:
				_, _ = io.WriteString(w, r.Header.Get("Content-Length")+strings.Join(r.TransferEncoding, "")+r.Header.Get("Cookie"))
			}
		}))
		file, pool := writeCertificate(t)
		p := runProxy(t, Config{
			Source: Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String())}), TLS: &TLS{Certificates: []string{file}, HTTP3: true},
			Timeouts: Timeouts{Grace: time.Second},
		})
		url := "https://" + p.Addrs()["proxy-tls"]
		resp, _ := fetch(t, tlsClient(t, pool, true /* h2 */), "GET", url+"/", nil)
		if _, port, _ := net.SplitHostPort(p.Addrs()["proxy-tls"]); resp.Header.Get("Alt-Svc") != `h3=":`+port+`"; ma=86400` {
			t.Errorf("%v", resp.Header)
		}
		c := http3Client(t, p, pool)
		if resp, body := fetch(t, c, "GET", url+"/", nil); resp.Proto != "HTTP/3.0" || resp.StatusCode != 200 || body != "" {
			t.Errorf("%v %q", resp, body)
		}
		text := strings.Repeat("0123456789", 200_000)
		if _, body := fetch(t, c, "POST", url+"/echo", strings.NewReader(text)); body != text {
			t.Errorf("with a length: %d bytes", len(body))
		}
		// MultiReader hides the length of the body.
		if _, body := fetch(t, c, "POST", url+"/echo", io.MultiReader(strings.NewReader(text))); body != text {
			t.Errorf("without a length: %d bytes", len(body))
		}
		if resp, body := fetch(t, c, "GET", url+"/hints", nil); resp.StatusCode != 204 || body != "" {
			t.Errorf("%v %q", resp, body)
		}
		req, _ := http.NewRequestWithContext(t.Context(), "GET", url+"/", nil)
		req.Header.Set("X-Big", strings.Repeat("x", 60<<10))
		if resp, _ := fetchReq(t, c, req); resp.StatusCode != 431 {
			t.Errorf("large headers: %v", resp)
		}
		// When a client cancels its request, the proxy cancels the request to the backend.
		ctx, cancel := context.WithCancel(t.Context())
		go func() { <-arrived; cancel() }()
		req, _ = http.NewRequestWithContext(ctx, "GET", url+"/wait", nil)
		if _, err := c.Do(req); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		select {
		case <-cancelled:
		case <-testkit.Context(t).Done():
			t.Error("the backend's request was not cancelled with the client's request")
		}
	})
}

// TestHTTP3Stop: requests in flight finish when the proxy stops.
func TestHTTP3Stop(t *testing.T) {
	inBothTiers(t, func(t *testing.T) {
		arrived, proceed := make(chan struct{}), make(chan struct{})
		srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			close(arrived)
			<-proceed
			_, _ = io.WriteString(w, strings.Repeat("x", 1<<20))
		}))
		file, pool := writeCertificate(t)
		p, stop := startProxy(t, Config{Source: Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String())}), TLS: &TLS{Certificates: []string{file}, HTTP3: true}})
		go func() {
			<-arrived
			stop()
			time.Sleep(2 * exchange.ShutdownIdleGrace) // idle clients have been disconnected by then
			close(proceed)
		}()
		if resp, body := fetch(t, http3Client(t, p, pool), "GET", "https://"+p.Addrs()["proxy-tls"]+"/", nil); resp.StatusCode != 200 || len(body) != 1<<20 {
			t.Errorf("%s, %d bytes", resp.Status, len(body))
		}
	})
}

// echoUpgradeServer accepts upgrades and echoes the data that follows.
func echoUpgradeServer(t *testing.T) net.Listener {
	t.Helper()
	ln := testkit.Listen(t)
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				r := bufio.NewReader(conn)
				req, err := http.ReadRequest(r)
				if err != nil || req.Header.Get("Upgrade") != "websocket" || req.Header.Get("Sec-WebSocket-Key") == "" {
					return
				}
				_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
				_, _ = io.Copy(conn, r)
			}()
		}
	}()
	return ln
}

// TestWebSocketOverHTTP3: an extended CONNECT becomes an upgrade (RFC 9220). The tunnel stays open
// while it is idle, although QUIC closes idle connections.
func TestWebSocketOverHTTP3(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const idle = 10 * time.Second
		file, pool := writeCertificate(t)
		p := runProxy(t, Config{
			Source: Static([]Backend{mustParseBackend(t, "a", echoUpgradeServer(t).Addr().String())}), TLS: &TLS{Certificates: []string{file}, HTTP3: true},
			Timeouts: Timeouts{KeepAlive: idle},
		})
		r, w := io.Pipe()
		defer w.Close()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodConnect, "https://"+p.Addrs()["proxy-tls"]+"/chat", r)
		if err != nil {
			t.Fatal(err)
		}
		req.Proto = "websocket"
		c := http3Client(t, p, pool)
		resp, err := c.Do(req)
		if err != nil || resp.StatusCode != 200 {
			t.Fatal(resp, err)
		}
		defer resp.Body.Close()
		for _, text := range []string{"hello", "again"} {
			_, _ = io.WriteString(w, text)
			got := make([]byte, len(text))
			if _, err := io.ReadFull(resp.Body, got); err != nil || string(got) != text {
				t.Errorf("%q, %v", got, err)
			}
			time.Sleep(4 * idle)
		}
	})
}
