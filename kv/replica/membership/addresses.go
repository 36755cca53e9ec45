package membership

import (
	"context"
	"fmt"
	"maps"
	"sync/atomic"
)

// addressBook holds the addresses of members that are not where Raft's configuration
// has them. A cluster whose nodes have all moved has no leader that could change its
// configuration, and elects none before the nodes find each other.
type addressBook struct {
	moved atomic.Pointer[map[string]string] // by name
}

// resolve returns the address of a node that Raft's configuration has at addr; empty if
// it is unknown.
func (b *addressBook) resolve(id, addr string) string {
	if m := b.moved.Load(); m != nil {
		if to, ok := (*m)[id]; ok {
			return to
		}
	}
	if addr == placeholderAddr(id) {
		return ""
	}
	return addr
}

// placeholderAddr is the address, in Raft's configuration, of a node whose old address
// another node has. It cannot be dialed.
func placeholderAddr(id string) string { return "moved:" + id }

func (b *addressBook) has(id string) bool {
	m := b.moved.Load()
	if m == nil {
		return false
	}
	_, ok := (*m)[id]
	return ok
}

// set records the present address of a node; an empty address removes the record. One
// goroutine at a time may call it.
func (b *addressBook) set(id, addr string) {
	m := map[string]string{}
	if old := b.moved.Load(); old != nil {
		maps.Copy(m, *old)
	}
	if addr == "" {
		delete(m, id)
	} else {
		m[id] = addr
	}
	if len(m) == 0 {
		b.moved.Store(nil)
		return
	}
	b.moved.Store(&m)
}

// findMoved asks the join addresses for the present addresses of the other members. A
// node that has formed a cluster of one, and was then told to join another cluster, has
// to end: it would serve other data than its operator expects.
func (m *Manager) findMoved(ctx context.Context) {
	if len(m.cfg.Join) == 0 {
		return
	}
	peers, err := m.cfg.Bootstrapper.Discover(ctx)
	if err != nil {
		m.cfg.Logger.Debug("no join address answered", "err", err)
		return
	}
	own, other, found := m.cfg.Bootstrapper.Cluster(), "", false
	for _, p := range peers {
		if p.Cluster == own {
			found = true
			m.recordMove(p)
		} else if p.Formed {
			other = p.Cluster
		}
	}
	if other == "" || found {
		return
	}
	if servers := m.Servers(); len(servers) == 1 && string(servers[0].ID) == m.cfg.Self.Name {
		m.cfg.Fail(fmt.Errorf("data directory %q belongs to a cluster of its own, %s: %w, %s\nhint: to join that one, give an empty --data directory; to keep this data, start without --join\n"+
			"hint: after pingd recover on this node, keep its data: stop the other nodes and move their data directories away",
			m.cfg.Dir, own, ErrOtherCluster, other))
		return
	}
	m.cfg.Logger.Warn("join addresses lead to another cluster", "own", own, "other", other)
}

// recordMove records the address of a discovered member if it has changed.
func (m *Manager) recordMove(p Peer) {
	s, ok := m.Server(p.Name)
	if r, announced := m.record(p.Name); !ok || announced && r.instance != p.Instance && r.instance != p.Former || p.Name == m.cfg.Self.Name {
		return
	}
	if m.Addr(s) == p.Bus {
		return
	}
	m.cfg.Logger.Info("member has a new address", "member", p.Name, "old", string(s.Address), "new", p.Bus)
	m.book.set(p.Name, p.Bus)
}

// dropOldMoves removes records that Raft's configuration agrees with, and those of
// members that do not answer at the recorded address: a node that has moved announces
// itself to the leader.
func (m *Manager) dropOldMoves() {
	for _, s := range m.Servers() {
		id := string(s.ID)
		if m.book.has(id) && (m.Addr(s) == string(s.Address) || m.cfg.Prober.SilentFor(id) > 0) {
			m.book.set(id, "")
		}
	}
}
