package proxy

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/quic-go/quic-go"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

const (
	// maxLocalAddresses limits the transports of one socket. A machine may accept packets for a whole
	// network, so clients could otherwise create any number of them.
	maxLocalAddresses = 256
	// addressBacklog is how many packets may wait for one transport. Further ones are dropped.
	addressBacklog = 1024
	readBatchSize  = 16   // packets per read
	maxPacketSize  = 1452 // the largest packet that quic-go reads
	maxControlSize = 128  // room for a packet's control messages, which include its destination address
)

// batchReader is the interface through which quic-go reads from a socket, if the socket implements
// it.
type batchReader interface {
	ReadBatch(ms []ipv4.Message, flags int) (int, error)
}

// splitListener accepts QUIC connections on a socket that is bound to all addresses of the machine. It has one
// quic.Transport for each local address that packets arrive for, because a transport has only one key for
// stateless resets, and each address needs its own (see resetKeys).
//
//	socket ── read ──┬─ to 10.0.0.1 ───▶ addressConn ──▶ quic.Transport ──┬──▶ Accept
//	                 └─ to 10.0.0.100 ─▶ addressConn ──▶ quic.Transport ──┘
//
// The transports write to the socket directly.
type splitListener struct {
	socket quic.OOBCapablePacketConn
	// listen starts a transport on conn. local is the zero address for the catch-all transport,
	// which gets the packets whose destination is unknown or would exceed maxLocalAddresses.
	listen func(conn net.PacketConn, local netip.Addr) (*quic.Transport, *quic.Listener, error)

	accepted chan *quic.Conn
	ctx      context.Context // cancelled by Close, or with the socket's error
	cancel   context.CancelCauseFunc
	reader   sync.WaitGroup
	accepts  sync.WaitGroup

	// Only the reading goroutine uses these fields, and Close after that goroutine has exited.
	conns      map[netip.Addr]*addressConn
	transports []*quic.Transport
}

// listenSplit starts to read socket. Close does not close the socket.
func listenSplit(socket quic.OOBCapablePacketConn, listen func(net.PacketConn, netip.Addr) (*quic.Transport, *quic.Listener, error)) (*splitListener, error) {
	l := &splitListener{socket: socket, listen: listen, accepted: make(chan *quic.Conn), conns: map[netip.Addr]*addressConn{}}
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	// The first transport also sets the socket option that reports the destination of each packet.
	if _, err := l.connFor(netip.Addr{}); err != nil {
		l.cancel(err)
		return nil, err
	}
	l.reader.Go(func() { l.cancel(l.readPackets()) })
	return l, nil
}

// connFor returns the connection of a local address, and starts its transport if there is none.
func (l *splitListener) connFor(local netip.Addr) (*addressConn, error) {
	if conn := l.conns[local]; conn != nil {
		return conn, nil
	}
	if len(l.conns) > maxLocalAddresses {
		return l.conns[netip.Addr{}], nil
	}
	conn := &addressConn{OOBCapablePacketConn: l.socket, packets: make(chan *packet, addressBacklog), stopped: make(chan struct{})}
	transport, ln, err := l.listen(conn, local)
	if err != nil {
		return nil, err
	}
	l.conns[local] = conn
	l.transports = append(l.transports, transport)
	l.accepts.Go(func() {
		for {
			accepted, err := ln.Accept(l.ctx)
			if err != nil {
				l.cancel(err)
				return
			}
			select {
			case l.accepted <- accepted:
			case <-l.ctx.Done(): // closing the transport ends the connection
			}
		}
	})
	return conn, nil
}

// readPackets passes the packets of the socket to their transports, until the socket fails or Close
// interrupts it.
func (l *splitListener) readPackets() error {
	socket, ok := l.socket.(batchReader)
	if !ok {
		socket = ipv4.NewPacketConn(l.socket)
	}
	var packets [readBatchSize]*packet
	messages := make([]ipv4.Message, readBatchSize)
	for i := range messages {
		messages[i].Buffers = make([][]byte, 1)
	}
	used := readBatchSize // number of leading messages that need a new buffer
	for l.ctx.Err() == nil {
		for i := range used {
			packets[i] = packetPool.Get().(*packet)
			messages[i].Buffers[0], messages[i].OOB = packets[i].data[:], packets[i].control[:]
		}
		n, err := socket.ReadBatch(messages, 0)
		if errors.Is(err, os.ErrDeadlineExceeded) { // Close, or a step of a hot restart
			used = 0
			continue
		}
		if err != nil {
			return err
		}
		used = n
		for i, p := range packets[:n] {
			p.size, p.controlSize, p.from = messages[i].N, messages[i].NN, messages[i].Addr
			conn, err := l.connFor(destinationOf(p.control[:p.controlSize]))
			if err != nil {
				return err
			}
			select {
			case conn.packets <- p:
			default:
				packetPool.Put(p)
			}
		}
	}
	return nil
}

// destinationOf returns the destination address in the control messages of a packet, or the zero address.
func destinationOf(control []byte) netip.Addr {
	var v4 ipv4.ControlMessage
	var v6 ipv6.ControlMessage
	var destination net.IP
	if v6.Parse(control) == nil && v6.Dst != nil { // also IPv4 packets on a socket for both versions
		destination = v6.Dst
	} else if v4.Parse(control) == nil {
		destination = v4.Dst
	}
	addr, _ := netip.AddrFromSlice(destination)
	return addr.Unmap()
}

// Accept returns the next connection to any local address.
func (l *splitListener) Accept(ctx context.Context) (*quic.Conn, error) {
	select {
	case conn := <-l.accepted:
		return conn, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-l.ctx.Done():
		return nil, context.Cause(l.ctx)
	}
}

// Close closes the transports and their connections. The caller closes the socket afterwards.
func (l *splitListener) Close() (err error) {
	l.cancel(net.ErrClosed)
	// A deadline in the past interrupts the blocked read.
	_ = l.socket.SetReadDeadline(time.Unix(1, 0)) // fails only if the socket is closed, which ends the read too
	l.reader.Wait()
	for _, transport := range l.transports {
		err = errors.Join(err, transport.Close())
	}
	l.accepts.Wait()
	return err
}

// packet is a UDP packet on its way from the socket to a transport.
type packet struct {
	data              [maxPacketSize]byte
	control           [maxControlSize]byte
	size, controlSize int
	from              net.Addr
}

var packetPool = sync.Pool{New: func() any { return new(packet) }}

// addressConn is the socket as one transport sees it: it reads only the packets for one local address.
type addressConn struct {
	quic.OOBCapablePacketConn
	packets  chan *packet
	stopped  chan struct{}
	stopOnce sync.Once
}

// ReadBatch returns one packet.
func (c *addressConn) ReadBatch(ms []ipv4.Message, _ int) (int, error) {
	select {
	case p := <-c.packets:
		m := &ms[0]
		m.N = copy(m.Buffers[0], p.data[:p.size])
		m.NN = copy(m.OOB, p.control[:p.controlSize])
		m.Addr = p.from
		packetPool.Put(p)
		return 1, nil
	case <-c.stopped:
		return 0, os.ErrDeadlineExceeded
	}
}

// SetReadDeadline ends all reading. A transport sets a deadline only when it is closed.
func (c *addressConn) SetReadDeadline(t time.Time) error {
	if !t.IsZero() {
		c.stopOnce.Do(func() { close(c.stopped) })
	}
	return nil
}
