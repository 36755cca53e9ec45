//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"pingd/integration/loadgen"

	"pingd/integration/testkit/procs"
)

// failoverCommand measures how long writes fail when the leader is lost.
type failoverCommand struct {
	Only      []string      `placeholder:"SYSTEM" help:"Measure only these systems: pingd, redis-sentinel."`
	Faults    []string      `default:"kill,terminate,pause" help:"Faults to inject at the leader: kill (SIGKILL), terminate (SIGTERM), pause (SIGSTOP, then SIGCONT)."`
	Rounds    int           `default:"5" help:"Number of rounds for each fault and system."`
	Every     time.Duration `default:"5ms" help:"Interval between the writes of the single client (0 for no delay)."`
	Try       time.Duration `default:"100ms" help:"Timeout of a write, after which the client tries another node."`
	PauseFor  time.Duration `default:"4s" help:"How long a leader is paused."`
	DownAfter time.Duration `default:"1s" help:"Sentinel's down-after-milliseconds."`
	Election  time.Duration `name:"election-timeout" default:"0s" help:"pingd's --election-timeout (0 for pingd's default)."`
}

var (
	failoverSystems = []string{"pingd", "redis-sentinel"}
	failoverFaults  = []string{"kill", "terminate", "pause"}
)

// Validate rejects unknown names and values that are out of range.
func (c *failoverCommand) Validate() error {
	errs := []error{
		checkNames("only", c.Only, failoverSystems, "system"),
		checkNames("faults", c.Faults, failoverFaults, "fault"),
	}
	if c.Rounds < 1 || c.Try <= 0 {
		errs = append(errs, fmt.Errorf("--rounds=%d and --try=%s must be positive", c.Rounds, c.Try))
	}
	return errors.Join(errs...)
}

// failoverResult sums all rounds of one system under one fault.
type failoverResult struct {
	Fault  string    `json:"fault"`
	System string    `json:"system"`
	Gaps   []float64 `json:"gaps_ms"` // one value per round
	// These counts are summed over all rounds. See loadgen.Account for their meaning.
	Acked     int64 `json:"acked"`
	Lost      int64 `json:"lost"`
	Unclaimed int64 `json:"unclaimed"`
	Errors    int64 `json:"errors"`
	// DoubleFailovers is the number of rounds in which one fault made the system replace its leader
	// more than once. Writes that the first new leader acknowledged are then lost.
	DoubleFailovers int     `json:"rounds_with_two_failovers"`
	Recovery        float64 `json:"restore_s"` // median time from the node's return to full recovery
}

// failoverReport is the result of failover.
type failoverReport struct {
	Machine machine          `json:"machine"`
	Notes   []string         `json:"notes"`
	Results []failoverResult `json:"figures"`
}

// Run starts the systems, injects the faults and prints the report. It returns errLost if pingd
// lost a write.
func (c *failoverCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) error {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		report := &failoverReport{Machine: m, Notes: []string{fmt.Sprintf(
			"one client, INCR every %s, timeout %s; gap = longest time without an acknowledged write around the fault", c.Every, c.Try)}}
		groups, err := c.start(ctx, env, lab)
		if err != nil {
			return err
		}
		var lost int64
		for _, fault := range c.Faults {
			results, err := c.measure(ctx, env, groups, fault)
			if err != nil {
				return err
			}
			report.Results = append(report.Results, results...)
			for _, result := range results {
				if result.System == "pingd" {
					lost += result.Lost
				}
			}
		}
		if err := report.print(env); err != nil {
			return err
		}
		if lost > 0 {
			return fmt.Errorf("%w: %d by pingd", errLost, lost)
		}
		return nil
	})
}

// measure runs all rounds of one fault and returns one result for each system.
func (c *failoverCommand) measure(ctx context.Context, env *session, groups []leaderGroup, fault string) ([]failoverResult, error) {
	results := make([]failoverResult, len(groups))
	recoveries := make([][]float64, len(groups))
	for r := range c.Rounds {
		for i, g := range groups {
			round, err := c.runRound(ctx, g, fault)
			if err != nil {
				return nil, fmt.Errorf("%s of %s, round %d: %w", fault, g.name, r+1, err)
			}
			env.Log.Info("round", "system", g.name, "fault", fault, "round", r+1, "target", round.target,
				"gap", round.gap, "acked", round.account.Acked, "lost", round.account.Lost, "switches", round.switches)
			recoveries[i] = append(recoveries[i], round.recovery.Seconds())
			result := &results[i]
			result.Fault, result.System = fault, g.name
			result.Gaps = append(result.Gaps, loadgen.Millis(round.gap))
			result.Acked += round.account.Acked
			result.Lost += round.account.Lost
			result.Unclaimed += round.account.Unclaimed
			result.Errors += round.errors
			if round.switches > 1 {
				result.DoubleFailovers++
			}
			result.Recovery = loadgen.Median(recoveries[i])
		}
	}
	return results, nil
}

func (r *failoverReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	fmt.Fprintln(env.Stdout, r.Machine)
	for _, note := range r.Notes {
		fmt.Fprintln(env.Stdout, note)
	}
	t := table{Header: []string{"fault", "system", "gap min", "median", "max ms", "acked", "lost", "double failovers", "unclaimed", "errors", "recovered after s"}}
	for _, f := range r.Results {
		t.Add(f.Fault, f.System, formatMillis(slices.Min(f.Gaps)), formatMillis(loadgen.Median(f.Gaps)), formatMillis(slices.Max(f.Gaps)),
			formatCount(f.Acked), formatCount(f.Lost), formatCount(int64(f.DoubleFailovers)), formatCount(f.Unclaimed), formatCount(f.Errors), fmt.Sprintf("%.1f", f.Recovery))
	}
	return t.Write(env.Stdout)
}
