package membership

import (
	"context"
	"time"

	"pingd/kv/backoff"
)

// Tick waits for the next full interval of the clock, and reports false when ctx has ended. All that is
// done regularly falls together then, and wakes an idle process once.
func Tick(ctx context.Context, interval time.Duration) bool {
	backoff.Sleep(ctx, time.Until(time.Now().Truncate(interval).Add(interval)))
	return ctx.Err() == nil
}
