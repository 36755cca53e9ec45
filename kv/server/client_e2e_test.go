//go:build e2e

package server

import (
	"errors"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"pingd/integration/testkit"
)

// The real redis-cli can log in and run commands in RESP2 (-2) and RESP3 (-3).
func TestRedisCLI(t *testing.T) {
	cli := testkit.Need(t, "redis-cli", "redis-tools")
	srv := startServer(t, func(c *Config) { c.Passwords.Full = []string{"sesame"} })
	host, port, err := net.SplitHostPort(srv.addr)
	if err != nil {
		t.Fatal(err)
	}
	for _, proto := range []string{"-2", "-3"} {
		ask := func(args ...string) string {
			cmd := exec.CommandContext(t.Context(), cli, append([]string{
				"-h", host, "-p", port, "-a", "sesame", "--no-auth-warning", proto,
			}, args...)...)
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Errorf("redis-cli %v: %v", args, err)
			}
			return strings.TrimSpace(string(out))
		}
		for _, c := range []struct{ cmd, want string }{
			{"FLUSHALL", "OK"},
			{"PING", "PONG"},
			{"SET k v", "OK"},
			{"GET k", "v"},
			{"INCR n", "1"},
			{"GET", "ERR wrong number of arguments for 'get' command"},
			{"CONFIG GET databases", map[string]string{"-2": "databases\n16", "-3": "databases 16"}[proto]},
		} {
			if got := ask(strings.Fields(c.cmd)...); got != c.want {
				t.Errorf("%s %s gives %q, want %q", proto, c.cmd, got, c.want)
			}
		}
		if got := ask("INFO", "server"); !strings.Contains(got, "redis_version:7.0.15") {
			t.Errorf("INFO: %s", got)
		}
		if got := ask("COMMAND", "DOCS", "get"); !strings.Contains(got, "Get the value of a key") {
			t.Errorf("COMMAND DOCS: %s", got)
		}
	}
}

// goRedis returns a go-redis client of the server.
func goRedis(t *testing.T, srv *testServer, proto int) *redis.Client {
	t.Helper()
	password := strings.Join(srv.cfg.Passwords.Full, "") // there is at most one password
	rdb := redis.NewClient(&redis.Options{
		Addr: srv.addr, Password: password, Protocol: proto, MaxRetries: -1,
		DialTimeout: testkit.Patience, ReadTimeout: testkit.Patience,
	})
	t.Cleanup(func() { rdb.Close() })
	return rdb
}

// Transactions, long pipelines, CONFIG GET and COMMAND work with the go-redis library, in both
// protocols.
func TestGoRedis(t *testing.T) {
	for _, proto := range []int{2, 3} {
		srv := startServer(t, func(c *Config) { c.Passwords.Full = []string{"sesame"} })
		rdb := goRedis(t, srv, proto)
		ctx := t.Context()
		if err := rdb.Set(ctx, "k", 1, time.Hour).Err(); err != nil {
			t.Fatal(err)
		}
		cmds, err := rdb.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.Incr(ctx, "k")
			p.Get(ctx, "absent")
			p.Publish(ctx, "c", "m")
			return nil
		})
		if !errors.Is(err, redis.Nil) || cmds[0].(*redis.IntCmd).Val() != 2 {
			t.Errorf("transaction: %v, %v", cmds, err)
		}
		cmds, err = rdb.Pipelined(ctx, func(p redis.Pipeliner) error {
			for range 3000 {
				p.Incr(ctx, "n")
			}
			return nil
		})
		if err != nil || cmds[2999].(*redis.IntCmd).Val() != 3000 {
			t.Errorf("pipeline: %v", err)
		}
		if _, err := rdb.ConfigGet(ctx, "*").Result(); err != nil {
			t.Error(err)
		}
		if docs, err := rdb.Command(ctx).Result(); err != nil || docs["get"] == nil || !docs["get"].ReadOnly {
			t.Errorf("COMMAND: %v", err)
		}
	}
}

// Ten workers increment one number with WATCH: no increment is lost.
func TestGoRedisWatch(t *testing.T) {
	srv := startServer(t, nil)
	rdb := goRedis(t, srv, 3)
	done := make(chan error)
	const workers, incrementsPerWorker = 10, 20
	for range workers {
		go func() {
			for i := 0; i < incrementsPerWorker; {
				err := rdb.Watch(t.Context(), func(tx *redis.Tx) error {
					n, err := tx.Get(t.Context(), "k").Int()
					if err != nil && !errors.Is(err, redis.Nil) {
						return err
					}
					_, err = tx.TxPipelined(t.Context(), func(p redis.Pipeliner) error {
						p.Set(t.Context(), "k", n+1, 0)
						return nil
					})
					return err
				}, "k")
				switch {
				case err == nil:
					i++
				case !errors.Is(err, redis.TxFailedErr):
					done <- err
					return
				}
			}
			done <- nil
		}()
	}
	for range workers {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	if n, err := rdb.Get(t.Context(), "k").Int(); err != nil || n != workers*incrementsPerWorker {
		t.Errorf("%d, %v", n, err)
	}
}

// go-redis receives keyspace notifications, and closing its subscription leaves none on the server.
func TestGoRedisSubscribe(t *testing.T) {
	for _, proto := range []int{2, 3} {
		srv := startServer(t, nil)
		rdb := goRedis(t, srv, proto)
		ctx := testkit.Context(t)
		sub := rdb.PSubscribe(ctx, "__keyspace@0__:app/*")
		if _, err := sub.Receive(ctx); err != nil {
			t.Fatal(err)
		}
		if err := rdb.Set(ctx, "app/1", "x", 0).Err(); err != nil {
			t.Fatal(err)
		}
		m, err := sub.ReceiveMessage(ctx)
		if err != nil || m.Channel != "__keyspace@0__:app/1" || m.Payload != "set" {
			t.Errorf("%v, %v", m, err)
		}
		if err := sub.Close(); err != nil {
			t.Error(err)
		}
		testkit.Eventually(t, "the hub to be idle", srv.hub.Idle)
	}
}

// redis-cli --rdb fetches a valid RDB file with all keys.
func TestRedisCLIFetchesRDB(t *testing.T) {
	cli := testkit.Need(t, "redis-cli", "redis-tools")
	srv := startServer(t, nil)
	srv.dial().exchange("MSET a 1 b 2 c 3", "+OK\r\n")
	file := filepath.Join(t.TempDir(), "copy.rdb")
	_, port, _ := strings.Cut(srv.addr, ":")
	if out, err := exec.Command(cli, "-p", port, "--rdb", file).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if got := keysIn(t, file); got != 3 {
		t.Errorf("%d keys", got)
	}
}
