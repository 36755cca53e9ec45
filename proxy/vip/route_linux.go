package vip

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// rulePriority puts the rule of a virtual address directly before the rule of the main table, so
// that the administrator's rules come first.
const rulePriority = 32765

// updateRoute gives the virtual address a route to its network if the machine has no address of its
// own in that network, and removes the route otherwise.
//
// A route in the main table would also attract the machine's own connections, which may reach that
// network through a router. The route is therefore in a table of its own, which a policy rule
// selects only for packets from the virtual address. Both are added again at every renewal, because
// a restart of the interface deletes the route, and network managers delete unknown rules.
func (addr *hostAddress) updateRoute(configs *addressConfigs) error {
	if addr.IsSingleIP() || addr.device.Index == loopbackIndex || configs.hasNetwork(addr.device.Index) {
		return addr.removeRoute()
	}
	addr.mayHaveRoute = true
	route := addr.networkRoute()
	if addr.moved { // the interface has changed since the last renewal
		_ = netlink.RouteDel(route) // there may be a route through the previous interface
	}
	route.LinkIndex = addr.device.Index
	if err := netlink.RouteAdd(route); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add a route to %s through %s: %w", addr.Masked(), addr.device.Name, err)
	}
	if err := netlink.RuleAdd(addr.policyRule()); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add a routing rule for %s: %w\nhint: use a kernel with policy routing, or give %s an address of its own in %s", addr.Addr(), err, addr.device.Name, addr.Masked())
	}
	return nil
}

// removeRoute removes what updateRoute has added, in this process or in a killed one.
func (addr *hostAddress) removeRoute() error {
	if !addr.mayHaveRoute {
		return nil
	}
	for _, err := range []error{netlink.RuleDel(addr.policyRule()), netlink.RouteDel(addr.networkRoute())} {
		if err != nil && !isAny(err, unix.ENOENT, unix.ESRCH, unix.EOPNOTSUPP, unix.EAFNOSUPPORT) {
			return fmt.Errorf("remove the route of %s: %w", addr.Addr(), err)
		}
	}
	addr.mayHaveRoute = false
	return nil
}

func (addr *hostAddress) networkRoute() *netlink.Route {
	return &netlink.Route{Table: routeTable(addr.Addr()), Dst: ipNet(addr.Masked().Addr(), addr.Bits()), Scope: netlink.SCOPE_LINK}
}

func (addr *hostAddress) policyRule() *netlink.Rule {
	rule := netlink.NewRule()
	rule.Priority = rulePriority
	rule.Src = ipNet(addr.Addr(), addr.Addr().BitLen())
	rule.Table = routeTable(addr.Addr())
	return rule
}

// routeTable returns the number of the routing table that belongs to a virtual address.
func routeTable(ip netip.Addr) int { return int(addressHash(ip)) }

// hasDefaultRoute reports whether a default route of the main table uses the interface.
func hasDefaultRoute(index, family int) bool {
	routes, _ := netlink.RouteListFiltered(family, &netlink.Route{LinkIndex: index}, netlink.RT_FILTER_OIF)
	return slices.ContainsFunc(routes, func(r netlink.Route) bool { return r.Dst == nil || r.Dst.IP.IsUnspecified() })
}

// configuredRoutes returns the IPv4 routes through an interface that do not depend on the virtual
// address, in an order in which they can be added: gateways need the routes to their networks. The
// kernel deletes these routes with the last IPv4 address of the interface, so they are saved before
// the virtual address is removed.
func configuredRoutes(index int, virtual netip.Addr) []netlink.Route {
	filter := &netlink.Route{LinkIndex: index, Table: unix.RT_TABLE_UNSPEC}
	routes, _ := netlink.RouteListFiltered(netlink.FAMILY_V4, filter, netlink.RT_FILTER_OIF|netlink.RT_FILTER_TABLE)
	routes = slices.DeleteFunc(routes, func(r netlink.Route) bool {
		return r.Protocol == unix.RTPROT_KERNEL || r.Table == routeTable(virtual) || r.Src.Equal(virtual.AsSlice())
	})
	slices.SortStableFunc(routes, func(a, b netlink.Route) int { return cmp.Compare(b.Scope, a.Scope) })
	return routes
}

// restoreRoutes adds back the routes that are missing and still possible.
func restoreRoutes(routes []netlink.Route) error {
	var errs []error
	for _, route := range routes {
		route.Flags &= unix.RTNH_F_ONLINK // the kernel refuses the flags that describe a state
		err := netlink.RouteAppend(&route)
		if err != nil && !isAny(err, unix.EEXIST, unix.ENETUNREACH, unix.ENETDOWN) {
			errs = append(errs, fmt.Errorf("restore the route to %s: %w", route.Dst, err))
		}
	}
	return errors.Join(errs...)
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
