//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"pingd/integration/loadgen"
	"pingd/integration/testkit/procs"
)

// vipCommand measures the failover of a virtual IP address.
type vipCommand struct {
	Only   []string `placeholder:"SYSTEM" help:"Measure only these systems: pingd, keepalived (default settings), keepalived-fast (advertisements every 0.1 s)."`
	Faults []string `default:"off,cut,freeze,stop,restart" help:"Faults to inject at the machine that holds the address: off (power loss), cut (isolated by the switch while its link stays up), freeze (its processes, for 4 s), stop (SIGTERM), restart (the processes on all machines)."`
	Rounds int      `default:"3" help:"Number of rounds for each fault and system."`
}

var (
	vipSystems = []string{"pingd", "keepalived", "keepalived-fast"}
	vipFaults  = []string{"off", "cut", "freeze", "stop", "restart"}
)

// Validate rejects unknown names and values that are out of range.
func (c *vipCommand) Validate() error {
	for _, name := range c.Only {
		if !slices.Contains(vipSystems, name) {
			return fmt.Errorf("--only=%s: unknown system\nhint: one or more of %s", name, strings.Join(vipSystems, ","))
		}
	}
	for _, name := range c.Faults {
		if !slices.Contains(vipFaults, name) {
			return fmt.Errorf("--faults=%s: unknown fault\nhint: one or more of %s", name, strings.Join(vipFaults, ","))
		}
	}
	if c.Rounds < 1 {
		return fmt.Errorf("--rounds=%d must be positive", c.Rounds)
	}
	return nil
}

// vipResult sums all rounds of one system under one fault.
type vipResult struct {
	Fault  string    `json:"fault"`
	System string    `json:"system"`
	Gaps   []float64 `json:"gaps_ms"` // longest time without a connection in each round
	// TwoHolders is the total time in which two machines answered ARP requests for the address.
	TwoHolders float64 `json:"two_holders_ms"`
}

// errTwoHolders makes the exit status 1 although the benchmark itself worked.
var errTwoHolders = errors.New("two machines had the address at the same time")

// Run starts the systems, injects the faults and prints the report.
func (c *vipCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) (err error) {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		var groups []*vipGroup
		defer func() {
			for _, g := range groups {
				err = errors.Join(err, g.network.close())
			}
		}()
		for _, name := range vipSystems {
			if len(c.Only) > 0 && !slices.Contains(c.Only, name) {
				continue
			}
			g, err := startVIP(ctx, env, lab, name)
			if g != nil {
				groups = append(groups, g)
			}
			if err != nil {
				return fmt.Errorf("start %s: %w", name, err)
			}
		}
		var results []*vipResult
		for _, fault := range c.Faults {
			byGroup := make([]*vipResult, len(groups))
			for round := range c.Rounds {
				for i, g := range groups {
					if byGroup[i] == nil {
						byGroup[i] = &vipResult{Fault: fault, System: g.name}
					}
					gap, twoHolders, err := g.runRound(ctx, fault)
					if err != nil {
						return fmt.Errorf("%s of %s, round %d: %w", fault, g.name, round+1, err)
					}
					env.Log.Info("round", "system", g.name, "fault", fault, "round", round+1, "gap", gap, "two holders", twoHolders)
					byGroup[i].Gaps = append(byGroup[i].Gaps, loadgen.Millis(gap))
					byGroup[i].TwoHolders += loadgen.Millis(twoHolders)
				}
			}
			results = append(results, byGroup...)
		}
		if err := printVIP(env, m, results); err != nil {
			return err
		}
		for _, f := range results {
			if f.System == "pingd" && f.TwoHolders > 0 {
				return errTwoHolders
			}
		}
		return nil
	})
}

func printVIP(env *session, m machine, results []*vipResult) error {
	if env.JSON {
		return writeJSON(env.Stdout, map[string]any{"machine": m, "figures": results})
	}
	fmt.Fprintln(env.Stdout, m)
	fmt.Fprintln(env.Stdout, "gap = longest time without a connection; two holders = how long two machines answered ARP requests that are sent every 10 ms, summed over all rounds")
	t := table{Header: []string{"fault", "system", "gap min", "median", "max ms", "two holders ms"}}
	for _, f := range results {
		t.Add(f.Fault, f.System, formatMillis(slices.Min(f.Gaps)), formatMillis(loadgen.Median(f.Gaps)), formatMillis(slices.Max(f.Gaps)), formatCount(int64(f.TwoHolders)))
	}
	return t.Write(env.Stdout)
}

// The timing of a round.
const (
	vipFreeze       = 4 * time.Second
	vipStableTime   = 1500 * time.Millisecond // how long connections must succeed before and after a fault
	vipRoundTimeout = time.Minute
	vipAfterRestore = 3 * time.Second // how long to keep watching after the machine is restored
)

// runRound injects a fault at the holder of the address, waits until connections succeed again, and
// undoes the fault.
func (g *vipGroup) runRound(ctx context.Context, fault string) (gap, twoHolders time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, vipRoundTimeout)
	defer cancel()
	// The watcher probes the address continuously, with ARP requests and with connections.
	watcher := g.watcher
	if err := watcher.waitUntilStable(ctx, vipStableTime); err != nil {
		return 0, 0, err
	}
	holder, err := g.network.hostByMAC(watcher.holder())
	if err != nil {
		return 0, 0, err
	}
	began := time.Now()
	p := g.processes[holder]
	restore := func() error { return nil }
	switch fault {
	case "off":
		err = errors.Join(g.network.unplug(holder), p.Kill(), g.network.removeVIP(holder))
		restore = func() error { return errors.Join(g.network.plugIn(holder), p.Restart(ctx)) }
	case "cut":
		err = g.network.isolate(holder)
		restore = func() error { return g.network.plugIn(holder) }
	case "freeze":
		err = p.Pause()
		restore = func() error { return errors.Join(sleep(ctx, vipFreeze-time.Since(began)), p.Resume()) }
	case "stop":
		err = p.Terminate(ctx)
		restore = func() error { return p.Restart(ctx) }
	case "restart":
		var all errgroup.Group
		for _, p := range g.processes {
			all.Go(func() error { return errors.Join(p.Terminate(ctx), p.Restart(ctx)) })
		}
		err = all.Wait()
	}
	if err == nil {
		err = watcher.waitUntilStable(ctx, vipStableTime)
	}
	if err != nil {
		return 0, 0, errors.Join(err, restore())
	}
	gap = watcher.longestGap(began, time.Now())
	if err := restore(); err != nil {
		return 0, 0, err
	}
	if err := sleep(ctx, vipAfterRestore); err != nil {
		return 0, 0, err
	}
	return gap, watcher.conflictTime(began, time.Now()), nil
}
