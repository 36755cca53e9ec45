//go:build e2e

package kv

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"pingd/integration/testkit"
)

// startRedis starts a real Redis with additional settings.
func startRedis(t *testing.T, settings ...string) *redis.Client {
	t.Helper()
	path := testkit.Need(t, "redis-server", "redis-server")
	addr := testkit.Addr(t)
	host, port, _ := net.SplitHostPort(addr)
	cmd := exec.Command(path, append([]string{"--bind", host, "--port", port, "--save", "", "--repl-diskless-sync-delay", "0", "--dir", t.TempDir()}, settings...)...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	c := redisClient(t, addr)
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	testkit.Eventually(t, "Redis", func() bool { return c.Ping(t.Context()).Err() == nil })
	return c
}

func redisClient(t *testing.T, addr string) *redis.Client {
	c := redis.NewClient(&redis.Options{
		Addr: addr, Protocol: 2, MaxRetries: -1, DisableIdentity: true,
		DialTimeout: testkit.Patience, ReadTimeout: testkit.Patience,
	})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// describeKeys describes the value and the expiry time of every key in a database.
func describeKeys(t *testing.T, c *redis.Client) map[string]string {
	t.Helper()
	ctx := context.Background()
	all := map[string]string{}
	keys, err := c.Keys(ctx, "*").Result()
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range keys {
		var v any
		needsSorting := false
		switch kind := c.Type(ctx, k).Val(); kind {
		case "string":
			v = c.Get(ctx, k).Val()
		case "hash":
			v = c.HGetAll(ctx, k).Val()
		case "list":
			v = c.LRange(ctx, k, 0, -1).Val()
		case "set":
			v, needsSorting = c.SMembers(ctx, k).Val(), true
		case "zset":
			v = c.ZRangeWithScores(ctx, k, 0, -1).Val()
		case "stream":
			pending, _ := c.XPendingExt(ctx, &redis.XPendingExtArgs{Stream: k, Group: "g", Start: "-", End: "+", Count: 10000}).Result()
			for i := range pending {
				pending[i].Idle = 0
			}
			v = []any{c.XRange(ctx, k, "-", "+").Val(), pending}
		default:
			continue // it has expired
		}
		if list, ok := v.([]string); ok && needsSorting {
			slices.Sort(list)
		}
		all[k] = fmt.Sprint(v, c.PExpireTime(ctx, k).Val())
	}
	return all
}

// writeUntilRefused changes values of every type until the server refuses a write. It stores the
// last acknowledged value of its counter in last.
func writeUntilRefused(c *redis.Client, id int, last *atomic.Int64) {
	ctx := context.Background()
	rnd := rand.New(rand.NewPCG(uint64(id), 1))
	key := func(kind string) string { return fmt.Sprintf("%s:%d:%d", kind, id, rnd.IntN(20)) }
	for {
		n, err := c.Incr(ctx, fmt.Sprintf("count:%d", id)).Result()
		if err != nil {
			return
		}
		last.Store(n)
		pipe := c.Pipeline()
		if rnd.IntN(2) == 0 {
			pipe = c.TxPipeline()
		}
		pipe.Set(ctx, key("s"), n, time.Duration(rnd.IntN(5))*time.Hour)
		pipe.Append(ctx, key("s"), "x")
		pipe.Set(ctx, key("short"), n, time.Duration(1+rnd.IntN(300))*time.Millisecond)
		pipe.IncrByFloat(ctx, key("f"), 0.1)
		pipe.HSet(ctx, key("h"), rnd.IntN(50), n)
		pipe.HIncrBy(ctx, key("h"), "n", 1)
		pipe.RPush(ctx, key("l"), n, strings.Repeat("y", rnd.IntN(200)))
		pipe.LPop(ctx, key("l"))
		pipe.SAdd(ctx, key("u"), rnd.IntN(100), n)
		pipe.SPop(ctx, key("u"))
		pipe.ZIncrBy(ctx, key("z"), 1.5, fmt.Sprint(rnd.IntN(30)))
		stream := key("x")
		pipe.XGroupCreateMkStream(ctx, stream, "g", "0")
		pipe.XAdd(ctx, &redis.XAddArgs{Stream: stream, Values: []any{"n", n}, MaxLen: 50})
		pipe.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "g", Consumer: "c", Streams: []string{stream, ">"}, Count: 3, Block: -1})
		pipe.PFAdd(ctx, key("p"), n)
		pipe.Eval(ctx, "redis.call('SET', KEYS[1], redis.call('TIME')[2]); return redis.call('EXPIRE', KEYS[1], 1000)", []string{key("e")})
		pipe.Rename(ctx, key("s"), key("s"))
		_, _ = pipe.Exec(ctx) // some commands fail, such as RENAME of an absent key
	}
}

// A Redis server under load is migrated to a cluster. No write is lost or applied twice, although
// the replication link breaks and the leader stops during the migration.
func TestMoveFromBusyRedis(t *testing.T) {
	source := startRedis(t)
	ctx := t.Context()
	nodes, stops := startCluster(t, 3) // nodes[0] is the leader
	source.Set(ctx, "large", strings.Repeat("z", 3<<20), 0)
	fill := []any{}
	for i := range 500 {
		fill = append(fill, fmt.Sprintf("k%d", i), i)
	}
	source.MSet(ctx, fill...)
	library := func(name string) string {
		return "#!lua name=" + name + "\nredis.register_function('" + name + "', function() return '" + name + "' end)"
	}
	source.FunctionLoad(ctx, library("before"))
	counts := make([]atomic.Int64, 4)
	var writers sync.WaitGroup
	for i := range counts {
		writers.Go(func() { writeUntilRefused(redisClient(t, source.Options().Addr), i, &counts[i]) })
	}
	host, port, _ := net.SplitHostPort(source.Options().Addr)
	if got := dial(t, nodes[1]).ask("REPLICAOF " + host + " " + port); got != "+OK" {
		t.Fatal(got)
	}
	isReplicating := func(n *Node) func() bool {
		c := redisClient(t, n.Addrs()["redis"])
		return func() bool {
			info := c.Info(ctx, "replication").Val()
			return strings.Contains(info, "master_link_status:up") && strings.Contains(info, "master_sync_in_progress:0") && strings.Contains(info, "copy_lag_bytes:")
		}
	}
	testkit.Eventually(t, "the snapshot", isReplicating(nodes[0]))
	if got := dial(t, nodes[2]).ask("SET a 1"); !strings.HasPrefix(got, "-READONLY") {
		t.Errorf("write during the migration: %s", got)
	}
	source.FunctionLoad(ctx, library("later"))
	// Break the replication link, then stop the leader.
	source.Do(ctx, "CLIENT", "KILL", "TYPE", "replica")
	if err := stops[0](); err != nil {
		t.Fatal(err)
	}
	second, third := isReplicating(nodes[1]), isReplicating(nodes[2])
	testkit.Eventually(t, "the next leader", func() bool { return second() || third() })
	testkit.Eventually(t, "the switch", func() bool { return dial(t, nodes[1]).ask("PINGD FOLLOW SWITCH") == "+OK" })
	// The switch makes the source refuse writes, which ends the writers.
	writers.Wait()
	target := redisClient(t, nodes[2].Addrs()["redis"])
	testkit.Eventually(t, "the last writes", func() bool { return target.Set(ctx, "after", 1, 0).Err() == nil })
	target.Del(ctx, "after")
	for i := range counts {
		if got, _ := target.Get(ctx, fmt.Sprintf("count:%d", i)).Int64(); got != counts[i].Load() {
			t.Errorf("client %d: %d increments were acknowledged, the store has %d", i, counts[i].Load(), got)
		}
	}
	for _, name := range []string{"before", "later"} {
		if got, err := target.FCall(ctx, name, nil).Text(); got != name {
			t.Errorf("function %s: %q, %v", name, got, err)
		}
	}
	testkit.Eventually(t, "the short-lived keys to expire", func() bool { return len(source.Keys(ctx, "short:*").Val())+len(target.Keys(ctx, "short:*").Val()) == 0 })
	want, got := describeKeys(t, source), describeKeys(t, target)
	for k := range want {
		if got[k] != want[k] {
			t.Errorf("%s is %.300q, want %.300q", k, got[k], want[k])
		}
		delete(got, k)
	}
	if len(want) < 500 || len(got) > 0 {
		t.Errorf("the source has %d keys; extra keys in the store: %v", len(want), got)
	}
	if t.Failed() {
		t.Log(source.Info(ctx, "replication").Val())
	}
}
