package proxy

import (
	"errors"
	"fmt"
	"slices"

	"pingd/proxy/health"
)

var errNoServers = errors.New("it has no server; --backend=HOST:PORT names one, a key below the prefix of --prefix registers one")

// Ready returns nil if the proxy can pass a request to any server, or else why every visitor
// gets 503.
func (p *Proxy) Ready() error {
	if p.cfg.ReadyWithoutServers {
		return nil
	}
	return p.Serves()
}

// Serves is Ready for a proxy that may also stand beside a store.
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
			if state := m.State(); (state == health.Up || state == health.Refusing) && !m.Draining() && m.View().Weight > 0 {
				return nil
			}
		}
	}
	serverless := func(r Route) bool { return r.Files != nil || r.Rules != nil && r.Rules.Own != nil }
	if servers == 0 && slices.ContainsFunc(p.cfg.Routes, serverless) {
		return nil
	}
	if directErr != nil {
		return directErr
	}
	if servers == 0 {
		return errNoServers
	}
	return fmt.Errorf("none of its %d servers is up; pingd servers shows why", servers)
}
