//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pingd/integration/loadgen"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// commandSystem is one running pingd or Redis that "bench commands" measures.
type commandSystem struct {
	name     string
	leader   func(context.Context) (string, error) // returns the address that clients connect to
	replicas int                                   // the argument of the WAIT after each write, or 0 for no WAIT
	nodes    []*procs.Process
	idleCPU  float64 // CPU use of all nodes without clients, as a fraction of a core
}

// idleDuration is how long a system is measured without clients.
const idleDuration = 2 * time.Second

// measureIdleCPU measures the CPU that the system uses without clients, such as for heartbeats.
func (s *commandSystem) measureIdleCPU(ctx context.Context) error {
	before, err := cpuTime(s.nodes)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := sleep(ctx, idleDuration); err != nil {
		return err
	}
	after, err := cpuTime(s.nodes)
	s.idleCPU = float64(after-before) / float64(time.Since(began))
	return err
}

// start starts both systems with the given number of nodes. It returns pingd first. The second
// system is Redis or, with --beside, another pingd binary.
func (c *commandsCommand) start(ctx context.Context, env *session, lab *procs.Lab, nodes int) ([]commandSystem, error) {
	binary, err := env.Binary(ctx, lab)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	first, err := startCommandPingd(ctx, lab, "pingd", binary, nodes)
	if err != nil {
		return nil, err
	}
	var second commandSystem
	if c.Beside != "" {
		second, err = startCommandPingd(ctx, lab, "other", c.Beside, nodes)
	} else {
		second, err = startCommandRedis(ctx, lab, nodes)
	}
	return []commandSystem{first, second}, err
}

func startCommandPingd(ctx context.Context, lab *procs.Lab, name, binary string, nodes int) (s commandSystem, err error) {
	cluster, err := procs.StartCluster(ctx, lab, procs.ClusterConfig{
		Binary: binary, Stores: nodes, Prefix: fmt.Sprintf("%s%d-", name, nodes),
	})
	if err != nil {
		return s, fmt.Errorf("start %s: %w", name, err)
	}
	if _, err := cluster.WaitHealthy(ctx); err != nil {
		return s, err
	}
	s = commandSystem{name: name, leader: func(ctx context.Context) (string, error) {
		leader, err := cluster.WaitLeader(ctx)
		if err != nil {
			return "", err
		}
		return leader.Redis, nil
	}}
	for _, n := range cluster.Stores {
		s.nodes = append(s.nodes, n.Process)
	}
	return s, nil
}

func startCommandRedis(ctx context.Context, lab *procs.Lab, nodes int) (s commandSystem, err error) {
	group, err := thirdparty.StartRedisGroup(ctx, lab, fmt.Sprintf("redis%d-", nodes), nodes-1)
	if err != nil {
		return s, fmt.Errorf("start Redis: %w", err)
	}
	s = commandSystem{
		name:   "redis",
		leader: func(context.Context) (string, error) { return group.Servers[0].Addr, nil },
		// Redis waits for one replica, which makes a majority of three nodes.
		replicas: min(nodes-1, 1),
	}
	for _, r := range group.Servers {
		s.nodes = append(s.nodes, r.Process)
	}
	return s, nil
}

// stop terminates all nodes.
func (s commandSystem) stop(ctx context.Context) error {
	var errs []error
	for _, n := range s.nodes {
		errs = append(errs, n.Terminate(ctx))
	}
	return errors.Join(errs...)
}

// commandRound is the result of one round.
type commandRound struct {
	Ops int64         `json:"ops"`
	For time.Duration `json:"for_ns"`
	CPU time.Duration `json:"cpu_ns"` // summed over all nodes, minus their idle use
}

// rate returns the operations per second.
func (r commandRound) rate() float64 { return float64(r.Ops) / r.For.Seconds() }

// cpuPerOp returns the CPU time per operation in microseconds.
func (r commandRound) cpuPerOp() float64 {
	return float64(r.CPU.Nanoseconds()) / 1e3 / float64(max(r.Ops, 1))
}

// measure runs a load for one round.
func (s commandSystem) measure(ctx context.Context, load commandLoad, shape storeShape, duration time.Duration) (r commandRound, err error) {
	addr, err := s.leader(ctx)
	if err != nil {
		return r, err
	}
	if err := load.prepare(ctx, addr, shape.clients); err != nil {
		return r, err
	}
	replicas := 0
	if load.writes {
		replicas = s.replicas
	}
	before, err := cpuTime(s.nodes)
	if err != nil {
		return r, err
	}
	began := time.Now()
	if load.group == pingPongGroup {
		pingPong := pingPongRound{addr: addr, replicas: replicas, duration: duration}
		for client := range shape.clients {
			pingPong.keys = append(pingPong.keys, load.key(client))
		}
		r.Ops, err = pingPong.run(ctx)
	} else {
		var result loadgen.Result
		result, err = loadgen.Round{
			Addr: addr, Clients: shape.clients, Pipeline: shape.pipeline, Replicas: replicas, For: duration,
			Commands: func(client int) [][]string { return load.expand(load.commands, client) },
		}.Run(ctx)
		r.Ops = int64(result.All)
	}
	r.For = time.Since(began)
	if err != nil {
		return r, err
	}
	after, err := cpuTime(s.nodes)
	r.CPU = max(after-before-time.Duration(s.idleCPU*float64(r.For)), 0)
	return r, err
}
