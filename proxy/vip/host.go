package vip

import (
	"log/slog"
	"net/netip"
)

// HostConfig configures a Host.
type HostConfig struct {
	Addresses []Address
	// Advertised is the address at which the other nodes reach this machine, if that is known. It
	// is refused as a virtual address.
	Advertised netip.Addr
	// Cloud is true if an API moves the addresses, so that a cloud agent may configure them too.
	Cloud bool
	// DirectPorts, if not nil, returns the direct-return TCP ports of an address. This machine
	// serves them as a backend whether or not it holds the address.
	DirectPorts func(netip.Addr) []uint16
	Log         *slog.Logger
}
