package vip

import (
	"fmt"
	"net/netip"
	"strings"
)

// Address is a virtual address, with its network and optionally its interface.
type Address struct {
	netip.Prefix
	Device string // if empty, the interface is found by the network
}

// ParseAddress parses "10.0.0.100/24 [dev=eth0]".
func ParseAddress(text string) (a Address, err error) {
	words := strings.Fields(text)
	if len(words) == 0 {
		return a, fmt.Errorf("is empty; specify an address with its network, such as 10.0.0.100/24")
	}
	if a.Prefix, err = netip.ParsePrefix(words[0]); err != nil {
		ip, err := netip.ParseAddr(words[0])
		if err != nil {
			return a, fmt.Errorf("%q is not an IP address; specify an address with its network, such as 10.0.0.100/24", words[0])
		}
		a.Prefix = netip.PrefixFrom(ip, ip.BitLen())
	}
	ip := a.Addr()
	isSpecial := ip.IsLoopback() || ip.IsMulticast() || ip.IsUnspecified() || ip.Is4In6()
	linkLocalWithoutNetwork := a.IsSingleIP() && ip.IsLinkLocalUnicast()
	if isSpecial || linkLocalWithoutNetwork {
		return a, fmt.Errorf("%s cannot move between machines", ip)
	}
	const maxDeviceName = 15 // Linux's limit
	for _, w := range words[1:] {
		device, ok := strings.CutPrefix(w, "dev=")
		if !ok || device == "" || len(device) > maxDeviceName {
			return a, fmt.Errorf("%q is not a valid option; name the interface with dev=eth0", w)
		}
		a.Device = device
	}
	return a, nil
}

// String returns a in the form that ParseAddress accepts.
func (a Address) String() string {
	if a.Device != "" {
		return a.Prefix.String() + " dev=" + a.Device
	}
	return a.Prefix.String()
}
