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

	device     *netlink.LinkAttrs // as of the latest Ask; nil before the first
	configs    *addressConfigs    // as of the latest Ask
	askExpires time.Time          // without a fence: when the latest Ask expires
	armed      time.Time          // when the fence was last armed; zero: never

	moved         bool // the interface or its hardware address has changed since the latest Set
	mayHaveRoute  bool // this process or an earlier one may have added the network route
	oldTablesGone bool
	foreignLogged bool
}

const (
	// lifetime is how long the kernel keeps an address that is not refreshed, in whole seconds.
	lifetime = 3
	// unfencedLifetime replaces lifetime without a fence.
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
	for _, p := range h.addresses {
		if err := p.neighbours.open(); err != nil {
			return nil, errors.Join(explainPermission(err), h.Close())
		}
	}
	if err := h.openFences(); errors.Is(err, unix.EPERM) {
		return nil, errors.Join(explainPermission(err), h.Close())
	} else if err != nil {
		h.unfenced = true
		cfg.Log.Warn("virtual addresses move after 2.6 s instead of one: the kernel has no nftables, or lacks its inet or arp family", "err", err)
	}
	return h, nil
}

// openFences opens the fences of all addresses, or none.
func (h *Host) openFences() (err error) {
	for _, p := range h.addresses {
		var directPorts []uint16
		if h.cfg.DirectPorts != nil {
			directPorts = h.cfg.DirectPorts(p.Addr())
		}
		if p.fence, err = openFence(p.Addr(), directPorts); err != nil {
			break
		}
	}
	for _, p := range h.addresses {
		if err != nil && p.fence != nil {
			_ = p.fence.remove() // it is not armed, so it has no effect
			p.fence.close()
			p.fence = nil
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

// Lasts implements Network.
func (h *Host) Lasts() time.Duration {
	if h.unfenced {
		return unfencedTime
	}
	return heldTime + tick
}

// Standby implements Network.
func (h *Host) Standby(a Address) error {
	p := h.addresses[a]
	configs, err := h.inspect(p)
	if err != nil {
		return err
	}
	// An address of pingd's belongs to another process on this machine, as during a hot restart.
	// That process looks after the fence and the route.
	if len(configs.ours) == 0 {
		configured := len(configs.foreign) > 0 || configs.onLoopback
		if p.fence != nil && (configured || time.Since(p.armed) >= rearmTime) {
			if err := p.arm(configs); err != nil {
				return err
			}
		}
		if err := p.removeRoute(); err != nil {
			return err
		}
	}
	_, err = configs.findWorkingDevice()
	return err
}

// inspect reads the machine's addresses, and deals with copies of the virtual address that other
// programs have configured.
func (h *Host) inspect(p *hostAddress) (*addressConfigs, error) {
	configs, err := readAddressConfigs(p.Address)
	if err != nil {
		return nil, err
	}
	if len(configs.foreign) > 0 && !p.foreignLogged {
		device := interfaceName(configs.foreign[0].LinkIndex)
		if h.unfenced {
			h.cfg.Log.Error("another program has configured a virtual address, and without nftables pingd cannot silence it while another machine holds it", "address", p.Address, "interface", device)
		} else {
			h.cfg.Log.Info("another program has configured a virtual address; pingd leaves it there, and silences it while another machine holds it", "address", p.Address, "interface", device)
		}
	}
	if err := configs.deprecateForeign(); err != nil && !p.foreignLogged {
		h.cfg.Log.Warn("this machine may use a virtual address as the source of its connections", "address", p.Address, "err", err)
	}
	p.foreignLogged = len(configs.foreign) > 0
	return configs, nil
}

func (p *hostAddress) arm(configs *addressConfigs) error {
	if err := p.fence.arm(len(configs.foreign) > 0); err != nil {
		return err
	}
	p.armed = time.Now()
	return nil
}

// Ask implements Network.
func (h *Host) Ask(a Address, within time.Duration) error {
	p := h.addresses[a]
	configs, err := h.inspect(p)
	if err != nil {
		return err
	}
	if p.fence != nil {
		if err := p.arm(configs); err != nil {
			return err
		}
	}
	device, err := configs.findWorkingDevice()
	if err != nil {
		return err
	}
	if p.device == nil || device.Index != p.device.Index || !slices.Equal(device.HardwareAddr, p.device.HardwareAddr) {
		p.moved = true
		p.neighbours.useDevice(device)
	}
	p.device, p.configs = device, configs
	if p.fence == nil {
		p.askExpires = time.Now().Add(within + unfencedSlack)
		return nil
	}
	return p.fence.ask(within)
}

// Set implements Network.
func (h *Host) Set(a Address) (fresh bool, err error) {
	p := h.addresses[a]
	// The store's reply may have taken a while, and another program may have added the address.
	configs, err := readAddressConfigs(a)
	if err != nil {
		return false, err
	}
	seconds := lifetime
	if p.fence == nil {
		seconds = unfencedLifetime
		if time.Now().After(p.askExpires) {
			return false, ErrLate
		}
	} else if err := p.grant(); err != nil {
		return false, err
	}
	added, err := configs.add(p.device, seconds)
	if err == nil && p.fence == nil && time.Now().After(p.askExpires) {
		err = ErrLate // this process was frozen after the check above
	}
	if err == nil {
		err = p.updateRoute(configs)
	}
	if err != nil {
		return false, errors.Join(err, h.Remove(a))
	}
	fresh = added || p.moved
	p.moved = false
	return fresh, nil
}

func (p *hostAddress) grant() error {
	if err := p.fence.grant(); err != nil || p.oldTablesGone {
		return err
	}
	// Not earlier, because a process of 0.2 needs its tables until it hands the address over.
	p.oldTablesGone = p.fence.removeOldTables() == nil
	return nil
}

// Remove implements Network.
func (h *Host) Remove(a Address) error {
	p := h.addresses[a]
	var fenceErr error
	if p.fence != nil {
		fenceErr = p.fence.revoke()
	}
	configs, err := readAddressConfigs(a)
	if err == nil {
		err = configs.removeOurs()
	}
	return errors.Join(fenceErr, err, p.removeRoute())
}

// Announce implements Network.
func (h *Host) Announce(a Address) error { return h.addresses[a].neighbours.announce() }

// Probe implements Network.
func (h *Host) Probe(a Address) error { return h.addresses[a].neighbours.probe() }

// Claim implements Network.
func (h *Host) Claim(a Address) Claim {
	p := h.addresses[a]
	return p.neighbours.readClaim(p.configs.pingSource(p.device.Index))
}

// Close removes the fences, except those that an address on this machine still needs.
func (h *Host) Close() error {
	var errs []error
	for _, p := range h.addresses {
		p.neighbours.close()
		if p.fence != nil {
			errs = append(errs, h.retireFence(p))
			p.fence.close()
			p.fence = nil
		}
	}
	return errors.Join(errs...)
}

func (h *Host) retireFence(p *hostAddress) error {
	configs, err := readAddressConfigs(p.Address)
	switch {
	case err != nil:
		return err
	case len(configs.ours) > 0 && len(configs.foreign) == 0:
		return nil // another process on this machine holds the address
	case len(configs.foreign) > 0 && !p.armed.IsZero():
		h.cfg.Log.Info("a virtual address that another program has configured stays silent after pingd has stopped",
			"address", p.Address, "for", longFencedTime, "table", p.fence.tables[0].Name)
		return p.arm(configs)
	}
	return p.fence.remove()
}
