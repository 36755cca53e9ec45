//go:build e2e

package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	libraries "pingd/integration/clients"
	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
	"pingd/integration/testkit/thirdparty"
)

// clientsSystem is one of the two systems that "bench clients" compares.
type clientsSystem struct {
	name        string
	target      libraries.Target                // how client libraries find the system
	waitHealthy func(ctx context.Context) error // waits until it has recovered from the last fault
	// leader returns the leader's Redis address and its process.
	leader func(ctx context.Context) (addr string, p *procs.Process, err error)
}

// The names of the compared systems.
const (
	clientsPingd = "pingd"
	clientsRedis = "redis-sentinel"
)

// clientsSystemNames lists the systems in the order in which the report shows them.
var clientsSystemNames = []string{clientsPingd, clientsRedis}

// start starts the selected systems: three pingd stores, and a Redis master with two replicas and
// three Sentinels.
func (c *clientsCommand) start(ctx context.Context, env *session, lab *procs.Lab) (systems []*clientsSystem, err error) {
	if c.isSelected(clientsPingd) {
		cluster, err := env.StartCluster(ctx, lab, procs.ClusterConfig{Stores: 3})
		if err != nil {
			return nil, err
		}
		systems = append(systems, newClientsPingd(cluster))
	}
	if c.isSelected(clientsRedis) {
		err = withTimeout(ctx, startTimeout, func(ctx context.Context) error {
			group, err := thirdparty.StartRedisGroup(ctx, lab, "redis", 2 /* replicas */)
			if err != nil {
				return err
			}
			if err := group.StartSentinels(ctx, lab, "sentinel", 3, c.DownAfter); err != nil {
				return err
			}
			systems = append(systems, newClientsRedis(group))
			return nil
		})
	}
	return systems, err
}

func (c *clientsCommand) isSelected(system string) bool {
	return len(c.Only) == 0 || slices.Contains(c.Only, system)
}

func newClientsPingd(cluster *procs.Cluster) *clientsSystem {
	s := &clientsSystem{name: clientsPingd, target: libraries.Target{Master: "master"}}
	for _, n := range cluster.Stores {
		s.target.Sentinels = append(s.target.Sentinels, n.Sentinel)
	}
	s.waitHealthy = func(ctx context.Context) error {
		_, err := cluster.WaitHealthy(ctx)
		return err
	}
	s.leader = func(ctx context.Context) (string, *procs.Process, error) {
		n, err := cluster.WaitLeader(ctx)
		if err != nil {
			return "", nil, err
		}
		return n.Redis, n.Process, nil
	}
	return s
}

func newClientsRedis(group *thirdparty.RedisGroup) *clientsSystem {
	s := &clientsSystem{name: clientsRedis, target: libraries.Target{Master: thirdparty.MasterName}, waitHealthy: group.WaitHealthy}
	for _, n := range group.Sentinels {
		s.target.Sentinels = append(s.target.Sentinels, n.Addr)
	}
	s.leader = func(ctx context.Context) (string, *procs.Process, error) {
		addr, err := group.Master(ctx)
		if err != nil {
			return "", nil, err
		}
		r := group.ByAddr(addr)
		if r == nil {
			return "", nil, fmt.Errorf("master %s: %w", addr, procs.ErrNotRunning)
		}
		return addr, r.Process, nil
	}
	return s
}

// inject kills the leader or requests a planned failover, depending on fault. It returns the
// process of the old leader.
func (s *clientsSystem) inject(ctx context.Context, fault string) (*procs.Process, error) {
	_, leader, err := s.leader(ctx)
	if err != nil {
		return nil, err
	}
	if fault == faultKill {
		return leader, leader.Kill()
	}
	// Sentinel rejects the command until it considers the previous failover finished.
	return leader, withTimeout(ctx, clientsRecoveryTimeout, func(ctx context.Context) error {
		return testkit.Poll(ctx, func(ctx context.Context) error {
			_, err := respclient.Ask(ctx, s.target.Sentinels[0], "SENTINEL", "FAILOVER", s.target.Master)
			return err
		})
	})
}

// readCounter reads a counter from the current leader.
func (s *clientsSystem) readCounter(ctx context.Context, key string) (value int64, err error) {
	err = withTimeout(ctx, clientsReadTimeout, func(ctx context.Context) error {
		return testkit.Poll(ctx, func(ctx context.Context) error {
			addr, _, err := s.leader(ctx)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			// Read with a write command, because a deposed leader cannot complete a write.
			reply, err := respclient.Ask(ctx, addr, "INCRBY", key, "0")
			value = reply.Int
			return err
		})
	})
	if err != nil {
		return 0, fmt.Errorf("read %s of %s: %w", key, s.name, err)
	}
	return value, nil
}
