package inflight

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
)

const mib = 1 << 20

type testConn struct {
	*Account
	dropped atomic.Bool
}

func newConn(l *Limiter) *testConn {
	c := new(testConn)
	c.Account = l.NewAccount(func() { c.dropped.Store(true) })
	return c
}

// send reserves at once, and passes the response to the transport.
func (c *testConn) send(t *testing.T, class Class, size int64) *Reservation {
	t.Helper()
	r, ok := c.TryReserve(class, size)
	if !ok {
		t.Fatalf("no room for %d bytes of class %d", size, class)
	}
	r.Progress()
	return r
}

func (c *testConn) wait(ctx context.Context, size int64) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := c.Reserve(ctx, Ordinary, size)
		result <- err
	}()
	return result
}

func TestPoolsAndShares(t *testing.T) {
	l := NewLimiter(32 * mib)
	first, second := newConn(l), newConn(l)
	huge := first.send(t, Events, 100*mib) // takes the complete Large pool
	first.send(t, Ordinary, 2*mib)
	first.send(t, Events, 2*mib)
	if _, ok := first.TryReserve(Ordinary, MinReserved); ok {
		t.Error("a connection got more than its share")
	}
	if _, ok := second.TryReserve(Ordinary, 3*mib); ok {
		t.Error("the Large pool is overdrawn")
	}
	first.send(t, Ordinary, MinReserved-1).Release()
	second.send(t, Ordinary, 2*mib)

	huge.Release()
	huge.Release()
	late := first.send(t, Ordinary, 3*mib)
	first.Close()
	late.Release()
	if _, ok := first.TryReserve(Ordinary, mib); ok || l.Used() != 2*mib {
		t.Errorf("after Close: granted %t, %d bytes used", ok, l.Used())
	}
}

func TestOnlyStalledConnectionsAreDropped(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		l := NewLimiter(32 * mib)
		stalled, slow, building, otherPool := newConn(l), newConn(l), newConn(l), newConn(l)
		stalled.send(t, Ordinary, 10*mib)
		download := slow.send(t, Ordinary, 10*mib)
		building.TryReserve(Ordinary, 10*mib)
		otherPool.send(t, Events, mib)

		result := newConn(l).wait(t.Context(), 10*mib)
		for range 4 {
			time.Sleep(StallTimeout / 2)
			download.Progress()
		}
		if err := <-result; err != nil || !stalled.dropped.Load() {
			t.Errorf("the waiter got %v; the stalled connection is dropped: %t", err, stalled.dropped.Load())
		}
		if slow.dropped.Load() || building.dropped.Load() || otherPool.dropped.Load() {
			t.Error("an innocent connection was dropped")
		}
	})
}

// A connection that waits for its own share must not get others disconnected.
func TestWaitingForOwnShare(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		l := NewLimiter(32 * mib)
		greedy, other := newConn(l), newConn(l)
		other.send(t, Ordinary, 5*mib)
		greedy.send(t, Ordinary, 5*mib)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := <-greedy.wait(ctx, 5*mib); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with a timeout: %v", err)
		}
		if err := <-greedy.wait(t.Context(), 5*mib); !errors.Is(err, net.ErrClosed) {
			t.Errorf("without a timeout: %v", err)
		}
		if other.dropped.Load() || l.Used() != 5*mib {
			t.Errorf("the other connection is dropped: %t; %d bytes used", other.dropped.Load(), l.Used())
		}
	})
}

// Other traffic delays the disconnection of a client that does not read a response, but does not prevent it.
func TestBusyConnectionIsDroppedLater(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		l := NewLimiter(32 * mib)
		busy := newConn(l)
		busy.send(t, Ordinary, 32*mib)
		result := newConn(l).wait(t.Context(), 10*mib)
		began := time.Now()
		for len(result) == 0 && time.Since(began) < 2*busyStallTimeout {
			busy.RecordWrite(ChunkSize / 3)
			time.Sleep(time.Second)
		}
		if took := time.Since(began); took < busyStallTimeout || !busy.dropped.Load() {
			t.Errorf("after %v, the connection is dropped: %t", took, busy.dropped.Load())
		}
	})
}
