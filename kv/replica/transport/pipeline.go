package transport

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// AppendEntriesPipeline opens a pipeline, which fails while this node's disk hangs.
func (t *RaftTransport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.Network.AppendEntriesPipeline(id, t.target(id, target))
	if err != nil {
		return nil, err
	}
	return t.wrapPipeline(id, p)
}

// wrapPipeline wraps a pipeline of the underlying Network.
func (t *RaftTransport) wrapPipeline(id raft.ServerID, inner raft.AppendPipeline) (*pipeline, error) {
	p := &pipeline{AppendPipeline: inner, t: t, id: id, responses: make(chan raft.AppendFuture), done: make(chan struct{}), sending: make(chan struct{}, 1)}
	t.pipelines.add(p)
	p.stop = context.AfterFunc(t.cfg.Ctx, func() { _ = p.shutdown() }) // may run at once, before p.stop is set
	if !t.cfg.Spawn(p.forwardResponses) {
		_ = p.Close()
		return nil, raft.ErrTransportShutdown
	}
	return p, nil
}

// pipeline wraps a raft.AppendPipeline so that it cannot block forever. It closes itself when the
// node stops, after the first unsuccessful response, and when it has not accepted a request for
// pipelineWait.
//
// Raft stops reading responses after an unsuccessful one, and the inner pipeline accepts no request
// while a response is waiting to be read. A request sent at that moment would block forever, and
// the follower would get no more entries.
type pipeline struct {
	raft.AppendPipeline
	t         *RaftTransport
	id        raft.ServerID // the follower
	stop      func() bool   // cancels the call of shutdown when the node stops
	responses chan raft.AppendFuture
	once      sync.Once
	done      chan struct{} // closed by Close

	inFlight     atomic.Int64  // requests without a response
	wantedCommit atomic.Uint64 // the highest index that was passed to requestCommit
	commitWanted chan struct{} // wakes sendCommits; nil before the first requestCommit

	// sending is a semaphore that is held while a request is sent, and for each change of the fields below.
	sending           chan struct{}
	following         raft.AppendEntriesRequest // the empty request that may follow the last one
	lastCommit        atomic.Uint64             // commit index of the last request
	lastSent          time.Time                 // when the last request was sent
	heartbeatFailures int64                     // RaftTransport.heartbeatFailures at that time
}

// pipelineWait is how long a pipeline may take to accept a request. The responses to earlier
// requests arrive or time out sooner than that.
const pipelineWait = 5 * time.Second

// resendCommitAfter is how often an unchanged commit index is sent again. A follower that restarts
// forgets the index, but heartbeats fail during a restart, and then the index is sent at once.
const resendCommitAfter = time.Second

// Close closes the pipeline. Requests in flight fail.
func (p *pipeline) Close() error {
	p.stop()
	return p.shutdown()
}

func (p *pipeline) shutdown() error {
	p.once.Do(func() { close(p.done) })
	p.t.pipelines.remove(p)
	return p.AppendPipeline.Close()
}

// Consumer returns the channel that delivers the responses in order.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// forwardResponses passes responses on to Consumer until one is unsuccessful or the pipeline is
// closed.
func (p *pipeline) forwardResponses() {
	for {
		select {
		case f := <-p.AppendPipeline.Consumer():
			succeeded := f.Error() == nil && f.Response().Success
			select {
			case p.responses <- f:
				p.inFlight.Add(-1)
			case <-p.done:
				return
			}
			if !succeeded {
				_ = p.Close()
				return
			}
		case <-p.done:
			return
		}
	}
}

// AppendEntries sends entries and the commit index. It drops a request that contains nothing new.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.sending <- struct{}{}
	defer func() { <-p.sending }()
	return p.send(args, resp)
}

// send implements AppendEntries. The caller holds p.sending.
func (p *pipeline) send(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.t.cfg.DiskHangs() {
		return nil, ErrCannotLead
	}
	// Raft may have built the request before the last SendCommit.
	args.LeaderCommitIndex = max(args.LeaderCommitIndex, p.wantedCommit.Load())
	if err := p.t.prepareRequest(p.id, args); err != nil {
		return nil, err
	}
	hasNews := len(args.Entries) > 0 || args.LeaderCommitIndex != p.lastCommit.Load()
	p.t.idle.observe(hasNews, p.t.cfg.OnIdle)
	if p.isRedundant(args) {
		runtime.Gosched() // Raft may create such requests in a tight loop until the last response has been read
		return nil, nil   //nolint:nilnil // Raft reads responses from Consumer only
	}
	p.lastCommit.Store(args.LeaderCommitIndex)
	p.following, p.lastSent = emptyRequestAfter(args), time.Now()
	p.heartbeatFailures = p.t.heartbeatFailures.Load()
	p.inFlight.Add(1)
	late := time.AfterFunc(pipelineWait, func() { _ = p.Close() })
	defer late.Stop()
	return p.AppendPipeline.AppendEntries(args, resp)
}

// isRedundant reports whether a request can be dropped. An idle leader creates such a request after
// every CommitTimeout. Nothing is dropped while responses are outstanding, because before a
// leadership transfer Raft sends requests continuously until the last entry is acknowledged.
func (p *pipeline) isRedundant(args *raft.AppendEntriesRequest) bool {
	nothingNew := len(args.Entries) == 0 && args.LeaderCommitIndex == p.lastCommit.Load()
	return nothingNew && time.Since(p.lastSent) < resendCommitAfter &&
		p.inFlight.Load() == 0 && p.heartbeatFailures == p.t.heartbeatFailures.Load()
}

// idleDetector notices when a leader's pipelines have nothing new to send.
type idleDetector struct {
	mu         sync.Mutex
	lastActive time.Time
	idle       bool
}

// idleAfter is how long a leader must have sent nothing new to count as idle.
const idleAfter = 200 * time.Millisecond

// observe is called for each request, with active set if the request contains something new. It
// calls onIdle whenever the leader becomes idle or active.
func (n *idleDetector) observe(active bool, onIdle func(idle bool)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	if active {
		n.lastActive = now
	}
	if idle := now.Sub(n.lastActive) > idleAfter; idle != n.idle {
		n.idle = idle
		onIdle(idle)
	}
}
