package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/backoff"
	"pingd/kv/replica/transport"
)

// ErrOutdated: a data directory lacks entries that its node had confirmed. Its vote could
// lose what was acknowledged.
var ErrOutdated = errors.New("data directory is older than what this node has confirmed")

// ErrCopy: a data directory is a copy, and its original is in use.
var ErrCopy = errors.New("data directory is a copy of one that is in use")

// ClearQuestion describes a process at its start, to another member that may have seen
// the same node before.
type ClearQuestion struct {
	Name        string `json:"name"`
	Instance    string `json:"instance"`
	Former      string `json:"former,omitempty"` // see Peer
	Incarnation uint64 `json:"incarnation"`
	Term        uint64 `json:"term"`                // what its data directory held
	Last        uint64 `json:"last"`                // its last entry
	LastTerm    uint64 `json:"last_term,omitempty"` // that of this entry; 0: not reported, by an earlier version
}

// lacks reports whether the log behind q ends before an entry.
func (q *ClearQuestion) lacks(index, term uint64) bool {
	if q.LastTerm != 0 && q.LastTerm != term {
		return q.LastTerm < term
	}
	return q.Last < index
}

// ClearAnswer is the answer to a ClearQuestion. The process may take part in Raft if no
// field but Clock and Members is set.
type ClearAnswer struct {
	Starting bool   `json:"starting,omitempty"` // the answering node has yet to read its log: ask again
	Replaced bool   `json:"replaced,omitempty"` // the log has another instance for the node; this may change
	Runs     string `json:"runs,omitempty"`     // address of another process with the same data
	Term     uint64 `json:"term,omitempty"`     // term and entry that the node had reached before
	Commit   uint64 `json:"commit,omitempty"`
	Clock    int64  `json:"clock,omitempty"` // wall clock of the answering node in Unix milliseconds

	// Members are the addresses of all members by name. An outdated directory does not name those
	// that have joined since, and one of them alone may know that it is outdated.
	Members map[string]string `json:"members,omitempty"`
}

// AnswerClear answers the question of a process that has just started. Its data must not
// be older than this node has seen them: a majority may have relied on what is missing.
func (m *Manager) AnswerClear(ctx context.Context, q ClearQuestion) (a ClearAnswer, _ error) {
	a.Clock = m.cfg.Prober.cfg.Now().UnixMilli()
	if a.Starting = m.cfg.Raft() == nil; a.Starting {
		return a, nil
	}
	a.Members = map[string]string{}
	for _, s := range m.Others() {
		a.Members[string(s.ID)] = string(s.Address)
	}
	if r, ok := m.record(q.Name); ok && r.instance != q.Instance && r.instance != q.Former && q.lacks(r.index, r.term) {
		a.Replaced = true
		return a, nil
	}
	seen := m.cfg.Prober.reachedBefore(q.Name, q.Instance, q.Incarnation)
	if seen.Addr == "" {
		return a, nil
	}
	if q.Last < seen.Commit || q.Term < seen.Term {
		a.Term, a.Commit = seen.Term, seen.Commit
		return a, nil
	}
	ctx, cancel := context.WithTimeout(ctx, clearWait/2)
	defer cancel()
	if st, err := m.requests.state(ctx, q.Name, seen.Addr); err == nil && st.Incarnation != q.Incarnation && st.Incarnation != 0 {
		a.Runs = seen.Addr
	}
	return a, nil
}

// clearWait bounds the wait for another node's answer to a ClearQuestion.
const clearWait = time.Second

// clearances are the members that let this process take part in Raft.
type clearances struct {
	mu  sync.Mutex
	by  map[string]bool
	any atomic.Bool // requests of Raft may be exchanged with some node
}

func (c *clearances) has(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.by[name]
}

func (c *clearances) add(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.by == nil {
		c.by = map[string]bool{}
	}
	c.by[name] = true
}

// Clear reports whether this process may exchange requests of Raft with a member. Before
// the first exchange it asks that member and all others: one of them alone may know that
// the data directory is outdated or in use elsewhere, which ends the node. Members that
// cannot be asked know nothing against it.
func (m *Manager) Clear(ctx context.Context, name string) bool {
	if m.clear.has(name) {
		return true
	}
	allowed := m.askForClearance(ctx, name)
	if allowed {
		m.clear.any.Store(true)
	}
	return allowed
}

// Cleared reports whether this process may exchange requests of Raft with any member. Before that the
// term in its data directory proves nothing: it may be one that the node has left long ago.
func (m *Manager) Cleared() bool { return m.clear.any.Load() }

func (m *Manager) askForClearance(ctx context.Context, name string) bool {
	s, ok := m.Server(name)
	members := m.Others()
	if !ok && (len(members) > 0 || m.cfg.New || len(m.cfg.Join) == 0) {
		return true
	}
	if !ok { // the log is empty, and does not name the members
		ctx, cancel := context.WithTimeout(ctx, clearWait)
		defer cancel()
		if members = m.discovered(ctx); len(members) == 0 {
			return false
		}
		s = members[max(0, slices.IndexFunc(members, func(o raft.Server) bool { return string(o.ID) == name }))]
	}
	todo := []raft.Server{s}
	if !m.cfg.New {
		todo = append(todo, slices.DeleteFunc(members, func(o raft.Server) bool { return o.ID == s.ID || m.clear.has(string(o.ID)) })...)
	}
	known := map[string]bool{m.cfg.Self.Name: true}
	for _, o := range todo {
		known[string(o.ID)] = true
	}
	answers := map[string]ClearAnswer{}
	for len(todo) > 0 {
		more := m.askMembers(ctx, todo, s.ID)
		todo = nil
		for from, a := range more {
			answers[from] = a
			for o, addr := range a.Members {
				if !known[o] && !m.cfg.New && !m.clear.has(o) {
					known[o] = true
					todo = append(todo, raft.Server{ID: raft.ServerID(o), Address: raft.ServerAddress(addr)})
				}
			}
		}
	}
	allowed := true
	for from, a := range answers {
		if from == string(s.ID) || !a.Replaced {
			allowed = m.heedClear(from, a) && allowed
		}
	}
	return allowed
}

// askMembers asks members about this process at the same time, and returns the answers by name. Only
// one of them is expected to answer; the others may be down.
func (m *Manager) askMembers(ctx context.Context, list []raft.Server, expected raft.ServerID) map[string]ClearAnswer {
	var all sync.WaitGroup
	var mu sync.Mutex
	answers := map[string]ClearAnswer{}
	for _, s := range list {
		all.Go(func() {
			limit := clearWait / 2
			if s.ID == expected {
				limit = clearWait
			}
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			if a, ok := m.askMember(ctx, s, s.ID == expected); ok {
				mu.Lock()
				answers[string(s.ID)] = a
				mu.Unlock()
			}
		})
	}
	all.Wait()
	return answers
}

// discovered returns the members behind the join addresses.
func (m *Manager) discovered(ctx context.Context) (members []raft.Server) {
	peers, _ := m.cfg.Bootstrapper.Discover(ctx) // without any the other node connects again
	for _, p := range peers {
		if p.Cluster == m.cfg.Bootstrapper.Cluster() {
			members = append(members, raft.Server{ID: raft.ServerID(p.Name), Address: raft.ServerAddress(p.Bus)})
		}
	}
	return members
}

// askMember asks a member about this process, until ctx ends if it is expected to answer.
func (m *Manager) askMember(ctx context.Context, s raft.Server, expected bool) (a ClearAnswer, ok bool) {
	for err := error(nil); ; backoff.Sleep(ctx, retryInterval) {
		asked := time.Now()
		a, err = m.requests.askClear(ctx, m.Addr(s), m.cfg.Start)
		if _, old := errors.AsType[transport.RemoteError](err); err == nil && !a.Starting || old { // an earlier version does not know the question
			m.heardClock(string(s.ID), a.Clock, asked)
			return a, true
		}
		if !expected || ctx.Err() != nil {
			return a, false
		}
	}
}

// heedClear does what a member's answer demands.
func (m *Manager) heedClear(name string, a ClearAnswer) bool {
	switch {
	case m.cfg.New: // there is nothing yet that could be outdated
	case a.Replaced:
		return false // the leader tells whether that is so: see announceSelf
	case a.Runs != "":
		m.cfg.Fail(m.copyError(a.Runs))
		return false
	case a.Commit > 0 || a.Term > 0:
		m.cfg.Fail(fmt.Errorf("%w: %s ends with entry %d of term %d, and node %s has seen %s at entry %d of term %d; was an image of the disk restored?\n"+
			"hint: replace this node: mv %[2]s %[2]s.old, then start it with the same flags and --join to another node; it gets everything from there",
			ErrOutdated, m.cfg.Dir, m.cfg.Start.Last, m.cfg.Start.Term, name, m.cfg.Self.Name, a.Commit, a.Term))
		return false
	}
	m.clear.add(name)
	return true
}

// heardClock compares the clocks before this node can lead and stamp entries.
func (m *Manager) heardClock(name string, ms int64, asked time.Time) {
	p := m.cfg.Prober
	p.mu.Lock()
	p.compareClock(name, ms, asked)
	p.mu.Unlock()
	m.cfg.OnClock()
}

func (m *Manager) copyError(at string) error {
	return fmt.Errorf("%w: node %s runs at %s with the original of %s\nhint: another node needs a name and a directory of its own: --name=%[2]s-2 --data=%[4]s-2",
		ErrCopy, m.cfg.Self.Name, at, m.cfg.Dir)
}
