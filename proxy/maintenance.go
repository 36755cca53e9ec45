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

// Closure is a part of the sites that is closed for maintenance; see its fields.
type Closure = router.Closure

// Maintenance is the body of a POST to /maintenance.
type Maintenance struct {
	Closure
	// Open ends the maintenance: of At, or of everything if that is empty.
	Open bool `json:"open,omitempty"`
}

// errClosure is returned for a Closure that is not valid.
var errClosure = errors.New("not a part of the sites")

// Maintain closes a part of the sites, or opens it again: with a store at all proxies that share it,
// otherwise at this one until it stops.
func (p *Proxy) Maintain(ctx context.Context, m Maintenance) error {
	if m.At != "" || !m.Open {
		c, err := m.Check()
		if err != nil {
			return fmt.Errorf("%w: %w", errClosure, err)
		}
		m.Closure = c
	}
	if p.sync != nil {
		return p.maintainAll(ctx, m)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	var now []Closure
	for _, c := range p.router.Closed() {
		if c.At != m.At && m.At != "" {
			now = append(now, c)
		}
	}
	if !m.Open {
		now = append(now, m.Closure)
	}
	return errors.Join(p.router.SetClosures(now)...)
}

// maintainAll is Maintain for all proxies that share the store.
func (p *Proxy) maintainAll(ctx context.Context, m Maintenance) error {
	switch {
	case !m.Open:
		return p.sync.CloseSite(ctx, m.Closure)
	case m.At != "":
		return p.sync.OpenSite(ctx, m.At)
	}
	for _, c := range p.router.Closed() {
		if err := p.sync.OpenSite(ctx, c.At); err != nil {
			return err
		}
	}
	return nil
}

// maintenanceAPI adds GET and POST /maintenance to the operators' API.
func (p *Proxy) maintenanceAPI(mux *http.ServeMux) {
	mux.HandleFunc("GET /maintenance", func(w http.ResponseWriter, _ *http.Request) {
		list := slices.Clone(p.router.Closed())
		slices.SortFunc(list, func(a, b Closure) int { return cmp.Compare(a.At, b.At) })
		answer(w, list)
	})
	mux.HandleFunc("POST /maintenance", func(w http.ResponseWriter, r *http.Request) {
		var m Maintenance
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxAction)).Decode(&m); err != nil {
			http.Error(w, "not a part of the sites: "+err.Error(), http.StatusBadRequest)
			return
		}
		switch err := p.Maintain(r.Context(), m); {
		case err == nil:
			w.WriteHeader(http.StatusNoContent)
		case errors.Is(err, errClosure):
			http.Error(w, err.Error(), http.StatusBadRequest)
		default:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
}
