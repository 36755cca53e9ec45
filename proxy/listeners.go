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

// Listener is a port for HTTP clients, or a Unix socket.
type Listener struct {
	// Listener accepts clients. New takes ownership.
	net.Listener
	// TLS is set for clients that speak TLS.
	TLS bool
	// Packets is a UDP socket for HTTP/3, if TLS is set (nil: none). New takes ownership.
	Packets net.PacketConn
	// Name is what conditions of routes call the listener, besides its port (empty: none).
	Name string
	// Announced are the networks of proxies that send a PROXY protocol header here (nil: those of
	// Config).
	Announced []netip.Prefix
}

// port is a bound listener.
type port struct {
	eventloop.Port
	addr   string
	secure bool
	looped bool      // served by event loops
	quic   *quicPort // nil: no HTTP/3
}

// name is the port's name among Addrs: the first ones with and without TLS have none of their own.
func (p *port) name(first bool) string {
	name := "proxy"
	if p.secure {
		name = "proxy-tls"
	}
	if !first {
		name += " " + cmp.Or(p.On.Name, p.On.Port)
	}
	return name
}

// bind binds what Config names by address, and returns all listeners. Those of cfg are closed
// after an error.
func bind(cfg *Config) (ports []port, err error) {
	var all []Listener
	defer func() {
		if err != nil {
			closeAll(append(all, cfg.Listeners...))
		}
	}()
	var add func(addr, flag string, over bool) error
	tries := 10 // another program may have the UDP port of a free TCP port
	add = func(addr, flag string, over bool) error {
		if addr == "" {
			return nil
		}
		ln, err := net.Listen("tcp", addr)
		if err != nil {
			return fmt.Errorf("listen on proxy address %q: %w\nhint: --%s=:8081 picks another port", addr, err, flag)
		}
		l := Listener{Listener: ln, TLS: over}
		if over && cfg.TLS.HTTP3 {
			if l.Packets, err = net.ListenPacket("udp", ln.Addr().String()); err != nil {
				_ = ln.Close()
				if tries--; tries > 0 && strings.HasSuffix(addr, ":0") {
					return add(addr, flag, over)
				}
				return fmt.Errorf("listen for HTTP/3: %w", err)
			}
		}
		all = append(all, l)
		return nil
	}
	if err := add(cfg.Addr, "proxy-addr", false); err != nil {
		return nil, err
	}
	if cfg.TLS != nil {
		if err := add(cfg.TLS.Addr, "proxy-tls-addr", true); err != nil {
			return nil, err
		}
	}
	deriveResetKeys := sync.OnceValues(func() (resetKeys, error) { return newResetKeys(cfg.Secrets) })
	for _, l := range append(all, cfg.Listeners...) {
		on := &exchange.Listener{Name: l.Name, Port: l.Addr().String(), Announced: l.Announced}
		if _, number, err := net.SplitHostPort(on.Port); err == nil && l.Addr().Network() == "tcp" {
			on.Port = number
		}
		_, tcp := l.Listener.(*net.TCPListener)
		one := port{Port: eventloop.Port{Listener: l.Listener, On: on}, addr: l.Addr().String(), secure: l.TLS}
		one.looped = tcp && !l.TLS && eventloop.Supported && cfg.Loops > 0
		if l.Packets != nil {
			keys, err := deriveResetKeys()
			if err != nil {
				return nil, err
			}
			one.quic = &quicPort{packets: l.Packets, resetKeys: keys}
			on.Extra = advertise(cmp.Or(cfg.TLS.Advertised, portOf(l.Packets.LocalAddr())))
		}
		ports = append(ports, one)
	}
	return ports, nil
}

// closeAll closes listeners that are not used.
func closeAll(all []Listener) {
	for _, l := range all {
		_ = l.Close()
		if l.Packets != nil {
			_ = l.Packets.Close()
		}
	}
}

// looped returns the ports that event loops serve.
func (p *Proxy) looped() (ports []eventloop.Port) {
	for _, l := range p.ports {
		if l.looped {
			ports = append(ports, l.Port)
		}
	}
	return ports
}

// addrs returns the addresses of the ports with or without TLS.
func (p *Proxy) addrs(secure bool) string {
	var all []string
	for _, l := range p.ports {
		if l.secure == secure {
			all = append(all, l.addr)
		}
	}
	return strings.Join(all, ",")
}

// serveHTTP serves the ports until ctx ends and all clients are gone, or one fails.
func (p *Proxy) serveHTTP(ctx context.Context) error {
	if err := p.listenHTTP3(); err != nil {
		return errors.Join(err, p.Close())
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	// Listeners and event loops may still pass clients on while they stop.
	release := p.perConn.Hold()
	var engine, passing sync.WaitGroup
	engine.Go(func() { _ = p.perConn.Serve(ctx, nil) })
	for _, l := range p.ports {
		if l.looped {
			continue
		}
		var over *tls.Config
		if l.secure {
			over = p.secure.cfg
		}
		passing.Go(func() {
			if err := p.perConn.Listen(ctx, l.Listener, l.On, over); err != nil {
				fail(fmt.Errorf("listen on %s: %w", l.addr, err))
			}
		})
		if l.quic == nil {
			continue
		}
		defer l.quic.close()
		passing.Go(func() {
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
	passing.Wait()
	release()
	engine.Wait()
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		return cause
	}
	return nil
}
