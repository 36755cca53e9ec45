package exchange

import (
	"net/netip"
	"slices"
)

// Listener describes the listener to which a client has connected. The engines pass it along with
// each client. A nil *Listener is an unnamed listener with default settings.
type Listener struct {
	// Name is the configured name and may be empty. Port is the port number, or the path of a Unix
	// socket.
	Name, Port string
	// ProxyProtocolFrom lists the networks of proxies whose connections begin with a PROXY protocol
	// header. If it is nil, Config.ProxyProtocolFrom applies; an empty list means none.
	ProxyProtocolFrom []netip.Prefix
	// Extra holds complete header lines that are added to responses, such as Alt-Svc.
	Extra string
}

// Is reports whether text is the name or the port of l.
func (l *Listener) Is(text string) bool {
	return l != nil && text != "" && (text == l.Name || text == l.Port)
}

// ExpectsProxyHeader reports whether a connection to l from addr begins with a PROXY protocol
// header.
func (l *Listener) ExpectsProxyHeader(c *Config, addr netip.Addr) bool {
	if l == nil || l.ProxyProtocolFrom == nil {
		return c.ExpectsProxyHeader(addr)
	}
	return slices.ContainsFunc(l.ProxyProtocolFrom, func(p netip.Prefix) bool { return p.Contains(addr) })
}
