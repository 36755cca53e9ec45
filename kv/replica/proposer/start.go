package proposer

import (
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"

	"pingd/kv/engine"
)

// Request holds the commands of one client for StartWrites or StartReads.
type Request struct {
	Cmds  []engine.Command
	Level uint8 // log format version that the commands need; see Write
	// Replies holds the replies once Done is called with a nil Err.
	Replies engine.Replies
	Err     error // the error that Write or Read would return
	// Done is called once, possibly before the start call returns. It must not block or call the
	// Proposer.
	Done func(*Request)
	// Resume is called instead of Done if Cmds[from:] were postponed. It is responsible for
	// finishing the request, and must not block.
	Resume func(q *Request, from int)

	proposal proposal
	pending  *atomic.Int64 // points to Proposer.pending
	read     bool
}

// Finish sets the request's error and calls Done.
func (q *Request) Finish(err error) {
	q.Err = err
	q.Done(q)
}

// Run calls do and finishes the request with its result. A panic in do becomes a PanicError, so
// that it affects only this client even if the goroutine serves others too.
func (q *Request) Run(do func() error) {
	var err error
	defer func() {
		if p := recover(); p != nil {
			err = &PanicError{Value: p, Stack: debug.Stack()}
		}
		q.Finish(err)
	}()
	err = do()
}

// PanicError is the error of a request that panicked.
type PanicError struct {
	Value any
	Stack []byte
}

// Error implements error.
func (e *PanicError) Error() string { return fmt.Sprint(e.Value) }

// StartWrites is an asynchronous Write for several clients at once. The commands of each request
// must fit into one log entry.
func (pr *Proposer) StartWrites(list []*Request) { pr.startRequests(list, false /* read */) }

// StartReads is an asynchronous Read for several clients at once, with the same limit.
func (pr *Proposer) StartReads(list []*Request) { pr.startRequests(list, true /* read */) }

// startRequests implements StartWrites, or StartReads if read is set.
func (pr *Proposer) startRequests(list []*Request, read bool) {
	now := time.Now()
	for _, q := range list {
		q.pending, q.read = &pr.pending, read
		q.proposal = proposal{created: now, request: q}
		q.proposal.encode(q.Cmds, q.Level)
	}
	pr.pending.Add(int64(len(list)))
	pr.mu.Lock()
	var err error
	switch {
	case pr.closed:
		err = ErrClosed
	case pr.queuedBytes > maxQueued:
		err = ErrOverload
	default:
		queue := &pr.writes
		if read {
			queue = &pr.reads
		}
		for _, q := range list {
			pr.queuedBytes += len(q.proposal.body)
			*queue = append(*queue, &q.proposal)
		}
	}
	pr.mu.Unlock()
	if err != nil {
		for _, q := range list {
			q.proposal.finish(outcome{err: err})
		}
		return
	}
	pr.Wake()
}

// finishProposal finishes or resumes the request with the outcome of its proposal.
func (q *Request) finishProposal(o outcome) {
	q.pending.Add(-1)
	if q.read && errors.Is(o.err, ErrUncertain) {
		o.err = ErrNoLeader // a read has no effect, so its outcome is never uncertain
	}
	if o.err == nil {
		appendReplyRange(&q.Replies, o.replies, o.from, q.proposal.numCmds-o.postponed)
	}
	if o.postponed > 0 {
		q.Resume(q, q.proposal.numCmds-o.postponed)
		return
	}
	q.Finish(o.err)
}
