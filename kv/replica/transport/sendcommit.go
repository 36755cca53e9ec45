package transport

import (
	"sync"

	"github.com/hashicorp/raft"
)

// A follower applies an entry once it learns that the entry is committed. Raft sends the commit
// index only with the next entry, or after its CommitTimeout. That is too late for clients that
// watch or read the follower's own data, so the leader can send the index at once.
//
// It does so with the request that Raft would send after the timeout: an AppendEntries request
// without entries, which follows the last request on the follower's pipeline. The follower checks
// the term and the previous entry as usual, and writes nothing to its disk. Every version of pingd
// understands the request. A follower without a pipeline is still catching up, and gets the commit
// index with its entries.

// pipelineSet holds the newest open pipeline to each follower.
type pipelineSet struct {
	mu   sync.Mutex
	byID map[raft.ServerID]*pipeline
}

func (s *pipelineSet) add(p *pipeline) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID == nil {
		s.byID = map[raft.ServerID]*pipeline{}
	}
	s.byID[p.id] = p
}

func (s *pipelineSet) remove(p *pipeline) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID[p.id] == p {
		delete(s.byID, p.id)
	}
}

// SendCommit tells all followers that the log is committed up to index. It returns at once, and the
// messages are sent in the background.
func (t *RaftTransport) SendCommit(index uint64) {
	t.pipelines.mu.Lock()
	defer t.pipelines.mu.Unlock()
	for _, p := range t.pipelines.byID {
		p.requestCommit(index)
	}
}

// SendCommitTo is SendCommit for one follower.
func (t *RaftTransport) SendCommitTo(id raft.ServerID, index uint64) {
	t.pipelines.mu.Lock()
	defer t.pipelines.mu.Unlock()
	if p := t.pipelines.byID[id]; p != nil {
		p.requestCommit(index)
	}
}

// requestCommit passes index to sendCommits, which it starts on first use. The caller holds the
// lock of the pipelineSet.
func (p *pipeline) requestCommit(index uint64) {
	if index <= max(p.lastCommit.Load(), p.wantedCommit.Load()) {
		return
	}
	p.wantedCommit.Store(index)
	if p.commitWanted == nil {
		p.commitWanted = make(chan struct{}, 1)
		p.t.cfg.Spawn(p.sendCommits)
	}
	select {
	case p.commitWanted <- struct{}{}:
	default:
	}
}

// sendCommits sends the requested commit indexes until the pipeline is closed.
func (p *pipeline) sendCommits() {
	for {
		select {
		case <-p.commitWanted:
			p.sendCommit(p.wantedCommit.Load())
		case <-p.done:
			return
		}
	}
}

// sendCommit sends index, unless a request with entries has carried it meanwhile. It ignores
// errors, because Raft's next request meets them too.
func (p *pipeline) sendCommit(index uint64) {
	p.sending <- struct{}{}
	defer func() { <-p.sending }()
	req := p.following
	req.LeaderCommitIndex = min(index, req.PrevLogEntry)
	if req.LeaderCommitIndex > p.lastCommit.Load() {
		// send checks that the term is still current, so index is not from a later leader.
		_, _ = p.send(&req, new(raft.AppendEntriesResponse))
	}
}

// emptyRequestAfter returns the request without entries that may follow req.
func emptyRequestAfter(req *raft.AppendEntriesRequest) raft.AppendEntriesRequest {
	next := *req
	if n := len(req.Entries); n > 0 {
		next.PrevLogEntry, next.PrevLogTerm, next.Entries = req.Entries[n-1].Index, req.Entries[n-1].Term, nil
	}
	return next
}

// commitBeforeStoring passes the commit index of a request to Raft ahead of its entries, and
// reports false if Raft has stopped. Raft would first sync the new entries, and only then apply the
// earlier entries that the request declares committed. This way both happen at the same time.
func (s *raftStream) commitBeforeStoring(req *raft.AppendEntriesRequest, results chan raft.RPCResponse) bool {
	commit := min(req.LeaderCommitIndex, req.PrevLogEntry)
	if len(req.Entries) == 0 || !s.bus.cfg.AppliesEarly() || commit <= s.receiver.local.Applied() {
		return true
	}
	empty := *req
	empty.Entries, empty.LeaderCommitIndex = nil, commit
	s.receiver.deliver(raft.RPC{Command: &empty, RespChan: results})
	select {
	case <-results: // if Raft has refused it, Raft refuses req for the same reason
		return true
	case <-s.done:
		return false
	}
}
