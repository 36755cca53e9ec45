package replica

import "github.com/hashicorp/raft"

// currentTerm returns Raft's current term, or 0 before Raft has started.
func (r *Replica) currentTerm() uint64 {
	if node := r.raftNode(); node != nil {
		return node.CurrentTerm()
	}
	return 0
}

// localRaft implements transport.LocalRaft.
type localRaft struct{ r *Replica }

func (l localRaft) Applied() uint64 {
	if node := l.r.raftNode(); node != nil {
		return node.AppliedIndex()
	}
	return 0
}

func (l localRaft) First() uint64 {
	first, _ := l.r.store.Logs.FirstIndex() // fails only after the store was closed
	return first
}

func (l localRaft) Contains(index, term uint64) bool { return l.r.store.Logs.Contains(index, term) }

func (l localRaft) Last() (index, term uint64) {
	end := l.r.logEnd()
	return end.index, end.term
}

func (l localRaft) Voters() (names []string) {
	for _, s := range l.r.members.Servers() {
		if s.Suffrage == raft.Voter {
			names = append(names, string(s.ID))
		}
	}
	return names
}

func (l localRaft) Superseded(name string) bool {
	node := l.r.raftNode()
	if node == nil || name == l.r.cfg.Name { // see startElection
		return false
	}
	_, leader := node.LeaderWithID()
	return leader != "" && string(leader) != name
}

func (l localRaft) ElectionRequested(by string) {
	if by != l.r.cfg.Name { // a request from this node itself is a failover; see startElection
		l.r.transferTerm.Store(l.r.currentTerm() + 1)
	}
}
