package replica

import (
	"context"

	"pingd/kv/engine"
	"pingd/kv/replica/proposer"
	"pingd/kv/spec"
)

// Request is the commands of one client for Start.
type Request = proposer.Request

// PanicError is a panic while a request ran.
type PanicError = proposer.PanicError

// Start is Do for several clients, without waiting for their replies: it calls Done of each request
// once, before it returns or later. The requests become one group of writes and one of reads. Start
// itself does not touch the data, which a script may lock for seconds.
func (r *Replica) Start(ctx context.Context, list []*Request) {
	leads := r.route().Self
	var writes, reads []*Request
	for _, q := range list {
		switch kind, err := r.sort(ctx, q, leads); {
		case err != nil:
			q.Finish(err)
		case kind == apart:
			r.startApart(ctx, q)
		case kind == writing:
			writes = append(writes, q)
		default:
			reads = append(reads, q)
		}
	}
	if len(writes) > 0 {
		resume := func(q *Request, from int) { r.resume(ctx, q, from) }
		for _, q := range writes {
			q.Resume = resume
		}
		r.proposer.Start(writes, false)
	}
	switch {
	case len(reads) == 0:
	case !leads:
		r.proposer.Start(reads, true)
	case !r.spawn(func() { r.readTogether(ctx, reads) }):
		for _, q := range reads {
			q.Finish(ErrClosed)
		}
	}
}

// startKind says how Start runs a request.
type startKind uint8

const (
	reading startKind = iota
	writing
	apart // by Do: it may take long, or has several steps
)

// largeRequest is how many bytes of commands run apart from others.
const largeRequest = 256 << 10

// sort returns how to run a request, or the error of Do that is certain already.
func (r *Replica) sort(ctx context.Context, q *Request, leads bool) (startKind, error) {
	if r.checker.Diverged() {
		return apart, ErrDiverged
	}
	first, last := writeSpan(q.Cmds)
	size := 0
	for i := range q.Cmds {
		c := &q.Cmds[i]
		if c.Txn != nil || first < 0 && leads && !isFast(c) {
			return apart, nil
		}
		for _, a := range c.Args {
			size += len(a)
		}
	}
	switch {
	case size > largeRequest:
		return apart, nil
	case first < 0:
		q.Level = 1
		return reading, nil
	case first > 0 || leads && last < len(q.Cmds)-1:
		return apart, nil
	}
	a, err := r.admitWrite(ctx, q.Cmds, fromStart)
	if err != nil {
		return apart, nil // Do may wait for the admission, and returns its error
	}
	q.Level = a.level
	return writing, nil
}

// isFast reports whether the time of a command does not depend on the size of its value.
func isFast(c *engine.Command) bool {
	cmd := c.Resolve()
	return cmd != nil && cmd.Is(spec.Fast)
}

// startApart runs a request by Do.
func (r *Replica) startApart(ctx context.Context, q *Request) {
	if !r.spawn(func() { q.Run(func() error { return r.Do(ctx, q.Cmds, &q.Replies) }) }) {
		q.Finish(ErrClosed)
	}
}

// readTogether answers reads while this node leads, and passes them on if it no longer does.
func (r *Replica) readTogether(ctx context.Context, list []*Request) {
	read, err := r.confirmRead(ctx)
	if err != nil {
		for _, q := range list {
			r.startApart(ctx, q)
		}
		return
	}
	for _, q := range list {
		q.Run(func() error { read(q.Cmds, &q.Replies); return nil })
	}
}
