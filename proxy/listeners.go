package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"

	"pingd/proxy/eventloop"
	"pingd/proxy/exchange"
)

// Listener is a TCP port or Unix socket for HTTP clients.
type Listener struct {
	// Listener accepts clients. New takes ownership of it.
	net.Listener
	// TLS is true if clients connect with TLS.
	TLS bool
	// Packets is an optional UDP socket for HTTP/3. It requires TLS. New takes ownership of it.
	Packets net.PacketConn
	// Name is an optional name by which a route's if-listener can refer to the listener, in
	// addition to its port.
	Name string
	// Announced, if not nil, overrides Config.Announced for this listener.
	Announced []netip.Prefix
}

// httpPort is a bound HTTP listener.
type httpPort struct {
	eventloop.Port // the socket, and in the field On its name and port number as routes see them
	addr           string
	secure         bool      // clients connect with TLS
	usesEventLoop  bool      // served by the event loops instead of a goroutine per connection
	quic           *quicPort // nil without HTTP/3
}

// addrsKey returns the port's key in the result of Proxy.Addrs. first is true for the first port
// with TLS and for the first port without TLS. Their keys have no suffix.
func (p *httpPort) addrsKey(first bool) string {
	name := "proxy"
	if p.secure {
		name = "proxy-tls"
	}
	if !first {
		name += " " + cmp.Or(p.On.Name, p.On.Port)
	}
	return name
}

// bindPorts listens on the addresses in cfg and returns those ports, followed by cfg.Listeners. If
// it fails, it closes all of them.
func bindPorts(cfg *Config) (ports []httpPort, err error) {
	var all []Listener
	defer func() {
		if err != nil {
			closeListeners(append(all, cfg.Listeners...))
		}
	}()
	var listen func(addr, flag string, useTLS bool) error
	tries := 10 // the UDP port that matches a free TCP port may be taken
	listen = func(addr, flag string, useTLS bool) error {
		if addr == "" {
			return nil
		}
		ln, err := net.Listen("tcp", addr)
		if err != nil {
			return fmt.Errorf("listen on proxy address %q: %w\nhint: --%s=:8081 picks another port", addr, err, flag)
		}
		l := Listener{Listener: ln, TLS: useTLS}
		if useTLS && cfg.TLS.HTTP3 {
			l.Packets, err = net.ListenPacket("udp", ln.Addr().String())
			if err != nil {
				_ = ln.Close()
				tries--
				if tries > 0 && strings.HasSuffix(addr, ":0") {
					return listen(addr, flag, useTLS)
				}
				return fmt.Errorf("listen for HTTP/3: %w", err)
			}
		}
		all = append(all, l)
		return nil
	}
	if err := listen(cfg.Addr, "proxy-addr", false /* useTLS */); err != nil {
		return nil, err
	}
	if cfg.TLS != nil {
		if err := listen(cfg.TLS.Addr, "proxy-tls-addr", true /* useTLS */); err != nil {
			return nil, err
		}
	}
	// The keys for QUIC's stateless resets are expensive to derive, so all HTTP/3 ports share one
	// result.
	deriveResetKeys := sync.OnceValues(func() (resetKeys, error) { return newResetKeys(cfg.Secrets) })
	for _, l := range append(all, cfg.Listeners...) {
		info := &exchange.Listener{Name: l.Name, Port: l.Addr().String(), ProxyProtocolFrom: l.Announced}
		if _, number, err := net.SplitHostPort(info.Port); err == nil && l.Addr().Network() == "tcp" {
			info.Port = number
		}
		_, isTCP := l.Listener.(*net.TCPListener)
		port := httpPort{Port: eventloop.Port{Listener: l.Listener, On: info}, addr: l.Addr().String(), secure: l.TLS}
		port.usesEventLoop = isTCP && !l.TLS && eventloop.Supported && cfg.Loops > 0
		if l.Packets != nil {
			keys, err := deriveResetKeys()
			if err != nil {
				return nil, err
			}
			port.quic = &quicPort{packets: l.Packets, resetKeys: keys}
			info.Extra = altSvcHeader(cmp.Or(cfg.TLS.Advertised, udpPortOf(l.Packets.LocalAddr())))
		}
		ports = append(ports, port)
	}
	return ports, nil
}

// closeListeners closes listeners that will not be served.
func closeListeners(all []Listener) {
	for _, l := range all {
		_ = l.Close()
		if l.Packets != nil {
			_ = l.Packets.Close()
		}
	}
}

// eventLoopPorts returns the ports that the event loops serve.
func (p *Proxy) eventLoopPorts() (ports []eventloop.Port) {
	for _, l := range p.ports {
		if l.usesEventLoop {
			ports = append(ports, l.Port)
		}
	}
	return ports
}

// joinAddrs returns the comma-separated addresses of the ports with TLS, or of the ports without.
func (p *Proxy) joinAddrs(secure bool) string {
	var all []string
	for _, l := range p.ports {
		if l.secure == secure {
			all = append(all, l.addr)
		}
	}
	return strings.Join(all, ",")
}

// serveHTTP serves the HTTP ports until ctx is done or a port fails, and then waits for the clients
// to finish.
func (p *Proxy) serveHTTP(ctx context.Context) error {
	if err := p.listenHTTP3(); err != nil {
		return errors.Join(err, p.Close())
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	// Listeners and event loops may pass connections to perConn while they stop, so it must outlive
	// them.
	release := p.perConn.Hold()
	var engine, listeners sync.WaitGroup
	engine.Go(func() { _ = p.perConn.Serve(ctx, nil) }) // no listener: Listen below supplies the connections
	for _, l := range p.ports {
		if l.usesEventLoop {
			continue
		}
		var tlsConfig *tls.Config
		if l.secure {
			tlsConfig = p.tls.cfg
		}
		listeners.Go(func() {
			if err := p.perConn.Listen(ctx, l.Listener, l.On, tlsConfig); err != nil {
				fail(fmt.Errorf("listen on %s: %w", l.addr, err))
			}
		})
		if l.quic == nil {
			continue
		}
		defer l.quic.close()
		listeners.Go(func() {
			if err := p.perConn.ListenHTTP3(ctx, l.quic.ln, l.On); err != nil {
				fail(fmt.Errorf("listen for HTTP/3 on %s: %w", l.addr, err))
			}
		})
	}
	if p.loops != nil {
		if err := p.loops.Serve(ctx); err != nil {
			fail(err)
		}
	}
	listeners.Wait()
	release()
	engine.Wait()
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		return cause
	}
	return nil
}
