package replica

import (
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// A new node advertises the bus address of a member, as if its configuration had been copied from
// that member. It is refused, and both it and the leader name the member. It joins once its address
// is corrected.
func TestAdvertisedAddressOfAMember(t *testing.T) {
	for _, owner := range []string{"leader", "follower", "dead follower"} {
		t.Run(owner, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				c.form()
				leader := c.awaitReady()
				copied := leader
				if owner != "leader" {
					copied = c.others(leader)[0]
				}
				if owner == "dead follower" {
					copied.kill()
				}
				added := c.add("new")
				added.cfg = func(cfg *Config) { cfg.Self.Raft = copied.addr }
				added.start()
				want := "new advertises " + copied.addr + ", which is the address of " + copied.name
				testkit.Eventually(t, "both nodes to report the conflict", func() bool {
					return strings.HasPrefix(added.replica().Status().AddressConflict, want) && strings.HasPrefix(leader.replica().Status().Refused["new"], want)
				})
				if members := leader.replica().Members(); len(members) != 3 {
					t.Errorf("members = %+v, want 3", members)
				}

				added.stop()
				added.cfg = nil
				added.start()
				c.awaitVoters(4)
				if refused := leader.replica().Status().Refused; refused != nil {
					t.Errorf("still refused: %v", refused)
				}
			})
		})
	}
}

// Before a cluster has formed, no leader can refuse the address, so the node has to notice it.
func TestAdvertisedAddressOfAFounder(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		first, second := c.nodes[0], c.nodes[1]
		second.cfg = func(cfg *Config) { cfg.Self.Raft = first.addr }
		first.start()
		second.start()
		testkit.Eventually(t, "the node to report the conflict", func() bool {
			return strings.Contains(second.replica().Status().AddressConflict, "which is the address of "+first.name)
		})
		if conflict := first.replica().Status().AddressConflict; conflict != "" {
			t.Errorf("the owner of the address reports: %s", conflict)
		}
	})
}

// The monitor distinguishes a leadership transfer from a failover by Status.TransferTerm.
func TestTransferTerm(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.form()
		successor := c.others(c.awaitReady())[0]
		c.transferTo(successor)
		if s := successor.replica().Status(); s.TransferTerm != s.Term {
			t.Errorf("after a transfer: term %d, transfer term %d", s.Term, s.TransferTerm)
		}
		successor.kill()
		if s := c.leaderOtherThan(successor).replica().Status(); s.TransferTerm == s.Term {
			t.Errorf("the failover to term %d counts as a transfer", s.Term)
		}
	})
}
