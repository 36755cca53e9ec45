//go:build deep

package replica

import (
	"errors"
	"slices"
	"sync"
	"testing"

	"pingd/kv/engine"

	"pingd/integration/testkit"
)

// A follower forwards writes whose replies exceed the largest frame that nodes can exchange. The
// writes are applied, so the error must be ErrUncertain.
func TestLargeRepliesToWrites(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.form()
		leader.mustDo("SETRANGE", "large", "31457279", "x") // a value of 30 MiB; three do not fit into a frame
		writes := slices.Repeat([]engine.Command{command("GETEX", "large")}, 3)
		if err := c.others(leader)[0].replica().Do(t.Context(), writes, &engine.Replies{}); !errors.Is(err, ErrUncertain) {
			t.Errorf("three writes with large replies: %v", err)
		}
	})
}

// Concurrent reads are sent in one frame, although their replies do not fit into one. Each gets its own reply.
func TestLargeRepliesToConcurrentReads(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.form()
		leader.mustDo("SETRANGE", "large", "31457279", "x") // a value of 30 MiB; three do not fit into a frame
		leader.mustDo("SET", "small", "1")
		f := c.others(leader)[0]
		var wg sync.WaitGroup
		for i := range 30 {
			wg.Go(func() {
				key := "small"
				if i%10 == 0 {
					key = "large"
				}
				var out engine.Replies
				if err := f.replica().Do(t.Context(), []engine.Command{command("GET", key)}, &out); err != nil {
					t.Errorf("GET %s: %v", key, err)
				}
			})
		}
		wg.Wait()
	})
}
