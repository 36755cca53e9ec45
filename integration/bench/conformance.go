//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// conformanceCommand checks the demands of the RFCs on every proxy.
type conformanceCommand struct {
	Only []string `placeholder:"PROXY" help:"Ask only these: pingd, pingd-goroutines, haproxy, nginx, caddy."`
}

// Validate refuses unknown proxies.
func (c *conformanceCommand) Validate() error {
	var errs []error
	for _, name := range c.Only {
		if !slices.Contains(contenderNames(), name) {
			errs = append(errs, fmt.Errorf("--only=%s: unknown proxy\nhint: one or more of %s", name, strings.Join(contenderNames(), ",")))
		}
	}
	return errors.Join(errs...)
}

// conformanceReport is the result of conformance.
type conformanceReport struct {
	Proxies []string        `json:"proxies"`
	Failed  map[string]int  `json:"failed"`
	Demands []demandVerdict `json:"demands"`
}

// demandVerdict is one demand, and which of the proxies meet it.
type demandVerdict struct {
	Name   string          `json:"name"`
	Source string          `json:"source"`
	Met    map[string]bool `json:"met"`
}

// Run starts each proxy with one server and checks every demand.
func (c *conformanceCommand) Run(ctx context.Context, env *session) error {
	if len(c.Only) == 0 {
		c.Only = []string{"pingd", "pingd-goroutines", "haproxy", "nginx", "caddy"}
	}
	return env.WithLab(func(lab *procs.Lab) error {
		backend, err := newDemandBackend(ctx)
		if err != nil {
			return fmt.Errorf("start server: %w", err)
		}
		defer backend.Close()
		settings := &proxyCommand{Only: c.Only, Threads: 2}
		proxies, err := settings.startBefore(ctx, env, lab, []string{backend.Addr()})
		if err != nil {
			return err
		}
		report := &conformanceReport{Failed: map[string]int{}}
		for _, p := range proxies {
			report.Proxies = append(report.Proxies, p.Name())
		}
		for _, d := range demands() {
			v := demandVerdict{Name: d.Name, Source: d.Source, Met: map[string]bool{}}
			for _, p := range proxies {
				if v.Met[p.Name()], err = askProxies(ctx, p, backend, &d); err != nil {
					return fmt.Errorf("%s, %q: %w", p.Name(), d.Name, err)
				}
				if !v.Met[p.Name()] {
					report.Failed[p.Name()]++
				}
			}
			report.Demands = append(report.Demands, v)
		}
		return report.print(env)
	})
}

// askProxies tries up to three times if the demand is not met: the proxy may use a kept
// connection that the previous demand has ended.
func askProxies(ctx context.Context, p *thirdparty.Proxy, b *demandBackend, d *demand) (bool, error) {
	for try := 0; ; try++ {
		seen, err := askDemand(ctx, p.Addr, b, d)
		if err != nil {
			return false, err
		}
		if d.Met(seen) || try == 2 {
			return d.Met(seen), nil
		}
	}
}

func (r *conformanceReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	t := table{Head: append([]string{"demand", "source"}, r.Proxies...)}
	for _, v := range r.Demands {
		row := []string{v.Name, v.Source}
		for _, p := range r.Proxies {
			row = append(row, map[bool]string{true: "yes", false: "NO"}[v.Met[p]])
		}
		t.Add(row...)
	}
	row := []string{"not met", fmt.Sprintf("of %d", len(r.Demands))}
	for _, p := range r.Proxies {
		row = append(row, formatCount(r.Failed[p]))
	}
	t.Add(row...)
	return t.Write(env.Stdout)
}
