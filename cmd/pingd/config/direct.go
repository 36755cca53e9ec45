package config

import (
	"net/netip"
	"slices"
	"strings"

	"pingd/proxy/direct"
	"pingd/proxy/router"
	"pingd/proxy/vip"
)

// DirectPorts returns the ports of a virtual IP address that use direct server return, in which
// backends reply to clients without going through the proxy.
func (o *Options) DirectPorts(ip netip.Addr) (ports []uint16) {
	for _, l := range o.TCPListeners() {
		if l.Direct.Addr() == ip {
			ports = append(ports, l.Direct.Port())
		}
	}
	return ports
}

// DirectBackendAddresses returns the valid addresses of --direct-backend.
func (o *Options) DirectBackendAddresses() (list []netip.Addr) {
	for _, text := range o.DirectBackend {
		if ip, ok := parseDirectBackend(text); ok {
			list = append(list, ip)
		}
	}
	return list
}

// parseDirectBackend parses an IP address. Like --vip, it accepts a prefix length.
func parseDirectBackend(text string) (netip.Addr, bool) {
	a, err := vip.ParseAddress(text)
	return a.Addr(), err == nil && !a.Addr().Is4In6()
}

// checkDirectReturn validates --direct-backend and the --proxy-tcp listeners with return=direct. A
// listener's Direct is the virtual address and port that it serves, and is invalid without
// return=direct.
func (v *validator) checkDirectReturn() {
	o := v.options
	for _, text := range o.DirectBackend {
		if ip, ok := parseDirectBackend(text); !ok {
			v.invalid("direct-backend", strings.Join(o.DirectBackend, ","), "must be a virtual address, without a port", "10.0.0.100")
		} else if o.Starts(Proxy) && len(o.DirectPorts(ip)) > 0 {
			v.report(v.format("direct-backend", text), "is not needed: a proxy with return=direct configures its own machine if that machine is a backend", "leave it out")
		}
	}
	virtualAddrs, err := o.VirtualAddresses()
	if err != nil || !o.Starts(Proxy) {
		return
	}
	for i, text := range o.ProxyTCP {
		_, spec, err := router.ParseTCP(text)
		if err != nil || !spec.Direct.IsValid() {
			continue
		}
		where, ip := v.format("proxy-tcp", text), spec.Direct.Addr()
		if !slices.ContainsFunc(virtualAddrs, func(a vip.Address) bool { return a.Addr() == ip }) {
			v.report(where, "direct return needs a virtual address, and --vip does not name "+ip.String(), v.formatLike("proxy-tcp", "vip", ip.String()))
		}
		for j := range spec.Servers {
			if err := direct.CheckBackend(&spec.Servers[j], spec.Direct.Port()); err != nil {
				v.report(where, "backend "+spec.Servers[j].Name+": "+err.Error(), "without return=direct, pingd proxies the connections")
			}
		}
		for j, otherText := range o.ProxyTCP {
			addr, other, err := router.ParseTCP(otherText)
			listensAt, _ := netip.ParseAddrPort(addr)
			// Two direct listeners with the same address are reported once, at the later one. This
			// also keeps a listener from conflicting with itself.
			sameAddr := err == nil && listensAt == spec.Direct
			if sameAddr && (j < i || !other.Direct.IsValid()) {
				v.report(where, "has the same address as another --proxy-tcp, "+addr, "keep one of them")
			}
		}
	}
}
