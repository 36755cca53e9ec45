package replica

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

// Clients write several times the memory limit, at the leader and at the followers, while the
// leader changes. The data must stay within the limit and be equal on all nodes, and neither a
// backend's registration nor a key in constant use may be evicted.
func TestEvictionOnThreeNodes(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const limit = 512 << 10
		c := newCluster(t, 3, nil)
		leader := c.form()
		for _, nd := range c.nodes {
			nd.replica().Engine().SetLimit(engine.Limit{Bytes: limit, Policy: "allkeys-lru", Samples: 5})
		}
		c.awaitReady()
		leader.mustDo("SET", "/app/servers/a", "x")

		var written, largest, increments atomic.Int64 // bytes written, peak memory on any node, acknowledged INCRs
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer stop()
		for i := range 8 {
			wg.Go(func() {
				nd := c.nodes[i%3]
				value := strings.Repeat("v", 400*(i+1))
				for n := 0; ctx.Err() == nil; n++ {
					cmds := make([]engine.Command, 4)
					for j := range cmds {
						cmds[j] = command("SET", fmt.Sprintf("key:%d:%d:%d", i, n, j), value)
					}
					cmds[0] = command("INCR", "hot")
					var out engine.Replies
					if err := nd.replica().Do(ctx, cmds, &out); err == nil {
						written.Add(int64((len(cmds) - 1) * len(value)))
						increments.Add(1)
						if strings.Contains(string(out.Buf), "-") {
							t.Errorf("replies %q", out.Buf)
							return
						}
					} else if !errors.Is(err, ErrUncertain) && !errors.Is(err, ErrNoLeader) && ctx.Err() == nil {
						t.Error(err)
					}
					for _, other := range c.nodes {
						used := other.replica().Engine().Stats().Bytes
						// This raises largest to used atomically.
						for old := largest.Load(); used > old && !largest.CompareAndSwap(old, used); old = largest.Load() {
						}
					}
				}
			})
		}
		testkit.Eventually(t, "three times the limit to be written", func() bool { return written.Load() > 3*limit })
		c.transferTo(c.others(leader)[0])
		before := written.Load()
		testkit.Eventually(t, "as much again to be written after the change of leader", func() bool { return written.Load() > before+3*limit })
		stop()
		wg.Wait()

		if got := largest.Load(); got > limit || got < limit/2 {
			t.Errorf("the data took up to %d bytes, the limit is %d", got, limit)
		}
		c.awaitSameData()
		leader = c.leader()
		if got := leader.mustDo("EXISTS", "/app/servers/a"); got != ":1" {
			t.Error("a registered backend was evicted")
		}
		if got, _ := strconv.ParseInt(strings.TrimPrefix(leader.mustDo("INCR", "hot"), ":"), 10, 64); got <= increments.Load() {
			t.Errorf("a key in use was evicted: it is %d after %d increments", got, increments.Load())
		}
		for _, nd := range c.nodes {
			if nd.replica().Engine().Counters().Evicted == 0 {
				t.Errorf("%s counts no evictions", nd.name)
			}
		}
	})
}

// Without an eviction policy, a store over its limit refuses the commands that need memory, without
// writing them to the log.
func TestNoEviction(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		const oom = "-OOM command not allowed when used memory > 'maxmemory'.\r\n"
		c := newCluster(t, 3, nil)
		leader := c.form()
		follower := c.others(leader)[0]
		leader.mustDo("SET", "a", strings.Repeat("x", 2000))
		leader.mustDo("SET", "b", "1")
		leader.replica().Engine().SetLimit(engine.Limit{Bytes: 1000})
		for _, nd := range []*node{leader, follower} {
			before := leader.replica().Status().Commit
			const writes = 10
			for range writes {
				if got, err := nd.do("SET", "c", "1"); got+"\r\n" != oom && fmt.Sprint("-", err, "\r\n") != oom {
					t.Fatalf("SET at %s: %q, %v", nd.name, got, err)
				}
			}
			// The nodes may write an entry of their own meanwhile.
			if after := leader.replica().Status().Commit; after-before >= writes/2 {
				t.Errorf("refused writes at %s made %d log entries", nd.name, after-before)
			}
			// Only the command that needs memory is refused.
			var out engine.Replies
			cmds := []engine.Command{command("GET", "b"), command("SET", "b", "2"), command("DEL", "none"), command("GET", "b")}
			if err := nd.replica().Do(t.Context(), cmds, &out); err != nil {
				t.Fatal(err)
			}
			if want := "$1\r\n1\r\n" + oom + ":0\r\n$1\r\n1\r\n"; string(out.Buf) != want {
				t.Errorf("replies at %s: %q, want %q", nd.name, out.Buf, want)
			}
		}
		follower.mustDo("DEL", "a")
		if got := follower.mustDo("SET", "b", "3"); got != "+OK" {
			t.Errorf("SET with free memory: %s", got)
		}
	})
}

// A lower limit takes effect without a write.
func TestLowerLimitEvictsAtOnce(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		e := c.form().replica().Engine()
		for i := range 100 {
			c.nodes[0].mustDo("SET", fmt.Sprint(i), "x")
		}
		limit := e.Stats().Bytes / 2
		e.SetLimit(engine.Limit{Bytes: limit, Policy: "allkeys-random"})
		testkit.Eventually(t, "evictions", func() bool { return e.Stats().Bytes <= limit })
	})
}
