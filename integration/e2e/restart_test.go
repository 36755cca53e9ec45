//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// startReconnectingLoad sends each GET over a new connection, so a request fails if the port is
// closed even for a moment.
func startReconnectingLoad(t *testing.T, url, want string) *getLoad {
	return startGetLoadWith(t, &http.Transport{DisableKeepAlives: true}, 4, url, want)
}

// Clients see no failure during a hot restart of the proxy under load, over keep-alive and new
// connections, and an upgraded connection stays open. In a hot restart, a new process takes over
// the listening sockets through --proxy-handover, and the old process finishes its connections and
// exits. Both proxy engines are tested: event loops and goroutines.
func TestProxyIsReplacedUnderLoad(t *testing.T) {
	testkit.Need(t, "nginx", "nginx-light")
	for name, loops := range map[string]string{"loops": "0", "goroutines": "-1"} {
		t.Run(name, func(t *testing.T) {
			lab := procs.ForTest(t)
			app, err := thirdparty.StartBackend(testkit.Context(t), lab, "app", "hello")
			if err != nil {
				t.Fatal(err)
			}
			echo := startEcho(t)
			dir, err := os.MkdirTemp("", "pingd-handover-") // the name of a Unix socket must be short
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = os.RemoveAll(dir) })
			p := startSingle(t, lab, "front0", "proxy", "--proxy-loops="+loops, "--proxy-handover="+filepath.Join(dir, "s"),
				"--backend="+app.Addr, "--route=/echo="+echo)
			awaitInRotation(t, p.Admin, app.Addr)
			awaitInRotation(t, p.Admin, echo)
			keepAlive, reconnecting := startGetLoad(t, "http://"+p.Proxy+"/", "hello"), startReconnectingLoad(t, "http://"+p.Proxy+"/", "hello")
			tunnel := openTunnel(t, p.Proxy)
			for i := range 3 {
				keepAlive.awaitResponses(t, 200)
				reconnecting.awaitResponses(t, 50)
				next, err := lab.Start(testkit.Context(t), procs.Spec{
					Name: fmt.Sprintf("front%d", i+1), Path: pingdPath(t), Args: []string{
						"--role=proxy", "--name=front0", "--data=" + dir, "--proxy-addr=" + p.Proxy, "--admin-addr=" + p.Admin,
						"--proxy-loops=" + loops, "--proxy-handover=" + filepath.Join(dir, "s"), "--backend=" + app.Addr, "--route=/echo=" + echo,
					},
				})
				if err != nil {
					t.Fatal(err)
				}
				if i == 0 {
					testkit.Await(t, func(ctx context.Context) error { return checkTakenOver(ctx, next) })
					tunnel.echo(t) // served by the old process
					tunnel.close()
				}
				if err := p.Terminated(testkit.Context(t)); err != nil {
					t.Fatalf("the old process: %v", err)
				}
				p.Process = next
				awaitInRotation(t, p.Admin, app.Addr)
			}
			keepAlive.awaitResponses(t, 200)
			reconnecting.awaitResponses(t, 50)
			keepAlive.check(t)
			reconnecting.check(t)
			t.Logf("%d requests over keep-alive connections, %d over new ones", keepAlive.done.Load(), reconnecting.done.Load())
			if err := p.Terminate(testkit.Context(t)); err != nil {
				t.Error(err)
			}
		})
	}
}

func checkTakenOver(_ context.Context, p *procs.Process) error {
	text, err := os.ReadFile(p.LogPath())
	if err == nil && !strings.Contains(string(text), "took over from the previous process") {
		err = errors.New("not taken over yet")
	}
	return err
}

// Clients see no failure while backends are registered and removed under load, and a WebSocket to a
// removed backend stays open.
func TestBackendsChangeUnderLoad(t *testing.T) {
	testkit.Need(t, "nginx", "nginx-light")
	lab := procs.ForTest(t)
	p := startSingle(t, lab, "front", "store,proxy")
	testkit.Await(t, procs.Listens(p.Redis))
	testkit.Await(t, func(context.Context) error { // wait until the store has become the leader
		if got := redisCLI(t, p.Redis, "SET", "warm", "up"); got != "OK" {
			return errors.New(got)
		}
		return nil
	})
	var apps []*thirdparty.Proxy
	for i := range 3 {
		app, err := thirdparty.StartBackend(testkit.Context(t), lab, fmt.Sprintf("app%d", i+1), "hello")
		if err != nil {
			t.Fatal(err)
		}
		apps = append(apps, app)
		redisCLI(t, p.Redis, "SET", "/app/servers/"+app.Name(), app.Addr)
	}
	for _, app := range apps {
		awaitInRotation(t, p.Admin, app.Addr)
	}
	echo := startEcho(t)
	redisCLI(t, p.Redis, "SET", "/app/servers/echo", echo)
	awaitInRotation(t, p.Admin, echo)
	var tunnel *tunnel
	for tunnel == nil { // only one of the four backends accepts the upgrade
		tunnel = tryOpenTunnel(t, p.Proxy)
	}
	redisCLI(t, p.Redis, "DEL", "/app/servers/echo")
	awaitRemoved(t, p.Admin, echo)
	tunnel.echo(t)

	load := startGetLoad(t, "http://"+p.Proxy+"/", "hello")
	// The proxy's backends are the keys below /app/servers/. Delete, change and expire them in
	// turn.
	for i := range 9 {
		app := apps[i%len(apps)]
		key := "/app/servers/" + app.Name()
		switch i % 3 {
		case 0:
			redisCLI(t, p.Redis, "DEL", key)
			awaitRemoved(t, p.Admin, app.Addr)
			redisCLI(t, p.Redis, "SET", key, app.Addr)
		case 1:
			redisCLI(t, p.Redis, "SET", key, app.Addr+" weight=5")
		default:
			redisCLI(t, p.Redis, "PEXPIRE", key, "1")
			awaitRemoved(t, p.Admin, app.Addr)
			redisCLI(t, p.Redis, "SET", key, app.Addr+" maxconn=1000")
		}
		awaitInRotation(t, p.Admin, app.Addr)
		load.awaitResponses(t, 50)
		tunnel.echo(t)
	}
	load.check(t)
	tunnel.close()
	t.Logf("%d requests while backends came and went", load.done.Load())
}

// awaitRemoved waits until a backend is out of the proxy's rotation. The backend may still be
// finishing requests.
func awaitRemoved(t *testing.T, admin, addr string) {
	t.Helper()
	testkit.Await(t, func(ctx context.Context) error {
		b, err := backendStatus(ctx, admin, addr)
		if err == nil && b.State == "UP" {
			return fmt.Errorf("%s is %s", addr, b.State)
		}
		if s, statusErr := proxyStatus(ctx, admin); statusErr != nil || len(s.Backends) == 0 {
			return errors.Join(statusErr, errors.New("no status"))
		}
		return nil
	})
}

// startEcho starts a backend that echoes every byte on upgraded connections, and responds to other
// requests with "hello".
func startEcho(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "" {
			_, _ = io.WriteString(w, "hello")
			return
		}
		conn, rw, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		_, _ = rw.WriteString("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		_ = rw.Flush()
		_, _ = io.Copy(conn, rw)
	})}
	done := make(chan struct{})
	go func() { _ = srv.Serve(ln); close(done) }()
	t.Cleanup(func() { _ = srv.Close(); <-done })
	return ln.Addr().String()
}

// tunnel is an upgraded connection through the proxy.
type tunnel struct {
	conn      net.Conn
	r         *bufio.Reader
	linesSent int
}

func openTunnel(t *testing.T, addr string) *tunnel {
	t.Helper()
	if u := tryOpenTunnel(t, addr); u != nil {
		return u
	}
	t.Fatal("not upgraded")
	return nil
}

// tryOpenTunnel is like openTunnel, but returns nil if the backend does not accept the upgrade.
func tryOpenTunnel(t *testing.T, addr string) *tunnel {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	_, _ = io.WriteString(conn, "GET /echo HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n")
	u := &tunnel{conn: conn, r: bufio.NewReader(conn)}
	res, err := http.ReadResponse(u.r, nil)
	if err != nil {
		t.Fatal(err)
	}
	if res.StatusCode != http.StatusSwitchingProtocols {
		_ = conn.Close()
		return nil
	}
	t.Cleanup(u.close)
	return u
}

// echo sends a line and waits until it comes back.
func (u *tunnel) echo(t *testing.T) {
	t.Helper()
	u.linesSent++
	line := fmt.Sprintf("line %d\n", u.linesSent)
	if _, err := io.WriteString(u.conn, line); err != nil {
		t.Fatalf("upgraded connection: %v", err)
	}
	if got, err := u.r.ReadString('\n'); err != nil || got != line {
		t.Fatalf("upgraded connection: %q, %v", got, err)
	}
}

func (u *tunnel) close() { _ = u.conn.Close() }
