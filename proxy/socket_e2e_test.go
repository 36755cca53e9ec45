//go:build e2e

package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/fcgi"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
)

// listenUnix listens on a new Unix socket.
func listenUnix(t *testing.T) (ln net.Listener, file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "s")
	ln, err := net.Listen("unix", file)
	if err != nil {
		t.Fatal(err)
	}
	return ln, file
}

// A backend can listen on a Unix socket. Health checks use it too, and connections are reused.
func TestBackendOnUnixSocket(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		ln, file := listenUnix(t)
		srv := simhttp.NewUnstartedServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			n, _ := io.Copy(io.Discard, r.Body)
			fmt.Fprint(w, r.Host, " ", n)
		}))
		_ = srv.Listener.Close()
		srv.Listener = ln
		var conns atomic.Int64
		srv.Config.ConnState = func(_ net.Conn, s http.ConnState) {
			if s == http.StateNew {
				conns.Add(1)
			}
		}
		srv.Start()
		p := runProxy(t, Config{Loops: loops, Source: Static([]Backend{mustParseBackend(t, "a", "unix:"+file+" check=/ check-interval=1h")})})
		c, url := plainClient(t), "http://"+p.Addrs()["proxy"]
		for _, size := range []int{0, 1, 1 << 20, 1, 1, 1, 1, 1} {
			if resp, body := fetch(t, c, "POST", url, strings.NewReader(strings.Repeat("x", size))); body != fmt.Sprint(strings.TrimPrefix(url, "http://"), " ", size) {
				t.Errorf("%d %q", resp.StatusCode, body)
			}
		}
		// The health check opens one connection, and a response may arrive before its connection is
		// free.
		if n := conns.Load(); n > 5 {
			t.Errorf("%d connections for 8 requests", n)
		}
		if got := p.services[0].Set.Servers()[0].View().Check; got != "L7OK 200" {
			t.Errorf("check: %s", got)
		}
	})
}

// A FastCGI application can listen on a Unix socket.
func TestFastCGIOnUnixSocket(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		ln, file := listenUnix(t)
		startFastCGI(t, ln, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			fmt.Fprintf(w, "%s %s", fcgi.ProcessEnv(r)["SCRIPT_FILENAME"], body)
		})
		p := runProxy(t, Config{Loops: loops, Source: Static(nil), Routes: []Route{parseRoute(t, "/=unix:"+file+" proto=fastcgi fastcgi-root=/srv")}})
		sent := strings.Repeat("x", 1<<20)
		if resp, body := fetch(t, plainClient(t), "POST", "http://"+p.Addrs()["proxy"]+"/a.php", strings.NewReader(sent)); body != "/srv/a.php "+sent {
			t.Errorf("%s, %d bytes %.50q", resp.Status, len(body), body)
		}
	})
}

// The proxy accepts clients on a Unix socket. Routes name the socket by its path, and Addrs omits
// it.
func TestListenerOnUnixSocket(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		ln, file := listenUnix(t)
		p := runProxy(t, Config{
			Loops: loops, Source: echoBackend(t), Listeners: []Listener{{Listener: ln, Name: "local"}},
			Routes: []Route{parseRoute(t, "/ answer=200:local if-listener="+file)},
		})
		if addrs := p.Addrs(); len(addrs) != 1 {
			t.Errorf("%v", addrs)
		}
		local := plainClient(t)
		local.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", file)
		}
		if resp, body := getWithHeaders(t, local, p, testHost, "/"); resp.StatusCode != 200 || body != "local\n" {
			t.Errorf("over the Unix socket: %s %q", resp.Status, body)
		}
		if resp, body := getWithHeaders(t, plainClient(t), p, testHost, "/"); !strings.HasPrefix(body, "GET ") {
			t.Errorf("over TCP: %s %q", resp.Status, body)
		}
	})
}

// TestPortInUse: the error for an address that cannot be bound has a hint.
func TestPortInUse(t *testing.T) {
	file, _ := writeCertificate(t)
	p, err := New(onTestNetwork(t, Config{Source: Static(nil), TLS: &TLS{Certificates: []string{file}}, TCP: []TCP{{Addr: "127.0.0.1:0", Service: Service{Name: "tcp", Source: Static(nil)}}}}))
	if err != nil {
		t.Fatal(err)
	}
	addrs := p.Addrs()
	for name, cfg := range map[string]Config{
		"plain": {Addr: addrs["proxy"]},
		"TLS":   {Addr: "127.0.0.1:0", TLS: &TLS{Addr: addrs["proxy-tls"], Certificates: []string{file}}},
		"TCP":   {Addr: "127.0.0.1:0", TCP: []TCP{{Addr: addrs["proxy-tcp tcp"], Service: Service{Name: "tcp", Source: Static(nil)}}}},
	} {
		cfg.Source = Static(nil)
		if _, err := New(cfg); !errors.Is(err, syscall.EADDRINUSE) || !strings.Contains(err.Error(), "hint:") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
}

// An idle connection that the backend has closed gets no further request. The proxy must detect
// this in advance, because it could not retry a POST.
func TestClosedTLSConnectionIsNotReused(t *testing.T) {
	file, _ := writeCertificate(t)
	srv, conns := startTLSBackend(t, file, nil)
	p := runProxy(t, Config{Source: Static([]Backend{mustParseBackend(t, "a", srv.URL+" tls-verify=off check-interval=1h")})})
	c := plainClient(t) // the proxy frees the backend's connection before it reads this client's next request
	for round := range 2 {
		conns.Store(0)
		for range 10 {
			if resp, body := fetch(t, c, "POST", "http://"+p.Addrs()["proxy"], nil); resp.StatusCode != 200 {
				t.Fatalf("round %d: %d %s", round, resp.StatusCode, body)
			}
		}
		if n := conns.Load(); n > 5 {
			t.Errorf("%d connections for 10 requests", n)
		}
		srv.CloseClientConnections()
	}
}

// TestResetIsForwarded: an incomplete transfer does not look complete.
func TestResetIsForwarded(t *testing.T) {
	p := runTCPProxy(t, nil, startTCPServer(t, func(conn net.Conn) {
		_, _ = io.WriteString(conn, "half\n")
		_, _ = conn.Read(make([]byte, 1)) // until the client has received it
		testkit.Reset(conn)
	}))
	conn, r := dialTCP(t, p.addr)
	readLine(t, r)
	_, _ = io.WriteString(conn, "x")
	_, err := r.ReadByte()
	expectReset(t, "after the backend's reset", err)
}
