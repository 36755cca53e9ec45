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
	For     time.Duration `default:"1h" help:"How long."`
	Clients int           `default:"20" help:"Concurrent keep-alive clients."`
	Pause   time.Duration `default:"5ms" help:"Pause of each client after an answer."`
	Every   time.Duration `default:"10s" help:"Time between two faults; the use of resources is read at its end."`
}

// Validate refuses runs that are too short to show growth.
func (c *soakCommand) Validate() error {
	if c.Clients < 1 || c.Every <= 0 || c.For < 4*c.Every {
		return errors.New("--clients and --every must be above 0, --for at least four times --every")
	}
	return nil
}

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
	Held       []resourceUse      `json:"held"`
	Grown      []string           `json:"grown,omitempty"`
}

// errGrown makes the exit status 1 if the use of a resource grows.
var errGrown = errors.New("something grows")

// Run runs the cluster and reports. It returns errLost if a visit was lost, errGrown if the
// use of a resource grew.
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
		if err := c.soak(ctx, env, cluster, filepath.Dir(dir), report); err != nil {
			return err
		}
		report.Grown = hasGrown(report.Held)
		if err := report.print(env); err != nil {
			return err
		}
		switch {
		case report.Lost > 0:
			return fmt.Errorf("%w: %d of %d", errLost, report.Lost, report.Acked)
		case len(report.Grown) > 0:
			return fmt.Errorf("%w: %v", errGrown, report.Grown)
		}
		return nil
	})
}

func (c *soakCommand) soak(ctx context.Context, env *session, cluster *procs.Cluster, dir string, report *soakReport) error {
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
	visited := make(chan error, 1)
	go func() {
		_, err := loadgen.Visits{URLs: urls, Clients: c.Clients, Pause: c.Pause, For: 2*c.For + time.Hour, Timeout: visitTimeout}.Run(visiting, rec)
		visited <- err
	}()
	err = c.roll(ctx, env, cluster, dir, rec, report)
	stop()
	if err := errors.Join(err, <-visited); err != nil {
		return err
	}
	report.Seconds = rec.Since().Seconds()
	final, failed, err := loadgen.VisitOnce(ctx, urls[0], visitTimeout)
	if err != nil {
		return err
	}
	report.Account = rec.Account(final - 1)
	report.Unclaimed = max(0, report.Unclaimed-int64(failed))
	report.Errors, report.ErrorKinds = rec.Errors()
	return nil
}

// roll injects one fault after the other and records the use of resources in between.
func (c *soakCommand) roll(ctx context.Context, env *session, cluster *procs.Cluster, dir string, rec *loadgen.Recorder, report *soakReport) error {
	s := pingdStack(cluster)
	for i := 0; rec.Since() < c.For; i++ {
		if err := sleep(ctx, c.Every); err != nil {
			return err
		}
		held, err := measureResources(ctx, cluster, dir)
		if err != nil {
			return err
		}
		held.At = rec.Since().Seconds()
		report.Held = append(report.Held, held)
		fault := soakFaults[i%len(soakFaults)]
		at, err := s.Do(ctx, fault, rec, &stackFault{})
		if err != nil {
			return fmt.Errorf("%s at %.0f s: %w", fault, held.At, err)
		}
		gap := rec.LongestWithin(at, rec.Since()).Length.Seconds()
		report.Faults[fault]++
		report.Gaps[fault] = max(report.Gaps[fault], gap)
		env.Log.Info("soak", "at_s", int(held.At), "fault", fault, "gap_s", gap, "memory_mib", int(held.Memory),
			"files", held.Files, "goroutines", held.Goroutines, "disk_mib", int(held.Disk))
	}
	return nil
}

func (r *soakReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	w := env.Stdout
	fmt.Fprintln(w, r.Machine)
	fmt.Fprintf(w, "%.0f s: acked %s, lost %s, twice %s, errors %s\n", r.Seconds, formatCount(r.Acked), formatCount(r.Lost), formatCount(r.Duplicates), formatCount(r.Errors))
	for _, k := range slices.Sorted(maps.Keys(r.ErrorKinds)) {
		fmt.Fprintf(w, "  %s x %s\n", formatCount(r.ErrorKinds[k]), k)
	}
	for _, f := range slices.Sorted(maps.Keys(r.Faults)) {
		fmt.Fprintf(w, "%-15s %d times, longest gap %.2f s\n", f, r.Faults[f], r.Gaps[f])
	}
	t := table{Head: []string{"at s", "memory MiB", "open files", "goroutines", "disk MiB"}}
	for i := range 9 {
		if n := len(r.Held); n > 0 {
			h := r.Held[i*(n-1)/8]
			t.Add(formatRate(h.At), formatRate(h.Memory), formatRate(h.Files), formatRate(h.Goroutines), formatRate(h.Disk))
		}
	}
	if err := t.Write(w); err != nil {
		return err
	}
	if len(r.Grown) == 0 {
		fmt.Fprintln(w, "nothing grows: the last quarter uses as much as the second")
	}
	return nil
}
