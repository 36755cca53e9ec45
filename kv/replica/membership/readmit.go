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

// aloneAfter is how long all members have to be without a leader before a copied
// directory counts as it is.
const aloneAfter = 2 * time.Second

// Readmit lets a node whose data directory is a copy return to its cluster, before it
// takes part in Raft. The original may have confirmed more since it was copied, and may
// still run. So the copy has an instance of its own, and the leader admits it like a new
// data directory: not while the original answers, and without a vote until it has caught
// up.
//
// If all nodes were copied, as to other machines, there is no leader. They go on with
// their votes once all of them are there. members are those by the log.
func (m *Manager) Readmit(ctx context.Context, members []raft.Server) error {
	original := ""
	others := slices.DeleteFunc(slices.Clone(members), func(s raft.Server) bool {
		if string(s.ID) == m.cfg.Self.Name {
			original = string(s.Address)
		}
		return string(s.ID) == m.cfg.Self.Name
	})
	var since, logged time.Time // from when on all were without a leader
	for ctx.Err() == nil {
		leader, missing := m.askForLeader(ctx, others)
		var err error
		switch {
		case leader != "":
			since = time.Time{}
			err = askLeader(ctx, m.requests, leader, JoinRequest{Cluster: m.cfg.Bootstrapper.Cluster(), Member: m.cfg.Self})
			switch {
			case err == nil:
				m.cfg.Logger.Info("data directory is a copy: it votes once it has caught up")
				m.settle()
				return nil
			case errors.Is(err, ErrNameTaken):
				return m.copyError(original)
			}
		case missing != "":
			since = time.Time{}
			err = fmt.Errorf("%s does not answer, and the others have no leader", missing)
		case since.IsZero():
			since = time.Now()
		case time.Since(since) > aloneAfter:
			m.cfg.Logger.Warn("data directory is a copy, as are those of the other nodes: going on with them")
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

// askForLeader asks the other members for the address of the leader. If none knows it,
// missing is one that did not answer.
func (m *Manager) askForLeader(ctx context.Context, others []raft.Server) (leader, missing string) {
	addrs := map[string]string{}
	if len(m.cfg.Join) > 0 {
		peers, _ := m.cfg.Bootstrapper.Discover(ctx) // members that have moved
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
		ask, cancel := context.WithTimeout(ctx, clearWait)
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

// Copied reports whether the log has yet to learn the instance of this node's directory.
func (m *Manager) Copied() bool { return m.copied.Load() }

// settle records that the log has the instance of this node's directory.
func (m *Manager) settle() {
	if !m.copied.Load() {
		return
	}
	if err := m.cfg.Settle(); err != nil {
		m.cfg.Logger.Warn("could not record the instance of the data directory", "err", err)
		return
	}
	m.copied.Store(false)
}
