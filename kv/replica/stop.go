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

// HandOver prepares the node's stop, even if ctx has ended: if it leads, it hands its leadership over. It
// serves meanwhile, and after that: it forwards what it can no longer propose. Only the first call does
// anything.
func (r *Replica) HandOver(ctx context.Context) {
	if r.stops.Swap(true) || !r.route().Self || r.voters() < 2 || !r.majorityRuns() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), transferWait)
	defer cancel()
	if err := r.transferAsLeader(ctx, ""); err != nil {
		r.log.Debug("could not hand leadership over", "err", err)
		return
	}
	for r.route().Name == "" && r.majorityRuns() && ctx.Err() == nil { // until the next leader is known
		backoff.Sleep(ctx, time.Millisecond)
	}
	r.log.Debug("handed leadership over")
}

// majorityRuns reports whether enough processes of voters run to elect a leader and to commit.
func (r *Replica) majorityRuns() bool {
	gone := 0
	for _, s := range r.members.Others() {
		if s.Suffrage == raft.Voter && r.prober.Disconnected(string(s.ID)) {
			gone++
		}
	}
	n := r.voters()
	return n-gone > n/2
}

// mayCommit reports whether commands may yet be committed while this node stops: a majority runs, and
// one of it leads or may be elected.
func (r *Replica) mayCommit() bool {
	return r.majorityRuns() && (r.route().Self || slices.ContainsFunc(r.members.Others(), func(s raft.Server) bool {
		seen, _ := r.prober.LastSeen(string(s.ID))
		return s.Suffrage == raft.Voter && !r.prober.Disconnected(string(s.ID)) && (!seen.State.Stops || seen.State.IsLeader)
	}))
}

// endedAfter is how long the connections to other nodes have to be lost before these count as ended:
// a broken connection is replaced sooner.
const endedAfter = 2 * membership.ProbeInterval

// AwaitStranded waits, after HandOver, until ctx ends or no command can be committed any more, as when the
// whole cluster is stopped.
func (r *Replica) AwaitStranded(ctx context.Context) {
	r.awaitUnlessStranded(ctx, func() bool { return false })
}

// drain waits for commands in flight.
func (r *Replica) drain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainWait)
	defer cancel()
	r.awaitUnlessStranded(ctx, r.proposer.Idle)
}

func (r *Replica) awaitUnlessStranded(ctx context.Context, done func() bool) {
	for able := time.Now(); !done() && !r.stranded.Load() && ctx.Err() == nil; backoff.Sleep(ctx, time.Millisecond) {
		if r.mayCommit() {
			able = time.Now()
		} else if time.Since(able) >= endedAfter {
			r.stranded.Store(true)
		}
	}
}

// stop stops all parts of the node. It waits for Raft only for a while, because Raft
// may hang in a write to a failed disk.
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
	wait := shutdownWait / 5 // Raft may wait for other nodes
	if !r.majorityRuns() {
		wait = 0
	}
	late := time.AfterFunc(wait, stopBus)
	defer late.Stop()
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
