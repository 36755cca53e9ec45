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

// failoverCommand measures how long writes fail when the leader is lost.
type failoverCommand struct {
	Only      []string      `placeholder:"SYSTEM" help:"Measure only these: pingd, redis-sentinel."`
	Faults    []string      `default:"kill,terminate,pause" help:"What happens to the leader: kill (SIGKILL), terminate (SIGTERM), pause (SIGSTOP, then SIGCONT)."`
	Rounds    int           `default:"5" help:"Rounds of each fault and system, in turn."`
	Every     time.Duration `default:"5ms" help:"Between the writes of the one client (0: the next at once)."`
	Try       time.Duration `default:"100ms" help:"The client gives up an attempt after this and tries another node."`
	PauseFor  time.Duration `default:"4s" help:"How long a leader is paused."`
	DownAfter time.Duration `default:"1s" help:"Sentinel's down-after-milliseconds."`
	Election  time.Duration `name:"election-timeout" default:"0s" help:"pingd's --election-timeout (0: its default)."`
}

var (
	failoverSystems = []string{"pingd", "redis-sentinel"}
	failoverFaults  = []string{"kill", "terminate", "pause"}
)

// Validate refuses unknown names.
func (c *failoverCommand) Validate() error {
	var errs []error
	for _, name := range c.Only {
		if !slices.Contains(failoverSystems, name) {
			errs = append(errs, fmt.Errorf("--only=%s: unknown system\nhint: one or more of %s", name, strings.Join(failoverSystems, ",")))
		}
	}
	for _, name := range c.Faults {
		if !slices.Contains(failoverFaults, name) {
			errs = append(errs, fmt.Errorf("--faults=%s: unknown fault\nhint: one or more of %s", name, strings.Join(failoverFaults, ",")))
		}
	}
	if c.Rounds < 1 || c.Try <= 0 {
		errs = append(errs, fmt.Errorf("--rounds=%d and --try=%s must be above 0", c.Rounds, c.Try))
	}
	return errors.Join(errs...)
}

// failoverFigure is one system under one fault.
type failoverFigure struct {
	Fault  string    `json:"fault"`
	System string    `json:"system"`
	Gaps   []float64 `json:"gaps_ms"` // of each round
	// Over all rounds, as in loadgen.Account.
	Acked     int64 `json:"acked"`
	Lost      int64 `json:"lost"`
	Unclaimed int64 `json:"unclaimed"`
	Errors    int64 `json:"errors"`
	// Twice is the number of rounds in which the system replaced its leader more than once
	// after one fault: writes that the first new leader acknowledged are then lost.
	Twice   int     `json:"rounds_with_two_failovers"`
	Restore float64 `json:"restore_s"` // median time from the node's return to full recovery
}

// failoverReport is the result of failover.
type failoverReport struct {
	Machine machine          `json:"machine"`
	Notes   []string         `json:"notes"`
	Figures []failoverFigure `json:"figures"`
}

// Run starts the systems, injects the faults in turn and reports. It returns errLost if
// pingd lost a write.
func (c *failoverCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) error {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		report := &failoverReport{Machine: m, Notes: []string{fmt.Sprintf(
			"one client, INCR every %s, time-out %s; gap = longest time without an acknowledged write around the fault", c.Every, c.Try)}}
		groups, err := c.start(ctx, env, lab)
		if err != nil {
			return err
		}
		var lost int64
		for _, f := range c.Faults {
			figures, err := c.measure(ctx, env, groups, f)
			if err != nil {
				return err
			}
			report.Figures = append(report.Figures, figures...)
			for _, figure := range figures {
				if figure.System == "pingd" {
					lost += figure.Lost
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

func (c *failoverCommand) measure(ctx context.Context, env *session, groups []leaderGroup, f string) ([]failoverFigure, error) {
	figures := make([]failoverFigure, len(groups))
	restores := make([][]float64, len(groups))
	for r := range c.Rounds {
		for i, g := range groups {
			round, err := c.round(ctx, g, f)
			if err != nil {
				return nil, fmt.Errorf("%s of %s, round %d: %w", f, g.name, r+1, err)
			}
			env.Log.Info("round", "system", g.name, "fault", f, "round", r+1, "target", round.target,
				"gap", round.gap, "acked", round.account.Acked, "lost", round.account.Lost, "switches", round.switches)
			restores[i] = append(restores[i], round.restore.Seconds())
			figure := &figures[i]
			figure.Fault, figure.System = f, g.name
			figure.Gaps = append(figure.Gaps, loadgen.Millis(round.gap))
			figure.Acked += round.account.Acked
			figure.Lost += round.account.Lost
			figure.Unclaimed += round.account.Unclaimed
			figure.Errors += round.errors
			if round.switches > 1 {
				figure.Twice++
			}
			figure.Restore = loadgen.Median(restores[i])
		}
	}
	return figures, nil
}

func (r *failoverReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	fmt.Fprintln(env.Stdout, r.Machine)
	for _, note := range r.Notes {
		fmt.Fprintln(env.Stdout, note)
	}
	t := table{Head: []string{"fault", "system", "gap min", "median", "max ms", "acked", "lost", "two fail-overs", "unclaimed", "errors", "recovered after s"}}
	for _, f := range r.Figures {
		t.Add(f.Fault, f.System, formatMillis(slices.Min(f.Gaps)), formatMillis(loadgen.Median(f.Gaps)), formatMillis(slices.Max(f.Gaps)),
			formatCount(f.Acked), formatCount(f.Lost), formatCount(int64(f.Twice)), formatCount(f.Unclaimed), formatCount(f.Errors), fmt.Sprintf("%.1f", f.Restore))
	}
	return t.Write(env.Stdout)
}
