//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"pingd/integration/loadgen"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// pathCommand compares the complete path of a visit (proxy, counter and stores) with a proxy in
// front of a backend that serves a static response.
type pathCommand struct {
	Clients  []int         `default:"50,200" help:"Numbers of concurrent keep-alive clients to measure."`
	Rounds   int           `default:"5" help:"Number of rounds for each system."`
	Round    time.Duration `default:"3s" help:"Duration of a round, in whole seconds."`
	Stores   int           `default:"3" help:"Number of pingd stores."`
	Counters int           `default:"1" help:"Number of pingd counters."`
}

// Validate rejects values that wrk does not accept.
func (c *pathCommand) Validate() error {
	var errs []error
	if c.Round < time.Second || c.Round%time.Second != 0 {
		errs = append(errs, fmt.Errorf("--round=%s: want whole seconds\nhint: --round=3s", c.Round))
	}
	if c.Rounds < 1 || c.Stores < 1 || c.Counters < 1 {
		errs = append(errs, errors.New("--rounds, --stores and --counters must be positive"))
	}
	for _, n := range c.Clients {
		if n < 1 {
			errs = append(errs, fmt.Errorf("--clients=%d must be positive", n))
		}
	}
	return errors.Join(errs...)
}

// pathResult is the result for one number of clients. Values are medians of the rounds, and ratios
// are medians of the per-round ratios.
type pathResult struct {
	Clients  int     `json:"clients"`
	Rate     float64 `json:"visits_per_s"`
	Constant float64 `json:"constants_per_s"` // static responses per second
	Ratio    float64 `json:"ratio"`           // this and the other ratios divide pingd's value by the static system's
	P50      float64 `json:"p50_ms"`
	P99      float64 `json:"p99_ms"`
	P99Ratio float64 `json:"p99_ratio"`
	CPU      float64 `json:"cpu_us"` // of all processes of pingd, per visit
	CPURatio float64 `json:"cpu_ratio"`
	Failed   int64   `json:"failed"`
}

// pathSystem is one of the two compared systems, with the results of its rounds under the current
// load.
type pathSystem struct {
	addr      string
	processes []*procs.Process

	rate, p50, p99, cpu []float64
	failed              int64
}

// Run starts both systems, alternates between them, and prints the report.
func (c *pathCommand) Run(ctx context.Context, env *session) error {
	wrk, err := exec.LookPath("wrk")
	if err != nil {
		return &thirdparty.MissingError{Program: "wrk", Debian: "wrk"}
	}
	return env.WithLab(func(lab *procs.Lab) error {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		visits, static, err := c.start(ctx, env, lab)
		if err != nil {
			return err
		}
		var results []pathResult
		for _, clients := range c.Clients {
			both := []*pathSystem{visits, static}
			for _, s := range both {
				*s = pathSystem{addr: s.addr, processes: s.processes} // discard the previous results
			}
			for range c.Rounds {
				for _, s := range both {
					if err := s.measure(ctx, wrk, wrkLoad{clients: clients, duration: c.Round, path: "/"}); err != nil {
						return err
					}
				}
			}
			results = append(results, pathResult{
				Clients: clients, Rate: loadgen.Median(visits.rate), Constant: loadgen.Median(static.rate), Ratio: loadgen.Ratio(visits.rate, static.rate),
				P50: loadgen.Median(visits.p50), P99: loadgen.Median(visits.p99), P99Ratio: loadgen.Ratio(visits.p99, static.p99),
				CPU: loadgen.Median(visits.cpu), CPURatio: loadgen.Ratio(visits.cpu, static.cpu), Failed: visits.failed + static.failed,
			})
		}
		return printPath(env, m, results)
	})
}

// start starts a pingd cluster, and HAProxy in front of an nginx that serves a static response.
func (c *pathCommand) start(ctx context.Context, env *session, lab *procs.Lab) (visits, static *pathSystem, err error) {
	cluster, err := env.StartCluster(ctx, lab, procs.ClusterConfig{Stores: c.Stores, Counters: c.Counters, Proxies: 1})
	if err != nil {
		return nil, nil, err
	}
	visits = &pathSystem{addr: cluster.Proxies[0].HTTP}
	for _, n := range cluster.Nodes() {
		visits.processes = append(visits.processes, n.Process)
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	app, err := thirdparty.StartBackend(ctx, lab, "constant", "1234567\n")
	if err != nil {
		return nil, nil, err
	}
	proxy, err := thirdparty.StartHAProxy(ctx, lab, "haproxy", 2 /* threads */, []string{app.Addr})
	if err != nil {
		return nil, nil, err
	}
	static = &pathSystem{addr: proxy.Addr, processes: []*procs.Process{app.Process, proxy.Process}}
	return visits, static, proxy.WaitReady(ctx, procs.RespondsOK("http://"+proxy.Addr+"/"))
}

// measure measures one round and appends its results to s.
func (s *pathSystem) measure(ctx context.Context, wrk string, load wrkLoad) error {
	before, err := s.cpuTime()
	if err != nil {
		return err
	}
	r, err := runWrk(ctx, wrk, s.addr, load)
	if err != nil {
		return err
	}
	after, err := s.cpuTime()
	if err != nil {
		return err
	}
	s.rate = append(s.rate, r.rate)
	s.p50 = append(s.p50, loadgen.Millis(r.p50))
	s.p99 = append(s.p99, loadgen.Millis(r.p99))
	s.cpu = append(s.cpu, float64((after-before).Microseconds())/float64(r.requests))
	s.failed += r.failed
	return nil
}

// cpuTime returns the CPU time of all processes since they started.
func (s *pathSystem) cpuTime() (sum time.Duration, err error) {
	for _, p := range s.processes {
		u, err := p.Usage()
		if err != nil {
			return 0, err
		}
		sum += u.CPU()
	}
	return sum, nil
}

func printPath(env *session, m machine, results []pathResult) error {
	if env.JSON {
		return writeJSON(env.Stdout, struct {
			Machine machine      `json:"machine"`
			Results []pathResult `json:"figures"`
		}{m, results})
	}
	fmt.Fprintln(env.Stdout, m)
	fmt.Fprintln(env.Stdout, "visits: proxy, counter and stores of pingd; static: HAProxy in front of nginx")
	t := table{Header: []string{"clients", "visits/s", "static/s", "ratio", "p50 ms", "p99 ms", "ratio", "CPU us/visit", "ratio", "failed"}}
	for _, f := range results {
		t.Add(formatCount(f.Clients), formatRate(f.Rate), formatRate(f.Constant), fmt.Sprintf("%.2f", f.Ratio), formatMillis(f.P50), formatMillis(f.P99),
			fmt.Sprintf("%.2f", f.P99Ratio), fmt.Sprintf("%.1f", f.CPU), fmt.Sprintf("%.2f", f.CPURatio), formatCount(f.Failed))
	}
	return t.Write(env.Stdout)
}
