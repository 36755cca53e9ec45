package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/fsm"
	"pingd/kv/replica/transport"
)

// recentEntries is the number of newest log entries that stay in memory, so that they need not be
// read back from disk to be sent to followers. It is small because an entry may be a MiB.
const recentEntries = 16

// startRaft starts Raft in the cluster that the bootstrapper found or formed.
func (r *Replica) startRaft() error {
	if err := checkRecovered(r.store, r.cfg.Dir); err != nil {
		return err
	}
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(r.cfg.Name)
	conf.HeartbeatTimeout = r.cfg.ElectionTimeout
	conf.ElectionTimeout = r.cfg.ElectionTimeout
	conf.LeaderLeaseTimeout = r.cfg.ElectionTimeout
	conf.CommitTimeout = r.cfg.CommitTimeout
	conf.MaxAppendEntries = requestEntries
	conf.ShutdownOnRemove = false
	// This package takes snapshots by bytes of log, because entries are batches of any
	// size.
	conf.SnapshotThreshold = 1 << 62
	conf.SnapshotInterval = maxDuration
	conf.NoLegacyTelemetry = true
	conf.Logger = r.raftLog

	delay, err := r.voteDelay()
	if err != nil {
		return err
	}
	trans := transport.NewRaftTransport(transport.RaftConfig{
		Network: r.bus.Network(r.cfg.Self.Raft, delay, raftTimeout, localRaft{r}, r.raftLog),
		Ctx:     r.ctx, OnCandidate: r.followWinner, OnHeartbeat: r.readIndex.heartbeatAccepted, Replicates: r.replicates,
		DiskHangs: r.diskHangs.Load, AvoidsElection: r.avoidsElection, Clock: r.cfg.Clock, Resolve: r.members.Resolve, Spawn: r.spawn,
		OnDisk: r.store.Logs.OnDisk, OnIdle: r.setCommitInterval, Fill: r.fillRequest, Term: r.currentTerm, LowDisk: r.reportsLowDisk,
		SilentFor: r.prober.SilentFor, Disconnect: r.bus.CloseRaftTo,
	})
	r.raftTransport = trans
	if err := r.bootstrap(conf, trans); err != nil {
		return errors.Join(err, trans.Close())
	}
	r.store.Logs.SyncInBackground = r.syncsWhileReplicating
	// Raft's log is wrapped three times: retainingLog keeps entries for pingd recover, the cache
	// keeps the newest entries in memory, and peerAddressLog avoids a data race in Raft.
	recent, err := raft.NewLogCache(recentEntries, retainingLog{Log: r.store.Logs, snapshots: r.store.Snapshots, retain: &r.retainLog})
	if err != nil {
		return errors.Join(fmt.Errorf("start raft: %w", err), trans.Close())
	}
	r.applyWatch = r.watchApply(r.cfg.Observe(r.fsm))
	node, err := raft.NewRaft(conf, fsm.AfterSync(r.applyWatch, r.store.Logs.Await), peerAddressLog{LogCache: recent, r: r}, r.store.Stable(), r.store.Snapshots, trans)
	if err != nil {
		return errors.Join(fmt.Errorf("start raft: %w", err), trans.Close())
	}
	r.store.Logs.MarkStarted()
	r.engine.RecentStats() // if the replay hangs, the status shows the data of the snapshot
	events := make(chan raft.Observation, 64)
	node.RegisterObserver(raft.NewObserver(events, false /* blocking */, nil /* filter */))
	if err := r.relaxRaftTimeouts(node, false /* isLeader */); err != nil {
		return errors.Join(fmt.Errorf("start raft: %w", err), node.Shutdown().Error(), trans.Close())
	}
	r.raft.Store(node)
	r.spawn(func() { r.watchRaftEvents(events) })
	r.notifyChange()
	return nil
}

// watchRaftEvents adapts Raft's timeouts to each change of its state, and reports the change.
func (r *Replica) watchRaftEvents(events <-chan raft.Observation) {
	for {
		select {
		case e := <-events:
			if l, ok := e.Data.(raft.LeaderObservation); ok && l.LeaderID != "" {
				// leaderWatch needs the new leader's state before it can notice the leader's exit.
				r.prober.ProbeNow(r.ctx, string(l.LeaderID))
				r.followWinner() // TimeoutNow may have arrived twice
			}
			r.updateRaftTimeouts()
			r.notifyChange()
		case <-r.ctx.Done():
			return
		}
	}
}

// syncsWhileReplicating reports whether this node syncs its log while it sends the entries to its
// followers. That requires it to be the leader, with at least one other voter.
func (r *Replica) syncsWhileReplicating() bool {
	node := r.raftNode()
	return node != nil && node.State() == raft.Leader && r.voterCount() > 1
}

// voteDelay returns how long this node refuses all Raft requests after its start. That is one
// election timeout if it has taken part in Raft before. The node has forgotten which leader it
// followed, and a vote for another node could break the lease that this leader holds (see
// readIndex).
func (r *Replica) voteDelay() (time.Duration, error) {
	term, err := r.store.Stable().GetUint64([]byte("CurrentTerm")) // Raft's own key
	if err != nil && err.Error() != "not found" {
		return 0, fmt.Errorf("read term: %w", err)
	}
	if term == 0 {
		return 0, nil
	}
	return r.cfg.ElectionTimeout, nil
}

// bootstrap writes the first configuration into an empty log if this node formed the
// cluster.
func (r *Replica) bootstrap(conf *raft.Config, trans raft.Transport) error {
	founders := r.bootstrapper.Founders()
	if len(founders) == 0 {
		return nil
	}
	if err := r.undoHalfBootstrap(); err != nil {
		return err
	}
	has, err := raft.HasExistingState(r.store.Logs, r.store.Stable(), r.store.Snapshots)
	if err != nil || has {
		return err
	}
	var servers []raft.Server
	for _, f := range founders {
		servers = append(servers, raft.Server{ID: raft.ServerID(f.Name), Address: raft.ServerAddress(f.Raft)})
	}
	err = raft.BootstrapCluster(conf, r.store.Logs, r.store.Stable(), r.store.Snapshots, trans, raft.Configuration{Servers: servers})
	if err != nil {
		return fmt.Errorf("form cluster: %w", err)
	}
	return nil
}

// undoHalfBootstrap resets the term if a bootstrap was interrupted. Raft writes the first term
// before the first entry. With a term but no entry, this node would never start an election, and
// the other founders would wait for it forever.
func (r *Replica) undoHalfBootstrap() error {
	stable := r.store.Stable()
	term, err := stable.GetUint64([]byte("CurrentTerm")) // Raft's own keys
	if err != nil || term != 1 {
		return nil //nolint:nilerr // no bootstrap was begun
	}
	if voted, err := stable.GetUint64([]byte("LastVoteTerm")); err == nil && voted > 0 {
		return nil
	}
	last, err := r.store.Logs.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	if list, err := r.store.Snapshots.List(); err != nil || len(list) > 0 {
		return err
	}
	return stable.SetUint64([]byte("CurrentTerm"), 0)
}

// replicates reports whether this node is the leader in term and the named node is a member.
func (r *Replica) replicates(name string, term uint64) bool {
	node := r.raftNode()
	_, member := r.members.Server(name)
	return member && node != nil && node.State() == raft.Leader && node.CurrentTerm() == term
}
