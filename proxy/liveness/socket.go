package liveness

import (
	"net"
	"net/netip"
	"sync"
	"time"
)

// phase is the state of a TCP connection, simplified.
type phase uint8

const (
	// notConnected means that the socket has not begun to connect, or that its connection has
	// ended.
	notConnected phase = iota
	// connecting means that the SYN is unanswered.
	connecting
	// established means that the connection can receive data.
	established
	// finished means that the peer has closed its sending side.
	finished
)

// socketState is what the kernel knows about a connection. Only phase is valid unless the phase is
// established or finished.
type socketState struct {
	phase phase
	// sincePacket and sinceData are the times since any packet and since data last arrived.
	sincePacket, sinceData time.Duration
	roundTrip              time.Duration
	// accepted is set once the peer has responded after the handshake. Until then the peer may have
	// dropped the handshake's last packet because its accept queue was full.
	accepted bool
	// unanswered is set if the last data or keepalive probe has not been acknowledged.
	unanswered bool
	// sending is set if data is queued or unacknowledged. The kernel then sends no keepalive probes.
	sending bool
}

// socket is a connection to a backend that other code reads, writes and closes.
type socket interface {
	// isClosed reports whether the socket has been closed.
	isClosed() bool
	// state returns the kernel's state of the connection.
	state() socketState
	// setKeepAlive(true) makes the kernel send a keepalive probe once the connection has been quiet
	// for a second, which is the minimum on Linux. setKeepAlive(false) restores the long interval.
	setKeepAlive(urgent bool)
	// reset aborts the connection, unless it has received data that has not been read yet.
	reset()
}

// probeResult is what has become of a probe.
type probeResult uint8

const (
	// noReply means that nothing has come back, or only an ICMP error.
	noReply probeResult = iota
	// kernelReplied means that the connection is established.
	kernelReplied
	// kernelAcknowledgedEnd means that the peer's kernel has also acknowledged closeWrite.
	kernelAcknowledgedEnd
	// peerClosed means that the peer has refused the connection or closed it.
	peerClosed
)

// probe is a connection that the Watcher opens itself. No method blocks.
type probe interface {
	// result returns what has become of the probe so far.
	result() probeResult
	// closeWrite ends the sending side, upon which a running server closes the connection.
	closeWrite()
	// close frees the probe.
	close()
}

// probeFunc starts a probe. It returns nil if that fails locally, for example for lack of
// descriptors.
type probeFunc func(netip.AddrPort) probe

// RawSocket gives access to a descriptor while it is open, as syscall.RawConn does.
type RawSocket interface {
	// Control calls f with the descriptor, or returns an error if it has been closed.
	Control(f func(fd uintptr)) error
}

// Descriptor is a RawSocket for code that manages descriptors itself. Create it with
// NewDescriptor, and call Release before closing the descriptor, whose number may be reused.
type Descriptor struct {
	mu sync.Mutex // held for one system call at a time
	fd int        // -1 after Release
}

// NewDescriptor returns a Descriptor for the open socket fd.
func NewDescriptor(fd int) *Descriptor { return &Descriptor{fd: fd} }

// Control implements RawSocket.
func (d *Descriptor) Control(f func(fd uintptr)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fd < 0 {
		return net.ErrClosed
	}
	f(uintptr(d.fd))
	return nil
}

// Release ends all use of the descriptor by a Watcher.
func (d *Descriptor) Release() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fd = -1
}
