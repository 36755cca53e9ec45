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

// request returns the request to send to a proxy. A closure is a host and path that is in
// maintenance. Without a path, "on" closes everything and "off" ends all closures.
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
	req, err := c.request()
	if err != nil {
		return err
	}
	return e.withProxies(ctx, func(ctx context.Context, proxies *proxyadmin.Client) error {
		target, closed, err := proxies.Closures(ctx)
		if err != nil {
			return err
		}
		endsOneClosure := req.Open && req.At != ""
		if endsOneClosure && !slices.ContainsFunc(closed, func(o proxy.Closure) bool { return o.At == req.At }) {
			return fmt.Errorf("%s %w\nhint: pingd maintenance lists what is closed", req.At, errNotClosed)
		}
		if c.State != "" { // without a state, the command only lists the closures
			if err := proxies.Do(ctx, target, http.MethodPost, "/proxy/maintenance", req, nil); err != nil {
				return err
			}
		}
		switch {
		case req.Open:
			fmt.Fprintln(e.out, cmp.Or(req.At, "everything"), "is open")
			return nil
		case c.State == "on":
			closed = []proxy.Closure{req.Closure}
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
