//go:build !linux

package transport

import (
	"net"
	"time"
)

// setSendTimeout does nothing: only Linux has the option.
func setSendTimeout(net.Conn, time.Duration) {}

// setLinearRetransmits does nothing: only Linux has the option.
func setLinearRetransmits(net.Conn) {}

// segmentsOf returns zero, because the counts are read only on Linux.
func segmentsOf(net.Conn) Segments { return Segments{} }
