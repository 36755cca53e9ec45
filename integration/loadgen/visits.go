package loadgen

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"pingd/integration/testkit"
)

// Visits is a load of HTTP visits: every answer is the number of the visit.
type Visits struct {
	URLs    []string      // each client keeps to one of them, in turn
	Clients int           // concurrent keep-alive clients
	For     time.Duration // how long
	Pause   time.Duration // of a client after each answer (0: none)
	Timeout time.Duration // of one visit; one that takes longer is an error
}

// Run makes the visits and records them in rec. It returns how long the answered visits
// took. It stops with an error at a number that the counter cannot have given.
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
			h, err := v.client(ctx, client, rec)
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

// afterError is how long a client waits after an error, so that refused connections do not
// become a busy loop.
const afterError = 5 * time.Millisecond

func (v Visits) client(ctx context.Context, c *visitor, rec *Recorder) (*Histogram, error) {
	defer c.close()
	h := new(Histogram)
	for ctx.Err() == nil {
		// A pending visit is awaited when the time is over: it may have been
		// counted, and its number would look unclaimed.
		start := time.Now()
		number, err := c.visit(context.WithoutCancel(ctx))
		pause := v.Pause
		switch {
		case err != nil:
			rec.Fail(kind(err))
			pause = max(pause, afterError)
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
		testkit.Sleep(ctx, afterError)
		if ctx.Err() != nil {
			return 0, failed, fmt.Errorf("visit %s: %w: last answer: %w", url, ctx.Err(), last)
		}
	}
}
