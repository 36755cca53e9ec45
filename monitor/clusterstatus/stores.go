package clusterstatus

import (
	"slices"

	"pingd/kv/replica"
	"pingd/monitor/cluster"
)

// storeResponse is what one process has reported about its store.
type storeResponse struct {
	raft  *replica.Status
	store cluster.Store
}

// addStores adds the leader, the quorum and exactly one store for each member of the cluster.
//
// Raft's configuration decides which stores exist and which of them vote. Responses only add details,
// because anything that knows the secret can announce itself: a store that has not been admitted or
// has been removed, a second process under the name of a member, or a store of another cluster.
func addStores(c *cluster.State, responses []storeResponse) {
	view := authoritativeView(responses)
	if view == nil {
		return
	}
	c.Name, c.Leader, c.Term, c.Quorum = view.Cluster, view.Leader, view.Term, view.Voters/2+1
	if len(view.Members) == 0 { // no cluster has formed yet
		for _, r := range responses {
			if !slices.ContainsFunc(c.Stores, func(s cluster.Store) bool { return s.Name == r.store.Name }) {
				c.Stores = append(c.Stores, r.store)
			}
		}
		return
	}
	for _, m := range view.Members {
		// Start with what the authoritative store knows about the member, and prefer the member's
		// own response if there is one.
		s := cluster.Store{Name: m.Name, Addr: m.Redis, Alive: m.Alive, Applied: m.Applied, LastContactMS: 1000 * max(0, m.LastContactSeconds)}
		i := slices.IndexFunc(responses, func(r storeResponse) bool { return r.raft.Name == m.Name && r.raft.Cluster == view.Cluster })
		if i >= 0 {
			s = responses[i].store
			s.CutOff = view.State == "leader" && !m.Alive
		}
		s.Voter = m.Voter
		c.Members, c.Stores = append(c.Members, m.Name), append(c.Stores, s)
	}
}

// authoritativeView returns the status that describes the cluster best, or nil if there are no
// responses. Terms of different clusters cannot be compared, so the status is chosen from the
// cluster with the most responses.
func authoritativeView(responses []storeResponse) (best *replica.Status) {
	responding := map[string]int{} // by cluster ID
	for _, r := range responses {
		if len(r.raft.Members) > 0 {
			responding[r.raft.Cluster]++
		}
	}
	weight := func(s *replica.Status) int {
		if len(s.Members) == 0 {
			return 0
		}
		return responding[s.Cluster]
	}
	for _, r := range responses {
		if best == nil || weight(r.raft) > weight(best) || (weight(r.raft) == weight(best) && isNewerView(r.raft, best)) {
			best = r.raft
		}
	}
	return best
}

// isNewerView reports whether a has a newer term than b, or has the same term and comes from the
// leader while b does not.
func isNewerView(a, b *replica.Status) bool {
	if a.Term != b.Term {
		return a.Term > b.Term
	}
	return a.State == "leader" && b.State != "leader"
}
