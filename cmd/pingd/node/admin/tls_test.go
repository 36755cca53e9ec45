package admin

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/url"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
)

// With ClientCerts everything but the health checks needs a certificate.
func TestClientCertificates(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, func(c *Config) { c.ClientCerts = true })
		verified := func(r *http.Request) {
			r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{}}}}
		}
		unverified := func(r *http.Request) {
			r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{}}}
		}
		for path, want := range map[string]int{"/": 403, "/status": 403, "/metrics": 403, "/login": 403, "/healthz": 200, "/readyz": 200} {
			for _, none := range []func(*http.Request){func(*http.Request) {}, unverified} {
				if w := request(s, http.MethodGet, path, none); w.Code != want {
					t.Errorf("%s without a certificate: got %d, want %d", path, w.Code, want)
				}
			}
			w := request(s, http.MethodGet, path, verified)
			noMetrics := path == "/metrics" && w.Code == 404
			if w.Code != 200 && !noMetrics {
				t.Errorf("%s with a certificate: got %d", path, w.Code)
			}
		}
	})
}

// Over TLS the login cookie is marked Secure, and a plaintext request gets an error.
func TestTLS(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		// This server is started only to get a certificate, and a client that trusts it.
		certSource := simhttp.NewUnstartedServer(t, nil)
		certSource.StartTLS()
		certSource.Close()
		s := newServer(t, func(c *Config) { c.TLS, c.Secrets = certSource.TLS, []string{"hush"} })
		serve(t, s)
		client := certSource.Client()
		client.Transport.(*http.Transport).DialContext = testkit.Dialer(t).DialContext
		client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		resp, err := client.PostForm("https://"+s.Addr()+"/login", url.Values{"secret": {"hush"}})
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if cookies := resp.Cookies(); len(cookies) != 1 || !cookies[0].Secure {
			t.Errorf("got %d with %v", resp.StatusCode, cookies)
		}
		client.CloseIdleConnections()
		resp, err = simhttp.Client(t).Get("http://" + s.Addr() + "/healthz")
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusBadRequest {
			t.Errorf("without TLS: got %d", resp.StatusCode)
		}
	})
}
