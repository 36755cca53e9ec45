//go:build e2e

package glob

import (
	"context"
	"math/rand/v2"
	"net"
	"os/exec"
	"slices"
	"testing"

	"github.com/gomodule/redigo/redis"

	"pingd/integration/testkit"
)

// dialRedis starts a redis-server and connects to it.
func dialRedis(t *testing.T) (conn redis.Conn) {
	t.Helper()
	addr := testkit.Addr(t)
	host, port, _ := net.SplitHostPort(addr)
	cmd := exec.Command(testkit.Need(t, "redis-server", "redis-server"), "--bind", host, "--port", port, "--save", "", "--dir", t.TempDir())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	testkit.Await(t, func(ctx context.Context) (err error) {
		conn, err = redis.DialContext(ctx, "tcp", addr)
		return err
	})
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// Match agrees with KEYS of Redis for random patterns.
func TestMatchAgreesWithRedis(t *testing.T) {
	c := dialRedis(t)
	g := rand.New(rand.NewPCG(1, 3))
	word := func(alphabet string, shortest, longest int) string {
		b := make([]byte, shortest+g.IntN(longest-shortest+1))
		for i := range b {
			b[i] = alphabet[g.IntN(len(alphabet))]
		}
		return string(b)
	}
	var keys []string
	for range 500 {
		key := word(`ab-^]\*`, 1, 5)
		keys = append(keys, key)
		if _, err := c.Do("SET", key, ""); err != nil {
			t.Fatal(err)
		}
	}
	for range 3000 {
		pattern := word(`aabb**?[]^-\`, 0, 8)
		matching, err := redis.Strings(c.Do("KEYS", pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, key := range keys {
			if want := slices.Contains(matching, key); Match([]byte(pattern), []byte(key)) != want {
				t.Fatalf("Match(%q, %q) = %v, unlike Redis", pattern, key, !want)
			}
		}
	}
}
