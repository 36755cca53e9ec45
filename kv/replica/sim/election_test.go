package sim

import (
	"context"
	"slices"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// The loser in this test is a node that is the target of a leadership transfer but gets no votes.
// It must become a follower of the node that wins the election. A node that is still a candidate
// refuses its vote to all others, so no leader could be elected if the winner failed.
func TestLoserFollowsTheWinner(t *testing.T) {
	for seed := range uint64(testkit.Cases(2, 4)) {
		p := calmPlan()
		p.nodes, p.electionTimeout = 5, time.Second
		runScenario(t, seed+1, p, killWinner)
	}
}

// killWinner is the script of TestLoserFollowsTheWinner.
func killWinner(w *world) {
	for healthy := false; !healthy; {
		time.Sleep(time.Millisecond)
		w.locked(func() { healthy = w.isHealthy() })
	}
	time.Sleep(time.Second)
	leader := w.leaderWithin(time.Second)
	loser := w.nodes[(slices.Index(w.nodes, leader)+1)%5]
	for _, n := range w.nodes { // only the leader hears that the loser stands for election
		if n != leader && n != loser {
			w.net.Partition(n.name, loser.name)
		}
	}
	kill := func(n *node) {
		w.locked(func() {
			w.downUntil[n] = time.Now().Add(time.Minute)
			n.proc.kill("kill -9")
		})
	}
	before := w.process(loser).replica.Status().Term
	old := w.process(leader)
	w.procs.Go(func() { _ = old.replica.Transfer(context.Background(), loser.name) })
	for w.process(loser).replica.Status().Term == before {
		time.Sleep(20 * time.Microsecond)
	}
	kill(leader)
	winner := w.leaderWithin(time.Minute)
	if winner == nil || winner == loser || w.process(winner).replica.Status().Term != w.process(loser).replica.Status().Term {
		w.fail("the scenario is broken: another node should have won the loser's election")
		return
	}
	// Reconnect all nodes just long enough for the loser to hear from the winner.
	w.isolateOnly()
	time.Sleep(200 * time.Millisecond)
	w.isolateOnly(loser)
	for range 3 {
		w.sendIncrement(winner) // the loser lacks these entries, so it cannot become the leader itself
	}
	kill(winner)
	w.isolateOnly()
	if w.leaderWithin(5*time.Second) == nil {
		w.fail("no other node leads 5 s after %s was killed", winner.name)
	}
}

// leaderWithin waits for a leader and returns it, or nil if there is none within limit.
func (w *world) leaderWithin(limit time.Duration) *node {
	for began := time.Now(); time.Since(began) < limit; time.Sleep(time.Millisecond) {
		for _, n := range w.nodes {
			if p := w.process(n); p != nil && p.replica.IsLeader() {
				return n
			}
		}
	}
	return nil
}

// While one node is absent, another node joins and a third is removed. Then the leader is killed.
// The absent node returns and must form a majority with the new node, although its log does not
// list that node.
func TestReturningNodeVotesForMemberThatItDoesNotKnow(t *testing.T) {
	p := calmPlan()
	p.spare, p.length = 1, 9*time.Second
	// Node 4 is the spare node of the plan. An absent node is down and is not restarted.
	runScenario(t, 1, p, func(w *world) {
		leader := w.leaderWithin(2 * time.Second)
		others := slices.DeleteFunc(slices.Clone(w.nodes[:3]), func(n *node) bool { return n == leader })
		returning, removed, joining := others[0], others[1], w.nodes[3]
		setAbsent := func(n *node, absent bool) {
			w.locked(func() {
				n.absent, w.downUntil[n] = absent, time.Time{}
				if absent && n.proc != nil {
					n.proc.kill("kill -9")
				}
			})
		}
		setAbsent(joining, true)
		time.Sleep(time.Second)
		setAbsent(returning, true)
		setAbsent(joining, false)
		time.Sleep(3 * time.Second)
		if err := w.process(leader).replica.Remove(context.Background(), removed.name); err != nil {
			w.fail("remove %s: %v", removed.name, err)
		}
		setAbsent(removed, true)
		setAbsent(leader, true)
		setAbsent(returning, false)
		if w.leaderWithin(5*time.Second) == nil {
			w.fail("%s and %s are a majority, and elect no leader", returning.name, joining.name)
		}
		setAbsent(leader, false)
		setAbsent(removed, false)
	})
}
