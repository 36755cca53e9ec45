//go:build !linux

package vip

import "errors"

// Host cannot change addresses on this system.
type Host struct{ Network }

// NewHost returns an error.
func NewHost(HostConfig) (*Host, error) { return nil, errors.New("virtual addresses need Linux") }

// Close does nothing.
func (*Host) Close() error { return nil }

// AbortDeadConnections does nothing, because NewHost fails on this system.
func (*Host) AbortDeadConnections(Address) (int, error) { return 0, nil }
