package replica

import (
	"testing"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
	"pingd/kv/replica/fsm"
)

// slowSnapshot is a state machine whose snapshots block until release is closed.
type slowSnapshot struct {
	fsm.StateMachine
	begun, release chan struct{}
}

func (s slowSnapshot) Snapshot() (raft.FSMSnapshot, error) {
	close(s.begun)
	<-s.release
	return s.StateMachine.Snapshot()
}

// If Raft stops after committing an entry but before applying it, it never completes the entry's
// future. The node must stop anyway.
func TestStopBeforeAnEntryIsApplied(t *testing.T) {
	for range 5 { // it is a matter of chance whether Raft applies it
		t.Run("", func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				begun, release := make(chan struct{}), make(chan struct{})
				c := newCluster(t, 1, func(cfg *Config) {
					cfg.Observe = func(m fsm.StateMachine) fsm.StateMachine { return slowSnapshot{m, begun, release} }
				})
				nd := c.form()
				nd.mustDo("SET", "k", "0")
				r := nd.replica()
				// The blocked snapshot keeps Raft from applying the next write, which is still
				// committed.
				snapshot, write := make(chan error, 1), make(chan error, 1)
				go func() { snapshot <- r.takeSnapshot(1 /* trailing entries */) }()
				<-begun
				before := r.commitIndex()
				go func() { _, err := nd.do("SET", "k", "1"); write <- err }()
				testkit.Eventually(t, "the commit", func() bool { return r.commitIndex() > before })
				stopped := make(chan struct{})
				go func() { nd.kill(); close(stopped) }()
				testkit.Eventually(t, "Raft to stop", func() bool { return r.raftNode().State() == raft.Shutdown })
				close(release)
				<-stopped
				<-snapshot
				if err := <-write; err == nil {
					t.Error("a write with an unknown outcome was acknowledged")
				}
			})
		})
	}
}
