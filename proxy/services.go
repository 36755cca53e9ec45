package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"

	"pingd/proxy/exchange"
	"pingd/proxy/fileserver"
	"pingd/proxy/router"
	"pingd/proxy/upstream"
)

// Balance is a load balancing algorithm; see ParseBalance.
type Balance = router.Balance

// ParseBalance parses the value of --balance. The error lists the algorithms.
func ParseBalance(text string) (Balance, error) { return router.ParseBalance(text) }

// Pattern is the host and path of a route.
type Pattern = router.Pattern

// Service is a group of interchangeable backends.
type Service struct {
	// Name identifies the service in the status, metrics, logs and commands.
	Name string
	// Source provides the backends.
	Source Source
	// Balance is the load balancing algorithm.
	Balance Balance
	// Cookie is the name of the sticky session cookie, or empty.
	Cookie string
}

// Route maps a host and path to a service. Routes whose services have the same name share one
// service, which the first of them defines.
type Route struct {
	Pattern Pattern
	// Service provides the backends. If it has no Source, the route uses the default service.
	Service Service
	// Rules, if not nil, modify requests and responses.
	Rules *Rules
	// If, when not nil, restricts the route to some of the requests that match Pattern.
	If *Conditions
	// Guard, if not nil, restricts who may use the route.
	Guard *Guard
	// Errors, if not empty, is the file or directory with this route's error pages. It overrides
	// Config.Errors.
	Errors string
	// Files, if not nil, configures static files, which take precedence over the backends.
	Files *Files
}

// Files configures the static files of a route.
type Files = fileserver.Config

// Guard configures the authentication and rate limit of a route.
type Guard = router.Guard

// Conditions restrict a route.
type Conditions = router.Conditions

// Rules modify the requests and responses of a route.
type Rules = exchange.Rules

// defaultServiceName is the default for Config.ServiceName.
const defaultServiceName = "default"

// buildRouter creates the HTTP services, beginning with the default service, and the router.
func (p *Proxy) buildRouter() (*router.Router, error) {
	cfg := &p.cfg
	routerConfig := router.Config{Limit: p.rateLimiter, RedirectPort: cfg.RedirectPort, Dial: cfg.Dial}
	if cfg.ACME != nil {
		routerConfig.Challenge = func(token string) (string, bool) { return p.acme.ChallengeResponse(token) }
	}
	routerConfig.Default = p.ensureService(cfg.defaultService())
	for _, r := range cfg.Routes {
		// Each route gets a copy of its service, which shares the backends but has the route's settings.
		service := *routerConfig.Default
		if r.Service.Source != nil {
			service = *p.ensureService(r.Service)
		}
		service.Rules = r.Rules
		service.Guard = r.Guard
		service.Errors = r.Errors
		service.Files = r.Files
		routerConfig.Routes = append(routerConfig.Routes, router.Route[*router.Service]{Pattern: r.Pattern, To: &service, If: r.If})
	}
	router, err := router.New(routerConfig)
	if err != nil {
		return nil, fmt.Errorf("proxy: %w", err)
	}
	p.router = router
	return router, nil
}

// ensureService returns the service named s.Name, and creates it from s if it does not exist.
func (p *Proxy) ensureService(s Service) *router.Service {
	for _, known := range p.services {
		if known.Name == s.Name {
			return known
		}
	}
	created := &router.Service{Name: s.Name, Balance: s.Balance, Cookie: s.Cookie}
	created.Set = upstream.NewSet(upstream.Config{
		Name:       s.Name,
		Balance:    s.Balance.New,
		StickyKeys: p.cfg.Secrets.Cluster,
		SlowStart:  p.cfg.SlowStart,
		Health:     p.cfg.Checks,
		Queue:      p.cfg.Queue,
		Hold:       p.cfg.Hold,
		Logger:     p.log.With("service", s.Name),
		Changed:    p.publishCheckResults,
		Spares:     p.spares,
		Checks:     p.checkSlots,
		Dial:       p.cfg.Dial,
		Watcher:    p.watcher,
		OwnerPort:  p.cfg.OwnerPort,
	})
	if list, ok := s.Source.(staticSource); ok && len(list) == 0 {
		created.Set.Update(nil) // mark the list as known, or the first request would wait for it
	}
	p.services = append(p.services, created)
	p.sources = append(p.sources, resolvingSource{Source: s.Source, lookup: p.cfg.Lookup, every: lookupEvery})
	return created
}

// sets returns the backend sets of all services.
func (p *Proxy) sets() (all []*upstream.Set) {
	for _, s := range p.services {
		all = append(all, s.Set)
	}
	return all
}

// SuspectHost tells the proxy that a host has probably failed, for example because it has stopped
// renewing its virtual address. The backends on that host get no requests until their checks pass
// again, unless their service has no other backend.
func (p *Proxy) SuspectHost(host, why string) {
	var backends []*upstream.Server
	for _, set := range p.sets() {
		backends = append(backends, set.Servers()...)
	}
	// Backends are compared by IP address. If host is a name, take its address from a backend that
	// is configured with that name.
	ip, _ := netip.ParseAddr(host)
	for _, backend := range backends {
		if name, _, _ := net.SplitHostPort(backend.Backend().Addr); name == host && backend.Resolved().IsValid() {
			ip = backend.Resolved().Addr()
		}
	}
	for _, backend := range backends {
		if ip.IsValid() && backend.Resolved().Addr() == ip {
			backend.Suspect(why)
		}
	}
}

// watchServices runs the health checks and sources of all services until ctx is done. It calls fail
// if a source fails.
func (p *Proxy) watchServices(ctx context.Context, fail context.CancelCauseFunc) {
	var wg sync.WaitGroup
	for i, s := range p.services {
		wg.Go(func() { s.Set.Run(ctx) })
		wg.Go(func() {
			if err := p.sources[i].Watch(ctx, s.Set.Update); err != nil && ctx.Err() == nil {
				fail(fmt.Errorf("watch the backends of %s: %w", s.Name, err))
			}
		})
	}
	wg.Wait()
}

// errIncompleteService is returned for a service that lacks a Source or a Name.
var errIncompleteService = errors.New("the service needs both a source of backends and a name")

// defaultService returns the service for requests that match no route.
func (c *Config) defaultService() Service {
	return Service{Name: c.ServiceName, Source: c.Source, Balance: c.Balance, Cookie: c.Cookie}
}
