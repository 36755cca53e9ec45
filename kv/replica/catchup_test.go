package replica

import (
	"encoding/binary"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/replica/transport"
)

// The request for a read index replaces a round of confirmations only if it proves that a majority
// was in the leader's term.
func TestRequestForIndexCountsAsConfirmation(t *testing.T) {
	t.Parallel()
	for nodes, isMajority := range map[int]bool{3: true, 5: false} {
		testkit.Simulate(t, func(t *testing.T) {
			c := newCluster(t, nodes, nil)
			c.form()
			leader := c.awaitReady()
			follower := c.others(leader)[0].replica()
			voter, term := follower.identity(), follower.currentTerm()
			encode := func(term uint64) []byte { return binary.AppendUvarint(nil, term) }
			for name, tt := range map[string]struct {
				from    transport.Identity
				payload []byte
				want    bool
			}{
				"a voter in the term":        {voter, encode(term), isMajority},
				"a voter in a later term":    {voter, encode(term + 1), false},
				"a voter in an earlier term": {voter, encode(term - 1), false},
				"a voter that runs 0.2":      {voter, nil, false},
				"a former instance":          {transport.Identity{Name: voter.Name, Instance: "former"}, encode(term), false},
				"a node that does not vote":  {transport.Identity{Name: "other"}, encode(term), false},
			} {
				if _, got := leader.replica().indexConfirmedBy(transport.Sender{Identity: tt.from}, tt.payload); got != tt.want {
					t.Errorf("%d nodes, %s: confirmed: %t", nodes, name, got)
				}
			}
			if _, ok := follower.indexConfirmedBy(transport.Sender{Identity: leader.replica().identity()}, encode(term)); ok {
				t.Errorf("%d nodes: a follower has returned a read index", nodes)
			}
		})
	}
}
