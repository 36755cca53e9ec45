package membership

import (
	"sync"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/fsm"
)

// instanceRecords holds each member's instance according to the newest record in this node's log,
// even if that entry has not been applied. A node that has just started applies its log only after
// a leader has reported the commit index, but it must know before that which instance may vote as
// which member. Raft takes its configuration from the log in the same way.
type instanceRecords struct {
	mu     sync.Mutex
	byName map[string]instanceRecord
}

type instanceRecord struct {
	instance    string
	index, term uint64 // position of the log entry
}

// ObserveEntry is called for each entry of the log, and remembers member records. A record stays
// even if its entry is truncated later. That is harmless, because a member gets a new instance only
// after the former one has been removed.
func (m *Manager) ObserveEntry(l *raft.Log) {
	if l.Type != raft.LogCommand {
		return
	}
	n, ok := fsm.ParseMemberRecord(l.Data)
	if !ok {
		return
	}
	before, known := m.newestRecord(n.Name)
	m.records.mu.Lock()
	m.records.byName[n.Name] = instanceRecord{instance: n.Instance, index: l.Index, term: l.Term}
	m.records.mu.Unlock()
	if known && before.instance != n.Instance {
		m.cfg.OnReplaced()
	}
}

// newestRecord returns the newest record of a member. For a record that has been applied, the
// position is the last applied entry, which is an upper bound.
func (m *Manager) newestRecord(name string) (instanceRecord, bool) {
	index, term := m.cfg.FSM.Applied()
	m.records.mu.Lock()
	r := m.records.byName[name]
	m.records.mu.Unlock()
	if r.index > index {
		return r, true
	}
	n, ok := m.cfg.FSM.Member(name)
	return instanceRecord{instance: n.Instance, index: index, term: term}, ok
}
