package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node/proxyadmin"
	"pingd/proxy"
)

// maintenanceCmd is "pingd maintenance". While a host and path is closed for maintenance, all
// proxies respond to its requests with status 503.
type maintenanceCmd struct {
	State  string   `arg:"" optional:"" name:"on|off"`
	At     string   `arg:"" optional:"" name:"HOST/PATH"`
	Except []string `name:"except" placeholder:"CIDR,..." help:"Networks whose clients are still served."`
}

// request returns the request to send to a proxy.
func (c *maintenanceCmd) request() (m proxy.Maintenance, err error) {
	m.Closure = proxy.Closure{At: c.At, Except: c.Except}
	m.Open = c.State == "off"
	if !m.Open {
		m.At = cmp.Or(m.At, "/")
	}
	if m.At != "" {
		m.Closure, err = m.Normalize()
	}
	return m, err
}

// Problems implements config.Checker.
func (c *maintenanceCmd) Problems(config.Options) []config.Problem {
	where := strings.TrimSpace("pingd maintenance " + c.State + " " + c.At)
	switch _, err := c.request(); {
	case c.State != "" && c.State != "on" && c.State != "off":
		return []config.Problem{{Where: where, Rule: "is neither on nor off", Hint: "pingd maintenance on " + c.State}}
	case err != nil:
		return []config.Problem{{Where: where, Rule: err.Error(), Hint: "pingd maintenance on shop.example.org/ --except=10.0.0.0/8"}}
	}
	return nil
}

// errNotClosed is returned for an attempt to end maintenance on a path that is not in maintenance.
var errNotClosed = errors.New("is not closed")

// Run starts or ends maintenance, or lists what is closed.
func (c *maintenanceCmd) Run(ctx context.Context, e *env) error {
	m, err := c.request()
	if err != nil {
		return err
	}
	return e.withProxies(ctx, func(ctx context.Context, p *proxyadmin.Client) error {
		target, closed, err := p.Closures(ctx)
		if err != nil {
			return err
		}
		if m.Open && m.At != "" && !slices.ContainsFunc(closed, func(o proxy.Closure) bool { return o.At == m.At }) {
			return fmt.Errorf("%s %w\nhint: pingd maintenance lists what is closed", m.At, errNotClosed)
		}
		if c.State != "" {
			if err := p.Do(ctx, target, http.MethodPost, "/proxy/maintenance", m, nil); err != nil {
				return err
			}
		}
		switch {
		case m.Open:
			fmt.Fprintln(e.out, cmp.Or(m.At, "everything"), "is open")
			return nil
		case c.State == "on":
			closed = []proxy.Closure{m.Closure}
		case len(closed) == 0:
			fmt.Fprintln(e.out, "nothing is closed for maintenance")
		}
		for _, closure := range closed {
			fmt.Fprint(e.out, closure.At, " is closed for maintenance")
			if len(closure.Except) > 0 {
				fmt.Fprint(e.out, ", except for ", strings.Join(closure.Except, ", "))
			}
			fmt.Fprintln(e.out)
		}
		return nil
	})
}
