package vip

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// addressConfigs is a snapshot of the addresses that are configured on this machine, in the family
// of one virtual address.
type addressConfigs struct {
	Address
	all []netlink.Addr // in the kernel's order

	ours       []netlink.Addr // the virtual address, as pingd adds it
	foreign    []netlink.Addr // the virtual address, as another program has added it
	onLoopback bool           // the virtual address is on lo, as on a direct-return backend
	machine    []netlink.Addr // the machine's own addresses
}

// readAddressConfigs lists the machine's addresses and classifies them with respect to a. If
// addresses change during the listing, it retries, and finally accepts an inconsistent list.
func readAddressConfigs(a Address) (*addressConfigs, error) {
	const attempts = 5
	all, err := netlink.AddrList(nil, family(a.Addr()))
	for i := 1; i < attempts && errors.Is(err, netlink.ErrDumpInterrupted); i++ {
		all, err = netlink.AddrList(nil, family(a.Addr()))
	}
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("list the addresses of this machine: %w", err)
	}
	c := &addressConfigs{Address: a, all: all}
	for _, config := range all {
		// pingd's addresses, also those of 0.2, are deprecated from the start and expire soon.
		byPingd := config.PreferedLft == 0 && uint32(config.ValidLft) <= addressLifetime
		switch {
		case prefixOf(config).Addr() != a.Addr():
			if !byPingd {
				c.machine = append(c.machine, config)
			}
		case config.LinkIndex == loopbackIndex && a.Device != "lo":
			c.onLoopback = true
		case byPingd:
			c.ours = append(c.ours, config)
		default:
			c.foreign = append(c.foreign, config)
		}
	}
	return c, nil
}

func family(ip netip.Addr) int {
	if ip.Is4() {
		return netlink.FAMILY_V4
	}
	return netlink.FAMILY_V6
}

func prefixOf(config netlink.Addr) netip.Prefix {
	ip, _ := netip.AddrFromSlice(config.IP)
	bits, _ := config.Mask.Size()
	return netip.PrefixFrom(ip, bits)
}

func ipNet(ip netip.Addr, bits int) *net.IPNet {
	return &net.IPNet{IP: ip.AsSlice(), Mask: net.CIDRMask(bits, ip.BitLen())}
}

// interfaceName returns the name of an interface for a message.
func interfaceName(index int) string {
	link, err := netlink.LinkByIndex(index)
	if err != nil {
		return "interface " + strconv.Itoa(index)
	}
	return link.Attrs().Name
}

// findDevice returns the interface of the virtual address: the named interface, or the first
// interface in the smallest network that contains the address.
func (c *addressConfigs) findDevice() (*netlink.LinkAttrs, error) {
	if c.Device != "" {
		link, err := netlink.LinkByName(c.Device)
		if err != nil {
			return nil, fmt.Errorf("%s: no such network interface: %w\nhint: ip link lists the interfaces", c.Address, err)
		}
		return link.Attrs(), nil
	}
	var best *netlink.LinkAttrs
	bestRank := -1
	for _, config := range c.machine {
		network := prefixOf(config)
		if !network.Contains(c.Addr()) {
			continue
		}
		link, err := netlink.LinkByIndex(config.LinkIndex)
		if err != nil {
			continue // it has just been deleted
		}
		rank := 2 * network.Bits()
		if hasCarrier(link.Attrs()) {
			rank++ // of two interfaces in one network, prefer one that works
		}
		if rank > bestRank {
			best, bestRank = link.Attrs(), rank
		}
	}
	if best == nil {
		return nil, fmt.Errorf("no interface has an address in the network of %s\nhint: '%[1]s dev=eth0' names one", c.Address)
	}
	return best, nil
}

// findWorkingDevice is findDevice, but fails if the interface is down.
func (c *addressConfigs) findWorkingDevice() (*netlink.LinkAttrs, error) {
	device, err := c.findDevice()
	if err == nil && !hasCarrier(device) {
		return nil, fmt.Errorf("the interface %s is down or has no carrier", device.Name)
	}
	return device, err
}

func hasCarrier(device *netlink.LinkAttrs) bool { return device.RawFlags&unix.IFF_LOWER_UP != 0 }

// firstGlobal returns the first of the machine's own global addresses on an interface.
func (c *addressConfigs) firstGlobal(index int) (netlink.Addr, bool) {
	for _, config := range c.machine {
		if config.LinkIndex == index && config.Scope == unix.RT_SCOPE_UNIVERSE {
			return config, true
		}
	}
	return netlink.Addr{}, false
}

// isMainAddress reports whether the machine's connections through an interface depend on config, a
// foreign address. That is the case if it is the only address there, or the primary address of an
// IPv4 network.
func (c *addressConfigs) isMainAddress(config netlink.Addr) bool {
	_, hasOther := c.firstGlobal(config.LinkIndex)
	primary := c.Addr().Is4() && !prefixOf(config).IsSingleIP() && config.Flags&unix.IFA_F_SECONDARY == 0
	return config.LinkIndex != loopbackIndex && (!hasOther || primary)
}

// hasNetwork reports whether the machine has an address of its own on the interface whose network
// includes the network of the virtual address.
func (c *addressConfigs) hasNetwork(index int) bool {
	return slices.ContainsFunc(c.machine, func(config netlink.Addr) bool {
		network := prefixOf(config)
		return config.LinkIndex == index && network.Contains(c.Addr()) && network.Bits() <= c.Bits()
	})
}

// pingSource returns a source address for a ping to a neighbour on the interface. The result is
// invalid if there is none.
func (c *addressConfigs) pingSource(index int) netip.Addr {
	var source netip.Addr
	if c.Addr().Is4() && c.Bits() < 31 {
		// the network's base address: nobody has it, but a neighbour reveals itself by sending ARP
		// for it
		source = c.Masked().Addr()
	}
	for _, config := range c.machine {
		own := prefixOf(config)
		if config.LinkIndex != index {
			continue
		}
		if own.Contains(c.Addr()) {
			return own.Addr()
		}
		if !source.IsValid() || (own.Addr().Is6() && own.Addr().IsLinkLocalUnicast()) {
			source = own.Addr()
		}
	}
	return source
}

// wantedConfig returns the form in which pingd configures the virtual address.
//
// The address does not get the prefix length of its network. Linux makes the first IPv4 address of
// a network the primary address: only that address gets a route, and deleting it deletes the
// others. After a restart of the interface, the virtual address could be the first.
//
// The machine's own connections must not use the address as their source. For IPv6, it is enough
// that the address is deprecated. For IPv4, the kernel falls back on the first global address of an
// interface, so the virtual address must come later or have host scope.
func (c *addressConfigs) wantedConfig(device *netlink.LinkAttrs, seconds int) netlink.Addr {
	config := netlink.Addr{
		IPNet: ipNet(c.Addr(), c.Addr().BitLen()), LinkIndex: device.Index, ValidLft: seconds,
		Flags: unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE, // the lease prevents duplicates
	}
	if c.Addr().Is6() || device.Index == loopbackIndex || c.hasNetwork(device.Index) {
		return config
	}
	const ignoreOtherNetworks, ignoreHostScope = 2, 3
	arpIgnore := readARPIgnore(device.Name)
	if _, hasOwn := c.firstGlobal(device.Index); !hasOwn && arpIgnore != ignoreHostScope {
		config.Scope = unix.RT_SCOPE_HOST
	}
	if arpIgnore == ignoreOtherNetworks && !c.IsSingleIP() && c.Bits() > 1 {
		// The kernel replies only to neighbours within the prefix. A prefix that is one bit shorter
		// includes them, and is still a different network from any that the machine may join.
		config.IPNet = ipNet(c.Addr(), c.Bits()-1)
	}
	return config
}

// readARPIgnore returns the effective value of the sysctl arp_ignore, or 0 if it cannot be read.
func readARPIgnore(device string) (value int) {
	for _, name := range []string{"all", device} {
		text, _ := os.ReadFile("/proc/sys/net/ipv4/conf/" + name + "/arp_ignore")
		n, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		value = max(value, n)
	}
	return value
}

// add makes sure that the interface has the virtual address for at least seconds-1 more seconds.
// It reports whether the address was missing.
func (c *addressConfigs) add(device *netlink.LinkAttrs, seconds int) (added bool, err error) {
	if slices.ContainsFunc(c.foreign, func(config netlink.Addr) bool { return config.LinkIndex == device.Index }) {
		return false, c.removeOurs() // replacing the other program's address would make it expire
	}
	want := c.wantedConfig(device, seconds)
	present := len(c.ours) == 1 && c.matches(c.ours[0], want)
	if !present {
		if err := c.removeOurs(); err != nil {
			return false, err
		}
	}
	// Each change wakes all programs that watch addresses, so once a second is enough. The kernel
	// reports the remaining lifetime in seconds.
	if present && seconds == addressLifetime && c.ours[0].ValidLft == addressLifetime {
		return false, nil
	}
	if err := netlink.AddrReplace(nil, &want); err != nil {
		return false, fmt.Errorf("add %s to %s: %w", c.Addr(), device.Name, explainPermission(err))
	}
	return !present, nil
}

// matches reports whether a configured address has the wanted form. An IPv4 address must also come
// after the machine's own address on the interface; see wantedConfig.
func (c *addressConfigs) matches(config, want netlink.Addr) bool {
	if config.LinkIndex != want.LinkIndex || prefixOf(config) != prefixOf(want) {
		return false
	}
	if c.Addr().Is6() {
		return true
	}
	position := func(of netlink.Addr) int {
		return slices.IndexFunc(c.all, func(o netlink.Addr) bool { return o.LinkIndex == of.LinkIndex && prefixOf(o) == prefixOf(of) })
	}
	own, hasOwn := c.firstGlobal(config.LinkIndex)
	return config.Scope == want.Scope && (!hasOwn || position(own) < position(config))
}

// removeOurs deletes the virtual address wherever pingd has added it.
func (c *addressConfigs) removeOurs() error {
	for _, config := range c.ours {
		// With the last IPv4 address of an interface, the kernel deletes all routes through it.
		var routes []netlink.Route
		isLast := !slices.ContainsFunc(c.all, func(o netlink.Addr) bool { return o.LinkIndex == config.LinkIndex && prefixOf(o) != prefixOf(config) })
		if c.Addr().Is4() && isLast {
			routes = configuredRoutes(config.LinkIndex, c.Addr())
		}
		err := netlink.AddrDel(nil, &netlink.Addr{IPNet: config.IPNet, LinkIndex: config.LinkIndex})
		if err != nil && !isAny(err, unix.EADDRNOTAVAIL, unix.ENODEV) {
			return fmt.Errorf("remove %s from %s: %w", c.Addr(), interfaceName(config.LinkIndex), err)
		}
		if err := restoreRoutes(routes); err != nil {
			return err
		}
	}
	return nil
}

// deprecateForeign sets the preferred lifetime of foreign IPv6 addresses to zero. Otherwise the
// kernel would pick the virtual address as the source of this machine's connections, and the fence
// would drop them.
func (c *addressConfigs) deprecateForeign() error {
	for _, config := range c.foreign {
		if c.Addr().Is4() || config.PreferedLft == 0 {
			continue
		}
		config.PreferedLft = 0
		if err := netlink.AddrReplace(nil, &config); err != nil {
			return fmt.Errorf("deprecate %s on %s: %w", c.Addr(), interfaceName(config.LinkIndex), err)
		}
	}
	return nil
}
