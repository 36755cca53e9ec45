// Package proxyadmin is a client for the admin listeners of all proxies of a cluster. The
// subcommands and the monitor page use it to list backends, change them and look up requests.
package proxyadmin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"pingd/monitor/adminclient"
	"pingd/proxy"
	"pingd/proxy/peers"
	"pingd/proxy/upstream"
)

// maxProxyAnswer bounds the size of one answer of a proxy, in bytes.
const maxProxyAnswer = 16 << 20

var (
	ErrNoProxy     = errors.New("no proxy answers")
	ErrNoServer    = errors.New("no proxy has such a server")
	ErrWhichServer = errors.New("several services have a server of that name")
)

// Addr is the admin listener of one proxy.
type Addr struct {
	Name  string
	Admin string // host:port; empty: it has none
}

// Client reads the state of all proxies of a cluster, and changes their servers:
//
//	pingd servers ──▶ admin listeners of the proxies, all at once
//	pingd drain   ──▶ /pingd/proxy/servers/* in the store, which every proxy watches
//
// Without a store there is one proxy, and its admin listener takes the changes. The
// methods are safe for concurrent use once the fields are set.
type Client struct {
	Proxies []Addr
	Secrets []string // passwords of operators; none: the admin listeners have none
	// Dial opens connections to admin listeners without TLS; nil: the default of net/http.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// DialTLS opens TLS connections to admin listeners; nil: they do not use TLS.
	DialTLS func(ctx context.Context, network, addr string) (net.Conn, error)
	// Store holds the state that proxies share; nil: changes go to the only proxy.
	Store peers.Store
}

// ServerRow is a server as the proxies see it.
type ServerRow struct {
	Service string                         `json:"service"`
	Name    string                         `json:"name"`
	Seen    map[string]proxy.BackendStatus `json:"seen"` // by proxy
}

// Servers returns the servers of all services, sorted, and the errors of proxies that did
// not answer, by name. It fails if no proxy answers.
func (p *Client) Servers(ctx context.Context) (rows []ServerRow, silent map[string]error, err error) {
	answers := make([][]proxy.BackendStatus, len(p.Proxies))
	silent, err = p.each(ctx, func(ctx context.Context, i int, to Addr) error {
		return p.Do(ctx, to, http.MethodGet, "/proxy/servers", nil, &answers[i])
	})
	if err != nil {
		return nil, silent, err
	}
	at := map[[2]string]int{}
	for i, list := range answers {
		for _, b := range list {
			key := [2]string{b.Service, b.Name}
			n, known := at[key]
			if !known {
				n = len(rows)
				at[key] = n
				rows = append(rows, ServerRow{b.Service, b.Name, map[string]proxy.BackendStatus{}})
			}
			rows[n].Seen[p.Proxies[i].Name] = b
		}
	}
	slices.SortFunc(rows, func(a, b ServerRow) int {
		return cmp.Or(strings.Compare(a.Service, b.Service), strings.Compare(a.Name, b.Name))
	})
	return rows, silent, nil
}

// Explain returns the recorded requests with an id, the latest first.
func (p *Client) Explain(ctx context.Context, id string) (found []proxy.Request, silent map[string]error, err error) {
	answers := make([][]proxy.Request, len(p.Proxies))
	silent, err = p.each(ctx, func(ctx context.Context, i int, to Addr) error {
		return p.Do(ctx, to, http.MethodGet, "/proxy/explain?id="+url.QueryEscape(id), nil, &answers[i])
	})
	for i, list := range answers {
		for _, r := range list {
			r.Proxy = cmp.Or(r.Proxy, p.Proxies[i].Name)
			found = append(found, r)
		}
	}
	slices.SortFunc(found, func(a, b proxy.Request) int { return b.Time.Compare(a.Time) })
	return found, silent, err
}

// Act applies a at all proxies, and returns the service of the server.
func (p *Client) Act(ctx context.Context, a proxy.Action) (service string, err error) {
	rows, _, err := p.Servers(ctx)
	if err != nil {
		return "", err
	}
	if a.Service, err = serviceOf(rows, a.Service, a.Server); err != nil {
		return "", err
	}
	if p.Store == nil {
		return a.Service, p.Do(ctx, p.Proxies[0], http.MethodPost, "/proxy/servers", a, nil)
	}
	return a.Service, peers.UpdateOverride(ctx, p.Store, a.Service, a.Server, func(o upstream.Override) (upstream.Override, error) { return a.Apply(o) })
}

// serviceOf returns the service that has the server; service may be empty if only one has
// a server of that name.
func serviceOf(rows []ServerRow, service, server string) (found string, err error) {
	for _, r := range rows {
		if r.Name != server || service != "" && r.Service != service {
			continue
		}
		if found != "" {
			return "", fmt.Errorf("server %q: %w: %s, %s", server, ErrWhichServer, found, r.Service)
		}
		found = r.Service
	}
	if found == "" {
		return "", fmt.Errorf("server %q: %w", server, ErrNoServer)
	}
	return found, nil
}

// each calls ask for all proxies at once. It fails if every call does. Once a proxy has responded, each
// waits for the others only as long as they show that they are alive.
func (p *Client) each(ctx context.Context, ask func(ctx context.Context, i int, to Addr) error) (silent map[string]error, err error) {
	errs := make([]error, len(p.Proxies))
	responded := make(chan struct{})
	noteResponse := sync.OnceFunc(func() { close(responded) })
	var wg sync.WaitGroup
	for i, to := range p.Proxies {
		ctx, cancel := context.WithCancelCause(ctx)
		wg.Go(func() {
			defer cancel(nil)
			errs[i] = ask(ctx, i, to)
			if errs[i] == nil {
				noteResponse()
			} else if errors.Is(context.Cause(ctx), errSilentProxy) {
				errs[i] = fmt.Errorf("ask %s: %w", to.Admin, errSilentProxy)
			}
		})
		wg.Go(func() {
			select {
			case <-responded:
				cancel(p.awaitSilence(ctx, to))
			case <-ctx.Done():
			}
		})
	}
	wg.Wait()
	silent = map[string]error{}
	for i, to := range p.Proxies {
		if errs[i] != nil {
			silent[to.Name] = errs[i]
		}
	}
	if len(silent) == len(p.Proxies) {
		return silent, errors.Join(append([]error{ErrNoProxy}, errs...)...)
	}
	return silent, nil
}

// Times of the health checks of a proxy whose response is late.
const (
	livenessInterval = 100 * time.Millisecond
	livenessTimeout  = 800 * time.Millisecond
)

var errSilentProxy = fmt.Errorf("no response to a health check within %s", livenessTimeout)

// awaitSilence returns errSilentProxy when a health check of a proxy times out, or nil when ctx ends.
func (p *Client) awaitSilence(ctx context.Context, to Addr) error {
	for {
		select {
		case <-time.After(livenessInterval):
		case <-ctx.Done():
			return nil
		}
		check, cancel := context.WithTimeout(ctx, livenessTimeout)
		err := p.Do(check, to, http.MethodGet, "/healthz", nil, nil)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			return errSilentProxy
		}
	}
}

// Do sends a request to a proxy; in is sent and out received as JSON unless nil.
func (p *Client) Do(ctx context.Context, to Addr, method, path string, in, out any) error {
	if to.Admin == "" {
		return fmt.Errorf("proxy %s has no admin listener", to.Name)
	}
	scheme := "http"
	transport := &http.Transport{DisableKeepAlives: true, DialContext: p.Dial, DialTLSContext: p.DialTLS}
	defer transport.CloseIdleConnections()
	if p.DialTLS != nil {
		scheme = "https"
	}
	var body bytes.Buffer
	if in != nil {
		if err := json.NewEncoder(&body).Encode(in); err != nil {
			return fmt.Errorf("encode for %s: %w", to.Admin, err)
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, scheme+"://"+to.Admin+path, &body)
	if err != nil {
		return fmt.Errorf("ask %s: %w", to.Admin, err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := adminclient.LoggedIn(transport, p.Secrets).RoundTrip(req)
	if err != nil {
		return fmt.Errorf("ask %s: %w", to.Admin, err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxProxyAnswer))
	switch {
	case err != nil:
		return fmt.Errorf("read answer of %s: %w", to.Admin, err)
	case resp.StatusCode >= 300:
		return fmt.Errorf("ask %s: %s: %s", to.Admin, resp.Status, strings.TrimSpace(string(text)))
	case out == nil:
		return nil
	}
	if err := json.Unmarshal(text, out); err != nil {
		return fmt.Errorf("read answer of %s: %w", to.Admin, err)
	}
	return nil
}

// Closed returns what is closed for maintenance, and the proxy that says so.
func (p *Client) Closed(ctx context.Context) (by Addr, list []proxy.Closure, err error) {
	answers := make([][]proxy.Closure, len(p.Proxies))
	silent, err := p.each(ctx, func(ctx context.Context, i int, to Addr) error {
		return p.Do(ctx, to, http.MethodGet, "/proxy/maintenance", nil, &answers[i])
	})
	if err != nil {
		return by, nil, err
	}
	i := slices.IndexFunc(p.Proxies, func(a Addr) bool { return silent[a.Name] == nil })
	return p.Proxies[i], answers[i], nil
}
