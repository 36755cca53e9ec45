package replica

import (
	"context"
	"time"

	"pingd/kv/backoff"
)

// Changes yields the node's present status, and a new one after each change of leader,
// term, members, or which of them are alive. It is closed when ctx ends. A slow reader
// gets only the newest status.
func (r *Replica) Changes(ctx context.Context) <-chan Status {
	out := make(chan Status)
	c := r.changes.listen()
	go func() { // ends with ctx
		defer close(out)
		defer r.changes.leave(c)
		s := r.Status()
		send := out
		var last string
		for {
			select {
			case send <- s:
				last, send = s.fingerprint(), nil
			case <-c:
				s = r.Status()
				if send = nil; s.fingerprint() != last {
					send = out
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

// whileLeaderIs returns a context that ends with the cause ErrNoLeader when this node no longer follows the
// named leader. A request to a silent leader then ends as soon as Raft has given that leader up.
func (r *Replica) whileLeaderIs(ctx context.Context, name string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	changes := r.leaderChanges(ctx)
	go func() { // ends with ctx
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

// logLeader logs each change of leader, and measures the time without one. That time
// begins with the last contact to the old leader: its clients have waited since then.
func (r *Replica) logLeader(ctx context.Context) {
	last := ""
	var lost time.Time
	for s := range r.Changes(ctx) {
		if s.Leader == last {
			continue
		}
		r.questions.Close() // the former leader cannot answer them any more
		if last = s.Leader; last == "" {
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

// WaitReplicas waits until n other nodes have applied everything committed before the
// call, or until ctx ends, and returns how many have (Redis command WAIT). Everything
// that Do acknowledged is on the disks of a majority, so the other nodes of a majority
// always count.
func (r *Replica) WaitReplicas(ctx context.Context, n int) int {
	have := max(0, r.voters()/2)
	if n <= have {
		return have
	}
	// This node's own commit index does not do: it may be behind what the leader has
	// just acknowledged to a client of this node.
	target, err := r.leaderIndex(ctx)
	for err != nil {
		if !backoff.Sleep(ctx, retryInterval) {
			return have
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
		if have = max(have, count); have >= n || ctx.Err() != nil {
			return have
		}
		backoff.Sleep(ctx, 5*time.Millisecond)
	}
}
