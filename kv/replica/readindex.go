package replica

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// errNotLeader means that this node could not confirm that it is the leader.
var errNotLeader = errors.New("not the leader")

// leaderState is the part of Raft's state that is needed to confirm the leadership.
type leaderState struct {
	isLeader     bool
	term, commit uint64
	voters       int           // number of voters
	others       []raft.Server // the voters other than this node
}

// readIndexNode is the part of a Replica that a readIndex needs. Tests replace it.
type readIndexNode interface {
	leaderState() leaderState
	// askTerm asks a voter whether it is still in term. It calls vote once, at the latest when ctx
	// is done.
	askTerm(ctx context.Context, voter raft.Server, term uint64, vote func(yes bool))
	spawn(f func()) bool
}

// readIndex confirms that its node is still the leader, so that the node may serve reads without
// writing a log entry (Raft dissertation, section 6.4). It is safe for concurrent use.
//
// By default it asks every voter whether it is still in the leader's term. If a majority confirms,
// no other leader had been elected when they responded. This needs no clock. All waiting reads
// share one such round. raft.VerifyLeader would not be enough, because it may count the response to
// a heartbeat that was sent before the read arrived.
//
// With a lease it relies on heartbeats instead. A voter that has accepted a heartbeat votes for no
// other node until it has missed heartbeats for an election timeout. The heartbeats of a majority
// therefore cover reads for a part of that time, counted from when they were sent:
//
//	heartbeat sent ──▶ accepted by a voter ───────────── votes again, at the earliest
//	     │◀──────── lease: 3/4 of the election timeout ──▶│◀─ margin ─▶│
//
// This argument has three gaps. In a leadership transfer the next leader is elected without
// waiting, so endLease ends the lease for the rest of the term. A voter that restarts has forgotten
// its leader, so it delays its vote (see Replica.voteDelay). And a suspended machine must notice
// that time has passed, so the clock keeps running during suspension.
type readIndex struct {
	node       readIndexNode
	clock      func() time.Duration
	lease      time.Duration // 0 if every read needs a round
	heartbeats heartbeatTimes

	mu      sync.Mutex
	next    *confirmationRound // the round that has not started yet; nil if no read is waiting
	running bool
}

func newReadIndex(node readIndexNode, clock func() time.Duration, lease time.Duration) *readIndex {
	return &readIndex{node: node, clock: clock, lease: lease}
}

// confirmationRound is one poll of all voters. It is shared by all reads that are waiting when it
// starts.
type confirmationRound struct {
	done        chan struct{}
	index, term uint64
	err         error
}

// roundWait is the timeout for one round.
const roundWait = time.Second

// get returns the leader's commit index, read at or after the call, and its term. The caller may
// serve reads once the entry at that index and an entry of that term have been applied. get returns
// errNotLeader or the error of ctx.
func (r *readIndex) get(ctx context.Context) (index, term uint64, err error) {
	if index, term, ok := r.indexWithoutRound(); ok {
		return index, term, nil
	}
	r.mu.Lock()
	if r.next == nil {
		r.next = &confirmationRound{done: make(chan struct{})}
	}
	round := r.next
	if !r.running {
		r.running = r.node.spawn(r.run)
	}
	running := r.running
	r.mu.Unlock()
	if !running {
		return 0, 0, errNotLeader // the node is stopping
	}
	select {
	case <-round.done:
		return round.index, round.term, round.err
	case <-ctx.Done():
		return 0, 0, ctx.Err()
	}
}

// indexWithoutRound returns the result of get if no other node has to be asked, because the lease
// is valid or this node is a majority by itself.
func (r *readIndex) indexWithoutRound() (index, term uint64, ok bool) {
	if r.lease > 0 {
		return r.indexFromLease()
	}
	s := r.node.leaderState()
	return s.commit, s.term, s.isLeader && s.voters > 0 && s.votesNeeded() <= 0
}

// run performs one round after another while reads are waiting.
func (r *readIndex) run() {
	for {
		r.mu.Lock()
		current := r.next
		r.next = nil
		if current == nil {
			r.running = false
			r.mu.Unlock()
			return
		}
		r.mu.Unlock()
		current.index, current.term, current.err = r.confirmLeadership()
		close(current.done)
	}
}

func (r *readIndex) confirmLeadership() (index, term uint64, err error) {
	s := r.node.leaderState()
	if !s.isLeader {
		return 0, 0, errNotLeader
	}
	if needed := s.votesNeeded(); needed > 0 && !r.pollVoters(s.others, s.term, needed) {
		return 0, 0, errNotLeader
	}
	if after := r.node.leaderState(); !after.isLeader || after.term != s.term {
		return 0, 0, errNotLeader
	}
	return s.commit, s.term, nil
}

// votesNeeded returns how many other voters are needed for a majority. This node counts toward the
// majority only if it is a voter.
func (s *leaderState) votesNeeded() int { return s.voters/2 + 1 - (s.voters - len(s.others)) }

// pollVoters asks voters whether they are still in term. It returns as soon as needed of them have
// confirmed, or that has become impossible.
func (r *readIndex) pollVoters(voters []raft.Server, term uint64, needed int) bool {
	ctx, cancel := context.WithTimeout(context.Background(), roundWait)
	defer cancel()
	votes := make(chan bool, len(voters))
	for _, v := range voters {
		r.node.askTerm(ctx, v, term, func(yes bool) { votes <- yes })
	}
	for left := len(voters); left >= needed && needed > 0; left-- {
		select {
		case yes := <-votes:
			if yes {
				needed--
			}
		case <-ctx.Done():
			return false
		}
	}
	return needed <= 0
}
