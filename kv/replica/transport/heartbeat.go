package transport

import (
	"sync"

	"github.com/hashicorp/raft"
)

// isHeartbeat recognizes heartbeats as the library does.
func isHeartbeat(a *raft.AppendEntriesRequest) bool {
	return a.Term != 0 && a.PrevLogEntry == 0 && a.PrevLogTerm == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0
}

// heartbeat sends a heartbeat and waits for its answer. If this node resigns it returns
// without one, and the heartbeat remains in flight.
func (t *RaftTransport) heartbeat(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.cfg.DiskHangs() {
		return ErrCannotLead
	}
	resigns, leads := t.resignation.watch(args.Term)
	if !leads {
		*resp = raft.AppendEntriesResponse{Term: args.Term}
		return nil
	}
	type answer struct {
		raft.AppendEntriesResponse
		err error
	}
	answered := make(chan answer, 1)
	req := *args
	if !t.cfg.Spawn(func() {
		sent := t.cfg.Clock()
		var a answer
		a.err = fresh(func() error {
			return t.Network.AppendEntries(id, t.target(id, target), &req, &a.AppendEntriesResponse)
		})
		if a.err != nil {
			t.failures.Add(1)
		} else {
			t.answers.note(id)
		}
		if a.err == nil && a.Success && a.Term == req.Term {
			t.cfg.OnHeartbeat(string(id), req.Term, sent)
		}
		answered <- a
	}) {
		return raft.ErrTransportShutdown
	}
	select {
	case a := <-answered:
		*resp = a.AppendEntriesResponse
		return a.err
	case <-resigns:
		*resp = raft.AppendEntriesResponse{Term: args.Term}
		return nil
	case <-t.cfg.Ctx.Done():
		return t.cfg.Ctx.Err()
	}
}

// Resign denies the heartbeats of a term, as a node of a later term would, so that
// raft.VerifyLeader ends the leadership of this node.
func (t *RaftTransport) Resign(term uint64) { t.resignation.resign(term) }

// resignation holds the last term in which this node has resigned.
type resignation struct {
	mu    sync.Mutex
	term  uint64
	again chan struct{} // closed at the next resignation
}

func (r *resignation) resign(term uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.term = max(r.term, term)
	if r.again != nil {
		close(r.again)
		r.again = nil
	}
}

// watch reports whether this node may still lead in term, and returns a channel that is
// closed when it resigns.
func (r *resignation) watch(term uint64) (<-chan struct{}, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.again == nil {
		r.again = make(chan struct{})
	}
	return r.again, term > r.term
}
