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
	maxDuration   = time.Duration(math.MaxInt64 / 4)
	raftTimeout   = 2 * time.Second // for one request of Raft
	answerWait    = 7 * time.Second // for the answer of a leader
	transferWait  = 2 * time.Second // for a leadership transfer, with a second try
	drainWait     = 2 * time.Second // for commands in flight when the node stops
	shutdownWait  = 5 * time.Second // for Raft to stop
	watchInterval = 250 * time.Millisecond
)

// Run forms, joins or rejoins the cluster and serves until ctx ends. Then it hands its
// leadership over, waits for commands in flight, and returns nil. It returns an error
// when the node must not continue: a write to its disk failed or stalled (ErrStalled),
// its name is taken (ErrNameTaken), it was removed (ErrRemoved), or this program cannot
// read the log. After ErrRebuild the caller should start the node again.
func (r *Replica) Run(ctx context.Context) error {
	defer r.metrics.unregister()
	r.ctx, r.cancel = context.WithCancel(context.WithoutCancel(ctx))
	busDone := make(chan struct{})
	// The bus outlives ctx: handing leadership over needs it.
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
		r.HandOver(ctx)
		r.drain(ctx)
	}
	return errors.Join(err, r.stop(ctx, func() { stopBus(); <-busDone }, err != nil))
}

// serve joins the cluster and waits until ctx ends, then returns nil, or until the node
// fails.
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

// joinCluster finds or forms the node's cluster and starts Raft in it.
func (r *Replica) joinCluster(ctx context.Context) error {
	if err := r.bootstrapper.Run(ctx); err != nil {
		return err
	}
	if r.former != "" {
		if err := r.members.Readmit(ctx, r.last); err != nil {
			return err
		}
	}
	if err := r.startRaft(); err != nil {
		return err
	}
	r.log.Info("started in cluster", "cluster", r.bootstrapper.Cluster(), "raft", r.cfg.Self.Raft)
	for _, f := range []func(context.Context){r.members.KeepAnnounced, r.members.Maintain, r.leaderWatch.run, r.peerWatch.run, r.keepSnapshots, r.logLeader, r.watchClock, r.watchPacketLoss, r.keepLives, r.checker.Run, r.rebuilder.run} {
		r.spawn(func() { f(r.ctx) })
	}
	return nil
}

// keepSnapshots takes a snapshot whenever the log has grown by Config.SnapshotBytes. It
// leaves about as much log behind it, so that a node that restarts catches up from the
// log.
func (r *Replica) keepSnapshots(ctx context.Context) {
	lowDisk := lowDiskCompactor{r: r}
	for membership.Tick(ctx, watchInterval) {
		if r.space.isLow() {
			lowDisk.compact()
			continue
		}
		grown, entries := r.store.Logs.Grown()
		after := r.snapshotAfter()
		asked := r.shorten.Load() && after <= r.cfg.SnapshotBytes // else another node catches up
		if r.replayCost(grown, entries) < after && !asked {
			continue
		}
		r.shorten.Store(false)
		if err := r.snapshot(grown, entries); err != nil {
			r.log.Warn("could not take a snapshot", "err", err)
		}
	}
}

// ShortenLog has this node take a snapshot soon, however short its log is.
func (r *Replica) ShortenLog() { r.shorten.Store(true) }

// entryCost is how many bytes of log take as long to replay as any entry does, be it small.
const entryCost = 2 << 10

// replayCost returns how many bytes of log the entries since the last snapshot count for. While a
// node that has started replays them it does not vote, so there must not be too many. With more
// data than log a snapshot would take longer to write and to read than they do.
func (r *Replica) replayCost(grown, entries int64) int64 {
	if cost := entries * entryCost; cost > grown && r.engine.Stats().Bytes < grown {
		return cost
	}
	return grown
}

// catchUpFactor is how many times longer the log may become while another node catches
// up. If the entries that it still needs were removed, it would need another snapshot,
// again and again.
const catchUpFactor = 8

// snapshotAfter returns how many bytes of log there may be before the next snapshot.
func (r *Replica) snapshotAfter() int64 {
	after := r.cfg.SnapshotBytes
	if r.space.isLow() {
		return after / catchUpFactor // the space of old entries is freed with their segments
	}
	if !r.route().Self {
		return after
	}
	if r.raftTransport.SnapshotsInFlight() > 0 {
		return after * catchUpFactor
	}
	last := r.raftNode().LastIndex()
	_, entries := r.store.Logs.Grown()
	for _, s := range r.members.Others() {
		seen, ok := r.prober.LastSeen(string(s.ID))
		if ok && r.prober.SilentFor(string(s.ID)) == 0 && seen.State.Applied+uint64(entries) < last {
			return after * catchUpFactor // it is alive, and needs entries from before the last snapshot
		}
	}
	return after
}

func (r *Replica) snapshot(grown, entries int64) error {
	began := time.Now()
	r.retainLog.Store(true)
	defer r.retainLog.Store(false)
	if err := r.takeSnapshot(max(uint64(entries), r.cfg.MinTrailing)); err != nil {
		return err
	}
	r.store.Logs.Trimmed(grown, entries)
	r.log.Debug("took snapshot", "duration", time.Since(began), "log_bytes", grown, "entries", entries)
	return nil
}

// takeSnapshot takes a snapshot and removes all but trailing of the entries before it.
func (r *Replica) takeSnapshot(trailing uint64) error {
	r.snapshots.Lock() // backups take snapshots too
	defer r.snapshots.Unlock()
	if err := r.reloadRaft(func(c *raft.ReloadableConfig) { c.TrailingLogs = trailing }); err != nil {
		return fmt.Errorf("set trailing logs: %w", err)
	}
	if err := r.raftNode().Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("take snapshot: %w", err)
	}
	return nil
}

const (
	// minTrailing is how many entries always remain behind a snapshot. It is small
	// because entries may be large: the log is measured in bytes.
	minTrailing = 16
	// nearlyCaughtUp is how many entries a node may have yet to apply and count as up
	// to date.
	nearlyCaughtUp = 1024
)
