package replica

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
)

// A follower may apply a committed entry before the leader does, and show it to a client. A later read
// at the leader must not return the older value.
func TestReadWaitsForCommittedEntries(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		const applyDelay = time.Second
		var slow atomic.Value // the name of the node that applies entries late
		c := newCluster(t, 3, func(cfg *Config) {
			name := cfg.Name
			cfg.Observe = func(m fsm.StateMachine) fsm.StateMachine {
				return applyFunc{m, func(l *raft.Log) any {
					if slow.CompareAndSwap(name, "") {
						time.Sleep(applyDelay)
					}
					return m.Apply(l)
				}}
			}
		})
		c.form()
		leader := c.awaitReady()
		leader.mustDo("SET", "k", "old")

		slow.Store(leader.name)
		began, written := time.Now(), make(chan error, 1)
		go func() {
			_, err := leader.do("SET", "k", "new")
			written <- err
		}()
		follower := c.others(leader)[0].replica()
		testkit.Eventually(t, "a follower to show the write", func() bool {
			var out engine.Replies
			err := follower.ReadLocal([]engine.Command{command("GET", "k")}, &out)
			return err == nil && string(out.At(0)) == "$3\r\nnew\r\n"
		})
		if took := time.Since(began); took >= applyDelay {
			t.Fatalf("the follower took %s, so it was not ahead of the leader", took)
		}
		if got := leader.mustDo("GET", "k"); got != "$3\r\nnew" {
			t.Errorf("the leader replies %q after a follower has shown the new value", got)
		}
		if err := <-written; err != nil {
			t.Error(err)
		}
	})
}
