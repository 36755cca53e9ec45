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

// maxResponseSize is the maximum size of a proxy's response, in bytes.
const maxResponseSize = 16 << 20

// Errors that the methods of Client wrap.
var (
	ErrNoProxy          = errors.New("no proxy responds")
	ErrNoBackend        = errors.New("no proxy has such a backend")
	ErrAmbiguousBackend = errors.New("several services have a backend with that name")
)

// Addr is the admin listener of one proxy.
type Addr struct {
	Name  string
	Admin string // host:port, or empty if the proxy has no admin listener
}

// Client reads the state of all proxies of a cluster and changes their backends:
//
//	pingd servers ──▶ admin listeners of the proxies, all at once
//	pingd drain   ──▶ /pingd/proxy/servers/* in the store, which every proxy watches
//
// Without a store there is only one proxy, and changes go to its admin listener. The methods are
// safe for concurrent use once the fields are set.
type Client struct {
	Proxies []Addr
	Secrets []string // operator passwords to try; empty if none is needed
	// Dial opens connections without TLS. If it is nil, net/http's default is used.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// DialTLS opens TLS connections. If it is nil, TLS is not used.
	DialTLS func(ctx context.Context, network, addr string) (net.Conn, error)
	// Store holds the state that the proxies share. If it is nil, changes go to the first proxy.
	Store peers.Store
}

// BackendRow holds the status of one backend at each proxy.
type BackendRow struct {
	Service string                         `json:"service"`
	Name    string                         `json:"name"`
	Seen    map[string]proxy.BackendStatus `json:"seen"` // by proxy name
}

// Backends returns the backends of all services, sorted, and the errors of the proxies that did not
// respond, by name. It fails only if no proxy responds.
func (p *Client) Backends(ctx context.Context) (rows []BackendRow, failed map[string]error, err error) {
	responses := make([][]proxy.BackendStatus, len(p.Proxies))
	failed, err = p.queryAll(ctx, func(ctx context.Context, i int, to Addr) error {
		return p.Do(ctx, to, http.MethodGet, "/proxy/servers", nil, &responses[i])
	})
	if err != nil {
		return nil, failed, err
	}
	rowIndex := map[[2]string]int{}
	for i, list := range responses {
		for _, b := range list {
			key := [2]string{b.Service, b.Name}
			n, known := rowIndex[key]
			if !known {
				n = len(rows)
				rowIndex[key] = n
				rows = append(rows, BackendRow{Service: b.Service, Name: b.Name, Seen: map[string]proxy.BackendStatus{}})
			}
			rows[n].Seen[p.Proxies[i].Name] = b
		}
	}
	slices.SortFunc(rows, func(a, b BackendRow) int {
		return cmp.Or(strings.Compare(a.Service, b.Service), strings.Compare(a.Name, b.Name))
	})
	return rows, failed, nil
}

// Explain returns the recorded requests with the given ID, newest first. If id is empty, it returns
// the recent requests that failed or were slow.
func (p *Client) Explain(ctx context.Context, id string) (found []proxy.Request, failed map[string]error, err error) {
	responses := make([][]proxy.Request, len(p.Proxies))
	failed, err = p.queryAll(ctx, func(ctx context.Context, i int, to Addr) error {
		return p.Do(ctx, to, http.MethodGet, "/proxy/explain?id="+url.QueryEscape(id), nil, &responses[i])
	})
	for i, list := range responses {
		for _, r := range list {
			r.Proxy = cmp.Or(r.Proxy, p.Proxies[i].Name)
			found = append(found, r)
		}
	}
	slices.SortFunc(found, func(a, b proxy.Request) int { return b.Time.Compare(a.Time) })
	return found, failed, err
}

// Act applies an action, such as draining a backend, at all proxies. It returns the name of the
// backend's service, which is the group of backends that it belongs to.
func (p *Client) Act(ctx context.Context, a proxy.Action) (service string, err error) {
	rows, _, err := p.Backends(ctx)
	if err != nil {
		return "", err
	}
	a.Service, err = serviceOf(rows, a.Service, a.Server)
	if err != nil {
		return "", err
	}
	if p.Store == nil {
		return a.Service, p.Do(ctx, p.Proxies[0], http.MethodPost, "/proxy/servers", a, nil)
	}
	return a.Service, peers.UpdateOverride(ctx, p.Store, a.Service, a.Server, func(o upstream.Override) (upstream.Override, error) { return a.Apply(o) })
}

// serviceOf returns the service that has the named backend. service may be empty if only one
// service has a backend with that name.
func serviceOf(rows []BackendRow, service, backend string) (found string, err error) {
	for _, r := range rows {
		if r.Name != backend || (service != "" && r.Service != service) {
			continue
		}
		if found != "" {
			return "", fmt.Errorf("backend %q: %w: %s, %s", backend, ErrAmbiguousBackend, found, r.Service)
		}
		found = r.Service
	}
	if found == "" {
		return "", fmt.Errorf("backend %q: %w", backend, ErrNoBackend)
	}
	return found, nil
}

// queryAll calls query for all proxies concurrently, and returns the errors by proxy name. It fails
// only if every call fails. Once one proxy has responded, queryAll waits for the others only while
// they pass health checks, so a frozen proxy causes little delay and a slow proxy is not cut off.
func (p *Client) queryAll(ctx context.Context, query func(ctx context.Context, i int, to Addr) error) (failed map[string]error, err error) {
	errs := make([]error, len(p.Proxies))
	responded := make(chan struct{})
	noteResponse := sync.OnceFunc(func() { close(responded) })
	var wg sync.WaitGroup
	for i, to := range p.Proxies {
		ctx, cancel := context.WithCancelCause(ctx)
		wg.Go(func() {
			defer cancel(nil)
			errs[i] = query(ctx, i, to)
			if errs[i] == nil {
				noteResponse()
			} else if errors.Is(context.Cause(ctx), errUnresponsive) {
				errs[i] = fmt.Errorf("query %s: %w", to.Admin, errUnresponsive)
			}
		})
		wg.Go(func() {
			select {
			case <-responded:
				cancel(p.watchLiveness(ctx, to))
			case <-ctx.Done():
			}
		})
	}
	wg.Wait()
	failed = map[string]error{}
	for i, to := range p.Proxies {
		if errs[i] != nil {
			failed[to.Name] = errs[i]
		}
	}
	if len(failed) == len(p.Proxies) {
		return failed, errors.Join(append([]error{ErrNoProxy}, errs...)...)
	}
	return failed, nil
}

// The interval and timeout of the health checks for a proxy whose response is late.
const (
	livenessInterval = 100 * time.Millisecond
	livenessTimeout  = 800 * time.Millisecond
)

var errUnresponsive = fmt.Errorf("no response to a health check within %s", livenessTimeout)

// watchLiveness checks a proxy's health repeatedly. It returns errUnresponsive when a check times
// out, or nil when ctx ends.
func (p *Client) watchLiveness(ctx context.Context, to Addr) error {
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
			return errUnresponsive
		}
	}
}

// Do sends a request to an admin listener. Unless they are nil, in is sent as the JSON body and the
// JSON response is decoded into out.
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
		return fmt.Errorf("query %s: %w", to.Admin, err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := adminclient.WithSecrets(transport, p.Secrets).RoundTrip(req)
	if err != nil {
		return fmt.Errorf("query %s: %w", to.Admin, err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseSize))
	switch {
	case err != nil:
		return fmt.Errorf("read response from %s: %w", to.Admin, err)
	case resp.StatusCode >= 300:
		return fmt.Errorf("query %s: %s: %s", to.Admin, resp.Status, strings.TrimSpace(string(text)))
	case out == nil:
		return nil
	}
	if err := json.Unmarshal(text, out); err != nil {
		return fmt.Errorf("read response from %s: %w", to.Admin, err)
	}
	return nil
}

// Closures returns the hosts and paths that are closed for maintenance, as reported by the first
// proxy that responds, and that proxy's address.
func (p *Client) Closures(ctx context.Context) (source Addr, list []proxy.Closure, err error) {
	responses := make([][]proxy.Closure, len(p.Proxies))
	failed, err := p.queryAll(ctx, func(ctx context.Context, i int, to Addr) error {
		return p.Do(ctx, to, http.MethodGet, "/proxy/maintenance", nil, &responses[i])
	})
	if err != nil {
		return source, nil, err
	}
	i := slices.IndexFunc(p.Proxies, func(a Addr) bool { return failed[a.Name] == nil })
	return p.Proxies[i], responses[i], nil
}
