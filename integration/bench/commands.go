//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pingd/integration/loadgen"
	"pingd/integration/testkit/procs"
)

// commandsCommand compares the throughput and CPU cost of each group of commands.
type commandsCommand struct {
	Groups []string      `placeholder:"GROUP" help:"Measure only these groups: strings, hashes, lists, sets, sorted-sets, bits, scripts, hand-over."`
	Nodes  []int         `default:"1,3" help:"Cluster sizes. With more than one node, Redis runs as a master with replicas, and each write is followed by WAIT 1."`
	Shapes []storeShape  `default:"50,50x16" help:"Loads to measure, as CLIENTS or CLIENTSxPIPELINE."`
	Rounds int           `default:"3" help:"Number of rounds for each system and load."`
	Round  time.Duration `default:"300ms" help:"Duration of a round."`
	Beside string        `placeholder:"PATH" help:"Compare with this pingd binary, such as the last release, instead of Redis."`
}

// Validate rejects unknown groups and values that are out of range.
func (c *commandsCommand) Validate() error {
	var errs []error
	for _, g := range c.Groups {
		if !slices.Contains(commandGroups(), g) {
			errs = append(errs, fmt.Errorf("--groups=%s: unknown group\nhint: one or more of %s", g, strings.Join(commandGroups(), ",")))
		}
	}
	for _, n := range c.Nodes {
		if n < 1 || n > 7 {
			errs = append(errs, fmt.Errorf("--nodes=%d must be from 1 to 7", n))
		}
	}
	if c.Rounds < 1 || c.Round <= 0 {
		errs = append(errs, fmt.Errorf("--rounds=%d and --round=%s must be positive", c.Rounds, c.Round))
	}
	return errors.Join(errs...)
}

// commandResult compares the two systems under one load.
type commandResult struct {
	Group    string        `json:"group"`
	Commands string        `json:"commands"`
	Nodes    int           `json:"nodes"`
	Shape    string        `json:"shape"`
	Systems  []commandCost `json:"systems"` // pingd first
	// Ratios of the first system to the second.
	OpsRatio float64 `json:"ops_ratio"`
	CPURatio float64 `json:"cpu_ratio"`
}

// commandCost is the result of one system under one load.
type commandCost struct {
	System string         `json:"system"`
	Ops    float64        `json:"ops"`    // operations per second, median of the rounds
	CPU    float64        `json:"cpu_us"` // per operation, summed over all nodes and averaged over all rounds
	Rounds []commandRound `json:"rounds"`
}

// commandsReport is the result of commands.
type commandsReport struct {
	Machine machine         `json:"machine"`
	Idle    []commandIdle   `json:"idle"`
	Results []commandResult `json:"figures"`
}

// commandIdle is the CPU use of a system without clients. It is subtracted from the cost of
// operations, which would otherwise depend on the throughput.
type commandIdle struct {
	System string  `json:"system"`
	Nodes  int     `json:"nodes"`
	CPU    float64 `json:"cpu_ms"` // per second, summed over all nodes
}

// Run starts and measures both systems at each cluster size, and prints the report.
func (c *commandsCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) error {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		report := &commandsReport{Machine: m}
		for _, nodes := range c.Nodes {
			systems, err := c.start(ctx, env, lab, nodes)
			if err != nil {
				return err
			}
			for i := range systems {
				s := &systems[i]
				if err := s.measureIdleCPU(ctx); err != nil {
					return err
				}
				report.Idle = append(report.Idle, commandIdle{System: s.name, Nodes: nodes, CPU: 1000 * s.idleCPU})
			}
			for _, load := range commandLoads {
				if len(c.Groups) > 0 && !slices.Contains(c.Groups, load.group) {
					continue
				}
				for _, sh := range c.Shapes {
					shape, ok := load.adaptShape(sh)
					if !ok {
						continue
					}
					result, err := c.measure(ctx, env, systems, load, shape)
					if err != nil {
						return err
					}
					result.Nodes = nodes
					report.Results = append(report.Results, result)
				}
			}
			for _, s := range systems {
				if err := s.stop(ctx); err != nil {
					return err
				}
			}
		}
		return report.print(env)
	})
}

// commandAttempts is how many times a round is attempted. A round can fail on a busy machine,
// because the leader may change while it runs.
const commandAttempts = 5

// measure runs a load on both systems, alternating between them in each round.
func (c *commandsCommand) measure(ctx context.Context, env *session, systems []commandSystem, load commandLoad, shape storeShape) (commandResult, error) {
	result := commandResult{Group: load.group, Commands: load.name, Shape: shape.String()}
	rounds := make([][]commandRound, len(systems))
	for n := range c.Rounds {
		for i, s := range systems {
			var r commandRound
			var err error
			for try := range commandAttempts {
				r, err = s.measure(ctx, load, shape, c.Round)
				if err == nil || ctx.Err() != nil {
					break
				}
				env.Log.Warn("round failed", "system", s.name, "commands", load.name, "clients", shape.String(), "try", try+1, "error", err)
			}
			if err != nil {
				return result, fmt.Errorf("%s, %s, %s clients, round %d: %w", s.name, load.name, shape, n+1, err)
			}
			rounds[i] = append(rounds[i], r)
		}
	}
	rates := make([][]float64, len(systems))
	for i, s := range systems {
		cost := commandCost{System: s.name, Rounds: rounds[i]}
		var total commandRound
		for _, r := range rounds[i] {
			rates[i] = append(rates[i], r.rate())
			total.Ops += r.Ops
			total.CPU += r.CPU
		}
		cost.Ops, cost.CPU = loadgen.Median(rates[i]), total.cpuPerOp()
		result.Systems = append(result.Systems, cost)
	}
	result.OpsRatio = loadgen.Ratio(rates[0], rates[1])
	// 0 if no CPU time was measured
	result.CPURatio = loadgen.Ratio([]float64{result.Systems[0].CPU}, []float64{result.Systems[1].CPU})
	env.Log.Info("measured", "commands", result.Commands, "clients", result.Shape, "cpu_ratio", fmt.Sprintf("%.2f", result.CPURatio))
	return result, nil
}

func (r *commandsReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	fmt.Fprintln(env.Stdout, r.Machine)
	for _, s := range r.Idle {
		fmt.Fprintf(env.Stdout, "%s without clients, %d nodes: %.1f ms of CPU per second, not included below\n", s.System, s.Nodes, s.CPU)
	}
	if len(r.Results) == 0 {
		return nil
	}
	pingd, other := r.Results[0].Systems[0].System, r.Results[0].Systems[1].System
	t := table{Header: []string{"nodes", "clients", "commands", pingd + " op/s", other, "ratio", "CPU us/op: " + pingd, other, "ratio"}}
	for _, f := range r.Results {
		a, b := f.Systems[0], f.Systems[1]
		t.Add(fmt.Sprint(f.Nodes), f.Shape, f.Commands, formatRate(a.Ops), formatRate(b.Ops), fmt.Sprintf("%.2f", f.OpsRatio),
			fmt.Sprintf("%.2f", a.CPU), fmt.Sprintf("%.2f", b.CPU), fmt.Sprintf("%.2f", f.CPURatio))
	}
	return t.Write(env.Stdout)
}
