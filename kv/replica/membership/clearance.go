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

// ErrOutdated means that a data directory lacks entries that its node had acknowledged. If the node
// voted, acknowledged writes could be lost.
var ErrOutdated = errors.New("data directory is older than what this node has confirmed")

// ErrCopy means that a data directory is a copy of a directory that is in use.
var ErrCopy = errors.New("data directory is a copy of one that is in use")

// ClearanceRequest describes a process that has just started. It is sent to members that may have
// seen earlier processes of the same node.
type ClearanceRequest struct {
	Name        string `json:"name"`
	Instance    string `json:"instance"`
	Former      string `json:"former,omitempty"` // if the data directory is a copy, the instance of the original
	Incarnation uint64 `json:"incarnation"`
	Term        uint64 `json:"term"`                // the term in the data directory
	Last        uint64 `json:"last"`                // index of the last log entry
	LastTerm    uint64 `json:"last_term,omitempty"` // term of that entry; older versions do not report it
}

// lacksEntry reports whether the sender's log ends before the given entry. As in Raft's elections,
// the terms decide if they differ, and the indexes otherwise.
func (q *ClearanceRequest) lacksEntry(index, term uint64) bool {
	if q.LastTerm != 0 && q.LastTerm != term {
		return q.LastTerm < term
	}
	return q.Last < index
}

// ClearanceResponse is the response to a ClearanceRequest. The process may take part in Raft if no
// field other than Clock and Members is set.
type ClearanceResponse struct {
	Starting  bool   `json:"starting,omitempty"` // the responder has not read its log yet; ask again
	Replaced  bool   `json:"replaced,omitempty"` // the log has another instance for the node; this may change
	RunningAt string `json:"runs,omitempty"`     // address of another process with the same instance
	// Term and Commit are set if the data directory is outdated. They say how far the node had got.
	Term   uint64 `json:"term,omitempty"`
	Commit uint64 `json:"commit,omitempty"`
	Clock  int64  `json:"clock,omitempty"` // the responder's wall clock in Unix milliseconds

	// Members holds the addresses of the responder's fellow members by name. An outdated directory
	// does not list the members that joined later, and one of them may be the only node that knows
	// it is outdated.
	Members map[string]string `json:"members,omitempty"`
}

// HandleClearance responds to a process that has just started. The process's data must not be older
// than what this node has seen from the same instance, because a majority may have relied on the
// missing entries.
func (m *Manager) HandleClearance(ctx context.Context, q ClearanceRequest) (resp ClearanceResponse, _ error) {
	resp.Clock = m.cfg.Prober.cfg.Now().UnixMilli()
	resp.Starting = m.cfg.Raft() == nil
	if resp.Starting {
		return resp, nil
	}
	resp.Members = map[string]string{}
	for _, s := range m.Others() {
		resp.Members[string(s.ID)] = string(s.Address)
	}
	// Has a record that the sender does not have yet given its name to another instance?
	record, ok := m.newestRecord(q.Name)
	otherInstance := ok && record.instance != q.Instance && record.instance != q.Former
	if otherInstance && q.lacksEntry(record.index, record.term) {
		resp.Replaced = true
		return resp, nil
	}
	// Had an earlier process with this data directory got further than the directory shows?
	seen := m.cfg.Prober.progressBefore(q.Name, q.Instance, q.Incarnation)
	if seen.Addr == "" { // this node has seen no earlier process
		return resp, nil
	}
	if q.Last < seen.Commit || q.Term < seen.Term {
		resp.Term, resp.Commit = seen.Term, seen.Commit
		return resp, nil
	}
	// Is that earlier process still running? Then the sender's directory is a copy.
	ctx, cancel := context.WithTimeout(ctx, clearanceTimeout/2)
	defer cancel()
	if st, err := m.requests.state(ctx, q.Name, seen.Addr); err == nil && st.Incarnation != q.Incarnation && st.Incarnation != 0 {
		resp.RunningAt = seen.Addr
	}
	return resp, nil
}

// clearanceTimeout is the timeout for the response to a ClearanceRequest.
const clearanceTimeout = time.Second

// clearances records which members have cleared this process to take part in Raft.
type clearances struct {
	mu        sync.Mutex
	grantedBy map[string]bool
	any       atomic.Bool // ObtainClearance has succeeded for at least one member
}

func (c *clearances) has(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.grantedBy[name]
}

func (c *clearances) add(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.grantedBy == nil {
		c.grantedBy = map[string]bool{}
	}
	c.grantedBy[name] = true
}

// ObtainClearance reports whether this process may exchange Raft requests with the named member.
// Before the first exchange it asks that member and all others, because a single member may be the
// only one that knows that the data directory is outdated or in use elsewhere. Such a response
// stops this node. Members that cannot be reached count as having no objection.
func (m *Manager) ObtainClearance(ctx context.Context, name string) bool {
	if m.clearances.has(name) {
		return true
	}
	allowed := m.askForClearance(ctx, name)
	if allowed {
		m.clearances.any.Store(true)
	}
	return allowed
}

// HasClearance reports whether this process may exchange Raft requests with any member. Until then,
// the term in its data directory proves nothing, because the node may have left that term long ago.
func (m *Manager) HasClearance() bool { return m.clearances.any.Load() }

// askForClearance asks the named member, all other known members, and the members that these list
// in their responses.
func (m *Manager) askForClearance(ctx context.Context, name string) bool {
	s, ok := m.Server(name)
	members := m.Others()
	if !ok {
		// Raft's configuration does not list the named node. It may have joined after an image of
		// this directory was taken, and may be the only running node that knows what the image
		// lacks. So it has to be found through the join addresses, if there are any.
		if m.cfg.NewDirectory || len(m.cfg.Join) == 0 {
			return true
		}
		ctx, cancel := context.WithTimeout(ctx, clearanceTimeout)
		defer cancel()
		found := m.discoverMembers(ctx)
		named := slices.IndexFunc(found, func(o raft.Server) bool { return string(o.ID) == name })
		switch {
		case len(members) > 0 && named < 0:
			return true // a refusal could keep a majority from electing a leader
		case len(found) == 0:
			return false
		case len(members) == 0:
			members = found
		}
		// Wait for the named member if it was found, and otherwise for the first one.
		s = found[max(0, named)]
	}
	todo := []raft.Server{s}
	if !m.cfg.NewDirectory { // a new directory cannot be outdated, so the others need not be asked
		todo = append(todo, slices.DeleteFunc(members, func(o raft.Server) bool { return o.ID == s.ID || m.clearances.has(string(o.ID)) })...)
	}
	known := map[string]bool{m.cfg.Self.Name: true}
	for _, o := range todo {
		known[string(o.ID)] = true
	}
	responses := map[string]ClearanceResponse{}
	for len(todo) > 0 {
		received := m.askMembers(ctx, todo, s.ID)
		todo = nil
		for from, resp := range received {
			responses[from] = resp
			for o, addr := range resp.Members {
				if !known[o] && !m.cfg.NewDirectory && !m.clearances.has(o) {
					known[o] = true
					todo = append(todo, raft.Server{ID: raft.ServerID(o), Address: raft.ServerAddress(addr)})
				}
			}
		}
	}
	allowed := true
	for from, resp := range responses {
		if from == string(s.ID) || !resp.Replaced { // Replaced counts only if the named member says so
			allowed = m.applyClearance(from, resp) && allowed
		}
	}
	return allowed
}

// askMembers sends the ClearanceRequest to all members in list concurrently, and returns the
// responses by name. Only the expected member is retried and waited for; the others may be down.
func (m *Manager) askMembers(ctx context.Context, list []raft.Server, expected raft.ServerID) map[string]ClearanceResponse {
	var all sync.WaitGroup
	var mu sync.Mutex
	responses := map[string]ClearanceResponse{}
	for _, s := range list {
		all.Go(func() {
			timeout := clearanceTimeout / 2
			if s.ID == expected {
				timeout = clearanceTimeout
			}
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			if a, ok := m.askMember(ctx, s, s.ID == expected /* expected */); ok {
				mu.Lock()
				responses[string(s.ID)] = a
				mu.Unlock()
			}
		})
	}
	all.Wait()
	return responses
}

// discoverMembers returns the members that are found through the join addresses.
func (m *Manager) discoverMembers(ctx context.Context) (members []raft.Server) {
	peers, _ := m.cfg.Bootstrapper.Discover(ctx) // if none is found, the other node connects again
	for _, p := range peers {
		if p.Cluster == m.cfg.Bootstrapper.Cluster() {
			members = append(members, raft.Server{ID: raft.ServerID(p.Name), Address: raft.ServerAddress(p.Bus)})
		}
	}
	return members
}

// askMember sends the ClearanceRequest to one member. If the member is expected to respond,
// askMember retries until ctx is done.
func (m *Manager) askMember(ctx context.Context, s raft.Server, expected bool) (resp ClearanceResponse, ok bool) {
	for ; ; backoff.Sleep(ctx, retryInterval) {
		asked := time.Now()
		var err error
		resp, err = m.requests.askClearance(ctx, m.Addr(s), m.cfg.Start)
		// An older version does not know the request and responds with an error.
		_, unsupported := errors.AsType[transport.RemoteError](err)
		if unsupported || (err == nil && !resp.Starting) {
			m.recordClock(string(s.ID), resp.Clock, asked)
			return resp, true
		}
		if !expected || ctx.Err() != nil {
			return resp, false
		}
	}
}

// applyClearance acts on a member's response and reports whether it grants clearance.
func (m *Manager) applyClearance(name string, resp ClearanceResponse) bool {
	switch {
	case m.cfg.NewDirectory: // a new directory cannot be outdated
	case resp.Replaced:
		return false // the leader decides; see announceSelf
	case resp.RunningAt != "":
		m.cfg.Fail(m.copyError(resp.RunningAt))
		return false
	case resp.Commit > 0 || resp.Term > 0:
		m.cfg.Fail(fmt.Errorf("%w: %s ends with entry %d of term %d, and node %s has seen %s at entry %d of term %d; was an image of the disk restored?\n"+
			"hint: replace this node: mv %[2]s %[2]s.old, then start it with the same flags and --join to another node; it gets all data from that node",
			ErrOutdated, m.cfg.Dir, m.cfg.Start.Last, m.cfg.Start.Term, name, m.cfg.Self.Name, resp.Commit, resp.Term))
		return false
	}
	m.clearances.add(name)
	return true
}

// recordClock records another node's clock, so that the clocks are compared before this node can
// become the leader and timestamp entries.
func (m *Manager) recordClock(name string, ms int64, asked time.Time) {
	p := m.cfg.Prober
	p.mu.Lock()
	p.sampleClock(name, ms, asked)
	p.mu.Unlock()
	m.cfg.OnClock()
}

// copyError returns an ErrCopy that names the address at which the original runs.
func (m *Manager) copyError(at string) error {
	return fmt.Errorf("%w: node %s runs at %s with the original of %s\nhint: an additional node needs its own name and directory: --name=%[2]s-2 --data=%[4]s-2",
		ErrCopy, m.cfg.Self.Name, at, m.cfg.Dir)
}
