package replica

import (
	"errors"
	"reflect"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/hashicorp/raft"
)

// restFactor is how many times longer than any election timeout Raft's own failure detection
// waits while peerWatch does its work.
const restFactor = 4

// Raft times heartbeats for each follower apart, and looks for a new commit index to send to it all
// the time. In place of that:
const (
	// The leader's peerWatch sends the heartbeats to all followers at once, so many in an election
	// timeout. Raft's own, each tenth to fifth of its heartbeat timeout, remain for when that is
	// late, as behind a write to a slow disk.
	beatsPerTimeout = 3
	ownFactor       = 4 // Raft's heartbeat timeout on a leader, in election timeouts
	// An idle leader tells its followers the commit index this often.
	idleCommitTimeout = 100 * time.Millisecond
)

// tuneRaft gives Raft the time-outs for its present state. A follower leaves its leader to
// peerWatch, and without a leader Raft starts elections by itself.
func (r *Replica) tuneRaft() {
	err := r.reloadRaft(func(c *raft.ReloadableConfig) {
		node := r.raftNode()
		_, leader := node.LeaderWithID()
		if node.State() == raft.Follower && leader != "" && node.CurrentTerm() != r.peerWatch.gone.Load() {
			c.HeartbeatTimeout = restFactor * r.peerWatch.detector.longest
			c.ElectionTimeout = c.HeartbeatTimeout
			return
		}
		shortest := r.cfg.ElectionTimeout
		c.HeartbeatTimeout = shortest
		present := time.Duration(r.peerWatch.timeout.Load())
		c.ElectionTimeout = (present + shortest - 1) / shortest * shortest // rounded up: it changes rarely
	})
	if err != nil {
		r.log.Error("could not change the time-outs of Raft", "err", err)
	}
}

// reloaded is what reloadRaft has set.
type reloaded struct {
	raft.ReloadableConfig
	leads bool
}

// reloadRaft changes the configuration of Raft while it runs.
func (r *Replica) reloadRaft(change func(*raft.ReloadableConfig)) error {
	r.reloading.Lock()
	defer r.reloading.Unlock()
	node := r.raftNode()
	if r.reloaded == (reloaded{}) {
		r.reloaded.ReloadableConfig = node.ReloadableConfig()
	}
	after := reloaded{r.reloaded.ReloadableConfig, node.State() == raft.Leader}
	change(&after.ReloadableConfig)
	if after == r.reloaded {
		return nil
	}
	// Raft accepts no heartbeat timeout that is shorter than the lease.
	lease := func(c *raft.Config) { c.LeaderLeaseTimeout = r.cfg.ElectionTimeout }
	err := errors.Join(changeConfig(node, lease), node.ReloadConfig(after.ReloadableConfig), r.rest(node, after.leads))
	if err == nil {
		r.reloaded = after
	}
	return err
}

// rest leaves it to peerWatch when this node stops leading, and as the leader most heartbeats.
//
// The lease cannot remain short: a leader that was not scheduled checks it before it reads the
// answers, and gives up.
func (r *Replica) rest(node *raft.Raft, leads bool) error {
	return changeConfig(node, func(c *raft.Config) {
		c.LeaderLeaseTimeout = restFactor * r.peerWatch.detector.longest
		if leads {
			c.HeartbeatTimeout = ownFactor * r.cfg.ElectionTimeout
		}
	})
}

// paceCommits is called when this node, as the leader, begins or ends to have nothing new for its
// followers.
func (r *Replica) paceCommits(idle bool) {
	r.reloading.Lock()
	defer r.reloading.Unlock()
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

// changeConfig changes what Raft reads each time that it needs it, but has no method to change.
// r.reloading is held.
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

// raftField returns a field of Raft that it has no method for; nil if it is not there or has another type.
func raftField[T any](node *raft.Raft, name string) *T {
	return fieldPointer[T](reflect.ValueOf(node), name)
}

// fieldByName returns a field of a struct or of a pointer to a struct; the zero Value if there is none.
func fieldByName(owner reflect.Value, name string) reflect.Value {
	if owner = reflect.Indirect(owner); owner.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	return owner.FieldByName(name)
}

// fieldPointer returns the address of a field, which may be unexported; nil if the field is not there or
// has another type.
func fieldPointer[T any](owner reflect.Value, name string) *T {
	field := fieldByName(owner, name)
	if !field.CanAddr() || field.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(unsafe.Pointer(field.UnsafeAddr()))
}

// followWinner lets this node, as a candidate that has asked for votes, follow another one that wins the
// same election. After TimeoutNow Raft would take entries from that one and remain a candidate: if the winner
// ended, this node would refuse its vote to all others, because it has a leader.
func (r *Replica) followWinner() {
	if node := r.raftNode(); node != nil && node.State() == raft.Candidate {
		if handed := raftField[atomic.Bool](node, "candidateFromLeadershipTransfer"); handed != nil {
			handed.Store(false)
		}
	}
}
