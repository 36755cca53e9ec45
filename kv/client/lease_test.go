package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// These tests cover Lease, which keeps a key alive. withSimRedis and startSimRedis(machine,
// password) run a stand-in for Redis in fake time. The functions named check... also run against a
// real Redis in TestWithRealRedis.

// startLease runs Lease in the background. The returned function stops it and returns its error.
func startLease(t *testing.T, c *Client, key, value string, ttl time.Duration) func() error {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- c.Lease(ctx, key, value, ttl) }()
	stopped := false
	stop := func() error {
		if stopped {
			return nil
		}
		stopped = true
		cancel()
		return <-done
	}
	t.Cleanup(func() { _ = stop() })
	return stop
}

// A lease restores its key after other clients remove or overwrite it, and deletes the key when it
// ends.
func TestLease(t *testing.T) { withSimRedis(t, checkLeaseRestoresItsKey) }

func checkLeaseRestoresItsKey(t *testing.T, addr string) {
	c := connect(t, addr)

	// A key that another client deletes is written again at once, not at the next renewal.
	stop := startLease(t, c, "/app/a", "h:1", time.Hour)
	has := func() bool { return mustDo(t, c, "GET", "/app/a") == "h:1" }
	testkit.Eventually(t, "the key to be written", has)
	for _, remove := range [][]any{{"DEL", "/app/a"}, {"RENAME", "/app/a", "notRun"}} {
		mustDo(t, c, remove...)
		testkit.Eventually(t, "the key to come back", has)
	}
	if err := stop(); err != nil {
		t.Errorf("Lease: %v", err)
	}

	stop = startLease(t, c, "/app/a", "h:1", 600*time.Millisecond)
	testkit.Eventually(t, "the key to be written", has)
	// A key that disappears without an event, as with FLUSHALL in Redis, returns with the next
	// renewal.
	mustDo(t, c, "FLUSHALL")
	testkit.Eventually(t, "the key to come back", has)
	// The next renewal also restores a value that was overwritten.
	mustDo(t, c, "SET", "/app/a", "other")
	testkit.Eventually(t, "the value to be restored", has)

	if err := stop(); err != nil {
		t.Errorf("Lease: %v", err)
	}
	if got := mustDo(t, c, "EXISTS", "/app/a"); got != int64(0) {
		t.Error("the key still exists after the lease")
	}
}

// Each step sleeps, and then expects the key's remaining time to live in milliseconds.
func TestLeaseIsRenewedAfterAThirdOfItsTTL(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := connect(t, startSimRedis(t, "10.0.0.1", "").addr)
		startLease(t, c, "k", "v", 3*time.Second)
		for _, step := range []struct {
			after time.Duration
			ttl   int64
		}{{0, 3000}, {999 * time.Millisecond, 2001}, {time.Millisecond, 3000}, {1500 * time.Millisecond, 2500}} {
			time.Sleep(step.after)
			synctest.Wait()
			if got := mustDo(t, c, "PTTL", "k"); got != step.ttl {
				t.Errorf("after another %v: PTTL is %v, want %d", step.after, got, step.ttl)
			}
		}
	})
}

// The end of a lease does not remove a key that another client has overwritten.
func TestLeaseKeepsAnOverwrittenKey(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := connect(t, startSimRedis(t, "10.0.0.1", "").addr)
		stop := startLease(t, c, "k", "mine", time.Minute)
		synctest.Wait()
		if old := mustDo(t, c, "SET", "k", "theirs", "GET"); old != "mine" {
			t.Errorf("key held %v", old)
		}
		if err := stop(); err != nil {
			t.Errorf("Lease: %v", err)
		}
		if got := mustDo(t, c, "GET", "k"); got != "theirs" {
			t.Errorf("key holds %v", got)
		}
	})
}

// A lease writes its key again after the store restarts, and gives up deleting it after
// releaseTimeout if the store is down.
func TestLeaseWithoutStore(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		server := startSimRedis(t, "10.0.0.1", "")
		c := connect(t, server.addr)
		stop := startLease(t, c, "k", "v", time.Second)
		has := func() bool { return mustDo(t, c, "GET", "k") == "v" }
		testkit.Eventually(t, "the key to be written", has)
		server.kill()
		server.start()
		testkit.Eventually(t, "the key to be written again", has)
		server.kill()
		start := time.Now()
		if err := stop(); err == nil {
			t.Error("got no error for deleting the key from a dead store")
		}
		if took := time.Since(start); took != releaseTimeout {
			t.Errorf("giving up took %v", took)
		}
	})
}

// A lease that ends before it has written its key has nothing to delete. A very short time to live
// is refused.
func TestLeaseWithCancelledContext(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := connect(t, testkit.Addr(t))
		stop := startLease(t, c, "k", "v", time.Second)
		if err := stop(); err != nil {
			t.Errorf("Lease: %v", err)
		}
		if err := c.Lease(t.Context(), "k", "v", time.Millisecond); err == nil {
			t.Error("a time to live of 1 ms is accepted")
		}
	})
}
