//go:build e2e

package client

import (
	"context"
	"errors"
	"net"
	"os/exec"
	"slices"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// redisServer is a real redis-server.
type redisServer struct {
	t    *testing.T
	addr string
	args []string
	cmd  *exec.Cmd
}

// startRedis starts a redis-server with keyspace events on a free port.
func startRedis(t *testing.T, args ...string) *redisServer {
	t.Helper()
	r := &redisServer{t: t, addr: testkit.Addr(t)}
	host, port, _ := net.SplitHostPort(r.addr)
	r.args = append([]string{
		testkit.Need(t, "redis-server", "redis-server"), "--port", port, "--bind", host, "--save", "", "--appendonly", "no",
		"--notify-keyspace-events", "KEA", "--dir", t.TempDir(),
	}, args...)
	r.start()
	t.Cleanup(r.kill)
	return r
}

func (r *redisServer) start() {
	r.t.Helper()
	r.cmd = exec.Command(r.args[0], r.args[1:]...)
	if err := r.cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	testkit.Await(r.t, func(ctx context.Context) error {
		conn, err := testkit.Dialer(r.t)(ctx, r.addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

func (r *redisServer) kill() {
	if r.cmd.ProcessState == nil {
		_ = r.cmd.Process.Kill()
		_ = r.cmd.Wait()
	}
}

// The scenarios that the first tier runs with simRedis also pass with Redis.
func TestWithRealRedis(t *testing.T) {
	for name, scenario := range map[string]func(t *testing.T, addr string){
		"replies":                        checkReplies,
		"watch":                          checkWatchReportsEveryChange,
		"prefix with special characters": checkWatchPrefixWithSpecialCharacters,
		"long list":                      checkWatchLongList,
		"resync":                         checkWatchResync,
		"lease":                          checkLeaseRestoresItsKey,
		"servers with options":           checkServersWithOptions,
	} {
		t.Run(name, func(t *testing.T) { scenario(t, startRedis(t).addr) })
	}
	t.Run("wrong password", func(t *testing.T) { checkWrongPassword(t, startRedis(t, "--requirepass", "right").addr) })
}

// A restart of the server closes idle connections, and a write on such a connection would have an
// unknown outcome. This needs a real socket, because only the kernel can report a connection's
// state without a read.
func TestIdleConnectionIsCheckedBeforeAWrite(t *testing.T) {
	server := startRedis(t)
	c := connect(t, server.addr)
	for i := range 3 {
		mustDo(t, c, "INCR", "k")
		server.kill()
		server.start()
		if got, err := c.Do(testkit.Context(t), "INCR", "k"); err != nil || got != int64(1) {
			t.Fatalf("restart %d: %v %v", i, got, err)
		}
	}
	server.kill()
	if _, err := c.Do(timeoutContext(t, 50*time.Millisecond), "GET", "k"); !errors.Is(err, ErrUnavailable) {
		t.Errorf("GET from a dead server: %v", err)
	}
}

// Without Config.LookupHost, host names are resolved by the system.
func TestSystemResolverIsTheDefault(t *testing.T) {
	server := startFake(t, replying("+OK\r\n"))
	_, port, _ := net.SplitHostPort(server.addr)
	c := connect(t, net.JoinHostPort("localhost", port))
	mustDo(t, c, "SET", "k", "v")
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.seeds, server.addr) {
		t.Errorf("seeds %v, want %s among them", c.seeds, server.addr)
	}
}
