package proposer

import (
	"context"

	"pingd/kv/replica/fsm"
)

// ProposeMarker commits a marker, which is a log entry that changes nothing but that the nodes can
// recognize. Package consistency uses markers to make all nodes hash their data at the same log
// index.
//
// The marker is an empty batch of commands, which every version of pingd applies as a no-op. Each
// entry carries a random seed, and the marker is recognized by having the given seed. ProposeMarker
// works only on the leader. After an error, the entry may still be applied.
func (pr *Proposer) ProposeMarker(ctx context.Context, seed uint64) error {
	noGroups := fsm.AppendCount(nil, 0)
	// proposeMeta commits an already encoded payload as an entry of its own.
	return pr.proposeMeta(ctx, &metaEntry{kind: fsm.KindBatch, payload: noGroups, seed: seed})
}
