package replica

import (
	"errors"
	"reflect"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/hashicorp/raft"
)

// backstopFactor sets the timeouts of Raft's own failure detection, as a multiple of the longest
// election timeout. peerWatch detects failures, so Raft's detection is only a backstop.
const backstopFactor = 4

// Raft uses a separate heartbeat timer for each follower, and constantly checks for a new commit
// index to send. These constants replace that with fewer wakeups.
const (
	// heartbeatsPerTimeout is the number of heartbeats per election timeout that the leader's
	// peerWatch sends to all followers at once. Raft still sends its own heartbeats, every tenth to
	// fifth of its heartbeat timeout, which cover the times when peerWatch is held up by a slow
	// disk.
	heartbeatsPerTimeout  = 3
	leaderHeartbeatFactor = 4 // Raft's heartbeat timeout on a leader, in election timeouts
	// idleCommitTimeout is how often an idle leader sends the commit index to its followers.
	idleCommitTimeout = 100 * time.Millisecond
)

// updateRaftTimeouts sets Raft's timeouts for its current state. While a follower has a live
// leader, the timeouts are long, and peerWatch watches the leader. Otherwise they are short, so
// that Raft starts elections by itself.
func (r *Replica) updateRaftTimeouts() {
	err := r.reloadRaft(func(c *raft.ReloadableConfig) {
		node := r.raftNode()
		_, leader := node.LeaderWithID()
		hasLiveLeader := node.State() == raft.Follower && leader != "" && node.CurrentTerm() != r.peerWatch.silentTerm.Load()
		if hasLiveLeader {
			c.HeartbeatTimeout = backstopFactor * r.peerWatch.detector.maxTimeout
			c.ElectionTimeout = c.HeartbeatTimeout
			return
		}
		shortest := r.cfg.ElectionTimeout
		c.HeartbeatTimeout = shortest
		current := time.Duration(r.peerWatch.timeout.Load())
		c.ElectionTimeout = (current + shortest - 1) / shortest * shortest // rounded up, so that it changes rarely
	})
	if err != nil {
		r.log.Error("could not change Raft's timeouts", "err", err)
	}
}

// appliedRaftConfig is the configuration that reloadRaft has last set.
type appliedRaftConfig struct {
	raft.ReloadableConfig
	isLeader bool
}

// reloadRaft changes Raft's configuration while Raft is running.
func (r *Replica) reloadRaft(change func(*raft.ReloadableConfig)) error {
	r.reloadMu.Lock()
	defer r.reloadMu.Unlock()
	node := r.raftNode()
	if r.raftConfig == (appliedRaftConfig{}) {
		r.raftConfig.ReloadableConfig = node.ReloadableConfig()
	}
	after := appliedRaftConfig{ReloadableConfig: r.raftConfig.ReloadableConfig, isLeader: node.State() == raft.Leader}
	change(&after.ReloadableConfig)
	if after == r.raftConfig {
		return nil
	}
	// Raft rejects a heartbeat timeout that is shorter than its leader lease, so the lease is
	// shortened for the reload and then restored.
	shortenLease := func(c *raft.Config) { c.LeaderLeaseTimeout = r.cfg.ElectionTimeout }
	err := errors.Join(changeConfig(node, shortenLease), node.ReloadConfig(after.ReloadableConfig), r.relaxRaftTimeouts(node, after.isLeader))
	if err == nil {
		r.raftConfig = after
	}
	return err
}

// relaxRaftTimeouts lengthens Raft's leader lease, so that peerWatch decides when the leader steps
// down. On the leader it also lengthens the heartbeat timeout, because peerWatch sends most
// heartbeats.
//
// With a short lease, a leader that was not scheduled for a moment would check the lease before
// reading the waiting responses, and would step down.
func (r *Replica) relaxRaftTimeouts(node *raft.Raft, isLeader bool) error {
	return changeConfig(node, func(c *raft.Config) {
		c.LeaderLeaseTimeout = backstopFactor * r.peerWatch.detector.maxTimeout
		if isLeader {
			c.HeartbeatTimeout = leaderHeartbeatFactor * r.cfg.ElectionTimeout
		}
	})
}

// setCommitInterval sets how often this leader sends its commit index. It is called when the leader
// becomes idle or active.
func (r *Replica) setCommitInterval(idle bool) {
	r.reloadMu.Lock()
	defer r.reloadMu.Unlock()
	node := r.raftNode()
	if node == nil {
		return
	}
	if err := changeConfig(node, func(c *raft.Config) {
		c.CommitTimeout = r.cfg.CommitTimeout
		if idle {
			c.CommitTimeout = max(idleCommitTimeout, r.cfg.CommitTimeout)
		}
	}); err != nil {
		r.log.Error("could not change how often followers learn of commits", "err", err)
	}
}

// changeConfig changes settings that Raft reads on every use but has no method to change. The
// caller holds r.reloadMu.
func changeConfig(node *raft.Raft, change func(*raft.Config)) error {
	stored := raftField[atomic.Value](node, "conf")
	if stored == nil {
		return errConfig
	}
	conf, ok := stored.Load().(raft.Config)
	if !ok {
		return errConfig
	}
	change(&conf)
	stored.Store(conf)
	return nil
}

var errConfig = errors.New("this version of hashicorp/raft keeps its configuration in another place")

// raftField returns a pointer to an unexported field of Raft, or nil if the field does not exist or
// has a different type.
func raftField[T any](node *raft.Raft, name string) *T {
	return fieldPointer[T](reflect.ValueOf(node), name)
}

// fieldByName returns a field of a struct or of a pointer to a struct, or the zero Value if there
// is none.
func fieldByName(owner reflect.Value, name string) reflect.Value {
	owner = reflect.Indirect(owner)
	if owner.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	return owner.FieldByName(name)
}

// fieldPointer returns the address of a field, which may be unexported. It returns nil if the field
// does not exist or has a different type.
func fieldPointer[T any](owner reflect.Value, name string) *T {
	field := fieldByName(owner, name)
	if !field.CanAddr() || field.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(unsafe.Pointer(field.UnsafeAddr()))
}

// followWinner lets this node, as a candidate, become a follower of another node that wins the same
// election. After TimeoutNow, Raft would accept entries from the winner but remain a candidate. If
// the winner then failed, this node would refuse its vote to all others, because it believes that
// it has a leader.
func (r *Replica) followWinner() {
	if node := r.raftNode(); node != nil && node.State() == raft.Candidate {
		if fromTransfer := raftField[atomic.Bool](node, "candidateFromLeadershipTransfer"); fromTransfer != nil {
			fromTransfer.Store(false)
		}
	}
}
