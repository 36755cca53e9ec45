package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/logstore"
	"pingd/kv/replica/membership"
)

// A copy of a data directory must not vote as the original, because the original may have
// acknowledged more entries since. A node recognizes a copy by the directory's identity
// (logstore.Store.DirIdentity), and gives the copy a new instance. These facts hold the state for
// that.
const (
	instanceFact        = "instance"  // the directory's instance
	dirIdentityFact     = "place"     // the directory's identity when the instance was stored
	pendingInstanceFact = "successor" // a pendingInstance
)

// pendingInstance is the new instance of a copied directory, until the log has it.
type pendingInstance struct {
	Place    string `json:"place"` // the identity of the copy
	Instance string `json:"instance"`
}

// loadInstance returns the instance of the data directory. If the directory is a copy, it returns a
// new instance and sets r.formerInstance to the instance of the original (see
// membership.Manager.Readmit).
func (r *Replica) loadInstance() (string, error) {
	var instance string
	found, err := r.store.Fact(instanceFact, &instance)
	r.newDirectory = !found
	if err == nil && !found {
		instance, err = r.store.Instance()
	}
	if err != nil {
		return "", err
	}
	var storedIdentity string
	if _, err := r.store.Fact(dirIdentityFact, &storedIdentity); err != nil {
		return instance, err
	}
	// The directory is the original, or the file system cannot identify directories.
	if r.store.DirIdentity == storedIdentity || r.store.DirIdentity == "" {
		return instance, nil
	}
	r.formerMembers, err = lastMembers(r.store)
	if err != nil {
		return "", err
	}
	if storedIdentity == "" || len(r.formerMembers) < 2 { // written by an older version, or by a cluster of one
		return instance, r.store.SetFact(dirIdentityFact, r.store.DirIdentity)
	}
	var next pendingInstance
	if _, err := r.store.Fact(pendingInstanceFact, &next); err != nil {
		return "", err
	}
	// The new instance is stored, so that it stays the same if the copy restarts before it is
	// readmitted.
	if next.Place != r.store.DirIdentity {
		next = pendingInstance{Place: r.store.DirIdentity, Instance: logstore.NewInstance()}
		if err := r.store.SetFact(pendingInstanceFact, next); err != nil {
			return "", err
		}
	}
	r.formerInstance = instance
	return next.Instance, nil
}

// saveInstance makes the new instance of a copied directory permanent.
func (r *Replica) saveInstance() error {
	return errors.Join(r.store.SetFact(instanceFact, r.cfg.Self.Instance), r.store.SetFact(dirIdentityFact, r.store.DirIdentity))
}

// lastMembers returns the members of the last configuration in the log.
func lastMembers(s *logstore.Store) ([]raft.Server, error) {
	list, err := s.Snapshots.List()
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	var c raft.Configuration
	if len(list) > 0 {
		c = list[0].Configuration
	}
	logs := s.Logs.LogStore // bypasses the wrapper, which would count these reads as growth of the log
	first, err1 := logs.FirstIndex()
	last, err2 := logs.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return nil, fmt.Errorf("read log: %w", err)
	}
	for i := max(first, 1); i <= last; i++ {
		var l raft.Log
		if err := logs.GetLog(i, &l); err != nil {
			return nil, fmt.Errorf("read log entry %d: %w", i, err)
		}
		if l.Type == raft.LogConfiguration {
			c = raft.DecodeConfiguration(l.Data)
		}
	}
	return c.Servers, nil
}

// historiesFact stores the highest term and commit index that this node has seen from each other
// member. They have to survive a restart of this node, because another node's disk image may be
// restored at any later time.
const (
	historiesFact     = "lives"
	historiesInterval = 30 * time.Second
)

// saveHistories stores the prober's histories periodically, and a last time when ctx is done.
func (r *Replica) saveHistories(ctx context.Context) {
	t := time.NewTicker(historiesInterval)
	defer t.Stop()
	var stored map[string]membership.InstanceHistory
	for stopped := false; !stopped; {
		select {
		case <-t.C:
		case <-ctx.Done():
			stopped = true
		}
		current := r.prober.Histories()
		if maps.Equal(current, stored) || r.space.isFull() {
			continue
		}
		if err := r.store.SetFact(historiesFact, current); err != nil {
			r.log.Debug("could not store the progress of the other nodes", "err", err)
			continue
		}
		stored = current
	}
}

// clearanceRequest describes this process to the members that may have seen the node before. They
// compare its term and log with what they have seen, and clear it to take part in Raft only if it
// has forgotten nothing.
func (r *Replica) clearanceRequest() (q membership.ClearanceRequest, err error) {
	q = membership.ClearanceRequest{Name: r.cfg.Name, Instance: r.cfg.Self.Instance, Former: r.formerInstance, Incarnation: r.incarnation}
	if q.Term, err = r.store.Stable().GetUint64([]byte("CurrentTerm")); err != nil && err.Error() != "not found" { // Raft's own key
		return q, fmt.Errorf("read term: %w", err)
	}
	if q.Last, err = r.store.Logs.LastIndex(); err != nil {
		return q, fmt.Errorf("read log: %w", err)
	}
	list, err := r.store.Snapshots.List()
	if err != nil {
		return q, fmt.Errorf("list snapshots: %w", err)
	}
	if len(list) > 0 && list[0].Index >= q.Last {
		q.Last, q.LastTerm = list[0].Index, list[0].Term
		return q, nil
	}
	var last raft.Log
	if r.store.Logs.LogStore.GetLog(q.Last, &last) == nil { // Raft reports an error when it starts
		q.LastTerm = last.Term
	}
	return q, nil
}
