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

// commandsCommand compares what the commands of each group cost.
type commandsCommand struct {
	Groups []string      `placeholder:"GROUP" help:"Measure only these: strings, hashes, lists, sets, sorted-sets, bits, scripts, hand-over."`
	Nodes  []int         `default:"1,3" help:"Numbers of nodes. Redis has a master and replicas, and WAIT 1 after writes."`
	Shapes []storeShape  `default:"50,50x16" help:"Loads: clients, or clients x pipeline."`
	Rounds int           `default:"3" help:"Rounds of each system and load, in turn."`
	Round  time.Duration `default:"300ms" help:"Time of a round."`
	Beside string        `placeholder:"PATH" help:"Compare with this pingd, such as the last release, instead of Redis."`
}

// Validate refuses unknown groups.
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
		errs = append(errs, fmt.Errorf("--rounds=%d and --round=%s must be above 0", c.Rounds, c.Round))
	}
	return errors.Join(errs...)
}

// commandFigure is one load on the two systems.
type commandFigure struct {
	Group    string        `json:"group"`
	Commands string        `json:"commands"`
	Nodes    int           `json:"nodes"`
	Shape    string        `json:"shape"`
	Systems  []commandCost `json:"systems"` // pingd first
	// Ratios of the first system to the second.
	OpsRatio float64 `json:"ops_ratio"`
	CPURatio float64 `json:"cpu_ratio"`
}

// commandCost is one load on one system.
type commandCost struct {
	System string         `json:"system"`
	Ops    float64        `json:"ops"`    // a second, median of the rounds
	CPU    float64        `json:"cpu_us"` // of all nodes for an operation, all rounds together
	Rounds []commandRound `json:"rounds"`
}

// commandsReport is the result of commands.
type commandsReport struct {
	Machine machine         `json:"machine"`
	Idle    []commandIdle   `json:"idle"`
	Figures []commandFigure `json:"figures"`
}

// commandIdle is the processor time of a system without clients. It is not in the cost of operations,
// which would otherwise depend on how many there are in a second.
type commandIdle struct {
	System string  `json:"system"`
	Nodes  int     `json:"nodes"`
	CPU    float64 `json:"cpu_ms"` // of all nodes in a second
}

// Run starts both systems with each number of nodes, measures them in turn and reports.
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
				if err := s.watchIdle(ctx); err != nil {
					return err
				}
				report.Idle = append(report.Idle, commandIdle{s.name, nodes, 1000 * s.idle})
			}
			for _, l := range commandLoads {
				if len(c.Groups) > 0 && !slices.Contains(c.Groups, l.group) {
					continue
				}
				for _, sh := range c.Shapes {
					if sh, ok := l.shape(sh); ok {
						f, err := c.measure(ctx, env, systems, l, sh)
						if err != nil {
							return err
						}
						f.Nodes = nodes
						report.Figures = append(report.Figures, f)
					}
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

// commandTries is how often a round is tried: on a busy machine another store may become the
// leader in it.
const commandTries = 5

// measure runs a load on the systems in turn, round by round.
func (c *commandsCommand) measure(ctx context.Context, env *session, systems []commandSystem, l commandLoad, sh storeShape) (commandFigure, error) {
	f := commandFigure{Group: l.group, Commands: l.name, Shape: sh.String()}
	rounds := make([][]commandRound, len(systems))
	for n := range c.Rounds {
		for i, s := range systems {
			var r commandRound
			var err error
			for try := range commandTries {
				if r, err = s.measure(ctx, l, sh, c.Round); err == nil || ctx.Err() != nil {
					break
				}
				env.Log.Warn("round failed", "system", s.name, "commands", l.name, "clients", sh.String(), "try", try+1, "error", err)
			}
			if err != nil {
				return f, fmt.Errorf("%s, %s, %s clients, round %d: %w", s.name, l.name, sh, n+1, err)
			}
			rounds[i] = append(rounds[i], r)
		}
	}
	rates := make([][]float64, len(systems))
	for i, s := range systems {
		cost := commandCost{System: s.name, Rounds: rounds[i]}
		var all commandRound
		for _, r := range rounds[i] {
			rates[i] = append(rates[i], r.rate())
			all.Ops += r.Ops
			all.CPU += r.CPU
		}
		cost.Ops, cost.CPU = loadgen.Median(rates[i]), all.cost()
		f.Systems = append(f.Systems, cost)
	}
	f.OpsRatio = loadgen.Ratio(rates[0], rates[1])
	f.CPURatio = loadgen.Ratio([]float64{f.Systems[0].CPU}, []float64{f.Systems[1].CPU}) // 0 if too little was measured
	env.Log.Info("measured", "commands", f.Commands, "clients", f.Shape, "cpu_ratio", fmt.Sprintf("%.2f", f.CPURatio))
	return f, nil
}

func (r *commandsReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	fmt.Fprintln(env.Stdout, r.Machine)
	for _, s := range r.Idle {
		fmt.Fprintf(env.Stdout, "%s without clients, %d nodes: %.1f ms of CPU a second, which are not counted below\n", s.System, s.Nodes, s.CPU)
	}
	if len(r.Figures) == 0 {
		return nil
	}
	own, other := r.Figures[0].Systems[0].System, r.Figures[0].Systems[1].System
	t := table{Head: []string{"nodes", "clients", "commands", own + " op/s", other, own + " / it", "CPU us an op: " + own, other, own + " / it"}}
	for _, f := range r.Figures {
		a, b := f.Systems[0], f.Systems[1]
		t.Add(fmt.Sprint(f.Nodes), f.Shape, f.Commands, formatRate(a.Ops), formatRate(b.Ops), fmt.Sprintf("%.2f", f.OpsRatio),
			fmt.Sprintf("%.2f", a.CPU), fmt.Sprintf("%.2f", b.CPU), fmt.Sprintf("%.2f", f.CPURatio))
	}
	return t.Write(env.Stdout)
}
