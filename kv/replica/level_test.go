package replica

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
	"pingd/kv/spec"
)

// levelWithNewGetSet gives GETSET a log format version that older programs do not support.
func levelWithNewGetSet(cmds []engine.Command) uint8 {
	for _, c := range cmds {
		if len(c.Args) > 0 && string(c.Args[0]) == "GETSET" {
			return 2
		}
	}
	return 1
}

// A command of log format version 2 is refused while one node supports only version 1, and works
// once that node is upgraded. cfg.level sets the version that a node supports.
func TestCommandNeedsVersionOnEveryNode(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.levelOf, cfg.level = levelWithNewGetSet, 2 })
		old := c.nodes[0]
		old.cfg = func(cfg *Config) { cfg.level = 1 }
		c.form()
		c.awaitVoters(3)
		// announced returns a condition: every node knows that old has the given level and the
		// others have level 2.
		announced := func(level uint8) func() bool {
			return func() bool {
				for _, nd := range c.nodes {
					for _, o := range c.nodes {
						want := uint8(2)
						if o == old {
							want = level
						}
						if m, _ := nd.replica().fsm.Member(o.name); m.Level != want {
							return false
						}
					}
				}
				return true
			}
		}
		testkit.Eventually(t, "all levels to be announced", announced(1))
		for _, nd := range c.nodes {
			_, err := nd.do("GETSET", "k", "v")
			if err == nil || !errors.Is(err, ErrLevel) || !strings.Contains(err.Error(), "node n1 runs an older version") {
				t.Errorf("%s accepted the command: %v", nd.name, err)
			}
			nd.mustDo("SET", "k", "w")
			if level := nd.replica().fsm.Level(); level != 1 {
				t.Errorf("the log has level %d", level)
			}
		}
		// The last node is upgraded.
		old.stop()
		old.cfg = nil
		old.start()
		testkit.Eventually(t, "the upgraded node to announce its level", announced(2))
		for _, nd := range c.nodes {
			nd.mustDo("GETSET", "k", "v")
		}
		c.awaitSameData()
		for _, nd := range c.nodes {
			if level := nd.replica().fsm.Level(); level != 2 {
				t.Errorf("the log on %s has level %d", nd.name, level)
			}
		}
		// A node with an older version cannot join again: it does not know all commands in
		// the log.
		if err := c.leader().replica().snapshotNow(); err != nil {
			t.Fatal(err)
		}
		late := c.add("late")
		late.cfg = func(cfg *Config) { cfg.Expect, cfg.level = 0, 1 }
		late.start()
		time.Sleep(500 * time.Millisecond)
		if s := late.replica().Status(); s.State != "forming" {
			t.Errorf("an older node was admitted: %+v", s.State)
		}
		if s := c.leader().replica().Status(); s.Voters != 3 || len(s.Members) != 3 {
			t.Errorf("%d voters, %d members", s.Voters, len(s.Members))
		}
	})
}

// A script runs at the highest log format version that all nodes support, even if some nodes
// support a newer one.
func TestScriptUsesHighestCommonLevel(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		c.nodes[0].cfg = func(cfg *Config) { cfg.level = spec.Level - 1 }
		c.form()
		c.awaitVoters(2)
		c.nodes[1].mustDo("EVAL", "return redis.call('SET', 'k', 'v')", "0")
		c.awaitSameData()
		if level := c.nodes[1].replica().fsm.Level(); level != spec.Level-1 {
			t.Errorf("the log has level %d", level)
		}
	})
}

// A command of a new log format version works even before the nodes of a new cluster have announced
// their versions.
func TestNewCommandsWorkInNewCluster(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		testkit.Simulate(t, func(t *testing.T) {
			c := newCluster(t, nodes, func(cfg *Config) { cfg.levelOf, cfg.level = levelWithNewGetSet, 2 })
			c.form()
			for _, nd := range c.nodes {
				if reply, err := nd.do("GETSET", "k", "v"); err != nil {
					t.Errorf("%s of %d nodes: %q, %v", nd.name, nodes, reply, err)
				}
			}
		})
	}
}

// stalledReplay is a state machine that stops before the first entry after a given index.
type stalledReplay struct {
	fsm.StateMachine
	after  uint64
	resume <-chan struct{}
}

func (s stalledReplay) Apply(l *raft.Log) any {
	if l.Index > s.after {
		<-s.resume
	}
	return s.StateMachine.Apply(l)
}

// A follower that is replaying its log has no member records, or records from before an upgrade.
// The upgraded member has stopped, so only the leader can report its version.
func TestReplayingFollowerAssumesNoOlderMember(t *testing.T) {
	t.Parallel()
	for _, records := range []string{"none", "outdated"} {
		t.Run(records, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				upgraded, replaying, leader := c.nodes[0], c.nodes[1], c.nodes[2]
				upgraded.cfg = func(cfg *Config) { cfg.level = 2 }
				c.form()
				c.awaitVoters(3)
				announced := func(level uint8) {
					testkit.Eventually(t, "the level to be announced", func() bool {
						first, _ := leader.replica().fsm.Member(upgraded.name)
						second, _ := replaying.replica().fsm.Member(upgraded.name)
						return first.Level == level && second.Level == level
					})
				}
				announced(2)
				var replayed uint64
				if records == "outdated" {
					replayed, _ = replaying.replica().fsm.Applied()
				}
				upgraded.stop()
				upgraded.cfg = nil
				upgraded.start()
				announced(spec.Level)
				replaying.stop()
				leader.mustDo("SET", "k", "v") // the stopped node lacks this entry, so it is rarely elected
				upgraded.stop()

				resume := make(chan struct{})
				defer close(resume)
				replaying.cfg = func(cfg *Config) {
					cfg.Observe = func(m fsm.StateMachine) fsm.StateMachine {
						return stalledReplay{StateMachine: m, after: replayed, resume: resume}
					}
				}
				replaying.start()
				r := replaying.replica()
				r.Yield(true)
				testkit.Eventually(t, "the commands to be accepted", func() bool {
					if r.IsLeader() { // it cannot apply entries, so it must not stay the leader
						_ = r.Transfer(t.Context(), leader.name)
						return false
					}
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					defer cancel()
					pushErr := r.Do(ctx, []engine.Command{command("RPUSH", "jobs", "a")}, &engine.Replies{})
					level, scriptErr := r.awaitLevel(ctx, scriptCommands)
					err := errors.Join(pushErr, scriptErr)
					lacks := r.Lacks(spec.Level)
					if lacks || (err != nil && strings.Contains(err.Error(), "older")) {
						t.Fatalf("a node counts as older: %t, %v", lacks, err)
					}
					if scriptErr == nil && level != spec.Level {
						t.Fatalf("a script gets level %d", level)
					}
					return err == nil
				})
			})
		})
	}
}

// scriptCommands want the highest level that all members support, but can run at a lower one.
var scriptCommands = []engine.Command{command("EVAL", "return 1", "0")}

// A member has been added, but has neither announced itself nor responded to a probe. Commands that
// the log already allows run at once, a script waits and then runs at the log's level, and a
// command that needs a higher level fails with an error that clients retry.
func TestMemberOfUnknownVersion(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		nd := newCluster(t, 1, func(cfg *Config) { cfg.RouteWait = 100 * time.Millisecond }).form()
		r := nd.replica()
		nd.c.awaitReady()
		nd.mustDo("RPUSH", "jobs", "a")
		if err := r.raftNode().AddNonvoter("silent", "nowhere:7000", 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		list := []engine.Command{command("RPUSH", "jobs", "b")}
		if _, err := r.levelFor(list); err != nil {
			t.Errorf("a command of the level that the log has reached: %v", err)
		}
		if _, err := r.levelFor(scriptCommands); !errors.Is(err, errLevelPending) {
			t.Errorf("a script does not wait for the member: %v", err)
		}
		if level, err := r.awaitLevel(t.Context(), scriptCommands); err != nil || level != r.fsm.Level() {
			t.Errorf("after waiting, a script gets level %d, %v; want the level of the log", level, err)
		}
		_, err := r.awaitLevel(t.Context(), []engine.Command{command("XADD", "s", "*", "f", "v")})
		if !errors.Is(err, errLevelPending) || !strings.HasPrefix(err.Error(), "CLUSTERDOWN") || !strings.Contains(err.Error(), "node silent") {
			t.Errorf("a command of a higher level: %v", err)
		}
		if r.Knows(spec.Level) || r.Lacks(spec.Level) {
			t.Error("the node claims to know the version of the member")
		}
	})
}

// snapshotNow takes a snapshot and removes all but one of the entries before it.
func (r *Replica) snapshotNow() error { return r.takeSnapshot(1) }
