package http2

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/proxy/rawconn"
)

// goServer is Go's server for unencrypted HTTP/2.
func goServer(t testing.TB, h http.HandlerFunc) (addr string, srv *httptest.Server) {
	t.Helper()
	srv = simhttp.NewUnstartedServer(t, h)
	srv.Config.Protocols = new(http.Protocols)
	srv.Config.Protocols.SetUnencryptedHTTP2(true)
	srv.Start()
	return srv.Listener.Addr().String(), srv
}

// newTestPool returns a Pool for the backend at addr.
func newTestPool(t testing.TB, addr string, cfg PoolConfig) *Pool {
	t.Helper()
	cfg.Dial = func(ctx context.Context) (net.Conn, error) {
		return testkit.Dialer(t)(ctx, addr)
	}
	p := NewPool(cfg)
	t.Cleanup(p.Close)
	return p
}

// roundTrip sends a request as HTTP/1.1 text over p and returns the response.
func roundTrip(ctx context.Context, p *Pool, method, text string) (*http.Response, string, error) {
	c, err := p.Dial(ctx)
	if err != nil {
		return nil, "", err
	}
	defer c.Close()
	d, _ := ctx.Deadline()
	_ = c.SetDeadline(d)
	if _, err := io.WriteString(c, text); err != nil {
		return nil, "", err
	}
	req, _ := http.NewRequest(method, "http://x/", nil)
	resp, err := http.ReadResponse(bufio.NewReader(c), req)
	if err != nil {
		return nil, "", err
	}
	body, err := io.ReadAll(resp.Body)
	return resp, string(body), err
}

// TestPoolWithGoServer: requests with trailers, with a large body and with HEAD work against Go's
// server, all on one connection.
func TestPoolWithGoServer(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		addr, _ := goServer(t, func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if err != nil {
				t.Error(err)
			}
			w.Header().Set("Trailer", "X-Sum")
			fmt.Fprintf(w, "%s %s %s %s %d %v %s", r.Proto, r.Method, r.Host, r.URL, len(body), r.Trailer, r.Header.Get("TE"))
			w.Header().Set("X-Sum", "7")
		})
		p := newTestPool(t, addr, PoolConfig{})
		resp, body, err := roundTrip(testkit.Context(t), p, "GET", "GET /a?b HTTP/1.1\r\nHost: h\r\nConnection: keep-alive\r\n\r\n")
		if err != nil || resp.StatusCode != 200 || resp.Trailer.Get("X-Sum") != "7" {
			t.Fatalf("%+v %v", resp, err)
		}
		wantContains(t, body, "HTTP/2.0 GET h /a?b 0 map[] trailers")
		_, body, err = roundTrip(testkit.Context(t), p, "POST", "POST / HTTP/1.1\r\nHost: h\r\nTrailer: t\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\nt: 1\r\n\r\n")
		if err != nil {
			t.Fatal(err)
		}
		wantContains(t, body, "HTTP/2.0 POST h / 3 map[T:[1]]")
		big := strings.Repeat("z", 3<<20)
		_, body, err = roundTrip(testkit.Context(t), p, "PUT", fmt.Sprintf("PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n%s", len(big), big))
		if err != nil {
			t.Fatal(err)
		}
		wantContains(t, body, fmt.Sprintf(" %d ", len(big)))
		resp, body, err = roundTrip(testkit.Context(t), p, "HEAD", "HEAD / HTTP/1.1\r\nHost: h\r\n\r\n")
		if err != nil || body != "" || resp.StatusCode != 200 {
			t.Fatalf("%+v %q %v", resp, body, err)
		}
		if p.Conns() != 1 {
			t.Errorf("%d connections", p.Conns())
		}
	})
}

// TestPoolSharesConnections: many concurrent requests need few connections, and none
// exceeds the server's limit of streams.
func TestPoolSharesConnections(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		addr, _ := listen(t, ServerConfig{Streams: 20, Handle: handle(t, echo)})
		p := newTestPool(t, addr, PoolConfig{})
		var wg sync.WaitGroup
		for i := range 300 {
			wg.Go(func() {
				_, body, err := roundTrip(testkit.Context(t), p, "POST", fmt.Sprintf("POST /%d HTTP/1.1\r\nHost: h\r\nContent-Length: 4\r\n\r\nbody", i))
				if err != nil {
					t.Error(err)
				}
				wantContains(t, body, fmt.Sprintf("POST h /%d 4", i))
			})
		}
		wg.Wait()
		if n := p.Conns(); n > 15 {
			t.Errorf("%d connections for 300 requests", n)
		}
	})
}

// TestPoolServerGone: a connection that the server has closed leaves the pool, and a closed pool
// gives out no stream.
func TestPoolServerGone(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		addr, srv := goServer(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(204) })
		p := newTestPool(t, addr, PoolConfig{})
		if resp, _, err := roundTrip(testkit.Context(t), p, "GET", "GET / HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil || resp.StatusCode != 204 {
			t.Fatal(resp, err)
		}
		srv.Close()
		synctest.Wait()
		if n := p.Conns(); n != 0 {
			t.Errorf("%d connections to a closed server are kept", n)
		}
		if _, _, err := roundTrip(testkit.Context(t), p, "GET", "GET / HTTP/1.1\r\nHost: h\r\n\r\n"); err == nil {
			t.Error("got a response without a server")
		}
		p.Close()
		if _, err := p.Dial(testkit.Context(t)); !errors.Is(err, net.ErrClosed) {
			t.Error(err)
		}
	})
}

// TestPoolTruncatedResponse: a response that ends early is an error.
func TestPoolTruncatedResponse(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		addr, _ := goServer(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "10")
			_, _ = io.WriteString(w, "hello")
			panic(http.ErrAbortHandler)
		})
		if _, body, err := roundTrip(testkit.Context(t), newTestPool(t, addr, PoolConfig{}), "GET", "GET / HTTP/1.1\r\nHost: h\r\n\r\n"); err == nil {
			t.Errorf("an incomplete response is accepted: %q", body)
		}
	})
}

// TestPoolClosesIdleConnections: a connection without requests is closed after IdleTimeout.
func TestPoolClosesIdleConnections(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		addr, _ := goServer(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(204) })
		p := newTestPool(t, addr, PoolConfig{IdleTimeout: 20 * time.Millisecond})
		if _, _, err := roundTrip(testkit.Context(t), p, "GET", "GET / HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if n := p.Conns(); n != 1 {
			t.Errorf("%d connections after the response", n)
		}
		time.Sleep(20*time.Millisecond + time.Microsecond)
		synctest.Wait()
		if n := p.Conns(); n != 0 {
			t.Errorf("%d connections after the idle time", n)
		}
	})
}

// TestDeadline: a read from a stream times out like a read from a socket, even if the deadline is
// set during the read.
func TestDeadline(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		addr, _ := goServer(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		p := newTestPool(t, addr, PoolConfig{})
		c, err := p.Dial(testkit.Context(t))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: h\r\n\r\n")
		_ = c.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
		var ne net.Error
		if _, err := c.Read(make([]byte, 1)); !errors.As(err, &ne) || !ne.Timeout() {
			t.Error(err)
		}
		ended := make(chan error)
		_ = c.SetReadDeadline(time.Time{})
		go func() { _, err := c.Read(make([]byte, 1)); ended <- err }()
		synctest.Wait()
		_ = c.SetReadDeadline(time.Unix(1, 0)) // wakes a blocked Read
		if err := <-ended; !errors.As(err, &ne) || !ne.Timeout() {
			t.Error(err)
		}
	})
}

// TestPoolDropsSilentConnections: a server that disappears without closing its connection fails one
// request, but not the requests after it.
func TestPoolDropsSilentConnections(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		addr, _ := goServer(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(204) })
		ln := testkit.Listen(t)
		var silentServer sync.WaitGroup
		silentServer.Go(func() {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			_, _ = conn.Write([]byte{0, 0, 0, 4, 0, 0, 0, 0, 0}) // SETTINGS, and then nothing
			_, _ = io.Copy(io.Discard, conn)
		})
		t.Cleanup(func() { _ = ln.Close(); silentServer.Wait() })
		dials := 0
		p := NewPool(PoolConfig{Dial: func(ctx context.Context) (net.Conn, error) {
			to := addr
			dials++
			if dials == 1 {
				to = ln.Addr().String()
			}
			return testkit.Dialer(t)(ctx, to)
		}})
		t.Cleanup(p.Close)
		// Fake time begins before the start of the process, where a rawconn.Instant would be negative.
		time.Sleep(time.Until(rawconn.Instant(0).Time()))
		short, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if _, _, err := roundTrip(short, p, "GET", "GET / HTTP/1.1\r\nHost: h\r\n\r\n"); err == nil {
			t.Fatal("got a response without a server")
		}
		later, cancel := context.WithTimeout(t.Context(), 8*time.Second)
		defer cancel()
		if resp, _, err := roundTrip(later, p, "GET", "GET / HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil || resp.StatusCode != 204 {
			t.Errorf("the next request: %v, %v", resp, err)
		}
	})
}

// TestPoolBoundsInterimResponses: headers are not subject to flow control, so unread interim
// responses need a limit of their own.
func TestPoolBoundsInterimResponses(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ln := testkit.Listen(t)
		flooded := make(chan error, 1)
		var flood sync.WaitGroup
		flood.Go(func() {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			flooded <- interimUntilReset(conn)
		})
		t.Cleanup(func() { _ = ln.Close(); flood.Wait() })
		p := newTestPool(t, ln.Addr().String(), PoolConfig{})
		c, err := p.Dial(testkit.Context(t))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if err := <-flooded; err != nil {
			t.Error(err)
		}
	})
}

// interimUntilReset sends 103 responses on stream 1 until it is reset.
func interimUntilReset(conn net.Conn) error {
	if _, err := io.CopyN(io.Discard, conn, int64(len(http2.ClientPreface))); err != nil {
		return err
	}
	var block bytes.Buffer
	e := hpack.NewEncoder(&block)
	_ = e.WriteField(hpack.HeaderField{Name: ":status", Value: "103", Sensitive: true})
	_ = e.WriteField(hpack.HeaderField{Name: "link", Value: strings.Repeat("x", 8<<10), Sensitive: true})
	f := http2.NewFramer(conn, conn)
	if err := f.WriteSettings(); err != nil {
		return err
	}
	sent := 0
	for {
		got, err := f.ReadFrame()
		switch got := got.(type) {
		case *http2.RSTStreamFrame:
			return nil
		case *http2.HeadersFrame:
			for ; sent < 4<<20; sent += block.Len() {
				if err := f.WriteHeaders(http2.HeadersFrameParam{StreamID: got.StreamID, BlockFragment: block.Bytes(), EndHeaders: true}); err != nil {
					return err
				}
			}
			if err := f.WritePing(false, [8]byte{}); err != nil {
				return err
			}
		case *http2.PingFrame:
			return fmt.Errorf("%d bytes of interim responses are buffered", sent)
		}
		if err != nil {
			return err
		}
	}
}
