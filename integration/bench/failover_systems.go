//go:build e2e

package main

import (
	"context"
	"fmt"
	"slices"

	"pingd/integration/loadgen"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// leaderGroup is a running replicated system that has one leader.
type leaderGroup struct {
	name        string
	leader      func(ctx context.Context) (*procs.Process, error)
	waitHealthy func(ctx context.Context) error // waits until it has recovered from the last fault
	// locate returns the address for the next write, given the address that was used last.
	locate func(ctx context.Context, last string) (string, error)
	// follow subscribes to leader changes. The channel signals that a client must locate the leader
	// again, and switches counts the failovers. It is nil if clients may write to any node.
	follow func(ctx context.Context) (moved <-chan struct{}, switches func() int, err error)
}

// start starts the selected systems.
func (c *failoverCommand) start(ctx context.Context, env *session, lab *procs.Lab) ([]leaderGroup, error) {
	if _, err := env.Binary(ctx, lab); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	var groups []leaderGroup
	if len(c.Only) == 0 || slices.Contains(c.Only, "pingd") {
		var args []string
		if c.Election > 0 {
			args = append(args, "--election-timeout="+c.Election.String())
		}
		cluster, err := env.StartCluster(ctx, lab, procs.ClusterConfig{Stores: 3, StoreArgs: args})
		if err != nil {
			return nil, err
		}
		groups = append(groups, pingdGroup(cluster))
	}
	if len(c.Only) == 0 || slices.Contains(c.Only, "redis-sentinel") {
		redis, err := thirdparty.StartRedisGroup(ctx, lab, "redis", 2 /* replicas */)
		if err != nil {
			return nil, err
		}
		if err := redis.StartSentinels(ctx, lab, "sentinel", 3, c.DownAfter); err != nil {
			return nil, err
		}
		groups = append(groups, redisGroup(redis))
	}
	return groups, nil
}

func pingdGroup(cluster *procs.Cluster) leaderGroup {
	return leaderGroup{
		name: "pingd",
		leader: func(ctx context.Context) (*procs.Process, error) {
			n, err := cluster.WaitLeader(ctx)
			if err != nil {
				return nil, err
			}
			return n.Process, nil
		},
		waitHealthy: func(ctx context.Context) error {
			_, err := cluster.WaitHealthy(ctx)
			return err
		},
		// Every node accepts writes, so a client need not locate the leader.
		locate: loadgen.InTurn(cluster.RedisAddrs()),
	}
}

func redisGroup(g *thirdparty.RedisGroup) leaderGroup {
	return leaderGroup{
		name: "redis-sentinel",
		leader: func(ctx context.Context) (*procs.Process, error) {
			addr, err := g.Master(ctx)
			if err != nil {
				return nil, err
			}
			r := g.ByAddr(addr)
			if r == nil {
				return nil, fmt.Errorf("master %s: %w", addr, procs.ErrNotRunning)
			}
			return r.Process, nil
		},
		waitHealthy: g.WaitHealthy,
		locate:      func(ctx context.Context, _ string) (string, error) { return g.Master(ctx) },
		follow:      g.Follow,
	}
}
