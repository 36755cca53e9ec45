package direct

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"time"

	"pingd/proxy/proxyproto"
	"pingd/proxy/upstream"
)

// ForwardedTTL is the TTL or hop limit of every packet that a balancer passes to a backend. It is far
// below the TTL of any client's packet, and high enough for a backend that routes to a container.
const ForwardedTTL = 4

// RenewInterval is how often Loopback.Renew must be called for an address.
const RenewInterval = time.Second

// Config configures a Balancer. Addr, Backends, Loopback and Logger are required.
type Config struct {
	// Addr is the virtual address and the port that clients connect to.
	Addr netip.AddrPort
	// Device is the interface of the virtual address. If it is empty, the interface in the
	// address's network is used.
	Device string
	// Virtual lists all virtual addresses. They are never the source address of a probe.
	Virtual []netip.Addr
	// ByClient hashes only the client's address, so that all its connections get the same backend.
	ByClient bool
	// Configured are the backends that are known at startup. New fails if one of them cannot be used.
	Configured []Backend
	// Backends returns the current backends, and whether each has had its first health check.
	Backends func() (list []Backend, checked bool)
	// Loopback adds the virtual address to this machine if it is a backend. The Balancer closes it.
	Loopback *Loopback
	// Store, if not nil, shares displaced flows with the other proxies.
	Store  Store
	Logger *slog.Logger
}

// Store is the store that the proxies share.
type Store interface {
	// Watch calls fn with all keys that begin with prefix, at first and after each change.
	Watch(ctx context.Context, prefix string, fn func(map[string]string)) error
	// Set sets a key that expires after life.
	Set(ctx context.Context, key, value string, life time.Duration) error
	Delete(ctx context.Context, key string) error
}

// Backend is a backend as the registry, the health checks and the operator describe it.
type Backend struct {
	// Backend is the description. Its Weight is the effective weight: 0 while the backend is drained.
	upstream.Backend
	// IP is the backend's address. It is invalid while a host name has not been resolved.
	IP      netip.Addr
	Healthy bool
}

// BackendStatus is what a Balancer knows about a backend.
type BackendStatus struct {
	// Problem is the reason why direct return to the backend does not work, or empty if it works.
	Problem string
	// Probed is false until the first result for the backend is known.
	Probed bool
	// Open and Total count the connections that this proxy has forwarded.
	Open, Total int64
}

// CheckBackend returns an error if the description of a backend rules out direct return on a port.
func CheckBackend(b *upstream.Backend, port uint16) error {
	var option string
	switch {
	case b.TLS.On:
		option = "https://"
	case b.SendProxy != proxyproto.Off:
		option = "send-proxy"
	case b.HTTP2 || b.FastCGI:
		option = "proto"
	case b.MaxConn > 0:
		option = "maxconn"
	case b.SlowStart > 0:
		option = "slowstart"
	}
	if option != "" {
		return fmt.Errorf("%s does not work with direct return, because the kernel forwards the packets unchanged", option)
	}
	host, backendPort, ok := splitAddr(b.Addr)
	if !ok {
		return fmt.Errorf("direct return needs a backend with an IP address, not %s", b.Addr)
	}
	if backendPort != port {
		return fmt.Errorf("direct return cannot change the port: the backend must listen on port %d, not %d", port, backendPort)
	}
	if ip, err := netip.ParseAddr(host); err == nil && (ip.IsLoopback() || ip.IsUnspecified()) {
		return fmt.Errorf("direct return needs the address at which all proxies reach the backend, not %s", ip)
	}
	return nil
}

func splitAddr(addr string) (host string, port uint16, ok bool) {
	host, portText, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, false
	}
	number, err := strconv.ParseUint(portText, 10, 16)
	return host, uint16(number), err == nil
}
