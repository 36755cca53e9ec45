package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// watchRecorder records the calls that a Watch makes.
type watchRecorder struct {
	t    *testing.T
	stop context.CancelFunc
	done chan error

	mu    sync.Mutex
	last  map[string]string
	calls int
}

func startWatch(t *testing.T, c *Client, prefix string) *watchRecorder {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	o := &watchRecorder{t: t, stop: cancel, done: make(chan error, 1)}
	go func() {
		o.done <- c.Watch(ctx, prefix, func(m map[string]string) {
			o.mu.Lock()
			o.last, o.calls = m, o.calls+1
			o.mu.Unlock()
		})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-o.done; !errors.Is(err, context.Canceled) {
			t.Errorf("Watch: %v", err)
		}
	})
	return o
}

// awaitList waits until the watch has reported exactly these keys and values.
func (o *watchRecorder) awaitList(pairs ...string) {
	o.t.Helper()
	want := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		want[pairs[i]] = pairs[i+1]
	}
	testkit.Eventually(o.t, fmt.Sprint("list ", want), func() bool {
		o.mu.Lock()
		defer o.mu.Unlock()
		return o.calls > 0 && maps.Equal(o.last, want)
	})
}

// connectWithoutResync returns a client that learns of changes only through events.
func connectWithoutResync(t *testing.T, addr string) *Client {
	t.Helper()
	return connectWith(t, Config{Addrs: []string{addr}, Resync: time.Hour})
}

func (o *watchRecorder) count() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.calls
}

func TestWatchReportsEveryChange(t *testing.T) { withSimRedis(t, checkWatchReportsEveryChange) }

func checkWatchReportsEveryChange(t *testing.T, addr string) {
	c := connectWithoutResync(t, addr)
	mustDo(t, c, "SET", "/app/a", "1")
	mustDo(t, c, "SET", "/other", "x")
	o := startWatch(t, c, "/app/")
	o.awaitList("/app/a", "1")
	mustDo(t, c, "SET", "/app/b", "2")
	o.awaitList("/app/a", "1", "/app/b", "2")
	mustDo(t, c, "SET", "/app/b", "3")
	o.awaitList("/app/a", "1", "/app/b", "3")
	mustDo(t, c, "RENAME", "/app/b", "/app/c")
	o.awaitList("/app/a", "1", "/app/c", "3")
	mustDo(t, c, "DEL", "/app/a")
	o.awaitList("/app/c", "3")
	mustDo(t, c, "PEXPIRE", "/app/c", "20")
	o.awaitList()
	mustDo(t, c, "HSET", "/app/hash", "f", "v") // not a string: left out
	mustDo(t, c, "SET", "/app/d", "4")
	o.awaitList("/app/d", "4")

	calls := o.count()
	mustDo(t, c, "SET", "/app/d", "4")
	mustDo(t, c, "SET", "/other", "y")
	mustDo(t, c, "SET", "/app/e", "5")
	o.awaitList("/app/d", "4", "/app/e", "5")
	if got := o.count(); got != calls+1 {
		t.Errorf("%d calls for one change", got-calls)
	}
}

// Glob characters have no special meaning in a prefix.
func TestWatchPrefixWithSpecialCharacters(t *testing.T) {
	withSimRedis(t, checkWatchPrefixWithSpecialCharacters)
}

func checkWatchPrefixWithSpecialCharacters(t *testing.T, addr string) {
	c := connectWithoutResync(t, addr)
	for _, prefix := range []string{`a*b?[c]\d^`, ""} {
		mustDo(t, c, "FLUSHALL")
		mustDo(t, c, "SET", prefix+"1", "x")
		o := startWatch(t, c, prefix)
		o.awaitList(prefix+"1", "x")
		mustDo(t, c, "SET", prefix+"2", "y")
		if prefix != "" {
			mustDo(t, c, "SET", "aXbYcZ", "z")
		}
		o.awaitList(prefix+"1", "x", prefix+"2", "y")
		o.stop()
	}
}

func TestWatchLongList(t *testing.T) { withSimRedis(t, checkWatchLongList) }

func checkWatchLongList(t *testing.T, addr string) {
	c := connectWithoutResync(t, addr)
	var want []string
	set := func(from, to int) {
		args := []any{"MSET"}
		for i := from; i < to; i++ {
			key, value := fmt.Sprintf("/app/%05d", i), fmt.Sprint(i)
			args = append(args, key, value)
			want = append(want, key, value)
		}
		mustDo(t, c, args...)
	}
	set(0, 2500)
	o := startWatch(t, c, "/app/")
	o.awaitList(want...)
	set(2500, 4000) // more than maxDirty
	o.awaitList(want...)
}

// Redis publishes no event for FLUSHALL, so only the periodic resync notices it.
func TestWatchResync(t *testing.T) { withSimRedis(t, checkWatchResync) }

func checkWatchResync(t *testing.T, addr string) {
	c := connectWith(t, Config{Addrs: []string{addr}, Resync: 50 * time.Millisecond})
	mustDo(t, c, "SET", "/app/a", "1")
	o := startWatch(t, c, "/app/")
	o.awaitList("/app/a", "1")
	mustDo(t, c, "FLUSHALL")
	o.awaitList()
}

// pingd publishes an event for FLUSHALL, which the watch acts on at once.
func TestWatchFlushEvent(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := connectWithoutResync(t, startSimRedis(t, "10.0.0.1", "").addr)
		mustDo(t, c, "SET", "/app/a", "1")
		o := startWatch(t, c, "/app/")
		o.awaitList("/app/a", "1")
		mustDo(t, c, "FLUSHALL")
		synctest.Wait()
		o.awaitList("/app/a", "1")
		mustDo(t, c, "PUBLISH", "__keyevent@0__:flushall", "")
		o.awaitList()
	})
}

// While no node responds, the last list stays in effect. Afterwards the current list is reported.
func TestWatchSurvivesARestart(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		server := startSimRedis(t, "10.0.0.1", "")
		mustDo(t, connect(t, server.addr), "SET", "/app/a", "1")
		o := startWatch(t, connectWithoutResync(t, server.addr), "/app/")
		o.awaitList("/app/a", "1")
		calls := o.count()
		server.kill()
		c := connect(t, server.addr)
		if _, err := c.Do(timeoutContext(t, 3*time.Second), "GET", "k"); !errors.Is(err, ErrUnavailable) {
			t.Errorf("GET of a dead store: %v", err)
		}
		if o.count() != calls {
			t.Error("called back while the store was down")
		}
		server.start()
		mustDo(t, c, "SET", "/app/b", "2")
		o.awaitList("/app/b", "2")
		mustDo(t, c, "SET", "/app/c", "3")
		o.awaitList("/app/b", "2", "/app/c", "3")
	})
}

// A subscription moves to another node when its current node stops responding.
func TestWatchMovesFromAPausedNode(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a, b := startSimRedis(t, "10.0.0.1", ""), startSimRedis(t, "10.0.0.2", "")
		c := connectWith(t, Config{Addrs: []string{a.addr, b.addr}, TryTimeout: 100 * time.Millisecond, Resync: time.Hour})
		for _, s := range []*simRedis{a, b} {
			mustDo(t, connect(t, s.addr), "SET", "/app/x", "1")
		}
		o := startWatch(t, c, "/app/")
		o.awaitList("/app/x", "1")
		testkit.Network(t).Freeze("10.0.0.1")
		direct := connect(t, b.addr)
		mustDo(t, direct, "SET", "/app/y", "2")
		o.awaitList("/app/x", "1", "/app/y", "2")
		mustDo(t, direct, "SET", "/app/z", "3")
		o.awaitList("/app/x", "1", "/app/y", "2", "/app/z", "3")
	})
}

func TestEscapeGlob(t *testing.T) {
	if got := escapeGlob(`a*b?[c]\`); got != `a\*b\?\[c\]\\` {
		t.Error(got)
	}
}

func TestParseScanRejectsInvalidReplies(t *testing.T) {
	for _, reply := range []any{nil, "x", []any{}, []any{"0"}, []any{int64(0), []any{}}, []any{"0", "x"}} {
		if _, _, err := parseScan(reply); err == nil {
			t.Errorf("%#v accepted", reply)
		}
	}
}
