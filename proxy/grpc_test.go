package proxy

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"pingd/integration/testkit/simhttp"
)

// TestBidirectionalHTTP2: a client and a server exchange messages in turn within one
// request, with the status in the trailers, like gRPC.
func TestBidirectionalHTTP2(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		// The backend replies to each message with "re:" and the message. gRPC status 0 is OK, and
		// 12 is UNIMPLEMENTED.
		srv := simhttp.NewUnstartedServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.ProtoMajor != 2 || r.Header.Get("Te") != "trailers" || r.Header.Get("Content-Type") != "application/grpc" {
				t.Errorf("%s, te %q", r.Proto, r.Header.Get("Te"))
			}
			if r.URL.Path == "/unknown" { // the response has only headers
				w.Header().Set("Grpc-Status", "12")
				return
			}
			w.Header().Set("Content-Type", "application/grpc")
			w.Header().Set("Trailer", "Grpc-Status")
			flush := http.NewResponseController(w)
			_ = flush.Flush()
			buf := make([]byte, 100)
			for {
				n, err := r.Body.Read(buf)
				if n > 0 {
					_, _ = w.Write(append([]byte("re:"), buf[:n]...))
					_ = flush.Flush()
				}
				if err != nil {
					break
				}
			}
			w.Header().Set("Grpc-Status", "0")
		}))
		srv.Config.Protocols = new(http.Protocols)
		srv.Config.Protocols.SetUnencryptedHTTP2(true)
		srv.Start()
		addr := srv.Listener.Addr().String()
		p, pool := runWithTLS(t, Config{Loops: loops, Source: Static([]Backend{mustParseBackend(t, "a", addr+" proto=h2")})})
		plain := simhttp.Transport(t)
		plain.Protocols, plain.DisableCompression = new(http.Protocols), true
		plain.Protocols.SetUnencryptedHTTP2(true)
		for name, c := range map[string]struct {
			*http.Client
			url string
		}{
			"TLS": {tlsClient(t, pool, true /* h2 */), "https://" + p.Addrs()["proxy-tls"]}, "without TLS": {&http.Client{Transport: plain}, "http://" + p.Addrs()["proxy"]},
		} {
			pr, pw := io.Pipe()
			req, _ := http.NewRequestWithContext(t.Context(), "POST", c.url+"/echo", pr)
			req.Header.Set("Content-Type", "application/grpc")
			req.Header.Set("Te", "trailers")
			resp, err := c.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			buf := make([]byte, 100)
			for _, word := range []string{"one", "two", "three"} {
				_, _ = io.WriteString(pw, word)
				n, err := io.ReadFull(resp.Body, buf[:len("re:"+word)])
				if err != nil || string(buf[:n]) != "re:"+word {
					t.Fatalf("%s: %q, %v", name, buf[:n], err)
				}
			}
			_ = pw.Close()
			if rest, err := io.ReadAll(resp.Body); err != nil || len(rest) > 0 || resp.Trailer.Get("Grpc-Status") != "0" {
				t.Errorf("%s: %q, %v, trailers %v", name, rest, err, resp.Trailer)
			}
			req, _ = http.NewRequestWithContext(t.Context(), "POST", c.url+"/unknown", http.NoBody)
			req.Header.Set("Content-Type", "application/grpc")
			if resp, _ := fetchReq(t, c.Client, req); resp.Header.Get("Grpc-Status") != "12" {
				t.Errorf("%s: %v", name, resp.Header)
			}
		}
		// An HTTP/1.1 client can use the same backend.
		req, _ := http.NewRequestWithContext(t.Context(), "POST", "http://"+p.Addrs()["proxy"]+"/unknown", http.NoBody)
		req.Header.Set("Content-Type", "application/grpc")
		if resp, _ := fetchReq(t, plainClient(t), req); resp.Header.Get("Grpc-Status") != "12" || resp.ProtoMajor != 1 {
			t.Errorf("%s %v", resp.Proto, resp.Header)
		}
	})
}

// TestLargeEchoOverHTTP2: parts of the response arrive while the end of the request is still
// waiting for the backend's flow-control window. Nothing is lost or sent twice.
func TestLargeEchoOverHTTP2(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		srv := simhttp.NewUnstartedServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			flush := http.NewResponseController(w)
			_ = flush.EnableFullDuplex()
			buf := make([]byte, 5000)
			for {
				n, err := r.Body.Read(buf)
				_, _ = w.Write(buf[:n])
				_ = flush.Flush()
				if err != nil {
					return
				}
			}
		}))
		srv.Config.Protocols = new(http.Protocols)
		srv.Config.Protocols.SetUnencryptedHTTP2(true)
		srv.Config.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 1 << 16, MaxReceiveBufferPerConnection: 1 << 16}
		srv.Start()
		addr := srv.Listener.Addr().String()
		var body strings.Builder
		for i := range 100_000 {
			fmt.Fprintf(&body, "%d,", i)
		}
		p, pool := runWithTLS(t, Config{Loops: loops, Source: Static([]Backend{mustParseBackend(t, "a", addr+" proto=h2")})})
		for range 5 {
			req, _ := http.NewRequestWithContext(t.Context(), "POST", "https://"+p.Addrs()["proxy-tls"]+"/", strings.NewReader(body.String()))
			if _, got := fetchReq(t, tlsClient(t, pool, true /* h2 */), req); got != body.String() {
				t.Fatalf("%d of %d bytes came back", len(got), body.Len())
			}
		}
	})
}
