package vip

import (
	"fmt"
	"net/netip"
	"strings"
)

// Address is a virtual address and where it belongs.
type Address struct {
	netip.Prefix
	Device string // interface; empty: that of the network
}

// ParseAddress reads "10.0.0.100/24 [dev=eth0]".
func ParseAddress(text string) (a Address, err error) {
	words := strings.Fields(text)
	if len(words) == 0 {
		return a, fmt.Errorf("is empty; 10.0.0.100/24 is an address with its network")
	}
	if a.Prefix, err = netip.ParsePrefix(words[0]); err != nil {
		ip, err := netip.ParseAddr(words[0])
		if err != nil {
			return a, fmt.Errorf("%q is no address; 10.0.0.100/24 is one with its network", words[0])
		}
		a.Prefix = netip.PrefixFrom(ip, ip.BitLen())
	}
	if ip := a.Addr(); ip.IsLoopback() || ip.IsMulticast() || ip.IsUnspecified() || ip.Is4In6() || a.IsSingleIP() && ip.IsLinkLocalUnicast() {
		return a, fmt.Errorf("%s cannot move between machines", ip)
	}
	for _, w := range words[1:] {
		device, ok := strings.CutPrefix(w, "dev=")
		if !ok || device == "" || len(device) > 15 {
			return a, fmt.Errorf("%q: dev=eth0 names the interface", w)
		}
		a.Device = device
	}
	return a, nil
}

// String returns the address as ParseAddress reads it.
func (a Address) String() string {
	if a.Device != "" {
		return a.Prefix.String() + " dev=" + a.Device
	}
	return a.Prefix.String()
}
