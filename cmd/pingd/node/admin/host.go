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
		if h = bare(h); h != "" {
			hosts[h] = true
		}
	}
	return hosts
}

// isLocalHost reports whether a request's Host field names this machine. Any IP address does:
// a foreign page cannot come from this machine's address, but a foreign name can be made to
// resolve to it after its page has loaded.
func (s *Server) isLocalHost(hostport string) bool {
	host := bare(hostport)
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	return s.hosts[host] || strings.HasSuffix(host, ".localhost")
}

// bare returns a host in lower case, without port, brackets and final dot.
func bare(hostport string) string {
	host := hostport
	if h, port, err := net.SplitHostPort(hostport); err == nil && strings.Trim(port, "0123456789") == "" {
		host = h
	}
	host = strings.Trim(host, "[]")
	return strings.ToLower(strings.TrimSuffix(host, "."))
}
