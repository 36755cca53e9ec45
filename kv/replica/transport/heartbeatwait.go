package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// After each error, the library waits longer before it sends entries to that node again. The wait
// grows to 10 s, even if the node has long been back. The transport therefore returns the error of
// a request only once the node responds to heartbeats again, which have no such backoff. An outage
// of any length then counts as one error.

// heartbeatWaiters lets goroutines wait until a node responds to a heartbeat.
type heartbeatWaiters struct {
	mu   sync.Mutex
	next map[raft.ServerID]chan struct{} // closed at the node's next response
}

// nextResponse returns a channel that is closed when the node next responds to a heartbeat.
func (a *heartbeatWaiters) nextResponse(id raft.ServerID) <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	next := a.next[id]
	if next == nil {
		next = make(chan struct{})
		if a.next == nil {
			a.next = map[raft.ServerID]chan struct{}{}
		}
		a.next[id] = next
	}
	return next
}

func (a *heartbeatWaiters) notify(id raft.ServerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if next := a.next[id]; next != nil {
		close(next)
		delete(a.next, id)
	}
}

// sendEntries sends a request with entries. If that fails, it waits for the node to come back
// before it returns the error.
func (t *RaftTransport) sendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.cfg.DiskHangs() {
		return ErrCannotLead
	}
	err := retryOnClosedConn(func() error { return t.Network.AppendEntries(id, t.target(id, target), args, resp) })
	if err != nil {
		t.awaitHeartbeat(id, args.Term)
	}
	return err
}

// leaderCheckInterval is how often a waiting sender checks that this node still replicates to the
// follower.
const leaderCheckInterval = 100 * time.Millisecond

// awaitHeartbeat waits until a node responds to a heartbeat, or until this node no longer
// replicates to it in term.
func (t *RaftTransport) awaitHeartbeat(id raft.ServerID, term uint64) {
	responded := t.heartbeatWaiters.nextResponse(id)
	check := time.NewTicker(leaderCheckInterval)
	defer check.Stop()
	for t.cfg.Replicates(string(id), term) {
		select {
		case <-check.C:
		case <-responded:
			return
		case <-t.cfg.Ctx.Done():
			return
		}
	}
}
