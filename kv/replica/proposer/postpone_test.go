package proposer

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pingd/kv/engine"
)

// countingLoop returns a script that takes about the given number of steps, and then increments the
// key k.
func countingLoop(steps int) engine.Command {
	source := fmt.Sprintf("local s = string.rep('x', 32000) for i = 1, %d do s:find('y', 1, true) end return redis.call('incr', 'k')", steps/1000)
	return engine.Command{Proto: 2, Args: [][]byte{[]byte("EVAL"), []byte(source), []byte("0")}}
}

// startWithBudgets starts a leader whose entries have budgets, and a follower. Each value that is
// sent to the channel lets the leader apply one entry; closing it lets all through.
func startWithBudgets(t *testing.T) (leader, follower *node, gate chan struct{}) {
	l := newLog()
	leader, follower, gate = startNode(t, l, "a"), startNode(t, l, "b"), make(chan struct{})
	synctest.Wait()
	leader.proposer.cfg.Level = func() uint8 { return engine.BudgetLevel }
	leader.update(func() {
		leader.route, leader.termApplied = Route{Self: true, Name: "a"}, true
		leader.apply = func(data []byte) (any, error) { <-gate; return l.apply(data), nil }
	})
	follower.update(func() { follower.route, follower.dial = Route{Name: "a", Addr: "a:1"}, leader.dial })
	return leader, follower, gate
}

// A script that uses up the budget of its entry postpones the commands after it. The other clients,
// including a follower's, must get their turn before the second script of a pipeline. Every command
// increments k, so the replies show the order.
func TestClientsTakeTurnsWithSlowScripts(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		leader, follower, gate := startWithBudgets(t)
		slow := countingLoop(engine.DefaultSteps / 8) // more than the share of an entry
		submit := func(n *node, cmds ...engine.Command) *call {
			defer synctest.Wait()
			return n.do(t.Context(), false /* read */, cmds...)
		}
		submit(leader, incr("other")) // blocks the proposer, so that the following commands share the next entry
		pipeline, second, third := submit(leader, slow, slow), submit(leader, slow), submit(leader, slow)
		forwarded := submit(follower, incr("k"))
		for range 5 {
			gate <- struct{}{}
			synctest.Wait()
		}
		close(gate)
		pipeline.want(t, ":1") // its caller has to write the second script again
		// The follower's command is postponed too, and returns either before or after the next entry is built.
		earlier, later := second, forwarded
		if forwarded.reply() == ":2" {
			earlier, later = forwarded, second
		}
		earlier.want(t, ":2")
		later.want(t, ":3")
		third.want(t, ":4")
	})
}

// The timeout of a write, on the leader or forwarded, does not run while a script makes progress.
// It runs again once the progress stops.
func TestClientWaitsForItsLongScript(t *testing.T) {
	for _, forwards := range []bool{false, true} {
		inFakeTime(t, func(t *testing.T) {
			n, follower, gate := startWithBudgets(t)
			if forwards {
				n = follower
			}
			defer close(gate)
			c := n.do(t.Context(), false /* read */, incr("k"))
			for range 5 { // as if the entry ran for 40 s
				stamp := engine.Stamp{Budget: n.log.engine.Budget()}
				n.log.engine.Apply(stamp, []engine.Command{countingLoop(11_000_000)}, &engine.Replies{})
				advance(8 * time.Second)
				c.want(t, "(pending)")
			}
			advance(21 * time.Second) // without any progress
			if !strings.HasPrefix(c.reply(), "UNCERTAIN") {
				t.Errorf("got %q, want UNCERTAIN", c.reply())
			}
		})
	}
}
