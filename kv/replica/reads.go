package replica

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/backoff"
	"pingd/kv/engine"
	"pingd/kv/replica/transport"
)

// readAsLeader serves reads from this node's engine. It first confirms that this node is the leader
// and has applied everything that was acknowledged before the call. After an error, another node
// may be the leader.
func (r *Replica) readAsLeader(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	read, err := r.confirmRead(ctx)
	if err != nil {
		return err
	}
	read(cmds, out)
	return nil
}

// confirmRead performs the checks of readAsLeader and returns the function that reads. Several
// requests can then share one confirmation.
func (r *Replica) confirmRead(ctx context.Context) (read func([]engine.Command, *engine.Replies), err error) {
	if r.checker.Diverged() {
		return nil, errNotLeader
	}
	index, term, err := r.readIndex.get(ctx)
	if err != nil {
		return nil, err
	}
	wait, cancel := context.WithTimeout(ctx, r.cfg.RouteWait)
	defer cancel()
	if err := r.fsm.Wait(wait, index, term); err != nil {
		return nil, errNotLeader
	}
	byClock, err := r.awaitExpiry(wait)
	if err != nil {
		return nil, errNotLeader
	}
	return r.readFunc(byClock), nil
}

// readFunc returns the function that reads after a confirmation. Normally a key is visible until a
// log entry has removed it. If byClock is set, the log cannot be written, so the function also
// hides the keys that expired more than fullDiskGrace ago.
func (r *Replica) readFunc(byClock bool) func([]engine.Command, *engine.Replies) {
	now := r.now()
	if byClock {
		return func(cmds []engine.Command, out *engine.Replies) {
			r.engine.ReadStalled(now.Add(-fullDiskGrace).UnixMilli(), cmds, out)
		}
	}
	return func(cmds []engine.Command, out *engine.Replies) { r.engine.ReadSettled(now.UnixMilli(), cmds, out) }
}

// expiryGrace is how late a key may expire. A key expires by a log entry, which takes as long as a
// write.
const expiryGrace = 50 * time.Millisecond

// fullDiskGrace is how late a key may expire while the leader's disk is full. No entry can be
// written then, so reads hide expired keys by the leader's clock. Once there is space again, the
// log decides again. The log may be late by 2*lowDiskInterval, and may follow the clock of another
// leader. A key that a reader has seen expire must not come back, so the clock has to decide later
// than the log would.
const fullDiskGrace = 2*lowDiskInterval + time.Second

// awaitExpiry waits until the log has removed all keys that are overdue by more than the grace
// period. byClock reports that the log cannot be written, so the clock has to decide which keys
// have expired.
func (r *Replica) awaitExpiry(ctx context.Context) (byClock bool, err error) {
	for !r.logStalled() {
		late := r.engine.Overdue(r.now().UnixMilli())
		// On a nearly full disk, entries that expire keys are written only once per
		// lowDiskInterval.
		if late <= expiryGrace || (late <= 2*lowDiskInterval && r.space.isLow()) {
			return false, nil
		}
		r.proposer.Wake()
		backoff.Sleep(ctx, retryInterval)
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
	}
	return true, nil
}

// ReadLocal serves read-only commands from this node's own data, which is at most Config.StaleBound
// older than the leader's. It returns ErrStale if that is not certain.
func (r *Replica) ReadLocal(cmds []engine.Command, out *engine.Replies) error {
	if r.checker.Diverged() {
		return ErrDiverged
	}
	age, ok := r.readIndex.quorumAge() // ok only on the leader
	if !ok || !r.hasAppliedOwnTerm() {
		age, ok = r.prober.Staleness()
	}
	if !ok || age > r.cfg.StaleBound {
		return ErrStale
	}
	// Full disks have stalled the log, so backends could not renew their registrations. ReadStalled
	// keeps those keys visible.
	if r.stall.extensionNeeded.Load() {
		r.engine.ReadStalled(r.now().UnixMilli(), cmds, out)
		return nil
	}
	r.engine.Read(r.now().UnixMilli(), cmds, out)
	return nil
}

// hasAppliedOwnTerm reports whether an entry of the current term has been applied. Until then, a
// new leader may lack writes that earlier leaders acknowledged.
func (r *Replica) hasAppliedOwnTerm() bool {
	_, term := r.fsm.Applied()
	node := r.raftNode()
	return node != nil && term == node.CurrentTerm()
}

// leaderState implements readIndexNode.
func (r *Replica) leaderState() leaderState {
	node := r.raftNode()
	if node == nil {
		// After a restart, another node may still treat this node as the leader.
		return leaderState{}
	}
	s := leaderState{isLeader: node.State() == raft.Leader, term: node.CurrentTerm(), commit: r.commitIndex()}
	for _, v := range node.GetConfiguration().Configuration().Servers {
		if v.Suffrage != raft.Voter {
			continue
		}
		s.voters++
		if string(v.ID) != r.cfg.Name {
			v.Address = raft.ServerAddress(r.members.Addr(v))
			s.others = append(s.others, v)
		}
	}
	return s
}

// askTerm asks a voter whether it is still in term, and calls vote once. It never blocks.
func (r *Replica) askTerm(ctx context.Context, voter raft.Server, term uint64, vote func(bool)) {
	name, addr := string(voter.ID), string(voter.Address)
	question := binary.AppendUvarint(nil, term)
	then := func(status byte, _ []byte, err error) { vote(err == nil && status == transport.StatusOK) }
	if conn := r.control.TryGet(ctx, name, addr); conn != nil {
		if conn.Start(transport.KindTerm, question, then) != nil {
			vote(false)
		}
		return
	}
	if !r.spawn(func() {
		conn, err := r.control.Get(ctx, name, addr)
		if err != nil || conn.Start(transport.KindTerm, question, then) != nil {
			vote(false)
		}
	}) {
		vote(false)
	}
}

// handleTerm handles transport.KindTerm, the request of askTerm. It confirms the term only if the
// other members have cleared this process to vote, because a restored copy of a node may have
// forgotten a later term.
func (r *Replica) handleTerm(payload []byte, reply func(byte, []byte)) {
	term, n := binary.Uvarint(payload)
	node := r.raftNode()
	if n <= 0 || node == nil || node.CurrentTerm() != term || !r.members.HasClearance() {
		reply(transport.StatusError, nil)
		return
	}
	reply(transport.StatusOK, nil)
}
