package node

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"time"

	"pingd/cmd/pingd/config"
)

// defaultRouteProbe is an address reserved for documentation. Nothing is sent to it. It is only
// used to look up the default route, and with it this machine's address.
const defaultRouteProbe = "192.0.2.1:9"

// advertisedHost returns the host at which other machines reach this node: --advertise if it is
// set, and otherwise --bind. If --bind is the wildcard address, it returns the local address of the
// route to the other nodes, or the node's name if there is no route.
func advertisedHost(ctx context.Context, o config.Options) string {
	if host := o.Advertised().Host; host != "" {
		return host
	}
	bind := strings.Trim(o.Bind, "[]")
	if ip, err := netip.ParseAddr(bind); err != nil || !ip.IsUnspecified() {
		return bind
	}
	for _, to := range append(o.JoinAddrs(), defaultRouteProbe) {
		if ip := sourceAddrFor(ctx, to); ip.IsValid() && !ip.IsLoopback() && !ip.IsUnspecified() {
			return ip.String()
		}
	}
	return o.Name
}

// sourceAddrFor returns the local address that the kernel would use to reach addr. Connecting a UDP
// socket sends no packet.
func sourceAddrFor(ctx context.Context, addr string) netip.Addr {
	conn, err := (&net.Dialer{}).DialContext(ctx, "udp", addr)
	if err != nil {
		return netip.Addr{} // an unknown name, or no network
	}
	defer conn.Close()
	local, ok := conn.LocalAddr().(*net.UDPAddr)
	if !ok {
		return netip.Addr{}
	}
	return local.AddrPort().Addr().Unmap()
}

// advertisedAddr returns the address at which other machines reach the listener that is bound to
// bound. name is the listener's flag without "-addr". --advertise can override the port or the
// complete address of a listener, as in "redis=7001" or "raft=gw:17001".
func (p *process) advertisedAddr(name, bound string) string {
	addr := withAdvertisedHost(bound, p.opts.Bind, p.advertise)
	given, ok := p.opts.Advertised().Addrs[name]
	if !ok {
		return addr
	}
	if _, _, err := net.SplitHostPort(given); err == nil {
		return given
	}
	host, _, _ := net.SplitHostPort(addr)
	return net.JoinHostPort(host, given)
}

// CheckStoreReachable detects a forgotten --bind. It returns a problem if --join names other
// machines while the store listens only on loopback, where those machines could never reach it.
// Names in --join that do not resolve yet are ignored.
func CheckStoreReachable(ctx context.Context, o config.Options) []config.Problem {
	ip, err := netip.ParseAddr(strings.Trim(o.Bind, "[]"))
	loopbackOnly := strings.EqualFold(o.Bind, "localhost") || (err == nil && ip.IsLoopback())
	runsStore := o.Starts(config.Store) && o.Command == "" // a subcommand starts no role
	if !loopbackOnly || !runsStore || o.Advertise != "" {
		return nil
	}
	if host, _, err := net.SplitHostPort(o.RaftAddr); err != nil || host != "" {
		return nil // --raft-addr has its own host, so --bind does not apply
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var others []string
	for i, addr := range o.JoinAddrs() {
		if onOtherMachine(ctx, addr) {
			others = append(others, o.Join[i])
		}
	}
	if others == nil {
		return nil
	}
	hint := "--bind=0.0.0.0"
	if !o.Secret.IsSet() && !o.UsesTLS() {
		hint += " --secret-file=pingd.secret, the same file on all of them"
	}
	return []config.Problem{{
		Where: "--join=" + strings.Join(o.Join, ","),
		Rule:  "this store listens on " + o.Bind + ", where " + strings.Join(others, ", ") + " cannot reach it",
		Hint:  hint,
	}}
}

// onOtherMachine reports whether addr is known to belong to another machine. Connecting a UDP
// socket sends no packet.
func onOtherMachine(ctx context.Context, addr string) bool {
	conn, err := (&net.Dialer{}).DialContext(ctx, "udp", addr)
	if err != nil {
		return false
	}
	defer conn.Close()
	from, ok1 := conn.LocalAddr().(*net.UDPAddr)
	to, ok2 := conn.RemoteAddr().(*net.UDPAddr)
	// The route to an address of this machine starts at that same address.
	return ok1 && ok2 && !to.IP.IsLoopback() && !to.IP.Equal(from.IP)
}

// withAdvertisedHost replaces the host of a bound address with the advertised host, if the address
// is the wildcard or has the host from --bind.
func withAdvertisedHost(bound, bind, advertise string) string {
	host, port, err := net.SplitHostPort(bound)
	if err != nil {
		return bound
	}
	ip, err := netip.ParseAddr(host)
	if (err == nil && ip.IsUnspecified()) || strings.EqualFold(host, strings.Trim(bind, "[]")) {
		host = advertise
	}
	return net.JoinHostPort(host, port)
}

// LocalAddr converts a bound address, which may be the wildcard address, to an address that can be
// dialed from this machine.
func LocalAddr(bound string) string {
	host, port, err := net.SplitHostPort(bound)
	if err != nil {
		return bound
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() {
		host = "127.0.0.1"
		if ip.Is6() && !ip.Is4In6() {
			host = "localhost" // "[::]" may or may not accept IPv4 as well
		}
	}
	return net.JoinHostPort(host, port)
}
