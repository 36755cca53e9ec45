package node

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"pingd/cmd/pingd/config"
	"pingd/proxy"
	"pingd/proxy/direct"
)

// directPort returns the proxy configuration for a --proxy-tcp listener with return=direct, whose
// backends reply to the clients without going through the proxy (direct server return). The
// clients' packets reach a backend with their destination address unchanged, so the backend's
// machine must have that address on its loopback interface; --direct-backend adds it.
func (p *process) directPort(l *config.TCPListener) proxy.Direct {
	choosesByClient := l.Balance != proxy.Balance{} // the listener has a balance option
	cfg := direct.Config{Addr: l.Direct, ByClient: choosesByClient, Loopback: p.loopback}
	virtual, _ := p.opts.VirtualAddresses() // the --vip addresses, which have been validated
	for _, a := range virtual {
		cfg.Virtual = append(cfg.Virtual, a.Addr())
		if a.Addr() == l.Direct.Addr() {
			cfg.Device = a.Device
		}
	}
	return proxy.Direct{Config: cfg, Service: p.service(&l.Spec)}
}

// hasSuccessor reports whether another process has taken over in a hot restart.
func (p *process) hasSuccessor() bool {
	select {
	case <-p.takenOver:
		return true
	default:
		return false
	}
}

// addBackendAddresses adds the --direct-backend addresses to the loopback interface, or renews
// them.
func (p *process) addBackendAddresses(addresses []netip.Addr) error {
	var errs []error
	for _, ip := range addresses {
		if err := p.loopback.Renew(ip); err != nil {
			errs = append(errs, fmt.Errorf("--direct-backend: %w", err))
		}
	}
	return errors.Join(errs...)
}

// keepBackendAddresses renews the addresses of --direct-backend until ctx ends. They have a
// lifetime of a few seconds, so that the kernel removes them if pingd dies.
func (p *process) keepBackendAddresses(ctx context.Context) error {
	addresses := p.opts.DirectBackendAddresses()
	failing := false // only the first of consecutive failures is logged
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(direct.RenewInterval):
		}
		err := p.addBackendAddresses(addresses)
		if err != nil && !failing {
			p.log.Error("could not renew an address for direct return, retrying", "err", err)
		}
		failing = err != nil
	}
}
