//go:build e2e

package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"pingd/integration/testkit/procs"
)

// commitCommand counts the disk syncs and the bytes written for each acknowledged write.
type commitCommand struct {
	Only   []string      `placeholder:"SYSTEM" help:"Measure only these systems: pingd, etcd, redis-wait, redis-alone."`
	Shapes []storeShape  `default:"1,50" help:"Loads to measure, as CLIENTS or CLIENTSxPIPELINE."`
	Round  time.Duration `default:"2s" help:"How long to measure each system and load."`
	Log    []string      `name:"log-store" default:"wal,bolt" help:"Values of pingd's --log-store. Each is measured as a separate system."`
}

// Validate rejects unknown systems.
func (c *commitCommand) Validate() error { return c.storeCommand().Validate() }

// storeCommand returns an equivalent store benchmark, which is used to start the systems.
func (c *commitCommand) storeCommand() *storeCommand {
	return &storeCommand{Only: c.Only, Shapes: c.Shapes, Rounds: 1, Round: c.Round, Log: c.Log}
}

// commitResult holds the disk cost of a write on each node of one system under one load.
type commitResult struct {
	Shape  string     `json:"shape"`
	System string     `json:"system"`
	Writes uint64     `json:"writes"`
	Nodes  []diskCost `json:"nodes"` // the leader comes first, if it is known
}

// diskCost is the average cost of one write on one node.
type diskCost struct {
	Syncs float64 `json:"syncs"`
	Bytes float64 `json:"bytes"`
}

// commitReport is the result of commit.
type commitReport struct {
	Machine machine        `json:"machine"`
	Notes   []string       `json:"notes"`
	Results []commitResult `json:"figures"`
}

// Run starts all systems, traces their disk system calls under load, and prints the report.
func (c *commitCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) error {
		dir, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		report := &commitReport{Machine: m}
		systems, err := c.storeCommand().start(ctx, env, lab)
		if err != nil {
			return err
		}
		for _, s := range systems {
			report.Notes = append(report.Notes, s.name+": "+s.note)
		}
		for _, sh := range c.Shapes {
			for _, s := range systems {
				f, err := c.measure(ctx, dir, s, sh)
				if err != nil {
					return fmt.Errorf("%s, %s clients: %w", s.name, sh, err)
				}
				report.Results = append(report.Results, f)
			}
		}
		return report.print(env)
	})
}

// measure runs one load with strace attached to each node. Tracing slows the system down, so only
// the counts are meaningful, not the timing.
func (c *commitCommand) measure(ctx context.Context, dir string, s storeSystem, sh storeShape) (commitResult, error) {
	cost := commitResult{Shape: sh.String(), System: s.name}
	var tracers []*tracer
	stopTracers := func() (costs []diskCalls, err error) {
		for _, t := range tracers {
			calls, stopErr := t.stop()
			costs = append(costs, calls)
			if err == nil {
				err = stopErr
			}
		}
		tracers = nil
		return costs, err
	}
	defer func() { _, _ = stopTracers() }() // does nothing unless measure returns early
	for _, node := range s.nodes {
		t, err := traceDisk(ctx, dir, node.PID())
		if err != nil {
			return cost, err
		}
		tracers = append(tracers, t)
	}
	result, err := s.round(ctx, sh, 0 /* no warm-up */, c.Round)
	if err != nil {
		return cost, err
	}
	costs, err := stopTracers()
	if err != nil {
		return cost, err
	}
	cost.Writes = result.Samples
	for _, n := range costs {
		cost.Nodes = append(cost.Nodes, diskCost{Syncs: float64(n.syncs) / float64(cost.Writes), Bytes: float64(n.bytes) / float64(cost.Writes)})
	}
	return cost, nil
}

func (r *commitReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	fmt.Fprintln(env.Stdout, r.Machine)
	for _, note := range r.Notes {
		fmt.Fprintln(env.Stdout, note)
	}
	t := table{Header: []string{"clients", "system", "writes", "syncs per write, by node", "bytes per write, by node"}}
	for _, f := range r.Results {
		var syncs, size []string
		for _, n := range f.Nodes {
			syncs = append(syncs, fmt.Sprintf("%.3f", n.Syncs))
			size = append(size, formatRate(n.Bytes))
		}
		t.Add(f.Shape, f.System, formatCount(f.Writes), strings.Join(syncs, " "), strings.Join(size, " "))
	}
	return t.Write(env.Stdout)
}
