package config

import (
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// Off is the address that disables a listener.
const Off = "off"

// DefaultRedisPort is the standard Redis port. It is assumed for a --join address without a port.
const DefaultRedisPort = "6379"

// DefaultSentinelPort is the standard Sentinel port.
const DefaultSentinelPort = "26379"

// HostPort returns addr as "host:port". If addr is only ":port", the host comes from --bind.
func (o *Options) HostPort(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	if host == "" {
		host = strings.Trim(o.Bind, "[]")
	}
	return net.JoinHostPort(host, port)
}

// JoinAddrs returns the --join addresses as "host:port".
func (o *Options) JoinAddrs() []string {
	addrs := make([]string, 0, len(o.Join))
	for _, a := range o.Join {
		addrs = append(addrs, withRedisPort(a))
	}
	return addrs
}

// withRedisPort removes a redis:// or rediss:// scheme and adds the default port if a has no port.
func withRedisPort(a string) string {
	a = strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(a, "redis://"), "rediss://"), "/")
	if _, _, err := net.SplitHostPort(a); err == nil {
		return a
	}
	return net.JoinHostPort(strings.Trim(a, "[]"), DefaultRedisPort)
}

// checkAddr returns what is wrong with a listen address, or "" if it is valid.
func checkAddr(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "must be host:port, or :port to use the host from --bind"
	}
	if rule := checkHost(host); host != "" && rule != "" {
		return rule
	}
	return checkPort(port, 0 /* lowest: any free port */)
}

// checkRemoteAddr returns what is wrong with the address of another machine, or "" if it is valid.
func checkRemoteAddr(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "must be host:port"
	}
	if rule := checkHost(host); rule != "" {
		return rule
	}
	return checkPort(port, 1 /* lowest */)
}

// checkPort returns what is wrong with a port, or "" if it is a plain decimal number from lowest to
// 65535.
func checkPort(port string, lowest int) string {
	n, err := strconv.Atoi(port)
	if err != nil || n < lowest || n > 65535 || port != strconv.Itoa(n) {
		return "port must be a number from " + strconv.Itoa(lowest) + " to 65535"
	}
	return ""
}

// checkHost returns what is wrong with a host name or IP address, or "" if it is valid.
func checkHost(host string) string {
	if host == "" {
		return "must name a host"
	}
	if strings.Contains(host, ":") {
		if _, err := netip.ParseAddr(host); err != nil {
			return "host is neither a name nor an IP address"
		}
		return ""
	}
	for i := range len(host) {
		c := host[i]
		if !isAlphanumeric(rune(c)) && c != '-' && c != '.' && c != '_' {
			return "host is neither a name nor an IP address"
		}
	}
	const maxDNSName = 253
	if len(host) > maxDNSName || host[0] == '-' || host[0] == '.' || strings.Contains(host, "..") {
		return "host is neither a name nor an IP address"
	}
	// A name whose last label is a number can only be an IPv4 address.
	if last := host[strings.LastIndexByte(host, '.')+1:]; last != "" && strings.Trim(last, "0123456789") == "" {
		if _, err := netip.ParseAddr(host); err != nil {
			return "host is neither a name nor an IP address"
		}
	}
	return ""
}

// isAlphanumeric reports whether r is an ASCII letter or digit.
func isAlphanumeric(r rune) bool {
	return ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z') || ('0' <= r && r <= '9')
}

// isLoopback reports whether an address can be reached only from this machine. Any name other than
// localhost counts as reachable from elsewhere, because its DNS record could change.
func isLoopback(hostport string) bool {
	host, _, err := net.SplitHostPort(hostport)
	if err != nil {
		return false
	}
	if strings.EqualFold(host, "localhost") {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}
