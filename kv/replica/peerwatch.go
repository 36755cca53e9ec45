package replica

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// peerWatch replaces Raft's failure detection, which would also count the time in which this node
// was not running. On a follower, it starts an election when the leader is silent. On the leader,
// it sends the heartbeats and steps down when a majority of the voters is silent.
type peerWatch struct {
	r               *Replica
	detector        failureDetector // decides when silence is a failure; its timeout grows on a busy machine
	target          watchTarget
	targetSince     time.Duration // Config.Clock when target last changed
	confirmedAt     atomic.Int64  // Config.Clock at the start of the last poll that a majority confirmed
	confirming      atomic.Bool   // such a poll is in progress
	sendsHeartbeats bool          // this node is the leader and has followers

	timeout    atomic.Int64  // the current election timeout, in nanoseconds
	busy       atomic.Bool   // the timeout has doubled and has not returned to its minimum since
	silentTerm atomic.Uint64 // the term whose leader is silent, or 0
}

// watchTarget identifies what peerWatch is watching: the leader of a term or, if that is this node,
// the majority of the voters.
type watchTarget struct {
	leader string // empty if there is no leader
	term   uint64
}

// maxElectionTimeout limits the election timeout on busy machines, unless a longer one is
// configured.
const maxElectionTimeout = 1500 * time.Millisecond

func newPeerWatch(r *Replica) *peerWatch {
	shortest := r.cfg.ElectionTimeout
	w := &peerWatch{r: r, detector: failureDetector{minTimeout: shortest, maxTimeout: max(shortest, maxElectionTimeout)}}
	w.timeout.Store(int64(shortest))
	return w
}

// run checks the target periodically until ctx is done.
func (w *peerWatch) run(ctx context.Context) {
	for last := time.Now(); ; {
		planned := w.detector.nextCheckIn()
		// A leader wakes for each heartbeat. A follower does too, unless its detector wants an
		// earlier check.
		if interval := w.detector.minTimeout / heartbeatsPerTimeout; w.sendsHeartbeats || planned >= interval {
			planned = untilNextHeartbeat(time.Now(), interval)
		}
		w.r.cfg.Sleep(ctx, planned)
		if ctx.Err() != nil {
			return
		}
		now := time.Now()
		w.check(now.Sub(last), planned)
		last = now
	}
}

// untilNextHeartbeat returns the time until the clock reaches the next multiple of interval that is
// at least a quarter of an interval away. The alignment makes most periodic work coincide, so that
// idle processes wake only once.
func untilNextHeartbeat(now time.Time, interval time.Duration) time.Duration {
	return now.Add(interval / 4).Truncate(interval).Add(interval).Sub(now.Round(0))
}

// check checks the target once. took is the time since the last check, which exceeds planned if
// this node was not scheduled.
func (w *peerWatch) check(took, planned time.Duration) {
	node := w.r.raftNode()
	target := watchTarget{term: node.CurrentTerm()}
	switch node.State() {
	case raft.Leader:
		target.leader = w.r.cfg.Name
	case raft.Follower:
		_, id := node.LeaderWithID()
		target.leader = string(id)
	}
	if target != w.target {
		w.target, w.targetSince = target, w.r.cfg.Clock()
		w.detector.reset()
	}
	isLeader := target.leader == w.r.cfg.Name
	var silence time.Duration
	switch {
	case isLeader:
		silence = w.majoritySilence()
	case target.leader != "":
		silence = time.Since(node.LastContact())
	}
	asleep := max(took-planned, w.r.store.WriteDuration()) // Raft receives nothing during a write either
	failed := w.detector.check(took, asleep, silence)
	w.setTimeout(w.detector.timeout())
	switch {
	case !failed:
		w.silentTerm.Store(0)
	case isLeader:
		w.r.log.Warn("no majority of the nodes responds: this node steps down as the leader", "term", target.term, "silent_for", silence.Round(time.Millisecond))
		w.r.raftTransport.Resign(target.term)
		node.VerifyLeader() // fails after Resign, so Raft steps down
		w.detector.reset()
	case w.silentTerm.Swap(target.term) != target.term: // the first check that finds this leader silent
		w.r.log.Info("the leader is silent: starting an election", "leader", target.leader, "term", target.term, "silent_for", silence.Round(time.Millisecond))
	}
	// If silentTerm is set, this shortens Raft's timeouts, which makes Raft start the election.
	w.r.updateRaftTimeouts()
	w.sendsHeartbeats = isLeader && len(w.r.members.Servers()) > 1
	if w.sendsHeartbeats && w.r.store.WriteDuration() < w.detector.minTimeout {
		// This sends heartbeats at once. It is skipped during a long write, when Raft can queue only 64 such calls.
		node.VerifyLeader()
	}
}

// majoritySilence returns how long ago a majority certainly accepted this node as the leader. If
// the responses to heartbeats are late, for example because the followers are waiting for slow
// disks, it also polls the voters directly.
func (w *peerWatch) majoritySilence() time.Duration {
	now := w.r.cfg.Clock()
	silence := now - max(w.targetSince, time.Duration(w.confirmedAt.Load()))
	if age, ok := w.r.readIndex.quorumAge(); ok {
		silence = min(silence, age)
	}
	if silence >= w.detector.minTimeout/2 && !w.confirming.Swap(true) {
		if !w.r.spawn(func() {
			defer w.confirming.Store(false)
			if _, _, err := w.r.readIndex.get(w.r.ctx); err == nil {
				w.confirmedAt.Store(int64(now))
			}
		}) {
			w.confirming.Store(false)
		}
	}
	return silence
}

// setTimeout publishes the current election timeout, and logs when a busy machine has made it
// longer.
func (w *peerWatch) setTimeout(timeout time.Duration) {
	w.timeout.Store(int64(timeout))
	switch shortest := w.detector.minTimeout; {
	case !w.busy.Load() && timeout >= 2*shortest:
		w.busy.Store(true)
		w.r.log.Info("this machine is busy: a leader may be silent for longer before it is replaced", "election_timeout", timeout.Round(time.Millisecond))
	case w.busy.Load() && timeout == shortest:
		w.busy.Store(false)
		w.r.log.Info("this machine is calm again", "election_timeout", timeout)
	}
}
