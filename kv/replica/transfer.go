package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/backoff"
	"pingd/kv/replica/membership"
	"pingd/kv/replica/transport"
)

// transferTry bounds one try to hand leadership over.
const transferTry = time.Second

// transferAsLeader hands leadership over to the named node, with a second try, or to any other one.
//
// It does not use Raft's own transfer. If the leader is deposed during one, that may never end, and the
// node can commit nothing when it leads again (hashicorp/raft#696). And entries that follow the last one
// that the next leader has make it lose the election (hashicorp/raft#581).
//
//	wait until the next leader has nearly all entries
//	hold new ones back ──▶ it has all ──▶ raft.TimeoutNow: it starts an election ──▶ this node follows
func (r *Replica) transferAsLeader(ctx context.Context, name string) error {
	select {
	case r.transfers <- struct{}{}:
		defer func() { <-r.transfers }()
	case <-ctx.Done():
		return ctx.Err()
	}
	to := []string{name}
	if others := r.successors(); name == "" && len(others) > 0 {
		to = others
	}
	var err error
	for try := range max(2, len(to)) {
		err = r.tryTransfer(ctx, to[try%len(to)])
		if err == nil || errors.Is(err, ErrUnknown) || !r.route().Self || ctx.Err() != nil {
			break
		}
	}
	return err
}

func (r *Replica) tryTransfer(ctx context.Context, name string) error {
	node := r.raftNode()
	if node == nil || !r.route().Self {
		return ErrNoLeader
	}
	if name == r.cfg.Name {
		return nil
	}
	to, known := r.members.Server(name)
	if !known || to.Suffrage != raft.Voter {
		return fmt.Errorf("transfer leadership to %q: %w that votes", name, ErrUnknown)
	}
	ctx, cancel := context.WithTimeout(ctx, transferTry)
	defer cancel()
	if err := r.transferTo(ctx, node, to); err != nil {
		return fmt.Errorf("transfer leadership to %s: %w", name, err)
	}
	return nil
}

func (r *Replica) transferTo(ctx context.Context, node *raft.Raft, to raft.Server) error {
	if err := r.awaitLog(ctx, node, to, nearlyCaughtUp); err != nil {
		return err
	}
	// An entry that takes longer waits for this node's disk. It has been sent, and the next leader commits it.
	appended, cancel := context.WithTimeout(ctx, transferTry/2)
	defer cancel()
	release := r.proposer.Hold(appended)
	defer release()
	defer context.AfterFunc(ctx, release)() // TimeoutNow may take longer
	if err := r.awaitLog(ctx, node, to, 0); err != nil {
		return err
	}
	term := node.CurrentTerm()
	r.readIndex.endLease(term) // the next leader is elected without regard to it
	if err := r.raftTransport.TimeoutNow(to.ID, to.Address, r.timeoutNow(), &raft.TimeoutNowResponse{}); err != nil {
		return fmt.Errorf("ask it to start an election: %w", err)
	}
	r.transferTerm.Store(term + 1)
	for node.State() == raft.Leader && node.CurrentTerm() == term {
		if ctx.Err() != nil || r.prober.Disconnected(string(to.ID)) {
			return errors.New("it was not elected in time")
		}
		backoff.Sleep(ctx, time.Millisecond)
	}
	return nil
}

// awaitLog waits until a follower has all but missing entries of this leader's log.
func (r *Replica) awaitLog(ctx context.Context, node *raft.Raft, to raft.Server, missing uint64) error {
	conn, err := r.control.Get(ctx, string(to.ID), r.members.Addr(to))
	if err != nil {
		return err
	}
	for {
		b, err := conn.Call(ctx, transport.KindState, nil)
		if err != nil {
			return fmt.Errorf("ask it for its state: %w", err)
		}
		s, ok := membership.ParseNodeState(b)
		if s.Stops {
			return errors.New("it is about to end, or its data has diverged")
		}
		if ok && s.Term == node.CurrentTerm() && s.Last+missing >= node.LastIndex() {
			return nil
		}
		if !backoff.Sleep(ctx, time.Millisecond) {
			return errors.New("it lacks entries of the log")
		}
	}
}

// timeoutNow returns the request that makes Raft on a node start an election at once.
func (r *Replica) timeoutNow() *raft.TimeoutNowRequest {
	return &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(r.cfg.Name), Addr: []byte(r.cfg.Self.Raft),
	}}
}

// successors returns the other voters in the order in which a transfer that names none tries them: first
// those that answer, have disk space, and neither yield nor stop, each with the longest log first.
func (r *Replica) successors() []string {
	type candidate struct {
		name      string
		answers   bool
		mayLead   bool
		lastEntry uint64
	}
	var all []candidate
	for _, s := range r.members.Others() {
		if s.Suffrage != raft.Voter {
			continue
		}
		name := string(s.ID)
		seen, known := r.prober.LastSeen(name)
		all = append(all, candidate{
			name: name, answers: known && r.prober.SilentFor(name) == 0 && !r.prober.Disconnected(name),
			mayLead: !seen.State.LowDisk && !seen.State.Yields && !seen.State.Stops, lastEntry: seen.State.Last,
		})
	}
	slices.SortFunc(all, func(a, b candidate) int {
		return cmp.Or(compareBool(b.answers, a.answers), compareBool(b.mayLead, a.mayLead), cmp.Compare(b.lastEntry, a.lastEntry))
	})
	names := make([]string, len(all))
	for i, c := range all {
		names[i] = c.name
	}
	return names
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	default:
		return -1
	}
}
