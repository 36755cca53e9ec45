package server

import (
	"context"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// Any number of concurrent callers cause at most two runs: one that may have started before the
// others called, and one for all the others.
func TestCoalescer(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var s coalescer
		var wg sync.WaitGroup
		began, runs := time.Now(), 0
		// call starts a caller after a delay. Each run of the shared function takes a second.
		call := func(ctx context.Context, after time.Duration) {
			wg.Go(func() {
				time.Sleep(after)
				called := time.Since(began)
				s.do(ctx, func(ctx context.Context) {
					runs++
					select {
					case <-time.After(time.Second):
					case <-ctx.Done():
					}
				})
				if ran := time.Since(began); ctx.Err() == nil && (ran < called+time.Second || ran > called+3*time.Second) {
					t.Errorf("called at %s, returned at %s", called, ran)
				}
			})
		}
		for i := range 50 {
			call(t.Context(), time.Duration(i)*time.Millisecond)
		}
		wg.Wait()
		if runs != 2 {
			t.Errorf("%d runs", runs)
		}
		// Canceling the caller that performs a run does not cancel the callers that wait for the
		// run.
		runs, began = 0, time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		call(ctx, 0)
		call(ctx, 10*time.Millisecond)
		call(t.Context(), 20*time.Millisecond)
		call(t.Context(), 30*time.Millisecond)
		wg.Wait()
		if runs < 2 || runs > 4 {
			t.Errorf("%d runs with canceled callers, want 2 to 4", runs)
		}
	})
}
