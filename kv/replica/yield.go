package replica

import (
	"context"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/membership"
)

// Yield sets whether this node prefers not to be the leader (the Redis setting replica-priority 0).
// Such a node starts no election for a while, unless the leader transfers its leadership to it. If
// it wins an election, it transfers the leadership to another node.
//
// It cannot refuse the leadership entirely. If a failed leader leaves it with the longest log, no
// election could succeed without it.
func (r *Replica) Yield(yields bool) { r.yields.Store(yields) }

// yieldElections is the number of election timeouts for which a yielding node leaves elections to
// the others.
const yieldElections = 10

// avoidsElection reports whether this node must not ask for votes now. isTransfer is set if the
// leader is transferring its leadership to this node.
func (r *Replica) avoidsElection(isTransfer bool) bool {
	if r.space.preventsLeading() || r.stopping.Load() || r.checker.Diverged() {
		return true
	}
	node := r.raftNode()
	return r.yields.Load() && !isTransfer && node != nil && time.Since(node.LastContact()) < yieldElections*r.cfg.ElectionTimeout
}

// transferRetryInterval is the time between two attempts of transferIfUnfit.
const transferRetryInterval = 5 * time.Second

// transferIfUnfit tries to transfer the leadership if this node's disk is nearly full or slow, or
// if this node yields. It does nothing unless another node is fit to be the leader.
func (r *Replica) transferIfUnfit(ctx context.Context) (tried bool) {
	var to, why string
	level := slog.LevelWarn
	sync, slow := r.syncs.typical()
	switch {
	case r.space.isLow():
		to, tried = r.fitVoter()
		why = "disk is nearly full"
	case r.yields.Load():
		to, tried = r.fitVoter()
		level, why = slog.LevelInfo, "this node leaves the leadership to others (replica-priority 0)"
	case slow:
		to, tried = r.fasterVoter(sync)
		why = "disk is slow"
	}
	if !tried {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, transferWait) // Raft does not respond while the disk hangs
	defer cancel()
	log := r.log.With("to", to, "free_bytes", r.space.freeBytes(), "write_takes", sync.Round(100*time.Microsecond))
	if err := r.transferAsLeader(ctx, to); err != nil {
		log.Warn(why+"; could not transfer the leadership", "err", err)
	} else {
		log.Log(ctx, level, why+"; transferred the leadership")
	}
	return true
}

// fitVoter returns a live voter that is fit to be the leader.
func (r *Replica) fitVoter() (name string, ok bool) {
	for _, s := range r.members.Others() {
		if state, live := r.liveVoter(s); live && r.isFitToLead(state) {
			return string(s.ID), true
		}
	}
	return "", false
}

// isFitToLead reports whether a voter has disk space, does not yield and has nearly caught up.
func (r *Replica) isFitToLead(s membership.NodeState) bool {
	return !s.LowDisk && !s.Yields && s.Applied+nearlyCaughtUp > r.commitIndex()
}

// liveVoter returns the state of another member, and whether that member is a voter that responds.
func (r *Replica) liveVoter(s raft.Server) (membership.NodeState, bool) {
	seen, known := r.prober.LastSeen(string(s.ID))
	return seen.State, known && s.Suffrage == raft.Voter && r.prober.SilentFor(string(s.ID)) == 0
}
