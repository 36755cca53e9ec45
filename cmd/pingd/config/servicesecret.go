package config

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// mayUseServiceSecret reports whether a subcommand without a secret of its own logs in with
// ServiceSecret, so that root needs no flag on a machine that runs the service. A login reveals the
// secret, so every address of the command must be this machine or be named in ServiceConfig.
func (o *Options) mayUseServiceSecret(src Sources) bool {
	_, hasAdminFile := o.Given["admin-secret-file"]
	_, hasAppFile := o.Given["app-secret-file"]
	hasVariable := slices.ContainsFunc(src.Environ, func(kv string) bool {
		name, value, _ := strings.Cut(kv, "=")
		return value != "" && (name == "PINGD_ADMIN_SECRET" || name == "PINGD_APP_SECRET")
	})
	if o.Command == "" || src.ReadFile == nil || o.SecretFile != "" || hasAdminFile || hasAppFile || hasVariable {
		return false
	}
	if o.Config == ServiceConfig {
		return true
	}
	serviceNodes := serviceJoinAddrs(src)
	belongsToService := func(addr, defaultPort string) bool {
		host, port, _ := net.SplitHostPort(addr)
		return slices.Contains(serviceNodes, addr) || port == defaultPort && (isThisMachine(host, src) || slices.Contains(serviceNodes, withPort(host)))
	}
	for _, addr := range o.JoinAddrs() {
		if !belongsToService(addr, DefaultRedisPort) {
			return false
		}
	}
	_, adminPort, _ := net.SplitHostPort(defaultOf("admin-addr"))
	return belongsToService(o.HostPort(o.AdminAddr), adminPort)
}

// serviceJoinAddrs returns the addresses that the setting join of ServiceConfig names.
func serviceJoinAddrs(src Sources) (addrs []string) {
	text, err := src.ReadFile(ServiceConfig)
	if err != nil {
		return nil
	}
	settings, _ := ParseFile(ServiceConfig, string(text)) // the service reports mistakes
	for _, s := range settings {
		if s.Key != "join" {
			continue
		}
		for node := range strings.SplitSeq(s.Value, ",") {
			addrs = append(addrs, withPort(strings.TrimSpace(node)))
		}
	}
	return addrs
}

// isThisMachine reports whether a host is a loopback address or this machine's name.
func isThisMachine(host string, src Sources) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.IsLoopback() || ip.IsUnspecified()
	}
	own := "localhost"
	if src.HostName != nil {
		own, _ = src.HostName() // without a name, only localhost counts
	}
	return host != "" && (strings.EqualFold(host, "localhost") || strings.EqualFold(host, own))
}
