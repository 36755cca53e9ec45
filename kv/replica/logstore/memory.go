package logstore

import "github.com/hashicorp/raft"

// MemoryParts returns empty parts that keep everything in memory and never run out of space. They
// are for tests, in which a node can be started again with the same parts.
func MemoryParts() Parts {
	return Parts{
		Logs: raft.NewInmemStore(), Stable: raft.NewInmemStore(), Snapshots: raft.NewInmemSnapshotStore(),
		Free: func() (int64, error) { return 10 << 30, nil },
	}
}
