package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/backoff"
)

// leaderlessGrace is how long all members must be reachable and without a leader before a copied
// directory may keep its vote.
const leaderlessGrace = 2 * time.Second

// Readmit returns a node whose data directory is a copy to its cluster. It must be called before
// the node takes part in Raft. members is the last configuration in the node's log.
//
// The original may have acknowledged more entries since it was copied, and may still be running.
// The copy therefore has a new instance, and the leader admits it like a new data directory: only
// when the original no longer responds, and as a non-voter until it has caught up.
//
// If all nodes were copied, for example to new machines, there is no leader. The nodes then keep
// their votes, as soon as all of them are running.
func (m *Manager) Readmit(ctx context.Context, members []raft.Server) error {
	original := "" // the address of the node whose directory was copied
	others := slices.DeleteFunc(slices.Clone(members), func(s raft.Server) bool {
		if string(s.ID) == m.cfg.Self.Name {
			original = string(s.Address)
		}
		return string(s.ID) == m.cfg.Self.Name
	})
	var leaderlessSince, logged time.Time
	for ctx.Err() == nil {
		leader, missing := m.askForLeader(ctx, others)
		var err error
		switch {
		case leader != "":
			leaderlessSince = time.Time{}
			err = askLeader(ctx, m.requests, leader, JoinRequest{Cluster: m.cfg.Bootstrapper.Cluster(), Member: m.cfg.Self})
			switch {
			case err == nil:
				m.cfg.Logger.Info("data directory is a copy: it votes once it has caught up")
				m.confirmInstance()
				return nil
			case errors.Is(err, ErrNameTaken):
				return m.copyError(original)
			}
		case missing != "":
			leaderlessSince = time.Time{}
			err = fmt.Errorf("%s does not answer, and the others have no leader", missing)
		case leaderlessSince.IsZero():
			leaderlessSince = time.Now()
		case time.Since(leaderlessSince) > leaderlessGrace:
			m.cfg.Logger.Warn("data directory is a copy, and so are the directories of the other nodes: continuing with the copies")
			return nil
		}
		if err != nil && time.Since(logged) > logInterval {
			logged = time.Now()
			m.cfg.Logger.Warn("data directory is a copy: waiting for a leader to admit it, or for all nodes", "dir", m.cfg.Dir, "err", err)
		}
		backoff.Sleep(ctx, discoverInterval)
	}
	return ctx.Err()
}

// askForLeader asks the other members for the leader's address. If none of them knows it, missing
// names a member that did not respond, if there is one.
func (m *Manager) askForLeader(ctx context.Context, others []raft.Server) (leader, missing string) {
	addrs := map[string]string{}
	if len(m.cfg.Join) > 0 {
		peers, _ := m.cfg.Bootstrapper.Discover(ctx) // finds members that have moved
		for _, p := range peers {
			if p.Cluster == m.cfg.Bootstrapper.Cluster() {
				addrs[p.Name] = p.Bus
			}
		}
	}
	for _, s := range others {
		name, addr := string(s.ID), string(s.Address)
		if to, ok := addrs[name]; ok {
			addr = to
		}
		ask, cancel := context.WithTimeout(ctx, clearanceTimeout)
		st, err := m.requests.state(ask, name, addr)
		cancel()
		switch {
		case err != nil:
			missing = name
		case st.Addr != "":
			return st.Addr, ""
		}
	}
	return "", missing
}

// Copied reports whether this node's directory is a copy whose new instance is not in the log yet.
func (m *Manager) Copied() bool { return m.copied.Load() }

// confirmInstance makes the new instance of a copied directory permanent, once the log has it.
func (m *Manager) confirmInstance() {
	if !m.copied.Load() {
		return
	}
	if err := m.cfg.SaveInstance(); err != nil {
		m.cfg.Logger.Warn("could not record the instance of the data directory", "err", err)
		return
	}
	m.copied.Store(false)
}
