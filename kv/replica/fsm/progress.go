package fsm

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

// progress tracks the last applied entry. Raft's AppliedIndex cannot be used for this, because it
// already advances when an entry is queued for the state machine.
type progress struct {
	index atomic.Uint64
	term  atomic.Uint64

	mu      sync.Mutex
	waiting []indexWaiter
}

// indexWaiter is a blocked call to FSM.Wait.
type indexWaiter struct {
	index, term uint64
	done        chan struct{}
}

func (p *progress) reached(index, term uint64) bool {
	return p.index.Load() >= index && p.term.Load() >= term
}

// advance records that the entry at index has been applied. A term of 0 leaves the term unchanged.
func (p *progress) advance(index, term uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.index.Store(index)
	if term > 0 {
		p.term.Store(term)
	}
	if len(p.waiting) == 0 {
		return
	}
	p.waiting = slices.DeleteFunc(p.waiting, func(w indexWaiter) bool {
		ok := p.reached(w.index, w.term)
		if ok {
			close(w.done)
		}
		return ok
	})
}

// Applied returns the index and term of the last applied entry.
func (f *FSM) Applied() (index, term uint64) {
	return f.progress.index.Load(), f.progress.term.Load()
}

// Reached reports whether Wait would return at once.
func (f *FSM) Reached(index, term uint64) bool { return f.progress.reached(index, term) }

// Wait blocks until the entry at index and an entry of at least the given term have been applied,
// or until ctx is done.
func (f *FSM) Wait(ctx context.Context, index, term uint64) error {
	p := &f.progress
	if p.reached(index, term) {
		return nil
	}
	w := indexWaiter{index: index, term: term, done: make(chan struct{})}
	p.mu.Lock()
	if p.reached(index, term) {
		p.mu.Unlock()
		return nil
	}
	p.waiting = append(p.waiting, w)
	p.mu.Unlock()
	select {
	case <-w.done:
		return nil
	case <-ctx.Done():
		p.mu.Lock()
		p.waiting = slices.DeleteFunc(p.waiting, func(o indexWaiter) bool { return o.done == w.done })
		p.mu.Unlock()
		return ctx.Err()
	}
}
