package replica

import (
	"errors"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

// A follower that was cut off must not depose the leader or raise the term when it returns.
func TestReturningNodeKeepsLeader(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.form()
		c.awaitVoters(3)
		leader := c.awaitReady()
		before := leader.replica().Status().Term
		away := c.others(leader)[0]
		away.isolate()
		time.Sleep(1200 * time.Millisecond) // several election timeouts, in which it gets no votes
		away.heal()
		testkit.Eventually(t, "the node to follow again", func() bool { return away.replica().Status().Leader == c.leader().name })
		leader.mustDo("INCR", "k")
		if s := leader.replica().Status(); s.Leader != leader.name || s.Term != before {
			t.Errorf("%s led in term %d, and now %q leads in term %d", leader.name, before, s.Leader, s.Term)
		}
	})
}

// readLocal runs a read on the node's own data, as for a READONLY client, and returns the RESP
// reply.
func (nd *node) readLocal(words ...string) (string, error) {
	var out engine.Replies
	err := nd.replica().ReadLocal([]engine.Command{command(words...)}, &out)
	return string(out.Buf), err
}

// Local reads never return data that is older than Config.StaleBound.
func TestLocalReadsKeepTheirBound(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const bound = time.Second
		c := newCluster(t, 3, func(cfg *Config) { cfg.StaleBound = bound })
		leader := c.form()
		c.awaitVoters(3)
		leader.mustDo("SET", "k", "v")
		for _, nd := range c.nodes {
			testkit.Eventually(t, "the value on "+nd.name, func() bool {
				got, err := nd.readLocal("GET", "k")
				return err == nil && got == "$1\r\nv\r\n"
			})
		}
		// A disconnected node, whether follower or leader, stops serving local reads once the bound
		// has passed.
		for _, nd := range []*node{c.others(leader)[0], leader} {
			nd.isolate()
			time.Sleep(bound + 100*time.Millisecond)
			if got, err := nd.readLocal("GET", "k"); !errors.Is(err, ErrStale) {
				t.Errorf("%s, although disconnected, replies %q, %v", nd.name, got, err)
			}
			nd.heal()
			testkit.Eventually(t, nd.name+" to serve local reads again", func() bool { _, err := nd.readLocal("GET", "k"); return err == nil })
			c.leader()
		}
	})
}

// Contact with the leader is not enough for local reads: the node must also have its entries.
func TestLocalReadsNeedCaughtUpNode(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.StaleBound = time.Hour })
		disks := withDisks(c)
		leader := c.form()
		c.awaitVoters(3)
		late := c.others(leader)[0]
		late.kill()
		leader.mustDo("SET", "k", "new")
		// The node has contact with its leader, but cannot append entries while its disk is
		// full.
		disks[late].free.Store(1 << 20)
		late.start()
		testkit.Eventually(t, "the node to know the leader", func() bool { return late.replica().Status().Leader != "" })
		time.Sleep(time.Second)
		if got, err := late.readLocal("GET", "k"); !errors.Is(err, ErrStale) {
			t.Fatalf("local read = %q, %v; want ErrStale", got, err)
		}
		disks[late].free.Store(healthyFreeBytes)
		testkit.Eventually(t, "the new value", func() bool { got, err := late.readLocal("GET", "k"); return err == nil && got == "$3\r\nnew\r\n" })
	})
}

// Leadership transfers succeed while clients keep incrementing a counter (startLoad), and lose no
// increment.
func TestTransfersUnderLoadSucceed(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.form()
		c.awaitVoters(3)
		l := startLoad(c, 12 /* clients */)
		for i := range 6 {
			before := l.count()
			testkit.Eventually(t, "progress", func() bool { return l.count() > before+30 })
			to := c.others(c.leader())[i%2]
			if err := to.replica().Transfer(t.Context(), to.name); err != nil {
				t.Fatalf("transfer %d: %v", i, err)
			}
			if leader := c.leader(); leader != to {
				t.Fatalf("transfer %d: %s leads, want %s", i, leader.name, to.name)
			}
		}
		l.stopAndVerify(t, c.nodes[0])
		c.awaitSameData()
	})
}

// Failed transfers must leave nothing behind that blocks writes when the node is the leader again.
func TestLeaderCommitsAfterFailedTransfers(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.form()
		c.awaitVoters(3)
		silent := c.others(leader)[0]
		silent.isolate()
		leader.mustDo("SET", "k", "v") // the silent node lacks this entry
		for range 2 {
			if err := leader.replica().Transfer(t.Context(), silent.name); err == nil {
				t.Fatal("a silent node became the leader")
			}
		}
		leader.isolate()
		silent.heal()
		c.leaderOtherThan(leader)
		leader.heal()
		c.transferTo(leader)
		if got, err := leader.do("INCR", "n"); got != ":1" || !leader.replica().IsLeader() {
			t.Errorf("INCR on the re-elected leader = %q, %v; want 1", got, err)
		}
	})
}

// When the leader's process exits, its closed connections trigger an election long before the
// election timeout.
func TestCrashedLeaderIsReplacedWithoutTimeout(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const timeout = 1500 * time.Millisecond
		c := newCluster(t, 3, func(cfg *Config) { cfg.ElectionTimeout = timeout })
		c.form()
		c.awaitVoters(3)
		leader := c.leader()
		leader.mustDo("INCR", "n")
		testkit.Eventually(t, "the followers to watch the leader", func() bool {
			for _, nd := range c.others(leader) {
				if _, ok := nd.replica().followedLeader(); !ok {
					return false
				}
			}
			return true
		})
		at := time.Now()
		leader.kill()
		next := c.leaderOtherThan(leader)
		if took := time.Since(at); took > timeout/10 {
			t.Errorf("another leader after %v", took)
		}
		next.mustDo("INCR", "n")
		leader.start()
		c.awaitVoters(3)
		c.leader()
		c.awaitSameData()
	})
}

// Followers must not start an early election against a leader that serves reads on a lease, because
// the lease relies on the election timeout.
func TestLeaderWithLeaseIsLeftToItsTimeout(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.LeaseReads = true })
		leader := c.form()
		c.awaitVoters(3)
		time.Sleep(2 * time.Second) // the followers probe the leader more than once
		for _, nd := range c.others(leader) {
			if l, ok := nd.replica().followedLeader(); ok {
				t.Errorf("%s would start an election against %+v", nd.name, l)
			}
		}
	})
}
