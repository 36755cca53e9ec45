package direct

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const capabilityHint = "\nhint: AmbientCapabilities=CAP_NET_ADMIN CAP_NET_RAW and RestrictAddressFamilies=AF_PACKET in the unit, " +
	"or docker run --network=host --cap-add=NET_ADMIN --cap-add=NET_RAW"

// loopbackIndex is the index of lo in every network namespace.
const loopbackIndex = 1

// link is the interface on which a Balancer receives and forwards packets.
type link struct {
	index int
	name  string
	mac   macAddr
	// networks are the interface's own addresses, without virtual addresses.
	networks []netip.Prefix
	// machineAddrs are the addresses of all interfaces.
	machineAddrs []netip.Addr
}

// findLink returns the interface that has the virtual address, or else the configured interface, or else
// the interface with the most specific network that contains the virtual address.
func findLink(cfg *Config) (*link, error) {
	addrs, err := listAddresses()
	if err != nil {
		return nil, err
	}
	virtual := cfg.Addr.Addr()
	isVirtual := func(ip netip.Addr) bool { return ip == virtual || slices.Contains(cfg.Virtual, ip) }
	addrs = slices.DeleteFunc(addrs, func(a interfaceAddr) bool { return a.index == loopbackIndex })
	l := &link{}
	longest := -1  // prefix length of the best network so far
	holds := false // an interface has the virtual address
	for _, a := range addrs {
		l.machineAddrs = append(l.machineAddrs, a.prefix.Addr())
		switch {
		case a.prefix.Addr() == virtual:
			l.index, holds = a.index, true
		case !holds && !isVirtual(a.prefix.Addr()) && a.prefix.Contains(virtual) && a.prefix.Bits() > longest:
			l.index, longest = a.index, a.prefix.Bits()
		}
	}
	var device *net.Interface
	switch {
	case cfg.Device != "" && !holds:
		device, err = net.InterfaceByName(cfg.Device)
	case l.index != 0:
		device, err = net.InterfaceByIndex(l.index)
	default:
		return nil, fmt.Errorf("no interface has an address in the network of %s\nhint: --vip='%[1]s dev=eth0' names the interface", virtual)
	}
	if err != nil {
		return nil, fmt.Errorf("find the interface %s of %s: %w\nhint: ip link lists the interfaces", cfg.Device, virtual, err)
	}
	if len(device.HardwareAddr) != len(l.mac) {
		return nil, fmt.Errorf("direct return needs an Ethernet interface, and %s has no MAC address", device.Name)
	}
	l.index, l.name, l.mac = device.Index, device.Name, macAddr(device.HardwareAddr)
	for _, a := range addrs {
		if a.index == l.index && !isVirtual(a.prefix.Addr()) {
			l.networks = append(l.networks, a.prefix)
		}
	}
	return l, nil
}

// holdsAddress reports whether this machine is the holder of a virtual address.
func holdsAddress(virtual netip.Addr) (bool, error) {
	addrs, err := listAddresses()
	return slices.ContainsFunc(addrs, func(a interfaceAddr) bool { return a.index != loopbackIndex && a.prefix.Addr() == virtual }), err
}

// sourceFor returns the interface's address in the network of ip.
func (l *link) sourceFor(ip netip.Addr) (src netip.Addr, ok bool) {
	for _, network := range l.networks {
		if network.Contains(ip) {
			return network.Addr(), true
		}
	}
	return src, false
}

// anySourceFor returns an address of the interface in the family of ip, preferably a global address.
func (l *link) anySourceFor(ip netip.Addr) (src netip.Addr) {
	for _, network := range l.networks {
		if own := network.Addr(); own.Is4() == ip.Is4() && !src.IsGlobalUnicast() {
			src = own
		}
	}
	return src
}

// interfaceAddr is an address of this machine.
type interfaceAddr struct {
	index     int // of its interface
	prefix    netip.Prefix
	permanent bool // it has no lifetime
}

// listAddresses returns the addresses of all interfaces.
func listAddresses() ([]interfaceAddr, error) {
	list, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	for try := 0; try < 10 && errors.Is(err, netlink.ErrDumpInterrupted); try++ { // an address changed meanwhile
		list, err = netlink.AddrList(nil, netlink.FAMILY_ALL)
	}
	if err != nil {
		return nil, fmt.Errorf("list the addresses of this machine: %w", err)
	}
	var addrs []interfaceAddr
	for _, a := range list {
		if a.IPNet != nil {
			ip, _ := netip.AddrFromSlice(a.IP)
			bits, _ := a.Mask.Size()
			addrs = append(addrs, interfaceAddr{index: a.LinkIndex, prefix: netip.PrefixFrom(ip.Unmap(), bits), permanent: a.Flags&unix.IFA_F_PERMANENT != 0})
		}
	}
	return addrs, nil
}

func familyOf(ip netip.Addr) byte {
	if ip.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}
