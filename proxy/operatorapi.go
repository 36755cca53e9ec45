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

// Store is the replicated store through which the proxies of a cluster share their state.
type Store = peers.Store

// Override is an operator's setting for a backend: drained, or with another weight.
type Override = upstream.Override

// Errors of Proxy.Override.
var (
	// ErrNoServer is returned if no service has a backend with the given name.
	ErrNoServer = errors.New("no service has a backend with that name")
	// ErrAmbiguousServer is returned if several services have a backend with the given name.
	ErrAmbiguousServer = errors.New("several services have a backend with that name")
)

// Override replaces the override of a backend. The zero Override removes it. With a store, the
// change applies to all proxies. Otherwise it applies to this proxy until it exits. service may be
// empty if the backend's name is unique.
func (p *Proxy) Override(ctx context.Context, service, server string, o Override) error {
	serviceName, err := p.findService(service, server)
	if err != nil {
		return err
	}
	if p.peerSync != nil {
		return p.peerSync.Override(ctx, serviceName, server, o)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.overrides[serviceName] == nil {
		p.overrides[serviceName] = map[string]Override{}
	}
	// The service's upstream.Set keeps using the old map, so build a new map instead of modifying
	// it.
	updated := map[string]Override{server: o}
	for name, other := range p.overrides[serviceName] {
		if name != server {
			updated[name] = other
		}
	}
	p.overrides[serviceName] = updated
	p.ensureService(Service{Name: serviceName}).Set.Override(updated)
	return nil
}

// findService returns the name of the service that has the named backend. If service is not empty,
// only that service is considered.
func (p *Proxy) findService(service, server string) (string, error) {
	found := ""
	for _, s := range p.services {
		if (service != "" && s.Name != service) || !s.Set.Has(server) {
			continue
		}
		if found != "" {
			return "", fmt.Errorf("backend %q: %w (%s, %s)", server, ErrAmbiguousServer, found, s.Name)
		}
		found = s.Name
	}
	if found == "" {
		return "", fmt.Errorf("backend %q: %w", server, ErrNoServer)
	}
	return found, nil
}

// OverrideOf returns the current override of a backend.
func (p *Proxy) OverrideOf(service, server string) Override {
	for _, s := range p.services {
		if s.Name == service {
			return s.Set.OverrideOf(server)
		}
	}
	return Override{}
}

// Settle waits until the proxy is ready for traffic: every service has backends that have been
// checked once, and every port with direct server return is active. If Config.AwaitsBackends is
// set, Settle instead waits for backends only as long as that function reports that some are about
// to register, and after that accepts a service without backends. Settle returns false if ctx is
// done first.
func (p *Proxy) Settle(ctx context.Context) bool {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	awaitsBackends := p.cfg.AwaitsBackends
	unsettled := func(s *router.Service) bool {
		mayStayEmpty := awaitsBackends != nil && s.Set.Empty()
		return !s.Set.Settled() && !mayStayEmpty
	}
	inactive := func(d directPort) bool { return !d.Active() }
	mustWait := func() bool {
		if awaitsBackends != nil && awaitsBackends() {
			return true
		}
		return slices.ContainsFunc(p.services, unsettled) || slices.ContainsFunc(p.directPorts, inactive)
	}
	for mustWait() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// CloseTunnels closes all TCP proxy connections and upgraded connections such as WebSockets,
// including any that are opened later. It speeds up a shutdown that has already begun.
func (p *Proxy) CloseTunnels() {
	for _, t := range p.tcpPorts {
		t.proxy.abortAll()
	}
	p.perConn.CloseTunnels()
}

// maxTroubledRequests limits the result of Explain without an ID.
const maxTroubledRequests = 50

// Explain returns the recorded requests with the given ID, newest first. If id is empty, it returns
// the newest requests that failed, were retried or were slow.
func (p *Proxy) Explain(id string) []Request {
	p.mu.Lock()
	histories := slices.Clone(p.histories)
	p.mu.Unlock()
	found := []Request{}
	for _, history := range histories {
		if id == "" {
			found = append(found, history.Troubled(maxTroubledRequests)...)
		} else {
			found = append(found, history.Find(id)...)
		}
	}
	slices.SortFunc(found, func(a, b Request) int { return b.Time.Compare(a.Time) })
	if id == "" {
		found = found[:min(len(found), maxTroubledRequests)]
	}
	for i := range found {
		found[i].Proxy = p.cfg.Name
	}
	return found
}

// Action is the body of a POST to /servers.
type Action struct {
	// Service is the name of the service. It may be empty if the backend's name is unique.
	Service string `json:"service"`
	// Server is the name of the backend.
	Server string `json:"server"`
	// Do is drain, ready or weight.
	Do string `json:"do"`
	// Weight is the weight to set, from 0 to 256, or -1 to restore the configured weight.
	Weight int `json:"weight"`
}

// Act executes an action. "drain" stops new requests to a backend, "ready" allows them again, and
// "weight" sets the backend's weight.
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
		if a.Weight < -1 || a.Weight > 256 { // -1 restores the configured weight
			return o, fmt.Errorf("weight %d is not between 0 and 256: %w", a.Weight, errInvalidAction)
		}
		o.Weight, o.Weighted = max(a.Weight, 0), a.Weight >= 0
	default:
		return o, fmt.Errorf("%q is not drain, ready or weight: %w", a.Do, errInvalidAction)
	}
	return o, nil
}

var errInvalidAction = errors.New("invalid action")

// maxAPIBody limits the body of a POST.
const maxAPIBody = 64 << 10

// API returns the handler of the operators' API, to be mounted without a trailing slash:
//
//	GET  /servers           returns Status.Backends
//	POST /servers           executes an Action; responds with 204 once it is stored
//	GET  /explain?id=ID     returns the result of Explain
//	GET  /maintenance       returns the hosts and paths that are closed for maintenance
//	POST /maintenance       closes or reopens one (see Maintenance); responds with 204
//
// Access control is up to the caller.
func (p *Proxy) API() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /servers", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, p.Status().(Status).Backends) })
	mux.HandleFunc("GET /explain", func(w http.ResponseWriter, r *http.Request) { writeJSON(w, p.Explain(r.URL.Query().Get("id"))) })
	mux.HandleFunc("POST /servers", func(w http.ResponseWriter, r *http.Request) {
		var a Action
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxAPIBody)).Decode(&a); err != nil {
			http.Error(w, "invalid action: "+err.Error(), http.StatusBadRequest)
			return
		}
		switch err := p.Act(r.Context(), a); {
		case err == nil:
			w.WriteHeader(http.StatusNoContent)
		case errors.Is(err, ErrNoServer):
			http.Error(w, err.Error(), http.StatusNotFound)
		case errors.Is(err, ErrAmbiguousServer), errors.Is(err, errInvalidAction):
			http.Error(w, err.Error(), http.StatusBadRequest)
		default:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	p.addMaintenanceAPI(mux)
	return mux
}

func writeJSON(w http.ResponseWriter, v any) {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(append(text, '\n')) // the client may have disconnected
}
