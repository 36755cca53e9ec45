package replica

import "github.com/hashicorp/raft"

// currentTerm returns Raft's current term, or 0 before Raft has started.
func (r *Replica) currentTerm() uint64 {
	if node := r.raftNode(); node != nil {
		return node.CurrentTerm()
	}
	return 0
}

// localRaft implements transport.LocalRaft, through which the transport inspects this node's Raft
// when requests from other nodes arrive.
type localRaft struct{ r *Replica }

// Applied returns the last index that Raft has passed to the state machine.
func (l localRaft) Applied() uint64 {
	if node := l.r.raftNode(); node != nil {
		return node.AppliedIndex()
	}
	return 0
}

// First returns the index of the oldest entry in the log.
func (l localRaft) First() uint64 {
	first, _ := l.r.store.Logs.FirstIndex() // fails only after the store was closed
	return first
}

// Contains reports whether the log has an entry with this index and term.
func (l localRaft) Contains(index, term uint64) bool { return l.r.store.Logs.Contains(index, term) }

// Last returns the position of the newest entry in the log.
func (l localRaft) Last() (index, term uint64) {
	end := l.r.logEnd()
	return end.index, end.term
}

// Voters returns the names of the members that vote.
func (l localRaft) Voters() (names []string) {
	for _, s := range l.r.members.Servers() {
		if s.Suffrage == raft.Voter {
			names = append(names, string(s.ID))
		}
	}
	return names
}

// Superseded reports whether this node follows a leader other than the named node.
func (l localRaft) Superseded(name string) bool {
	node := l.r.raftNode()
	if node == nil || name == l.r.cfg.Name { // a node sends itself TimeoutNow to start an election
		return false
	}
	_, leader := node.LeaderWithID()
	return leader != "" && string(leader) != name
}

// ElectionRequested records that the named node has sent TimeoutNow, so that the next term counts
// as a leadership transfer.
func (l localRaft) ElectionRequested(by string) {
	if by != l.r.cfg.Name { // a request from this node itself is a failover; see startElection
		l.r.transferTerm.Store(l.r.currentTerm() + 1)
	}
}
