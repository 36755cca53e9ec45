//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/integration/loadgen"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// idleCommand compares the CPU use of idle systems.
type idleCommand struct {
	Only   []string      `placeholder:"SYSTEM" help:"Measure only these systems: stores, stack, etcd, redis."`
	Rounds int           `default:"5" help:"Number of rounds for each system."`
	Round  time.Duration `default:"3s" help:"Duration of a round."`
	Settle time.Duration `default:"10s" help:"Time between the start of the systems and the first round."`
}

// idleSystems lists the compared systems in the order of the table.
var idleSystems = []struct {
	name, note string
	start      func(ctx context.Context, env *session, lab *procs.Lab) ([]*procs.Process, error)
}{
	{"stores", "3 nodes of pingd with --role=store", startIdleStores},
	{"stack", "one pingd with all roles: proxy, counter, store, Sentinel protocol, monitor", startIdleStack},
	{"etcd", "3 members", startIdleEtcd},
	{"redis", "master, 2 replicas and 3 Sentinels", startIdleRedis},
}

// Validate rejects unknown systems and values that are out of range.
func (c *idleCommand) Validate() error {
	var names []string
	for _, s := range idleSystems {
		names = append(names, s.name)
	}
	errs := []error{checkNames("only", c.Only, names, "system")}
	if c.Rounds < 1 || c.Round <= 0 || c.Settle < 0 {
		errs = append(errs, fmt.Errorf("--rounds=%d and --round=%s must be positive, and --settle=%s must not be negative", c.Rounds, c.Round, c.Settle))
	}
	return errors.Join(errs...)
}

// idleResult holds the medians of all rounds for one system.
type idleResult struct {
	System   string    `json:"system"`
	CPU      float64   `json:"cpu_percent"` // of a core, all processes together
	Switches float64   `json:"context_switches_per_s"`
	Ratio    float64   `json:"cpu_first_to_this"` // CPU of the first system divided by CPU of this system
	Rounds   []float64 `json:"cpu_percent_rounds"`

	switches  []float64 // context switches per second in each round
	processes []*procs.Process
}

// Run starts all systems, measures each of them in each round, and prints the report.
func (c *idleCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) error {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		if _, err := env.Binary(ctx, lab); err != nil {
			return err
		}
		var notes []string
		var results []*idleResult
		for _, s := range idleSystems {
			if len(c.Only) > 0 && !slices.Contains(c.Only, s.name) {
				continue
			}
			env.Log.Info("starting", "system", s.name)
			processes, err := s.start(ctx, env, lab)
			if err != nil {
				return fmt.Errorf("start %s: %w", s.name, err)
			}
			notes = append(notes, s.name+": "+s.note)
			results = append(results, &idleResult{System: s.name, processes: processes})
		}
		if err := sleep(ctx, c.Settle); err != nil {
			return err
		}
		for range c.Rounds {
			for _, f := range results {
				if err := f.measure(ctx, c.Round); err != nil {
					return fmt.Errorf("measure %s: %w", f.System, err)
				}
			}
		}
		for _, f := range results {
			f.CPU = loadgen.Median(f.Rounds)
			f.Switches = loadgen.Median(f.switches)
			f.Ratio = loadgen.Ratio(results[0].Rounds, f.Rounds)
		}
		if env.JSON {
			return writeJSON(env.Stdout, struct {
				Machine machine       `json:"machine"`
				Notes   []string      `json:"notes"`
				Results []*idleResult `json:"figures"`
			}{m, notes, results})
		}
		fmt.Fprintln(env.Stdout, m)
		for _, note := range notes {
			fmt.Fprintln(env.Stdout, note)
		}
		t := table{Header: []string{"system", "CPU, % of a core", "spread", "context switches/s", results[0].System + " / this"}}
		for _, f := range results {
			t.Add(f.System, fmt.Sprintf("%.2f", f.CPU), fmt.Sprintf("%.0f %%", 100*loadgen.Spread(f.Rounds)), formatRate(f.Switches), fmt.Sprintf("%.2f", f.Ratio))
		}
		return t.Write(env.Stdout)
	})
}

// measure measures one round and appends its results to f.
func (f *idleResult) measure(ctx context.Context, duration time.Duration) error {
	began := time.Now()
	cpu, switches, err := f.readUsage()
	if err != nil {
		return err
	}
	if err := sleep(ctx, duration); err != nil {
		return err
	}
	cpuAfter, switchesAfter, err := f.readUsage()
	if err != nil {
		return err
	}
	took := time.Since(began).Seconds()
	f.Rounds = append(f.Rounds, 100*(cpuAfter-cpu).Seconds()/took)
	f.switches = append(f.switches, float64(switchesAfter-switches)/took)
	return nil
}

// readUsage returns the CPU time and the context switches of all processes since they started.
func (f *idleResult) readUsage() (cpu time.Duration, switches int64, err error) {
	for _, p := range f.processes {
		t, err := p.CPUTime()
		if err != nil {
			return 0, 0, err
		}
		cpu += t
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", p.PID())) // fails only for a malformed pattern
		for _, thread := range threads {
			text, err := os.ReadFile(thread)
			if err != nil {
				continue // the thread has exited
			}
			switches += contextSwitches(string(text))
		}
	}
	return cpu, switches, nil
}

// contextSwitches returns the number of context switches in a thread's status file in /proc.
func contextSwitches(status string) (sum int64) {
	for line := range strings.Lines(status) {
		// also matches nonvoluntary_ctxt_switches
		if name, value, _ := strings.Cut(line, ":"); strings.HasSuffix(name, "voluntary_ctxt_switches") {
			n, _ := strconv.ParseInt(strings.TrimSpace(value), 10, 64) // the kernel always writes a valid number
			sum += n
		}
	}
	return sum
}

func startIdleStores(ctx context.Context, env *session, lab *procs.Lab) (all []*procs.Process, err error) {
	cluster, err := env.StartCluster(ctx, lab, procs.ClusterConfig{Stores: 3})
	if err != nil {
		return nil, err
	}
	for _, n := range cluster.Stores {
		all = append(all, n.Process)
	}
	return all, withTimeout(ctx, startTimeout, func(ctx context.Context) error { _, err := cluster.WaitHealthy(ctx); return err })
}

func startIdleStack(ctx context.Context, env *session, lab *procs.Lab) ([]*procs.Process, error) {
	binary, err := env.Binary(ctx, lab)
	if err != nil {
		return nil, err
	}
	dir, err := lab.Dir("stack")
	if err != nil {
		return nil, err
	}
	args, proxyAddr := []string{"--data=" + dir}, ""
	for _, listener := range []string{"redis", "raft", "sentinel", "counter", "admin", "proxy"} {
		addr, err := lab.Addr()
		if err != nil {
			return nil, err
		}
		args = append(args, "--"+listener+"-addr="+addr)
		proxyAddr = addr // the proxy is the last listener
	}
	p, err := lab.Start(ctx, procs.Spec{Name: "stack", Path: binary, Args: args})
	if err != nil {
		return nil, err
	}
	return []*procs.Process{p}, withTimeout(ctx, startTimeout, func(ctx context.Context) error { return p.WaitReady(ctx, procs.RespondsOK("http://"+proxyAddr+"/")) })
}

func startIdleEtcd(ctx context.Context, _ *session, lab *procs.Lab) ([]*procs.Process, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	e, err := thirdparty.StartEtcd(ctx, lab, "etcd", 3)
	if err != nil {
		return nil, err
	}
	return e.Members, nil
}

func startIdleRedis(ctx context.Context, _ *session, lab *procs.Lab) (all []*procs.Process, err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	g, err := thirdparty.StartRedisGroup(ctx, lab, "redis", 2 /* replicas */)
	if err != nil {
		return nil, err
	}
	if err := g.StartSentinels(ctx, lab, "sentinel", 3, 5*time.Second /* down-after */); err != nil {
		return nil, err
	}
	for _, r := range g.Servers {
		all = append(all, r.Process)
	}
	for _, s := range g.Sentinels {
		all = append(all, s.Process)
	}
	return all, nil
}
