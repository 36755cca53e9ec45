package membership

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"pingd/kv/replica/fsm"
)

// addressConflict is the error for a node that advertises the address of another node, which usually
// means that a configuration file was copied unchanged. The node keeps trying, because the cause may
// also be a DNS record that is about to change.
type addressConflict string

func (c addressConflict) Error() string { return string(c) }

func newAddressConflict(name, addr, owner string) addressConflict {
	return addressConflict(fmt.Sprintf("%[1]s advertises %[2]s, which is the address of %[3]s: set --advertise on %[1]s to the name or address of its own machine",
		name, addr, owner))
}

// checkAddress returns an addressConflict if the address that n advertises belongs to another node.
// That is the case if another node responds there, or if nobody responds and Raft's configuration
// lists another node at that address.
func (m *Manager) checkAddress(ctx context.Context, n fsm.NodeInfo) error {
	owner := ""
	if peer, err := m.requests.identify(ctx, n.Raft); err == nil {
		owner = peer.Name
	} else if n.Name != m.cfg.Self.Name { // behind NAT, the leader may not reach its own address
		for _, s := range m.Servers() {
			if string(s.Address) == n.Raft {
				owner = string(s.ID)
			}
		}
	}
	if owner == "" || owner == n.Name {
		m.refusals.forget(n.Name)
		return nil
	}
	conflict := newAddressConflict(n.Name, n.Raft, owner)
	m.refusals.add(n.Name, conflict)
	return conflict
}

// RefusalMemory is how long after a node's last request Refused still lists it.
const RefusalMemory = 3 * time.Second

// refusals are the recent address conflicts that this node has found as the leader.
type refusals struct {
	mu     sync.Mutex
	byName map[string]refusal
}

type refusal struct {
	conflict addressConflict
	at       time.Time
}

func (r *refusals) add(name string, conflict addressConflict) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byName == nil {
		r.byName = map[string]refusal{}
	}
	r.byName[name] = refusal{conflict: conflict, at: time.Now()}
}

func (r *refusals) forget(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.byName, name)
}

// Refused returns, by name, why the addresses of nodes that are asking to join are refused.
func (m *Manager) Refused() map[string]string {
	m.refusals.mu.Lock()
	defer m.refusals.mu.Unlock()
	maps.DeleteFunc(m.refusals.byName, func(_ string, r refusal) bool { return time.Since(r.at) > RefusalMemory })
	if len(m.refusals.byName) == 0 {
		return nil
	}
	reasons := map[string]string{}
	for name, r := range m.refusals.byName {
		reasons[name] = r.conflict.Error()
	}
	return reasons
}

// conflictLogInterval is the time between two log lines of a member whose new address is refused.
const conflictLogInterval = time.Minute

// logConflict logs that the leader refuses the address of this member. Only KeepAnnounced calls it.
func (m *Manager) logConflict(conflict error) {
	if time.Since(m.conflictLogged) > conflictLogInterval {
		m.conflictLogged = time.Now()
		m.cfg.Logger.Error("the cluster keeps the previous address of this node", "err", conflict)
	}
}

// diagnose returns the reason why this node has not joined a cluster, given the error of its last
// attempt. It checks the node's own address too, because there may be no leader yet that would
// refuse it.
func (b *Bootstrapper) diagnose(ctx context.Context, err error) error {
	conflict, refused := err.(addressConflict) //nolint:errorlint // a wrapped conflict is about another node, see Client.discover
	if !refused {
		if peer, identifyErr := b.requests.identify(ctx, b.self.Raft); identifyErr == nil && peer.Name != b.self.Name {
			conflict = newAddressConflict(b.self.Name, b.self.Raft, peer.Name)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.conflict = conflict
	if conflict != "" {
		return conflict
	}
	return err
}

// AddressConflict returns a message that names the other node at this node's advertised address, as
// long as the conflict keeps this node from joining a cluster. Otherwise it returns "".
func (b *Bootstrapper) AddressConflict() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cluster.ID != "" {
		return ""
	}
	return string(b.conflict)
}
