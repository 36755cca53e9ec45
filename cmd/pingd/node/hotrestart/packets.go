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

// Packets is a UDP socket for QUIC whose port the next process takes over. From then on that one reads
// all packets, and passes those of this one's connections back. A connection's ID tells whose it is.
type Packets struct {
	*net.UDPConn
	batch  *ipv4.PacketConn
	tag    tag
	before atomic.Pointer[net.UnixConn] // to the previous process; nil: there is none
	after  atomic.Pointer[net.UnixConn] // to the next process, once that reads the socket

	// offered is set once the next process has the socket too. Until that has taken over, both read it. A packet
	// for its connections must not reach quic-go here, which would answer with a valid stateless reset.
	offered atomic.Bool

	// ignoresNew is set before a restart. Clients repeat their first packet until the next process responds.
	ignoresNew atomic.Bool

	reading  sync.Mutex // while this process reads the socket
	mu       sync.Mutex // while deadlines change
	deadline time.Time  // of quic-go, for wherever this process reads
}

// tag begins the connection IDs of a process.
type tag [2]byte

// idSize is the size of connection IDs.
const idSize = 8

// ListenPackets binds a UDP port.
func ListenPackets(ctx context.Context, addr string) (*Packets, error) {
	conn, err := (&net.ListenConfig{}).ListenPacket(ctx, "udp", addr)
	if err != nil {
		return nil, err
	}
	return newPackets(conn.(*net.UDPConn), tag{}), nil
}

// newPackets returns the Packets of a process after one with the tag last.
func newPackets(conn *net.UDPConn, last tag) *Packets {
	p := &Packets{UDPConn: conn, batch: ipv4.NewPacketConn(conn), tag: last}
	for p.tag == last {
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

// foreign reports whether a packet belongs to a connection of an earlier process. Of those that begin a
// connection the client has chosen the ID (RFC 8999, RFC 9000 section 17.2).
func (p *Packets) foreign(b []byte) bool {
	const long, kind, handshake = 0x80, 0x30, 0x20
	switch {
	case len(b) < 6+idSize:
		return false
	case b[0]&long == 0:
		return tag(b[1:3]) != p.tag
	case b[5] == idSize && tag(b[6:8]) == p.tag:
		return false
	}
	return b[0]&kind == handshake
}

// beginsConnection reports whether a packet has a long header and a connection ID that this process has not issued.
func (p *Packets) beginsConnection(b []byte) bool {
	const long = 0x80
	return len(b) >= 6+idSize && b[0]&long != 0 && (b[5] != idSize || tag(b[6:8]) != p.tag)
}

// ReadBatch reads packets for this process. quic-go reads them by it.
func (p *Packets) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	for {
		if next := p.after.Load(); next != nil {
			err := readRelayed(next, &ms[0])
			if err == nil {
				if p.foreign(ms[0].Buffers[0][:ms[0].N]) {
					p.passOn(&ms[0])
				}
				return 1, nil
			}
			if errors.Is(err, os.ErrDeadlineExceeded) {
				return 0, err
			}
			p.resume(next)
		}
		n, err := p.readSocket(ms, flags)
		if err != nil {
			if p.after.Load() != nil {
				continue
			}
			return n, err
		}
		for i := range ms[:n] {
			shared := p.before.Load() != nil || p.offered.Load()
			if shared && p.foreign(ms[i].Buffers[0][:ms[i].N]) {
				p.passOn(&ms[i])
			}
			if p.ignoresNew.Load() && p.beginsConnection(ms[i].Buffers[0][:ms[i].N]) {
				ms[i].N = 0
			}
		}
		return n, nil
	}
}

// readSocket reads packets unless the next process does.
func (p *Packets) readSocket(ms []ipv4.Message, flags int) (int, error) {
	p.reading.Lock()
	defer p.reading.Unlock()
	if p.after.Load() != nil {
		return 0, os.ErrDeadlineExceeded
	}
	return p.batch.ReadBatch(ms, flags)
}

// passOn sends a packet to the previous process and leaves an empty one, which is ignored.
func (p *Packets) passOn(m *ipv4.Message) {
	if to := p.before.Load(); to != nil {
		if err := writeRelayed(to, m); err != nil && !errors.Is(err, syscall.EAGAIN) && !errors.Is(err, os.ErrDeadlineExceeded) {
			p.before.Store(nil) // it has ended
			_ = to.Close()
		}
	}
	m.N = 0
}

// SetReadDeadline ends a wait in ReadBatch.
func (p *Packets) SetReadDeadline(t time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.deadline = t
	if next := p.after.Load(); next != nil {
		return next.SetReadDeadline(t)
	}
	return p.UDPConn.SetReadDeadline(t)
}

// Close closes the socket. The next process may have a copy of it.
func (p *Packets) Close() error {
	for _, conn := range []*net.UnixConn{p.before.Swap(nil), p.after.Swap(nil)} {
		if conn != nil {
			_ = conn.Close()
		}
	}
	return p.UDPConn.Close()
}

// succeed leaves the socket to the next process, at the other end of conn. When it returns, this one
// reads it no more: a new connection would begin at a process that ends.
func (p *Packets) succeed(conn *net.UnixConn) {
	p.mu.Lock()
	defer p.mu.Unlock() // until then, resume waits
	_ = conn.SetReadDeadline(p.deadline)
	p.after.Store(conn)
	_ = p.UDPConn.SetReadDeadline(time.Unix(1, 0)) // ends the wait for a packet
	p.reading.Lock()                               // a reader that was woken by a packet would take the next ones too
	defer p.reading.Unlock()
}

// resume reads the socket again: the next process has ended, or serves no HTTP/3.
func (p *Packets) resume(next *net.UnixConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.after.Store(nil)
	p.offered.Store(false)
	_ = next.Close()
	_ = p.UDPConn.SetReadDeadline(p.deadline)
}

// mostRelayed is the largest packet with what goes before it.
const mostRelayed = 4 << 10

// writeRelayed writes a packet to another process: the sizes of the address and of the control
// messages, both, and the packet. A full socket drops it, as the network would.
func writeRelayed(to *net.UnixConn, m *ipv4.Message) error {
	from, ok := m.Addr.(*net.UDPAddr)
	if !ok {
		return nil
	}
	addr, _ := from.AddrPort().MarshalBinary() // never fails
	b := append(make([]byte, 0, mostRelayed), byte(len(addr)), byte(m.NN))
	b = append(append(append(b, addr...), m.OOB[:m.NN]...), m.Buffers[0][:m.N]...)
	_ = to.SetWriteDeadline(time.Now().Add(10 * time.Millisecond))
	_, err := to.Write(b)
	return err
}

// errRelayed is returned for what writeRelayed has not written.
var errRelayed = errors.New("not a packet")

func readRelayed(from *net.UnixConn, m *ipv4.Message) error {
	b := make([]byte, mostRelayed)
	n, err := from.Read(b)
	if err != nil {
		return err
	}
	if n < 2 || n < 2+int(b[0])+int(b[1]) || int(b[1]) > len(m.OOB) {
		return errRelayed
	}
	var addr netip.AddrPort
	if err := addr.UnmarshalBinary(b[2 : 2+b[0]]); err != nil {
		return errRelayed
	}
	rest := b[2+int(b[0]) : n]
	m.Addr, m.NN = net.UDPAddrFromAddrPort(addr), copy(m.OOB, rest[:b[1]])
	m.N = copy(m.Buffers[0], rest[b[1]:])
	return nil
}

// relay returns two connected sockets: one for this process, and a descriptor for the next one.
func relay() (*net.UnixConn, int, error) {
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

// unixConn returns the connection of a descriptor, which it takes over.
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
		return nil, errRelayed
	}
	return u, nil
}
