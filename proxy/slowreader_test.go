package proxy

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/proxy/exchange"
)

// pausedConn blocks reads from when paused is closed until resumed is closed.
type pausedConn struct {
	net.Conn
	paused, resumed <-chan struct{}
}

func (c pausedConn) Read(p []byte) (int, error) {
	select {
	case <-c.paused:
		<-c.resumed
	default:
	}
	return c.Conn.Read(p[:min(len(p), 1<<10)])
}

// A slow HTTP/2 client gets its entire response, even if the keep-alive timeout expires or the
// proxy stops while the end of the response is still buffered.
func TestSlowReaderIsNotIdle(t *testing.T) {
	t.Run("keep-alive timeout", func(t *testing.T) { simulate(t, testSlowReaderAfterKeepAlive) })
	t.Run("stop", func(t *testing.T) {
		inBothTiers(t, func(t *testing.T) {
			testSlowReader(t, Timeouts{KeepAlive: time.Hour, Grace: time.Hour}, func(stop func()) {
				stop()
				time.Sleep(2 * exchange.ShutdownIdleGrace) // idle clients have been disconnected by then
			})
		})
	})
}

func testSlowReaderAfterKeepAlive(t *testing.T) {
	const keepAlive = time.Second
	testSlowReader(t, Timeouts{KeepAlive: keepAlive}, func(func()) { time.Sleep(3 * keepAlive) })
}

// testSlowReader calls pause when the clients have received their response headers and stopped
// reading. The argument of pause stops the proxy. The responses have many sizes, because the
// capacity of a connection's buffers is unknown.
func testSlowReader(t *testing.T, timeouts Timeouts, pause func(stop func())) {
	// The backend responds to /N with N bytes.
	srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n, _ := strconv.Atoi(r.URL.Path[1:])
		_, _ = w.Write(make([]byte, n))
	}))
	file, pool := writeCertificate(t)
	p, stop := startProxy(t, Config{Source: Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String())}), TLS: &TLS{Certificates: []string{file}}, Timeouts: timeouts})
	resumed := make(chan struct{})
	var clients sync.WaitGroup
	defer clients.Wait()
	defer close(resumed)
	dial := testkit.Dialer(t)
	for _, size := range []int{100 << 10, 280 << 10, 310 << 10, 600 << 10, 1100 << 10, 1600 << 10} {
		paused := make(chan struct{})
		c := tlsClient(t, pool, true /* h2 */)
		c.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
			conn, err := dial(ctx, addr)
			if tcp, ok := conn.(*net.TCPConn); ok {
				err = tcp.SetReadBuffer(16 << 10)
			}
			return pausedConn{Conn: conn, paused: paused, resumed: resumed}, err
		}
		resp, err := c.Get(fmt.Sprintf("https://%s/%d", p.Addrs()["proxy-tls"], size))
		if err != nil {
			t.Fatal(err)
		}
		close(paused)
		clients.Go(func() {
			defer resp.Body.Close()
			<-resumed
			if n, err := io.Copy(io.Discard, resp.Body); int(n) != size || err != nil {
				t.Errorf("%d of %d bytes: %v", n, size, err)
			}
		})
	}
	pause(stop)
}
