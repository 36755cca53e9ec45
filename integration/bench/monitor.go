//go:build e2e

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// monitorCommand compares the cost of monitoring this machine.
type monitorCommand struct {
	For time.Duration `default:"60s" help:"Duration of each phase: first idle, then with metrics scraped every second."`
}

// hostMonitor is one of the compared programs (pingd, netdata or node_exporter) and its
// measurements.
type hostMonitor struct {
	*thirdparty.Monitor
	hasPage     bool   // the program has a web page
	metricsPath string // URL path of the metrics
	cpuPath     string // URL path of the latest CPU usage

	Name           string  `json:"name"`
	StartMS        float64 `json:"first_answer_ms"`     // from the start of the process to its first response
	DataMS         float64 `json:"first_data_ms"`       // from the start until it reports CPU usage
	IdleCPU        float64 `json:"idle_cpu_s_per_min"`  // without any request
	ScrapedCPU     float64 `json:"asked_cpu_s_per_min"` // with metrics scraped every second
	RSS            float64 `json:"rss_mib"`
	PageBytes      int     `json:"page_bytes"` // compressed
	PageRequests   int     `json:"page_requests"`
	MetricsBytes   int     `json:"metrics_bytes"`
	MetricsMS      float64 `json:"metrics_ms"` // median duration of a scrape
	MetricsWorstMS float64 `json:"metrics_worst_ms"`

	cpuBefore time.Duration // at the start of a phase
}

// Run starts and measures the monitors and prints the report.
func (c *monitorCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) error {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		all, err := c.start(ctx, env, lab)
		if err != nil {
			return err
		}
		if err := c.measure(ctx, env, all); err != nil {
			return err
		}
		if env.JSON {
			return writeJSON(env.Stdout, struct {
				Machine  machine        `json:"machine"`
				Monitors []*hostMonitor `json:"monitors"`
			}{m, all})
		}
		fmt.Fprintln(env.Stdout, m)
		return monitorTable(all).Write(env.Stdout)
	})
}

// start starts the monitors one at a time, waiting for each to have data.
func (c *monitorCommand) start(ctx context.Context, env *session, lab *procs.Lab) ([]*hostMonitor, error) {
	binary, err := env.Binary(ctx, lab)
	if err != nil {
		return nil, err
	}
	startPingd := func(ctx context.Context, lab *procs.Lab, name string) (*thirdparty.Monitor, error) {
		addr, err := lab.Addr()
		if err != nil {
			return nil, err
		}
		dir, err := lab.Dir(name)
		if err != nil {
			return nil, err
		}
		p, err := lab.Start(ctx, procs.Spec{Name: name, Path: binary, Args: []string{"--role=monitor", "--name=bench", "--data=" + dir, "--admin-addr=" + addr}})
		return &thirdparty.Monitor{Process: p, Addr: addr}, err
	}
	var all []*hostMonitor
	for _, candidate := range []struct {
		monitor hostMonitor
		start   func(context.Context, *procs.Lab, string) (*thirdparty.Monitor, error)
	}{
		{hostMonitor{Name: "pingd", hasPage: true, metricsPath: "/metrics", cpuPath: "/api/v1/series?name=cpu.busy"}, startPingd},
		{hostMonitor{
			Name: "netdata", hasPage: true, metricsPath: "/api/v1/allmetrics?format=prometheus",
			cpuPath: "/api/v1/data?chart=system.cpu&after=-2&points=1&format=json",
		}, thirdparty.StartNetdata},
		{hostMonitor{Name: "node_exporter", metricsPath: "/metrics", cpuPath: "/metrics"}, thirdparty.StartNodeExporter},
	} {
		m := candidate.monitor
		began := time.Now()
		if m.Monitor, err = candidate.start(ctx, lab, m.Name); err != nil {
			var missing *thirdparty.MissingError
			if errors.As(err, &missing) {
				env.Log.Warn("skipped", "monitor", m.Name, "why", err)
				continue
			}
			return nil, fmt.Errorf("start %s: %w", m.Name, err)
		}
		if err := m.awaitData(ctx, began); err != nil {
			return nil, err
		}
		all = append(all, &m)
	}
	return all, nil
}

// measure runs all monitors at the same time, so that other load on the machine affects
// them alike.
func (c *monitorCommand) measure(ctx context.Context, env *session, all []*hostMonitor) error {
	env.Log.Info("settling", "for", 20*time.Second)
	if err := sleep(ctx, 20*time.Second); err != nil {
		return err
	}
	env.Log.Info("idle", "for", c.For)
	if err := c.measurePhase(all, func() error { return sleep(ctx, c.For) }, func(w *hostMonitor, cpu float64) { w.IdleCPU = cpu }); err != nil {
		return err
	}
	env.Log.Info("fetching metrics each second", "for", c.For)
	err := c.measurePhase(all, func() error { return scrapeMetrics(ctx, all, c.For) }, func(w *hostMonitor, cpu float64) { w.ScrapedCPU = cpu })
	if err != nil {
		return err
	}
	for _, m := range all {
		if m.hasPage {
			if m.PageBytes, m.PageRequests, err = measurePageSize(ctx, "http://"+m.Addr+"/"); err != nil {
				return fmt.Errorf("page of %s: %w", m.Name, err)
			}
		}
	}
	return nil
}

// measurePhase runs fn and passes each monitor's CPU use during the call, in seconds per minute, to
// record.
func (c *monitorCommand) measurePhase(all []*hostMonitor, fn func() error, record func(*hostMonitor, float64)) error {
	began := time.Now()
	for _, m := range all {
		u, err := monitorUsage(m.Monitor)
		if err != nil {
			return err
		}
		m.cpuBefore = u.CPU()
	}
	if err := fn(); err != nil {
		return err
	}
	minutes := time.Since(began).Minutes()
	for _, m := range all {
		u, err := monitorUsage(m.Monitor)
		if err != nil {
			return err
		}
		record(m, (u.CPU()-m.cpuBefore).Seconds()/minutes)
		m.RSS = float64(u.RSS) / (1 << 20)
	}
	return nil
}

// monitorUsage returns a monitor's resource use. It retries, because the reading fails if a child
// process exits meanwhile.
func monitorUsage(m *thirdparty.Monitor) (u procs.Usage, err error) {
	for range 20 {
		u, err = m.Usage()
		if err == nil || !m.Running() {
			break
		}
	}
	return u, err
}

func monitorTable(all []*hostMonitor) *table {
	t := &table{Header: []string{
		"", "first response ms", "first data ms", "CPU s/min", "when scraped", "RSS MiB", "page KiB", "requests", "metrics KiB", "median ms", "worst ms",
	}}
	kib := func(n int) string {
		if n == 0 {
			return "-"
		}
		return fmt.Sprintf("%.0f", float64(n)/1024)
	}
	for _, m := range all {
		t.Add(m.Name, formatMillis(m.StartMS), formatMillis(m.DataMS), formatMillis(m.IdleCPU), formatMillis(m.ScrapedCPU), fmt.Sprintf("%.1f", m.RSS),
			kib(m.PageBytes), fmt.Sprint(m.PageRequests), kib(m.MetricsBytes), formatMillis(m.MetricsMS), formatMillis(m.MetricsWorstMS))
	}
	pingd := all[0]
	for _, m := range all[1:] {
		// A value of 0 is below the resolution of the measurement, and must not cause a division by zero.
		ratio := func(theirs, ours float64) string { return fmt.Sprintf("%.2f", theirs/cmp.Or(ours, 0.01)) }
		t.Add(m.Name+" / pingd", ratio(m.StartMS, pingd.StartMS), ratio(m.DataMS, pingd.DataMS), ratio(m.IdleCPU, pingd.IdleCPU), ratio(m.ScrapedCPU, pingd.ScrapedCPU),
			ratio(m.RSS, pingd.RSS), ratio(float64(m.PageBytes), float64(pingd.PageBytes)), "", ratio(float64(m.MetricsBytes), float64(pingd.MetricsBytes)),
			ratio(m.MetricsMS, pingd.MetricsMS), ratio(m.MetricsWorstMS, pingd.MetricsWorstMS))
	}
	return t
}
