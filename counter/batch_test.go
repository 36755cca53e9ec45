package counter

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func noObserver(int, time.Duration, error) {}

// channelVisitor is a visitor that receives its outcome through a channel.
type channelVisitor struct {
	*visit
	outcome chan outcome // has a buffer of one
}

func (w *channelVisitor) done(_ *visit, o outcome, _ time.Time) { w.outcome <- o }

func (w *channelVisitor) flush() {}

func newTestVisit(token string, timeout time.Duration) *channelVisitor {
	w := &channelVisitor{outcome: make(chan outcome, 1)}
	w.visit = &visit{token: token, deadline: time.Now().Add(timeout), visitor: w}
	return w
}

// All visits that wait during a call go into the next one. memoryStore stands in for the store, and
// runs its function before at the start of each call.
func TestWaitingVisitsShareACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var inFlight, maxInFlight atomic.Int32
		store := &memoryStore{before: func(context.Context, []string) error {
			maxInFlight.Store(max(maxInFlight.Load(), inFlight.Add(1)))
			time.Sleep(10 * time.Millisecond) // fake time: how long a commit takes
			inFlight.Add(-1)
			return nil
		}}
		b := newBatcher(store, "hits", 1000 /* maxWaiting */, 1000 /* maxBatch */, noObserver)
		ctx, cancel := context.WithCancel(t.Context())
		go b.run(ctx)
		var visits []*channelVisitor
		addVisits := func(n int) {
			for range n {
				v := newTestVisit(fmt.Sprint(len(visits)), time.Second)
				visits = append(visits, v)
				if _, err := b.add(v.visit); err != nil {
					t.Fatal(err)
				}
			}
		}
		addVisits(1)
		synctest.Wait() // its call is in flight
		addVisits(100)
		start := time.Now()
		for i, v := range visits {
			if o := <-v.outcome; o.err != nil || o.number != int64(i+1) {
				t.Fatalf("visit %d: %+v", i, o)
			}
		}
		if took := time.Since(start); took != 20*time.Millisecond {
			t.Errorf("101 visits took %v, want two calls of 10 ms", took)
		}
		if n := store.batches(); n != 2 || maxInFlight.Load() != 1 {
			t.Errorf("%d calls, %d at the same time", n, maxInFlight.Load())
		}
		cancel()
		<-b.finished
	})
}

// The queue holds at most maxWaiting visits, and a call to the store carries at most maxBatch.
func TestBatchesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &memoryStore{}
		b := newBatcher(store, "hits", 10 /* maxWaiting */, 4 /* maxBatch */, noObserver)
		var visits []*channelVisitor
		for i := range 10 {
			visits = append(visits, newTestVisit(fmt.Sprint(i), time.Second))
			if _, err := b.add(visits[i].visit); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := b.add(newTestVisit("x", time.Second).visit); !errors.Is(err, errFull) {
			t.Errorf("eleventh visit: %v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		go b.run(ctx)
		for i, v := range visits {
			if o := <-v.outcome; o.number != int64(i+1) {
				t.Errorf("visit %d: %+v", i, o)
			}
		}
		cancel()
		<-b.finished
		for i, want := range []int{4, 4, 2} {
			if got := len(store.calls[i]); got != want {
				t.Errorf("call %d carried %d visits, want %d", i, got, want)
			}
		}
		if _, err := b.add(newTestVisit("late", time.Second).visit); !errors.Is(err, errStopped) {
			t.Errorf("visit after the batcher has stopped: %v", err)
		}
	})
}

// A call may take until the latest deadline of its visits.
func TestCallLastsUntilLatestDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &memoryStore{before: func(ctx context.Context, _ []string) error {
			<-ctx.Done()
			return ctx.Err()
		}}
		b := newBatcher(store, "hits", 10 /* maxWaiting */, 10 /* maxBatch */, noObserver)
		short, long := newTestVisit("a", time.Second), newTestVisit("b", 3*time.Second)
		for _, v := range []*channelVisitor{short, long} {
			if _, err := b.add(v.visit); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer func() { cancel(); <-b.finished }()
		start := time.Now()
		go b.run(ctx)
		if o := <-long.outcome; !errors.Is(o.err, context.DeadlineExceeded) || time.Since(start) != 3*time.Second {
			t.Errorf("after %v: %+v", time.Since(start), o)
		}
		if o := <-short.outcome; o.err == nil {
			t.Errorf("the other visitor: %+v", o)
		}
	})
}

// A visit can be withdrawn, and is then not counted, only until it has been sent to the store.
func TestWithdraw(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		store := &memoryStore{before: func(context.Context, []string) error { <-release; return nil }}
		b := newBatcher(store, "hits", 10 /* maxWaiting */, 10 /* maxBatch */, noObserver)
		ctx, cancel := context.WithCancel(t.Context())
		go b.run(ctx)
		sent, waiting, stays := newTestVisit("a", time.Second), newTestVisit("b", time.Second), newTestVisit("c", time.Second)
		_, _ = b.add(sent.visit)
		synctest.Wait()
		_, _ = b.add(waiting.visit)
		_, _ = b.add(stays.visit)
		if b.withdraw(sent.visit) {
			t.Error("a visit in flight was withdrawn")
		}
		if !b.withdraw(waiting.visit) || b.withdraw(waiting.visit) {
			t.Error("withdrawing a waiting visit must succeed exactly once")
		}
		close(release)
		if o := <-stays.outcome; o.number != 2 {
			t.Errorf("the next visit: %+v", o)
		}
		cancel()
		<-b.finished
		if b.size() != 0 {
			t.Errorf("%d visits wait after the batcher has stopped", b.size())
		}
	})
}

// When the batcher stops, the outcome of a visit in flight is unknown, while a waiting visit is
// definitely not counted.
func TestStopFailsWaitingVisits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &memoryStore{before: func(ctx context.Context, _ []string) error { <-ctx.Done(); return ctx.Err() }}
		b := newBatcher(store, "hits", 10 /* maxWaiting */, 1 /* maxBatch */, noObserver)
		ctx, cancel := context.WithCancel(t.Context())
		go b.run(ctx)
		sent, waiting := newTestVisit("a", time.Hour), newTestVisit("b", time.Hour)
		_, _ = b.add(sent.visit)
		_, _ = b.add(waiting.visit)
		synctest.Wait()
		cancel()
		if o := <-sent.outcome; !errors.Is(o.err, context.Canceled) || definitelyNotCounted(o.err) {
			t.Errorf("visit in flight: %+v", o)
		}
		if o := <-waiting.outcome; !errors.Is(o.err, errStopped) || !definitelyNotCounted(o.err) {
			t.Errorf("waiting visit: %+v", o)
		}
		<-b.finished
	})
}

// BenchmarkBatch measures the cost of a visit without HTTP and the store.
func BenchmarkBatch(b *testing.B) {
	batch := newBatcher(instantStore{}, "hits", 1<<16 /* maxWaiting */, 1024 /* maxBatch */, noObserver)
	ctx, cancel := context.WithCancel(b.Context())
	go batch.run(ctx)
	b.ReportAllocs()
	b.SetParallelism(32)
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			v := newTestVisit("t", time.Hour)
			if _, err := batch.add(v.visit); err != nil {
				b.Error(err)
				return
			}
			<-v.outcome
		}
	})
	cancel()
	<-batch.finished
}

// instantStore is an Incrementer that returns at once.
type instantStore struct{}

func (instantStore) Incr(_ context.Context, _ string, tokens []string) ([]int64, error) {
	return make([]int64, len(tokens)), nil
}
