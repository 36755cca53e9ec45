package replica

import (
	"testing"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
)

// A request to take over the leadership starts no election if its sender is not the leader.
func TestLateTransferRequestIsRefused(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.form()
		followers := c.others(c.awaitReady())
		from, to := followers[0].replica(), followers[1].replica()
		err := from.raftTransport.TimeoutNow(raft.ServerID(to.cfg.Name), raft.ServerAddress(to.cfg.Self.Raft), from.timeoutNow(), &raft.TimeoutNowResponse{})
		if err == nil || err.Error() != raft.ErrNotLeader.Error() {
			t.Errorf("the request returned %v, want raft.ErrNotLeader", err)
		}
	})
}
