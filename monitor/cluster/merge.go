package cluster

import (
	"cmp"
	"slices"
	"time"

	"pingd/monitor/series"
)

const (
	// keepDeadNode is how long a missing process is shown as dead, keepDeadServer how long
	// a missing role that may have been stopped on purpose.
	keepDeadNode   = 24 * time.Hour
	keepDeadServer = 10 * time.Minute
	// A process that answered within recentAnswer before its announcement ended was stopped
	// in good order. The announcement of one that died outlives it by more than that, and it
	// is found dead meanwhile.
	recentAnswer = 6 * time.Second
)

// Merge completes next, which was requested at time now, with what old knew: missing parts
// stay for some time, as dead, and the lag of the stores and the loss of the leader are
// computed. All lists are sorted by name. old is not changed.
func Merge(old, next State, now time.Time) State {
	if next.Time.IsZero() {
		next.Time = now
	}
	next.Nodes = mergeParts(old.Nodes, next.Nodes, now, keepDeadNode, nodeView)
	markStopped(next.Nodes, old.Nodes, now)
	next.Proxies = mergeParts(old.Proxies, next.Proxies, now, keepDeadServer, proxyView)
	next.Counters = mergeParts(old.Counters, next.Counters, now, keepDeadServer, counterView)
	next.Stores = mergeParts(old.Stores, next.Stores, now, keepDeadNode, storeView)
	next.Stores = slices.DeleteFunc(next.Stores, func(s Store) bool { return !s.Alive && next.removed(s.Name) })
	next.Hosts = mergeParts(old.Hosts, next.Hosts, now, keepDeadNode, hostView)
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

// removed reports whether the store is known not to be a member.
func (s *State) removed(store string) bool {
	return s.Members != nil && !slices.Contains(s.Members, store)
}

// markStopped sets Left of processes that were stopped in good order. It modifies next.
func markStopped(next, old []Node, now time.Time) {
	for i := range next {
		n := &next[i]
		o := series.Find(old, i, n.Name, func(n *Node) string { return n.Name })
		switch {
		case n.Alive || n.Error != "": // it answers, or is announced and does not
			n.Left = time.Time{}
		case o != nil && o.Alive && now.Sub(n.LastSeen) <= recentAnswer:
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

// part is the common part of the elements of all lists.
type part struct {
	name    string
	alive   *bool
	seen    *time.Time
	stopped time.Time // when it was stopped in good order
}

func (p part) wasStopped() bool { return !p.stopped.IsZero() }

func nodeView(n *Node) part {
	return part{name: n.Name, alive: &n.Alive, seen: &n.LastSeen, stopped: n.Left}
}
func proxyView(p *Proxy) part     { return part{name: p.Name, alive: &p.Alive, seen: &p.LastSeen} }
func counterView(c *Counter) part { return part{name: c.Name, alive: &c.Alive, seen: &c.LastSeen} }
func storeView(s *Store) part     { return part{name: s.Name, alive: &s.Alive, seen: &s.LastSeen} }
func hostView(h *Host) part       { return part{name: h.Name, alive: &h.Alive, seen: &h.Time} }

// mergeParts returns next with the missing elements of old, as dead, unless they were last
// seen longer than keep ago.
func mergeParts[T any](old, next []T, now time.Time, keep time.Duration, view func(*T) part) []T {
	out := slices.Clone(next)
	have := make(map[string]int, len(out))
	for i := range out {
		p := view(&out[i])
		have[p.name] = i
		if p.seen.IsZero() && *p.alive {
			*p.seen = now
		}
	}
	for i := range old {
		was := old[i]
		p := view(&was)
		if j, ok := have[p.name]; ok {
			if q := view(&out[j]); q.seen.IsZero() {
				*q.seen = *p.seen
			}
			continue
		}
		limit := keep
		if p.wasStopped() {
			limit = keepDeadServer
		}
		if p.seen.IsZero() || now.Sub(*p.seen) > limit {
			continue
		}
		*p.alive = false
		out = append(out, was)
	}
	slices.SortStableFunc(out, func(a, b T) int { return cmp.Compare(view(&a).name, view(&b).name) })
	return out
}
