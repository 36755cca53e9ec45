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

// transferAttemptWait is the timeout for one attempt to transfer the leadership.
const transferAttemptWait = time.Second

// transferAsLeader transfers the leadership to the named node, with one retry. If name is empty, it
// tries each of the other voters.
//
// It does not use Raft's own transfer, which has two bugs. If the leader is deposed during the
// transfer, the transfer may never finish, and the node can commit nothing when it is the leader
// again (hashicorp/raft#696). And entries that are appended during the transfer make the successor
// lose the election (hashicorp/raft#581). The steps are:
//
//	wait until the successor has nearly all entries
//	hold new entries back, and wait until it has all of them
//	send raft.TimeoutNow, which makes it start an election
//	wait until this node has become a follower
func (r *Replica) transferAsLeader(ctx context.Context, name string) error {
	select {
	// Only one transfer runs at a time.
	case r.transferring <- struct{}{}:
		defer func() { <-r.transferring }()
	case <-ctx.Done():
		return ctx.Err()
	}
	targets := []string{name}
	if others := r.successors(); name == "" && len(others) > 0 {
		targets = others
	}
	var err error
	for try := range max(2, len(targets)) {
		err = r.tryTransfer(ctx, targets[try%len(targets)])
		if err == nil || errors.Is(err, ErrUnknown) || !r.route().Self || ctx.Err() != nil {
			break
		}
	}
	return err
}

// tryTransfer makes one attempt to transfer the leadership to the named node.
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
	ctx, cancel := context.WithTimeout(ctx, transferAttemptWait)
	defer cancel()
	if err := r.transferTo(ctx, node, to); err != nil {
		return fmt.Errorf("transfer leadership to %s: %w", name, err)
	}
	return nil
}

// transferTo performs the steps that are listed at transferAsLeader.
func (r *Replica) transferTo(ctx context.Context, node *raft.Raft, to raft.Server) error {
	if err := r.awaitFollowerLog(ctx, node, to, nearlyCaughtUp); err != nil {
		return err
	}
	// Hold keeps new entries out of the log until release is called. It first waits for the entry
	// that is being appended, but only for half of the attempt. An entry that takes longer is
	// waiting for this node's disk. It has already been sent, and the next leader will commit it.
	appended, cancel := context.WithTimeout(ctx, transferAttemptWait/2)
	defer cancel()
	release := r.proposer.Hold(appended)
	defer release()
	// TimeoutNow ignores ctx and may block, so also release the entries as soon as ctx ends.
	defer context.AfterFunc(ctx, release)()
	if err := r.awaitFollowerLog(ctx, node, to, 0 /* missing */); err != nil {
		return err
	}
	term := node.CurrentTerm()
	// Stop serving reads under the leader's lease, because the successor will be elected without
	// waiting for that lease to expire.
	r.readIndex.endLease(term)
	if err := r.raftTransport.TimeoutNow(to.ID, to.Address, r.timeoutNow(), &raft.TimeoutNowResponse{}); err != nil {
		return fmt.Errorf("ask it to start an election: %w", err)
	}
	// The node's status reports which term began with a transfer rather than a failover.
	r.transferTerm.Store(term + 1)
	for node.State() == raft.Leader && node.CurrentTerm() == term {
		if ctx.Err() != nil || r.prober.Disconnected(string(to.ID)) {
			return errors.New("it was not elected in time")
		}
		backoff.Sleep(ctx, time.Millisecond)
	}
	return nil
}

// awaitFollowerLog waits until a follower lacks at most missing entries of this leader's log.
func (r *Replica) awaitFollowerLog(ctx context.Context, node *raft.Raft, to raft.Server, missing uint64) error {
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
			return errors.New("it is about to exit, or its data has diverged")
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

// successors returns the other voters in the order in which a transfer without a named target tries
// them. Reachable nodes come first. Among them, nodes that may lead come first: they have disk
// space, have not asked that another node leads (Yields), and are not stopping. Then the longest
// log decides.
func (r *Replica) successors() []string {
	type candidate struct {
		name      string
		reachable bool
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
			name: name, reachable: known && r.prober.SilentFor(name) == 0 && !r.prober.Disconnected(name),
			mayLead: !seen.State.LowDisk && !seen.State.Yields && !seen.State.Stops, lastEntry: seen.State.Last,
		})
	}
	slices.SortFunc(all, func(a, b candidate) int {
		return cmp.Or(compareBool(b.reachable, a.reachable), compareBool(b.mayLead, a.mayLead), cmp.Compare(b.lastEntry, a.lastEntry))
	})
	names := make([]string, len(all))
	for i, c := range all {
		names[i] = c.name
	}
	return names
}

// compareBool orders false before true.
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
