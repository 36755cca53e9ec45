package testkit

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Patience is how long a test waits for an event before it fails. It only ends tests that would
// hang, so it is far above what any event takes on a busy machine.
const Patience = 3 * time.Minute

// The pause between two checks of a condition doubles from the first to the second value. That is
// short compared with the times that benchmarks measure, and long enough to cost little.
const firstPause, longestPause = time.Millisecond, 10 * time.Millisecond

// Context returns a context that ends after Patience, or with the test.
func Context(t TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	t.Cleanup(cancel)
	return ctx
}

// Poll calls check until it returns nil. If ctx ends first, the error wraps the last error of check
// that ctx did not cause.
func Poll(ctx context.Context, check func(context.Context) error) error {
	var last error
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if !Sleep(ctx, pause) {
			return fmt.Errorf("%w: last result: %w", context.Cause(ctx), last)
		}
	}
}

// Sleep waits for d and reports true, or reports false as soon as ctx ends.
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

// Await waits until check returns nil. After Patience it fails the test with the last error.
// Without the build tag e2e, Await fails the test unless the caller runs in fake time.
func Await(t TB, check func(context.Context) error) {
	t.Helper()
	if err := await(t, check); err != nil {
		t.Fatalf("%v", err)
	}
}

// Eventually is Await for a condition that has no error to report. what completes "timed out waiting for".
func Eventually(t TB, what string, holds func() bool) {
	t.Helper()
	errFalse := errors.New("false")
	err := await(t, func(context.Context) error {
		if !holds() {
			return errFalse
		}
		return nil
	})
	if err != nil {
		t.Fatalf("timed out waiting for %s", what)
	}
}

func await(t TB, check func(context.Context) error) error {
	t.Helper()
	if !inFakeTime() && !isBenchmark(t) {
		RequireE2E(t, "real time")
	}
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	return Poll(ctx, check)
}

// inFakeTime reports whether the caller is in a synctest bubble. In a bubble, time.Now has no
// monotonic clock reading, so removing that reading with Round(0) changes nothing.
func inFakeTime() bool {
	now := time.Now()
	return now == now.Round(0)
}
