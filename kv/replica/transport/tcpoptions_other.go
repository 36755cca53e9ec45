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

// segmentsOf returns zero: only the counts of Linux are read.
func segmentsOf(net.Conn) Segments { return Segments{} }
