package replica

import (
	"slices"
	"sync"
	"time"
)

// This file implements the read lease of readIndex. A voter that has accepted a heartbeat votes for
// no other node for an election timeout. So for a part of that time (readIndex.lease) after a
// majority has accepted heartbeats, the leader can serve reads without asking the voters.

// heartbeatTimes records, for each voter, when the leader sent the last heartbeat that the voter
// accepted.
type heartbeatTimes struct {
	mu             sync.Mutex
	term           uint64
	sent           map[string]time.Duration // by voter name
	leaseEndedTerm uint64                   // the last term in which the lease was ended
}

// heartbeatAccepted records that a voter has accepted a heartbeat of the given term. sent is the
// value of r.clock when the heartbeat was sent.
func (r *readIndex) heartbeatAccepted(id string, term uint64, sent time.Duration) {
	h := &r.heartbeats
	h.mu.Lock()
	defer h.mu.Unlock()
	if term < h.term {
		return
	}
	if term > h.term || h.sent == nil {
		h.term, h.sent = term, map[string]time.Duration{}
	}
	h.sent[id] = max(sent, h.sent[id])
}

// endLease ends the lease for the rest of a term. It must be called before a leadership transfer,
// because from then on another leader may be elected at any time.
func (r *readIndex) endLease(term uint64) {
	r.heartbeats.mu.Lock()
	defer r.heartbeats.mu.Unlock()
	r.heartbeats.leaseEndedTerm = max(r.heartbeats.leaseEndedTerm, term)
}

// quorumAge returns how long ago this node was certainly the leader. That is the age of the oldest
// heartbeat that is needed for a majority, or zero if this node is a majority by itself. ok is
// false until a majority has accepted heartbeats.
func (r *readIndex) quorumAge() (age time.Duration, ok bool) {
	s := r.node.leaderState()
	return r.quorumAgeOf(&s)
}

// quorumAgeOf is quorumAge for a state that the caller has already read.
func (r *readIndex) quorumAgeOf(s *leaderState) (time.Duration, bool) {
	if !s.isLeader {
		return 0, false
	}
	needed := s.votesNeeded()
	if needed <= 0 {
		return 0, true
	}
	h := &r.heartbeats
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.term != s.term {
		return 0, false
	}
	var sentTimes []time.Duration
	for _, v := range s.others {
		if at, ok := h.sent[string(v.ID)]; ok {
			sentTimes = append(sentTimes, at)
		}
	}
	if len(sentTimes) < needed {
		return 0, false
	}
	// The newest heartbeats that complete a majority count, and the oldest of them gives the age.
	slices.Sort(sentTimes)
	return r.clock() - sentTimes[len(sentTimes)-needed], true
}

// indexFromLease returns the commit index and term at which reads may be served, if the lease is
// valid. It reads the commit index before the clock. Anything that another leader acknowledges
// comes after the lease has run out, and therefore after this call.
func (r *readIndex) indexFromLease() (index, term uint64, ok bool) {
	if r.lease <= 0 {
		return 0, 0, false
	}
	s := r.node.leaderState()
	age, ok := r.quorumAgeOf(&s)
	if !ok || age >= r.lease || r.leaseEnded(s.term) {
		return 0, 0, false
	}
	return s.commit, s.term, true
}

func (r *readIndex) leaseEnded(term uint64) bool {
	r.heartbeats.mu.Lock()
	defer r.heartbeats.mu.Unlock()
	return r.heartbeats.leaseEndedTerm >= term
}
