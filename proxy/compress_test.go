package proxy

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"

	"pingd/integration/testkit/simhttp"
)

// TestCompression: responses from HTTP/1 and HTTP/2 backends are compressed for HTTP/1 and HTTP/2
// clients, and counted in the metrics.
func TestCompression(t *testing.T) {
	simulate(t, func(t *testing.T) {
		page := []byte(strings.Repeat("All work and no play makes Jack a dull boy. ", 2000))
		srv := simhttp.NewUnstartedServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/plain")
			w.Header().Set("Trailer", "X-Sum")
			_, _ = w.Write(page[:100])
			_ = http.NewResponseController(w).Flush()
			_, _ = w.Write(page[100:])
			w.Header().Set("X-Sum", "7")
		}))
		srv.Config.Protocols = new(http.Protocols)
		srv.Config.Protocols.SetHTTP1(true)
		srv.Config.Protocols.SetUnencryptedHTTP2(true)
		srv.Start()
		for _, proto := range []string{"", " proto=h2"} {
			reg := prometheus.NewRegistry()
			source := Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String()+proto)})
			p, pool := runWithTLS(t, Config{Source: source, Compress: &Compression{}, Metrics: reg})
			for _, c := range []struct {
				url    string
				client *http.Client
			}{
				{"http://" + p.Addrs()["proxy"], tlsClient(t, pool, false /* h2 */)},
				{"https://" + p.Addrs()["proxy-tls"], tlsClient(t, pool, false /* h2 */)},
				{"https://" + p.Addrs()["proxy-tls"], tlsClient(t, pool, true /* h2 */)},
			} {
				for range 3 {
					fetchCompressed(t, c.client, c.url, page)
				}
			}
			synctest.Wait() // a client may receive the end of its response before the proxy has counted it
			text := metricsText(t, reg)
			// Three clients have fetched the page three times each.
			for _, want := range []string{`pingd_proxy_compressed_total{result="compressed"} 9`, fmt.Sprintf(`pingd_proxy_compression_bytes_total{direction="in"} %d`, 9*len(page))} {
				if !strings.Contains(text, want+"\n") {
					t.Errorf("backend%s: %s is not in\n%s", proto, want, text)
				}
			}
		}
	})
}

// fetchCompressed fetches url and checks that the response is the compressed form of page.
func fetchCompressed(t *testing.T, c *http.Client, url string, page []byte) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept-Encoding", "br, gzip")
	resp, body := fetchReq(t, c, req)
	z, err := gzip.NewReader(strings.NewReader(body))
	if err != nil {
		t.Fatalf("%v: %+v", err, resp)
	}
	text, err := io.ReadAll(z)
	if err != nil || !bytes.Equal(text, page) || len(body) > len(page)/10 {
		t.Errorf("%d bytes decompressed to %d of %d bytes: %v", len(body), len(text), len(page), err)
	}
	if resp.Header.Get("Content-Encoding") != "gzip" || resp.Header.Get("Vary") != "Accept-Encoding" || resp.Trailer.Get("X-Sum") != "7" {
		t.Errorf("wrong headers or trailers: %+v", resp)
	}
}

// metricsText returns the metrics of reg as text.
func metricsText(t *testing.T, reg *prometheus.Registry) string {
	t.Helper()
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, f := range families {
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				fmt.Fprintf(&b, "%s{%s=%q} %d\n", f.GetName(), l.GetName(), l.GetValue(), int64(m.GetCounter().GetValue()))
			}
		}
	}
	return b.String()
}
