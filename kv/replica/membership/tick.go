package membership

import (
	"context"
	"time"

	"pingd/kv/backoff"
)

// Tick sleeps until the clock reaches the next multiple of interval, and returns false if ctx is
// done. Aligning the ticks makes periodic tasks coincide, so that an idle process wakes only once
// for all of them.
func Tick(ctx context.Context, interval time.Duration) bool {
	backoff.Sleep(ctx, time.Until(time.Now().Truncate(interval).Add(interval)))
	return ctx.Err() == nil
}
