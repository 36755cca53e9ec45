package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/backoff"
	"pingd/kv/replica/membership"
)

// PrepareStop prepares the node to stop, even if ctx is already done. If the node is the leader, it
// transfers its leadership. The node keeps serving during and after the transfer, by forwarding
// commands to the new leader. Only the first call has an effect.
func (r *Replica) PrepareStop(ctx context.Context) {
	if r.stopping.Swap(true) || !r.route().Self || r.voterCount() < 2 || !r.majorityIsRunning() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), transferWait)
	defer cancel()
	if err := r.transferAsLeader(ctx, ""); err != nil {
		r.log.Debug("could not transfer the leadership", "err", err)
		return
	}
	for r.route().Name == "" && r.majorityIsRunning() && ctx.Err() == nil { // until the next leader is known
		backoff.Sleep(ctx, time.Millisecond)
	}
	r.log.Debug("transferred the leadership")
}

// majorityIsRunning reports whether enough voters are still running to elect a leader and to commit.
func (r *Replica) majorityIsRunning() bool {
	gone := 0
	for _, s := range r.members.Others() {
		if s.Suffrage == raft.Voter && r.prober.Disconnected(string(s.ID)) {
			gone++
		}
	}
	n := r.voterCount()
	return n-gone > n/2
}

// mayCommit reports whether commands can still be committed while this node stops. That requires a
// running majority, in which some node is the leader or may become the leader.
func (r *Replica) mayCommit() bool {
	if !r.majorityIsRunning() {
		return false
	}
	mayLead := func(s raft.Server) bool {
		name := string(s.ID)
		seen, _ := r.prober.LastSeen(name)
		return s.Suffrage == raft.Voter && !r.prober.Disconnected(name) && (!seen.State.Stops || seen.State.IsLeader)
	}
	return r.route().Self || slices.ContainsFunc(r.members.Others(), mayLead)
}

// exitedAfter is how long the connections to other nodes must be lost before those nodes count as
// exited. A connection that has merely broken is replaced sooner.
const exitedAfter = 2 * membership.ProbeInterval

// AwaitStranded is called after PrepareStop. It waits until ctx is done or this node is stranded,
// which means that no command can be committed any more, as when the complete cluster is being
// stopped.
func (r *Replica) AwaitStranded(ctx context.Context) {
	r.awaitUnlessStranded(ctx, func() bool { return false })
}

// drain waits for commands in flight.
func (r *Replica) drain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainWait)
	defer cancel()
	r.awaitUnlessStranded(ctx, r.proposer.Idle)
}

// awaitUnlessStranded polls until done returns true, this node is stranded or ctx is done.
func (r *Replica) awaitUnlessStranded(ctx context.Context, done func() bool) {
	for lastCouldCommit := time.Now(); !done() && !r.stranded.Load() && ctx.Err() == nil; backoff.Sleep(ctx, time.Millisecond) {
		if r.mayCommit() {
			lastCouldCommit = time.Now()
		} else if time.Since(lastCouldCommit) >= exitedAfter {
			r.stranded.Store(true)
		}
	}
}

// stop stops all components of the node. It waits for Raft only for a limited time, because Raft
// may be stuck in a write to a failed disk. failed is set if the node stops because of an error.
func (r *Replica) stop(ctx context.Context, stopBus func(), failed bool) error {
	r.cancel()
	node := r.raftNode()
	down := make(chan error, 1)
	if node != nil {
		go func() { down <- node.Shutdown().Error() }()
	} else {
		down <- nil
	}
	if failed {
		// Followers must not get more heartbeats (hashicorp/raft#503).
		stopBus()
	}
	wait := shutdownWait / 5 // Raft may be waiting for other nodes; closing the bus releases it
	if !r.majorityIsRunning() {
		wait = 0
	}
	forceBusStop := time.AfterFunc(wait, stopBus)
	defer forceBusStop.Stop()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownWait)
	defer cancel()
	select {
	case err := <-down:
		close(r.raftEnded)
		if err != nil {
			return fmt.Errorf("stop raft: %w", err)
		}
	case <-ctx.Done():
		if r.raftTransport != nil {
			_ = r.raftTransport.Close()
		}
		return errors.New("stop raft: timed out")
	}
	if r.raftTransport != nil {
		_ = r.raftTransport.Close() // always nil
		r.raftTransport.CloseStreams()
	}
	r.mu.Lock()
	r.stopped = true
	r.mu.Unlock()
	stopBus()
	r.wg.Wait()
	return r.store.Close()
}
