package server

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/replica"
)

// A node without a leader cannot tell that a list is empty. Here its read fails while the blocked command is being
// sent with another client's push, which fails too.
func TestBlockedClientWithoutLeaderGetsNoNull(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := newLoneStore()
		store.follows.Store(true)
		store.before = func(context.Context, []engine.Command) error {
			time.Sleep(3 * time.Second)
			return replica.ErrNoLeader
		}
		ws := NewWaiters(foundLeader{store, new(atomic.Bool)})
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { ws.Run(ctx) })
		wg.Go(func() {
			time.Sleep(time.Second)
			_ = ws.Do(ctx, []engine.Command{asCommand("RPUSH k a")}, &engine.Replies{})
		})
		if reply, _ := ws.Pop(ctx, asCommand("BLPOP k 1"), time.Now(), sleeper{}); !strings.HasPrefix(string(reply), "-CLUSTERDOWN ") {
			t.Errorf("answered %q", reply)
		}
		cancel()
		wg.Wait()
	})
}
