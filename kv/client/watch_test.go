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

// These tests cover Watch, which follows all keys with a prefix. withSimRedis and
// startSimRedis(machine, password) run a stand-in for Redis in fake time. The functions named
// check... also run against a real Redis in TestWithRealRedis.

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
	w := &watchRecorder{t: t, stop: cancel, done: make(chan error, 1)}
	go func() {
		w.done <- c.Watch(ctx, prefix, func(m map[string]string) {
			w.mu.Lock()
			w.last, w.calls = m, w.calls+1
			w.mu.Unlock()
		})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-w.done; !errors.Is(err, context.Canceled) {
			t.Errorf("Watch: %v", err)
		}
	})
	return w
}

// awaitList waits until the watch has reported exactly these keys and values.
func (w *watchRecorder) awaitList(pairs ...string) {
	w.t.Helper()
	want := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		want[pairs[i]] = pairs[i+1]
	}
	testkit.Eventually(w.t, fmt.Sprint("list ", want), func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.calls > 0 && maps.Equal(w.last, want)
	})
}

// connectWithoutResync returns a client that learns of changes only through events.
func connectWithoutResync(t *testing.T, addr string) *Client {
	t.Helper()
	return connectWith(t, Config{Addrs: []string{addr}, Resync: time.Hour})
}

func (w *watchRecorder) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.calls
}

// Watch reports each change of a key with the prefix, and makes no call for writes that leave the
// list unchanged.
func TestWatchReportsEveryChange(t *testing.T) { withSimRedis(t, checkWatchReportsEveryChange) }

func checkWatchReportsEveryChange(t *testing.T, addr string) {
	c := connectWithoutResync(t, addr)
	mustDo(t, c, "SET", "/app/a", "1")
	mustDo(t, c, "SET", "/other", "x")
	w := startWatch(t, c, "/app/")
	w.awaitList("/app/a", "1")
	mustDo(t, c, "SET", "/app/b", "2")
	w.awaitList("/app/a", "1", "/app/b", "2")
	mustDo(t, c, "SET", "/app/b", "3")
	w.awaitList("/app/a", "1", "/app/b", "3")
	mustDo(t, c, "RENAME", "/app/b", "/app/c")
	w.awaitList("/app/a", "1", "/app/c", "3")
	mustDo(t, c, "DEL", "/app/a")
	w.awaitList("/app/c", "3")
	mustDo(t, c, "PEXPIRE", "/app/c", "20")
	w.awaitList()
	mustDo(t, c, "HSET", "/app/hash", "f", "v") // not a string: left out
	mustDo(t, c, "SET", "/app/d", "4")
	w.awaitList("/app/d", "4")

	calls := w.count()
	mustDo(t, c, "SET", "/app/d", "4")
	mustDo(t, c, "SET", "/other", "y")
	mustDo(t, c, "SET", "/app/e", "5")
	w.awaitList("/app/d", "4", "/app/e", "5")
	if got := w.count(); got != calls+1 {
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
		w := startWatch(t, c, prefix)
		w.awaitList(prefix+"1", "x")
		mustDo(t, c, "SET", prefix+"2", "y")
		if prefix != "" {
			mustDo(t, c, "SET", "aXbYcZ", "z")
		}
		w.awaitList(prefix+"1", "x", prefix+"2", "y")
		w.stop()
	}
}

// Watch reads lists that need several SCAN and MGET commands, and copes with more changes at once
// than it tracks one by one.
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
	w := startWatch(t, c, "/app/")
	w.awaitList(want...)
	set(2500, 4000) // more than maxDirty
	w.awaitList(want...)
}

// Redis publishes no event for FLUSHALL, so only the periodic resync notices it.
func TestWatchResync(t *testing.T) { withSimRedis(t, checkWatchResync) }

func checkWatchResync(t *testing.T, addr string) {
	c := connectWith(t, Config{Addrs: []string{addr}, Resync: 50 * time.Millisecond})
	mustDo(t, c, "SET", "/app/a", "1")
	w := startWatch(t, c, "/app/")
	w.awaitList("/app/a", "1")
	mustDo(t, c, "FLUSHALL")
	w.awaitList()
}

// pingd publishes an event for FLUSHALL, which the watch acts on at once.
func TestWatchFlushEvent(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := connectWithoutResync(t, startSimRedis(t, "10.0.0.1", "").addr)
		mustDo(t, c, "SET", "/app/a", "1")
		w := startWatch(t, c, "/app/")
		w.awaitList("/app/a", "1")
		mustDo(t, c, "FLUSHALL")
		synctest.Wait()
		w.awaitList("/app/a", "1")
		mustDo(t, c, "PUBLISH", "__keyevent@0__:flushall", "")
		w.awaitList()
	})
}

// While no node responds, the last list stays in effect. Afterwards the current list is reported.
func TestWatchSurvivesARestart(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		server := startSimRedis(t, "10.0.0.1", "")
		mustDo(t, connect(t, server.addr), "SET", "/app/a", "1")
		w := startWatch(t, connectWithoutResync(t, server.addr), "/app/")
		w.awaitList("/app/a", "1")
		calls := w.count()
		server.kill()
		c := connect(t, server.addr)
		if _, err := c.Do(timeoutContext(t, 3*time.Second), "GET", "k"); !errors.Is(err, ErrUnavailable) {
			t.Errorf("GET of a dead store: %v", err)
		}
		if w.count() != calls {
			t.Error("called back while the store was down")
		}
		server.start()
		mustDo(t, c, "SET", "/app/b", "2")
		w.awaitList("/app/b", "2")
		mustDo(t, c, "SET", "/app/c", "3")
		w.awaitList("/app/b", "2", "/app/c", "3")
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
		w := startWatch(t, c, "/app/")
		w.awaitList("/app/x", "1")
		testkit.Network(t).Freeze("10.0.0.1")
		direct := connect(t, b.addr)
		mustDo(t, direct, "SET", "/app/y", "2")
		w.awaitList("/app/x", "1", "/app/y", "2")
		mustDo(t, direct, "SET", "/app/z", "3")
		w.awaitList("/app/x", "1", "/app/y", "2", "/app/z", "3")
	})
}

// Every character that is special in a pattern is escaped.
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
