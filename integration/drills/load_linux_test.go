//go:build e2e

package drills

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pingd/integration/testkit"
)

const (
	// requestTimeout is longer than every timeout of pingd, so the client sees what pingd does.
	requestTimeout = 40 * time.Second
	// resendPause is the time between two attempts of one request.
	resendPause = 50 * time.Millisecond
	// requestInterval is the time between two requests of one client.
	requestInterval = 100 * time.Millisecond
	// maxInFlight limits the concurrent requests of one client, as a browser limits its connections
	// to one host. Without a limit, a host that is busy for a moment would fall further and further
	// behind with TLS handshakes.
	maxInFlight = 6
)

// clientKind says what a drill requires of a client's requests.
type clientKind int

const (
	// retryable requests must succeed in time.
	retryable clientKind = iota
	// unretryable requests may fail, because they must not be executed twice. They must end in time.
	unretryable
	// stranded clients are connected to the lost machine. Their requests may fail or hang. Only the
	// numbers that they receive are checked, by the ledger of the key.
	stranded
	// probe clients ask a surviving process directly. They show whether the host of the test stalled it.
	probe
)

// client sends one kind of request at a fixed rate, without waiting for earlier requests, up to maxInFlight.
type client struct {
	name string
	kind clientKind
	// send makes one attempt. It returns a resendError if the client would send the request again.
	send func(ctx context.Context, r *request) error
}

// resendError is the failure of an attempt after which the client sends its request again.
type resendError struct{ error }

// request is the record of one request with all its attempts.
type request struct {
	client       *client
	id           string // unique in the test
	began, ended time.Time
	attempts     int
	err          error
}

func (r *request) duration() time.Duration { return r.ended.Sub(r.began) }

// load runs clients and records their requests.
type load struct {
	clients    []*client
	stopTicks  context.CancelFunc
	abort      context.CancelFunc // cancels the requests in flight
	goroutines sync.WaitGroup

	mu       sync.Mutex
	requests []request   // in the order in which they began; ended is zero while a request is in flight
	blocked  []time.Time // when a client that must be served could not send, because it was at maxInFlight
}

func startLoad(ctx context.Context, clients []*client) *load {
	l := &load{clients: clients}
	ctx, l.abort = context.WithCancel(ctx)
	ticking, stopTicks := context.WithCancel(ctx)
	l.stopTicks = stopTicks
	for i, c := range clients {
		l.goroutines.Go(func() {
			// The clients start one after the other, so that their requests do not come in bursts.
			pause := requestInterval * time.Duration(i) / time.Duration(len(clients))
			var inFlight atomic.Int32
			for ; testkit.Sleep(ticking, pause); pause = requestInterval {
				if inFlight.Load() >= maxInFlight {
					l.recordBlocked(c)
					continue
				}
				inFlight.Add(1)
				l.goroutines.Go(func() {
					defer inFlight.Add(-1)
					l.sendRequest(ctx, c)
				})
			}
		})
	}
	return l
}

func (l *load) recordBlocked(c *client) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.isServed() {
		l.blocked = append(l.blocked, time.Now())
	}
}

func (l *load) sendRequest(ctx context.Context, c *client) {
	l.mu.Lock()
	index := len(l.requests)
	r := request{client: c, began: time.Now()}
	r.id = fmt.Sprintf("%d-%d", r.began.UnixNano(), index)
	l.requests = append(l.requests, r)
	l.mu.Unlock()

	attempts, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for {
		r.attempts++
		r.err = c.send(attempts, &r)
		if _, resend := errors.AsType[resendError](r.err); !resend || !testkit.Sleep(attempts, resendPause) {
			break
		}
	}
	if r.err != nil && ctx.Err() != nil {
		return // aborted: it has no result
	}
	r.ended = time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.requests[index] = r
}

// awaitService waits until every client that is not stranded has had enough successes in a row to
// reach each backend, among the requests that began after a given time. It then waits for the end of
// all requests that are in flight, so that a request that hangs cannot escape the drill.
func (l *load) awaitService(ctx context.Context, since time.Time) error {
	const successesInARow = 4
	err := testkit.Poll(ctx, func(context.Context) error {
		successes, lastError := map[*client]int{}, map[*client]error{}
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, r := range l.requests {
			switch {
			case r.began.Before(since) || r.ended.IsZero():
			case r.err != nil:
				successes[r.client], lastError[r.client] = 0, r.err
			default:
				successes[r.client]++
			}
		}
		for _, c := range l.clients {
			if c.isServed() && successes[c] < successesInARow {
				return fmt.Errorf("%s has %d successes in a row; last error: %v", c.name, successes[c], lastError[c])
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return l.awaitRequests(ctx, time.Now())
}

// isServed reports whether the promises about failures and durations apply to the client.
func (c *client) isServed() bool { return c.kind == retryable || c.kind == unretryable }

// awaitRequests waits for the end of the requests that began before a given time.
func (l *load) awaitRequests(ctx context.Context, before time.Time) error {
	return testkit.Poll(ctx, func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, r := range l.requests {
			if r.client.isServed() && r.began.Before(before) && r.ended.IsZero() {
				return fmt.Errorf("a request of %s is in flight", r.client.name)
			}
		}
		return nil
	})
}

// finish stops the clients, waits for their requests, and returns the requests that have a result.
func (l *load) finish(ctx context.Context) ([]request, error) {
	l.stopTicks()
	err := l.awaitRequests(ctx, time.Now())
	l.close()
	return slices.DeleteFunc(l.requests, func(r request) bool { return r.ended.IsZero() }), err
}

// close aborts all requests. It may be called more than once.
func (l *load) close() {
	l.abort()
	l.goroutines.Wait()
}
