package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node/proxyadmin"
	"pingd/monitor/api"
	"pingd/monitor/clusterstatus"
	"pingd/proxy"
)

// pageActions lets the monitor page drain backends and set weights, like the subcommands drain,
// ready and weight. It also looks up failed requests for the page.
type pageActions struct {
	cluster *clusterstatus.Collector
	proxies proxyadmin.Client // a template; allProxies fills in Proxies
}

// proxyClient returns a client for proxies. The caller sets its list of proxies.
func (p *process) proxyClient() proxyadmin.Client {
	a := proxyadmin.Client{Secrets: p.opts.AdminLogins(), DialTLS: AdminDialer(p.certs)}
	if p.store != nil {
		a.Store = SharedState{p.store}
	}
	return a
}

// Can reports which actions the page offers.
func (pageActions) Can() (drain, weight bool) { return true, true }

// Drain stops sending new requests to a backend or, if drain is false, resumes.
func (a pageActions) Drain(ctx context.Context, backend string, drain bool) error {
	action := proxy.Action{Do: "ready"}
	if drain {
		action.Do = "drain"
	}
	return a.act(ctx, backend, action)
}

// SetWeight sets a backend's weight, from 0 to 256. A negative weight restores the weight that the
// backend registered with.
func (a pageActions) SetWeight(ctx context.Context, backend string, weight int) error {
	return a.act(ctx, backend, proxy.Action{Do: "weight", Weight: weight})
}

// allProxies returns a client for all proxies of the cluster.
func (a pageActions) allProxies() (proxyadmin.Client, error) {
	nodes, err := a.cluster.Nodes()
	if err != nil {
		return proxyadmin.Client{}, err
	}
	p := a.proxies
	for _, n := range nodes {
		if slices.Contains(n.Roles, config.Proxy) {
			p.Proxies = append(p.Proxies, proxyadmin.Addr{Name: n.Name, Admin: n.Admin})
		}
	}
	if len(p.Proxies) == 0 {
		return p, proxyadmin.ErrNoProxy
	}
	return p, nil
}

// act applies action to a backend. If there are several services, backend has the form
// "SERVICE/NAME".
func (a pageActions) act(ctx context.Context, backend string, action proxy.Action) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	p, err := a.allProxies()
	if err != nil {
		return fmt.Errorf("%s %s: %w", action.Do, backend, err)
	}
	action.Server = backend
	_, err = p.Act(ctx, action)
	for i, c := range backend { // A service's name may contain the separator, so try splitting at each occurrence.
		if !errors.Is(err, proxyadmin.ErrNoBackend) {
			break
		}
		if string(c) == clusterstatus.ServiceSeparator {
			action.Service, action.Server = backend[:i], backend[i+1:]
			_, err = p.Act(ctx, action)
		}
	}
	return err
}

// failedRequests returns the most recent requests that failed or were slow at any proxy.
func (a pageActions) failedRequests(ctx context.Context) ([]api.Request, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	p, err := a.allProxies()
	if err != nil {
		return nil, err
	}
	found, _, err := p.Explain(ctx, "")
	if err != nil {
		return nil, err
	}
	out := []api.Request{}
	for i := range found[:min(len(found), maxFailedRequests)] {
		out = append(out, pageRequest(&found[i]))
	}
	return out, nil
}

const maxFailedRequests = 50

// pageRequest converts a request for display on the monitor page. It removes the query string and
// the client address, because more people may see the page than the access log.
func pageRequest(q *proxy.Request) api.Request {
	q.Target, _, _ = strings.Cut(q.Target, "?")
	q.Client = "a client"
	var text strings.Builder
	q.Write(&text)
	_, steps, _ := strings.Cut(strings.TrimSpace(text.String()), "\n") // the first line has the ID
	return api.Request{
		ID: q.ID, Time: q.Time, Method: q.Method, Path: q.Target, Status: q.Status, Server: q.Server, MS: q.Took(), Why: q.Trouble(),
		Steps: strings.Split(steps, "\n"),
	}
}

// Timeouts for requests to the store and to other nodes.
const (
	queryTimeout  = 2 * time.Second // long enough for a failover
	changeTimeout = 10 * time.Second
)
