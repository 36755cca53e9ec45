package counter

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

var (
	errFull    = errors.New("too many visits are waiting")
	errStopped = errors.New("the counter has stopped")
)

// visit is one request. If it is added to a batcher, the batcher calls its visitor's done method
// exactly once, unless the visit is withdrawn.
type visit struct {
	token    string
	start    time.Time
	deadline time.Time
	visitor  visitor

	reply reply // belongs to the visitor; the batcher does not use it
}

// visitor receives the outcomes of visits; conn implements it. One goroutine calls done for each
// visit of a batch, and flush after each run of visits from the same visitor, so neither method may
// block.
type visitor interface {
	done(v *visit, o outcome, now time.Time)
	flush()
}

// outcome is the number that a visit was given, or an error.
type outcome struct {
	number int64
	err    error
}

// batcher groups waiting visits into calls to the Incrementer. It makes one call at a time, so the
// slower the store is, the more visits share the next call. Concurrent calls do not help. Measured
// against a three-node store, two of them halved the batches, and throughput was 20 % lower with 50
// clients and the same with 200.
//
// A separate goroutine delivers the results, so that the next call does not wait for the responses
// to be written.
type batcher struct {
	store      Incrementer
	key        string
	maxWaiting int
	maxBatch   int
	observe    func(size int, took time.Duration, err error) // called after each call to the store
	wake       chan struct{}                                 // signals that visits are waiting
	results    chan batchResult                              // from run to deliver
	finished   chan struct{}                                 // closed when run returns

	mu      sync.Mutex // protects the fields below
	waiting []*visit
	spare   []*visit // the slice of an earlier batch, for reuse
	closed  bool
}

// batchResult is the result of one call to the store.
type batchResult struct {
	batch   []*visit
	numbers []int64
	err     error
}

func newBatcher(store Incrementer, key string, maxWaiting, maxBatch int, observe func(int, time.Duration, error)) *batcher {
	return &batcher{
		store: store, key: key, maxWaiting: maxWaiting, maxBatch: maxBatch, observe: observe,
		wake: make(chan struct{}, 1), finished: make(chan struct{}),
		results: make(chan batchResult),
	}
}

// add queues visits for the next call. It returns the visits that it could not queue, and the
// reason.
func (b *batcher) add(visits ...*visit) (refused []*visit, err error) {
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return visits, errStopped
	}
	room := min(len(visits), b.maxWaiting-len(b.waiting))
	b.waiting = append(b.waiting, visits[:room]...)
	b.mu.Unlock()
	b.signal()
	if room < len(visits) {
		err = errFull
	}
	return visits[room:], err
}

// withdraw removes a waiting visit from the queue. It returns false if the visit has already been
// sent to the store.
func (b *batcher) withdraw(v *visit) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, w := range b.waiting {
		if w == v {
			b.waiting = append(b.waiting[:i], b.waiting[i+1:]...)
			return true
		}
	}
	return false
}

// size returns the number of waiting visits.
func (b *batcher) size() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiting)
}

func (b *batcher) signal() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// run calls the store until ctx is done, and then fails the visits that are still waiting. It must
// be called only once.
func (b *batcher) run(ctx context.Context) {
	delivered := make(chan struct{})
	go func() {
		defer close(delivered)
		b.deliver()
	}()
	defer func() {
		close(b.results)
		<-delivered
		b.stop()
		close(b.finished)
	}()
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.wake:
		}
		for batch := b.nextBatch(); len(batch) > 0; batch = b.nextBatch() {
			b.results <- b.countBatch(ctx, batch)
			if ctx.Err() != nil {
				return
			}
		}
	}
}

// nextBatch removes the visits of the next call from the queue.
func (b *batcher) nextBatch() []*visit {
	b.mu.Lock()
	defer b.mu.Unlock()
	batch := b.waiting
	if len(batch) <= b.maxBatch {
		b.waiting, b.spare = b.spare[:0], nil
		return batch
	}
	b.waiting = append(b.spare[:0], batch[b.maxBatch:]...)
	b.spare = nil
	clear(batch[b.maxBatch:])
	return batch[:b.maxBatch]
}

// recycle keeps the slice of a finished batch for reuse.
func (b *batcher) recycle(batch []*visit) {
	clear(batch)
	b.mu.Lock()
	b.spare = batch[:0]
	b.mu.Unlock()
}

// countBatch sends a batch to the store, and waits at most until the latest deadline of its visits.
// From this point on, a visit is counted even if its client disconnects.
func (b *batcher) countBatch(ctx context.Context, batch []*visit) batchResult {
	tokens := make([]string, len(batch))
	var deadline time.Time
	for i, v := range batch {
		tokens[i] = v.token
		if v.deadline.After(deadline) {
			deadline = v.deadline
		}
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	start := time.Now()
	numbers, err := b.store.Incr(ctx, b.key, tokens)
	if err == nil && len(numbers) != len(batch) {
		err = fmt.Errorf("store returned %d numbers for %d visits", len(numbers), len(batch))
	}
	b.observe(len(batch), time.Since(start), err)
	return batchResult{batch: batch, numbers: numbers, err: err}
}

// deliver passes the results of each call to its visitors.
func (b *batcher) deliver() {
	for r := range b.results {
		now := time.Now()
		for i, v := range r.batch {
			o := outcome{err: r.err}
			if r.err == nil {
				o.number = r.numbers[i]
			}
			v.visitor.done(v, o, now)
			if i+1 == len(r.batch) || r.batch[i+1].visitor != v.visitor {
				v.visitor.flush()
			}
		}
		b.recycle(r.batch)
	}
}

// stop fails all waiting visits and makes add refuse new visits.
func (b *batcher) stop() {
	b.mu.Lock()
	waiting := b.waiting
	b.waiting, b.closed = nil, true
	b.mu.Unlock()
	now := time.Now()
	for _, v := range waiting {
		v.visitor.done(v, outcome{err: errStopped}, now)
		v.visitor.flush()
	}
}
