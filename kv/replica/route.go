package replica

import (
	"reflect"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/fsm"
	"pingd/kv/replica/proposer"
)

// route returns the leader, to which commands are sent. The result is empty if there is no known
// leader.
func (r *Replica) route() proposer.Route {
	node := r.raftNode()
	if node == nil {
		return proposer.Route{}
	}
	if r.diskHangs.Load() {
		// Raft is blocked on the disk and receives nothing, so ask the other nodes which leader
		// they follow.
		name, addr, ok := r.prober.NewerLeader(node.CurrentTerm())
		if !ok || name == r.cfg.Name {
			return proposer.Route{}
		}
		return proposer.Route{Name: name, Addr: addr}
	}
	if node.State() == raft.Leader {
		return proposer.Route{Self: true, Name: r.cfg.Name}
	}
	addr, id := node.LeaderWithID()
	if id == "" || string(id) == r.cfg.Name {
		return proposer.Route{}
	}
	return proposer.Route{Name: string(id), Addr: string(addr)}
}

// applyWait is how long Raft may take to accept an entry.
const applyWait = time.Second

// commitEntry commits one entry and returns the result of the state machine. It is the only caller
// of raft.Apply.
func (r *Replica) commitEntry(data []byte) (any, error) {
	future := r.raftNode().Apply(data, applyWait)
	failOnShutdown(future, r.raftEnded)
	if err := future.Error(); err != nil {
		return nil, err
	}
	if response := future.Response(); response != nil {
		return response, nil
	}
	return nil, fsm.ErrStopped
}

// failOnShutdown makes future fail once raftEnded is closed. If Raft stops after committing an
// entry but before applying it, Raft itself never completes the future. The future's unexported
// type has a ShutdownCh field for this purpose, which only reflection can reach.
func failOnShutdown(future raft.ApplyFuture, raftEnded chan struct{}) {
	if v := reflect.ValueOf(future); v.Kind() == reflect.Pointer {
		if field := v.Elem().FieldByName("ShutdownCh"); field.CanSet() && field.Type() == reflect.TypeOf(raftEnded) {
			field.Set(reflect.ValueOf(raftEnded))
		}
	}
}

// isNewTerm reports whether no entry of the current term has been applied yet.
func (r *Replica) isNewTerm() bool {
	_, term := r.fsm.Applied()
	return term != r.raftNode().CurrentTerm()
}

// nextExpiry returns when the next entry is needed to expire keys, in Unix milliseconds. It returns
// false if no key expires, or if the disk is too full for any entry.
func (r *Replica) nextExpiry() (int64, bool) {
	due, ok := r.engine.NextDue()
	switch {
	case r.space.blocksLog():
		return 0, false
	case r.space.isLow():
		due = max(due, r.engine.Now()+lowDiskInterval.Milliseconds())
	}
	return due, ok
}

// lowDiskInterval is the minimum time between entries that only expire keys, while the disk is
// nearly full.
const lowDiskInterval = time.Second

// retryInterval is the time between checks of a state that is about to change.
const retryInterval = 10 * time.Millisecond
