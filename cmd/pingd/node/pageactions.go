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

// pageActions lets the monitor page drain servers and set weights, as pingd drain, ready and
// weight do.
type pageActions struct {
	cluster *clusterstatus.Collector
	proxies proxyadmin.Client // without its list of proxies, which cluster has
}

// proxyClient returns a client of proxies, whose list the caller sets.
func (p *process) proxyClient() proxyadmin.Client {
	a := proxyadmin.Client{Secrets: p.o.AdminLogins(), DialTLS: AdminDialer(p.certs)}
	if p.store != nil {
		a.Store = SharedState{p.store}
	}
	return a
}

// Can reports which actions the page offers.
func (pageActions) Can() (drain, weight bool) { return true, true }

// Drain stops sending new requests to a server, or ends that.
func (a pageActions) Drain(ctx context.Context, backend string, drain bool) error {
	action := proxy.Action{Do: "ready"}
	if drain {
		action.Do = "drain"
	}
	return a.act(ctx, backend, action)
}

// SetWeight sets a server's weight, 0 to 256; a negative one restores the weight that it
// registered with.
func (a pageActions) SetWeight(ctx context.Context, backend string, weight int) error {
	return a.act(ctx, backend, proxy.Action{Do: "weight", Weight: weight})
}

// all returns a client of all proxies of the cluster.
func (a pageActions) all() (proxyadmin.Client, error) {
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

// act applies action to a server. If there are several services, backend is
// "SERVICE/SERVER".
func (a pageActions) act(ctx context.Context, backend string, action proxy.Action) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	p, err := a.all()
	if err != nil {
		return fmt.Errorf("%s %s: %w", action.Do, backend, err)
	}
	action.Server = backend
	_, err = p.Act(ctx, action)
	for i, c := range backend { // a service's name may contain the separator, so try each one
		if !errors.Is(err, proxyadmin.ErrNoServer) {
			break
		}
		if string(c) == clusterstatus.ServiceSeparator {
			action.Service, action.Server = backend[:i], backend[i+1:]
			_, err = p.Act(ctx, action)
		}
	}
	return err
}

// troubled returns the newest requests that went wrong at any proxy.
func (a pageActions) troubled(ctx context.Context) ([]api.Request, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	p, err := a.all()
	if err != nil {
		return nil, err
	}
	found, _, err := p.Explain(ctx, "")
	if err != nil {
		return nil, err
	}
	out := []api.Request{}
	for i := range found[:min(len(found), mostTroubled)] {
		out = append(out, pageRequest(&found[i]))
	}
	return out, nil
}

const mostTroubled = 50

// pageRequest returns what the page shows of a request: neither its query nor the client, as the page may be
// open to more people than the log.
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
	askTimeout    = 2 * time.Second // long enough for a failover
	changeTimeout = 10 * time.Second
)
