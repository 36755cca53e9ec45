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

// monitorCommand compares what monitoring this machine costs.
type monitorCommand struct {
	For time.Duration `default:"60s" help:"How long each phase is measured: idle, and with metrics fetched each second."`
}

// hostMonitor is a monitor and its measurements.
type hostMonitor struct {
	*thirdparty.Monitor
	page    bool
	metrics string // path of the metrics
	first   string // path of the newest value of the CPU's use

	Name      string  `json:"name"`
	StartMS   float64 `json:"first_answer_ms"`     // from the start of the process
	DataMS    float64 `json:"first_data_ms"`       // until it reports the CPU's use
	IdleCPU   float64 `json:"idle_cpu_s_per_min"`  // without any request
	AskedCPU  float64 `json:"asked_cpu_s_per_min"` // metrics fetched each second
	RSS       float64 `json:"rss_mib"`
	Page      int     `json:"page_bytes"` // compressed
	Requests  int     `json:"page_requests"`
	Metrics   int     `json:"metrics_bytes"`
	MetricsMS float64 `json:"metrics_ms"` // median
	WorstMS   float64 `json:"metrics_worst_ms"`

	cpu time.Duration // at the start of a phase
}

// Run measures.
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

// start starts the monitors one after the other, each when the one before has data.
func (c *monitorCommand) start(ctx context.Context, env *session, lab *procs.Lab) ([]*hostMonitor, error) {
	binary, err := env.Binary(ctx, lab)
	if err != nil {
		return nil, err
	}
	pingd := func(ctx context.Context, lab *procs.Lab, name string) (*thirdparty.Monitor, error) {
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
	for _, s := range []struct {
		w     hostMonitor
		start func(context.Context, *procs.Lab, string) (*thirdparty.Monitor, error)
	}{
		{hostMonitor{Name: "pingd", page: true, metrics: "/metrics", first: "/api/v1/series?name=cpu.busy"}, pingd},
		{hostMonitor{
			Name: "netdata", page: true, metrics: "/api/v1/allmetrics?format=prometheus",
			first: "/api/v1/data?chart=system.cpu&after=-2&points=1&format=json",
		}, thirdparty.StartNetdata},
		{hostMonitor{Name: "node_exporter", metrics: "/metrics", first: "/metrics"}, thirdparty.StartNodeExporter},
	} {
		w := s.w
		began := time.Now()
		if w.Monitor, err = s.start(ctx, lab, w.Name); err != nil {
			var missing *thirdparty.MissingError
			if errors.As(err, &missing) {
				env.Log.Warn("left out", "monitor", w.Name, "why", err)
				continue
			}
			return nil, fmt.Errorf("start %s: %w", w.Name, err)
		}
		if err := w.awaitData(ctx, began); err != nil {
			return nil, err
		}
		all = append(all, &w)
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
	if err := c.phase(all, func() error { return sleep(ctx, c.For) }, func(w *hostMonitor, cpu float64) { w.IdleCPU = cpu }); err != nil {
		return err
	}
	env.Log.Info("fetching metrics each second", "for", c.For)
	err := c.phase(all, func() error { return scrapeMetrics(ctx, all, c.For) }, func(w *hostMonitor, cpu float64) { w.AskedCPU = cpu })
	if err != nil {
		return err
	}
	for _, w := range all {
		if w.page {
			if w.Page, w.Requests, err = weighPage(ctx, "http://"+w.Addr+"/"); err != nil {
				return fmt.Errorf("page of %s: %w", w.Name, err)
			}
		}
	}
	return nil
}

// phase computes the CPU seconds per minute that each used while fn ran.
func (c *monitorCommand) phase(all []*hostMonitor, fn func() error, note func(*hostMonitor, float64)) error {
	began := time.Now()
	for _, w := range all {
		u, err := monitorUsage(w.Monitor)
		if err != nil {
			return err
		}
		w.cpu = u.CPU()
	}
	if err := fn(); err != nil {
		return err
	}
	minutes := time.Since(began).Minutes()
	for _, w := range all {
		u, err := monitorUsage(w.Monitor)
		if err != nil {
			return err
		}
		note(w, (u.CPU()-w.cpu).Seconds()/minutes)
		w.RSS = float64(u.RSS) / (1 << 20)
	}
	return nil
}

// monitorUsage tries again if a child process ended while its figures were read.
func monitorUsage(m *thirdparty.Monitor) (u procs.Usage, err error) {
	for range 20 {
		if u, err = m.Usage(); err == nil || !m.Running() {
			break
		}
	}
	return u, err
}

func monitorTable(all []*hostMonitor) *table {
	t := &table{Head: []string{
		"", "first answer ms", "first data ms", "CPU s/min", "asked each s", "RSS MiB", "page KiB", "requests", "metrics KiB", "ms", "worst ms",
	}}
	kib := func(n int) string {
		if n == 0 {
			return "-"
		}
		return fmt.Sprintf("%.0f", float64(n)/1024)
	}
	for _, w := range all {
		t.Add(w.Name, formatMillis(w.StartMS), formatMillis(w.DataMS), formatMillis(w.IdleCPU), formatMillis(w.AskedCPU), fmt.Sprintf("%.1f", w.RSS),
			kib(w.Page), fmt.Sprint(w.Requests), kib(w.Metrics), formatMillis(w.MetricsMS), formatMillis(w.WorstMS))
	}
	ours := all[0]
	for _, w := range all[1:] {
		ratio := func(theirs, ours float64) string { return fmt.Sprintf("%.2f", theirs/cmp.Or(ours, 0.01)) }
		t.Add(w.Name+" / pingd", ratio(w.StartMS, ours.StartMS), ratio(w.DataMS, ours.DataMS), ratio(w.IdleCPU, ours.IdleCPU), ratio(w.AskedCPU, ours.AskedCPU),
			ratio(w.RSS, ours.RSS), ratio(float64(w.Page), float64(ours.Page)), "", ratio(float64(w.Metrics), float64(ours.Metrics)),
			ratio(w.MetricsMS, ours.MetricsMS), ratio(w.WorstMS, ours.WorstMS))
	}
	return t
}
