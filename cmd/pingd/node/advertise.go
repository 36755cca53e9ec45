package node

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"time"

	"pingd/cmd/pingd/config"
)

// anyRemote is an address reserved for documentation. Nothing is sent to it; it only selects
// a route, and with it this machine's address.
const anyRemote = "192.0.2.1:9"

// advertisedHost returns the host that others reach this node at: --advertise, else --bind.
// If that is every address of this machine, it is the one on the route to the other nodes,
// or the node's name if there is no route.
func advertisedHost(ctx context.Context, o config.Options) string {
	if host := o.Advertised().Host; host != "" {
		return host
	}
	bind := strings.Trim(o.Bind, "[]")
	if ip, err := netip.ParseAddr(bind); err != nil || !ip.IsUnspecified() {
		return bind
	}
	for _, to := range append(o.JoinAddrs(), anyRemote) {
		if ip := routeTo(ctx, to); ip.IsValid() && !ip.IsLoopback() && !ip.IsUnspecified() {
			return ip.String()
		}
	}
	return o.Name
}

// routeTo returns this machine's address on the route to addr. Connecting a UDP socket
// sends nothing.
func routeTo(ctx context.Context, addr string) netip.Addr {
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

// reach returns the address of a listener as others reach it. name is that of its flag without
// "-addr".
func (p *process) reach(name, bound string) string {
	addr := reachable(bound, p.o.Bind, p.advertise)
	given, ok := p.o.Advertised().Addrs[name]
	if !ok {
		return addr
	}
	if _, _, err := net.SplitHostPort(given); err == nil {
		return given
	}
	host, _, _ := net.SplitHostPort(addr)
	return net.JoinHostPort(host, given)
}

// CheckStoreReachable returns a problem if --join names other machines and the store listens on this one
// only, so that the others wait for it in vain: --bind was forgotten. A name of --join that is not known
// yet counts as none.
func CheckStoreReachable(ctx context.Context, o config.Options) []config.Problem {
	ip, err := netip.ParseAddr(strings.Trim(o.Bind, "[]"))
	here := strings.EqualFold(o.Bind, "localhost") || err == nil && ip.IsLoopback()
	if !here || !o.Starts(config.Store) || o.Command != "" || o.Advertise != "" {
		return nil
	}
	if host, _, err := net.SplitHostPort(o.RaftAddr); err != nil || host != "" {
		return nil // it has a host of its own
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
	if !o.Secret.Set() && !o.TLS() {
		hint += " --secret-file=pingd.secret, the same file on all of them"
	}
	return []config.Problem{{
		Where: "--join=" + strings.Join(o.Join, ","),
		Rule:  "this store listens on " + o.Bind + ", where " + strings.Join(others, ", ") + " cannot reach it",
		Hint:  hint,
	}}
}

// onOtherMachine reports whether addr is known not to be one of this machine. Connecting a UDP socket
// sends nothing.
func onOtherMachine(ctx context.Context, addr string) bool {
	conn, err := (&net.Dialer{}).DialContext(ctx, "udp", addr)
	if err != nil {
		return false
	}
	defer conn.Close()
	from, ok1 := conn.LocalAddr().(*net.UDPAddr)
	to, ok2 := conn.RemoteAddr().(*net.UDPAddr)
	return ok1 && ok2 && !to.IP.IsLoopback() && !to.IP.Equal(from.IP)
}

// reachable converts a bound address to the one that others use: the advertised host
// replaces that of --bind.
func reachable(bound, bind, advertise string) string {
	host, port, err := net.SplitHostPort(bound)
	if err != nil {
		return bound
	}
	ip, err := netip.ParseAddr(host)
	if err == nil && ip.IsUnspecified() || strings.EqualFold(host, strings.Trim(bind, "[]")) {
		host = advertise
	}
	return net.JoinHostPort(host, port)
}

// LocalAddr converts a bound address to one that works on this machine.
func LocalAddr(bound string) string {
	host, port, err := net.SplitHostPort(bound)
	if err != nil {
		return bound
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() {
		host = "127.0.0.1"
		if ip.Is6() && !ip.Is4In6() {
			host = "localhost" // "[::]" may or may not take IPv4 as well
		}
	}
	return net.JoinHostPort(host, port)
}
