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
	Good Severity = "good" // a component has recovered
	Info Severity = "info" // a normal change
	Warn Severity = "warn" // a component is degraded
	Bad  Severity = "bad"  // a component has failed
)

// Event is one change in the cluster. Text is plain text and may contain names that users
// chose: never show it as markup.
type Event struct {
	ID       uint64    `json:"id"` // increases for as long as the monitor's history is kept
	Time     time.Time `json:"time"`
	Kind     string    `json:"kind"` // cluster, leader, node, store, counter, proxy, backend, address, member, config, alert, monitor
	Severity Severity  `json:"severity"`
	Subject  string    `json:"subject"` // the name of the component
	Text     string    `json:"text"`
}

// Events returns the changes from old to next, all stamped with next.Time. Both states must come
// from Merge. There are no events for the first state, when old.Time is zero.
func Events(old, next State) []Event {
	if old.Time.IsZero() {
		return nil
	}
	d := eventFinder{at: next.Time, reported: map[string]bool{}}
	d.compareLeaders(old, next)
	d.compareNodes(old.Nodes, next.Nodes)
	for i := range next.Nodes {
		if n := &next.Nodes[i]; !n.Alive {
			d.reported[n.Name] = true // its roles may be reported dead a little later
		}
	}
	d.compareStores(old, next)
	compareLiveness(&d, "counter", old.Counters, next.Counters, counterView)
	d.compareProxies(old.Proxies, next.Proxies)
	d.compareAddresses(old.Addresses, next.Addresses)
	return d.events
}

// eventFinder compares two states and collects the events between them.
type eventFinder struct {
	at       time.Time
	events   []Event
	reported map[string]bool // the components whose change already has an event
}

func (d *eventFinder) add(kind string, sev Severity, subject, format string, args ...any) {
	d.events = append(d.events, Event{
		Time: d.at, Kind: kind, Severity: sev, Subject: subject, Text: fmt.Sprintf(format, args...),
	})
}

func (d *eventFinder) compareLeaders(old, next State) {
	switch {
	case old.Leader == next.Leader:
		if next.Leader != "" && next.Term > old.Term && old.Term > 0 {
			sev, pause := Info, describeLeaderGap(next)
			if pause != "" {
				sev = Warn // clients had to wait
			}
			d.add("leader", sev, next.Leader, "%s was re-elected, term %d%s", next.Leader, next.Term, pause)
		}
	case next.Leader == "":
		d.add("leader", Bad, old.Leader, "no leader: %s was the leader in term %d", old.Leader, old.Term)
	case old.Leader == "" && !old.LeaderLost.IsZero():
		d.add("leader", Good, next.Leader, "%s is the leader, term %d, after %.1f s without a leader", next.Leader, next.Term,
			next.Time.Sub(old.LeaderLost).Seconds())
	case old.Leader == "":
		d.add("leader", Good, next.Leader, "%s is the leader, term %d", next.Leader, next.Term)
	case next.leaderWasTransferred():
		d.add("leader", Info, next.Leader, "leader %s → %s, term %d, by a leadership transfer", old.Leader, next.Leader, next.Term)
	default:
		d.add("leader", Warn, next.Leader, "leader %s → %s, term %d%s", old.Leader, next.Leader, next.Term, describeLeaderGap(next))
	}
}

// describeLeaderGap returns a phrase that says how long the cluster had no leader, or "" if that is
// unknown. It uses the longest gap that any store in the new term measured, because clients waited
// that long.
func describeLeaderGap(s State) string {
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

// compareLiveness adds events for components that have appeared, stopped, failed or recovered. The
// function view returns the fields that all kinds of components share, such as the name.
func compareLiveness[T any](d *eventFinder, kind string, old, next []T, view func(*T) component) {
	wasAlive := make(map[string]bool, len(old))
	for i := range old {
		p := view(&old[i])
		wasAlive[p.name] = *p.alive
	}
	for i := range next {
		p := view(&next[i])
		if d.reported[p.name] {
			continue
		}
		aliveBefore, known := wasAlive[p.name]
		switch alive := *p.alive; {
		case alive && !known:
			d.add(kind, Info, p.name, "%s %s appeared", kind, p.name)
		case alive && !aliveBefore:
			d.add(kind, Good, p.name, "%s %s is back", kind, p.name)
		case !alive && aliveBefore && p.wasStopped():
			d.add(kind, Info, p.name, "%s %s was stopped", kind, p.name)
		case !alive && aliveBefore:
			d.add(kind, Bad, p.name, "%s %s is down", kind, p.name)
		default:
			continue
		}
		// When a process fails, all its roles fail too. One event is enough.
		d.reported[p.name] = true
	}
}

// compareNodes adds events for processes that have started, stopped or restarted.
func (d *eventFinder) compareNodes(old, next []Node) {
	compareLiveness(d, "node", old, next, nodeView)
	for i := range next {
		n := &next[i]
		o := series.Find(old, i, n.Name, func(o *Node) string { return o.Name })
		aliveThroughout := o != nil && o.Alive && n.Alive
		restarted := aliveThroughout && !o.Started.IsZero() && n.Started.After(o.Started)
		if !restarted {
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

// findByName returns the element with the given name, or nil if there is none.
func findByName[T any](list []T, name string, of func(*T) string) *T {
	i := slices.IndexFunc(list, func(t T) bool { return of(&t) == name })
	if i < 0 {
		return nil
	}
	return &list[i]
}

func (d *eventFinder) compareStores(old, next State) {
	for i := range old.Stores {
		if name := old.Stores[i].Name; next.wasRemoved(name) && !old.wasRemoved(name) {
			d.add("member", Warn, name, "store %s is no longer a member", name)
			d.reported[name] = true
		}
	}
	compareLiveness(d, "store", old.Stores, next.Stores, storeView)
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
			d.add("store", Good, n.Name, "%s accepts writes again", n.Name)
		case !o.Voter && n.Voter:
			d.add("member", Good, n.Name, "%s is a voter", n.Name)
		case o.Voter && !n.Voter:
			d.add("member", Warn, n.Name, "%s is no longer a voter", n.Name)
		case n.Snapshot > o.Snapshot && o.Snapshot > 0:
			d.add("store", Info, n.Name, "%s took a snapshot at %d", n.Name, n.Snapshot)
		}
	}
}

func (d *eventFinder) compareProxies(old, next []Proxy) {
	compareLiveness(d, "proxy", old, next, proxyView)
	if slices.EqualFunc(old, next, sameBackends) {
		return // the usual case, which must be cheap with many backends
	}
	// Several proxies may see the same change, which must cause only one event. A backend is added
	// when the first live proxy has it, and removed when the last live proxy drops it.
	covered := map[backendChange]bool{}
	coverAll := func(proxies []Proxy, what string) {
		for _, p := range proxies {
			if !p.Alive {
				continue
			}
			for i := range p.Backends {
				covered[backendChange{p.Backends[i].Name, what}] = true
			}
		}
	}
	coverAll(old, backendAdded)
	coverAll(next, backendRemoved)
	for i := range next {
		p := &next[i]
		o := series.Find(old, i, p.Name, func(o *Proxy) string { return o.Name })
		if o == nil || !p.Alive || !o.Alive {
			continue
		}
		d.compareBackends(p.Name, o.Backends, p.Backends, covered)
	}
}

// sameBackends reports whether a proxy and its backends are unchanged in everything that can cause
// an event.
func sameBackends(old, next Proxy) bool {
	if old.Name != next.Name || old.Alive != next.Alive || len(old.Backends) != len(next.Backends) {
		return false
	}
	for i := range old.Backends {
		o, n := &old.Backends[i], &next.Backends[i]
		// The pointers are equal if both states share an unchanged list.
		if o != n && (o.Name != n.Name || o.State != n.State || o.Addr != n.Addr || o.Weight != n.Weight || o.Limit != n.Limit) {
			return false
		}
	}
	return true
}

// compareBackends adds events for the changes in one proxy's backends. It skips the changes that
// are in covered, and adds the other changes to covered.
func (d *eventFinder) compareBackends(proxy string, old, next []Backend, covered map[backendChange]bool) {
	was := make(map[string]*Backend, len(old))
	for i := range old {
		was[old[i].Name] = &old[i]
	}
	for i := range next {
		b := &next[i]
		o := was[b.Name]
		delete(was, b.Name)
		if o != nil {
			d.compareSettings(o, b, covered)
		}
		switch {
		case covered[backendChange{b.Name, b.State}] || (o != nil && o.State == b.State):
			continue
		case o == nil && covered[backendChange{b.Name, backendAdded}]:
			continue
		case o == nil:
			d.add("backend", Info, b.Name, "backend %s (%s) was added", b.Name, b.Addr)
		case b.State == "DOWN" && d.reported[b.Name]: // the event about its node covers it
		case b.State == "DOWN":
			d.add("backend", Bad, b.Name, "backend %s is down at proxy %s%s", b.Name, proxy, describeFailedCheck(b.Check))
		case b.State == "UP":
			d.add("backend", Good, b.Name, "backend %s is up at proxy %s", b.Name, proxy)
		default:
			d.add("backend", Info, b.Name, "backend %s %s", b.Name, stateText(b.State))
		}
		covered[backendChange{b.Name, b.State}] = true
	}
	for i := range old { // the slice has a fixed order, unlike the map
		if b := &old[i]; was[b.Name] != nil && !covered[backendChange{b.Name, backendRemoved}] {
			d.add("backend", Info, b.Name, "backend %s was removed", b.Name)
			covered[backendChange{b.Name, backendRemoved}] = true
		}
	}
}

// stateText describes a backend state other than UP and DOWN.
func stateText(state string) string {
	switch state {
	case "REFUSING":
		return "refuses connections"
	case "DRAIN":
		return "is drained: it gets no new requests"
	case "MAINT":
		return "is in maintenance"
	case "LEAVING":
		return "is leaving: it is finishing its requests"
	case "NEW", "CHECKING":
		return "is being checked"
	}
	return "is " + state
}

// backendChange identifies a change of a backend. The field what holds a new state, a new setting,
// backendAdded or backendRemoved.
type backendChange struct{ backend, what string }

const (
	backendAdded   = "+"
	backendRemoved = "-"
)

// compareSettings adds events for changed settings.
func (d *eventFinder) compareSettings(o, b *Backend, covered map[backendChange]bool) {
	if o.Addr == b.Addr && o.Weight == b.Weight && o.Limit == b.Limit {
		return
	}
	for _, c := range [...]struct{ what, from, to string }{
		{"address", o.Addr, b.Addr},
		{"weight", fmt.Sprint(o.Weight), fmt.Sprint(b.Weight)},
		{"connection limit", fmt.Sprint(o.Limit), fmt.Sprint(b.Limit)},
	} {
		if key := (backendChange{b.Name, c.what + " " + c.to}); c.from != c.to && !covered[key] {
			covered[key] = true
			d.add("config", Info, b.Name, "backend %s: %s %s → %s", b.Name, c.what, c.from, c.to)
		}
	}
}

func describeFailedCheck(check string) string {
	if check == "" {
		return ""
	}
	return ": " + DescribeCheck(check)
}
