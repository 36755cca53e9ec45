package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
)

// Discover queries all join addresses and returns the other nodes that it finds, sorted by name. It
// returns an error only if it finds none.
func (b *Bootstrapper) Discover(ctx context.Context) ([]Peer, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	type result struct {
		peers []Peer
		err   error
	}
	results := make(chan result, len(b.cfg.Join))
	for _, addr := range b.cfg.Join {
		if !b.cfg.Spawn(func() {
			peers, err := b.requests.discover(ctx, addr)
			results <- result{peers, err}
		}) {
			return nil, errStopping
		}
	}
	byInstance := map[string]Peer{}
	var errs []error
	for range b.cfg.Join {
		r := <-results
		errs = append(errs, r.err)
		for _, p := range r.peers {
			if p.Instance != b.self.Instance {
				byInstance[p.Instance] = p
			}
		}
	}
	list := make([]Peer, 0, len(byInstance))
	for _, p := range byInstance {
		list = append(list, p)
	}
	slices.SortFunc(list, func(a, b Peer) int { return cmp.Compare(a.Name, b.Name) })
	if len(list) > 0 {
		return list, nil
	}
	return nil, errors.Join(errs...)
}

// joinOrForm joins or forms a cluster if the discovered nodes allow it. It returns true once this
// node belongs to a cluster.
func (b *Bootstrapper) joinOrForm(ctx context.Context, peers []Peer) (bool, error) {
	cluster, via := "", Peer{} // the cluster that was found, and one of its nodes
	var unformed []Founder
	level := b.cfg.Self.Level // lowest log format version among the nodes without a cluster
	for _, p := range peers {
		if p.Name == b.self.Name {
			return false, fmt.Errorf("node %s runs at %s: %w", p.Name, p.Bus, ErrNameTaken)
		}
		switch {
		case !p.Formed:
			unformed = append(unformed, p.founder())
			level = min(level, p.Level)
		case cluster == "" || cluster == p.Cluster:
			cluster, via = p.Cluster, p
		default:
			return false, fmt.Errorf("join addresses belong to two clusters, %s and %s\nhint: name nodes of one cluster in --join", cluster, p.Cluster)
		}
	}
	if cluster != "" {
		return b.joinCluster(ctx, cluster, via)
	}
	if b.cfg.Expect == 0 {
		return false, errors.New("no node at the join addresses belongs to a cluster yet\nhint: start one node without --join, or give all of them --expect")
	}
	return b.formCluster(ctx, unformed, level)
}

// joinCluster makes the node a member of an existing cluster.
func (b *Bootstrapper) joinCluster(ctx context.Context, cluster string, via Peer) (bool, error) {
	b.mu.Lock()
	p := b.promised
	if p != nil && p.Cluster == cluster && slices.ContainsFunc(p.Founders, func(x Founder) bool { return x.Instance == b.self.Instance }) {
		// This node is one of the founders, so it is a member already.
		defer b.mu.Unlock()
		return true, b.setCluster(clusterFact{ID: cluster})
	}
	b.mu.Unlock()
	if err := askLeader(ctx, b.requests, via.Bus, JoinRequest{Cluster: cluster, Member: b.cfg.Self}); err != nil {
		return false, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.cfg.Logger.Info("joined cluster", "cluster", cluster, "via", via.Name)
	return true, b.setCluster(clusterFact{ID: cluster})
}

// formCluster forms a cluster from the expected number of nodes with the lowest names. Only the
// node with the lowest name does so; the others wait for it.
func (b *Bootstrapper) formCluster(ctx context.Context, unformed []Founder, level uint8) (bool, error) {
	all := append([]Founder{b.self}, unformed...)
	slices.SortFunc(all, func(a, b Founder) int { return cmp.Compare(a.Name, b.Name) })
	expected := b.cfg.Expect
	if len(all) < expected {
		return false, fmt.Errorf("found %d of %d expected nodes", len(all), expected)
	}
	if all[0].Name != b.self.Name {
		return false, fmt.Errorf("waiting for node %s to form the cluster", all[0].Name)
	}
	a, err := b.startAttempt(all[:expected], level)
	if err != nil {
		return false, err
	}
	for _, peer := range a.Founders {
		if peer.Instance == b.self.Instance {
			continue
		}
		ask, cancel := context.WithTimeout(ctx, requestTimeout)
		granted, err := b.requests.promise(ask, peer, *a)
		cancel()
		if err != nil {
			return false, fmt.Errorf("ask %s for its promise: %w", peer.Name, err)
		}
		if !granted {
			return false, fmt.Errorf("node %[1]s has promised to form a cluster with a node that does not answer\n"+
				"hint: start every node; if one has lost its disk meanwhile, empty the data directory of %[1]s, which holds no data yet", peer.Name)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.promised == nil || !b.promised.sameAs(a) {
		return false, errors.New("this node gave up its attempt to form a cluster in favor of another node")
	}
	b.cfg.Logger.Info("formed cluster", "cluster", a.Cluster, "nodes", len(a.Founders))
	return true, b.setCluster(clusterFact{ID: a.Cluster, Founders: a.Founders})
}
