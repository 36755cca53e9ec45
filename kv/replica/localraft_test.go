package replica

import (
	"testing"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
)

// TimeoutNow asks a node to start an election at once. It is refused unless its sender is the
// leader, so that a delayed request of a former leader cannot depose the current one.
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
