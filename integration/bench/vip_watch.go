//go:build e2e

package main

import (
	"context"
	"errors"
	"sync"
	"time"
)

// vipStep is the time between two questions.
const vipStep = 10 * time.Millisecond

// vipWatcher asks all neighbours who has an address, and connects to it.
type vipWatcher struct {
	mu     sync.Mutex
	served []time.Time // connections that succeeded
	both   []time.Time // questions that two machines answered
	last   string      // hardware address of the last one that answered
}

func (w *vipWatcher) connected(at time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.served = append(w.served, at)
}

// answered records who answered one question.
func (w *vipWatcher) answered(at time.Time, by []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(by) > 1 {
		w.both = append(w.both, at)
	}
	for _, mac := range by {
		w.last = mac
	}
}

func (w *vipWatcher) holder() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last
}

// gap returns the longest time without a connection.
func (w *vipWatcher) gap(from, to time.Time) (longest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := from
	for _, at := range w.served {
		if at.After(from) && at.Before(to) {
			longest, last = max(longest, at.Sub(last)), at
		}
	}
	return max(longest, to.Sub(last))
}

// twice returns for how long two machines had the address.
func (w *vipWatcher) twice(from, to time.Time) (d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, at := range w.both {
		if at.After(from) && at.Before(to) {
			d += vipStep
		}
	}
	return d
}

// calm waits until connections have succeeded for d.
func (w *vipWatcher) calm(ctx context.Context, d time.Duration) error {
	for {
		began := time.Now()
		if err := sleep(ctx, d); err != nil {
			return errors.Join(errors.New("the address does not answer"), err)
		}
		if w.gap(began, time.Now()) < 20*vipStep {
			return nil
		}
	}
}
