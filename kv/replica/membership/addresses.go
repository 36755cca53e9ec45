package membership

import (
	"context"
	"fmt"
	"maps"
	"sync/atomic"
)

// addressBook holds the current addresses of members for which Raft's configuration is outdated.
// Only a leader can update the configuration, and a cluster whose nodes have all moved cannot elect
// a leader until the nodes have found each other.
type addressBook struct {
	moved atomic.Pointer[map[string]string] // by name
}

// resolve returns the current address of the node whose address in Raft's configuration is addr.
// The result is empty if the address is unknown.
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

// placeholderAddr stands in Raft's configuration for a node whose old address now belongs to
// another node. It cannot be dialed.
func placeholderAddr(id string) string { return "moved:" + id }

func (b *addressBook) has(id string) bool {
	m := b.moved.Load()
	if m == nil {
		return false
	}
	_, ok := (*m)[id]
	return ok
}

// set records the current address of a node. An empty address removes the record. Calls to set must
// not be concurrent.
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

// searchForMovedMembers asks the nodes at the join addresses for the current addresses of the other members.
//
// It also stops a node that has formed a cluster of one and was later configured to join another
// cluster, because that node would serve different data than its operator expects.
func (m *Manager) searchForMovedMembers(ctx context.Context) {
	if len(m.cfg.Join) == 0 {
		return
	}
	peers, err := m.cfg.Bootstrapper.Discover(ctx)
	if err != nil {
		m.cfg.Logger.Debug("no join address responded", "err", err)
		return
	}
	ownCluster := m.cfg.Bootstrapper.Cluster()
	otherCluster := ""
	foundOwnCluster := false
	for _, p := range peers {
		if p.Cluster == ownCluster {
			foundOwnCluster = true
			m.recordMove(p)
		} else if p.Formed {
			otherCluster = p.Cluster
		}
	}
	if otherCluster == "" || foundOwnCluster {
		return
	}
	if servers := m.Servers(); len(servers) == 1 && string(servers[0].ID) == m.cfg.Self.Name {
		m.cfg.Fail(fmt.Errorf("data directory %q belongs to a separate cluster, %s: %w, %s\nhint: to join the other cluster, use an empty --data directory; to keep this data, start without --join\n"+
			"hint: after pingd recover on this node, keep its data: stop the other nodes and move their data directories away",
			m.cfg.Dir, ownCluster, ErrOtherCluster, otherCluster))
		return
	}
	m.cfg.Logger.Warn("join addresses lead to another cluster", "own", ownCluster, "other", otherCluster)
}

// recordMove records the address of a discovered member if it has changed. The peer must have the
// member's instance, the ID of its data directory, or run on a copy of that directory (Former).
func (m *Manager) recordMove(p Peer) {
	s, ok := m.Server(p.Name)
	if !ok || p.Name == m.cfg.Self.Name {
		return
	}
	r, announced := m.newestRecord(p.Name)
	if announced && r.instance != p.Instance && r.instance != p.Former {
		return // another node with the same name
	}
	if m.Addr(s) == p.Bus {
		return
	}
	m.cfg.Logger.Info("member has a new address", "member", p.Name, "old", string(s.Address), "new", p.Bus)
	m.addresses.set(p.Name, p.Bus)
}

// forgetObsoleteAddresses removes two kinds of addresses from the address book: addresses that
// Raft's configuration now has too, and addresses at which the member does not respond. It is
// called only while there is a leader, to which a node that has moved announces itself.
func (m *Manager) forgetObsoleteAddresses() {
	for _, s := range m.Servers() {
		id := string(s.ID)
		if m.addresses.has(id) && (m.Addr(s) == string(s.Address) || m.cfg.Prober.SilentFor(id) > 0) {
			m.addresses.set(id, "")
		}
	}
}
