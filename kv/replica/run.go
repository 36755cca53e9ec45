package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/membership"
)

const (
	maxDuration   = time.Duration(math.MaxInt64 / 4) // stands for never, and leaves room for Raft to add jitter
	raftTimeout   = 2 * time.Second                  // timeout for one Raft request
	responseWait  = 7 * time.Second                  // timeout for the leader's response to a command
	transferWait  = 2 * time.Second                  // timeout for a leadership transfer, including one retry
	drainWait     = 2 * time.Second                  // how long a stopping node waits for commands in flight
	shutdownWait  = 5 * time.Second                  // how long it waits for Raft to stop
	watchInterval = 250 * time.Millisecond           // time between checks of the disk, the log's size and packet loss
)

// Run forms, joins or rejoins the cluster, and serves until ctx is done. It then transfers its
// leadership, waits for the commands in flight, and returns nil.
//
// Run returns an error when the node must not continue: a write to its disk has failed or stalled
// (ErrStalled), its name is taken (ErrNameTaken), it was removed (ErrRemoved), or this program
// cannot read the log. After ErrRebuild, the caller should start the node again.
func (r *Replica) Run(ctx context.Context) error {
	defer r.metrics.unregister()
	busDone := make(chan struct{})
	// The bus outlives ctx, because the leadership transfer needs it.
	busCtx, stopBus := context.WithCancel(context.WithoutCancel(ctx))
	defer stopBus()
	go func() {
		defer close(busDone)
		r.bus.Serve(busCtx)
	}()
	r.spawn(func() { r.proposer.Run(r.ctx) })
	r.spawn(func() { r.prober.Run(r.ctx) })
	r.spawn(func() { r.space.run(r.ctx) })
	r.spawn(func() { r.watchDisk(r.ctx) })

	err := r.serve(ctx, busDone)
	if err == nil {
		r.PrepareStop(ctx)
		r.drain(ctx)
	}
	return errors.Join(err, r.stop(ctx, func() { stopBus(); <-busDone }, err != nil /* failed */))
}

// serve joins the cluster and then waits. It returns nil when ctx is done, or an error when the
// node fails.
func (r *Replica) serve(ctx context.Context, busDone <-chan struct{}) error {
	formed := make(chan error, 1)
	ended := make(chan struct{})
	formCtx, stopForming := context.WithCancel(ctx)
	if !r.spawn(func() {
		defer close(ended)
		formed <- r.joinCluster(formCtx)
	}) {
		stopForming()
		return ErrClosed
	}
	// Raft must not start after stop has begun.
	defer func() {
		stopForming()
		<-ended
	}()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-busDone:
			return errors.New("cluster bus closed")
		case err := <-r.failed:
			return err
		case err := <-r.store.Failed():
			return fmt.Errorf("stop this node: %w", err)
		case err := <-formed:
			if err != nil && ctx.Err() == nil {
				return err
			}
			formed = nil
		}
	}
}

// joinCluster finds or forms the node's cluster and starts Raft in it. If the data directory is a
// copy (formerInstance is set), the node must first be admitted again.
func (r *Replica) joinCluster(ctx context.Context) error {
	if err := r.bootstrapper.Run(ctx); err != nil {
		return err
	}
	if r.formerInstance != "" {
		if err := r.members.Readmit(ctx, r.formerMembers); err != nil {
			return err
		}
	}
	if err := r.startRaft(); err != nil {
		return err
	}
	r.log.Info("started in cluster", "cluster", r.bootstrapper.Cluster(), "raft", r.cfg.Self.Raft)
	tasks := []func(context.Context){
		r.members.KeepAnnounced, r.members.Maintain, r.leaderWatch.run, r.peerWatch.run, r.keepSnapshots, r.logLeader,
		r.watchClock, r.watchPacketLoss, r.saveHistories, r.checker.Run, r.rebuilder.run,
	}
	for _, f := range tasks {
		r.spawn(func() { f(r.ctx) })
	}
	return nil
}

// keepSnapshots takes a snapshot whenever the log has grown by Config.SnapshotBytes. It keeps about
// that much log from before the snapshot, so that a node that restarts can catch up from the log.
func (r *Replica) keepSnapshots(ctx context.Context) {
	lowDisk := lowDiskCompactor{r: r}
	for membership.Tick(ctx, watchInterval) {
		if r.space.isLow() {
			lowDisk.compact()
			continue
		}
		grown, entries := r.store.Logs.Growth()
		threshold := r.snapshotThreshold()
		// A higher threshold means that another node is catching up, so the request has to wait.
		requested := r.snapshotRequested.Load() && threshold <= r.cfg.SnapshotBytes
		if r.replayCost(grown, entries) < threshold && !requested {
			continue
		}
		r.snapshotRequested.Store(false)
		if err := r.snapshotAndCompact(grown, entries); err != nil {
			r.log.Warn("could not take a snapshot", "err", err)
		}
	}
}

// ShortenLog makes this node take a snapshot soon, however short its log is.
func (r *Replica) ShortenLog() { r.snapshotRequested.Store(true) }

// entryCost is the fixed cost of replaying an entry, expressed in bytes of log that take as long.
const entryCost = 2 << 10

// replayCost returns the cost of replaying the entries since the last snapshot, in bytes of log. A
// node does not vote while it replays its log after a start, so many small entries should trigger a
// snapshot too. That does not apply if there is more data than log, because a snapshot would then
// take longer to write and read than the entries.
func (r *Replica) replayCost(grown, entries int64) int64 {
	if cost := entries * entryCost; cost > grown && r.engine.Stats().Bytes < grown {
		return cost
	}
	return grown
}

// catchUpFactor is how many times longer the log may grow while another node is catching up. If the
// entries that the node still needs were removed, it would need one snapshot after another.
const catchUpFactor = 8

// snapshotThreshold returns how many bytes the log may grow before the next snapshot.
func (r *Replica) snapshotThreshold() int64 {
	threshold := r.cfg.SnapshotBytes
	if r.space.isLow() {
		return threshold / catchUpFactor // snapshot early, so that old segments are freed
	}
	if !r.route().Self {
		return threshold
	}
	if r.raftTransport.SnapshotsInFlight() > 0 {
		return threshold * catchUpFactor
	}
	last := r.raftNode().LastIndex()
	_, entries := r.store.Logs.Growth()
	for _, s := range r.members.Others() {
		seen, ok := r.prober.LastSeen(string(s.ID))
		if ok && r.prober.SilentFor(string(s.ID)) == 0 && seen.State.Applied+uint64(entries) < last {
			return threshold * catchUpFactor // the node is alive and needs entries from before the last snapshot
		}
	}
	return threshold
}

// snapshotAndCompact takes a regular snapshot. grown and entries are the growth of the log since
// the last snapshot. retainLog makes the compaction keep the entries after that older snapshot.
func (r *Replica) snapshotAndCompact(grown, entries int64) error {
	began := time.Now()
	r.retainLog.Store(true)
	defer r.retainLog.Store(false)
	if err := r.takeSnapshot(max(uint64(entries), r.cfg.MinTrailing)); err != nil {
		return err
	}
	r.store.Logs.SubtractGrowth(grown, entries)
	r.log.Debug("took snapshot", "duration", time.Since(began), "log_bytes", grown, "entries", entries)
	return nil
}

// takeSnapshot takes a snapshot, and removes the entries before it except for the last trailing
// ones.
func (r *Replica) takeSnapshot(trailing uint64) error {
	r.snapshotMu.Lock() // backups take snapshots too
	defer r.snapshotMu.Unlock()
	if err := r.reloadRaft(func(c *raft.ReloadableConfig) { c.TrailingLogs = trailing }); err != nil {
		return fmt.Errorf("set trailing logs: %w", err)
	}
	if err := r.raftNode().Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("take snapshot: %w", err)
	}
	return nil
}

const (
	// minTrailing is the number of entries before a snapshot that always remain. It is small
	// because entries may be large, and the log is measured in bytes.
	minTrailing = 16
	// nearlyCaughtUp is how many entries a node may lag behind and still count as up to date.
	nearlyCaughtUp = 1024
)
