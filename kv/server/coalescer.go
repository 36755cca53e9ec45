package server

import (
	"context"
	"sync"
)

// coalescer lets concurrent callers share the runs of a function. Unlike with singleflight, a
// caller never joins a run that has already started, because the result could predate its call.
// Instead, all callers that arrive during one run share the next run. The zero value is ready to
// use.
type coalescer struct {
	mu      sync.Mutex
	running *coalescedRun // the run that started last; it may have finished
	next    *coalescedRun // the run that new callers join; nil if no caller is waiting for one
}

// coalescedRun is one call of the function. The first caller that needs the run performs it.
type coalescedRun struct {
	done     chan struct{}
	canceled bool // the context of the caller that performed the run was done too early
}

// do returns after a run of f that started after the call, or when ctx is done. f gets the context
// of one of the callers. If that context is canceled, the other callers try again.
func (s *coalescer) do(ctx context.Context, f func(ctx context.Context)) {
	for ctx.Err() == nil {
		s.mu.Lock()
		r, previous := s.next, s.running
		if r == nil {
			r = &coalescedRun{done: make(chan struct{})}
			s.next = r
			s.mu.Unlock()
			s.run(ctx, r, previous, f)
			return
		}
		s.mu.Unlock()
		select {
		case <-r.done:
			if !r.canceled {
				return
			}
		case <-ctx.Done():
		}
	}
}

// run performs r after the previous run has finished, unless ctx is done first.
func (s *coalescer) run(ctx context.Context, r, previous *coalescedRun, f func(ctx context.Context)) {
	defer func() {
		r.canceled = ctx.Err() != nil
		close(r.done)
	}()
	if previous != nil {
		select {
		case <-previous.done:
		case <-ctx.Done():
		}
	}
	s.mu.Lock()
	s.next = nil
	proceed := ctx.Err() == nil
	if proceed {
		s.running = r
	}
	s.mu.Unlock()
	if proceed {
		f(ctx)
	}
}
