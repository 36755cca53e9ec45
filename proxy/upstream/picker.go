package upstream

import (
	"pingd/proxy/balance"
	"pingd/proxy/health"
)

// Picker picks backends of a Set without a lock. Each worker has its own Picker with its own
// rotation, so the shares deviate by at most one request for each worker. Create it with
// Set.NewPicker. It is not safe for concurrent use.
type Picker struct {
	set       *Set
	list      *membership // the list from which the balancers were built
	primaries balance.Balancer[*Server]
	// backups holds the backup backends. It is nil if there have been none.
	backups balance.Balancer[*Server]
	filter
	admit func(*Server) bool // filter.admits, bound once to avoid allocations
}

// NewPicker returns a Picker for s.
func (s *Set) NewPicker() *Picker {
	p := &Picker{set: s}
	p.primaries = p.newBalancer()
	p.admit = p.admits
	return p
}

func (p *Picker) newBalancer() balance.Balancer[*Server] {
	if p.set.cfg.Balance == nil {
		return &balance.RoundRobin[*Server]{}
	}
	return p.set.cfg.Balance(func(m *Server) int64 { return m.active.Load() })
}

// Want holds the requirements of a request. The zero value accepts any backend.
type Want struct {
	// Tried lists the backends on which the request has failed. They are picked only if there is no
	// other.
	Tried Tried
	// Keyed restricts the choice to backends that deduplicate requests by Idempotency-Key.
	Keyed bool
	// Key is the key for consistent hashing.
	Key uint64
	// Prefer is the backend that the sticky cookie names, or nil. As long as it is up and not being
	// drained, the request goes to it or waits for it.
	Prefer *Server
	// Why is an output: the reason for the choice.
	Why Reason
}

// Reason says why a backend was picked.
type Reason uint8

// The reasons.
const (
	ByTurn     Reason = iota // chosen by the balancing algorithm
	ByCookie                 // named by the sticky cookie
	AllTried                 // the request has already failed on every backend that is up
	LastResort               // no backend is up, and this one has only refused connections
	Backup                   // a backup, because no other backend can be picked
)

// String returns the reason as text.
func (r Reason) String() string {
	return [...]string{
		ByTurn:     "it was its turn",
		ByCookie:   "the client's cookie names it",
		AllTried:   "the request had failed on every backend",
		LastResort: "no backend is up, and this one only refused connections",
		Backup:     "it is a backup, and no other backend was available",
	}[min(r, Backup)]
}

// Pick takes a slot of a backend. The caller must pass the backend to Set.Release. The order of
// preference is:
//
//  1. the backend that the sticky cookie names
//  2. a backend that is up and has not been tried
//  3. a backup that has not been tried
//  4. a backend that is up and has been tried
//  5. a backup that has been tried
//  6. a backend in the state Refusing
//
// If Pick returns no backend, full says whether there are suitable backends whose slots are all
// taken.
func (p *Picker) Pick(want *Want) (m *Server, full bool) {
	p.refresh()
	for {
		m, ok := p.find(want)
		if !ok {
			full = p.full
			p.Want = nil
			return nil, full
		}
		if m.takeSlot() {
			p.Want = nil
			return m, false
		}
		// Another worker has taken the last slot, so try again.
	}
}

// find returns the backend that Pick prefers, without taking a slot. Each pass sets p.full if it
// skips a backend only because its slots are taken. The request then waits for that backend instead
// of moving on to a worse choice.
func (p *Picker) find(want *Want) (*Server, bool) {
	p.filter = filter{state: health.Up, Want: want}
	if m := want.Prefer; m != nil && !m.removed.Load() && !m.Draining() {
		want.Why = ByCookie
		if p.admits(m) {
			return m, true
		}
		if p.full {
			return nil, false
		}
	}
	want.Why = ByTurn
	if m, ok := p.primaries.Pick(want.Key, p.admit); ok {
		return m, true
	}
	if !p.full {
		if m, ok := p.pickBackup(); ok {
			return m, true
		}
	}
	// Retry on a tried backend rather than wait for a slot of an untried backend.
	p.includeTried = true
	if want.Tried.added > 0 {
		if m, ok := p.primaries.Pick(want.Key, p.admit); ok {
			want.Why = AllTried
			return m, true
		}
	}
	if p.full {
		return nil, false
	}
	if m, ok := p.pickBackup(); ok {
		return m, true
	}
	if p.full {
		return nil, false
	}
	if p.set.holdRemaining() > 0 { // the backend is probably being restarted; wait for a check to pass
		return nil, false
	}
	p.state, want.Why = health.Refusing, LastResort
	return p.primaries.Pick(want.Key, p.admit)
}

// pickBackup picks a backup backend.
func (p *Picker) pickBackup() (*Server, bool) {
	if p.backups == nil {
		return nil, false
	}
	m, ok := p.backups.Pick(p.Key, p.admit)
	if ok {
		p.Why = Backup
	}
	return m, ok
}

// refresh updates the balancers if the Set has published a new list.
func (p *Picker) refresh() {
	list := p.set.list.Load()
	if list == p.list {
		return
	}
	if p.list != nil {
		for _, m := range p.list.members {
			if m.removed.Load() {
				p.primaries.Remove(m)
				if p.backups != nil {
					p.backups.Remove(m)
				}
			}
		}
	}
	p.list = list
	for i, m := range list.members {
		target := p.primaries
		if backup := m.Backend().Backup; backup || p.backups != nil {
			if p.backups == nil {
				p.backups = p.newBalancer()
			}
			other := p.backups
			if backup {
				target, other = other, target
			}
			other.Remove(m) // the backend may have become a backup, or stopped being one
		}
		target.Set(m, list.weights[i])
	}
}

// membership is an immutable list of the members of a Set.
type membership struct {
	known   bool // Set.Update has been called
	members []*Server
	weights []int
}

// filter selects the candidates for one pass over the members.
type filter struct {
	*Want
	state        health.State
	includeTried bool // accept backends in Want.Tried
	full         bool // an output: a member was skipped only because its slots are taken
}

// admits reports whether m is a candidate: it has the required state, has not been tried (unless
// includeTried is set), deduplicates requests if that is required, and has a free slot.
func (c *filter) admits(m *Server) bool {
	if m.State() != c.state || (!c.includeTried && c.Tried.Has(m)) || (c.Keyed && !m.Backend().Keyed) {
		return false
	}
	if m.isFull() {
		c.full = true
		return false
	}
	return true
}
