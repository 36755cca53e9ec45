package direct

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// addressLifetime is the number of seconds for which an address stays on lo without a renewal.
const addressLifetime = 5

// arpSetting is an IPv4 setting of an interface.
type arpSetting struct {
	name   string
	number int // IPV4_DEVCONF_* in linux/ip.h
	value  int // the value that pingd sets
	enough int // the lowest value that pingd leaves unchanged
}

var (
	// arpIgnore suppresses ARP replies only for addresses with the scope host. Unlike the customary value
	// 1, it changes nothing for the machine's other addresses.
	arpIgnore = arpSetting{name: "arp_ignore", number: 19, value: 3, enough: 1}
	// arpAnnounce keeps the virtual address out of ARP requests, from which neighbors would learn it.
	arpAnnounce = arpSetting{name: "arp_announce", number: 18, value: 2, enough: 2}
)

// interfaceSetting identifies one setting of one interface.
type interfaceSetting struct {
	index int
	arpSetting
}

// Loopback makes this machine a backend for direct return: it keeps virtual addresses on lo, and keeps
// the machine from claiming them by ARP. IPv6 needs no settings, because an interface advertises only
// its own addresses. A Loopback is safe for concurrent use.
//
// It changes the ARP settings through netlink, which works although the service's /proc/sys is read-only.
// ARP rules in nftables would be unsafe: a dead pingd's rules would vanish before its address expires.
type Loopback struct {
	hasSuccessor func() bool

	mu       sync.Mutex
	closed   bool
	added    map[netip.Addr]bool
	original map[interfaceSetting]int // the values that Close restores
}

// NewLoopback returns a Loopback without addresses. hasSuccessor reports whether another process has
// taken over in a hot restart; Close then leaves everything to that process.
func NewLoopback(hasSuccessor func() bool) *Loopback {
	return &Loopback{hasSuccessor: hasSuccessor, added: map[netip.Addr]bool{}, original: map[interfaceSetting]int{}}
}

// Renew adds an address or extends its lifetime. Call it every RenewInterval. An address that the
// administrator has put on lo stays as it is.
func (l *Loopback) Renew(ip netip.Addr) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	err := l.renew(ip)
	if errors.Is(err, unix.EPERM) {
		return fmt.Errorf("adding %s to lo needs the capability NET_ADMIN%s", ip, capabilityHint)
	}
	if err != nil {
		return fmt.Errorf("add %s to lo: %w", ip, err)
	}
	return nil
}

func (l *Loopback) renew(ip netip.Addr) error {
	addrs, err := listAddresses()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(addrs, func(a interfaceAddr) bool { return a.index == loopbackIndex && a.prefix.Addr() == ip })
	manual := i >= 0 && addrs[i].permanent // the administrator has added it
	if ip.Is4() {
		inherited := i >= 0 && !manual && !l.added[ip]
		if err := l.restrictARP(inherited); err != nil {
			return err
		}
	}
	if manual {
		delete(l.added, ip)
		return nil
	}
	if err := netlink.AddrReplace(loopbackLink, loopbackAddr(ip)); err != nil {
		return err
	}
	l.added[ip] = true
	return nil
}

// restrictARP applies the ARP settings to all Ethernet interfaces, because any of them may be
// connected to the network of the virtual address. If an earlier pingd process added the address
// (inherited), this process must also restore the settings that the earlier process changed. It
// recognizes them by the unusual value of arpIgnore.
func (l *Loopback) restrictARP(inherited bool) error {
	devices, err := net.Interfaces()
	if err != nil {
		return err
	}
	for _, device := range devices {
		if len(device.HardwareAddr) != len(macAddr{}) {
			continue
		}
		adopt := inherited && arpIgnore.read(device.Name) == arpIgnore.value
		for _, setting := range []arpSetting{arpIgnore, arpAnnounce} {
			key, current := interfaceSetting{index: device.Index, arpSetting: setting}, setting.read(device.Name)
			if _, known := l.original[key]; adopt && !known && current == setting.value {
				l.original[key] = 0 // the earlier value is unknown, so assume the kernel's default
			}
			if max(current, setting.read("all")) >= setting.enough { // the kernel uses the higher value
				continue
			}
			err := key.write(setting.value)
			switch {
			case err == nil:
				l.original[key] = current
			case !errors.Is(err, unix.ENODEV) && !errors.Is(err, unix.EAFNOSUPPORT): // deleted, or without IPv4
				return fmt.Errorf("set %s of %s: %w", setting.name, device.Name, err)
			}
		}
	}
	return nil
}

// Close removes the addresses and restores the ARP settings. Later calls of Renew have no effect.
func (l *Loopback) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	l.closed = true
	if l.hasSuccessor() {
		return nil
	}
	for ip := range l.added {
		if err := netlink.AddrDel(loopbackLink, loopbackAddr(ip)); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
			return fmt.Errorf("remove %s from lo: %w", ip, err) // the ARP settings must outlast the address
		}
	}
	var errs []error
	for setting, value := range l.original {
		if err := setting.write(value); err != nil && !errors.Is(err, unix.ENODEV) {
			errs = append(errs, fmt.Errorf("restore %s: %w", setting.name, err))
		}
	}
	return errors.Join(errs...)
}

// read returns the value for an interface, or the kernel's default of 0 if the value cannot be read.
func (s arpSetting) read(device string) int {
	text, _ := os.ReadFile("/proc/sys/net/ipv4/conf/" + device + "/" + s.name)
	value, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return value
}

func (s interfaceSetting) write(value int) error {
	request := nl.NewNetlinkRequest(unix.RTM_SETLINK, unix.NLM_F_ACK)
	device := nl.NewIfInfomsg(unix.AF_UNSPEC)
	device.Index = int32(s.index)
	request.AddData(device)
	families := nl.NewRtAttr(unix.IFLA_AF_SPEC, nil)
	families.AddRtAttr(unix.AF_INET, nil).AddRtAttr(unix.IFLA_INET_CONF, nil).AddRtAttr(s.number, nl.Uint32Attr(uint32(value)))
	request.AddData(families)
	_, err := request.Execute(unix.NETLINK_ROUTE, 0)
	return err
}

var loopbackLink = &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: loopbackIndex, Name: "lo"}}

// loopbackAddr returns the form in which an address is on lo. Its preferred lifetime is 0, so that
// outgoing connections do not use it.
func loopbackAddr(ip netip.Addr) *netlink.Addr {
	return &netlink.Addr{
		IPNet: netlink.NewIPNet(ip.AsSlice()), Scope: unix.RT_SCOPE_HOST,
		Flags: unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE, ValidLft: addressLifetime,
	}
}
