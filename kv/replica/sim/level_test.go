package sim

import (
	"strings"
	"testing"
	"time"

	"pingd/kv/spec"
)

// checkVersionError fails the run if a client is told that a node is older, because all nodes run
// the same program. The tests in this file cover the time in which a member has not yet announced
// its log format version (its level) in the log.
func (p *process) checkVersionError(message string) {
	if strings.Contains(message, "older version") && !p.isGone() {
		p.node.w.fail("%s replies: %s", p.node.name, message)
	}
}

// runScript sends a script through a node, and checks that it runs in an entry of the newest log
// format version.
func (w *world) runScript(n *node) {
	p := w.process(n)
	if replies, err, _ := p.do(oneCommand("EVAL", "return redis.call('SET', 'script', 1)", "0"), 5*time.Second); err != nil || firstReply(replies) != "+OK\r\n" {
		w.fail("a script through %s: %q, %v", n.name, replies, err)
	}
	w.watch.mu.Lock()
	defer w.watch.mu.Unlock()
	if w.watch.level != spec.Level {
		w.fail("a script through %s ran at level %d", n.name, w.watch.level)
	}
}

// The first Lua script of a cluster, which needs a newer log format version, arrives after a node
// was added and before that node has announced its version. It must run without a noticeable delay.
func TestJoinInterruptsNoWrite(t *testing.T) {
	for _, throughLeader := range []bool{true, false} {
		p := calmPlan()
		p.spare, p.clients, p.length = 1, 0, 9*time.Second // the fourth node would join after 3 s
		runScenario(t, 1, p, func(w *world) {
			time.Sleep(2 * time.Second)
			var via *node
			w.locked(func() {
				for _, p := range w.procsUp() {
					if p.replica.IsLeader() == throughLeader {
						via = p.node
					}
				}
				w.downUntil[w.nodes[3]] = time.Time{} // lets the fourth node join now
			})
			for len(w.process(via).replica.Members()) < 4 {
				time.Sleep(100 * time.Microsecond)
			}
			began := time.Now()
			w.runScript(via)
			if time.Since(began) > 50*time.Millisecond {
				w.fail("a script through %s took %s", via.name, time.Since(began))
			}
		})
	}
}

// One of the nodes that form the cluster stops before it has announced its version. A script must
// still run at the newest version, because the founders have told each other theirs.
func TestFounderThatNeverAnnouncedIsNotOlder(t *testing.T) {
	p := calmPlan()
	p.clients = 0
	runScenario(t, 1, p, func(w *world) {
		for w.process(w.nodes[0]).replica.Status().Cluster == "" {
			time.Sleep(100 * time.Microsecond)
		}
		w.locked(func() {
			w.downUntil[w.nodes[2]] = time.Now().Add(time.Minute)
			w.nodes[2].proc.kill("kill -9")
		})
		time.Sleep(3 * time.Second)
		w.runScript(w.nodes[1])
	})
}

// A node stops between its admission and its announcement. Commands that any version can run must
// not wait for it forever.
func TestMemberThatNeverAnnouncedBlocksNoOldCommand(t *testing.T) {
	p := calmPlan()
	p.spare, p.clients, p.length = 1, 0, 12*time.Second
	runScenario(t, 1, p, func(w *world) {
		time.Sleep(2 * time.Second)
		var leader *process
		w.locked(func() {
			for _, p := range w.procsUp() {
				if p.replica.IsLeader() {
					leader = p
				}
			}
			w.downUntil[w.nodes[3]] = time.Time{} // lets the fourth node join now
		})
		for len(leader.replica.Members()) < 4 {
			time.Sleep(100 * time.Microsecond)
		}
		w.locked(func() {
			w.downUntil[w.nodes[3]] = time.Now().Add(time.Minute)
			w.nodes[3].proc.kill("kill -9")
		})
		time.Sleep(time.Second)
		// The first command waits for the silent member for a while. The second must not wait
		// again.
		for _, limit := range []time.Duration{5 * time.Second, 50 * time.Millisecond} {
			if replies, err, _ := leader.do(oneCommand("SETRANGE", "text", "0", "a"), limit); err != nil || firstReply(replies) != ":1\r\n" {
				w.fail("SETRANGE, which prefers a log format with budgets, with a timeout of %s: %q, %v", limit, replies, err)
			}
		}
	})
}
