package exchange

import (
	"sync/atomic"
	"time"
)

// RetryBudget limits retries so that they do not multiply the load on backends that are already
// failing. Over the last ten to twenty seconds, it allows retries for a percentage of the requests,
// plus a fixed number so that a proxy with little traffic can retry too. Create it with
// NewRetryBudget. It is safe for concurrent use.
type RetryBudget struct {
	percent int64 // retries that are allowed for every 100 requests
	floor   int64 // retries that are allowed in addition

	// The counters cover the current window and the previous window, which take turns in the two
	// elements of each array.
	epoch    atomic.Int64 // number of the current window; its lowest bit indexes the counters
	requests [2]atomic.Int64
	retries  [2]atomic.Int64
}

// budgetWindow is the time that one pair of counters covers.
const budgetWindow = 10 * time.Second

// NewRetryBudget returns a budget that allows retries for percent of the requests, plus floor
// retries. The proxy uses Linkerd's default of 20 % and 10 per second.
func NewRetryBudget(percent, floor int) *RetryBudget {
	return &RetryBudget{percent: int64(percent), floor: int64(floor)}
}

// Request counts a request that arrived at now, which is measured from any fixed point in time.
func (b *RetryBudget) Request(now time.Duration) { b.requests[b.currentWindow(now)].Add(1) }

// Spend takes one retry from the budget. It returns false if none is left.
func (b *RetryBudget) Spend(now time.Duration) bool {
	i := b.currentWindow(now)
	requests := b.requests[0].Load() + b.requests[1].Load()
	retries := b.retries[0].Load() + b.retries[1].Load()
	if retries >= b.floor+requests*b.percent/100 {
		return false
	}
	b.retries[i].Add(1)
	return true
}

// currentWindow returns the index of the counters for now, and clears counters that are too old. A
// count may be lost when the window changes, which is acceptable because the budget need not be
// exact.
func (b *RetryBudget) currentWindow(now time.Duration) int {
	epoch := int64(now / budgetWindow)
	last := b.epoch.Load()
	if epoch > last && b.epoch.CompareAndSwap(last, epoch) {
		b.clear(epoch)
		if epoch > last+1 { // the previous window passed without a call
			b.clear(epoch - 1)
		}
	}
	return int(epoch & 1)
}

func (b *RetryBudget) clear(epoch int64) {
	b.requests[epoch&1].Store(0)
	b.retries[epoch&1].Store(0)
}
