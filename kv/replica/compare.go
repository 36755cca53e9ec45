package replica

import (
	"context"
	"errors"
	"fmt"

	"pingd/kv/replica/consistency"
	"pingd/kv/replica/transport"
)

// ErrDiverged is the error of every command on a node whose data differs from the majority's. Its
// text is a Redis error reply after which clients try another node.
var ErrDiverged = errors.New("CLUSTERDOWN this node's data differs from the other nodes' data: the command was not applied, use another node")

// Compare compares the data of all members at one log index and returns the report. A node that
// differs from the majority then rebuilds itself. Compare can be called on any node.
func (r *Replica) Compare(ctx context.Context) (*consistency.Report, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if r.raftNode() == nil {
		return nil, consistency.ErrNoLeader
	}
	defer context.AfterFunc(r.ctx, cancel)()
	return r.checker.Compare(ctx)
}

// newChecker connects package consistency to this node.
func (r *Replica) newChecker() *consistency.Checker {
	return consistency.New(consistency.Config{
		Name: r.cfg.Name, Initial: r.rebuilder.initialState(), Interval: r.cfg.CompareInterval, Logger: r.log, Now: r.cfg.Now,
		Members: r.membersToCompare, Freeze: r.engine.Freeze, Mark: r.appendMarker, Call: r.callChecker,
		Describe: r.rebuilder.status, OnChange: r.rebuilder.wake, Spawn: r.spawn,
		Leader:   func() string { return r.route().Name },
		CaughtUp: r.caughtUp,
		Applied: func() uint64 {
			index, _ := r.fsm.Applied()
			return index
		},
	})
}

// membersToCompare returns the members for a comparison. They include a node that is being
// readmitted and is briefly missing from Raft's configuration.
func (r *Replica) membersToCompare() []consistency.Member {
	if len(r.members.Servers()) == 0 {
		return nil
	}
	var list []consistency.Member
	for _, m := range r.Members() {
		list = append(list, consistency.Member{Name: m.Name, Voter: m.Voter, Alive: m.Name == r.cfg.Name || r.isReachable(m.Name)})
	}
	return list
}

// isReachable reports whether another member is connected and has responded recently.
func (r *Replica) isReachable(name string) bool {
	return r.prober.SilentFor(name) == 0 && !r.prober.Disconnected(name)
}

// appendMarker appends the entry at which all nodes hash their data for a round of a comparison.
func (r *Replica) appendMarker(ctx context.Context, round uint64) error {
	switch {
	case !r.route().Self:
		return errors.New("this node is no longer the leader")
	case r.space.isFull() || r.diskRefusal.Load() != nil:
		return errors.New("disks are nearly full")
	}
	return r.proposer.ProposeMarker(ctx, round)
}

// callChecker sends a request to the consistency.Checker of another member.
func (r *Replica) callChecker(ctx context.Context, name string, request []byte) ([]byte, error) {
	server, ok := r.members.Server(name)
	if !ok {
		return nil, ErrUnknown
	}
	conn, err := r.control.Get(ctx, name, r.members.Addr(server))
	if err != nil {
		return nil, err
	}
	response, err := conn.Call(ctx, transport.KindCompare, request)
	if isLocalOrRemote(err, fmt.Errorf("request of unknown kind %d", transport.KindCompare)) { // the text of 0.2
		return nil, consistency.ErrUnsupported
	}
	return response, err
}
