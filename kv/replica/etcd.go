package replica

// This file has what etcd's API needs from a node, besides Do and CatchUp. Its clients watch and
// read the data of the node that they are connected to, so followers have to apply entries promptly.

// sendCommitIfEtcdChanged tells the followers the commit index if the etcd keyspace has changed
// since the last call. The proposer calls it when it has no further entry, which would carry the
// index anyway.
func (r *Replica) sendCommitIfEtcdChanged() {
	if view := r.engine.Etcd(); view != r.announcedView {
		r.announcedView = view
		r.raftTransport.SendCommit(r.commitIndex())
	}
}

// usesEtcd reports whether the etcd keyspace has ever been written to.
func (r *Replica) usesEtcd() bool { return r.engine.Etcd().Revision() > 1 }

// Name returns the node's name.
func (r *Replica) Name() string { return r.cfg.Name }

// Cluster returns the ID of the node's cluster, or "" if it belongs to none yet.
func (r *Replica) Cluster() string { return r.bootstrapper.Cluster() }

// Term returns the node's Raft term, or 0 before Raft has started.
func (r *Replica) Term() uint64 { return r.currentTerm() }

// HasLeader reports whether this node knows a leader.
func (r *Replica) HasLeader() bool { return r.route().Name != "" }

// Indexes returns the commit index as this node knows it, and the last index that it has applied.
func (r *Replica) Indexes() (commit, applied uint64) {
	applied, _ = r.fsm.Applied()
	return max(applied, r.commitIndex()), applied
}

// LogLevel returns the highest log format version among the entries that this node has applied.
func (r *Replica) LogLevel() uint8 { return r.fsm.Level() }

// Diverged reports whether this node's data is known to differ from the majority's.
func (r *Replica) Diverged() bool { return r.checker.Diverged() }

// NowMilli returns the time in Unix milliseconds that this node would put into an entry.
func (r *Replica) NowMilli() int64 { return r.now().UnixMilli() }
