package replica

import (
	"reflect"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/fsm"
	"pingd/kv/replica/proposer"
)

// route returns the node that commands go to.
func (r *Replica) route() proposer.Route {
	node := r.raftNode()
	if node == nil {
		return proposer.Route{}
	}
	if r.diskHangs.Load() {
		// Raft waits for the disk and receives nothing. The other nodes know the present
		// leader.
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

// apply commits one entry and returns the result of the state machine. THIS IS THE ONLY
// CALL OF raft.Apply.
func (r *Replica) apply(data []byte) (any, error) {
	future := r.raftNode().Apply(data, applyWait)
	failAfter(future, r.raftEnded)
	if err := future.Error(); err != nil {
		return nil, err
	}
	if response := future.Response(); response != nil {
		return response, nil
	}
	return nil, fsm.ErrStopped
}

// failAfter makes future fail once ended is closed. Raft itself never answers an entry that is committed
// and not applied when it stops.
func failAfter(future raft.ApplyFuture, ended chan struct{}) {
	if v := reflect.ValueOf(future); v.Kind() == reflect.Pointer {
		if field := v.Elem().FieldByName("ShutdownCh"); field.CanSet() && field.Type() == reflect.TypeOf(ended) {
			field.Set(reflect.ValueOf(ended))
		}
	}
}

// newTerm reports whether no entry of the present term is applied yet.
func (r *Replica) newTerm() bool {
	_, term := r.fsm.Applied()
	return term != r.raftNode().CurrentTerm()
}

// nextExpiry returns when the next entry is needed to let keys expire, in Unix
// milliseconds.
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

// lowDiskInterval is the time between entries that only let keys expire, while the disk
// is nearly full.
const lowDiskInterval = time.Second

// retryInterval is the time between checks of a state that is about to change.
const retryInterval = 10 * time.Millisecond
