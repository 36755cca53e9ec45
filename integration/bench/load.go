//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"pingd/integration/loadgen"

	"pingd/integration/testkit/procs"
)

// loadCommand sends visits to the given URLs, or to a cluster that it starts and injects faults
// into.
type loadCommand struct {
	URLs    []string      `arg:"" optional:"" name:"url" help:"URLs of the counter. The clients are spread over them."`
	Clients int           `default:"50" help:"Concurrent keep-alive clients."`
	For     time.Duration `default:"10s" help:"Duration of the load."`
	Pause   time.Duration `default:"0s" help:"Pause of each client after a response."`
	Timeout time.Duration `default:"5s" help:"Timeout of a visit."`
	Verify  bool          `default:"true" negatable:"" help:"Check the visits against the counter's final value. Turn this off if the counter has other clients."`

	Cluster      bool          `help:"Start a cluster, visit its proxies, and stop it."`
	Stores       int           `default:"3" help:"With --cluster: number of stores."`
	Counters     int           `default:"3" help:"With --cluster: number of counters."`
	Proxies      int           `default:"2" help:"With --cluster: number of proxies."`
	Fault        []loadFault   `placeholder:"FAULT" help:"With --cluster: faults to inject at even intervals. Choose from kill-leader, pause-leader, stop-leader (SIGTERM), kill-counter, stop-counter, none."`
	PauseFor     time.Duration `default:"4s" help:"How long pause-leader lasts."`
	RestartAfter time.Duration `default:"2s" help:"Delay before a killed or stopped process is restarted."`
}

// Validate rejects contradictory flags.
func (c *loadCommand) Validate() error {
	var errs []error
	if c.Cluster == (len(c.URLs) > 0) {
		errs = append(errs, errors.New("give either a URL to visit or --cluster\nhint: bench load http://127.0.0.1:8080/"))
	}
	if len(c.Fault) > 0 && !c.Cluster {
		errs = append(errs, errors.New("--fault requires --cluster\nhint: bench load --cluster --fault=kill-leader"))
	}
	if c.Clients < 1 || c.For <= 0 {
		errs = append(errs, fmt.Errorf("--clients=%d and --for=%s must be positive", c.Clients, c.For))
	}
	if c.Cluster && (c.Stores < 1 || c.Counters < 1 || c.Proxies < 1) {
		errs = append(errs, errors.New("a cluster needs at least one store, counter and proxy"))
	}
	return errors.Join(errs...)
}

// loadReport is the result of load.
type loadReport struct {
	Machine machine `json:"machine"`
	Clients int     `json:"clients"`
	Seconds float64 `json:"seconds"`
	loadgen.Account
	Verified   bool             `json:"verified"` // the final value was read and compared
	Errors     int64            `json:"errors"`
	ErrorKinds map[string]int64 `json:"error_kinds,omitempty"`
	LongestGap float64          `json:"longest_gap_ms"`
	loadgen.Result
	CPU    []roleCPU         `json:"cpu_per_visit,omitempty"` // with --cluster, without faults
	Faults []loadFaultReport `json:"faults,omitempty"`
}

// Run generates the load and prints the report. It returns errLost if a visit was lost.
func (c *loadCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) error {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		report, err := c.measure(ctx, env, lab)
		if err != nil {
			return err
		}
		report.Machine = m
		if err := report.print(env); err != nil {
			return err
		}
		if report.Lost > 0 {
			return fmt.Errorf("%w: %d of %d", errLost, report.Lost, report.Acked)
		}
		return nil
	})
}

func (c *loadCommand) measure(ctx context.Context, env *session, lab *procs.Lab) (*loadReport, error) {
	urls := c.URLs
	var cluster *procs.Cluster
	if c.Cluster {
		var err error
		if cluster, err = env.StartCluster(ctx, lab, procs.ClusterConfig{Stores: c.Stores, Counters: c.Counters, Proxies: c.Proxies}); err != nil {
			return nil, err
		}
		for _, p := range cluster.Proxies {
			urls = append(urls, "http://"+p.HTTP+"/")
		}
	}
	// The first visit reads the count from which the run starts.
	base, _, err := loadgen.VisitOnce(ctx, urls[0], c.Timeout)
	if err != nil {
		return nil, err
	}
	var cpu *cpuWatch
	if c.Cluster && len(c.Fault) == 0 { // the CPU time of a killed process cannot be read
		if cpu, err = watchCPU(ctx, cluster); err != nil {
			return nil, err
		}
	}
	rec := loadgen.NewRecorder(base)
	faults := newFaultInjector(c, env.Log, cluster, rec)
	faultsDone := make(chan error, 1)
	go func() { faultsDone <- faults.run(ctx) }()
	latencies, loadErr := loadgen.Visits{URLs: urls, Clients: c.Clients, For: c.For, Pause: c.Pause, Timeout: c.Timeout}.Run(ctx, rec)
	elapsed := rec.Since()
	if err := errors.Join(loadErr, <-faultsDone); err != nil {
		return nil, err
	}
	perVisit, err := cpu.perVisit(int64(latencies.Count()))
	if err != nil {
		return nil, err
	}
	account, err := c.verifyCounter(ctx, urls[0], rec)
	if err != nil {
		return nil, err
	}
	errs, kinds := rec.Errors()
	return &loadReport{
		Clients: c.Clients, Seconds: elapsed.Seconds(), Account: account, Verified: c.Verify,
		Errors: errs, ErrorKinds: kinds, LongestGap: loadgen.Millis(rec.Longest().Length),
		Result: loadgen.NewResult(latencies, elapsed), Faults: faults.reports(), CPU: perVisit,
	}, nil
}

// unknownFinalValue is passed to Recorder.Account when the counter's final value was not read. It
// exceeds every acknowledged number, so that only duplicates count as lost.
const unknownFinalValue = 1 << 62

// verifyCounter makes one more visit to read the counter's final value, and compares the value with
// the recorded visits.
func (c *loadCommand) verifyCounter(ctx context.Context, url string, rec *loadgen.Recorder) (loadgen.Account, error) {
	if !c.Verify {
		return rec.Account(unknownFinalValue), nil
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	last, failed, err := loadgen.VisitOnce(ctx, url, c.Timeout)
	if err != nil {
		return loadgen.Account{}, fmt.Errorf("read the final value: %w", err)
	}
	account := rec.Account(last - 1)                            // without the visit that read the value
	account.Unclaimed = max(0, account.Unclaimed-int64(failed)) // VisitOnce's failed attempts may have been counted
	return account, nil
}

func (r *loadReport) print(env *session) error {
	if !r.Verified {
		r.Unclaimed, r.Final = 0, 0
	}
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	w := env.Stdout
	fmt.Fprintln(w, r.Machine)
	fmt.Fprintf(w, "%d clients for %.1f s\n", r.Clients, r.Seconds)
	fmt.Fprintf(w, "  acked       %s\n  lost        %s\n  duplicates  %s\n", formatCount(r.Acked), formatCount(r.Lost), formatCount(r.Duplicates))
	if r.Verified {
		fmt.Fprintf(w, "  unclaimed   %s (counted, but no client received the number)\n", formatCount(r.Unclaimed))
	} else {
		fmt.Fprintln(w, "  not compared with the counter's value: only duplicates count as lost")
	}
	fmt.Fprintf(w, "  errors      %s\n", formatCount(r.Errors))
	for _, k := range slices.Sorted(maps.Keys(r.ErrorKinds)) {
		fmt.Fprintf(w, "              %s x %s\n", formatCount(r.ErrorKinds[k]), k)
	}
	fmt.Fprintf(w, "  longest gap %s ms\n  req/s       %s\n  p50 %s ms, p99 %s ms, max %s ms\n",
		formatMillis(r.LongestGap), formatRate(r.Ops), formatMillis(r.P50), formatMillis(r.P99), formatMillis(r.Max))
	printCPU(w, r.CPU)
	for _, f := range r.Faults {
		fmt.Fprintf(w, "  %-12s %s at %.1f s: longest gap %s ms\n", f.Fault, f.Target, f.At, formatMillis(f.Gap))
	}
	return nil
}
