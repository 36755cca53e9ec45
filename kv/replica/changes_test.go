package replica

import (
	"context"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// WAIT on a follower must not count a node that is cut off and lacks the last write, even though
// the follower's own commit index does not include that write yet.
func TestWaitCountsOnlyNodesThatHaveTheWrite(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		// Followers learn of commits late.
		c := newCluster(t, 3, func(cfg *Config) { cfg.CommitTimeout = 200 * time.Millisecond })
		leader := c.form()
		follower, isolated := c.others(leader)[0], c.others(leader)[1]
		follower.mustDo("SET", "k", "0")
		testkit.Eventually(t, "all nodes to catch up", func() bool {
			seen, ok := follower.replica().prober.LastSeen(isolated.name)
			commit := leader.replica().commitIndex()
			return ok && seen.State.Applied >= commit && follower.replica().commitIndex() == commit
		})
		isolated.isolate()
		isolated.resetConnections()
		follower.mustDo("SET", "k", "1")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if n := follower.replica().WaitReplicas(ctx, 2); n != 1 {
			t.Errorf("WAIT 2 counts %d other nodes, want only the connected one", n)
		}
	})
}

// A new leader may not know yet that acknowledged entries are committed, so backups and
// WAIT cannot use its commit index.
func TestNewLeadersIndexCoversAcknowledgedWrites(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.CommitTimeout, cfg.RouteWait = 3*time.Second, time.Second })
		disks := withDisks(c) // lets the test make each node's disk hang
		old := c.form()
		c.awaitVoters(3)
		old.mustDo("SET", "k", "1")
		acknowledged := old.replica().commitIndex()
		survivors := c.others(old)
		testkit.Eventually(t, "the followers to have the write", func() bool {
			for _, nd := range survivors {
				if nd.replica().raftNode().LastIndex() < acknowledged {
					return false
				}
			}
			return true
		})
		disks[survivors[0]].hang() // with one of the two remaining disks hung, no entry can be committed
		old.kill()
		indexFrom := func(nd *node) (uint64, error) {
			ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
			defer cancel()
			return nd.replica().leaderIndex(ctx)
		}
		for range 4 {
			for _, nd := range survivors {
				if index, err := indexFrom(nd); err == nil && index < acknowledged {
					t.Fatalf("%s got index %d, %d was acknowledged", nd.name, index, acknowledged)
				}
				time.Sleep(50 * time.Millisecond)
			}
		}
		disks[survivors[0]].thaw()
		for _, nd := range survivors {
			testkit.Eventually(t, "an index that covers acknowledged writes", func() bool {
				index, err := indexFrom(nd)
				return err == nil && index >= acknowledged
			})
		}
	})
}
