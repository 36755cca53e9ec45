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

// wrapPipeline returns a pipeline over one of the Network.
func (t *RaftTransport) wrapPipeline(id raft.ServerID, inner raft.AppendPipeline) (*pipeline, error) {
	p := &pipeline{AppendPipeline: inner, t: t, id: id, answers: make(chan raft.AppendFuture), done: make(chan struct{})}
	p.stop = context.AfterFunc(t.cfg.Ctx, func() { _ = p.end() }) // may run at once, before p.stop is set
	if !t.cfg.Spawn(p.forwardAnswers) {
		_ = p.Close()
		return nil, raft.ErrTransportShutdown
	}
	return p, nil
}

// pipeline is a pipeline that ends with its node, after the first answer that is no
// success, and when it accepts no request for pipelineWait. Raft reads no answers after
// one that is no success, and the inner pipeline accepts no request while an answer
// waits to be read: without this, a request at that moment would wait for ever, and so
// would the follower for later entries.
type pipeline struct {
	raft.AppendPipeline
	t       *RaftTransport
	id      raft.ServerID // of the follower
	stop    func() bool
	answers chan raft.AppendFuture
	once    sync.Once
	done    chan struct{} // closed by Close

	told       uint64       // commit index of the last request
	toldAt     time.Time    // when that was sent
	failures   int64        // of heartbeats, until then
	unanswered atomic.Int64 // requests
}

// pipelineWait bounds the time until a pipeline accepts a request. The answers to
// earlier requests arrive, or fail, within the timeout of requests.
const pipelineWait = 5 * time.Second

// tellAgain is how often a follower is told a commit index that it knows. It has forgotten it
// if it has started again: then heartbeats have failed, and it is told at once.
const tellAgain = time.Second

// Close closes the pipeline. Requests in flight fail.
func (p *pipeline) Close() error {
	p.stop()
	return p.end()
}

func (p *pipeline) end() error {
	p.once.Do(func() { close(p.done) })
	return p.AppendPipeline.Close()
}

// Consumer returns the channel of the answers, in order.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.answers }

// forwardAnswers passes answers on until one is no success, or until Close.
func (p *pipeline) forwardAnswers() {
	for {
		select {
		case f := <-p.AppendPipeline.Consumer():
			good := f.Error() == nil && f.Response().Success
			select {
			case p.answers <- f:
				p.unanswered.Add(-1)
			case <-p.done:
				return
			}
			if !good {
				_ = p.Close()
				return
			}
		case <-p.done:
			return
		}
	}
}

// AppendEntries sends entries, and the commit index.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.t.cfg.DiskHangs() {
		return nil, ErrCannotLead
	}
	if err := p.t.prepareRequest(p.id, args); err != nil {
		return nil, err
	}
	p.t.news.note(len(args.Entries) > 0 || args.LeaderCommitIndex != p.told, p.t.cfg.OnIdle)
	if p.tellsNothing(args) {
		runtime.Gosched() // Raft may make these without a pause, until another goroutine has read the last answer
		return nil, nil   //nolint:nilnil // Raft reads answers from Consumer only
	}
	p.told, p.toldAt, p.failures = args.LeaderCommitIndex, time.Now(), p.t.failures.Load()
	p.unanswered.Add(1)
	late := time.AfterFunc(pipelineWait, func() { _ = p.Close() })
	defer late.Stop()
	return p.AppendPipeline.AppendEntries(args, resp)
}

// tellsNothing reports whether a request need not be sent. An idle leader makes one after each
// CommitTimeout. While answers are missing all are sent: before it hands its leadership over, Raft
// makes one after the other until the last entry is confirmed.
func (p *pipeline) tellsNothing(args *raft.AppendEntriesRequest) bool {
	return len(args.Entries) == 0 && args.LeaderCommitIndex == p.told && time.Since(p.toldAt) < tellAgain && p.unanswered.Load() == 0 && p.failures == p.t.failures.Load()
}

// news notices when the pipelines of a leader have nothing new to send.
type news struct {
	mu   sync.Mutex
	last time.Time
	idle bool
}

// idleAfter is how long nothing new makes a leader idle.
const idleAfter = 200 * time.Millisecond

// note is called for each request of a pipeline. It calls onIdle when the leader becomes idle, or no
// longer is.
func (n *news) note(anything bool, onIdle func(idle bool)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	if anything {
		n.last = now
	}
	if idle := now.Sub(n.last) > idleAfter; idle != n.idle {
		n.idle = idle
		onIdle(idle)
	}
}
