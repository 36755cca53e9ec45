package replica

import (
	"context"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/membership"
)

// Yield says whether this node leaves the leadership to others (Redis setting replica-priority 0).
// It then leads only while no other node can: if a leader that fails leaves it with the longest log, an
// election without it could never end. It starts none for a while, unless the leader hands over to it,
// and hands over what it wins.
func (r *Replica) Yield(yields bool) { r.yields.Store(yields) }

// yieldElections is for how many election timeouts a node that yields lets others stand.
const yieldElections = 10

// standsBack reports whether this node must ask for no votes now. handed: the leader hands its
// leadership to this node.
func (r *Replica) standsBack(handed bool) bool {
	if r.space.preventsLeading() || r.stops.Load() || r.checker.Diverged() {
		return true
	}
	node := r.raftNode()
	return r.yields.Load() && !handed && node != nil && time.Since(node.LastContact()) < yieldElections*r.cfg.ElectionTimeout
}

// handOverInterval is the time between two tries of giveWay.
const handOverInterval = 5 * time.Second

// giveWay tries to hand the leadership over if this node's disk is nearly full or slow, or this node yields,
// and another one is fit to lead.
func (r *Replica) giveWay(ctx context.Context) (tried bool) {
	var to, why string
	level := slog.LevelWarn
	sync, slow := r.syncs.usual()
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
	ctx, cancel := context.WithTimeout(ctx, transferWait) // Raft does not answer while the disk hangs
	defer cancel()
	log := r.log.With("to", to, "free_bytes", r.space.freeBytes(), "write_takes", sync.Round(100*time.Microsecond))
	if err := r.transferAsLeader(ctx, to); err != nil {
		log.Warn(why+"; could not hand leadership over", "err", err)
	} else {
		log.Log(ctx, level, why+"; handed leadership over")
	}
	return true
}

// fitVoter returns a live voter that may lead.
func (r *Replica) fitVoter() (name string, ok bool) {
	for _, s := range r.members.Others() {
		if state, live := r.liveVoter(s); live && r.mayLead(state) {
			return string(s.ID), true
		}
	}
	return "", false
}

// mayLead reports whether a voter has disk space, does not yield and has nearly caught up.
func (r *Replica) mayLead(s membership.NodeState) bool {
	return !s.LowDisk && !s.Yields && s.Applied+nearlyCaughtUp > r.commitIndex()
}

// liveVoter returns the state of another member, and whether it votes and answers.
func (r *Replica) liveVoter(s raft.Server) (membership.NodeState, bool) {
	seen, known := r.prober.LastSeen(string(s.ID))
	return seen.State, known && s.Suffrage == raft.Voter && r.prober.SilentFor(string(s.ID)) == 0
}
