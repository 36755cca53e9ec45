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

// Admit answers a JoinRequest.
func (m *Manager) Admit(ctx context.Context, q JoinRequest) (JoinAnswer, error) {
	to := m.cfg.Route()
	if !to.Self {
		if to.Addr == "" {
			return JoinAnswer{Retry: "the cluster has no leader at the moment"}, nil
		}
		return JoinAnswer{Leader: to.Addr}, nil
	}
	if q.Cluster != m.cfg.Bootstrapper.Cluster() {
		return JoinAnswer{}, transport.ErrCluster
	}
	if n := q.Member; n.Name == "" || n.Raft == "" || len(n.Name) > fsm.MaxName {
		return JoinAnswer{}, errors.New("name or bus address is missing")
	}
	// One at a time: each reads the configuration and then changes it.
	select {
	case m.admission <- struct{}{}:
		defer func() { <-m.admission }()
	case <-ctx.Done():
		return JoinAnswer{}, ctx.Err()
	}
	a, err := m.admit(ctx, q)
	if err != nil {
		_, conflict := errors.AsType[addressConflict](err)
		return JoinAnswer{Retry: err.Error(), Conflict: conflict}, nil
	}
	return a, nil
}

// admit makes the changes that a request needs. After an error the node may ask again.
func (m *Manager) admit(ctx context.Context, q JoinRequest) (JoinAnswer, error) {
	// A new leader may not have applied its whole log yet. By its older data, a member
	// that has rejoined since would look like another node under a name in use.
	if err := m.cfg.CatchUp(ctx); err != nil {
		return JoinAnswer{}, err
	}
	n := q.Member
	if level := m.cfg.FSM.Level(); max(1, n.Level) < level {
		return JoinAnswer{}, fmt.Errorf("the log holds commands that %s does not know: run the newest version of pingd there", n.Name)
	}
	s, known := m.Server(n.Name)
	stored, announced := m.cfg.FSM.Member(n.Name)
	if !announced && q.Rejoin {
		stored.Instance = n.Instance // a founder that the log has no record of yet
	}
	if known && string(s.Address) != n.Raft || !known && !q.Rejoin {
		if err := m.checkAddress(ctx, n); err != nil {
			return JoinAnswer{}, err
		}
	}
	// This node leads with a copy of its directory.
	itself := n.Name == m.cfg.Self.Name && n.Instance == m.cfg.Self.Instance
	if known && stored.Instance != n.Instance && !itself {
		switch {
		case m.nameInUse(ctx, n, m.Addr(s)):
			return JoinAnswer{NameTaken: true}, nil
		case q.Rejoin:
			return JoinAnswer{Removed: true}, nil
		case s.Suffrage == raft.Voter && m.catchingUp():
			return JoinAnswer{}, errors.New("another node is catching up, and too few would vote meanwhile")
		}
		// The former member of that name is gone, and the votes it gave are lost: its
		// successor starts as a non-voter, like any new node.
		if err := m.changeConfig(ctx, func(node *raft.Raft) raft.IndexFuture { return node.RemoveServer(s.ID, 0, ChangeWait) }); err != nil {
			return JoinAnswer{}, err
		}
		known = false
	}
	if !known && q.Rejoin {
		return JoinAnswer{Removed: true}, nil
	}
	if announced && stored.Instance != n.Instance {
		// Before it can vote: no node may then take the former one for the member.
		if err := m.announce(ctx, n); err != nil {
			return JoinAnswer{}, err
		}
	}
	if !known || string(s.Address) != n.Raft {
		voter := known && s.Suffrage == raft.Voter
		if err := m.setAddress(ctx, n, voter); err != nil {
			return JoinAnswer{}, err
		}
	}
	if stored, announced := m.cfg.FSM.Member(n.Name); !announced || stored != n {
		return JoinAnswer{}, m.announce(ctx, n)
	}
	return JoinAnswer{}, nil
}

// catchingUp reports whether a live member has no vote yet.
func (m *Manager) catchingUp() bool {
	return slices.ContainsFunc(m.Servers(), func(s raft.Server) bool {
		return s.Suffrage != raft.Voter && m.cfg.Prober.SilentFor(string(s.ID)) == 0
	})
}

// setAddress writes a node with its address into Raft's configuration, which accepts no
// address twice. A server that the configuration has there and that has moved gets a
// placeholder, and is found through the address book until it announces its new
// address.
func (m *Manager) setAddress(ctx context.Context, n fsm.NodeInfo, voter bool) error {
	for _, o := range m.Servers() {
		if string(o.Address) != n.Raft || string(o.ID) == n.Name {
			continue
		}
		if n.Name != m.cfg.Self.Name && !m.answersAt(ctx, n, n.Raft) {
			return newAddressConflict(n.Name, n.Raft, string(o.ID))
		}
		if err := m.setServer(ctx, o.ID, placeholderAddr(string(o.ID)), o.Suffrage == raft.Voter); err != nil {
			return err
		}
	}
	return m.setServer(ctx, raft.ServerID(n.Name), n.Raft, voter)
}

func (m *Manager) setServer(ctx context.Context, id raft.ServerID, addr string, voter bool) error {
	return m.changeConfig(ctx, func(node *raft.Raft) raft.IndexFuture {
		if voter {
			return node.AddVoter(id, raft.ServerAddress(addr), 0, ChangeWait)
		}
		return node.AddNonvoter(id, raft.ServerAddress(addr), 0, ChangeWait)
	})
}

// answersAt reports whether n itself answers at addr.
func (m *Manager) answersAt(ctx context.Context, n fsm.NodeInfo, addr string) bool {
	peer, err := m.requests.identify(ctx, addr)
	return err == nil && peer.Name == n.Name && peer.Instance == n.Instance
}

// nameInUse reports whether another node than n answers at addr under n's name.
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
