package proxy

import (
	"context"
	"fmt"
	"net"

	"pingd/proxy/exchange"
)

// TCP configures a listener of the TCP proxy.
type TCP struct {
	// Listener accepts clients. New takes ownership of it. If it is nil, New listens on Addr.
	Listener net.Listener
	// Addr is the host:port to listen on.
	Addr string
	// Service provides the backends. A hashing algorithm hashes the client's address.
	Service Service
	// Names, if not nil, restricts the service to TLS connections with one of these server names
	// (SNI). Several TCP values with the same Addr share one listener, which only the first of them
	// may set in Listener.
	Names []string
}

// tcpPort is a bound listener of the TCP proxy.
type tcpPort struct {
	ln             net.Listener
	addr           string   // as bound
	configuredAddr string   // TCP.Addr
	name           string   // name of the first service
	otherServices  []string // names of further services that share the listener
	proxy          *tcpProxy
}

// addTCPPort binds the listener of t, or adds t's service to an earlier listener with the same
// address.
func (p *Proxy) addTCPPort(t TCP, exchangeCfg *exchange.Config) error {
	set := p.ensureService(t.Service).Set
	for _, known := range p.tcpPorts {
		c := &known.proxy.cfg
		sameListener := t.Listener == nil && t.Addr != "" && known.configuredAddr == t.Addr
		// A listener has at most one service without server names.
		if sameListener && (t.Names != nil || c.Set == nil) {
			known.otherServices = append(known.otherServices, t.Service.Name)
			if t.Names == nil {
				c.Set = set
			} else {
				c.SNIRoutes = append(c.SNIRoutes, sniRoute{names: t.Names, set: set})
			}
			return nil
		}
	}
	ln := t.Listener
	if ln == nil {
		var err error
		if ln, err = net.Listen("tcp", t.Addr); err != nil {
			return fmt.Errorf("listen on TCP address %q: %w\nhint: choose another port", t.Addr, err)
		}
	}
	port := &tcpPort{ln: ln, addr: ln.Addr().String(), configuredAddr: t.Addr, name: t.Service.Name}
	port.proxy = newTCPProxy(tcpProxyConfig{
		Set:       set,
		Gate:      p.gate,
		TCPGate:   p.tcpGate,
		Announces: exchangeCfg.ExpectsProxyHeader,
		Timeouts:  exchangeCfg.Timeouts.WithDefaults(),
		Retries:   p.cfg.Retries,
		Logger:    p.log.With("service", port.name),
	})
	// A service with server names gets only the connections that ask for those names, so the
	// listener has no default backends yet.
	if t.Names != nil {
		port.proxy.cfg.Set = nil
		port.proxy.cfg.SNIRoutes = []sniRoute{{names: t.Names, set: set}}
	}
	p.tcpPorts = append(p.tcpPorts, port)
	return nil
}

// serve serves the listener until ctx ends.
func (t *tcpPort) serve(ctx context.Context) error {
	if err := t.proxy.Serve(ctx, t.ln); err != nil {
		return fmt.Errorf("serve TCP on %s: %w", t.addr, err)
	}
	return nil
}
