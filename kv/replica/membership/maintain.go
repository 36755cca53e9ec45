package membership

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/backoff"
	"pingd/kv/replica/fsm"
)

// Maintain runs the leader's periodic tasks until ctx is done. While this node is the leader, it
// promotes non-voters that have caught up, writes the founders' records into the log, and removes
// dead members.
func (m *Manager) Maintain(ctx context.Context) {
	var warning twoNodeWarning
	for Tick(ctx, maintainInterval) {
		if !m.cfg.Route().Self {
			continue
		}
		if warning.due(len(m.Servers()) == 2, time.Now()) {
			m.cfg.Logger.Warn("two stores are no safer than one: without either of them nothing is served; start a third one with --join=" + m.cfg.Self.Redis)
		}
		for _, f := range m.cfg.Bootstrapper.Founders() {
			if err := m.announceFounder(ctx, f); err != nil {
				m.cfg.Logger.Debug("could not announce a founder", "founder", f.Name, "err", err)
			}
		}
		for _, s := range m.Servers() {
			if s.Suffrage == raft.Nonvoter {
				m.promote(ctx, s)
			}
		}
		m.removeDead(ctx)
	}
}

// twoNodeWarning detects a cluster that stays at two members.
type twoNodeWarning struct {
	since  time.Time
	warned bool
}

// twoNodeGrace is how long the third member of a new cluster may take to join.
const twoNodeGrace = time.Minute

// due returns true once, when the cluster has had two members for longer than twoNodeGrace.
func (w *twoNodeWarning) due(hasTwoMembers bool, now time.Time) bool {
	switch {
	case !hasTwoMembers:
		*w = twoNodeWarning{}
	case w.since.IsZero():
		w.since = now
	case !w.warned && now.Sub(w.since) > twoNodeGrace:
		w.warned = true
		return true
	}
	return false
}

// announceFounder writes the record of a founder that has not announced itself. It excludes
// concurrent admissions, and checks the records only after the complete log has been applied.
// Otherwise it could overwrite the record of a new node with the same name, which would then be
// rejected as a different node.
func (m *Manager) announceFounder(ctx context.Context, f Founder) error {
	missing := func() bool {
		_, isMember := m.Server(f.Name)
		_, announced := m.cfg.FSM.Member(f.Name)
		return isMember && !announced && f.Name != m.cfg.Self.Name
	}
	if !missing() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*ChangeWait)
	defer cancel()
	select {
	case m.admission <- struct{}{}:
		defer func() { <-m.admission }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := m.cfg.CatchUp(ctx); err != nil || !missing() {
		return err
	}
	return m.announce(ctx, fsm.NodeInfo{Name: f.Name, Instance: f.Instance, Raft: f.Raft})
}

// removeDead removes a member that has not responded for longer than Config.RemoveDead.
func (m *Manager) removeDead(ctx context.Context) {
	if m.cfg.RemoveDead <= 0 {
		return
	}
	var servers []memberHealth
	commit := m.cfg.Raft().CommitIndex()
	for _, s := range m.Servers() {
		h := memberHealth{Name: string(s.ID), Voter: s.Suffrage == raft.Voter, Leader: string(s.ID) == m.cfg.Self.Name}
		if seen, ok := m.cfg.Prober.LastSeen(h.Name); ok {
			h.Lag = commit - min(commit, seen.State.Applied)
		}
		if !h.Leader {
			h.Silent = m.cfg.Prober.SilentFor(h.Name)
		}
		servers = append(servers, h)
	}
	name, ok := chooseDead(servers, removalRules{After: m.cfg.RemoveDead, MinVoters: minVoters, MaxLag: m.cfg.MaxLag})
	if !ok {
		return
	}
	m.cfg.Logger.Warn("removing dead member", "member", name, "silent_for", m.cfg.Prober.SilentFor(name).Round(time.Second))
	if err := m.cfg.Remove(ctx, name); err != nil {
		m.cfg.Logger.Warn("could not remove dead member", "member", name, "err", err)
	}
}

// minVoters is the number of voters that always remain when dead members are removed.
const minVoters = 3

// promote makes s a voter once it has applied everything that was committed when promote was
// called.
func (m *Manager) promote(ctx context.Context, s raft.Server) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	commit := m.cfg.Raft().CommitIndex()
	for ctx.Err() == nil && m.cfg.Route().Self {
		st, err := m.requests.state(ctx, string(s.ID), m.Addr(s))
		if err != nil {
			return
		}
		if st.Applied < commit || st.Term != m.cfg.Raft().CurrentTerm() {
			backoff.Sleep(ctx, retryInterval)
			continue
		}
		// If the member was removed or has moved in the meantime, AddVoter would undo that.
		if !slices.Contains(m.Servers(), s) {
			return
		}
		if err := m.changeConfig(ctx, func(node *raft.Raft) raft.IndexFuture {
			return node.AddVoter(s.ID, s.Address, 0 /* prevIndex */, ChangeWait)
		}); err != nil {
			m.cfg.Logger.Info("could not make a member a voter, retrying", "member", string(s.ID), "err", err)
			return
		}
		m.cfg.Logger.Info("member has caught up and is a voter", "member", string(s.ID))
		return
	}
}
