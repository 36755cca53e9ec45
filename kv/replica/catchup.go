package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/backoff"
	"pingd/kv/replica/transport"
)

// catchUpWait is how long CatchUp waits for a leader and for the entries that this node lacks.
const catchUpWait = 7 * time.Second

// catchUpRounds lets any node serve linearizable reads from its own data.
//
// The node needs a read index: a log index that covers every write acknowledged before the read
// began. Asking the leader once per read would cost a round trip each, so reads share a round. A
// read must not join a round whose request is already on its way, because the leader may have
// chosen the index before the read began. Reads therefore join the next round, and one goroutine
// starts that round when the previous request has ended. This goroutine also owns all timers, so
// a read costs only a lock and a wait on a channel.
type catchUpRounds struct {
	// selfConfirming is set if the last round needed no other node, because this node is the only
	// voter or holds a lease. A read then tries to do without a round.
	selfConfirming atomic.Bool

	mu      sync.Mutex
	next    *catchUpRound // the round that has not started yet; nil if no read is waiting
	running bool          // runCatchUpRounds is running
}

// catchUpRound is shared by the reads that began before it started.
type catchUpRound struct {
	deadline time.Time
	done     chan struct{}
	err      error // valid once done is closed
}

// readPoint is what a node must have applied to serve a read: the entry at index, and an entry of
// at least the given term.
type readPoint struct{ index, term uint64 }

// CatchUp waits until this node has applied every write that any node acknowledged before the call.
// It waits through a failover, and concurrent calls share one request to the leader. It returns
// ErrNoLeader, ErrClosed, ErrDiverged or the error of ctx.
func (r *Replica) CatchUp(ctx context.Context) error {
	if r.checker.Diverged() {
		return ErrDiverged
	}
	rounds := &r.catchUps
	if rounds.selfConfirming.Load() {
		if index, term, ok := r.readIndex.indexWithoutRound(); ok && r.fsm.Reached(index, term) {
			return nil
		}
	}
	rounds.mu.Lock()
	if !rounds.running {
		if rounds.running = r.spawn(r.runCatchUpRounds); !rounds.running {
			rounds.mu.Unlock()
			return ErrClosed
		}
	}
	if rounds.next == nil {
		rounds.next = &catchUpRound{deadline: time.Now().Add(catchUpWait), done: make(chan struct{})}
	}
	round := rounds.next
	rounds.mu.Unlock()
	select {
	case <-round.done:
		return round.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// runCatchUpRounds obtains one read index after another while reads are waiting. After a failed
// attempt, the next attempt serves the earlier rounds too.
func (r *Replica) runCatchUpRounds() {
	var waiting []*catchUpRound // oldest first
	for {
		if waiting = r.catchUps.takeNext(waiting); len(waiting) == 0 {
			return
		}
		point, err := r.obtainReadPoint()
		switch {
		case err == nil:
			r.finishWhenApplied(waiting, point)
			waiting = nil
		case !backoff.Sleep(r.ctx, retryInterval):
			finishRounds(waiting, ErrClosed)
			waiting = nil
		default:
			now, overdue := time.Now(), 0
			for overdue < len(waiting) && !now.Before(waiting[overdue].deadline) {
				overdue++
			}
			finishRounds(waiting[:overdue], ErrNoLeader)
			waiting = waiting[overdue:]
		}
	}
}

// takeNext appends the next round to waiting. If the result is empty, the caller must exit.
func (c *catchUpRounds) takeNext(waiting []*catchUpRound) []*catchUpRound {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next != nil {
		waiting, c.next = append(waiting, c.next), nil
	}
	c.running = len(waiting) > 0
	return waiting
}

func finishRounds(rounds []*catchUpRound, err error) {
	for _, round := range rounds {
		round.err = err
		close(round.done)
	}
}

// finishWhenApplied finishes rounds once this node has reached point. It does not block, so that
// the next request is on its way while this node applies entries.
func (r *Replica) finishWhenApplied(rounds []*catchUpRound, point readPoint) {
	if r.fsm.Reached(point.index, point.term) {
		finishRounds(rounds, nil)
		return
	}
	if !r.spawn(func() {
		ctx, cancel := context.WithDeadline(r.ctx, rounds[len(rounds)-1].deadline)
		defer cancel()
		switch err := r.fsm.Wait(ctx, point.index, point.term); {
		case err == nil:
			finishRounds(rounds, nil)
		case r.ctx.Err() != nil:
			finishRounds(rounds, ErrClosed)
		default:
			finishRounds(rounds, ErrNoLeader)
		}
	}) {
		finishRounds(rounds, ErrClosed)
	}
}

// obtainReadPoint makes one attempt to learn what covers all writes acknowledged before the call.
func (r *Replica) obtainReadPoint() (point readPoint, err error) {
	to := r.route()
	selfConfirming := false
	switch {
	case to.Self:
		point.index, point.term, selfConfirming = r.readIndex.indexWithoutRound()
		if !selfConfirming {
			point.index, point.term, err = r.readIndex.confirmLeadership()
		}
	case to.Addr == "":
		err = ErrNoLeader
	default:
		point.index, err = r.askForIndex(r.ctx, to.Name, to.Addr)
	}
	r.catchUps.selfConfirming.Store(selfConfirming)
	return point, err
}

// askForIndex asks the named leader for a read index. It gives up when this node no longer follows
// that leader, or after Config.RouteWait.
//
// The request carries this node's term, on the same condition as a response to askTerm. The leader
// counts it as this node's confirmation (see handleIndex). Leaders that run 0.2 ignore it.
func (r *Replica) askForIndex(ctx context.Context, name, addr string) (uint64, error) {
	conn := r.control.TryGet(ctx, name, addr)
	if conn == nil {
		return 0, ErrNoLeader
	}
	var ownTerm []byte
	if r.members.HasClearance() {
		ownTerm = binary.AppendUvarint(nil, r.currentTerm())
	}
	indexes := make(chan uint64, 1) // closed if the request fails
	err := conn.Start(transport.KindIndex, ownTerm, func(status byte, payload []byte, err error) {
		if index, n := binary.Uvarint(payload); err == nil && status == transport.StatusOK && n > 0 {
			indexes <- index
		}
		close(indexes)
	})
	if err != nil {
		return 0, err
	}
	check := time.NewTicker(retryInterval)
	defer check.Stop()
	for waited := time.Duration(0); waited < r.cfg.RouteWait && r.route().Name == name; waited += retryInterval {
		select {
		case index, ok := <-indexes:
			if !ok {
				return 0, errNoIndex
			}
			return index, nil
		case <-check.C:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	return 0, ErrNoLeader
}

var errNoIndex = errors.New("the leader has not sent a read index")

// handleIndex handles transport.KindIndex. It also sends the commit index to the node that asks,
// which would otherwise wait for the next entry or for Config.CommitTimeout.
func (r *Replica) handleIndex(ctx context.Context, from transport.Sender, payload []byte, reply func(byte, []byte)) {
	respond := func(index uint64) {
		r.raftTransport.SendCommitTo(raft.ServerID(from.Name), index)
		reply(transport.StatusOK, binary.AppendUvarint(nil, index))
	}
	if index, ok := r.indexConfirmedBy(from, payload); ok {
		respond(index)
		return
	}
	r.inBackground(ctx, reply, func() {
		index, err := r.confirmedIndex(ctx)
		if err != nil {
			reply(transport.StatusError, []byte(err.Error()))
			return
		}
		respond(index)
	})
}

// indexConfirmedBy returns a read index without asking the voters, if the sender of a request and
// this leader are a majority, as in a cluster of three. payload holds the term that the sender was
// in after its reads began. If that is this leader's term, no later leader had been elected by then.
func (r *Replica) indexConfirmedBy(from transport.Sender, payload []byte) (index uint64, ok bool) {
	term, n := binary.Uvarint(payload)
	if n <= 0 {
		return 0, false
	}
	_, appliedTerm := r.fsm.Applied() // read first: the commit index must be from after an entry of this term
	s := r.leaderState()
	if !s.isLeader || s.term != term || appliedTerm != term || s.votesNeeded() != 1 {
		return 0, false
	}
	isVoter := slices.ContainsFunc(s.others, func(v raft.Server) bool { return string(v.ID) == from.Name })
	record, _ := r.fsm.Member(from.Name)
	return s.commit, isVoter && record.Instance == from.Instance
}
