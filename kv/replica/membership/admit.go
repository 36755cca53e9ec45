package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/fsm"
	"pingd/kv/replica/transport"
)

// Admit handles a JoinRequest. A node that is not the leader refers the sender to the leader.
func (m *Manager) Admit(ctx context.Context, q JoinRequest) (JoinResponse, error) {
	to := m.cfg.Route()
	if !to.Self {
		if to.Addr == "" {
			return JoinResponse{Retry: "the cluster has no leader at the moment"}, nil
		}
		return JoinResponse{Leader: to.Addr}, nil
	}
	if q.Cluster != m.cfg.Bootstrapper.Cluster() {
		return JoinResponse{}, transport.ErrCluster
	}
	if n := q.Member; n.Name == "" || n.Raft == "" || len(n.Name) > fsm.MaxName {
		return JoinResponse{}, errors.New("name or bus address is missing")
	}
	// Admissions run one at a time, because each reads the configuration and then changes it.
	select {
	case m.admission <- struct{}{}:
		defer func() { <-m.admission }()
	case <-ctx.Done():
		return JoinResponse{}, ctx.Err()
	}
	resp, err := m.applyJoinRequest(ctx, q)
	if err != nil {
		_, conflict := errors.AsType[addressConflict](err)
		return JoinResponse{Retry: err.Error(), Conflict: conflict}, nil
	}
	return resp, nil
}

// applyJoinRequest makes the changes to Raft's configuration and to the log that a request needs.
// After an error, the node may ask again.
//
// q.Rejoin means that the node was a member before, and must not be admitted as a new one. If the
// cluster no longer has that member, the response says that the node was removed. An empty response
// means success.
func (m *Manager) applyJoinRequest(ctx context.Context, q JoinRequest) (JoinResponse, error) {
	// A new leader may not have applied its complete log yet. With outdated records, it would
	// mistake a member that has rejoined for a different node with the same name.
	if err := m.cfg.CatchUp(ctx); err != nil {
		return JoinResponse{}, err
	}
	applicant := q.Member.ForLevel(m.cfg.FSM.Level())
	if level := m.cfg.FSM.Level(); max(1, applicant.Level) < level {
		return JoinResponse{}, fmt.Errorf("the log holds commands that %s does not know: run the newest version of pingd there", applicant.Name)
	}
	// known says that Raft's configuration has the name, and announced that the log has a record
	// for it.
	s, known := m.Server(applicant.Name)
	stored, announced := m.cfg.FSM.Member(applicant.Name)
	if !announced && q.Rejoin {
		stored.Instance = applicant.Instance // a founder that the log has no record of yet
	}
	moved := known && string(s.Address) != applicant.Raft
	newcomer := !known && !q.Rejoin
	if moved || newcomer {
		if err := m.checkAddress(ctx, applicant); err != nil {
			return JoinResponse{}, err
		}
	}
	// The leader's own instance differs from its record if it runs on a copy of its directory.
	isSelf := applicant.Name == m.cfg.Self.Name && applicant.Instance == m.cfg.Self.Instance
	if known && stored.Instance != applicant.Instance && !isSelf {
		switch {
		case m.nameInUse(ctx, applicant, m.Addr(s)):
			return JoinResponse{NameTaken: true}, nil
		case q.Rejoin:
			return JoinResponse{Removed: true}, nil
		case s.Suffrage == raft.Voter && m.hasLiveNonvoter():
			return JoinResponse{}, errors.New("another node is catching up, so too few voters would remain")
		}
		// The former member with this name is gone, and its votes are lost. Its successor starts as
		// a non-voter, like any new node.
		if err := m.changeConfig(ctx, func(node *raft.Raft) raft.IndexFuture { return node.RemoveServer(s.ID, 0 /* prevIndex */, ChangeWait) }); err != nil {
			return JoinResponse{}, err
		}
		known = false
	}
	if !known && q.Rejoin {
		return JoinResponse{Removed: true}, nil
	}
	if announced && stored.Instance != applicant.Instance {
		// The record must change before the node can vote, so that no node still accepts the former
		// instance as the member.
		if err := m.announce(ctx, applicant); err != nil {
			return JoinResponse{}, err
		}
	}
	if !known || string(s.Address) != applicant.Raft {
		voter := known && s.Suffrage == raft.Voter
		if err := m.setAddress(ctx, applicant, voter); err != nil {
			return JoinResponse{}, err
		}
	}
	if stored, announced := m.cfg.FSM.Member(applicant.Name); !announced || stored != applicant {
		return JoinResponse{}, m.announce(ctx, applicant)
	}
	return JoinResponse{}, nil
}

// hasLiveNonvoter reports whether a live member is still catching up and has no vote yet.
func (m *Manager) hasLiveNonvoter() bool {
	return slices.ContainsFunc(m.Servers(), func(s raft.Server) bool {
		return s.Suffrage != raft.Voter && m.cfg.Prober.SilentFor(string(s.ID)) == 0
	})
}

// setAddress writes a node and its address into Raft's configuration. Raft accepts each address
// only once. If the configuration still has a member at this address that has moved away, that
// member gets a placeholder and is reached through the address book until it announces its new
// address.
func (m *Manager) setAddress(ctx context.Context, n fsm.NodeInfo, voter bool) error {
	for _, o := range m.Servers() {
		if string(o.Address) != n.Raft || string(o.ID) == n.Name {
			continue
		}
		if n.Name != m.cfg.Self.Name && !m.respondsAt(ctx, n, n.Raft) {
			return newAddressConflict(n.Name, n.Raft, string(o.ID))
		}
		if err := m.setServer(ctx, o.ID, placeholderAddr(string(o.ID)), o.Suffrage == raft.Voter); err != nil {
			return err
		}
	}
	return m.setServer(ctx, raft.ServerID(n.Name), n.Raft, voter)
}

// setServer adds a member to Raft's configuration, or changes its address.
func (m *Manager) setServer(ctx context.Context, id raft.ServerID, addr string, voter bool) error {
	return m.changeConfig(ctx, func(node *raft.Raft) raft.IndexFuture {
		if voter {
			return node.AddVoter(id, raft.ServerAddress(addr), 0 /* prevIndex */, ChangeWait)
		}
		return node.AddNonvoter(id, raft.ServerAddress(addr), 0 /* prevIndex */, ChangeWait)
	})
}

// respondsAt reports whether the node at addr has the name and instance of n.
func (m *Manager) respondsAt(ctx context.Context, n fsm.NodeInfo, addr string) bool {
	peer, err := m.requests.identify(ctx, addr)
	return err == nil && peer.Name == n.Name && peer.Instance == n.Instance
}

// nameInUse reports whether a different instance with n's name is running at addr.
func (m *Manager) nameInUse(ctx context.Context, n fsm.NodeInfo, addr string) bool {
	if n.Name == m.cfg.Self.Name {
		return true
	}
	peer, err := m.requests.identify(ctx, addr)
	return err == nil && peer.Name == n.Name && peer.Instance != n.Instance
}

// changeConfig makes one change of Raft's configuration.
func (m *Manager) changeConfig(ctx context.Context, change func(*raft.Raft) raft.IndexFuture) error {
	return Await(ctx, "change membership", change(m.cfg.Raft()))
}
