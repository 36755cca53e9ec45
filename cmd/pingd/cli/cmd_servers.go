package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node"
	"pingd/cmd/pingd/node/proxyadmin"
	"pingd/kv/client"
	"pingd/monitor/clusterstatus"
	"pingd/proxy"
)

// withProxies calls do with a client for the proxies. Without --join, that is the proxy on this
// machine if it responds. Otherwise it is all proxies that are announced in the store.
func (e *env) withProxies(ctx context.Context, do func(context.Context, *proxyadmin.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	certificates, err := node.OpenCerts(e.Options, nil)
	if err != nil {
		return err
	}
	p := &proxyadmin.Client{Secrets: e.AdminLogins(), Dial: e.dial, DialTLS: node.AdminDialer(certificates)}
	if len(e.Join) == 0 && e.AdminAddr != config.Off {
		p.Proxies = []proxyadmin.Addr{{Name: "this machine's", Admin: node.LocalAddr(e.HostPort(e.AdminAddr))}}
		if anyProxyResponds(ctx, p) {
			return do(ctx, p)
		}
	}
	c, err := client.New(client.Config{Addrs: e.storeAddrs(), Secrets: e.StoreLogins(), Dial: node.StoreDialer(certificates)})
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // nothing is written through it after do
	p.Store = node.SharedState{Client: c}
	// Unlike the watch in announcedNodes, pingStore reports why no store node responds.
	err = pingStore(ctx, c)
	if err == nil {
		p.Proxies, err = announcedNodes(ctx, c, config.Proxy)
	}
	if err != nil {
		if errors.Is(err, client.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("%w\nhint: use --join=HOST:PORT for a running store node, or --admin-addr=HOST:PORT for a proxy without a store", err)
		}
		return err
	}
	return do(ctx, p)
}

// pingStore returns an error unless a store node responds within queryTimeout.
func pingStore(ctx context.Context, c *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	_, err := c.Status(ctx)
	return stripCommandName(err)
}

// anyProxyResponds reports whether at least one of the proxies responds.
func anyProxyResponds(ctx context.Context, p *proxyadmin.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	_, _, err := p.Backends(ctx)
	return err == nil
}

var errNotAnnounced = errors.New("no process")

// announcedNodes returns the admin addresses of the processes that have announced this role, sorted
// by name. A process announces itself with a key below clusterstatus.Prefix in the store.
func announcedNodes(ctx context.Context, c clusterstatus.Watcher, role string) (list []proxyadmin.Addr, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	seen := false
	err = c.Watch(ctx, clusterstatus.Prefix, func(values map[string]string) {
		if seen { // only the first list is needed
			return
		}
		for _, value := range values {
			var a clusterstatus.Announcement
			if json.Unmarshal([]byte(value), &a) == nil && slices.Contains(a.Roles, role) {
				list = append(list, proxyadmin.Addr{Name: a.Name, Admin: a.Admin})
			}
		}
		seen = true
		cancel()
	})
	if !seen {
		return nil, fmt.Errorf("read the list of processes from the store: %w", err)
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("%w with role %s is announced in the store\nhint: pingd --role=%[2]s --join=HOST:PORT starts one", errNotAnnounced, role)
	}
	slices.SortFunc(list, func(a, b proxyadmin.Addr) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// reportUnreachable prints the errors of the proxies that did not respond.
func (e *env) reportUnreachable(failed map[string]error) {
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		fmt.Fprintf(e.msg, "pingd: proxy %s does not respond: %v\n", name, failed[name])
	}
}

// serversCmd is "pingd servers".
type serversCmd struct {
	jsonFlag
	ByProxy bool `name:"by-proxy" help:"Show each proxy's view of a backend on a separate line."`
}

// Run lists the backends of the proxies.
func (c *serversCmd) Run(ctx context.Context, e *env) error {
	return e.withProxies(ctx, func(ctx context.Context, p *proxyadmin.Client) error {
		rows, failed, err := p.Backends(ctx)
		if err != nil {
			return err
		}
		e.reportUnreachable(failed)
		if c.JSON {
			if rows == nil {
				rows = []proxyadmin.BackendRow{} // JSON: [], not null
			}
			return e.writeJSON(rows)
		}
		return c.writeTable(e.out, rows)
	})
}

// writeTable prints a line per backend, or with --by-proxy a line per backend and proxy.
func (c *serversCmd) writeTable(w io.Writer, rows []proxyadmin.BackendRow) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	proxiesDisagree := slices.ContainsFunc(rows, func(r proxyadmin.BackendRow) bool {
		_, dissenters := combinedStatus(&r)
		return dissenters != ""
	})
	proxyColumn := ""
	if c.ByProxy || proxiesDisagree {
		proxyColumn = "\tPROXY"
	}
	fmt.Fprintln(t, "SERVICE\tBACKEND\tADDRESS\tSTATE\tCHECK\tWEIGHT\tACTIVE\tREQUESTS"+proxyColumn)
	line := func(r *proxyadmin.BackendRow, b *proxy.BackendStatus, proxies string) {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%d\t%d\t%d", r.Service, r.Name, b.Addr, b.State, orDash(b.Check), b.Weight, b.Current, b.Requests)
		if proxyColumn != "" {
			fmt.Fprint(t, "\t"+proxies)
		}
		fmt.Fprintln(t)
	}
	for i := range rows {
		r := &rows[i]
		if !c.ByProxy {
			b, dissenters := combinedStatus(r)
			line(r, &b, cmp.Or(dissenters, "all"))
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(r.Seen)) { // Seen holds each proxy's view, by the proxy's name
			b := r.Seen[name]
			line(r, &b, name)
		}
	}
	return t.Flush()
}

// combinedStatus merges the views that all proxies have of one backend. The request counts are
// summed. The other fields come from the first proxy that does not see the backend as up, or else
// from the first proxy. If the proxies disagree, dissenters names the proxies that do not see it as
// up.
func combinedStatus(r *proxyadmin.BackendRow) (sum proxy.BackendStatus, dissenters string) {
	var notUp []string
	var current, requests int64
	for _, name := range slices.Sorted(maps.Keys(r.Seen)) {
		b := r.Seen[name]
		current += b.Current
		requests += b.Requests
		up := b.State == "UP"
		if !up {
			notUp = append(notUp, name)
		}
		isFirst := sum.Name == ""
		isFirstNotUp := !up && len(notUp) == 1
		if isFirst || isFirstNotUp {
			sum = b
		}
	}
	sum.Current, sum.Requests = current, requests
	if len(notUp) > 0 && len(notUp) < len(r.Seen) {
		dissenters = strings.Join(notUp, " ")
	}
	return sum, dissenters
}

// explainCmd is "pingd explain".
type explainCmd struct {
	ID string `arg:"" optional:"" name:"ID"`
	jsonFlag
}

// errNoRequest is returned for an ID that no proxy has recorded.
var errNoRequest = errors.New("no proxy remembers a request with this id\nhint: a proxy remembers the last thousand requests of each of its threads, and 512 that failed or were retried")

// Run shows what happened to a request.
func (c *explainCmd) Run(ctx context.Context, e *env) error {
	return e.withProxies(ctx, func(ctx context.Context, p *proxyadmin.Client) error {
		found, failed, err := p.Explain(ctx, c.ID)
		if err != nil {
			return err
		}
		e.reportUnreachable(failed)
		if c.ID == "" && !c.JSON {
			return e.listFailedRequests(found)
		}
		if len(found) == 0 && c.ID != "" {
			return fmt.Errorf("request %q: %w", c.ID, errNoRequest)
		}
		if c.JSON {
			return e.writeJSON(found)
		}
		for i := range found {
			found[i].Write(e.out)
		}
		return nil
	})
}

// listFailedRequests prints a line for each recent request that failed or was slow.
func (e *env) listFailedRequests(found []proxy.Request) error {
	if len(found) == 0 {
		fmt.Fprintln(e.out, "no recent request failed or was slow")
		return nil
	}
	t := tabwriter.NewWriter(e.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(t, "TIME\tSTATUS\tTOOK\tREQUEST\tWHY\tID")
	for i := range found {
		q := &found[i]
		fmt.Fprintf(t, "%s\t%d\t%.0f ms\t%s %s\t%s\t%s\n", q.Time.Local().Format(time.TimeOnly), q.Status, q.Took(), q.Method, truncate(q.Target, 60), q.Trouble(), q.ID)
	}
	return t.Flush()
}

// truncate shortens s to at most limit characters, ending in an ellipsis.
func truncate(s string, limit int) string {
	if r := []rune(s); len(r) > limit {
		return string(r[:limit-1]) + "…"
	}
	return s
}

// backendArgs holds the arguments that select a backend for "pingd drain", "ready" and "weight".
type backendArgs struct {
	Backend string `arg:"" name:"BACKEND"`
	Service string `name:"service" placeholder:"NAME" help:"The backend's service, if several services have a backend with this name."`
}

// change applies a to the backend at all proxies and prints result.
func (s *backendArgs) change(ctx context.Context, e *env, a proxy.Action, result string) error {
	return e.withProxies(ctx, func(ctx context.Context, p *proxyadmin.Client) error {
		a.Service, a.Server = s.Service, s.Backend
		service, err := p.Act(ctx, a)
		switch {
		case errors.Is(err, proxyadmin.ErrNoBackend):
			return fmt.Errorf("%w\nhint: pingd servers lists them", err)
		case errors.Is(err, proxyadmin.ErrAmbiguousBackend):
			return fmt.Errorf("%w\nhint: --service=NAME selects one", err)
		case err != nil:
			return err
		}
		fmt.Fprintf(e.out, "%s of %s %s\n", s.Backend, service, result)
		return nil
	})
}

type drainCmd struct{ backendArgs }

// Run stops sending new requests to a backend.
func (c *drainCmd) Run(ctx context.Context, e *env) error {
	return c.change(ctx, e, proxy.Action{Do: "drain"}, "gets no new requests")
}

type readyCmd struct{ backendArgs }

// Run resumes sending requests to a drained backend.
func (c *readyCmd) Run(ctx context.Context, e *env) error {
	return c.change(ctx, e, proxy.Action{Do: "ready"}, "gets requests again")
}

type weightCmd struct {
	backendArgs
	Weight string `arg:"" name:"N"`
}

// registeredWeight stands for the weight that a backend registered with.
const registeredWeight = -1

// weight returns the argument as a number, or registeredWeight for "own".
func (c *weightCmd) weight() (n int, ok bool) {
	if c.Weight == "own" {
		return registeredWeight, true
	}
	n, err := strconv.Atoi(c.Weight)
	return n, err == nil && n >= 0 && n <= 256
}

// Problems implements config.Checker.
func (c *weightCmd) Problems(config.Options) []config.Problem {
	if _, ok := c.weight(); ok {
		return nil
	}
	return []config.Problem{{
		Where: "pingd weight " + c.Backend + " " + c.Weight, Rule: `the weight must be a number from 0 to 256, or "own"`,
		Hint: "pingd weight " + c.Backend + ` 10; 0 drains the backend, "own" restores the weight it registered with`,
	}}
}

// Run sets a backend's weight.
func (c *weightCmd) Run(ctx context.Context, e *env) error {
	n, _ := c.weight()
	result := fmt.Sprintf("has weight %d", n)
	if n == registeredWeight {
		result = "has the weight it registered with"
	}
	return c.change(ctx, e, proxy.Action{Do: "weight", Weight: n}, result)
}
