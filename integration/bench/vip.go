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

// vipCommand measures how a virtual address moves.
type vipCommand struct {
	Only   []string `placeholder:"SYSTEM" help:"Measure only these: pingd, keepalived (as installed), keepalived-fast (adverts each 0.1 s)."`
	Faults []string `default:"off,cut,freeze,stop,restart" help:"What happens to the machine with the address: off (power), cut (by the switch, its link stays up), freeze (its processes, for 4 s), stop (SIGTERM), restart (of all machines' processes)."`
	Rounds int      `default:"3" help:"Rounds of each fault and system, in turn."`
}

var (
	vipSystems = []string{"pingd", "keepalived", "keepalived-fast"}
	vipFaults  = []string{"off", "cut", "freeze", "stop", "restart"}
)

// Validate refuses unknown names.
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
		return fmt.Errorf("--rounds=%d must be above 0", c.Rounds)
	}
	return nil
}

// vipFigure is one system under one fault.
type vipFigure struct {
	Fault  string    `json:"fault"`
	System string    `json:"system"`
	Gaps   []float64 `json:"gaps_ms"` // longest time without a connection, of each round
	// Twice is for how long two machines answered for the address, in all rounds.
	Twice float64 `json:"two_holders_ms"`
}

// errTwoHolders makes the exit status 1 although the benchmark itself worked.
var errTwoHolders = errors.New("two machines had the address at the same time")

// Run starts the systems, injects the faults in turn and reports.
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
		var figures []*vipFigure
		for _, fault := range c.Faults {
			now := make([]*vipFigure, len(groups))
			for round := range c.Rounds {
				for i, g := range groups {
					if now[i] == nil {
						now[i] = &vipFigure{Fault: fault, System: g.name}
					}
					gap, twice, err := g.round(ctx, fault)
					if err != nil {
						return fmt.Errorf("%s of %s, round %d: %w", fault, g.name, round+1, err)
					}
					env.Log.Info("round", "system", g.name, "fault", fault, "round", round+1, "gap", gap, "two holders", twice)
					now[i].Gaps = append(now[i].Gaps, loadgen.Millis(gap))
					now[i].Twice += loadgen.Millis(twice)
				}
			}
			figures = append(figures, now...)
		}
		if err := printVIP(env, m, figures); err != nil {
			return err
		}
		for _, f := range figures {
			if f.System == "pingd" && f.Twice > 0 {
				return errTwoHolders
			}
		}
		return nil
	})
}

func printVIP(env *session, m machine, figures []*vipFigure) error {
	if env.JSON {
		return writeJSON(env.Stdout, map[string]any{"machine": m, "figures": figures})
	}
	fmt.Fprintln(env.Stdout, m)
	fmt.Fprintln(env.Stdout, "gap = longest time without a connection; two holders = how long two machines answered ARP requests that are sent each 10 ms, in all rounds")
	t := table{Head: []string{"fault", "system", "gap min", "median", "max ms", "two holders ms"}}
	for _, f := range figures {
		t.Add(f.Fault, f.System, formatMillis(slices.Min(f.Gaps)), formatMillis(loadgen.Median(f.Gaps)), formatMillis(slices.Max(f.Gaps)), formatCount(int64(f.Twice)))
	}
	return t.Write(env.Stdout)
}

// Times of a round.
const (
	vipFreeze = 4 * time.Second
	vipCalm   = 1500 * time.Millisecond // connections succeed for so long before and after a fault
	vipWithin = time.Minute
	vipReturn = 3 * time.Second // after the machine is back
)

// round injects a fault at the holder, waits until visitors are served again, and takes it back.
func (g *vipGroup) round(ctx context.Context, fault string) (gap, twice time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, vipWithin)
	defer cancel()
	w := g.watcher
	if err := w.calm(ctx, vipCalm); err != nil {
		return 0, 0, err
	}
	holder, err := g.network.host(w.holder())
	if err != nil {
		return 0, 0, err
	}
	began := time.Now()
	p := g.processes[holder]
	back := func() error { return nil }
	switch fault {
	case "off":
		err = errors.Join(g.network.off(holder), p.Kill(), g.network.forget(holder))
		back = func() error { return errors.Join(g.network.on(holder), p.Restart(ctx)) }
	case "cut":
		err = g.network.cut(holder)
		back = func() error { return g.network.on(holder) }
	case "freeze":
		err = p.Pause()
		back = func() error { return errors.Join(sleep(ctx, vipFreeze-time.Since(began)), p.Resume()) }
	case "stop":
		err = p.Terminate(ctx)
		back = func() error { return p.Restart(ctx) }
	case "restart":
		var all errgroup.Group
		for _, p := range g.processes {
			all.Go(func() error { return errors.Join(p.Terminate(ctx), p.Restart(ctx)) })
		}
		err = all.Wait()
	}
	if err == nil {
		err = w.calm(ctx, vipCalm)
	}
	if err != nil {
		return 0, 0, errors.Join(err, back())
	}
	gap = w.gap(began, time.Now())
	if err := back(); err != nil {
		return 0, 0, err
	}
	if err := sleep(ctx, vipReturn); err != nil {
		return 0, 0, err
	}
	return gap, w.twice(began, time.Now()), nil
}
