package proxy

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
)

// startTLSBackend starts a TLS server whose certificate is in file. It responds with the protocol,
// the TLS server name and the size of the request body. startTLSBackend returns the server and a
// count of its connections. onRequest, if not nil, is called for each request.
func startTLSBackend(t *testing.T, file string, onRequest func(*http.Request)) (srv *httptest.Server, conns *atomic.Int64) {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(file, file)
	if err != nil {
		t.Fatal(err)
	}
	conns = new(atomic.Int64)
	srv = simhttp.NewUnstartedServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		if onRequest != nil {
			onRequest(r)
		}
		fmt.Fprintf(w, "%s %s %d", r.Proto, r.TLS.ServerName, n)
	}))
	srv.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequestClientCert}
	srv.EnableHTTP2 = true
	srv.Config.ErrorLog = log.New(io.Discard, "", 0) // some handshakes are meant to fail
	srv.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		if s == http.StateNew {
			conns.Add(1)
		}
	}
	srv.StartTLS()
	return srv, conns
}

// The certificates of https:// backends are verified, and a failure is explained in the result of
// the health check.
func TestBackendTLS(t *testing.T) {
	const named, bare = "https://localhost:PORT", "https://127.0.0.1:PORT"
	// value is the backend, where PORT and FILE stand for its port and certificate. want begins the
	// response, or is empty if requests must fail. check is the result of the health check, in
	// HAProxy's notation.
	for _, c := range []struct{ name, value, want, check string }{
		{"private CA", named + " tls-ca=FILE", "HTTP/1.1 localhost", "L4OK"},
		{"HTTP health check", named + "/ check=/ tls-ca=FILE", "HTTP/1.1 localhost", "L7OK 200"},
		{"by address, with a name", bare + " tls-name=h tls-ca=FILE", "HTTP/1.1 h", "L4OK"},
		{"not verified", bare + " tls-verify=off", "HTTP/1.1 ", "L4OK"},
		{"HTTP/2", named + " proto=h2 check=/ tls-ca=FILE", "HTTP/2.0 localhost", "L7OK 200"},
		{"client certificate", named + " tls-cert=FILE tls-ca=FILE", "HTTP/1.1 localhost", "L4OK"},
		{"unknown CA", named, "", "L6RSP certificate signed by an unknown authority; use tls-ca=FILE to trust its CA"},
		{"wrong name", bare + " tls-name=shop tls-ca=FILE", "", "L6RSP certificate is not for shop; try tls-name=localhost"},
		{"no such file", named + " tls-ca=/none", "", "L6RSP tls-ca: open /none: no such file or directory"},
	} {
		tier := inBothTiers
		if strings.HasPrefix(c.value, named) { // a real name would depend on the machine's resolver
			tier = simulate
		}
		t.Run(c.name, func(t *testing.T) {
			tier(t, func(t *testing.T) {
				file, _ := writeCertificate(t)
				var clientCerts atomic.Int64
				srv, _ := startTLSBackend(t, file, func(r *http.Request) { clientCerts.Store(int64(len(r.TLS.PeerCertificates))) })
				_, port, _ := net.SplitHostPort(srv.Listener.Addr().String())
				value := strings.NewReplacer("PORT", port, "FILE", file).Replace(c.value)
				p := runProxy(t, Config{Source: Static([]Backend{mustParseBackend(t, "a", value)})})
				url := "http://" + p.Addrs()["proxy"]
				for _, size := range []int{0, 3 << 20} {
					if c.want == "" && size > 0 {
						break
					}
					resp, body := fetch(t, plainClient(t), "POST", url, strings.NewReader(strings.Repeat("x", size)))
					if want := fmt.Sprintf("%s %d", c.want, size); c.want != "" && body != want {
						t.Errorf("%d %q, want %q", resp.StatusCode, body, want)
					} else if c.want == "" && resp.StatusCode != 503 {
						t.Errorf("%d %q", resp.StatusCode, body)
					}
				}
				checked := p.services[0].Set.Servers()[0]
				testkit.Eventually(t, "the first check", func() bool { return checked.View().Check != "" })
				if got := checked.View().Check; got != c.check {
					t.Errorf("check %q", got)
				}
				wantClientCert := c.name == "client certificate"
				if c.want != "" && (clientCerts.Load() > 0) != wantClientCert {
					t.Errorf("the proxy presented %d client certificates", clientCerts.Load())
				}
			})
		})
	}
}

// One TLS connection to a backend serves many requests.
func TestBackendTLSReusesConnections(t *testing.T) {
	simulate(t, func(t *testing.T) {
		file, _ := writeCertificate(t)
		srv, conns := startTLSBackend(t, file, nil)
		p := runProxy(t, Config{Source: Static([]Backend{mustParseBackend(t, "a", srv.URL+" tls-verify=off check-interval=1h")})})
		for range 10 {
			if resp, body := fetch(t, plainClient(t), "POST", "http://"+p.Addrs()["proxy"], nil); resp.StatusCode != 200 {
				t.Fatalf("%d %s", resp.StatusCode, body)
			}
			synctest.Wait() // a response may arrive before its connection is free
		}
		if n := conns.Load(); n != 2 {
			t.Errorf("%d connections for a check and 10 requests", n)
		}
	})
}

// A changed CA file takes effect without a restart.
func TestBackendCAFileIsReloaded(t *testing.T) {
	simulate(t, func(t *testing.T) {
		old, _ := writeCertificate(t)
		file, _ := writeCertificate(t)
		srv, _ := startTLSBackend(t, file, nil)
		_, port, _ := net.SplitHostPort(srv.Listener.Addr().String())
		p := runProxy(t, Config{
			Source: Static([]Backend{mustParseBackend(t, "a", "https://localhost:"+port+" tls-ca="+old)}),
		})
		url := "http://" + p.Addrs()["proxy"]
		if resp, _ := fetch(t, plainClient(t), "GET", url, nil); resp.StatusCode != 503 {
			t.Errorf("status %d", resp.StatusCode)
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(old, text, 0o600); err != nil {
			t.Fatal(err)
		}
		c := plainClient(t)
		testkit.Eventually(t, "the new CA to be trusted", func() bool {
			resp, _ := fetch(t, c, "GET", url, nil)
			return resp.StatusCode == 200
		})
	})
}
