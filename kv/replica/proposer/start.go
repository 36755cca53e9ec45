package proposer

import (
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"

	"pingd/kv/engine"
)

// Request is the commands of one client for Start.
type Request struct {
	Cmds  []engine.Command
	Level uint8 // at least that of every command: see Write
	// Replies get the replies, if Err is nil after Done.
	Replies engine.Replies
	Err     error // as from Write or Read
	// Done is called once, before Start returns or later. It must neither wait nor call the
	// Proposer.
	Done func(*Request)
	// Resume is called instead of Done if the commands from the given one on were postponed. It
	// has to finish the request, and must not wait.
	Resume func(q *Request, from int)

	proposal proposal
	pending  *atomic.Int64 // of the Proposer
	read     bool
}

// Finish ends a request.
func (q *Request) Finish(err error) {
	q.Err = err
	q.Done(q)
}

// Run ends a request with the outcome of do, on a goroutine of its own or together with others. A
// panic becomes the error, so that only this client is affected.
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

// PanicError is a panic while a request ran.
type PanicError struct {
	Value any
	Stack []byte
}

// Error implements error.
func (e *PanicError) Error() string { return fmt.Sprint(e.Value) }

// Start is Write, or Read, for several clients, without waiting. The commands of each request have to
// fit into one entry.
func (pr *Proposer) Start(list []*Request, read bool) {
	now := time.Now()
	for _, q := range list {
		q.pending, q.read = &pr.pending, read
		q.proposal = proposal{born: now, of: q}
		q.proposal.encode(q.Cmds, q.Level)
	}
	pr.pending.Add(int64(len(list)))
	pr.mu.Lock()
	var err error
	switch {
	case pr.closed:
		err = ErrClosed
	case pr.bytes > maxQueued:
		err = ErrOverload
	default:
		queue := &pr.writes
		if read {
			queue = &pr.reads
		}
		for _, q := range list {
			pr.bytes += len(q.proposal.body)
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

// finish ends a request with the outcome of its proposal.
func (q *Request) finish(o outcome) {
	q.pending.Add(-1)
	if q.read && errors.Is(o.err, ErrUncertain) {
		o.err = ErrNoLeader // a read without an answer had no effect
	}
	if o.err == nil {
		appendRange(&q.Replies, o.replies, o.from, q.proposal.n-o.postponed)
	}
	if o.postponed > 0 {
		q.Resume(q, q.proposal.n-o.postponed)
		return
	}
	q.Finish(o.err)
}
