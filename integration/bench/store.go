//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pingd/integration/loadgen"

	"pingd/integration/testkit/procs"
)

// storeCommand compares how many writes per second the systems commit.
type storeCommand struct {
	Only   []string      `placeholder:"SYSTEM" help:"Measure only these systems: pingd, etcd, redis-wait, redis-alone."`
	Shapes []storeShape  `default:"1,50,200,50x16" help:"Loads to measure, as CLIENTS or CLIENTSxPIPELINE."`
	Rounds int           `default:"3" help:"Number of rounds for each system and load."`
	Round  time.Duration `default:"1500ms" help:"Duration of a round."`
	Warm   time.Duration `default:"300ms" help:"Warm-up before each round."`
	Log    []string      `name:"log-store" default:"wal" help:"Values of pingd's --log-store. Each is measured as a separate system."`
	Beside []string      `placeholder:"PATH" help:"Also measure these pingd binaries, such as the last release."`
}

// Validate rejects unknown systems and values that are out of range.
func (c *storeCommand) Validate() error {
	errs := []error{checkNames("only", c.Only, storeSystems, "system")}
	if c.Rounds < 1 || c.Round <= 0 {
		errs = append(errs, fmt.Errorf("--rounds=%d and --round=%s must be positive", c.Rounds, c.Round))
	}
	return errors.Join(errs...)
}

// storeResult is the result of one system under one shape. Its ratios compare the first system of
// the report with this system.
type storeResult struct {
	Shape    string           `json:"shape"`
	System   string           `json:"system"`
	Ops      float64          `json:"ops"` // medians over the rounds
	P50      float64          `json:"p50_ms"`
	P99      float64          `json:"p99_ms"`
	Spread   float64          `json:"spread"` // of ops
	Ratio    float64          `json:"first_to_this"`
	CPU      float64          `json:"cpu_us"` // per operation, summed over all nodes
	CPURatio float64          `json:"cpu_first_to_this"`
	Rounds   []loadgen.Result `json:"rounds"`
}

// storeReport is the result of store.
type storeReport struct {
	Machine machine       `json:"machine"`
	Notes   []string      `json:"notes"`
	Results []storeResult `json:"figures"`
}

// Run starts all systems, measures each shape, and prints the report.
func (c *storeCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) error {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		report := &storeReport{Machine: m}
		systems, err := c.start(ctx, env, lab)
		if err != nil {
			return err
		}
		for _, s := range systems {
			report.Notes = append(report.Notes, s.name+": "+s.note)
		}
		for _, sh := range c.Shapes {
			results, err := c.measure(ctx, env, systems, sh)
			if err != nil {
				return err
			}
			report.Results = append(report.Results, results...)
		}
		return report.print(env)
	})
}

// measure alternates between the systems in each round, so that a temporary slowdown of the machine
// affects all of them.
func (c *storeCommand) measure(ctx context.Context, env *session, systems []storeSystem, sh storeShape) ([]storeResult, error) {
	rounds := make([][]loadgen.Result, len(systems))
	costs := make([][]float64, len(systems))
	for r := range c.Rounds {
		for i, s := range systems {
			result, cost, err := c.measureRound(ctx, s, sh)
			if err != nil {
				return nil, fmt.Errorf("%s, %s clients, round %d: %w", s.name, sh, r+1, err)
			}
			env.Log.Info("round", "system", s.name, "clients", sh.String(), "round", r+1, "ops", int(result.Ops), "p50_ms", result.P50)
			rounds[i] = append(rounds[i], result)
			costs[i] = append(costs[i], cost)
		}
	}
	ops := func(i int) []float64 { return column(rounds[i], func(r loadgen.Result) float64 { return r.Ops }) }
	var results []storeResult
	for i, s := range systems {
		results = append(results, storeResult{
			Shape: sh.String(), System: s.name, Ops: loadgen.Median(ops(i)),
			P50:    loadgen.Median(column(rounds[i], func(r loadgen.Result) float64 { return r.P50 })),
			P99:    loadgen.Median(column(rounds[i], func(r loadgen.Result) float64 { return r.P99 })),
			Spread: loadgen.Spread(ops(i)), Ratio: loadgen.Ratio(ops(0), ops(i)), Rounds: rounds[i],
			CPU: loadgen.Median(costs[i]), CPURatio: loadgen.Ratio(costs[0], costs[i]),
		})
	}
	return results, nil
}

// measureRound measures one round. cost is the CPU time per operation in microseconds.
func (c *storeCommand) measureRound(ctx context.Context, s storeSystem, sh storeShape) (result loadgen.Result, cost float64, err error) {
	before, err := cpuTime(s.nodes)
	if err != nil {
		return result, 0, err
	}
	if result, err = s.round(ctx, sh, c.Warm, c.Round); err != nil {
		return result, 0, err
	}
	after, err := cpuTime(s.nodes)
	return result, commandRound{Ops: int64(result.All), CPU: after - before}.cpuPerOp(), err
}

// column returns one value from each round.
func column(rounds []loadgen.Result, of func(loadgen.Result) float64) []float64 {
	var values []float64
	for _, r := range rounds {
		values = append(values, of(r))
	}
	return values
}

func (r *storeReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	fmt.Fprintln(env.Stdout, r.Machine)
	for _, note := range r.Notes {
		fmt.Fprintln(env.Stdout, note)
	}
	first := r.Results[0].System
	t := table{Header: []string{"clients", "system", "op/s", "p50 ms", "p99 ms", "spread", first + " / this", "CPU µs", first + " / this"}}
	for _, f := range r.Results {
		t.Add(f.Shape, f.System, formatRate(f.Ops), formatMillis(f.P50), formatMillis(f.P99),
			fmt.Sprintf("%.0f %%", 100*f.Spread), fmt.Sprintf("%.2f", f.Ratio), fmt.Sprintf("%.1f", f.CPU), fmt.Sprintf("%.2f", f.CPURatio))
	}
	return t.Write(env.Stdout)
}
