package membership

import "time"

// staleness computes an upper bound for the age of a follower's data. The leader reports its commit
// index in response to a probe. Once this node has applied that index, its data is at least as new
// as the probe. Contact with the leader alone would prove nothing, because a node that is catching
// up is in contact all the time.
type staleness struct {
	fresh     time.Time // the data is at least as new as this
	commit    uint64    // once this index is applied, fresh becomes probeSent
	probeSent time.Time // zero if no index is pending
}

// update records the commit index that the leader reported in response to a probe. sent is when the
// probe was sent, and applied is this node's last applied index.
func (s *staleness) update(commit uint64, sent time.Time, applied uint64) {
	s.check(applied)
	if s.probeSent.IsZero() { // otherwise keep waiting for the earlier index
		s.commit, s.probeSent = commit, sent
		s.check(applied)
	}
}

// check advances fresh if the pending commit index has been applied.
func (s *staleness) check(applied uint64) {
	if !s.probeSent.IsZero() && applied >= s.commit {
		s.fresh, s.probeSent = s.probeSent, time.Time{}
	}
}

// Staleness returns an upper bound for the age of this follower's data. It returns false until the
// node has caught up with a leader for the first time.
func (p *Prober) Staleness() (time.Duration, bool) {
	applied := p.cfg.Self().Applied
	p.mu.Lock()
	defer p.mu.Unlock()
	p.staleness.check(applied)
	if p.staleness.fresh.IsZero() {
		return 0, false
	}
	return time.Since(p.staleness.fresh), true
}
