package membership

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// Loops that begin at different times tick together, and none ticks more often than its interval.
func TestTicksAreAligned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 1010*time.Millisecond)
		defer cancel()
		wakes := make(chan time.Time, 100)
		began := time.Now()
		for i, interval := range []time.Duration{50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond} {
			go func() {
				time.Sleep(time.Duration(i) * 7 * time.Millisecond)
				for Tick(ctx, interval) {
					wakes <- time.Now()
				}
			}()
		}
		<-ctx.Done()
		synctest.Wait()
		close(wakes)
		all, times := 0, map[time.Duration]bool{}
		for at := range wakes {
			all++
			times[at.Sub(began)] = true
		}
		// In one second the three loops tick 20, 10 and 4 times, always at multiples of 50 ms.
		if all != 20+10+4 || len(times) != 20 {
			t.Errorf("%d ticks at %d distinct times, want 34 at 20", all, len(times))
		}
	})
}
