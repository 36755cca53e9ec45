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

// KeepAnnounced keeps this node's record in the log up to date, and stops the node if it has been
// removed from the cluster. It returns when ctx is done.
func (m *Manager) KeepAnnounced(ctx context.Context) {
	lastLeaderSeen := time.Now()
	lost := false // there has been no leader for longer than searchAfter
	m.searchForMovedMembers(ctx)
	for more := ctx.Err() == nil; more; more = Tick(ctx, announceInterval) {
		leader := m.cfg.Route()
		if leaderKnown := leader.Self || leader.Addr != ""; leaderKnown {
			lastLeaderSeen = time.Now()
			m.forgetObsoleteAddresses()
			lost = false
		} else {
			lost = time.Since(lastLeaderSeen) > searchAfter
			if lost {
				m.searchForMovedMembers(ctx)
			}
		}
		stored, ok := m.cfg.FSM.Member(m.cfg.Self.Name)
		if ok && stored.Instance == m.cfg.Self.Instance {
			m.confirmInstance() // matters only for a copied directory, which has a new instance
		}
		// A node that was removed while it was down never hears from a leader again. It finds out
		// by announcing itself.
		if !ok || stored != m.cfg.Self.ForLevel(m.cfg.FSM.Level()) || m.hasOldAddress() || lost {
			m.announceSelf(ctx)
		}
	}
}

// hasOldAddress reports whether Raft's configuration lacks this node or has an outdated address for
// it.
func (m *Manager) hasOldAddress() bool {
	s, ok := m.Server(m.cfg.Self.Name)
	return !ok || string(s.Address) != m.cfg.Self.Raft
}

// announceSelf asks the leader to record this node's addresses.
func (m *Manager) announceSelf(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*ChangeWait)
	defer cancel()
	// A copied directory has a new instance, so it must join like a new node instead of rejoining.
	q := JoinRequest{Cluster: m.cfg.Bootstrapper.Cluster(), Member: m.cfg.Self, Rejoin: !m.copied.Load()}
	if m.cfg.Route().Self { // this node is the leader
		if resp, err := m.Admit(ctx, q); err != nil {
			m.cfg.Logger.Debug("could not record this node's addresses", "err", err)
		} else if resp.Conflict { // another member has this node's address
			m.logConflict(addressConflict(resp.Retry))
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

// leaderAddrs returns the addresses at which to ask for the leader. If the leader is known, that is
// its own address. Otherwise they are the addresses of the members in the last known configuration,
// and of the nodes found through the join addresses, which helps a node that was down while all
// others moved.
func (m *Manager) leaderAddrs(ctx context.Context) []string {
	if leader := m.cfg.Route(); leader.Addr != "" {
		return []string{leader.Addr}
	}
	var addrs []string
	for _, s := range m.Others() {
		addrs = append(addrs, string(s.Address))
	}
	if len(m.cfg.Join) > 0 {
		peers, err := m.cfg.Bootstrapper.Discover(ctx)
		if err != nil {
			m.cfg.Logger.Debug("no join address responded", "err", err)
		}
		for _, p := range peers {
			if p.Cluster == m.cfg.Bootstrapper.Cluster() {
				addrs = append(addrs, p.Bus)
			}
		}
	}
	return addrs
}
