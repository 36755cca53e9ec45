package hotrestart

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quic-go/quic-go"
	"golang.org/x/net/ipv4"
)

// Packets is a UDP socket for QUIC that can be passed to the next process. After that, the next
// process reads all packets and relays those that belong to this process's connections. See the
// package comment.
type Packets struct {
	*net.UDPConn
	batch       *ipv4.PacketConn
	tag         tag
	predecessor atomic.Pointer[net.UnixConn] // relay to the previous process, or nil
	successor   atomic.Pointer[net.UnixConn] // relay from the next process, once that process reads the socket

	// offered is set once the next process has the socket too. Both processes read it until the
	// takeover. A packet for the next process's connections must not reach quic-go here, which
	// would respond with a valid stateless reset.
	offered atomic.Bool

	// ignoresNew is set before a restart by systemd, and drops packets that would open a
	// connection. Clients retransmit their first packet until the next process responds.
	ignoresNew atomic.Bool

	reading  sync.Mutex // held while this process reads the UDP socket
	mu       sync.Mutex // guards deadline, and switching between the socket and the relay
	deadline time.Time  // quic-go's read deadline, which applies to the socket or the relay
}

// tag is the prefix of all connection IDs that one process issues.
type tag [2]byte

// idSize is the length of a connection ID in bytes.
const idSize = 8

// ListenPackets binds a UDP port.
func ListenPackets(ctx context.Context, addr string) (*Packets, error) {
	conn, err := (&net.ListenConfig{}).ListenPacket(ctx, "udp", addr)
	if err != nil {
		return nil, err
	}
	return newPackets(conn.(*net.UDPConn), tag{}), nil
}

// newPackets wraps conn with a random tag that differs from the tag of the previous process.
func newPackets(conn *net.UDPConn, previous tag) *Packets {
	p := &Packets{UDPConn: conn, batch: ipv4.NewPacketConn(conn), tag: previous}
	for p.tag == previous {
		_, _ = rand.Read(p.tag[:]) // never fails
	}
	return p
}

// GenerateConnectionID implements quic.ConnectionIDGenerator.
func (p *Packets) GenerateConnectionID() (quic.ConnectionID, error) {
	var id [idSize]byte
	_, _ = rand.Read(id[:]) // never fails
	copy(id[:], p.tag[:])
	return quic.ConnectionIDFromBytes(id[:]), nil
}

// ConnectionIDLen implements quic.ConnectionIDGenerator.
func (p *Packets) ConnectionIDLen() int { return idSize }

// The layout of a QUIC packet header (RFC 8999; RFC 9000, section 17).
const (
	longHeaderBit  = 0x80 // in the first byte
	packetTypeMask = 0x30 // in the first byte of a long header
	typeHandshake  = 0x20

	shortIDOffset   = 1 // the destination connection ID in a short header
	longIDLenOffset = 5 // its length in a long header
	longIDOffset    = 6
	minPacketSize   = longIDOffset + idSize
)

// isForeign reports whether a packet belongs to a connection of another process. Initial and 0-RTT
// packets never do, because the client chooses their connection ID.
func (p *Packets) isForeign(b []byte) bool {
	switch {
	case len(b) < minPacketSize:
		return false
	case b[0]&longHeaderBit == 0:
		return tag(b[shortIDOffset:]) != p.tag
	case p.issuedLongHeaderID(b):
		return false
	}
	return b[0]&packetTypeMask == typeHandshake
}

// beginsConnection reports whether a packet has a long header with a connection ID that this
// process has not issued.
func (p *Packets) beginsConnection(b []byte) bool {
	return len(b) >= minPacketSize && b[0]&longHeaderBit != 0 && !p.issuedLongHeaderID(b)
}

// issuedLongHeaderID reports whether this process issued the connection ID in the long header b.
func (p *Packets) issuedLongHeaderID(b []byte) bool {
	return b[longIDLenOffset] == idSize && tag(b[longIDOffset:]) == p.tag
}

// ReadBatch reads this process's packets from the socket or, after a takeover, from the relay.
// quic-go calls it instead of ReadFrom.
func (p *Packets) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	for {
		if next := p.successor.Load(); next != nil {
			err := readRelayed(next, &ms[0])
			if err == nil {
				if p.isForeign(ms[0].Buffers[0][:ms[0].N]) {
					p.relayToPredecessor(&ms[0])
				}
				return 1, nil
			}
			if errors.Is(err, os.ErrDeadlineExceeded) {
				return 0, err
			}
			p.reclaimSocket(next)
		}
		n, err := p.readSocket(ms, flags)
		if err != nil {
			if p.successor.Load() != nil {
				continue
			}
			return n, err
		}
		// While another process shares the socket, keep its packets away from quic-go.
		for i := range ms[:n] {
			shared := p.predecessor.Load() != nil || p.offered.Load()
			if shared && p.isForeign(ms[i].Buffers[0][:ms[i].N]) {
				p.relayToPredecessor(&ms[i])
			}
			if p.ignoresNew.Load() && p.beginsConnection(ms[i].Buffers[0][:ms[i].N]) {
				ms[i].N = 0 // quic-go ignores an empty packet
			}
		}
		return n, nil
	}
}

// readSocket reads from the UDP socket. It fails if the next process has taken over.
func (p *Packets) readSocket(ms []ipv4.Message, flags int) (int, error) {
	p.reading.Lock()
	defer p.reading.Unlock()
	if p.successor.Load() != nil {
		return 0, os.ErrDeadlineExceeded
	}
	return p.batch.ReadBatch(ms, flags)
}

// relayToPredecessor sends a packet to the previous process, and empties the message so that
// quic-go ignores it.
func (p *Packets) relayToPredecessor(m *ipv4.Message) {
	if to := p.predecessor.Load(); to != nil {
		if err := writeRelayed(to, m); err != nil && !errors.Is(err, syscall.EAGAIN) && !errors.Is(err, os.ErrDeadlineExceeded) {
			p.predecessor.Store(nil) // it has exited
			_ = to.Close()
		}
	}
	m.N = 0
}

// SetReadDeadline sets the deadline for ReadBatch.
func (p *Packets) SetReadDeadline(t time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.deadline = t
	if next := p.successor.Load(); next != nil {
		return next.SetReadDeadline(t)
	}
	return p.UDPConn.SetReadDeadline(t)
}

// Close closes the socket. The next process may have a copy of it.
func (p *Packets) Close() error {
	for _, conn := range []*net.UnixConn{p.predecessor.Swap(nil), p.successor.Swap(nil)} {
		if conn != nil {
			_ = conn.Close()
		}
	}
	return p.UDPConn.Close()
}

// yieldSocket leaves the socket to the next process, which is at the other end of the relay conn.
// After it returns, this process no longer reads the socket, so no new connection can start at a
// process that is stopping.
func (p *Packets) yieldSocket(conn *net.UnixConn) {
	p.mu.Lock()
	defer p.mu.Unlock() // keeps reclaimSocket waiting
	_ = conn.SetReadDeadline(p.deadline)
	p.successor.Store(conn)
	_ = p.UDPConn.SetReadDeadline(time.Unix(1, 0)) // interrupts a blocked read
	p.reading.Lock()                               // Wait for a read in progress, which could still take packets.
	defer p.reading.Unlock()
}

// reclaimSocket resumes reading the socket, because the next process has exited or does not serve
// HTTP/3.
func (p *Packets) reclaimSocket(next *net.UnixConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.successor.Store(nil)
	p.offered.Store(false)
	_ = next.Close()
	_ = p.UDPConn.SetReadDeadline(p.deadline)
}

// maxRelayedSize is the maximum size of a relay message, including its header.
const maxRelayedSize = 4 << 10

// writeRelayed sends a packet over a relay. The message holds the length of the sender's address
// (one byte), the length of the control messages (one byte), the address, the control messages and
// the packet. If the relay is full the packet is dropped, as on a network.
func writeRelayed(to *net.UnixConn, m *ipv4.Message) error {
	from, ok := m.Addr.(*net.UDPAddr)
	if !ok {
		return nil
	}
	addr, _ := from.AddrPort().MarshalBinary() // never fails
	b := append(make([]byte, 0, maxRelayedSize), byte(len(addr)), byte(m.NN))
	b = append(append(append(b, addr...), m.OOB[:m.NN]...), m.Buffers[0][:m.N]...)
	_ = to.SetWriteDeadline(time.Now().Add(10 * time.Millisecond))
	_, err := to.Write(b)
	return err
}

// errBadRelayMessage is returned for data that is not in the format of writeRelayed.
var errBadRelayMessage = errors.New("not a packet")

// readRelayed reads a message written by writeRelayed into m.
func readRelayed(from *net.UnixConn, m *ipv4.Message) error {
	b := make([]byte, maxRelayedSize)
	n, err := from.Read(b)
	if err != nil {
		return err
	}
	if n < 2 {
		return errBadRelayMessage
	}
	addrLen, controlLen := int(b[0]), int(b[1])
	rest := b[2:n]
	if len(rest) < addrLen+controlLen || controlLen > len(m.OOB) {
		return errBadRelayMessage
	}
	var addr netip.AddrPort
	if err := addr.UnmarshalBinary(rest[:addrLen]); err != nil {
		return errBadRelayMessage
	}
	rest = rest[addrLen:]
	m.Addr = net.UDPAddrFromAddrPort(addr)
	m.NN = copy(m.OOB, rest[:controlLen])
	m.N = copy(m.Buffers[0], rest[controlLen:])
	return nil
}

// newRelay returns a socket pair: a connection for this process, and a descriptor to send to the
// next process.
func newRelay() (*net.UnixConn, int, error) {
	syscall.ForkLock.RLock()
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_SEQPACKET, 0)
	if err == nil {
		syscall.CloseOnExec(pair[0])
		syscall.CloseOnExec(pair[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, -1, fmt.Errorf("connect two processes: %w", err)
	}
	conn, err := unixConn(pair[0])
	if err != nil {
		_ = syscall.Close(pair[1])
		return nil, -1, err
	}
	return conn, pair[1], nil
}

// unixConn converts a descriptor to a connection, and closes the descriptor.
func unixConn(fd int) (*net.UnixConn, error) {
	f := os.NewFile(uintptr(fd), "relay")
	defer f.Close() // FileConn copies it
	conn, err := net.FileConn(f)
	if err != nil {
		return nil, fmt.Errorf("connect two processes: %w", err)
	}
	u, ok := conn.(*net.UnixConn)
	if !ok {
		_ = conn.Close()
		return nil, errBadRelayMessage
	}
	return u, nil
}
