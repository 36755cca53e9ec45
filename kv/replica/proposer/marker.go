package proposer

import (
	"context"

	"pingd/kv/replica/fsm"
)

// ProposeMarker appends a batch without commands that has the given seed. Nodes of every version
// apply it as a no-op, and a node that knows the seed can recognize it. Errors as ProposeMeta.
func (pr *Proposer) ProposeMarker(ctx context.Context, seed uint64) error {
	noGroups := fsm.AppendCount(nil, 0)
	return pr.proposeMeta(ctx, &metaEntry{kind: fsm.KindBatch, payload: noGroups, seed: seed})
}
