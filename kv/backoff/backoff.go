// Package backoff provides the delays between retries: an exponential backoff, jitter, and a
// sleep that a context can interrupt. It depends on nothing else in pingd, so every role may
// import it.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Exponential produces delays that start at Min and double up to Max. Min must be positive. It is
// not safe for concurrent use.
type Exponential struct {
	Min, Max time.Duration

	last time.Duration // the delay that Next returned last, or 0
}

// Next returns the delay before the next attempt.
func (e *Exponential) Next() time.Duration {
	e.last = min(max(2*e.last, e.Min), e.Max)
	return e.last
}

// Reset makes the next delay Min again. Call it after an attempt has succeeded.
func (e *Exponential) Reset() { e.last = 0 }

// Jitter returns a random duration between d/2 and d. It spreads out the retries of clients that
// failed at the same moment.
func Jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) }

// Sleep waits for d and returns true, or returns false as soon as ctx is done.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
