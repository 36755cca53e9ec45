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

// Service is a group of interchangeable servers.
type Service struct {
	// Name identifies the service in status, metrics, log and commands.
	Name string
	// Source lists the servers.
	Source Source
	// Balance is the load balancing algorithm.
	Balance Balance
	// Cookie is the name of the sticky session cookie (empty: none).
	Cookie string
}

// Route maps a host and path to a service. Routes whose services have the same name share
// the first one.
type Route struct {
	Pattern Pattern
	// Service has the servers; without a Source it is the default one.
	Service Service
	// Rules change the messages (nil: nothing does).
	Rules *Rules
	// If restricts the route (nil: it holds for all requests that match Pattern).
	If *Conditions
	// Guard restricts who may use the route (nil: nothing does).
	Guard *Guard
	// Errors is a directory of pages, or a page, for failures (empty: Config.Errors).
	Errors string
	// Files are served before the servers are asked (nil: none).
	Files *Files
}

// Files is a directory; see its fields.
type Files = fileserver.Config

// Guard is a file of users and a rate limit; see its fields.
type Guard = router.Guard

// Conditions restrict a route.
type Conditions = router.Conditions

// Rules change the messages of a route; see its fields.
type Rules = exchange.Rules

// defaultService is the default name of the default service.
const defaultService = "default"

// makeServices creates all services, the default one first, and the router.
func (p *Proxy) makeServices() (*router.Router, error) {
	cfg := &p.cfg
	dc := router.Config{Limit: p.limit, RedirectPort: cfg.RedirectPort, Dial: cfg.Dial}
	if cfg.ACME != nil {
		dc.Challenge = func(token string) (string, bool) { return p.acme.ChallengeResponse(token) }
	}
	dc.Default = p.service(cfg.service())
	for _, r := range cfg.Routes {
		to := *dc.Default
		if r.Service.Source != nil {
			to = *p.service(r.Service)
		}
		to.Rules, to.Guard, to.Errors, to.Files = r.Rules, r.Guard, r.Errors, r.Files
		dc.Routes = append(dc.Routes, router.Route[*router.Service]{Pattern: r.Pattern, To: &to, If: r.If})
	}
	router, err := router.New(dc)
	if err != nil {
		return nil, fmt.Errorf("proxy: %w", err)
	}
	p.router = router
	return router, nil
}

// service returns the service of that name, and creates it if necessary.
func (p *Proxy) service(s Service) *router.Service {
	for _, known := range p.services {
		if known.Name == s.Name {
			return known
		}
	}
	made := &router.Service{Name: s.Name, Balance: s.Balance, Cookie: s.Cookie}
	made.Set = upstream.NewSet(upstream.Config{
		Name: s.Name, Balance: s.Balance.New, StickyKeys: p.cfg.Secrets.Cluster, SlowStart: p.cfg.SlowStart,
		Health: p.cfg.Checks, Queue: p.cfg.Queue, Hold: p.cfg.Hold, Logger: p.log.With("service", s.Name), Changed: p.checksChanged, Spares: p.spares, Checks: p.checks,
		Dial: p.cfg.Dial, Watcher: p.watcher, OwnerPort: p.cfg.OwnerPort,
	})
	if list, ok := s.Source.(static); ok && len(list) == 0 {
		made.Set.Update(nil) // known before the first request, which would wait for a list otherwise
	}
	p.services = append(p.services, made)
	p.sources = append(p.sources, spread{s.Source, p.cfg.Lookup, lookupEvery})
	return made
}

// sets returns the sets of all services.
func (p *Proxy) sets() (all []*upstream.Set) {
	for _, s := range p.services {
		all = append(all, s.Set)
	}
	return all
}

// SuspectHost takes the backends on a host out of the rotation until their checks pass again, in each
// service that has another backend. It is for evidence from outside the proxy that the host has failed.
func (p *Proxy) SuspectHost(host, why string) {
	var servers []*upstream.Server
	for _, set := range p.sets() {
		servers = append(servers, set.Servers()...)
	}
	// Some backends may name the host, and others its IP address.
	ip, _ := netip.ParseAddr(host)
	for _, server := range servers {
		if name, _, _ := net.SplitHostPort(server.Backend().Addr); name == host && server.Resolved().IsValid() {
			ip = server.Resolved().Addr()
		}
	}
	for _, server := range servers {
		if ip.IsValid() && server.Resolved().Addr() == ip {
			server.Suspect(why)
		}
	}
}

// watchServices updates the servers of all services until ctx ends. It calls fail if a
// source fails.
func (p *Proxy) watchServices(ctx context.Context, fail context.CancelCauseFunc) {
	var wg sync.WaitGroup
	for i, s := range p.services {
		wg.Go(func() { s.Set.Run(ctx) })
		wg.Go(func() {
			if err := p.sources[i].Watch(ctx, s.Set.Update); err != nil && ctx.Err() == nil {
				fail(fmt.Errorf("watch servers of %s: %w", s.Name, err))
			}
		})
	}
	wg.Wait()
}

// errNoSource is returned for a service without a Source.
var errNoSource = errors.New("has no source of servers")

// service returns the default service.
func (c *Config) service() Service {
	return Service{Name: c.ServiceName, Source: c.Source, Balance: c.Balance, Cookie: c.Cookie}
}
