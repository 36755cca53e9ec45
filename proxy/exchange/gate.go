package exchange

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Gate limits the number of concurrent requests across all engines and listeners. A connection
// holds one slot for its entire life, because it may send a request at any time. An HTTP/2 or
// HTTP/3 connection takes another slot for each additional concurrent request.
//
// When the Gate is full, freed slots go to the waiters in order of arrival, so a busy listener
// cannot starve the others. A goroutine waits with Enter or Queue. An event loop cannot block, so
// it uses TryEnter and is called back through Notify.
//
// After taking a slot, the caller either calls Accepted or CountRequest and later Leave, or returns
// the unused slot with Cancel.
//
// Create a Gate with NewGate. It is safe for concurrent use.
type Gate struct {
	limit          int
	open           atomic.Int64 // slots in use by a connection or a request
	peak           atomic.Int64
	accepted       atomic.Int64
	ownResponses   [6]atomic.Int64 // by status class
	waiting        atomic.Int64    // length of queue
	onSlotReserved func()

	// mu guards the fields below.
	mu               sync.Mutex
	evictors         []chan struct{} // wake the calls of RunEvictions when a waiter arrives
	taken            int             // slots in use or reserved
	queue            []Turn          // waiters; one nil entry stands for all callers of TryEnter
	tryEnterQueued   bool            // queue contains the nil entry
	tryEnterReserved bool            // a slot is reserved for the next TryEnter
}

// NewGate returns a Gate with limit slots.
func NewGate(limit int) *Gate { return &Gate{limit: limit} }

// Notify sets the function that is called when a slot has become free after TryEnter returned
// false. The function must not block. Call Notify before the Gate is used.
func (g *Gate) Notify(freed func()) { g.onSlotReserved = freed }

// Crowded reports whether anything is waiting for a slot, so that closing a connection would help.
func (g *Gate) Crowded() bool { return g.waiting.Load() > 0 }

// Full reports whether all slots are taken.
func (g *Gate) Full() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.taken >= g.limit
}

// Enter waits for a slot until done is closed, and reports whether it took one.
func (g *Gate) Enter(done <-chan struct{}) bool {
	turn := g.Queue()
	if turn == nil {
		return true
	}
	select {
	case <-turn:
		return true
	case <-done:
		g.LeaveQueue(turn)
		return false
	}
}

// TryTake takes a slot if one is free. Unlike TryEnter, it does not join the queue otherwise.
func (g *Gate) TryTake() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.takeLocked()
}

// Turn is a place in the queue for a slot. The channel is closed when the waiter has been given a
// slot.
type Turn chan struct{}

// Queue takes a free slot and returns nil. If there is no free slot, it returns a place in the
// queue.
func (g *Gate) Queue() Turn {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.takeLocked() {
		return nil
	}
	turn := make(Turn)
	g.enqueueLocked(turn)
	return turn
}

// LeaveQueue gives up a place in the queue. If the waiter has just been given a slot, it frees that
// slot.
func (g *Gate) LeaveQueue(turn Turn) {
	g.mu.Lock()
	i := slices.Index(g.queue, turn)
	if i >= 0 {
		g.queue = slices.Delete(g.queue, i, i+1)
		g.waiting.Add(-1)
	}
	g.mu.Unlock()
	if i < 0 {
		g.Cancel()
	}
}

// TryEnter takes a slot if one is free. If not, the function set with Notify is called when
// a slot is reserved for the next TryEnter.
func (g *Gate) TryEnter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.tryEnterReserved:
		g.tryEnterReserved = false
		return true
	case g.takeLocked():
		return true
	}
	if !g.tryEnterQueued {
		g.tryEnterQueued = true
		g.enqueueLocked(nil)
	}
	return false
}

// takeLocked takes a slot if one is free and the queue is empty. The caller must hold mu.
func (g *Gate) takeLocked() bool {
	if g.taken >= g.limit || len(g.queue) > 0 {
		return false
	}
	g.taken++
	return true
}

func (g *Gate) enqueueLocked(turn Turn) {
	g.queue = append(g.queue, turn)
	g.waiting.Add(1)
	for _, wake := range g.evictors {
		select {
		case wake <- struct{}{}:
		default:
		}
	}
}

// evictionInterval is the time between two rounds of RunEvictions. An engine that does not track
// time for each client counts rounds instead: a client is evicted after it has been idle for
// IdleEvictionRounds, or has blocked a single write for WriteEvictionRounds.
const (
	evictionInterval    = 100 * time.Millisecond
	IdleEvictionRounds  = int(CrowdedIdleTimeout / evictionInterval)
	WriteEvictionRounds = int(5 * crowdedBodyGrace / evictionInterval)
)

// RunEvictions calls evict repeatedly whenever the Gate is crowded, until ctx ends. evict should
// close idle and very slow connections, because a single client could otherwise occupy all slots
// with them.
func (g *Gate) RunEvictions(ctx context.Context, evict func()) {
	wake := make(chan struct{}, 1)
	g.mu.Lock()
	g.evictors = append(g.evictors, wake)
	if len(g.queue) > 0 { // the Gate was already crowded
		wake <- struct{}{}
	}
	g.mu.Unlock()
	for {
		select {
		case <-ctx.Done():
			return
		case <-wake:
		}
		for g.Crowded() && ctx.Err() == nil {
			evict()
			select {
			case <-ctx.Done():
			case <-time.After(evictionInterval):
			}
		}
	}
}

// Accepted counts a connection that has been accepted into a slot.
func (g *Gate) Accepted() {
	g.accepted.Add(1)
	g.CountRequest()
}

// CountRequest counts an additional concurrent request of a connection. The request must have taken
// a slot.
func (g *Gate) CountRequest() {
	open := g.open.Add(1)
	for {
		peak := g.peak.Load()
		if open <= peak || g.peak.CompareAndSwap(peak, open) {
			return
		}
	}
}

// Leave frees the slot of a connection or of an additional request that has ended.
func (g *Gate) Leave() {
	g.open.Add(-1)
	g.Cancel()
}

// Cancel frees a slot that was taken but not counted with Accepted or CountRequest. The slot goes
// to the first waiter, if there is one.
func (g *Gate) Cancel() {
	g.mu.Lock()
	if len(g.queue) == 0 {
		g.taken--
		g.mu.Unlock()
		return
	}
	next := g.queue[0]
	g.queue = slices.Delete(g.queue, 0, 1)
	g.waiting.Add(-1)
	if next != nil {
		close(next)
	} else {
		g.tryEnterQueued, g.tryEnterReserved = false, true
	}
	g.mu.Unlock()
	if next == nil && g.onSlotReserved != nil {
		g.onSlotReserved()
	}
}

// CountOwnResponse counts a response that the proxy generated itself.
func (g *Gate) CountOwnResponse(status int) { g.ownResponses[min(status/100, 5)].Add(1) }

// Stats holds the counters of a Gate.
type Stats struct {
	Connections int64    // open connections, plus additional requests over HTTP/2 and HTTP/3
	Peak        int64    // the highest value of Connections
	Limit       int64    // the number of slots
	Accepted    int64    // connections accepted since the start
	Own         [6]int64 // responses made by the proxy itself, by class: Own[4] counts 4xx
}

// Stats returns the current counters.
func (g *Gate) Stats() Stats {
	s := Stats{Connections: g.open.Load(), Peak: g.peak.Load(), Limit: int64(g.limit), Accepted: g.accepted.Load()}
	for i := range s.Own {
		s.Own[i] = g.ownResponses[i].Load()
	}
	return s
}
