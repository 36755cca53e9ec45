package replica

import (
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/logstore"
)

// retainingLog is a log that keeps all entries after the older of the two snapshots. A
// Recovery needs them to drop an entry that is already part of the newest snapshot.
//
// keepSnapshots asks Raft to keep about that many entries. But Raft counts them from the end
// of the log, which advances while the snapshot is written, so under load it would always
// remove the first few.
type retainingLog struct {
	*logstore.Log
	snapshots raft.SnapshotStore
	retain    *atomic.Bool // set while keepSnapshots takes a snapshot
}

// DeleteRange removes entries, but fewer if Raft is compacting the log.
func (l retainingLog) DeleteRange(from, to uint64) error {
	last, err := l.LastIndex()
	if err != nil {
		return fmt.Errorf("shorten log: %w", err)
	}
	// With to >= last, Raft replaces the end of the log or installs a snapshot.
	if to >= last || !l.retain.Load() {
		return l.Log.DeleteRange(from, to)
	}
	list, err := l.snapshots.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	var older uint64 // with only one snapshot, the empty state before entry 1
	if len(list) > 1 {
		older = list[1].Index
	}
	switch {
	// All entries up to the older snapshot are already gone.
	case from == older+1:
		return nil
	case from <= older:
		to = min(to, older)
	}
	return l.Log.DeleteRange(from, to)
}
