package replica

import (
	"testing"

	"github.com/hashicorp/raft"
)

// A request to take over the leadership that comes from a node which does not lead starts no election.
func TestLateTransferRequestIsRefused(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.form()
	c.voters(3)
	c.eventually("the request to be refused", func() bool {
		leader := c.leader()
		var followers []*Replica
		for _, nd := range c.nodes {
			if nd != leader {
				followers = append(followers, nd.replica())
			}
		}
		from, to := followers[0], followers[1]
		if to.route().Name != leader.name {
			return false
		}
		err := from.raftTransport.TimeoutNow(raft.ServerID(to.cfg.Name), raft.ServerAddress(to.cfg.Self.Raft), from.timeoutNow(), &raft.TimeoutNowResponse{})
		return err != nil && err.Error() == raft.ErrNotLeader.Error()
	})
}
