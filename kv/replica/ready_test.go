package replica

import (
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
	"pingd/kv/replica/fsm"
)

// slowReplay is a state machine that applies nothing until release is closed.
type slowReplay struct {
	fsm.StateMachine
	release chan struct{}
}

func (s slowReplay) Apply(l *raft.Log) any {
	<-s.release
	return s.StateMachine.Apply(l)
}

// A rolling restart continues when the previous node is ready. A node that is replaying its log
// does not vote, so it must not be ready, even if it knows the leader and has all members from its
// snapshot.
func TestNodeIsReadyOnceItHasReplayedItsLog(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 3, nil)
		leader := c.form()
		nd := c.others(leader)[0]
		testkit.Eventually(t, "the node to be ready", func() bool { return nd.replica().Status().Ready })
		if err := nd.replica().takeSnapshot(1 /* trailing entries */); err != nil {
			t.Fatal(err)
		}
		nd.stop()
		c.leader().mustDo("SET", "k", "v")

		release := make(chan struct{})
		resumeReplay := sync.OnceFunc(func() { close(release) })
		defer resumeReplay()
		nd.cfg = func(cfg *Config) {
			cfg.Observe = func(m fsm.StateMachine) fsm.StateMachine { return slowReplay{m, release} }
		}
		nd.start()
		testkit.Eventually(t, "the node to know the leader", func() bool { return nd.replica().Status().Leader != "" })
		if nd.replica().Status().Ready {
			t.Error("the node is ready before it has replayed its log")
		}
		resumeReplay()
		testkit.Eventually(t, "the node to be ready again", func() bool { return nd.replica().Status().Ready })
	})
}
