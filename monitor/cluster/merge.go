package cluster

import (
	"cmp"
	"slices"
	"time"

	"pingd/monitor/series"
)

const (
	// keepDeadNode is how long a missing process is shown as dead.
	keepDeadNode = 24 * time.Hour
	// keepDeadRole is how long a missing proxy or counter, or a cleanly stopped process, is shown.
	// It is shorter because these may have been stopped on purpose.
	keepDeadRole = 10 * time.Minute
	// A process was stopped cleanly if it responded within cleanStopWindow before its announcement
	// disappeared from the store. The announcement of a crashed process takes longer than that to
	// expire, and the monitor sees the process as dead in the meantime.
	cleanStopWindow = 6 * time.Second
)

// Merge completes the state next, which was requested at time now, with information from the
// previous state. Components that are missing from next are kept for some time and marked as dead.
// Merge also computes the lag of the stores and the time at which the leader was lost, and it sorts
// all lists by name. It does not modify old.
func Merge(old, next State, now time.Time) State {
	if next.Time.IsZero() {
		next.Time = now
	}
	next.Nodes = mergeComponents(old.Nodes, next.Nodes, now, keepDeadNode, nodeView)
	markStopped(next.Nodes, old.Nodes, now)
	next.Proxies = mergeComponents(old.Proxies, next.Proxies, now, keepDeadRole, proxyView)
	next.Counters = mergeComponents(old.Counters, next.Counters, now, keepDeadRole, counterView)
	next.Stores = mergeComponents(old.Stores, next.Stores, now, keepDeadNode, storeView)
	next.Stores = slices.DeleteFunc(next.Stores, func(s Store) bool { return !s.Alive && next.wasRemoved(s.Name) })
	next.Hosts = mergeComponents(old.Hosts, next.Hosts, now, keepDeadNode, hostView)
	for i := range next.Proxies {
		p := &next.Proxies[i]
		byName := func(a, b Backend) int { return cmp.Compare(a.Name, b.Name) }
		if !slices.IsSortedFunc(p.Backends, byName) {
			p.Backends = slices.Clone(p.Backends)
			slices.SortFunc(p.Backends, byName)
		}
	}
	fillLag(&next)
	markRefusals(&next, &old)
	next.LastLeader = cmp.Or(next.Leader, old.LastLeader)
	switch {
	case next.Leader != "" || len(next.Stores) == 0:
		next.LeaderLost = time.Time{}
	case !old.LeaderLost.IsZero():
		next.LeaderLost = old.LeaderLost
	default:
		next.LeaderLost = next.Time
	}
	return next
}

// wasRemoved reports whether the store is known not to be a member of the cluster.
func (s *State) wasRemoved(store string) bool {
	return s.Members != nil && !slices.Contains(s.Members, store)
}

// markStopped sets Node.Left in next for the processes that were stopped cleanly.
func markStopped(next, old []Node, now time.Time) {
	for i := range next {
		n := &next[i]
		o := series.Find(old, i, n.Name, func(n *Node) string { return n.Name })
		switch {
		case n.Alive || n.Error != "": // it responds, or it is still announced but does not respond
			n.Left = time.Time{}
		case o != nil && o.Alive && now.Sub(n.LastSeen) <= cleanStopWindow:
			n.Left = now
		}
	}
}

// fillLag computes how far each live store is behind the newest known commit.
func fillLag(s *State) {
	var commit uint64
	for i := range s.Stores {
		if s.Stores[i].Alive {
			commit = max(commit, s.Stores[i].Commit)
		}
		s.Term = max(s.Term, s.Stores[i].Term)
	}
	for i := range s.Stores {
		if st := &s.Stores[i]; st.Lag == 0 && st.Applied > 0 && st.Applied < commit {
			st.Lag = commit - st.Applied
		}
	}
}

// component gives generic code access to the fields that nodes, proxies, counters, stores and hosts
// have in common.
type component struct {
	name     string
	alive    *bool
	lastSeen *time.Time
	stopped  time.Time // when it was stopped cleanly; zero otherwise
}

func (p component) wasStopped() bool { return !p.stopped.IsZero() }

func nodeView(n *Node) component {
	return component{name: n.Name, alive: &n.Alive, lastSeen: &n.LastSeen, stopped: n.Left}
}

func proxyView(p *Proxy) component {
	return component{name: p.Name, alive: &p.Alive, lastSeen: &p.LastSeen}
}

func counterView(c *Counter) component {
	return component{name: c.Name, alive: &c.Alive, lastSeen: &c.LastSeen}
}

func storeView(s *Store) component {
	return component{name: s.Name, alive: &s.Alive, lastSeen: &s.LastSeen}
}

func hostView(h *Host) component { return component{name: h.Name, alive: &h.Alive, lastSeen: &h.Time} }

// mergeComponents returns next plus the elements of old that are missing from it, marked as dead.
// It drops a missing element that was last seen more than keep ago.
func mergeComponents[T any](old, next []T, now time.Time, keep time.Duration, view func(*T) component) []T {
	out := slices.Clone(next)
	have := make(map[string]int, len(out))
	for i := range out {
		p := view(&out[i])
		have[p.name] = i
		if p.lastSeen.IsZero() && *p.alive {
			*p.lastSeen = now
		}
	}
	for i := range old {
		was := old[i]
		p := view(&was)
		if j, ok := have[p.name]; ok {
			if q := view(&out[j]); q.lastSeen.IsZero() {
				*q.lastSeen = *p.lastSeen
			}
			continue
		}
		limit := keep
		if p.wasStopped() {
			limit = keepDeadRole
		}
		if p.lastSeen.IsZero() || now.Sub(*p.lastSeen) > limit {
			continue
		}
		*p.alive = false
		out = append(out, was)
	}
	slices.SortStableFunc(out, func(a, b T) int { return cmp.Compare(view(&a).name, view(&b).name) })
	return out
}
