package proxy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"pingd/proxy/router"
)

// Closure is a host and path, in its field At, that is closed for maintenance. Requests for it get
// status 503.
type Closure = router.Closure

// Maintenance is the body of a POST to /maintenance.
type Maintenance struct {
	Closure
	// Open ends the maintenance of At, or all maintenance if At is empty.
	Open bool `json:"open,omitempty"`
}

// errInvalidClosure is returned for an invalid Closure.
var errInvalidClosure = errors.New("invalid maintenance request")

// Maintain closes a host and path for maintenance, or reopens it. With a store, the change applies
// to all proxies. Otherwise it applies to this proxy until it exits.
func (p *Proxy) Maintain(ctx context.Context, m Maintenance) error {
	reopenAll := m.Open && m.At == ""
	if !reopenAll {
		c, err := m.Normalize()
		if err != nil {
			return fmt.Errorf("%w: %w", errInvalidClosure, err)
		}
		m.Closure = c
	}
	if p.peerSync != nil {
		return p.maintainInStore(ctx, m)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// Keep the closures of other hosts and paths, unless all are being reopened.
	var closures []Closure
	for _, c := range p.router.Closures() {
		if c.At != m.At && m.At != "" {
			closures = append(closures, c)
		}
	}
	if !m.Open {
		closures = append(closures, m.Closure)
	}
	return errors.Join(p.router.SetClosures(closures)...)
}

// maintainInStore implements Maintain for proxies that share a store.
func (p *Proxy) maintainInStore(ctx context.Context, m Maintenance) error {
	switch {
	case !m.Open:
		return p.peerSync.CloseSite(ctx, m.Closure)
	case m.At != "":
		return p.peerSync.OpenSite(ctx, m.At)
	}
	for _, c := range p.router.Closures() {
		if err := p.peerSync.OpenSite(ctx, c.At); err != nil {
			return err
		}
	}
	return nil
}

// addMaintenanceAPI adds GET and POST /maintenance to the operators' API.
func (p *Proxy) addMaintenanceAPI(mux *http.ServeMux) {
	mux.HandleFunc("GET /maintenance", func(w http.ResponseWriter, _ *http.Request) {
		list := slices.Clone(p.router.Closures())
		slices.SortFunc(list, func(a, b Closure) int { return cmp.Compare(a.At, b.At) })
		writeJSON(w, list)
	})
	mux.HandleFunc("POST /maintenance", func(w http.ResponseWriter, r *http.Request) {
		var m Maintenance
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxAPIBody)).Decode(&m); err != nil {
			http.Error(w, "invalid maintenance request: "+err.Error(), http.StatusBadRequest)
			return
		}
		switch err := p.Maintain(r.Context(), m); {
		case err == nil:
			w.WriteHeader(http.StatusNoContent)
		case errors.Is(err, errInvalidClosure):
			http.Error(w, err.Error(), http.StatusBadRequest)
		default:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
}
