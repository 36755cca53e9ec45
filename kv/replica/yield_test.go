package replica

import (
	"testing"
	"time"

	"pingd/integration/testkit"
)

// A node that yields (replica-priority 0) transfers its leadership away, and a transfer without a
// named target does not choose it while another node is reachable.
func TestNodeThatYieldsDoesNotLead(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		first := c.form()
		first.mustDo("SET", "k", "1")
		first.replica().Yield(true)
		for range 5 {
			var from *node
			testkit.Eventually(t, "a leader that does not yield", func() bool { from = c.leader(); return from != first })
			testkit.Eventually(t, "the leader to learn that the node yields", func() bool {
				seen, ok := from.replica().prober.LastSeen(first.name)
				return ok && seen.State.Yields
			})
			testkit.Eventually(t, "a successor that does not yield", func() bool { return from.replica().successors()[0] != first.name })
			if err := from.replica().Transfer(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			if next := c.leader(); next == from || next == first {
				t.Fatalf("%s leads after a transfer from %s; %s yields", next.name, from.name, first.name)
			}
		}
	})
}

// If only yielding nodes are left, one of them must become the leader, because they may be the only
// nodes that have an acknowledged write.
func TestNodesThatYieldLeadIfNoOtherCan(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.form()
		leader.mustDo("SET", "k", "1")
		for _, nd := range c.others(leader) {
			nd.replica().Yield(true)
		}
		leader.kill()
		if got := c.others(leader)[0].mustDo("GET", "k"); got != "$1\r\n1" {
			t.Errorf("GET k = %q, want 1", got)
		}
	})
}

// A yielding node accepts a leadership transfer, because no other node may be left, for example
// when the only node that does not yield is stopping.
func TestYieldingNodeAcceptsTransfer(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		const timeout = 1500 * time.Millisecond
		c := newCluster(t, 3, func(cfg *Config) { cfg.ElectionTimeout = timeout })
		c.form()
		from := c.awaitReady()
		for _, nd := range c.nodes {
			nd.replica().Yield(true)
		}
		at := time.Now()
		if err := from.replica().Transfer(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		c.leaderOtherThan(from)
		if took := time.Since(at); took > timeout/10 {
			t.Errorf("another leader after %v", took)
		}
	})
}
