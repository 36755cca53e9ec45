package proxy

import (
	"fmt"
	"net/netip"
	"slices"

	"pingd/proxy/direct"
	"pingd/proxy/health"
	"pingd/proxy/upstream"
)

// Direct configures a port with direct server return; see package direct. The port belongs to a
// virtual address, an IP address that moves to another proxy if its holder fails.
type Direct struct {
	// Config is completed by New, which sets the backends, the store and the logger.
	direct.Config
	Service Service
}

// directPort is a running Direct.
type directPort struct {
	*direct.Balancer
	addr    netip.AddrPort
	service string
	// exclusive is true if no route or proxied port uses the service. The state of its backends is then
	// their state for direct return.
	exclusive bool
}

// addDirectPort creates the balancer of d and adds it to p.directPorts.
func (p *Proxy) addDirectPort(d Direct) error {
	name, set := d.Service.Name, p.ensureService(d.Service).Set
	cfg := d.Config
	cfg.Logger = p.log.With("service", name, "address", cfg.Addr)
	cfg.Backends = func() ([]direct.Backend, bool) { return directBackends(set) }
	if p.cfg.Store != nil {
		cfg.Store = p.cfg.Store
	}
	configured, _ := d.Service.Source.(staticSource)
	for _, b := range configured {
		addr, _ := netip.ParseAddrPort(b.Addr) // a host name is checked when it has been resolved
		cfg.Configured = append(cfg.Configured, direct.Backend{Backend: b, IP: plainIP(addr)})
	}
	balancer, err := direct.New(cfg)
	if err != nil {
		return fmt.Errorf("--proxy-tcp=%s: %w", cfg.Addr, err)
	}
	shared := name == p.cfg.ServiceName ||
		slices.ContainsFunc(p.cfg.Routes, func(r Route) bool { return r.Service.Name == name }) ||
		slices.ContainsFunc(p.cfg.TCP, func(t TCP) bool { return t.Service.Name == name })
	p.directPorts = append(p.directPorts, directPort{Balancer: balancer, addr: cfg.Addr, service: name, exclusive: !shared})
	return nil
}

// directBackends returns the backends of a set, and whether all of them have been health-checked.
func directBackends(set *upstream.Set) (list []direct.Backend, checked bool) {
	checked = set.Settled() // read first, so that the states below include the results
	for _, backend := range set.Servers() {
		view := backend.View()
		b := direct.Backend{Backend: *backend.Backend(), IP: plainIP(backend.Resolved()), Healthy: view.State == health.Up}
		b.Weight = view.Weight
		list = append(list, b)
	}
	return list, checked
}

// plainIP returns the IP address of addr without a zone and without the IPv4-in-IPv6 prefix.
func plainIP(addr netip.AddrPort) netip.Addr { return addr.Addr().Unmap().WithZone("") }

// directOnly reports whether a service is used only for direct return.
func (p *Proxy) directOnly(service string) bool {
	return slices.ContainsFunc(p.directPorts, func(d directPort) bool { return d.service == service && d.exclusive })
}

// addDirectStatus adds the connection counts and the probe result of direct server return to the
// status row of a backend. The probe is a test, in addition to the health check, of whether the
// backend accepts packets for the virtual address.
func (p *Proxy) addDirectStatus(row *BackendStatus) {
	for _, d := range p.directPorts {
		if d.service != row.Service {
			continue
		}
		status := d.Status(row.Name)
		row.Current += status.Open
		row.Requests += status.Total
		switch {
		case status.Problem == "":
		case status.Probed: // the probe found that direct return does not work with this backend
			row.Check += "; direct return: " + status.Problem
			if d.exclusive {
				row.State = health.Down.String()
			}
		case d.exclusive && row.State == health.Up.String(): // healthy, but not probed yet
			row.State = health.New.String()
		}
	}
}
