package admin

import (
	"net"
	"net/netip"
	"strings"
)

// knownHosts returns the names that requests may use, in lower case.
func knownHosts(cfg Config) map[string]bool {
	hosts := map[string]bool{"localhost": true}
	for _, h := range append([]string{cfg.Name}, cfg.Hosts...) {
		h = normalizeHost(h)
		if h != "" {
			hosts[h] = true
		}
	}
	return hosts
}

// isLocalHost reports whether a request's Host header names this machine. Any IP address is
// accepted: DNS rebinding needs a name, which an attacker points at this machine after the
// attacker's page has loaded.
func (s *Server) isLocalHost(hostport string) bool {
	host := normalizeHost(hostport)
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	return s.hosts[host] || strings.HasSuffix(host, ".localhost")
}

// normalizeHost returns a host in lower case, without port, brackets or trailing dot.
func normalizeHost(hostport string) string {
	host := hostport
	if h, port, err := net.SplitHostPort(hostport); err == nil && strings.Trim(port, "0123456789") == "" {
		host = h
	}
	host = strings.Trim(host, "[]")
	return strings.ToLower(strings.TrimSuffix(host, "."))
}
