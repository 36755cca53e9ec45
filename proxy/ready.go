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
		if directErr = d.Serves(); directErr == nil {
			return nil
		}
	}
	servers := 0
	for _, service := range p.services {
		if p.directOnly(service.Name) {
			continue
		}
		for _, m := range service.Set.Servers() {
			servers++
			state := m.State()
			usable := state == health.Up || state == health.Refusing
			if usable && !m.Draining() && m.View().Weight > 0 {
				return nil
			}
		}
	}
	needsNoBackend := func(r Route) bool { return r.Files != nil || (r.Rules != nil && r.Rules.Own != nil) }
	if servers == 0 && slices.ContainsFunc(p.cfg.Routes, needsNoBackend) {
		return nil
	}
	if directErr != nil {
		return directErr
	}
	if servers == 0 {
		return errNoServers
	}
	return fmt.Errorf("none of its %d backends is up; pingd servers shows why", servers)
}
