package transport

import (
	"sync"

	"github.com/hashicorp/raft"
)

// isHeartbeat reports whether req is a heartbeat, by the same rule as hashicorp/raft.
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.Term != 0 && req.PrevLogEntry == 0 && req.PrevLogTerm == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
}

// sendHeartbeat sends a heartbeat and waits for the response. If this node resigns in the meantime,
// it returns a rejection at once and leaves the heartbeat in flight.
func (t *RaftTransport) sendHeartbeat(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.cfg.DiskHangs() {
		return ErrCannotLead
	}
	resigned, mayLead := t.resignation.watch(args.Term)
	if !mayLead {
		*resp = raft.AppendEntriesResponse{Term: args.Term}
		return nil
	}
	type result struct {
		raft.AppendEntriesResponse
		err error
	}
	results := make(chan result, 1)
	req := *args
	if !t.cfg.Spawn(func() {
		sent := t.cfg.Clock()
		var res result
		res.err = retryOnClosedConn(func() error {
			return t.Network.AppendEntries(id, t.target(id, target), &req, &res.AppendEntriesResponse)
		})
		if res.err != nil {
			t.heartbeatFailures.Add(1)
		} else {
			t.heartbeatWaiters.notify(id)
		}
		// An accepted heartbeat extends the time in which this node is certain to be the leader.
		if res.err == nil && res.Success && res.Term == req.Term {
			t.cfg.OnHeartbeat(string(id), req.Term, sent)
		}
		results <- res
	}) {
		return raft.ErrTransportShutdown
	}
	select {
	case res := <-results:
		*resp = res.AppendEntriesResponse
		return res.err
	case <-resigned:
		*resp = raft.AppendEntriesResponse{Term: args.Term}
		return nil
	case <-t.cfg.Ctx.Done():
		return t.cfg.Ctx.Err()
	}
}

// Resign makes all heartbeats of the given term appear to be rejected. A call to raft.VerifyLeader
// then makes this node step down.
func (t *RaftTransport) Resign(term uint64) { t.resignation.resign(term) }

// resignation holds the last term in which this node has resigned.
type resignation struct {
	mu       sync.Mutex
	term     uint64
	resigned chan struct{} // closed at the next resignation
}

func (r *resignation) resign(term uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.term = max(r.term, term)
	if r.resigned != nil {
		close(r.resigned)
		r.resigned = nil
	}
}

// watch returns a channel that is closed at the next resignation, and reports whether this node may
// still lead in term.
func (r *resignation) watch(term uint64) (<-chan struct{}, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.resigned == nil {
		r.resigned = make(chan struct{})
	}
	return r.resigned, term > r.term
}
