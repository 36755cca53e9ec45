package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/membership"
	"pingd/kv/replica/transport"
)

// newJoiningCluster returns n nodes that are down. The first one forms a cluster of one, and the
// others join it.
func newJoiningCluster(t *testing.T, n int) *cluster {
	c := newCluster(t, n, nil)
	for i, nd := range c.nodes {
		nd.cfg = func(cfg *Config) {
			cfg.Expect = 0
			if i == 0 {
				cfg.Join = nil
			}
		}
	}
	return c
}

// Nodes that have joined a cluster of one become voters, and keep serving when its founder is
// killed.
func TestJoinedNodesSurviveTheFirstNode(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newJoiningCluster(t, 3)
		c.nodes[2].start() // before there is a cluster to join
		time.Sleep(200 * time.Millisecond)
		c.nodes[0].start()
		c.nodes[0].mustDo("SET", "k", "v")
		c.nodes[1].start()
		c.awaitVoters(3)
		c.nodes[0].kill()
		if got := c.nodes[2].mustDo("GET", "k"); got != "$1\r\nv" {
			t.Errorf("without the first node: %q", got)
		}
		c.nodes[0].start()
		c.leader()
		c.awaitSameData()
	})
}

func TestNameInUseIsRefused(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newJoiningCluster(t, 2)
		c.nodes[0].start()
		c.awaitFirstLeader()
		twin := c.add("twin")
		twin.cfg = func(cfg *Config) { cfg.Name, cfg.Expect = "n1", 0 }
		twin.start()
		if err := twin.awaitExit(); !errors.Is(err, ErrNameTaken) {
			t.Fatalf("Run returned %v", err)
		}
	})
}

// awaitFirstLeader waits until the first node leads.
func (c *cluster) awaitFirstLeader() {
	testkit.Eventually(c.t, "the first node to lead", func() bool { return c.nodes[0].replica().IsLeader() })
}

// A node that has lost its disk rejoins under its name. A removed node exits, whether it was a
// follower or the leader, and the last voter cannot be removed.
func TestRemovedAndWipedNodes(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.form()
		c.awaitVoters(3)
		away := c.others(leader)[0]
		away.kill()
		// A node with another data directory under the same name has no vote at first.
		dir := t.TempDir()
		old := away.cfg
		away.cfg = func(cfg *Config) { cfg.Dir = dir }
		away.start()
		leader.mustDo("SET", "k", "v")
		testkit.Eventually(t, "the wiped node to hold the data", func() bool {
			var out engine.Replies
			err := away.replica().ReadLocal([]engine.Command{command("GET", "k")}, &out)
			return err == nil && string(out.Buf) == "$1\r\nv\r\n"
		})
		c.awaitVoters(3)
		away.cfg = old
		// Removed through a third node, which forwards the request to the leader.
		via := c.others(leader)[1]
		if err := via.replica().Remove(context.Background(), away.name); err != nil {
			t.Fatal(err)
		}
		if err := away.awaitExit(); !errors.Is(err, ErrRemoved) {
			t.Fatalf("Run of the removed node returned %v", err)
		}
		c.awaitVoters(2)
		if err := via.replica().Remove(context.Background(), "unknown"); err == nil || !strings.Contains(err.Error(), ErrUnknown.Error()) {
			t.Fatalf("removing an unknown node: %v", err)
		}
		// A leader can be removed through any node. It transfers its leadership first.
		if err := via.replica().Remove(context.Background(), leader.name); err != nil {
			t.Fatal(err)
		}
		if err := leader.awaitExit(); !errors.Is(err, ErrRemoved) {
			t.Fatalf("Run of the removed leader returned %v", err)
		}
		last := c.leaderOtherThan(leader)
		c.awaitVoters(1)
		last.mustDo("SET", "k", "alone")
		if err := last.replica().Remove(context.Background(), last.name); !errors.Is(err, ErrLast) {
			t.Fatalf("removing the last voter: %v", err)
		}
	})
}

func TestLeaderRemovesItself(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.form()
		c.awaitVoters(3)
		l := startLoad(c, 6)
		testkit.Eventually(t, "progress", func() bool { return l.count() > 50 })
		// The connection may close before the response arrives.
		if err := leader.replica().Remove(context.Background(), leader.name); err != nil && !errors.Is(err, transport.ErrLost) {
			t.Fatal(err)
		}
		if err := leader.awaitExit(); !errors.Is(err, ErrRemoved) {
			t.Fatalf("Run of the removed leader returned %v", err)
		}
		next := c.leaderOtherThan(leader)
		before := l.count()
		testkit.Eventually(t, "progress without the removed leader", func() bool { return l.count() > before+50 })
		l.stopAndVerify(t, next)
		// The removed node may exit before the entry that removes its record.
		testkit.Eventually(t, "two members, both voters", func() bool { s := next.replica().Status(); return s.Voters == 2 && len(s.Members) == 2 })
	})
}

// A follower that restarts at a new address stays a member, and the leader learns the address.
func TestNodeChangesItsAddress(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		var log logBuffer
		c := newCluster(t, 3, func(cfg *Config) {
			cfg.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		})
		leader := c.form()
		c.awaitVoters(3)
		moved := c.others(leader)[0]
		moved.stop()
		moved.addr = c.newAddr()
		moved.start()
		testkit.Eventually(t, "the new address at the leader", func() bool {
			s, ok := leader.replica().members.Server(moved.name)
			m, _ := leader.replica().fsm.Member(moved.name)
			return ok && string(s.Address) == moved.addr && m.Raft == moved.addr
		})
		c.awaitSameData()
		moved.mustDo("SET", "k", "v")
		if text := log.String(); !strings.Contains(text, "updating configuration") || strings.Contains(text, "updating peer") {
			t.Errorf("Raft must change its configuration without replacing a follower, see peerAddressLog:\n%s", text)
		}
	})
}

func TestWrongSecretIsRefused(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newJoiningCluster(t, 2)
		c.tune = func(cfg *Config) { cfg.Secrets = []string{"secret of " + cfg.Name} }
		c.nodes[0].start()
		c.awaitFirstLeader()
		n := c.nodes[1]
		n.start()
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_, err := (&membership.Client{Bus: n.replica().bus, Pool: n.replica().control}).Peer(ctx, c.nodes[0].addr)
		if err == nil || !strings.Contains(err.Error(), "wrong cluster secret") {
			t.Fatalf("got error %v, want one about the secret", err)
		}
		if s := n.replica().Status(); s.State != "forming" {
			t.Fatalf("state = %q, want forming", s.State)
		}
		c.nodes[0].mustDo("SET", "k", "v")
	})
}

func TestPublishReachesEveryNode(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		var got sync.Map // what each node delivers
		c.form()
		c.awaitReady()
		for _, nd := range c.nodes {
			nd.replica().OnPublish(func(channel, payload []byte) int64 {
				got.Store(nd.name+" "+string(channel)+" "+string(payload), true)
				return 2 // subscribers on each of the three nodes
			})
		}
		if n, err := c.nodes[1].replica().Publish(t.Context(), []byte("news"), []byte("hello")); err != nil || n != 6 {
			t.Errorf("%d receivers, %v; want 6", n, err)
		}
		for _, nd := range c.nodes {
			if _, ok := got.Load(nd.name + " news hello"); !ok {
				t.Errorf("%s got no message", nd.name)
			}
		}
	})
}

func TestKeysExpireOnEveryNode(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.form()
		leader.mustDo("SET", "k", "v", "PX", "150")
		c.awaitSameData() // all nodes have the key
		testkit.Eventually(t, "the key to expire", func() bool {
			for _, nd := range c.nodes {
				if nd.replica().Engine().Version(0, []byte("k")) != 0 {
					return false
				}
			}
			return true
		})
	})
}

// On every node, each read of a pipeline sees the writes before it, and Do appends to the replies
// that out already holds.
func TestPipelinesMixReadsAndWrites(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.form()
		for _, nd := range c.nodes {
			var out engine.Replies
			out.Buf = append(out.Buf, "kept\r\n"...)
			out.End()
			key := "k-" + nd.name
			err := nd.replica().Do(context.Background(), []engine.Command{
				command("GET", key), command("INCR", key), command("GET", key), command("INCR", key),
				command("GET", key), command("NOSUCH", key), command("DEL", key),
			}, &out)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for i := range out.Len() {
				got = append(got, strings.TrimSpace(string(out.At(i))))
			}
			if s := strings.Join(got[:6], "|"); s != "kept|$-1|:1|$1\r\n1|:2|$1\r\n2" || len(got) != 8 || !strings.HasPrefix(got[6], "-ERR") || got[7] != ":1" {
				t.Fatalf("%s: %q", nd.name, got)
			}
		}
	})
}

// Config.MaxCommand limits each command, not the sum of a pipeline.
func TestLargeCommands(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.Join, cfg.Expect, cfg.MaxCommand = nil, 0, 100_000 })
		n := c.nodes[0]
		n.start()
		if _, err := n.do("SET", "k", strings.Repeat("x", 100_001)); !errors.Is(err, ErrTooLarge) {
			t.Fatalf("got error %v, want ErrTooLarge", err)
		}
		var cmds []engine.Command
		for i := range 40 {
			cmds = append(cmds, command("SET", fmt.Sprint(i), strings.Repeat("x", 20_000)))
		}
		var out engine.Replies
		if err := n.replica().Do(context.Background(), cmds, &out); err != nil || out.Len() != 40 {
			t.Fatal(err, out.Len())
		}
	})
}

// A cluster recovers when all nodes restart at other addresses, even at each other's. Each case
// returns the new address of node i.
func TestAllNodesChangeTheirAddresses(t *testing.T) {
	t.Parallel()
	for name, newAddr := range map[string]func(c *cluster, i int) string{
		"to new addresses": func(c *cluster, i int) string { return c.newAddr() },
		"rotated":          func(c *cluster, i int) string { return c.nodes[(i+1)%3].addr },
		"two swapped":      func(c *cluster, i int) string { return c.nodes[[]int{1, 0, 2}[i]].addr },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				c.form()
				c.awaitVoters(3)
				c.nodes[0].mustDo("SET", "k", "v")
				var addrs []string
				for i, nd := range c.nodes {
					addrs = append(addrs, newAddr(c, i))
					nd.stop()
				}
				for i, nd := range c.nodes {
					nd.addr = addrs[i]
				}
				for _, nd := range c.nodes {
					nd.start()
				}
				c.leader()
				for _, nd := range c.nodes {
					if got := nd.mustDo("GET", "k"); got != "$1\r\nv" {
						t.Fatalf("GET k on %s = %q, want v", nd.name, got)
					}
				}
				testkit.Eventually(t, "all addresses to be up to date", func() bool {
					for _, nd := range c.nodes {
						for _, s := range nd.replica().members.Servers() {
							i := slices.IndexFunc(c.nodes, func(o *node) bool { return o.name == string(s.ID) })
							if string(s.Address) != c.nodes[i].addr || nd.replica().members.Addr(s) != string(s.Address) {
								return false
							}
						}
					}
					return true
				})
				c.awaitSameData()
			})
		})
	}
}

// A node that has just started knows the leader before it has applied its log, which has
// the addresses of the members.
func TestReadyNodeKnowsTheAddressesOfAllMembers(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.form()
		c.awaitVoters(3)
		leader.mustDo("INCR", "n")
		nd := c.others(leader)[0]
		c.awaitReady()
		nd.stop()
		nd.cfg = func(cfg *Config) {
			cfg.Observe = func(m fsm.StateMachine) fsm.StateMachine {
				return applyFunc{m, func(l *raft.Log) any {
					time.Sleep(100 * time.Millisecond) // the test sees the status after each entry
					return m.Apply(l)
				}}
			}
		}
		nd.start()
		var s Status
		testkit.Eventually(t, "the node to be ready", func() bool { s = nd.replica().Status(); return s.Ready })
		if len(s.Members) != 3 {
			t.Fatalf("members = %+v, want 3", s.Members)
		}
		for _, m := range s.Members {
			if m.Redis == "" {
				t.Errorf("the node is ready, but the Redis address of %s is unknown", m.Name)
			}
		}
	})
}

func TestNodeOfAnotherClusterIsRefused(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newJoiningCluster(t, 2)
		alone := c.add("alone")
		alone.cfg = func(cfg *Config) { cfg.Join, cfg.Expect = nil, 0 }
		c.nodes[0].start()
		c.nodes[1].start()
		c.awaitVoters(2)
		alone.start()
		alone.mustDo("SET", "mine", "1")
		alone.stop()
		// With a join address in the other cluster, the node exits with a hint and keeps its data.
		alone.cfg = func(cfg *Config) { cfg.Join, cfg.Expect = []string{c.nodes[0].addr}, 0 }
		alone.start()
		if err := alone.awaitExit(); !errors.Is(err, ErrOtherCluster) || !strings.Contains(err.Error(), "hint: ") {
			t.Fatalf("Run returned %v", err)
		}
		if s := c.nodes[0].replica().Status(); s.Voters != 2 || len(s.Members) != 2 {
			t.Errorf("%d voters, %d members", s.Voters, len(s.Members))
		}
		alone.cfg = func(cfg *Config) { cfg.Join, cfg.Expect = nil, 0 }
		alone.start()
		if got := alone.mustDo("GET", "mine"); got != "$1\r\n1" {
			t.Fatalf("GET mine = %q, want 1", got)
		}
	})
}

// Config.RemoveDead removes a silent member, but never leaves fewer than three voters.
func TestDeadMemberIsRemovedWhileEnoughRemain(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 4, func(cfg *Config) { cfg.RemoveDead = 1500 * time.Millisecond })
		leader := c.form()
		c.awaitVoters(4)
		dead := c.others(leader)[0]
		dead.kill()
		hasMembers := func(n int) bool {
			for _, nd := range c.nodes {
				if r := nd.replica(); r != nil && (r.Status().Voters != n || len(r.Members()) != n) {
					return false
				}
			}
			return true
		}
		testkit.Eventually(t, "the dead node to be removed", func() bool { return hasMembers(3) })
		// The removed node exits with an error, and may join again with an empty directory.
		dead.start()
		if err := dead.awaitExit(); !errors.Is(err, ErrRemoved) {
			t.Fatalf("Run of the removed node returned %v", err)
		}
		// The next dead member stays, because three voters must remain.
		next := c.others(c.leader())
		for _, nd := range next {
			if nd != dead {
				nd.kill()
				time.Sleep(3 * time.Second)
				if !hasMembers(3) {
					t.Error("a third voter was removed")
				}
				nd.start()
				break
			}
		}
		c.leader().mustDo("SET", "k", "v")
	})
}
