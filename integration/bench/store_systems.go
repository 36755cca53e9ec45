//go:build e2e

package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"pingd/integration/loadgen"

	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// storeSystems are the systems that store compares, in the order of the table.
var storeSystems = []string{"pingd", "etcd", "redis-wait", "redis-alone"}

// storeSystem is one running system.
type storeSystem struct {
	name  string
	note  string // describes what is measured, for the report
	round func(ctx context.Context, sh storeShape, warm, duration time.Duration) (loadgen.Result, error)
	nodes []storeNode // the leader comes first, if it is known
}

// storeNode is a process of a system.
type storeNode interface {
	PID() int
	CPUTime() (time.Duration, error)
}

func storeNodes[N storeNode](nodes ...N) (list []storeNode) {
	for _, n := range nodes {
		list = append(list, n)
	}
	return list
}

// cpuTime returns the total CPU time that the nodes have used.
func cpuTime[N storeNode](nodes []N) (sum time.Duration, err error) {
	for _, n := range nodes {
		t, err := n.CPUTime()
		if err != nil {
			return 0, err
		}
		sum += t
	}
	return sum, nil
}

// start starts the selected systems. It returns pingd first.
func (c *storeCommand) start(ctx context.Context, env *session, lab *procs.Lab) ([]storeSystem, error) {
	if _, err := env.Binary(ctx, lab); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	starters := map[string]func(context.Context, *session, *procs.Lab) ([]storeSystem, error){
		"pingd": c.startPingd, "etcd": startEtcd, "redis-wait": startRedisWait, "redis-alone": startRedisAlone,
	}
	var systems []storeSystem
	for _, name := range storeSystems {
		if len(c.Only) > 0 && !slices.Contains(c.Only, name) {
			continue
		}
		env.Log.Info("starting", "system", name)
		started, err := starters[name](ctx, env, lab)
		if err != nil {
			return nil, fmt.Errorf("start %s: %w", name, err)
		}
		systems = append(systems, started...)
	}
	return systems, nil
}

// startPingd starts a cluster for each combination of a binary and a value of --log-store. The
// binaries are this version of pingd and any others that --beside names.
func (c *storeCommand) startPingd(ctx context.Context, env *session, lab *procs.Lab) ([]storeSystem, error) {
	ownBinary, err := env.Binary(ctx, lab)
	if err != nil {
		return nil, err
	}
	var systems []storeSystem
	for i, binary := range append([]string{ownBinary}, c.Beside...) {
		for _, log := range c.Log {
			name := "pingd-" + log
			if i > 0 {
				name = fmt.Sprintf("other%d-%s", i, log)
			}
			s, err := startStores(ctx, lab, name, binary, log)
			if err != nil {
				return nil, err
			}
			systems = append(systems, s)
		}
	}
	return systems, nil
}

func startStores(ctx context.Context, lab *procs.Lab, name, binary, log string) (storeSystem, error) {
	cluster, err := procs.StartCluster(ctx, lab, procs.ClusterConfig{
		Binary: binary, Stores: 3, StoreArgs: []string{"--log-store=" + log}, Prefix: name + "-",
	})
	if err != nil {
		return storeSystem{}, err
	}
	leader, err := cluster.WaitHealthy(ctx)
	if err != nil {
		return storeSystem{}, err
	}
	return storeSystem{
		name:  name,
		note:  "3 nodes, INCR at the leader, synced to disk on a majority before the reply",
		round: redisRound(leader.Redis, 0),
		nodes: storeNodes(leaderFirst(cluster.Stores, leader)...),
	}, nil
}

// leaderFirst returns nodes with the leader in front.
func leaderFirst(nodes []*procs.Node, leader *procs.Node) []*procs.Node {
	list := []*procs.Node{leader}
	for _, n := range nodes {
		if n != leader {
			list = append(list, n)
		}
	}
	return list
}

// redisRound returns a function that measures one round of INCR at addr. If replicas is positive,
// the clients also WAIT for that many replicas.
func redisRound(addr string, replicas int) func(context.Context, storeShape, time.Duration, time.Duration) (loadgen.Result, error) {
	return func(ctx context.Context, sh storeShape, warm, duration time.Duration) (loadgen.Result, error) {
		return loadgen.Round{
			Addr: addr, Clients: sh.clients, Pipeline: sh.pipeline, Replicas: replicas, Warm: warm, For: duration,
		}.Run(ctx)
	}
}

func startRedisWait(ctx context.Context, _ *session, lab *procs.Lab) ([]storeSystem, error) {
	g, err := thirdparty.StartRedisGroup(ctx, lab, "redis", 2 /* replicas */)
	if err != nil {
		return nil, err
	}
	return []storeSystem{{
		name:  "redis-wait",
		note:  "master and 2 replicas, appendfsync always; INCR and WAIT 1 in one write (one WAIT per pipeline); no consensus: a failover may lose acknowledged writes",
		round: redisRound(g.Servers[0].Addr, 1),
		nodes: storeNodes(g.Servers...),
	}}, nil
}

func startRedisAlone(ctx context.Context, _ *session, lab *procs.Lab) ([]storeSystem, error) {
	r, err := thirdparty.StartRedis(ctx, lab, "alone")
	if err != nil {
		return nil, err
	}
	return []storeSystem{{
		name:  "redis-alone",
		note:  "one instance, appendfsync always; nothing is replicated",
		round: redisRound(r.Addr, 0),
		nodes: storeNodes(r),
	}}, nil
}

func startEtcd(ctx context.Context, _ *session, lab *procs.Lab) ([]storeSystem, error) {
	e, err := thirdparty.StartEtcd(ctx, lab, "etcd", 3)
	if err != nil {
		return nil, err
	}
	return []storeSystem{{
		name: "etcd",
		note: "3 members, blind Put of 8 bytes at the leader with etcd's Go client (an INCR would need a read and a compare); pipelining is replaced by the same number of concurrent puts",
		round: func(ctx context.Context, sh storeShape, warm, duration time.Duration) (loadgen.Result, error) {
			endpoints, err := etcdLeaderFirst(ctx, e.Endpoints)
			if err != nil {
				return loadgen.Result{}, err
			}
			inFlight := sh.clients * sh.pipeline
			return etcdRound(ctx, endpoints[:1], inFlight, newEtcdData(inFlight, 8).put, warm, duration)
		},
		nodes: storeNodes(e.Members...),
	}}, nil
}
