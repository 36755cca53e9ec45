//go:build !linux

package procs

import (
	"errors"
	"net/netip"
	"time"
)

// Neighbours sends ARP requests on Linux. It is not available on this system.
type Neighbours struct{}

// OpenNeighbours returns an error.
func OpenNeighbours(...string) (*Neighbours, error) { return nil, errors.New("this needs Linux") }

// Close does nothing.
func (*Neighbours) Close() error { return nil }

// Ask returns nothing.
func (*Neighbours) Ask(netip.Addr, time.Duration) []string { return nil }
