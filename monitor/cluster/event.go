package cluster

import (
	"fmt"
	"slices"
	"time"

	"pingd/monitor/series"
)

// Severity is the severity of an event.
type Severity string

// The severities, from good to bad.
const (
	Good Severity = "good" // a part works again
	Info Severity = "info" // a normal change
	Warn Severity = "warn" // a part works worse than before
	Bad  Severity = "bad"  // a part does not work
)

// Event is one change in the cluster. Text is plain text and may contain names that users
// chose: never show it as markup.
type Event struct {
	ID       uint64    `json:"id"` // ascending while the monitor's history is kept
	Time     time.Time `json:"time"`
	Kind     string    `json:"kind"` // cluster, leader, node, store, counter, proxy, backend, address, member, config, alert, monitor
	Severity Severity  `json:"severity"`
	Subject  string    `json:"subject"` // name of the part
	Text     string    `json:"text"`
}

// Events returns the changes from old to next, with next.Time as their time. It returns
// none for a first state, where old.Time is zero. Both states come from Merge.
func Events(old, next State) []Event {
	if old.Time.IsZero() {
		return nil
	}
	d := differ{at: next.Time, reported: map[string]bool{}}
	d.leader(old, next)
	d.nodes(old.Nodes, next.Nodes)
	for i := range next.Nodes {
		if n := &next.Nodes[i]; !n.Alive {
			d.reported[n.Name] = true // its roles may be reported dead a little later
		}
	}
	d.stores(old, next)
	liveness(&d, "counter", old.Counters, next.Counters, counterView)
	d.proxies(old.Proxies, next.Proxies)
	d.addresses(old.Addresses, next.Addresses)
	return d.out
}

type differ struct {
	at       time.Time
	out      []Event
	reported map[string]bool // parts whose change an event has covered already
}

func (d *differ) add(kind string, sev Severity, subject, format string, args ...any) {
	d.out = append(d.out, Event{
		Time: d.at, Kind: kind, Severity: sev, Subject: subject, Text: fmt.Sprintf(format, args...),
	})
}

func (d *differ) leader(old, next State) {
	switch {
	case old.Leader == next.Leader:
		if next.Leader != "" && next.Term > old.Term && old.Term > 0 {
			sev, pause := Info, leaderless(next)
			if pause != "" {
				sev = Warn // clients had to wait
			}
			d.add("leader", sev, next.Leader, "%s was re-elected, term %d%s", next.Leader, next.Term, pause)
		}
	case next.Leader == "":
		d.add("leader", Bad, old.Leader, "no leader: %s led in term %d", old.Leader, old.Term)
	case old.Leader == "" && !old.LeaderLost.IsZero():
		d.add("leader", Good, next.Leader, "%s leads, term %d, after %.1f s without a leader", next.Leader, next.Term,
			next.Time.Sub(old.LeaderLost).Seconds())
	case old.Leader == "":
		d.add("leader", Good, next.Leader, "%s leads, term %d", next.Leader, next.Term)
	case next.leaderWasTransferred():
		d.add("leader", Info, next.Leader, "leader %s → %s, term %d, by a leadership transfer", old.Leader, next.Leader, next.Term)
	default:
		d.add("leader", Warn, next.Leader, "leader %s → %s, term %d%s", old.Leader, next.Leader, next.Term, leaderless(next))
	}
}

// leaderless returns how long there was no leader: the longest time that a store of the
// new term measured, which is how long clients waited.
func leaderless(s State) string {
	longest := 0.0
	for i := range s.Stores {
		if st := &s.Stores[i]; st.Alive && st.Term == s.Term {
			longest = max(longest, st.Gap)
		}
	}
	if longest == 0 {
		return ""
	}
	return fmt.Sprintf(", after %.2f s without a leader", longest)
}

// liveness adds events for parts that went up or down, appeared or disappeared.
func liveness[T any](d *differ, kind string, old, next []T, view func(*T) part) {
	was := make(map[string]bool, len(old))
	known := make(map[string]bool, len(old))
	for i := range old {
		p := view(&old[i])
		was[p.name], known[p.name] = *p.alive, true
	}
	for i := range next {
		p := view(&next[i])
		if d.reported[p.name] {
			continue
		}
		switch {
		case !known[p.name] && *p.alive:
			d.add(kind, Info, p.name, "%s %s appeared", kind, p.name)
		case known[p.name] && was[p.name] && !*p.alive && p.wasStopped():
			d.add(kind, Info, p.name, "%s %s was stopped", kind, p.name)
		case known[p.name] && was[p.name] && !*p.alive:
			d.add(kind, Bad, p.name, "%s %s is down", kind, p.name)
		case known[p.name] && !was[p.name] && *p.alive:
			d.add(kind, Good, p.name, "%s %s is back", kind, p.name)
		default:
			continue
		}
		// A process takes its roles with it: one event is enough.
		d.reported[p.name] = true
	}
}

// nodes adds events for processes that went up, went down or restarted between two states.
func (d *differ) nodes(old, next []Node) {
	liveness(d, "node", old, next, nodeView)
	for i := range next {
		n := &next[i]
		o := series.Find(old, i, n.Name, func(o *Node) string { return o.Name })
		if o == nil || !o.Alive || !n.Alive || o.Started.IsZero() || !n.Started.After(o.Started) {
			continue
		}
		if o.Version != n.Version && n.Version != "" {
			d.add("node", Warn, n.Name, "node %s restarted, version %s → %s", n.Name, o.Version, n.Version)
		} else {
			d.add("node", Warn, n.Name, "node %s restarted", n.Name)
		}
		d.reported[n.Name] = true
	}
}

// findByName returns the element of that name, nil if there is none.
func findByName[T any](list []T, name string, of func(*T) string) *T {
	i := slices.IndexFunc(list, func(t T) bool { return of(&t) == name })
	if i < 0 {
		return nil
	}
	return &list[i]
}

func (d *differ) stores(old, next State) {
	for i := range old.Stores {
		if name := old.Stores[i].Name; next.removed(name) && !old.removed(name) {
			d.add("member", Warn, name, "store %s is no longer a member", name)
			d.reported[name] = true
		}
	}
	liveness(d, "store", old.Stores, next.Stores, storeView)
	for i := range next.Stores {
		n := &next.Stores[i]
		o := series.Find(old.Stores, i, n.Name, func(s *Store) string { return s.Name })
		if o == nil || !n.Alive || !o.Alive {
			continue
		}
		switch {
		case n.Refuses != "" && o.Refuses == "":
			d.add("store", Bad, n.Name, "%s refuses writes: %s", n.Name, n.refusalCause())
		case n.Refuses == "" && o.Refuses != "" && next.Leader == n.Name:
			d.add("store", Good, n.Name, "%s takes writes again", n.Name)
		case !o.Voter && n.Voter:
			d.add("member", Good, n.Name, "%s is a voter", n.Name)
		case o.Voter && !n.Voter:
			d.add("member", Warn, n.Name, "%s is no longer a voter", n.Name)
		case n.Snapshot > o.Snapshot && o.Snapshot > 0:
			d.add("store", Info, n.Name, "%s took a snapshot at %d", n.Name, n.Snapshot)
		}
	}
}

func (d *differ) proxies(old, next []Proxy) {
	liveness(d, "proxy", old, next, proxyView)
	if slices.EqualFunc(old, next, sameBackends) {
		return // as usual, which must cost little with many of them
	}
	covered := map[change]bool{} // changes that an event covers already: several proxies may see them
	// A backend appears with the first proxy that has it and disappears with the last.
	for _, p := range old {
		for i := range p.Backends {
			covered[change{p.Backends[i].Name, "+"}] = covered[change{p.Backends[i].Name, "+"}] || p.Alive
		}
	}
	for _, p := range next {
		for i := range p.Backends {
			covered[change{p.Backends[i].Name, "-"}] = covered[change{p.Backends[i].Name, "-"}] || p.Alive
		}
	}
	for i := range next {
		p := &next[i]
		o := series.Find(old, i, p.Name, func(o *Proxy) string { return o.Name })
		if o == nil || !p.Alive || !o.Alive {
			continue
		}
		d.backends(p.Name, o.Backends, p.Backends, covered)
	}
}

// sameBackends reports whether no event is due for the backends of a proxy, or for others on
// account of it.
func sameBackends(old, next Proxy) bool {
	if old.Name != next.Name || old.Alive != next.Alive || len(old.Backends) != len(next.Backends) {
		return false
	}
	for i := range old.Backends {
		o, n := &old.Backends[i], &next.Backends[i]
		if o != n && (o.Name != n.Name || o.State != n.State || o.Addr != n.Addr || o.Weight != n.Weight || o.Limit != n.Limit) {
			return false
		}
	}
	return true
}

func (d *differ) backends(proxy string, old, next []Backend, covered map[change]bool) {
	was := make(map[string]*Backend, len(old))
	for i := range old {
		was[old[i].Name] = &old[i]
	}
	for i := range next {
		b := &next[i]
		o := was[b.Name]
		delete(was, b.Name)
		if o != nil {
			d.configured(o, b, covered)
		}
		switch {
		case covered[change{b.Name, b.State}] || o != nil && o.State == b.State:
			continue
		case o == nil && covered[change{b.Name, "+"}]:
			continue
		case o == nil:
			d.add("backend", Info, b.Name, "server %s (%s) was added", b.Name, b.Addr)
		case b.State == "DOWN" && d.reported[b.Name]: // its whole node is
		case b.State == "DOWN":
			d.add("backend", Bad, b.Name, "server %s is down at proxy %s%s", b.Name, proxy, reason(b.Check))
		case b.State == "UP":
			d.add("backend", Good, b.Name, "server %s is up at proxy %s", b.Name, proxy)
		default:
			d.add("backend", Info, b.Name, "server %s %s", b.Name, stateText(b.State))
		}
		covered[change{b.Name, b.State}] = true
	}
	for i := range old { // not in the order of the map, which is random
		if b := &old[i]; was[b.Name] != nil && !covered[change{b.Name, "-"}] {
			d.add("backend", Info, b.Name, "server %s was removed", b.Name)
			covered[change{b.Name, "-"}] = true
		}
	}
}

// stateText says in words what a backend does that is neither up nor down.
func stateText(state string) string {
	switch state {
	case "REFUSING":
		return "refuses connections"
	case "DRAIN":
		return "is drained: it gets no new requests"
	case "MAINT":
		return "is in maintenance"
	case "LEAVING":
		return "is leaving: it finishes its requests"
	case "NEW", "CHECKING":
		return "is being checked"
	}
	return "is " + state
}

// change is a change of a backend: a new state, "+" and "-" for its coming and going, or a
// new setting.
type change struct{ backend, what string }

// configured adds events for changed settings.
func (d *differ) configured(o, b *Backend, covered map[change]bool) {
	if o.Addr == b.Addr && o.Weight == b.Weight && o.Limit == b.Limit {
		return
	}
	for _, c := range [...]struct{ what, from, to string }{
		{"address", o.Addr, b.Addr},
		{"weight", fmt.Sprint(o.Weight), fmt.Sprint(b.Weight)},
		{"connection limit", fmt.Sprint(o.Limit), fmt.Sprint(b.Limit)},
	} {
		if key := (change{b.Name, c.what + " " + c.to}); c.from != c.to && !covered[key] {
			covered[key] = true
			d.add("config", Info, b.Name, "server %s: %s %s → %s", b.Name, c.what, c.from, c.to)
		}
	}
}

func reason(check string) string {
	if check == "" {
		return ""
	}
	return ": " + CheckText(check)
}
