package proxy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"pingd/proxy/peers"
	"pingd/proxy/router"
	"pingd/proxy/upstream"
)

// Store is the store that proxies share; see its methods.
type Store = peers.Store

// Override is an operator's setting for a server; see its fields.
type Override = upstream.Override

// Errors of Override.
var (
	// ErrNoServer is returned if no service has the server.
	ErrNoServer = errors.New("no service has such a server")
	// ErrWhich is returned if several services have a server of that name.
	ErrWhich = errors.New("several services have a server of that name")
)

// Override sets the override of a server and replaces an earlier one. With a store it
// applies to all proxies that share it, otherwise to this one until it stops. service may
// be empty if only one has a server of that name. The zero Override removes the setting.
func (p *Proxy) Override(ctx context.Context, service, server string, o Override) error {
	found, err := p.findService(service, server)
	if err != nil {
		return err
	}
	if p.sync != nil {
		return p.sync.Override(ctx, found, server, o)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.overrides[found] == nil {
		p.overrides[found] = map[string]Override{}
	}
	// The set keeps the map, so it must not be changed.
	own := map[string]Override{server: o}
	for name, other := range p.overrides[found] {
		if name != server {
			own[name] = other
		}
	}
	p.overrides[found] = own
	p.service(Service{Name: found}).Set.Override(own)
	return nil
}

// findService returns the service that has a server. service may be empty if only one has
// it.
func (p *Proxy) findService(service, server string) (string, error) {
	found := ""
	for _, s := range p.services {
		if service != "" && s.Name != service || !s.Set.Has(server) {
			continue
		}
		if found != "" {
			return "", fmt.Errorf("server %q: %w (%s, %s)", server, ErrWhich, found, s.Name)
		}
		found = s.Name
	}
	if found == "" {
		return "", fmt.Errorf("server %q: %w", server, ErrNoServer)
	}
	return found, nil
}

// Decided returns the override of a server.
func (p *Proxy) OverrideOf(service, server string) Override {
	for _, s := range p.services {
		if s.Name == service {
			return s.Set.OverrideOf(server)
		}
	}
	return Override{}
}

// Settle waits until the servers of every service are known and checked once, and returns
// true. It returns false if ctx ends first.
func (p *Proxy) Settle(ctx context.Context) bool {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	awaits := p.cfg.AwaitsBackends
	unsettled := func(s *router.Service) bool { return !s.Set.Settled() && (awaits == nil || !s.Set.Empty()) }
	inactive := func(d directPort) bool { return !d.Active() }
	for awaits != nil && awaits() || slices.ContainsFunc(p.services, unsettled) || slices.ContainsFunc(p.directPorts, inactive) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// CloseTunnels closes the connections of the TCP mode and upgraded connections such as WebSockets, and
// those that are opened later. It shortens a stop that has begun.
func (p *Proxy) CloseTunnels() {
	for _, t := range p.tcps {
		t.server.cutAll()
	}
	p.perConn.CloseTunnels()
}

// mostTroubled is how many requests Explain returns without an ID.
const mostTroubled = 50

// Explain returns the recorded requests with an ID, the latest first. Without one it returns the newest
// that failed, were retried or were slow.
func (p *Proxy) Explain(id string) []Request {
	p.mu.Lock()
	rings := slices.Clone(p.histories)
	p.mu.Unlock()
	found := []Request{}
	for _, g := range rings {
		if id == "" {
			found = append(found, g.Troubled(mostTroubled)...)
		} else {
			found = append(found, g.Find(id)...)
		}
	}
	slices.SortFunc(found, func(a, b Request) int { return b.Time.Compare(a.Time) })
	if id == "" {
		found = found[:min(len(found), mostTroubled)]
	}
	for i := range found {
		found[i].Proxy = p.cfg.Name
	}
	return found
}

// Action is the body of a POST to /servers.
type Action struct {
	// Service is the name of the service; empty if only one has the server.
	Service string `json:"service"`
	// Server is the name of the server.
	Server string `json:"server"`
	// Do is drain, ready or weight.
	Do string `json:"do"`
	// Weight is the weight to set, 0 to 256; -1 restores the server's own.
	Weight int `json:"weight"`
}

// Act executes a: drain stops new requests to a server, ready allows them again, weight
// sets its weight.
func (p *Proxy) Act(ctx context.Context, a Action) error {
	service, err := p.findService(a.Service, a.Server)
	if err != nil {
		return err
	}
	o, err := a.Apply(p.OverrideOf(service, a.Server))
	if err != nil {
		return err
	}
	return p.Override(ctx, service, a.Server, o)
}

// Apply returns o changed by a.
func (a Action) Apply(o Override) (Override, error) {
	switch a.Do {
	case "drain":
		o.Drain = true
	case "ready":
		o.Drain = false
	case "weight":
		if a.Weight < -1 || a.Weight > 256 {
			return o, fmt.Errorf("weight %d is not from 0 to 256: %w", a.Weight, errAction)
		}
		o.Weight, o.Weighted = max(a.Weight, 0), a.Weight >= 0
	default:
		return o, fmt.Errorf("%q is none of drain, ready and weight: %w", a.Do, errAction)
	}
	return o, nil
}

var errAction = errors.New("not an action")

// maxAction is the largest body of a POST.
const maxAction = 64 << 10

// API returns the handler of the operators' API, to be mounted without a trailing slash:
//
//	GET  /servers           the services' servers as in Status.Backends
//	POST /servers           an Action; 204 once it is stored
//	GET  /explain?id=ID     the Requests with that ID; without it the newest that went wrong
//	GET  /maintenance       the Closures
//	POST /maintenance       a Maintenance; 204 once it is stored
//
// Access control is up to the caller.
func (p *Proxy) API() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /servers", func(w http.ResponseWriter, _ *http.Request) { answer(w, p.Status().(Status).Backends) })
	mux.HandleFunc("GET /explain", func(w http.ResponseWriter, r *http.Request) { answer(w, p.Explain(r.URL.Query().Get("id"))) })
	mux.HandleFunc("POST /servers", func(w http.ResponseWriter, r *http.Request) {
		var a Action
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxAction)).Decode(&a); err != nil {
			http.Error(w, "not an action: "+err.Error(), http.StatusBadRequest)
			return
		}
		switch err := p.Act(r.Context(), a); {
		case err == nil:
			w.WriteHeader(http.StatusNoContent)
		case errors.Is(err, ErrNoServer):
			http.Error(w, err.Error(), http.StatusNotFound)
		case errors.Is(err, ErrWhich), errors.Is(err, errAction):
			http.Error(w, err.Error(), http.StatusBadRequest)
		default:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	p.maintenanceAPI(mux)
	return mux
}

func answer(w http.ResponseWriter, v any) {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(append(text, '\n')) // the client may have disconnected
}
