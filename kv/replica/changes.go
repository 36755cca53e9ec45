package replica

import (
	"context"
	"time"

	"pingd/kv/backoff"
)

// Changes returns a channel that delivers the node's current status, and a new status whenever the
// leader, the term, the members or their liveness changes. A slow reader gets only the newest
// status. The channel is closed when ctx is done.
func (r *Replica) Changes(ctx context.Context) <-chan Status {
	out := make(chan Status)
	changed := r.changes.listen()
	go func() { // exits when ctx is done
		defer close(out)
		defer r.changes.unlisten(changed)
		s := r.Status()
		send := out
		var lastSent string
		for {
			select {
			case send <- s:
				lastSent, send = s.fingerprint(), nil
			case <-changed:
				s = r.Status()
				send = nil // disables the first case
				if s.fingerprint() != lastSent {
					send = out
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

// whileLeaderIs returns a context that is canceled with the cause ErrNoLeader when this node no
// longer follows the named leader. A request to an unresponsive leader then fails as soon as Raft
// has given up on that leader.
func (r *Replica) whileLeaderIs(ctx context.Context, name string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	changes := r.leaderChanges(ctx)
	go func() { // exits when ctx is done
		for r.route().Name == name {
			select {
			case <-changes:
			case <-ctx.Done():
				return
			}
		}
		cancel(ErrNoLeader)
	}()
	return ctx, func() { cancel(nil) }
}

// logLeader logs each change of leader and measures the time without a leader. That time starts at
// the last contact with the old leader, because clients have been waiting since then. A new leader
// also counts a failover, unless its term began with a leadership transfer (Status.TransferTerm).
func (r *Replica) logLeader(ctx context.Context) {
	last := ""
	var lost time.Time
	for s := range r.Changes(ctx) {
		if s.Leader == last {
			continue
		}
		r.questions.Close() // the former leader can no longer respond to pending questions
		last = s.Leader
		if last == "" {
			lost = time.Now().Add(-time.Duration(s.LastHeard * float64(time.Second)))
			r.log.Warn("lost the leader", "term", s.Term)
			continue
		}
		gap := time.Duration(0)
		if !lost.IsZero() {
			gap, lost = time.Since(lost), time.Time{}
		}
		r.metrics.leaderChanged(gap)
		if s.Leader == s.Name && s.Term != s.TransferTerm {
			r.metrics.failovers.Add(1)
		}
		r.log.Info("new leader", "leader", s.Leader, "self", s.Leader == s.Name, "term", s.Term, "gap", gap.Round(time.Millisecond))
	}
}

// WaitReplicas implements the Redis command WAIT. It waits until n other nodes have applied
// everything that was committed before the call, or until ctx is done, and returns how many have.
// Everything that Do has acknowledged is on the disks of a majority, so the other nodes of a
// majority always count.
func (r *Replica) WaitReplicas(ctx context.Context, n int) int {
	replicas := max(0, r.voterCount()/2)
	if n <= replicas {
		return replicas
	}
	// This node's own commit index may be lower than what the leader has just acknowledged to a
	// client of this node.
	target, err := r.leaderIndex(ctx)
	for err != nil {
		if !backoff.Sleep(ctx, retryInterval) {
			return replicas
		}
		target, err = r.leaderIndex(ctx)
	}
	for {
		count := 0
		for _, s := range r.members.Servers() {
			if seen, ok := r.prober.LastSeen(string(s.ID)); ok && seen.State.Applied >= target {
				count++
			}
		}
		replicas = max(replicas, count)
		if replicas >= n || ctx.Err() != nil {
			return replicas
		}
		backoff.Sleep(ctx, 5*time.Millisecond)
	}
}
