package proposer

import (
	"context"

	"pingd/kv/replica/fsm"
)

// ProposeMarker commits a batch that has no commands and the given random seed. Every version of
// pingd applies such a batch as a no-op, and a node that knows the seed can recognize it. As with
// ProposeMeta, the entry may still be applied after an error.
func (pr *Proposer) ProposeMarker(ctx context.Context, seed uint64) error {
	noGroups := fsm.AppendCount(nil, 0)
	return pr.proposeMeta(ctx, &metaEntry{kind: fsm.KindBatch, payload: noGroups, seed: seed})
}
