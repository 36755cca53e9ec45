package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// After each error the library waits longer before it sends entries to a node again, up to 10 s, even if
// the node has long been back. So the error of a request is returned only once the node answers heartbeats,
// which are never far apart: however long it was away, that is one error.

// answers tells when nodes answer heartbeats.
type answers struct {
	mu   sync.Mutex
	next map[raft.ServerID]chan struct{} // closed at the next answer
}

// after returns a channel that is closed at the next answer of a node.
func (a *answers) after(id raft.ServerID) <-chan struct{} {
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

func (a *answers) note(id raft.ServerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if next := a.next[id]; next != nil {
		close(next)
		delete(a.next, id)
	}
}

// sendEntries sends a request with entries.
func (t *RaftTransport) sendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.cfg.DiskHangs() {
		return ErrCannotLead
	}
	err := fresh(func() error { return t.Network.AppendEntries(id, t.target(id, target), args, resp) })
	if err != nil {
		t.awaitAnswer(id, args.Term)
	}
	return err
}

// leadsInterval is how long an error is kept at most after this node has stopped sending entries.
const leadsInterval = 100 * time.Millisecond

// awaitAnswer waits until a node answers a heartbeat, or this one need not send it entries any more.
func (t *RaftTransport) awaitAnswer(id raft.ServerID, term uint64) {
	answered := t.answers.after(id)
	check := time.NewTicker(leadsInterval)
	defer check.Stop()
	for t.cfg.Replicates(string(id), term) {
		select {
		case <-check.C:
		case <-answered:
			return
		case <-t.cfg.Ctx.Done():
			return
		}
	}
}
