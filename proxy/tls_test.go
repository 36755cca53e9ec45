package proxy

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2/hpack"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/proxy/exchange"
)

// writeCertificate writes a self-signed certificate for localhost with its key, and returns the
// file and a pool with the certificate.
func writeCertificate(t testing.TB) (file string, pool *x509.CertPool) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: "localhost"}, DNSNames: []string{"localhost", "h"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: raw})...)
	file = filepath.Join(t.TempDir(), "localhost.pem")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	pool = x509.NewCertPool()
	pool.AppendCertsFromPEM(text)
	return file, pool
}

// runWithTLS is runProxy with an additional TLS listener. pool trusts its certificate.
func runWithTLS(t *testing.T, cfg Config) (p *Proxy, pool *x509.CertPool) {
	t.Helper()
	file, pool := writeCertificate(t)
	cfg.TLS = &TLS{Certificates: []string{file}, HTTP3: true}
	return runProxy(t, cfg), pool
}

// tlsClient returns a TLS client, with HTTP/2 or without.
func tlsClient(t testing.TB, pool *x509.CertPool, h2 bool) *http.Client {
	t.Helper()
	tr := simhttp.Transport(t)
	tr.DisableCompression, tr.Protocols = true, new(http.Protocols)
	tr.TLSClientConfig = &tls.Config{RootCAs: pool, ServerName: "localhost"}
	tr.Protocols.SetHTTP1(!h2)
	tr.Protocols.SetHTTP2(h2)
	return &http.Client{Transport: tr, Timeout: testkit.Patience}
}

// fetch sends a request and returns the response with its body.
func fetch(t *testing.T, c *http.Client, method, url string, body io.Reader) (*http.Response, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, body)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("%s %s: %v after %d bytes", method, url, err, len(text))
	}
	return resp, string(text)
}

// echoBackend returns a backend that responds with the request's details.
func echoBackend(t *testing.T) Source {
	t.Helper()
	srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		w.Header().Set("Trailer", "X-Sum")
		fmt.Fprintf(w, "%s %s %s %s via=%s for=%s proto=%s body=%d trailer=%v", r.Method, r.Host, r.URL, r.Proto,
			r.Header.Get("Via"), r.Header.Get("X-Forwarded-For"), r.Header.Get("X-Forwarded-Proto"), n, r.Trailer)
		if r.URL.Path == "/big" {
			_, _ = w.Write(make([]byte, 3<<20))
		}
		w.Header().Set("X-Sum", "7")
	}))
	return Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String())})
}

// Each HTTP version over TLS carries headers, trailers and large bodies, and reaches the backend as
// HTTP/1.1.
func TestOverTLS(t *testing.T) {
	for _, name := range []string{"HTTP/1.1", "HTTP/2.0", "HTTP/3.0"} {
		t.Run(name, func(t *testing.T) {
			inBothTiers(t, func(t *testing.T) {
				p, pool := runWithTLS(t, Config{Source: echoBackend(t)})
				url := "https://" + p.Addrs()["proxy-tls"]
				c := tlsClient(t, pool, name == "HTTP/2.0")
				if name == "HTTP/3.0" {
					c = http3Client(t, p, pool)
				}
				via := strings.TrimPrefix(name, "HTTP/")
				resp, body := fetch(t, c, "GET", url+"/x?a=1;b", nil)
				if resp.Proto != name || resp.StatusCode != 200 || resp.Header.Get("X-Request-Id") == "" || resp.Trailer.Get("X-Sum") != "7" {
					t.Errorf("%+v", resp)
				}
				if want := "GET " + p.Addrs()["proxy-tls"] + " /x?a=1;b HTTP/1.1 via=" + via + " pingd for=127.0.0.1 proto=https body=0 trailer=map[]"; body != want {
					t.Errorf("got  %s\nwant %s", body, want)
				}
				if _, body = fetch(t, c, "POST", url+"/", io.MultiReader(strings.NewReader(strings.Repeat("x", 1<<20)))); !strings.Contains(body, "body=1048576") {
					t.Error(body)
				}
				if _, body = fetch(t, c, "GET", url+"/big", nil); len(body) < 3<<20 {
					t.Errorf("%d bytes", len(body))
				}
				if resp, _ := fetch(t, c, "HEAD", url+"/", nil); resp.StatusCode != 200 {
					t.Error(resp.Status)
				}
				if resp, _ := fetch(t, c, "GET", url+"/", nil); resp.TLS.Version != tls.VersionTLS13 {
					t.Errorf("TLS %x", resp.TLS.Version)
				}
				s := p.Status().(Status)
				if s.TLS == nil || s.TLS.Handshakes == 0 || len(s.TLS.Certificates) != 1 || s.TLS.Certificates[0].Names[0] != "localhost" {
					t.Fatalf("%+v", s.TLS)
				}
				// In real time, net/http drops a connection whose writing goroutine is 50 ms late.
				if testkit.Simulated(t) && s.TLS.Handshakes != 1 {
					t.Errorf("%d handshakes, want one connection for all requests", s.TLS.Handshakes)
				}
			})
		})
	}
}

// TestStrictOverHTTP2: HTTP/2 requests are validated as strictly as HTTP/1 requests.
func TestStrictOverHTTP2(t *testing.T) {
	inBothTiers(t, func(t *testing.T) {
		p, pool := runWithTLS(t, Config{Source: echoBackend(t)})
		c := tlsClient(t, pool, true /* h2 */)
		url := "https://" + p.Addrs()["proxy-tls"]
		req, _ := http.NewRequestWithContext(t.Context(), "GET", url+"/", nil)
		req.Header.Set("X-Big", strings.Repeat("x", 40<<10))
		if resp, err := c.Do(req); err != nil || resp.StatusCode != 431 {
			t.Errorf("large headers: %v %v", resp, err)
		}
		raw := dialHTTP2(t, p, pool) // net/http refuses to send such a host
		raw.sendHeaders(flagEndStream, ":method", "GET", ":scheme", "https", ":path", "/", ":authority", "a b")
		if got := raw.readResponse(); got != "reset 1" { // PROTOCOL_ERROR
			t.Errorf("a bad host: %s", got)
		}
		req, _ = http.NewRequestWithContext(t.Context(), "GET", url+"/", nil)
		req.Header["X-Forwarded-For"] = []string{"9.9.9.9"}
		req.Header["X-Forwarded-Proto"] = []string{"gopher"}
		if _, body := fetchReq(t, c, req); !strings.Contains(body, "for=127.0.0.1 proto=https") {
			t.Error("X-Forwarded headers of an untrusted client are used:", body)
		}
	})
}

// fetchReq is like fetch for a prepared request.
func fetchReq(t *testing.T, c *http.Client, req *http.Request) (*http.Response, string) {
	t.Helper()
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(body)
}

// TestRedirectToHTTPS: clients without TLS are redirected.
func TestRedirectToHTTPS(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		p, pool := runWithTLS(t, Config{Loops: loops, Source: echoBackend(t), RedirectPort: 8443})
		c := plainClient(t)
		c.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		if resp, _ := fetch(t, c, "GET", "http://"+p.Addrs()["proxy"]+"/a?b", nil); resp.StatusCode != 308 || resp.Header.Get("Location") != "https://127.0.0.1:8443/a?b" {
			t.Errorf("%s to %q", resp.Status, resp.Header.Get("Location"))
		}
		if resp, _ := fetch(t, tlsClient(t, pool, true /* h2 */), "GET", "https://"+p.Addrs()["proxy-tls"]+"/", nil); resp.StatusCode != 200 {
			t.Error(resp.Status)
		}
	})
}

// TestProxyProtocol: a PROXY protocol header sets the client's address, but only from a trusted
// proxy.
func TestProxyProtocol(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		loopback := []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
		file, pool := writeCertificate(t)
		p := runProxy(t, Config{Loops: loops, Source: echoBackend(t), Announced: loopback, TLS: &TLS{Certificates: []string{file}}})
		dial := func(name string, first ...string) net.Conn {
			c := testkit.Dial(t, p.Addrs()[name])
			_ = c.SetDeadline(time.Now().Add(testkit.Patience))
			for _, piece := range first {
				_, _ = io.WriteString(c, piece)
			}
			return c
		}
		request := "GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"
		read := func(c net.Conn) string { b, _ := io.ReadAll(c); return string(b) }
		header := "PROXY TCP4 203.0.113.7 192.0.2.2 56324 443\r\n"
		for name, pieces := range map[string][]string{
			"at once": {header + request}, "in pieces": {header[:9], header[9:], request}, "two requests": {header + "GET /1 HTTP/1.1\r\nHost: h\r\n\r\n" + request},
		} {
			if got := read(dial("proxy", pieces...)); !strings.Contains(got, " for=203.0.113.7 ") || strings.Contains(got, "for=127.0.0.1") {
				t.Errorf("%s: %q", name, got)
			}
		}
		// A binary header (version 2) without addresses, as a load balancer sends for its own
		// health checks.
		if got := read(dial("proxy", "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00", request)); !strings.Contains(got, " for=127.0.0.1 ") {
			t.Errorf("with the LOCAL command: %q", got)
		}
		if got := read(dial("proxy", request)); got != "" {
			t.Errorf("without a header: %q", got)
		}
		// A request that an event loop passes to the goroutine engine keeps the client's address.
		upgrade := "GET / HTTP/1.1\r\nHost: h\r\nConnection: Upgrade, close\r\nUpgrade: x\r\n\r\n"
		if got := read(dial("proxy", header+upgrade)); !strings.Contains(got, " for=203.0.113.7 ") {
			t.Errorf("after an engine switch: %q", got)
		}
		c := tls.Client(dial("proxy-tls", header), &tls.Config{RootCAs: pool, ServerName: "localhost"})
		_, _ = io.WriteString(c, request)
		if got := read(c); !strings.Contains(got, " for=203.0.113.7 proto=https ") {
			t.Errorf("over TLS: %q", got)
		}
	})
}

// Frame types and flags of HTTP/2 (RFC 9113, section 6).
const (
	frameData, frameHeaders, frameReset, frameSettings = 0, 1, 3, 4
	flagEndStream, flagEndHeaders                      = 1, 4
)

// rawHTTP2 is a client for one request, on stream 1, that net/http cannot send.
type rawHTTP2 struct {
	t    *testing.T
	conn net.Conn
}

func dialHTTP2(t *testing.T, p *Proxy, pool *x509.CertPool) rawHTTP2 {
	t.Helper()
	conn := tls.Client(testkit.Dial(t, p.Addrs()["proxy-tls"]), &tls.Config{RootCAs: pool, ServerName: "localhost", NextProtos: []string{"h2"}})
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	if _, err := io.WriteString(conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	c := rawHTTP2{t: t, conn: conn}
	c.sendFrame(frameSettings, 0 /* flags */, 0 /* stream */, nil)
	return c
}

func (c rawHTTP2) sendFrame(kind, flags, stream byte, payload []byte) {
	c.t.Helper()
	// The length in three bytes, the type, the flags, and the stream in four bytes.
	header := []byte{0, byte(len(payload) >> 8), byte(len(payload)), kind, flags, 0, 0, 0, stream}
	if _, err := c.conn.Write(append(header, payload...)); err != nil {
		c.t.Fatal(err)
	}
}

// sendHeaders sends the request headers, given as pairs of name and value.
func (c rawHTTP2) sendHeaders(flags byte, pairs ...string) {
	c.t.Helper()
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for pair := range slices.Chunk(pairs, 2) {
		_ = encoder.WriteField(hpack.HeaderField{Name: pair[0], Value: pair[1]})
	}
	c.sendFrame(frameHeaders, flags|flagEndHeaders, 1 /* stream */, block.Bytes())
}

// readResponse returns "status:body". If the stream is reset, it appends "reset CODE".
func (c rawHTTP2) readResponse() (response string) {
	c.t.Helper()
	decoder := hpack.NewDecoder(4096, func(f hpack.HeaderField) {
		if f.Name == ":status" {
			response += f.Value + ":"
		}
	})
	read := func(n int) []byte {
		b := make([]byte, n)
		if _, err := io.ReadFull(c.conn, b); err != nil {
			c.t.Fatalf("%v after %q", err, response)
		}
		return b
	}
	for {
		header := read(9) // laid out as in sendFrame
		kind, flags, payload := header[3], header[4], read(int(binary.BigEndian.Uint32(header)>>8))
		switch kind {
		case frameHeaders:
			if _, err := decoder.Write(payload); err != nil {
				c.t.Fatal(err)
			}
		case frameData:
			response += string(payload)
		case frameReset:
			return fmt.Sprint(response, "reset ", binary.BigEndian.Uint32(payload))
		default:
			continue
		}
		if flags&flagEndStream != 0 {
			return response
		}
	}
}

// TestWebSocketOverHTTP2: an extended CONNECT becomes an upgrade (RFC 8441), and data flows
// in both directions.
func TestWebSocketOverHTTP2(t *testing.T) {
	inBothTiers(t, func(t *testing.T) {
		ln := testkit.Listen(t)
		go func() {
			for {
				c, err := ln.Accept()
				if err != nil {
					return
				}
				go func() {
					defer c.Close()
					var request []byte
					for b := make([]byte, 1); !bytes.HasSuffix(request, []byte("\r\n\r\n")); request = append(request, b...) {
						if _, err := c.Read(b); err != nil {
							return
						}
					}
					if !bytes.HasPrefix(request, []byte("GET /chat HTTP/1.1\r\n")) || !bytes.Contains(request, []byte("\r\nConnection: Upgrade\r\n")) {
						t.Errorf("request %q", request)
					}
					_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\nhello ")
					_, _ = io.Copy(c, c)
				}()
			}
		}()
		p, pool := runWithTLS(t, Config{Source: Static([]Backend{mustParseBackend(t, "a", ln.Addr().String())})})
		c := dialHTTP2(t, p, pool)
		c.sendHeaders(0 /* flags */, ":method", "CONNECT", ":protocol", "websocket", ":scheme", "https", ":path", "/chat", ":authority", "localhost", "sec-websocket-version", "13")
		c.sendFrame(frameData, 0 /* flags */, 1 /* stream */, []byte("and "))
		c.sendFrame(frameData, flagEndStream, 1 /* stream */, []byte("back"))
		if got := c.readResponse(); got != "200:hello and back" {
			t.Error(got)
		}
	})
}

// TestServerSentEvents: events are forwarded immediately, with every protocol. The backend sends an
// event only after the client has received the previous event.
func TestServerSentEvents(t *testing.T) {
	inBothTiers(t, func(t *testing.T) {
		for name, delays := range eventDelays(t) {
			if testkit.Simulated(t) && slices.Max(delays) != 0 {
				t.Errorf("%s: events take %v", name, delays)
			}
		}
	})
}

// eventDelays streams events through a proxy and returns how long each took, by protocol.
func eventDelays(t *testing.T) map[string][]time.Duration {
	delays := map[string][]time.Duration{}
	next := make(chan struct{})
	srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		_ = http.NewResponseController(w).Flush()
		for i := range 20 {
			<-next
			fmt.Fprintf(w, "data: %d\n\n", i)
			_ = http.NewResponseController(w).Flush()
		}
	}))
	p, pool := runWithTLS(t, Config{Source: Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String())})})
	for name, c := range map[string]struct {
		*http.Client
		url string
	}{
		"plain": {plainClient(t), "http://" + p.Addrs()["proxy"]}, "TLS": {tlsClient(t, pool, false /* h2 */), "https://" + p.Addrs()["proxy-tls"]}, "HTTP/2": {tlsClient(t, pool, true /* h2 */), "https://" + p.Addrs()["proxy-tls"]},
	} {
		resp, err := c.Get(c.url + "/events")
		if err != nil {
			t.Fatal(err)
		}
		buf := make([]byte, 100)
		for i := range 20 {
			began := time.Now()
			next <- struct{}{}
			n, err := resp.Body.Read(buf)
			if want := fmt.Sprintf("data: %d\n\n", i); (err != nil && err != io.EOF) || string(buf[:n]) != want {
				t.Fatalf("%s: %q, %v", name, buf[:n], err)
			}
			delays[name] = append(delays[name], time.Since(began))
		}
		_ = resp.Body.Close()
	}
	return delays
}

// TestInvalidTLSConfig: an unusable certificate is an error at startup.
func TestInvalidTLSConfig(t *testing.T) {
	simulate(t, func(t *testing.T) {
		_, err := New(onTestNetwork(t, Config{Source: Static(nil), TLS: &TLS{Certificates: []string{filepath.Join(t.TempDir(), "missing.pem")}}}))
		if !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), "hint: --proxy-cert=") {
			t.Error(err)
		}
	})
}

// TestGoAwayOverHTTP2: when the proxy stops, requests in flight finish and idle clients get GOAWAY.
func TestGoAwayOverHTTP2(t *testing.T) {
	inBothTiers(t, func(t *testing.T) {
		begun, finish := make(chan struct{}), make(chan struct{})
		srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			close(begun)
			<-finish
			_, _ = io.WriteString(w, "late")
		}))
		file, pool := writeCertificate(t)
		p, stop := startProxy(t, Config{Source: Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String())}), TLS: &TLS{Certificates: []string{file}}})
		var wg sync.WaitGroup
		wg.Go(func() {
			resp, err := tlsClient(t, pool, true /* h2 */).Get("https://" + p.Addrs()["proxy-tls"] + "/")
			if err != nil {
				t.Error(err)
				return
			}
			defer resp.Body.Close()
			if body, err := io.ReadAll(resp.Body); err != nil || string(body) != "late" {
				t.Errorf("%q, %v", body, err)
			}
		})
		<-begun
		stop()
		time.Sleep(2 * exchange.ShutdownIdleGrace) // idle clients have been disconnected by then
		close(finish)
		wg.Wait()
	})
}

// TestHandshakeWhileStopping: a client that is in its TLS handshake when the proxy stops is still
// served, because its request may already be on its way.
func TestHandshakeWhileStopping(t *testing.T) {
	for _, protocol := range []string{"http/1.1", "h2"} {
		t.Run(protocol, func(t *testing.T) {
			simulate(t, func(t *testing.T) { testHandshakeWhileStopping(t, protocol) })
		})
	}
}

func testHandshakeWhileStopping(t *testing.T, protocol string) {
	file, pool := writeCertificate(t)
	p, stop := startProxy(t, Config{Source: echoBackend(t), TLS: &TLS{Certificates: []string{file}}})
	addr := p.Addrs()["proxy-tls"]
	waitForBackends(t, p, 1)
	conn := testkit.Dial(t, addr)
	testkit.Eventually(t, "the connection to be accepted", func() bool { return p.Status().(Status).Connections == 1 })
	stop()
	time.Sleep(exchange.ShutdownIdleGrace / 10) // the proxy has begun to stop
	c := tlsClient(t, pool, protocol == "h2")
	c.Transport.(*http.Transport).DialContext = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	if resp, body := fetch(t, c, "GET", "https://"+addr, nil); resp.StatusCode != 200 {
		t.Errorf("%s %q", resp.Status, body)
	}
}
