//go:build !linux

package direct

import (
	"context"
	"errors"
	"net/netip"
)

var errUnsupported = errors.New("direct return needs Linux")

// Balancer exists only on Linux.
type Balancer struct{}

// New returns an error.
func New(Config) (*Balancer, error) { return nil, errUnsupported }

// Run does nothing.
func (*Balancer) Run(context.Context) {}

// Close does nothing.
func (*Balancer) Close() error { return nil }

// Active returns false.
func (*Balancer) Active() bool { return false }

// Serves returns an error.
func (*Balancer) Serves() error { return errUnsupported }

// Status returns the zero value.
func (*Balancer) Status(string) BackendStatus { return BackendStatus{} }

// Loopback exists only on Linux.
type Loopback struct{}

// NewLoopback returns a Loopback that cannot add addresses.
func NewLoopback(func() bool) *Loopback { return &Loopback{} }

// Renew returns an error.
func (*Loopback) Renew(netip.Addr) error { return errUnsupported }

// Close does nothing.
func (*Loopback) Close() error { return nil }
