package config

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"pingd/proxy/vip"
)

// VirtualAddresses returns the addresses of --vip. A virtual address is an IP address that moves
// between the machines of the proxies, as with keepalived.
func (o *Options) VirtualAddresses() (list []vip.Address, err error) {
	for _, text := range o.VIP {
		a, err := vip.ParseAddress(text)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(list, func(other vip.Address) bool { return other.Addr() == a.Addr() }) {
			return nil, fmt.Errorf("%s is listed twice", a.Addr())
		}
		list = append(list, a)
	}
	return list, nil
}

// listensOnAllAddresses reports whether a listener is bound to the wildcard address, which also
// covers addresses that the machine gets later.
func listensOnAllAddresses(l HTTPListener) bool {
	host, _, err := net.SplitHostPort(l.Addr)
	ip, parseErr := netip.ParseAddr(host)
	isWildcard := host == "" || (parseErr == nil && ip.IsUnspecified())
	return err == nil && isWildcard
}

// checkVirtualAddresses validates --vip and --vip-notify.
func (v *validator) checkVirtualAddresses() {
	o := v.options
	if _, err := o.VirtualAddresses(); err != nil {
		v.invalid("vip", strings.Join(o.VIP, ","), err.Error(), "10.0.0.100/24")
	} else if len(o.VIP) > 0 && !o.Starts(Store) && len(o.Join) == 0 {
		v.report(v.format("vip", strings.Join(o.VIP, ",")), "needs a store, through which the machines agree on who holds the address", "--join=127.0.0.1:"+DefaultRedisPort)
	}
	// A listener that is bound to one address would not receive the connections to the virtual address.
	servesOnlyHTTP := len(o.VIP) > 0 && o.Starts(Proxy) && len(o.ProxyTCP) == 0
	if servesOnlyHTTP && !slices.ContainsFunc(o.HTTPListeners(), listensOnAllAddresses) {
		at := o.HTTPListeners()[0]
		_, port, _ := net.SplitHostPort(at.Addr)
		v.report(v.format("vip", strings.Join(o.VIP, ",")), "the proxy would not serve it, because it listens at "+at.Addr+" only", v.formatLike("vip", at.Flag, "0.0.0.0:"+port))
	}
	if o.VIPNotify != "" && len(o.VIP) == 0 {
		v.report(v.format("vip-notify", o.VIPNotify), "needs a virtual address", "--vip=10.0.0.100/24")
	}
}
