package loadgen

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"
)

// gapFloor is the shortest gap between responses that is recorded.
const gapFloor = 2 * time.Millisecond

// Recorder records the responses and errors of all clients in one run. It is safe for concurrent
// use.
type Recorder struct {
	start time.Time

	mu     sync.Mutex
	ledger *Ledger          // which numbers were acknowledged
	gaps   *Gaps            // the periods without a response
	errors map[string]int64 // counts by text
	failed int64
}

// NewRecorder starts a run now; base is the counter's value before it.
func NewRecorder(base int64) *Recorder {
	return &Recorder{
		start: time.Now(), ledger: NewLedger(base), gaps: NewGaps(gapFloor),
		errors: map[string]int64{},
	}
}

// Ack records an acknowledged number. An error means that the number cannot have come from this
// counter.
func (r *Recorder) Ack(number int64) error {
	at := time.Since(r.start)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.gaps.Record(at)
	_, err := r.ledger.Ack(number)
	return err
}

// maxKinds is the number of distinct error texts that are counted separately.
const maxKinds = 20

// Fail records an error that a client saw.
func (r *Recorder) Fail(kind string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed++
	if _, known := r.errors[kind]; !known && len(r.errors) >= maxKinds {
		kind = "other"
	}
	r.errors[kind]++
}

// Since returns the time since the run began.
func (r *Recorder) Since() time.Duration { return time.Since(r.start) }

// End closes the run's last gap.
func (r *Recorder) End() {
	at := time.Since(r.start)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.gaps.End(at)
}

// Longest returns the longest period without a response.
func (r *Recorder) Longest() Gap {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.gaps.Longest()
}

// LongestWithin returns the longest gap that overlaps a part of the run.
func (r *Recorder) LongestWithin(start, end time.Duration) Gap {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.gaps.LongestWithin(start, end)
}

// Errors returns how many errors clients saw, and how many of each kind.
func (r *Recorder) Errors() (int64, map[string]int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failed, maps.Clone(r.errors)
}

// Account compares what was acknowledged with the counter's final value.
func (r *Recorder) Account(final int64) Account {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ledger.Close(final)
}

// errNoAck is reported by AckedSince if no response arrives.
var errNoAck = errors.New("no acknowledged write")

// inFlight is how long after a fault an earlier response may still arrive from a socket buffer.
const inFlight = 20 * time.Millisecond

// AckedSince returns a function that waits for a response that was sent after the given time in the
// run.
func (r *Recorder) AckedSince(at time.Duration) func(ctx context.Context) error {
	return func(ctx context.Context) error {
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for {
			r.mu.Lock()
			late := r.gaps.Last() > at+inFlight
			r.mu.Unlock()
			if late {
				return nil
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				return fmt.Errorf("%w: %w", ctx.Err(), errNoAck)
			}
		}
	}
}
