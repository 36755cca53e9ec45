package vip

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Host implements Network with the Linux kernel. Calls for different addresses may be concurrent;
// calls for one address must not be.
type Host struct {
	cfg       HostConfig
	addresses map[Address]*hostAddress // not changed after NewHost
	// unfenced is true if the kernel cannot run the fence. An address then answers until the kernel
	// notices that its lifetime is over.
	unfenced bool
}

// hostAddress is the state of one virtual address on this machine.
type hostAddress struct {
	Address
	fence      *fence // nil if the Host is unfenced
	neighbours neighbours

	device          *netlink.LinkAttrs // as of the latest BeginRenewal; nil before the first
	configs         *addressConfigs    // as of the latest BeginRenewal
	renewalDeadline time.Time          // without a fence: the latest time for Activate
	armed           time.Time          // when the fence was last armed; zero: never

	moved         bool // the interface or its hardware address has changed since the latest Activate
	mayHaveRoute  bool // this process or an earlier one may have added the network route
	oldTablesGone bool // the nftables tables of pingd 0.2 have been removed
	foreignLogged bool // the log says that another program has configured the address
}

const (
	// addressLifetime is how long the kernel keeps an address that is not refreshed, in seconds.
	addressLifetime = 3
	// unfencedLifetime replaces addressLifetime without a fence.
	unfencedLifetime = 1
	// unfencedSlack is how late the store's reply may be without a fence.
	unfencedSlack = 150 * time.Millisecond
	// unfencedTime is how long an address may answer without a fence. The kernel looks for expired
	// addresses up to 1.25 s after it set any other address, and such timers are up to 64 ms late.
	unfencedTime = unfencedSlack + unfencedLifetime*time.Second + 1350*time.Millisecond
	// rearmTime is how often a machine arms the fence of an address that it does not have at all.
	rearmTime = 2 * time.Second
)

const permissionHint = "\nhint: AmbientCapabilities=CAP_NET_ADMIN CAP_NET_RAW in the unit, or docker run --network=host --cap-add=NET_ADMIN --cap-add=NET_RAW"

// NewHost returns a Host, or an error if one of the addresses cannot be used on this machine. After
// an error, nothing is left in the kernel.
func NewHost(cfg HostConfig) (*Host, error) {
	if err := checkCapabilities(); err != nil {
		return nil, err
	}
	h := &Host{cfg: cfg, addresses: map[Address]*hostAddress{}}
	for _, a := range cfg.Addresses {
		if err := h.checkAddress(a); err != nil {
			return nil, err
		}
		h.addresses[a] = &hostAddress{Address: a, neighbours: newNeighbours(a), mayHaveRoute: true}
	}
	for _, addr := range h.addresses {
		if err := addr.neighbours.open(); err != nil {
			return nil, errors.Join(explainPermission(err), h.Close())
		}
	}
	err := h.openFences()
	if errors.Is(err, unix.EPERM) {
		return nil, errors.Join(explainPermission(err), h.Close())
	}
	if err != nil {
		h.unfenced = true
		cfg.Log.Warn("virtual addresses move after 2.6 s instead of one: the kernel has no nftables, or lacks its inet or arp family", "err", err)
	}
	return h, nil
}

// openFences opens the fences of all addresses, or none.
func (h *Host) openFences() (err error) {
	for _, addr := range h.addresses {
		var directPorts []uint16
		if h.cfg.DirectPorts != nil {
			directPorts = h.cfg.DirectPorts(addr.Addr())
		}
		if addr.fence, err = openFence(addr.Addr(), directPorts); err != nil {
			break
		}
	}
	for _, addr := range h.addresses {
		if err != nil && addr.fence != nil {
			_ = addr.fence.remove() // it is not armed, so it has no effect
			addr.fence.close()
			addr.fence = nil
		}
	}
	return err
}

func checkCapabilities() error {
	var sets [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
		return fmt.Errorf("read the capabilities of this process: %w", err)
	}
	var missing []string
	if sets[0].Effective&(1<<unix.CAP_NET_ADMIN) == 0 {
		missing = append(missing, "NET_ADMIN")
	}
	if sets[0].Effective&(1<<unix.CAP_NET_RAW) == 0 {
		missing = append(missing, "NET_RAW")
	}
	if missing == nil {
		return nil
	}
	return fmt.Errorf("changing addresses needs the capabilities NET_ADMIN and NET_RAW, and this process lacks %s%s", strings.Join(missing, " and "), permissionHint)
}

// explainPermission adds the likely cause to an error of a process that has the capabilities.
func explainPermission(err error) error {
	switch {
	case errors.Is(err, unix.EAFNOSUPPORT):
		return fmt.Errorf("%w\nhint: RestrictAddressFamilies=AF_PACKET in the unit", err)
	case errors.Is(err, unix.EPERM):
		return fmt.Errorf("changing addresses needs the capabilities NET_ADMIN and NET_RAW for this network: %w%s", err, permissionHint)
	}
	return err
}

// checkAddress returns an error if the address has no interface, or is the machine's own address,
// which the fence would cut off.
func (h *Host) checkAddress(a Address) error {
	configs, err := readAddressConfigs(a)
	if err != nil {
		return err
	}
	for _, c := range configs.foreign {
		own := a.Addr() == h.cfg.Advertised
		// The machine's first or only address on an interface is its own, unless it looks as if a
		// cloud agent has added it and the interface has no default route.
		if !own && configs.isMainAddress(c) {
			byAgent := h.cfg.Cloud || prefixOf(c).IsSingleIP()
			own = !byAgent || hasDefaultRoute(c.LinkIndex, family(a.Addr()))
		}
		if own {
			name := interfaceName(c.LinkIndex)
			return fmt.Errorf("%s is an address of %s already, and this machine depends on it\nhint: choose an unused address for --vip; if this one was added by mistake: ip address del %s dev %[2]s",
				a.Addr(), name, c.IPNet)
		}
	}
	_, err = configs.findDevice()
	return err
}

// MaxActiveTime implements Network.
func (h *Host) MaxActiveTime() time.Duration {
	if h.unfenced {
		return unfencedTime
	}
	return heldTime + kernelTick
}

// Standby implements Network.
func (h *Host) Standby(a Address) error {
	addr := h.addresses[a]
	configs, err := h.inspectAddresses(addr)
	if err != nil {
		return err
	}
	// If pingd has configured the address, it belongs to another process on this machine, as during
	// a hot restart. That process looks after the fence and the route.
	if len(configs.ours) == 0 {
		configured := len(configs.foreign) > 0 || configs.onLoopback
		if addr.fence != nil && (configured || time.Since(addr.armed) >= rearmTime) {
			if err := addr.arm(configs); err != nil {
				return err
			}
		}
		if err := addr.removeRoute(); err != nil {
			return err
		}
	}
	_, err = configs.findWorkingDevice()
	return err
}

// inspectAddresses reads the machine's addresses. If another program has configured the virtual
// address, it logs that once and keeps the address from becoming the source of outgoing
// connections.
func (h *Host) inspectAddresses(addr *hostAddress) (*addressConfigs, error) {
	configs, err := readAddressConfigs(addr.Address)
	if err != nil {
		return nil, err
	}
	if len(configs.foreign) > 0 && !addr.foreignLogged {
		device := interfaceName(configs.foreign[0].LinkIndex)
		if h.unfenced {
			h.cfg.Log.Error("another program has configured a virtual address, and without nftables pingd cannot silence it while another machine holds it", "address", addr.Address, "interface", device)
		} else {
			h.cfg.Log.Info("another program has configured a virtual address; pingd leaves it there, and silences it while another machine holds it", "address", addr.Address, "interface", device)
		}
	}
	if err := configs.deprecateForeign(); err != nil && !addr.foreignLogged {
		h.cfg.Log.Warn("this machine may use a virtual address as the source of its connections", "address", addr.Address, "err", err)
	}
	addr.foreignLogged = len(configs.foreign) > 0
	return configs, nil
}

// arm puts the fence in force. It lasts longer if another program has configured the address,
// because the kernel never removes such an address.
func (addr *hostAddress) arm(configs *addressConfigs) error {
	if err := addr.fence.arm(len(configs.foreign) > 0); err != nil {
		return err
	}
	addr.armed = time.Now()
	return nil
}

// BeginRenewal implements Network. It precedes the request to the store, whose reply may take up to
// within. The ticket that it draws tells the kernel when the renewed lease will end, and Activate
// later lets the address answer only for the rest of that time.
func (h *Host) BeginRenewal(a Address, within time.Duration) error {
	addr := h.addresses[a]
	configs, err := h.inspectAddresses(addr)
	if err != nil {
		return err
	}
	if addr.fence != nil {
		if err := addr.arm(configs); err != nil {
			return err
		}
	}
	device, err := configs.findWorkingDevice()
	if err != nil {
		return err
	}
	sameDevice := addr.device != nil && device.Index == addr.device.Index && slices.Equal(device.HardwareAddr, addr.device.HardwareAddr)
	if !sameDevice {
		addr.moved = true
		addr.neighbours.useDevice(device)
	}
	addr.device, addr.configs = device, configs
	if addr.fence == nil {
		addr.renewalDeadline = time.Now().Add(within + unfencedSlack)
		return nil
	}
	return addr.fence.drawTicket(within)
}

// Activate implements Network.
func (h *Host) Activate(a Address) (fresh bool, err error) {
	addr := h.addresses[a]
	// The store's reply may have taken a while, and another program may have added the address.
	configs, err := readAddressConfigs(a)
	if err != nil {
		return false, err
	}
	seconds := addressLifetime
	if addr.fence == nil {
		seconds = unfencedLifetime
		if time.Now().After(addr.renewalDeadline) {
			return false, ErrLate
		}
	} else if err := addr.grant(); err != nil {
		return false, err
	}
	added, err := configs.add(addr.device, seconds)
	if err == nil && addr.fence == nil && time.Now().After(addr.renewalDeadline) {
		err = ErrLate // this process was frozen after the check above
	}
	if err == nil {
		err = addr.updateRoute(configs)
	}
	if err != nil {
		return false, errors.Join(err, h.Remove(a))
	}
	fresh = added || addr.moved
	addr.moved = false
	return fresh, nil
}

// grant lets the address answer through the fence, with the ticket that BeginRenewal has drawn for
// this renewal.
func (addr *hostAddress) grant() error {
	if err := addr.fence.grant(); err != nil || addr.oldTablesGone {
		return err
	}
	// The old tables cannot be removed earlier, because a process of 0.2 needs them until it hands
	// the address over.
	addr.oldTablesGone = addr.fence.removeOldTables() == nil
	return nil
}

// Remove implements Network.
func (h *Host) Remove(a Address) error {
	addr := h.addresses[a]
	var fenceErr error
	if addr.fence != nil {
		fenceErr = addr.fence.revoke()
	}
	configs, err := readAddressConfigs(a)
	if err == nil {
		err = configs.removeOurs()
	}
	return errors.Join(fenceErr, err, addr.removeRoute())
}

// Announce implements Network.
func (h *Host) Announce(a Address) error { return h.addresses[a].neighbours.announce() }

// Probe implements Network.
func (h *Host) Probe(a Address) error { return h.addresses[a].neighbours.probe() }

// Claim implements Network.
func (h *Host) Claim(a Address) Claim {
	addr := h.addresses[a]
	return addr.neighbours.readClaim(addr.configs.pingSource(addr.device.Index))
}

// Close removes the fences, except those that an address on this machine still needs.
func (h *Host) Close() error {
	var errs []error
	for _, addr := range h.addresses {
		addr.neighbours.close()
		if addr.fence != nil {
			errs = append(errs, h.retireFence(addr))
			addr.fence.close()
			addr.fence = nil
		}
	}
	return errors.Join(errs...)
}

// retireFence removes the fence of addr when this process stops, unless the fence is still needed.
func (h *Host) retireFence(addr *hostAddress) error {
	configs, err := readAddressConfigs(addr.Address)
	switch {
	case err != nil:
		return err
	case len(configs.ours) > 0 && len(configs.foreign) == 0:
		return nil // another process on this machine holds the address
	case len(configs.foreign) > 0 && !addr.armed.IsZero():
		h.cfg.Log.Info("a virtual address that another program has configured stays silent after pingd has stopped",
			"address", addr.Address, "for", longFencedTime, "table", addr.fence.tables[0].Name)
		return addr.arm(configs)
	}
	return addr.fence.remove()
}
