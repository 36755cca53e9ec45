package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"pingd/kv/replica/fsm"
)

// announce writes a member's record into the log.
func (m *Manager) announce(ctx context.Context, n fsm.NodeInfo) error {
	payload, err := json.Marshal(n)
	if err != nil {
		return fmt.Errorf("encode member: %w", err)
	}
	return m.cfg.ProposeMeta(ctx, fsm.KindMember, payload)
}

// KeepAnnounced keeps this node's record in the log up to date, and ends the node when
// it was removed. It returns when ctx ends.
func (m *Manager) KeepAnnounced(ctx context.Context) {
	led := time.Now() // when a leader was last known
	lost := false     // for longer than searchAfter there is none
	m.findMoved(ctx)
	for more := ctx.Err() == nil; more; more = Tick(ctx, announceInterval) {
		if to := m.cfg.Route(); to.Self || to.Addr != "" {
			led = time.Now()
			m.dropOldMoves()
			lost = false
		} else if lost = time.Since(led) > searchAfter; lost {
			m.findMoved(ctx)
		}
		stored, ok := m.cfg.FSM.Member(m.cfg.Self.Name)
		if ok && stored.Instance == m.cfg.Self.Instance {
			m.settle()
		}
		// A node that was removed while it was down never learns of a leader again.
		if !ok || stored != m.cfg.Self || m.hasOldAddress() || lost {
			m.announceSelf(ctx)
		}
	}
}

// hasOldAddress reports whether Raft's configuration has this node at another address,
// or not at all.
func (m *Manager) hasOldAddress() bool {
	s, ok := m.Server(m.cfg.Self.Name)
	return !ok || string(s.Address) != m.cfg.Self.Raft
}

func (m *Manager) announceSelf(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*ChangeWait)
	defer cancel()
	q := JoinRequest{Cluster: m.cfg.Bootstrapper.Cluster(), Member: m.cfg.Self, Rejoin: !m.copied.Load()}
	if m.cfg.Route().Self {
		if a, err := m.Admit(ctx, q); err != nil {
			m.cfg.Logger.Debug("could not record this node's addresses", "err", err)
		} else if a.Conflict {
			m.logConflict(addressConflict(a.Retry))
		}
		return
	}
	for _, addr := range m.leaderAddrs(ctx) {
		err := askLeader(ctx, m.requests, addr, q)
		switch {
		case err == nil:
			return
		case errors.Is(err, ErrRemoved), errors.Is(err, ErrNameTaken):
			m.cfg.Fail(err)
			return
		}
		if conflict, ok := errors.AsType[addressConflict](err); ok {
			m.logConflict(conflict)
			return
		}
		m.cfg.Logger.Debug("could not announce this node's addresses", "addr", addr, "err", err)
	}
}

// leaderAddrs returns addresses where the leader may be known: that of the leader
// itself, or else those of the members of the last known configuration, and of the
// nodes behind the join addresses, for a node that was down while all others moved.
func (m *Manager) leaderAddrs(ctx context.Context) []string {
	if to := m.cfg.Route(); to.Addr != "" {
		return []string{to.Addr}
	}
	var addrs []string
	for _, s := range m.Others() {
		addrs = append(addrs, string(s.Address))
	}
	if len(m.cfg.Join) > 0 {
		peers, err := m.cfg.Bootstrapper.Discover(ctx)
		if err != nil {
			m.cfg.Logger.Debug("no join address answered", "err", err)
		}
		for _, p := range peers {
			if p.Cluster == m.cfg.Bootstrapper.Cluster() {
				addrs = append(addrs, p.Bus)
			}
		}
	}
	return addrs
}
