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

// conformanceCommand checks each proxy against requirements of the HTTP RFCs.
type conformanceCommand struct {
	Only []string `placeholder:"PROXY" help:"Check only these proxies: pingd, pingd-goroutines, haproxy, nginx, caddy."`
}

// Validate rejects unknown proxies.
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
	Proxies      []string            `json:"proxies"`
	Failed       map[string]int      `json:"failed"`
	Requirements []requirementResult `json:"demands"`
}

// requirementResult records which proxies meet one requirement.
type requirementResult struct {
	Name   string          `json:"name"`
	Source string          `json:"source"`
	Met    map[string]bool `json:"met"`
}

// Run starts each proxy in front of one backend and checks every requirement.
func (c *conformanceCommand) Run(ctx context.Context, env *session) error {
	if len(c.Only) == 0 {
		c.Only = []string{"pingd", "pingd-goroutines", "haproxy", "nginx", "caddy"}
	}
	return env.WithLab(func(lab *procs.Lab) error {
		backend, err := newRecordingBackend(ctx)
		if err != nil {
			return fmt.Errorf("start backend: %w", err)
		}
		defer backend.Close()
		settings := &proxyCommand{Only: c.Only, Threads: 2}
		proxies, err := settings.startProxies(ctx, env, lab, []string{backend.Addr()})
		if err != nil {
			return err
		}
		report := &conformanceReport{Failed: map[string]int{}}
		for _, p := range proxies {
			report.Proxies = append(report.Proxies, p.Name())
		}
		for _, req := range allRequirements() {
			v := requirementResult{Name: req.Name, Source: req.Source, Met: map[string]bool{}}
			for _, p := range proxies {
				met, err := checkRequirement(ctx, p, backend, &req)
				if err != nil {
					return fmt.Errorf("%s, %q: %w", p.Name(), req.Name, err)
				}
				v.Met[p.Name()] = met
				if !met {
					report.Failed[p.Name()]++
				}
			}
			report.Requirements = append(report.Requirements, v)
		}
		return report.print(env)
	})
}

// checkRequirement reports whether a proxy meets a requirement. It makes several attempts, because
// the proxy may reuse a backend connection that the previous check has closed.
func checkRequirement(ctx context.Context, p *thirdparty.Proxy, backend *recordingBackend, req *requirement) (bool, error) {
	const attempts = 3
	for range attempts {
		seen, err := probeProxy(ctx, p.Addr, backend, req)
		if err != nil {
			return false, err
		}
		if req.Met(seen) {
			return true, nil
		}
	}
	return false, nil
}

func (r *conformanceReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	t := table{Header: append([]string{"requirement", "source"}, r.Proxies...)}
	for _, v := range r.Requirements {
		row := []string{v.Name, v.Source}
		for _, p := range r.Proxies {
			cell := "NO"
			if v.Met[p] {
				cell = "yes"
			}
			row = append(row, cell)
		}
		t.Add(row...)
	}
	row := []string{"not met", fmt.Sprintf("of %d", len(r.Requirements))}
	for _, p := range r.Proxies {
		row = append(row, formatCount(r.Failed[p]))
	}
	t.Add(row...)
	return t.Write(env.Stdout)
}
