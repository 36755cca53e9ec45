//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"pingd/integration/loadgen"

	"pingd/integration/testkit/procs"
)

// soakCommand runs a cluster for a long time under load and faults, and reports whether
// its use of resources grows.
type soakCommand struct {
	For     time.Duration `default:"1h" help:"Duration of the run."`
	Clients int           `default:"20" help:"Concurrent keep-alive clients."`
	Pause   time.Duration `default:"5ms" help:"Pause of each client after a response."`
	Every   time.Duration `default:"10s" help:"Time between two faults. Resource use is sampled before each fault."`
}

// Validate rejects runs that are too short to show growth.
func (c *soakCommand) Validate() error {
	if c.Clients < 1 || c.Every <= 0 || c.For < 4*c.Every {
		return errors.New("--clients and --every must be positive, and --for at least four times --every")
	}
	return nil
}

// soakFaults are injected in turn. The master is the store's leader, and an app is a counter.
var soakFaults = []string{"kill-master", "kill-app", "pause-master", "restart-master"}

// soakReport is the result of soak.
type soakReport struct {
	Machine machine `json:"machine"`
	Seconds float64 `json:"seconds"`
	loadgen.Account
	Errors     int64              `json:"errors"`
	ErrorKinds map[string]int64   `json:"error_kinds,omitempty"`
	Faults     map[string]int     `json:"faults"`
	Gaps       map[string]float64 `json:"longest_gap_s"` // of each kind of fault
	Samples    []resourceUse      `json:"held"`
	Leaks      []string           `json:"grown,omitempty"`
}

// errLeak makes the exit status 1 if the use of a resource grows.
var errLeak = errors.New("resource use grows")

// Run runs the cluster and prints the report. It returns errLost if a visit was lost, and errLeak
// if the use of a resource grew.
func (c *soakCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) error {
		dir, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		report := &soakReport{Machine: m, Faults: map[string]int{}, Gaps: map[string]float64{}}
		cluster, err := env.StartCluster(ctx, lab, procs.ClusterConfig{Stores: 3, Counters: 3, Proxies: 2})
		if err != nil {
			return err
		}
		if err := c.runLoad(ctx, env, cluster, filepath.Dir(dir), report); err != nil {
			return err
		}
		report.Leaks = findLeaks(report.Samples)
		if err := report.print(env); err != nil {
			return err
		}
		switch {
		case report.Lost > 0:
			return fmt.Errorf("%w: %d of %d", errLost, report.Lost, report.Acked)
		case len(report.Leaks) > 0:
			return fmt.Errorf("%w: %v", errLeak, report.Leaks)
		}
		return nil
	})
}

// runLoad sends visits while injectFaults runs, and then accounts for every visit.
func (c *soakCommand) runLoad(ctx context.Context, env *session, cluster *procs.Cluster, dir string, report *soakReport) error {
	var urls []string
	for _, p := range cluster.Proxies {
		urls = append(urls, "http://"+p.HTTP+"/")
	}
	base, _, err := loadgen.VisitOnce(ctx, urls[0], visitTimeout)
	if err != nil {
		return err
	}
	rec := loadgen.NewRecorder(base)
	visiting, stop := context.WithCancel(ctx)
	defer stop()
	loadDone := make(chan error, 1)
	go func() {
		// For is only an upper bound: stop ends the load.
		_, err := loadgen.Visits{URLs: urls, Clients: c.Clients, Pause: c.Pause, For: 2*c.For + time.Hour, Timeout: visitTimeout}.Run(visiting, rec)
		loadDone <- err
	}()
	err = c.injectFaults(ctx, env, cluster, dir, rec, report)
	stop()
	if err := errors.Join(err, <-loadDone); err != nil {
		return err
	}
	report.Seconds = rec.Since().Seconds()
	final, failed, err := loadgen.VisitOnce(ctx, urls[0], visitTimeout)
	if err != nil {
		return err
	}
	report.Account = rec.Account(final - 1)                   // without the visit that read the value
	report.Unclaimed = max(0, report.Unclaimed-int64(failed)) // its failed attempts may have been counted
	report.Errors, report.ErrorKinds = rec.Errors()
	return nil
}

// injectFaults injects one fault after another, and samples the resource use between them.
func (c *soakCommand) injectFaults(ctx context.Context, env *session, cluster *procs.Cluster, dir string, rec *loadgen.Recorder, report *soakReport) error {
	s := pingdStack(cluster)
	for i := 0; rec.Since() < c.For; i++ {
		if err := sleep(ctx, c.Every); err != nil {
			return err
		}
		usage, err := measureResources(ctx, cluster, dir)
		if err != nil {
			return err
		}
		usage.At = rec.Since().Seconds()
		report.Samples = append(report.Samples, usage)
		fault := soakFaults[i%len(soakFaults)]
		at, err := s.InjectAndRecover(ctx, fault, rec, &stackFault{})
		if err != nil {
			return fmt.Errorf("%s at %.0f s: %w", fault, usage.At, err)
		}
		gap := rec.LongestWithin(at, rec.Since()).Length.Seconds()
		report.Faults[fault]++
		report.Gaps[fault] = max(report.Gaps[fault], gap)
		env.Log.Info("soak", "at_s", int(usage.At), "fault", fault, "gap_s", gap, "memory_mib", int(usage.Memory),
			"files", usage.Files, "goroutines", usage.Goroutines, "disk_mib", int(usage.Disk))
	}
	return nil
}

func (r *soakReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	w := env.Stdout
	fmt.Fprintln(w, r.Machine)
	fmt.Fprintf(w, "%.0f s: acked %s, lost %s, duplicates %s, errors %s\n", r.Seconds, formatCount(r.Acked), formatCount(r.Lost), formatCount(r.Duplicates), formatCount(r.Errors))
	for _, k := range slices.Sorted(maps.Keys(r.ErrorKinds)) {
		fmt.Fprintf(w, "  %s x %s\n", formatCount(r.ErrorKinds[k]), k)
	}
	for _, f := range slices.Sorted(maps.Keys(r.Faults)) {
		fmt.Fprintf(w, "%-15s %d times, longest gap %.2f s\n", f, r.Faults[f], r.Gaps[f])
	}
	t := table{Header: []string{"at s", "memory MiB", "open files", "goroutines", "disk MiB"}}
	const rows = 9 // evenly spaced samples, including the first and the last
	for i := range rows {
		if n := len(r.Samples); n > 0 {
			h := r.Samples[i*(n-1)/(rows-1)]
			t.Add(formatRate(h.At), formatRate(h.Memory), formatRate(h.Files), formatRate(h.Goroutines), formatRate(h.Disk))
		}
	}
	if err := t.Write(w); err != nil {
		return err
	}
	if len(r.Leaks) == 0 {
		fmt.Fprintln(w, "no growth: resource use in the last quarter of the run is about the same as in the second")
	}
	return nil
}
