package loadgen

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"pingd/integration/testkit"
)

// Visits is a load of HTTP requests to the visit counter. Each response is the number of the visit.
type Visits struct {
	URLs    []string      // assigned to the clients round-robin
	Clients int           // concurrent keep-alive clients
	For     time.Duration // duration of the run
	Pause   time.Duration // how long a client waits after each response
	Timeout time.Duration // a visit that takes longer is an error
}

// Run makes the visits, records them in rec, and returns the latencies of the successful ones. It
// stops with an error if it receives a number that the counter cannot have issued.
func (v Visits) Run(ctx context.Context, rec *Recorder) (*Histogram, error) {
	ctx, cancel := context.WithTimeout(ctx, v.For)
	defer cancel()
	visitors := make([]*visitor, v.Clients)
	for i := range visitors {
		var err error
		if visitors[i], err = newVisitor(v.URLs[i%len(v.URLs)], v.Timeout); err != nil {
			return nil, err
		}
	}
	var all Histogram
	var errs []error
	var mu sync.Mutex // all, errs
	var wg sync.WaitGroup
	for _, client := range visitors {
		wg.Go(func() {
			h, err := v.runClient(ctx, client, rec)
			mu.Lock()
			defer mu.Unlock()
			all.Merge(h)
			errs = append(errs, err)
		})
	}
	wg.Wait()
	rec.End()
	return &all, errors.Join(errs...)
}

// pauseAfterError is how long a client waits after an error, so that refused connections do not
// become a busy loop.
const pauseAfterError = 5 * time.Millisecond

func (v Visits) runClient(ctx context.Context, c *visitor, rec *Recorder) (*Histogram, error) {
	defer c.close()
	h := new(Histogram)
	for ctx.Err() == nil {
		// Wait for a pending visit even when the run is over. It may have been counted, and its
		// number would otherwise look unclaimed.
		start := time.Now()
		number, err := c.visit(context.WithoutCancel(ctx))
		pause := v.Pause
		switch {
		case err != nil:
			rec.Fail(errorKind(err))
			pause = max(pause, pauseAfterError)
		default:
			h.Record(time.Since(start))
			if err := rec.Ack(number); err != nil {
				return h, err
			}
		}
		if pause > 0 {
			testkit.Sleep(ctx, pause)
		}
	}
	return h, nil
}

// VisitOnce makes one visit and returns its number; it retries until ctx ends. failed is
// the number of failed attempts, which may have been counted.
func VisitOnce(ctx context.Context, url string, timeout time.Duration) (number int64, failed int, err error) {
	c, err := newVisitor(url, timeout)
	if err != nil {
		return 0, 0, err
	}
	defer c.close()
	var last error
	for {
		number, err := c.visit(ctx)
		if err == nil {
			return number, failed, nil
		}
		failed++
		if last == nil || ctx.Err() == nil { // An attempt that ctx cancelled has no meaningful error.
			last = err
		}
		testkit.Sleep(ctx, pauseAfterError)
		if ctx.Err() != nil {
			return 0, failed, fmt.Errorf("visit %s: %w: last error: %w", url, ctx.Err(), last)
		}
	}
}
