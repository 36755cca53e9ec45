package config

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// mayUseServiceSecret reports whether a subcommand that was given no secret may log in with
// ServiceSecret, the secret file of pingd's systemd service, so that root needs no flag on a
// machine that runs the service. Logging in reveals the secret, so every address that the
// subcommand uses must be on this machine or be listed in ServiceConfig, the service's
// configuration file.
func (o *Options) mayUseServiceSecret(src Sources) bool {
	_, hasAdminFile := o.Given["admin-secret-file"]
	_, hasAppFile := o.Given["app-secret-file"]
	hasVariable := slices.ContainsFunc(src.Environ, func(kv string) bool {
		name, value, _ := strings.Cut(kv, "=")
		return value != "" && (name == "PINGD_ADMIN_SECRET" || name == "PINGD_APP_SECRET")
	})
	hasOwnSecret := o.SecretFile != "" || hasAdminFile || hasAppFile || hasVariable
	if o.Command == "" || src.ReadFile == nil || hasOwnSecret {
		return false
	}
	if o.Config == ServiceConfig {
		return true
	}
	serviceNodes := serviceJoinAddrs(src)
	// An address belongs to the service if the service joins it, or if it has the default port and
	// is on this machine or on a machine that the service joins.
	belongsToService := func(addr, defaultPort string) bool {
		host, port, _ := net.SplitHostPort(addr)
		if slices.Contains(serviceNodes, addr) {
			return true
		}
		return port == defaultPort && (isThisMachine(host, src) || slices.Contains(serviceNodes, withRedisPort(host)))
	}
	for _, addr := range o.JoinAddrs() {
		if !belongsToService(addr, DefaultRedisPort) {
			return false
		}
	}
	_, adminPort, _ := net.SplitHostPort(defaultOf("admin-addr"))
	return belongsToService(o.HostPort(o.AdminAddr), adminPort)
}

// serviceJoinAddrs returns the addresses in the "join" setting of ServiceConfig.
func serviceJoinAddrs(src Sources) (addrs []string) {
	text, err := src.ReadFile(ServiceConfig)
	if err != nil {
		return nil
	}
	settings, _ := ParseFile(ServiceConfig, string(text)) // errors in the file are for the service to report
	for _, s := range settings {
		if s.Key != "join" {
			continue
		}
		for node := range strings.SplitSeq(s.Value, ",") {
			addrs = append(addrs, withRedisPort(strings.TrimSpace(node)))
		}
	}
	return addrs
}

// isThisMachine reports whether a host is a loopback address or this machine's name.
func isThisMachine(host string, src Sources) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.IsLoopback() || ip.IsUnspecified()
	}
	hostName := "localhost"
	if src.HostName != nil {
		hostName, _ = src.HostName() // without a name, only localhost counts
	}
	return host != "" && (strings.EqualFold(host, "localhost") || strings.EqualFold(host, hostName))
}
