package transport

import (
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// firstSnapshotHold is how long the leader waits before it sends a snapshot again to a follower
// that could not store the last one and still reports a nearly full disk. The time doubles with
// each consecutive failure.
const firstSnapshotHold = 10 * time.Second

// InstallSnapshot sends a snapshot. After an error it returns only once a retry may succeed,
// because Raft waits longer after each error (see heartbeatWaiters) and reads the complete snapshot
// for each attempt.
func (t *RaftTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	t.snapshots.Add(1)
	sent := make(chan struct{})
	t.cfg.Spawn(func() { t.abortSnapshotIfSilent(id, sent) })
	err := t.Network.InstallSnapshot(id, t.target(id, target), args, resp, data)
	close(sent)
	t.snapshots.Add(-1)
	if err == nil {
		t.snapshotHolds.Delete(id)
		return nil
	}
	if file, ok := data.(io.Closer); ok {
		_ = file.Close() // an open file would keep its disk space after a newer snapshot has replaced it
	}
	t.awaitHeartbeat(id, args.Term)
	t.awaitDiskSpace(id, args.Term)
	return err
}

// abortSnapshotIfSilent ends the transfer of a snapshot when the follower has been silent for snapshotStall, unless
// sent is closed before. The library's own deadline grows with the snapshot, to more than an hour for a gigabyte.
func (t *RaftTransport) abortSnapshotIfSilent(id raft.ServerID, sent <-chan struct{}) {
	check := time.NewTicker(time.Second)
	defer check.Stop()
	for {
		select {
		case <-sent:
			return
		case <-check.C:
		}
		if t.cfg.SilentFor(string(id)) >= snapshotStall {
			t.cfg.Disconnect(string(id))
		}
	}
}

// awaitDiskSpace waits while a follower reports a nearly full disk, but not forever: the snapshot may fit anyway.
func (t *RaftTransport) awaitDiskSpace(id raft.ServerID, term uint64) {
	if !t.cfg.LowDisk(string(id)) {
		return
	}
	stored, _ := t.snapshotHolds.LoadOrStore(id, firstSnapshotHold)
	hold := stored.(time.Duration)
	check := time.NewTicker(leaderCheckInterval)
	defer check.Stop()
	for began := time.Now(); t.cfg.LowDisk(string(id)) && t.cfg.Replicates(string(id), term); {
		if time.Since(began) >= hold {
			t.snapshotHolds.Store(id, 2*hold)
			return
		}
		select {
		case <-check.C:
		case <-t.cfg.Ctx.Done():
			return
		}
	}
}
