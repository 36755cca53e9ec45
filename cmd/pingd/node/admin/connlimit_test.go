package admin

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
)

// The listener keeps at most maxConns connections, each in a slot. At the limit, a new connection
// replaces an old one, unless the old one is serving an authenticated request. The tests open
// 2*maxConns connections to make sure that every replaceable connection is replaced.

// serve runs s until the test ends.
func serve(t *testing.T, s *Server) string {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return s.Addr()
}

// connect opens a connection and sends the beginning of a request.
func connect(t *testing.T, addr, beginning string) net.Conn {
	t.Helper()
	c := testkit.Dial(t, addr)
	if _, err := io.WriteString(c, beginning); err != nil {
		t.Fatal(err)
	}
	return c
}

// Unauthenticated connections, whatever they send, do not lock out other clients.
func TestIdleConnectionsAreReplaced(t *testing.T) {
	for name, beginning := range map[string]string{
		"silent":             "",
		"incomplete headers": "GET /status HTTP/1.1\r\nHost: 127.0.0.1\r\nX-Slow: ",
		"incomplete login":   "POST /login HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: 100\r\n\r\nsecret=",
		"kept alive":         "GET /healthz HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				s := newServer(t, func(c *Config) { c.Secrets = []string{"sesame"} })
				addr := serve(t, s)
				var first net.Conn
				for i := range 2 * maxConns {
					c := connect(t, addr, beginning)
					if i == 0 {
						first = c
						synctest.Wait() // until the server has read its request
					}
				}
				began := time.Now()
				transport := simhttp.Transport(t)
				transport.DisableKeepAlives = true
				client := &http.Client{Transport: transport}
				for _, path := range []string{"/healthz", "/status"} {
					req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+path, nil)
					if err != nil {
						t.Fatal(err)
					}
					req.SetBasicAuth("", "sesame")
					res, err := client.Do(req)
					if err != nil {
						t.Fatal(err)
					}
					res.Body.Close()
					if res.StatusCode != http.StatusOK {
						t.Errorf("%s: %s", path, res.Status)
					}
				}
				if _, err := io.Copy(io.Discard, first); err != nil && !strings.Contains(err.Error(), "reset") {
					t.Errorf("the first connection: %v", err)
				}
				if waited := time.Since(began); waited != 0 {
					t.Errorf("a timeout ended the idle connections after %v; they were not replaced", waited)
				}
			})
		})
	}
}

// An authenticated connection is not replaced during a response, but can be afterwards.
func TestResponsesAreNotCutOff(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServer(t, func(c *Config) { c.Secrets = []string{"sesame"} })
		more := make(chan struct{})
		s.MountPage(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, "begun,")
			http.NewResponseController(w).Flush()
			<-more
			fmt.Fprint(w, "ended")
		}))
		addr := serve(t, s)
		stream := connect(t, addr, "GET /stream HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Basic OnNlc2FtZQ==\r\n\r\n")
		in := bufio.NewReader(stream)
		res, err := http.ReadResponse(in, nil)
		if err != nil || res.StatusCode != http.StatusOK {
			t.Fatal(res, err)
		}
		if b, err := bufio.NewReader(io.LimitReader(res.Body, 6)).ReadString(','); b != "begun," {
			t.Fatalf("%q, %v", b, err)
		}
		for range 2 * maxConns {
			connect(t, addr, "")
		}
		synctest.Wait()
		close(more)
		if rest, err := io.ReadAll(res.Body); string(rest) != "ended" || err != nil {
			t.Errorf("%q, %v", rest, err)
		}
		synctest.Wait()
		for range 2 * maxConns {
			connect(t, addr, "")
		}
		began := time.Now()
		if b, err := in.ReadByte(); err == nil || time.Since(began) != 0 {
			t.Errorf("the idle connection was not replaced: read %q, %v after %v", b, err, time.Since(began))
		}
	})
}

// A new connection is refused if all other connections are being served.
func TestAllSlotsInUse(t *testing.T) {
	l := &limitedListener{max: 2}
	connect := func() (*limitedConn, net.Conn) {
		here, there := net.Pipe()
		t.Cleanup(func() { here.Close(); there.Close() })
		return l.admit(there), here
	}
	one, client := connect()
	two, _ := connect()
	one.slot.SetReplaceable(false)
	two.slot.SetReplaceable(false)
	if c, _ := connect(); c != nil {
		t.Error("accepted a third connection")
	}
	one.slot.SetReplaceable(true)
	three, _ := connect()
	if three == nil {
		t.Fatal("an idle connection was not replaced")
	}
	if _, err := client.Read(make([]byte, 1)); err == nil {
		t.Error("the replaced connection is still open")
	}
	three.slot.SetReplaceable(false)
	one.slot.SetReplaceable(true) // its handler returns late,
	one.Close()                   // and the server closes it
	if c, _ := connect(); c != nil {
		t.Error("the replaced connection released its slot twice")
	}
	two.Close()
	if c, _ := connect(); c == nil {
		t.Error("a closed connection keeps its slot")
	}
}
