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

// withProxies calls do with the proxies: without --join that of the process on this
// machine if it has one, else all proxies of the cluster.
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
	// Unlike the watch, this returns the reason if no store node answers.
	if err = storeAnswers(ctx, c); err == nil {
		p.Proxies, err = announced(ctx, c, config.Proxy)
	}
	if err != nil {
		if errors.Is(err, client.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("%w\nhint: --join=HOST:PORT names a store node that runs, --admin-addr=HOST:PORT a proxy without a store", err)
		}
		return err
	}
	return do(ctx, p)
}

func storeAnswers(ctx context.Context, c *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	_, err := c.Status(ctx)
	return withoutCommand(err)
}

// anyProxyResponds reports whether any of the proxies answers.
func anyProxyResponds(ctx context.Context, p *proxyadmin.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	_, _, err := p.Servers(ctx)
	return err == nil
}

var errNotAnnounced = errors.New("no process")

// announced returns the processes with this role that are announced in the store.
func announced(ctx context.Context, c clusterstatus.Watcher, role string) (list []proxyadmin.Addr, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	seen := false
	err = c.Watch(ctx, clusterstatus.Prefix, func(values map[string]string) {
		for _, value := range values {
			var a clusterstatus.Announcement
			if json.Unmarshal([]byte(value), &a) == nil && slices.Contains(a.Roles, role) && !seen {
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

// reportSilent prints the proxies that did not answer.
func (e *env) reportSilent(silent map[string]error) {
	for _, name := range slices.Sorted(maps.Keys(silent)) {
		fmt.Fprintf(e.msg, "pingd: proxy %s does not answer: %v\n", name, silent[name])
	}
}

type serversCmd struct {
	jsonFlag
	ByProxy bool `name:"by-proxy" help:"A line for each proxy, as it sees the server."`
}

// Run shows the servers behind the proxies.
func (c *serversCmd) Run(ctx context.Context, e *env) error {
	return e.withProxies(ctx, func(ctx context.Context, p *proxyadmin.Client) error {
		rows, silent, err := p.Servers(ctx)
		if err != nil {
			return err
		}
		e.reportSilent(silent)
		if c.JSON {
			if rows == nil {
				rows = []proxyadmin.ServerRow{} // JSON: [], not null
			}
			return e.writeJSON(rows)
		}
		return c.table(e.out, rows)
	})
}

func (c *serversCmd) table(w io.Writer, rows []proxyadmin.ServerRow) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	differ := slices.ContainsFunc(rows, func(r proxyadmin.ServerRow) bool { _, by := combinedStatus(&r); return by != "" })
	last := ""
	if c.ByProxy || differ {
		last = "\tPROXY"
	}
	fmt.Fprintln(t, "SERVICE\tSERVER\tADDRESS\tSTATE\tCHECK\tWEIGHT\tACTIVE\tREQUESTS"+last)
	line := func(r *proxyadmin.ServerRow, b *proxy.BackendStatus, by string) {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%d\t%d\t%d", r.Service, r.Name, b.Addr, b.State, orDash(b.Check), b.Weight, b.Current, b.Requests)
		if last != "" {
			fmt.Fprint(t, "\t"+by)
		}
		fmt.Fprintln(t)
	}
	for i := range rows {
		r := &rows[i]
		if !c.ByProxy {
			b, by := combinedStatus(r)
			line(r, &b, cmp.Or(by, "all"))
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(r.Seen)) {
			b := r.Seen[name]
			line(r, &b, name)
		}
	}
	return t.Flush()
}

// combinedStatus returns the server as all proxies together see it: with the sums of their numbers, and the state at those
// that do not see it up, which by names if others do.
func combinedStatus(r *proxyadmin.ServerRow) (sum proxy.BackendStatus, by string) {
	var odd []string
	var current, requests int64
	for _, name := range slices.Sorted(maps.Keys(r.Seen)) {
		b := r.Seen[name]
		current, requests = current+b.Current, requests+b.Requests
		up := b.State == "UP"
		if !up {
			odd = append(odd, name)
		}
		if sum.Name == "" || !up && len(odd) == 1 {
			sum = b
		}
	}
	sum.Current, sum.Requests = current, requests
	if len(odd) > 0 && len(odd) < len(r.Seen) {
		by = strings.Join(odd, " ")
	}
	return sum, by
}

type explainCmd struct {
	ID string `arg:"" optional:"" name:"ID"`
	jsonFlag
}

// errNoRequest is returned for an id that no proxy has recorded.
var errNoRequest = errors.New("no proxy remembers a request with this id\nhint: a proxy remembers the last thousand requests of each of its threads, and 512 that failed or were retried")

// Run shows what happened to a request.
func (c *explainCmd) Run(ctx context.Context, e *env) error {
	return e.withProxies(ctx, func(ctx context.Context, p *proxyadmin.Client) error {
		found, silent, err := p.Explain(ctx, c.ID)
		if err != nil {
			return err
		}
		e.reportSilent(silent)
		if c.ID == "" && !c.JSON {
			return e.listTroubled(found)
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

// listTroubled prints a line for each request that went wrong lately.
func (e *env) listTroubled(found []proxy.Request) error {
	if len(found) == 0 {
		fmt.Fprintln(e.out, "no request went wrong lately")
		return nil
	}
	t := tabwriter.NewWriter(e.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(t, "TIME\tSTATUS\tTOOK\tREQUEST\tWHY\tID")
	for i := range found {
		q := &found[i]
		fmt.Fprintf(t, "%s\t%d\t%.0f ms\t%s %s\t%s\t%s\n", q.Time.Local().Format(time.TimeOnly), q.Status, q.Took(), q.Method, cutText(q.Target, 60), q.Trouble(), q.ID)
	}
	return t.Flush()
}

func cutText(s string, most int) string {
	if r := []rune(s); len(r) > most {
		return string(r[:most-1]) + "…"
	}
	return s
}

// serverArgs name a server.
type serverArgs struct {
	Server  string `arg:"" name:"SERVER"`
	Service string `name:"service" placeholder:"NAME" help:"The server's service, if several services have a server of this name."`
}

// change applies a to the server and prints the result.
func (s *serverArgs) change(ctx context.Context, e *env, a proxy.Action, result string) error {
	return e.withProxies(ctx, func(ctx context.Context, p *proxyadmin.Client) error {
		a.Service, a.Server = s.Service, s.Server
		service, err := p.Act(ctx, a)
		switch {
		case errors.Is(err, proxyadmin.ErrNoServer):
			return fmt.Errorf("%w\nhint: pingd servers lists them", err)
		case errors.Is(err, proxyadmin.ErrWhichServer):
			return fmt.Errorf("%w\nhint: --service=NAME selects one", err)
		case err != nil:
			return err
		}
		fmt.Fprintf(e.out, "%s of %s %s\n", s.Server, service, result)
		return nil
	})
}

type drainCmd struct{ serverArgs }

// Run stops sending new requests to a server.
func (c *drainCmd) Run(ctx context.Context, e *env) error {
	return c.change(ctx, e, proxy.Action{Do: "drain"}, "gets no new requests")
}

type readyCmd struct{ serverArgs }

// Run sends requests to a drained server again.
func (c *readyCmd) Run(ctx context.Context, e *env) error {
	return c.change(ctx, e, proxy.Action{Do: "ready"}, "gets requests again")
}

type weightCmd struct {
	serverArgs
	Weight string `arg:"" name:"N"`
}

// ownWeight is the weight that a server registered with.
const ownWeight = -1

// weight returns the argument as a number, ownWeight for "own".
func (c *weightCmd) weight() (n int, ok bool) {
	if c.Weight == "own" {
		return ownWeight, true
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
		Where: "pingd weight " + c.Server + " " + c.Weight, Rule: `the weight must be a number from 0 to 256, or "own"`,
		Hint: "pingd weight " + c.Server + ` 10; 0 drains the server, "own" restores the weight it registered with`,
	}}
}

// Run sets a server's weight.
func (c *weightCmd) Run(ctx context.Context, e *env) error {
	n, _ := c.weight()
	result := fmt.Sprintf("has weight %d", n)
	if n == ownWeight {
		result = "has the weight it registered with"
	}
	return c.change(ctx, e, proxy.Action{Do: "weight", Weight: n}, result)
}
