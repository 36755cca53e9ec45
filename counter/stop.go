package counter

import (
	"context"
	"time"

	"pingd/kv/backoff"
)

// stop shuts the counter down in an order that loses no visit:
//
//  1. /healthz fails and responses carry Connection: close, so that clients reconnect elsewhere.
//  2. The registration is removed, so that proxies send no new requests.
//  3. The counter keeps serving until Grace has passed without a new visit.
//  4. The listener closes, and the visits in flight get their responses.
//
// All steps together take at most DrainTimeout.
func (c *Counter) stop(ctx context.Context, deregister func(), deregistered <-chan struct{}) {
	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, c.cfg.DrainTimeout)
	defer cancel()
	c.log.Info("counter stopping", "waiting", c.batcher.size())
	c.draining.Store(true)
	deregister()
	select {
	case <-deregistered:
	case <-ctx.Done():
	}
	c.awaitQuiet(ctx)
	if err := c.shutdown(ctx); err != nil {
		c.log.Warn("closed connections with requests in flight", "err", err)
	}
	c.log.Info("counter stopped", "took", time.Since(start))
}

// awaitQuiet returns when Grace has passed without a visit. It gives up after half of DrainTimeout,
// which leaves the other half for the visits in flight.
func (c *Counter) awaitQuiet(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.DrainTimeout/2)
	defer cancel()
	from := time.Now()
	for {
		// lastVisit is stored as the time since the counter started.
		if last := c.started.Add(time.Duration(c.lastVisit.Load())); last.After(from) {
			from = last
		}
		left := time.Until(from.Add(c.cfg.Grace))
		if left <= 0 {
			return
		}
		if !backoff.Sleep(ctx, left) {
			return
		}
	}
}
