//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"pingd/integration/loadgen"

	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// etcdCommand compares pingd's etcd API with etcd. Both run on three nodes, and both are measured
// with etcd's Go client.
type etcdCommand struct {
	Peer    string        `default:"current" enum:"current,debian" help:"The etcd to compare with: current (the program etcd-current, which .ci/deep builds) or debian (the program etcd)."`
	Only    []string      `placeholder:"LOAD" help:"Measure only these loads: put, get, watch."`
	Clients int           `default:"50" help:"Number of concurrent requests."`
	Keys    int           `default:"100000" help:"Number of keys."`
	Value   int           `default:"256" help:"Bytes of a value."`
	Rounds  int           `default:"5" help:"Number of rounds for each system and load."`
	Round   time.Duration `default:"1500ms" help:"Duration of a round."`
	Warm    time.Duration `default:"300ms" help:"Warm-up before each round."`
}

// Validate rejects unknown loads and values that are out of range.
func (c *etcdCommand) Validate() error {
	errs := []error{checkNames("only", c.Only, []string{"put", "get", "watch"}, "load")}
	if c.Clients < 1 || c.Keys < 1 || c.Value < 1 || c.Rounds < 1 || c.Round <= 0 {
		errs = append(errs, errors.New("--clients, --keys, --value, --rounds and --round must be positive"))
	}
	return errors.Join(errs...)
}

// etcdSystem is a running cluster that serves etcd's API.
type etcdSystem struct {
	name      string
	nodes     []*procs.Process
	endpoints []string
}

// etcdLoad is one row of the report. round gets the endpoints with the leader's in front.
type etcdLoad struct {
	name, at string
	round    func(ctx context.Context, endpoints []string) (loadgen.Result, error)
}

// etcdResult is the result of one system under one load. The figures are medians over the rounds,
// and the ratios are medians of pingd's figure divided by this system's in the same round.
type etcdResult struct {
	Load      string  `json:"load"`
	At        string  `json:"at"`
	System    string  `json:"system"`
	Ops       float64 `json:"ops"`
	OpsRatio  float64 `json:"ops_pingd_to_this"`
	Spread    float64 `json:"spread"` // of ops
	P50       float64 `json:"p50_ms"`
	P50Ratio  float64 `json:"p50_pingd_to_this"`
	P99       float64 `json:"p99_ms"`
	CPU       float64 `json:"cpu_us"` // per operation, summed over all nodes
	CPURatio  float64 `json:"cpu_pingd_to_this"`
	ClientCPU float64 `json:"client_cpu_us"`
}

// etcdMemory is the memory (PSS) of all nodes of each system at one moment.
type etcdMemory struct {
	When  string `json:"when"`
	Pingd int64  `json:"pingd_bytes"`
	Etcd  int64  `json:"etcd_bytes"`
}

// etcdReport is the result of etcd.
type etcdReport struct {
	Machine machine      `json:"machine"`
	Results []etcdResult `json:"figures"`
	Memory  []etcdMemory `json:"memory"`
}

// Run starts both systems, fills them, measures each load, and prints the report.
func (c *etcdCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) error {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		systems, err := c.start(ctx, env, lab)
		if err != nil {
			return err
		}
		report := &etcdReport{Machine: m}
		if err := report.addMemory("empty", systems); err != nil {
			return err
		}
		data := newEtcdData(c.Keys, c.Value)
		for _, s := range systems {
			env.Log.Info("filling", "system", s.name, "keys", c.Keys)
			if err := c.fill(ctx, s, data); err != nil {
				return fmt.Errorf("fill %s: %w", s.name, err)
			}
		}
		if err := report.addMemory(formatCount(c.Keys)+" keys", systems); err != nil {
			return err
		}
		for _, load := range c.loads(data) {
			results, err := c.measure(ctx, env, systems, load)
			if err != nil {
				return err
			}
			report.Results = append(report.Results, results...)
		}
		if err := report.addMemory("after all rounds", systems); err != nil {
			return err
		}
		return report.print(env)
	})
}

// start starts pingd and etcd, and returns them in this order.
func (c *etcdCommand) start(ctx context.Context, env *session, lab *procs.Lab) ([]etcdSystem, error) {
	cluster, err := env.StartCluster(ctx, lab, procs.ClusterConfig{Stores: 3, Etcd: true})
	if err != nil {
		return nil, fmt.Errorf("start pingd: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if _, err := cluster.WaitHealthy(ctx); err != nil {
		return nil, fmt.Errorf("start pingd: %w", err)
	}
	pingd := etcdSystem{name: "pingd"}
	for _, n := range cluster.Stores {
		pingd.nodes, pingd.endpoints = append(pingd.nodes, n.Process), append(pingd.endpoints, n.Etcd)
	}
	startPeer := thirdparty.StartCurrentEtcd
	if c.Peer == "debian" {
		startPeer = thirdparty.StartEtcd
	}
	peer, err := startPeer(ctx, lab, "etcd", 3)
	if err != nil {
		return nil, fmt.Errorf("start etcd: %w", err)
	}
	return []etcdSystem{pingd, {name: "etcd", nodes: peer.Members, endpoints: peer.Endpoints}}, nil
}

func (c *etcdCommand) fill(ctx context.Context, s etcdSystem, data etcdData) error {
	clients, err := dialEtcd(ctx, s.endpoints, etcdConns)
	if err != nil {
		return err
	}
	defer clients.close()
	return data.fill(ctx, clients, c.Clients)
}

// loads returns the selected loads. A client that is given all endpoints spreads its requests over
// them, so each load is also measured away from the leader.
func (c *etcdCommand) loads(data etcdData) []etcdLoad {
	requests := func(op etcdOperation, nodes int) func(context.Context, []string) (loadgen.Result, error) {
		return func(ctx context.Context, endpoints []string) (loadgen.Result, error) {
			return etcdRound(ctx, endpoints[:nodes], c.Clients, op, c.Warm, c.Round)
		}
	}
	watch := func(node int) func(context.Context, []string) (loadgen.Result, error) {
		return func(ctx context.Context, endpoints []string) (loadgen.Result, error) {
			return etcdWatchRound(ctx, endpoints[0], endpoints[node], c.Warm, c.Round)
		}
	}
	loads := []etcdLoad{
		{"put", "leader", requests(data.put, 1)},
		{"put", "all nodes", requests(data.put, 3)},
		{"get", "leader", requests(data.get, 1)},
		{"get", "all nodes", requests(data.get, 3)},
		{"watch", "leader", watch(0)},
		{"watch", "follower", watch(1)},
	}
	return slices.DeleteFunc(loads, func(l etcdLoad) bool { return len(c.Only) > 0 && !slices.Contains(c.Only, l.name) })
}

// etcdSamples holds one value for each round of a system.
type etcdSamples struct{ ops, p50, p99, cpu, clientCPU []float64 }

// measure alternates between the systems in each round, so that a temporary slowdown of the machine
// affects both.
func (c *etcdCommand) measure(ctx context.Context, env *session, systems []etcdSystem, load etcdLoad) ([]etcdResult, error) {
	samples := make([]etcdSamples, len(systems))
	for round := range c.Rounds {
		for i, s := range systems {
			if err := samples[i].addRound(ctx, s, load); err != nil {
				return nil, fmt.Errorf("%s, %s at %s, round %d: %w", s.name, load.name, load.at, round+1, err)
			}
			env.Log.Info("round", "system", s.name, "load", load.name, "at", load.at, "ops", int(samples[i].ops[round]))
		}
	}
	pingd := samples[0]
	var results []etcdResult
	for i, s := range samples {
		results = append(results, etcdResult{
			Load: load.name, At: load.at, System: systems[i].name,
			Ops: loadgen.Median(s.ops), OpsRatio: loadgen.Ratio(pingd.ops, s.ops), Spread: loadgen.Spread(s.ops),
			P50: loadgen.Median(s.p50), P50Ratio: loadgen.Ratio(pingd.p50, s.p50), P99: loadgen.Median(s.p99),
			CPU: loadgen.Median(s.cpu), CPURatio: loadgen.Ratio(pingd.cpu, s.cpu), ClientCPU: loadgen.Median(s.clientCPU),
		})
	}
	return results, nil
}

// addRound measures one round.
func (s *etcdSamples) addRound(ctx context.Context, system etcdSystem, load etcdLoad) error {
	endpoints, err := etcdLeaderFirst(ctx, system.endpoints)
	if err != nil {
		return err
	}
	nodesBefore, clientBefore, err := system.cpuTimes()
	if err != nil {
		return err
	}
	result, err := load.round(ctx, endpoints)
	if err != nil {
		return err
	}
	nodesAfter, clientAfter, err := system.cpuTimes()
	perOp := func(cpu time.Duration) float64 { return commandRound{Ops: int64(result.All), CPU: cpu}.cpuPerOp() }
	s.ops, s.p50, s.p99 = append(s.ops, result.Ops), append(s.p50, result.P50), append(s.p99, result.P99)
	s.cpu, s.clientCPU = append(s.cpu, perOp(nodesAfter-nodesBefore)), append(s.clientCPU, perOp(clientAfter-clientBefore))
	return err
}

// cpuTimes returns the CPU time that the nodes and the client, which is this process, have used.
func (s etcdSystem) cpuTimes() (nodes, client time.Duration, err error) {
	var self syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &self); err != nil {
		return 0, 0, fmt.Errorf("read the CPU time of the client: %w", err)
	}
	nodes, err = cpuTime(s.nodes)
	return nodes, time.Duration(self.Utime.Nano() + self.Stime.Nano()), err
}

func (r *etcdReport) addMemory(when string, systems []etcdSystem) error {
	var sums [2]int64
	for i, s := range systems {
		for _, node := range s.nodes {
			footprint, err := node.Footprint()
			if err != nil {
				return err
			}
			sums[i] += footprint.Memory
		}
	}
	r.Memory = append(r.Memory, etcdMemory{When: when, Pingd: sums[0], Etcd: sums[1]})
	return nil
}

func (r *etcdReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	fmt.Fprintln(env.Stdout, r.Machine)
	ratio := func(v float64) string { return fmt.Sprintf("%.2f", v) }
	speed := table{Header: []string{"load", "at", "system", "op/s", "pingd / this", "spread", "p50 ms", "pingd / this", "p99 ms", "CPU µs", "pingd / this", "client's CPU µs"}}
	for _, f := range r.Results {
		rate := []string{formatRate(f.Ops), ratio(f.OpsRatio), fmt.Sprintf("%.0f %%", 100*f.Spread)}
		if f.Load == "watch" {
			rate = []string{"", "", ""} // the rate is set by watchPause
		}
		speed.Add(slices.Concat([]string{f.Load, f.At, f.System}, rate, []string{
			formatMillis(f.P50), ratio(f.P50Ratio), formatMillis(f.P99), formatRate(f.CPU), ratio(f.CPURatio), formatRate(f.ClientCPU),
		})...)
	}
	memory := table{Header: []string{"memory (PSS) of three nodes", "pingd MiB", "etcd MiB", "pingd / etcd"}}
	for _, m := range r.Memory {
		memory.Add(m.When, formatCount(m.Pingd>>20), formatCount(m.Etcd>>20), ratio(float64(m.Pingd)/float64(m.Etcd)))
	}
	if err := speed.Write(env.Stdout); err != nil {
		return err
	}
	fmt.Fprintln(env.Stdout)
	return memory.Write(env.Stdout)
}
