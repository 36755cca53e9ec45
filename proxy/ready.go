package proxy

import (
	"errors"
	"fmt"
	"slices"

	"pingd/proxy/health"
)

var errNoServers = errors.New("it has no backends; name one with --backend=HOST:PORT, or register one with a key under --prefix")

// Ready implements the readiness check. It is like Serves, but always succeeds if
// Config.ReadyWithoutServers is set.
func (p *Proxy) Ready() error {
	if p.cfg.ReadyWithoutServers {
		return nil
	}
	return p.Serves()
}

// Serves returns nil if the proxy has at least one backend that can take requests, or needs no
// backends. Otherwise it returns the reason why every request fails.
func (p *Proxy) Serves() error {
	var directErr error
	for _, d := range p.directPorts {
		directErr = d.Serves()
		if directErr == nil {
			return nil
		}
	}
	backends := 0
	for _, service := range p.services {
		if p.directOnly(service.Name) {
			continue
		}
		for _, backend := range service.Set.Servers() {
			backends++
			state := backend.State()
			// A Refusing backend has just refused connections, but is not yet considered down.
			usable := state == health.Up || state == health.Refusing
			if usable && !backend.Draining() && backend.View().Weight > 0 {
				return nil
			}
		}
	}
	// Such a route serves static files, or has a response of its own: a redirect or a fixed text.
	needsNoBackend := func(r Route) bool { return r.Files != nil || (r.Rules != nil && r.Rules.Own != nil) }
	if backends == 0 && slices.ContainsFunc(p.cfg.Routes, needsNoBackend) {
		return nil
	}
	if directErr != nil {
		return directErr
	}
	if backends == 0 {
		return errNoServers
	}
	return fmt.Errorf("none of its %d backends is up; pingd servers shows why", backends)
}
