package config

import (
	"net"
	"slices"
	"strings"
)

// Advertised is the parsed value of --advertise: the host at which other machines reach this node,
// and overrides for individual listeners, such as those behind NAT or a port published by Docker.
type Advertised struct {
	Host string // without brackets; empty means derived from --bind
	// Addrs maps a listener's name (its flag without "-addr") to a port or to host:port.
	Addrs map[string]string
}

// advertisable lists the listeners whose addresses a node announces.
var advertisable = []string{"redis", "raft", "sentinel", "etcd", "admin", "counter", "proxy", "proxy-tls"}

// Advertised returns the parsed value of --advertise.
func (o *Options) Advertised() Advertised {
	a, _, _ := parseAdvertise(o.Advertise)
	return a
}

// parseAdvertise parses a host and any number of listener=port or listener=host:port items,
// separated by commas or spaces. If text is invalid, it returns what is wrong and a similar valid
// value.
func parseAdvertise(text string) (a Advertised, rule, example string) {
	a.Addrs = map[string]string{}
	for _, part := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' || r == '\t' }) {
		name, addr, named := strings.Cut(part, "=")
		if !named {
			if host, port, err := net.SplitHostPort(part); err == nil && checkHost(host) == "" && checkPort(port, 1 /* lowest */) == "" {
				return a, "a port needs the name of its listener, one of " + strings.Join(advertisable, ", "), host + ",redis=" + port
			}
			host := strings.Trim(part, "[]")
			switch rule := checkHost(host); {
			case rule != "":
				return a, rule, "10.0.0.1"
			case a.Host != "":
				return a, "names two hosts", a.Host
			case isUnspecifiedIP(host):
				return a, "no other machine can reach this address", "10.0.0.1"
			}
			a.Host = host
			continue
		}
		name = strings.TrimSuffix(strings.ToLower(name), "-addr")
		if !slices.Contains(advertisable, name) {
			return a, name + " is not an advertised listener; must be one of " + strings.Join(advertisable, ", "), orFirst(closestMatch(name, advertisable), advertisable) + "=" + addr
		}
		addr = strings.TrimPrefix(addr, ":")
		host, _, err := net.SplitHostPort(addr)
		hasHost := err == nil // otherwise addr is only a port
		switch {
		case !hasHost && checkPort(addr, 1 /* lowest */) != "":
			return a, checkPort(addr, 1 /* lowest */), name + "=7001"
		case hasHost && checkRemoteAddr(addr) != "":
			return a, checkRemoteAddr(addr), name + "=10.0.0.1:7001"
		case hasHost && isUnspecifiedIP(host):
			return a, "no other machine can reach this address", name + "=10.0.0.1:7001"
		}
		a.Addrs[name] = addr
	}
	return a, "", ""
}

func isUnspecifiedIP(host string) bool {
	ip := net.ParseIP(host)
	return ip != nil && ip.IsUnspecified()
}
