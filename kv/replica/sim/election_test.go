package sim

import (
	"context"
	"slices"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// TestLoserFollowsTheWinner: a node that was handed the leadership, and gets no votes, follows the node that wins
// that election. Until it does, it refuses its vote to all others, and if the winner ends, there is no leader.
func TestLoserFollowsTheWinner(t *testing.T) {
	for seed := range uint64(testkit.Cases(2, 4)) {
		p := calm()
		p.nodes, p.election = 5, time.Second
		runScenario(t, seed+1, p, endWinner)
	}
}

func endWinner(w *world) {
	for well := false; !well; {
		time.Sleep(time.Millisecond)
		w.do(func() { well = w.whole() })
	}
	time.Sleep(time.Second)
	leader := w.leaderWithin(time.Second)
	loser := w.nodes[(slices.Index(w.nodes, leader)+1)%5]
	for _, n := range w.nodes { // only the leader hears that the loser stands for election
		if n != leader && n != loser {
			w.net.Partition(n.name, loser.name)
		}
	}
	end := func(n *node) {
		w.do(func() {
			w.down[n] = time.Now().Add(time.Minute)
			n.proc.end("kill -9", false, false)
		})
	}
	before := w.process(loser).r.Status().Term
	old := w.process(leader)
	w.procs.Go(func() { _ = old.r.Transfer(context.Background(), loser.name) })
	for w.process(loser).r.Status().Term == before {
		time.Sleep(20 * time.Microsecond)
	}
	end(leader)
	winner := w.leaderWithin(time.Minute)
	if winner == nil || winner == loser || w.process(winner).r.Status().Term != w.process(loser).r.Status().Term {
		w.fail("the scenario does not work any more")
		return
	}
	w.isolated()
	time.Sleep(200 * time.Millisecond)
	w.isolated(loser)
	for range 3 {
		w.send(winner) // entries that the loser lacks: it cannot lead itself
	}
	end(winner)
	w.isolated()
	if w.leaderWithin(5*time.Second) == nil {
		w.fail("no other node leads 5 s after the end of %s", winner.name)
	}
}

// leaderWithin waits until a node leads; nil if that takes longer.
func (w *world) leaderWithin(limit time.Duration) *node {
	for began := time.Now(); time.Since(began) < limit; time.Sleep(time.Millisecond) {
		for _, n := range w.nodes {
			if p := w.process(n); p != nil && p.r.IsLeader() {
				return n
			}
		}
	}
	return nil
}

// While one node is absent, another one joins and a third one is removed. Then the leader ends. The absent node
// returns and forms a majority with the new node, although its log does not name that node.
func TestReturningNodeVotesForMemberThatItDoesNotKnow(t *testing.T) {
	p := calm()
	p.spare, p.length = 1, 9*time.Second
	runScenario(t, 1, p, func(w *world) {
		leader := w.leaderWithin(2 * time.Second)
		others := slices.DeleteFunc(slices.Clone(w.nodes[:3]), func(n *node) bool { return n == leader })
		returning, removed, joining := others[0], others[1], w.nodes[3]
		setAbsent := func(n *node, absent bool) {
			w.do(func() {
				if n.absent, w.down[n] = absent, (time.Time{}); absent && n.proc != nil {
					n.proc.end("kill -9", false, false)
				}
			})
		}
		setAbsent(joining, true)
		time.Sleep(time.Second)
		setAbsent(returning, true)
		setAbsent(joining, false)
		time.Sleep(3 * time.Second)
		if err := w.process(leader).r.Remove(context.Background(), removed.name); err != nil {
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
