package replica

import (
	"context"

	"pingd/kv/engine"
	"pingd/kv/replica/proposer"
	"pingd/kv/spec"
)

// Request holds the commands of one client for Start.
type Request = proposer.Request

// PanicError is the error of a request that panicked.
type PanicError = proposer.PanicError

// Start is an asynchronous Do for several clients at once. It calls each request's Done once,
// either before it returns or later. Simple requests are combined into one batch of writes and one
// of reads, and the others run through Do. Start never touches the data itself, because a script
// may keep it locked for seconds.
func (r *Replica) Start(ctx context.Context, list []*Request) {
	isLeader := r.route().Self
	var writes, reads []*Request
	for _, q := range list {
		switch kind, err := r.classifyRequest(ctx, q, isLeader); {
		case err != nil:
			q.Finish(err)
		case kind == separately:
			r.startSeparately(ctx, q)
		case kind == batchedWrite:
			writes = append(writes, q)
		default:
			reads = append(reads, q)
		}
	}
	if len(writes) > 0 {
		// The leader may postpone the last commands of a request. Resume then runs them.
		resume := func(q *Request, from int) { r.resumePostponed(ctx, q, from) }
		for _, q := range writes {
			q.Resume = resume
		}
		r.proposer.StartWrites(writes)
	}
	if len(reads) == 0 {
		return
	}
	if !isLeader {
		r.proposer.StartReads(reads) // forwards them to the leader
		return
	}
	if started := r.spawn(func() { r.readBatch(ctx, reads) }); !started {
		for _, q := range reads {
			q.Finish(ErrClosed)
		}
	}
}

// startKind says how Start runs a request.
type startKind uint8

const (
	batchedRead  startKind = iota // together with the other reads
	batchedWrite                  // together with the other writes
	separately                    // by Do on its own goroutine, because it may take long or has several steps
)

// largeRequest is the size in bytes above which a request runs separately.
const largeRequest = 256 << 10

// classifyRequest decides how to run a request. It returns an error if Do would certainly fail.
func (r *Replica) classifyRequest(ctx context.Context, q *Request, isLeader bool) (startKind, error) {
	if r.checker.Diverged() {
		return separately, ErrDiverged
	}
	firstWrite, lastWrite := writeSpan(q.Cmds)
	readOnly := firstWrite < 0
	size := 0
	for i := range q.Cmds {
		c := &q.Cmds[i]
		slowLocalRead := readOnly && isLeader && !isFast(c)
		if c.Txn != nil || slowLocalRead {
			return separately, nil
		}
		for _, a := range c.Args {
			size += len(a)
		}
	}
	switch {
	case size > largeRequest:
		return separately, nil
	case readOnly:
		q.Level = 1 // reads do not enter the log, so the oldest log format version will do
		return batchedRead, nil
	case firstWrite > 0 || (isLeader && lastWrite < len(q.Cmds)-1):
		// Do keeps the reads before the first write out of the log, and on the leader also the reads
		// after the last write. That takes several steps.
		return separately, nil
	}
	admission, err := r.admitWrite(ctx, q.Cmds, fromStart)
	if err != nil {
		return separately, nil // Do may wait for the admission, and returns its error
	}
	q.Level = admission.level
	return batchedWrite, nil
}

// isFast reports whether the duration of a command is independent of the size of its value.
func isFast(c *engine.Command) bool {
	cmd := c.Resolve()
	return cmd != nil && cmd.Is(spec.Fast)
}

// startSeparately runs a request through Do on a new goroutine.
func (r *Replica) startSeparately(ctx context.Context, q *Request) {
	if !r.spawn(func() { q.Run(func() error { return r.Do(ctx, q.Cmds, &q.Replies) }) }) {
		q.Finish(ErrClosed)
	}
}

// readBatch serves reads with one confirmation of the leadership. If that fails, each request runs
// through Do.
func (r *Replica) readBatch(ctx context.Context, list []*Request) {
	read, err := r.confirmRead(ctx)
	if err != nil {
		for _, q := range list {
			r.startSeparately(ctx, q)
		}
		return
	}
	for _, q := range list {
		q.Run(func() error { read(q.Cmds, &q.Replies); return nil })
	}
}
