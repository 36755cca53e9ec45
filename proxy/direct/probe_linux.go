package direct

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// prober sends the probes of one Balancer and collects the replies. A probe is a TCP SYN for the
// virtual address, sent to the MAC address of one backend machine (a target) over the Balancer's
// interface (the link). A prober is not safe for concurrent use.
//
// It cannot use a TCP socket, because all backends have the same virtual address, which may also be an
// address of this machine.
type prober struct {
	virtual netip.AddrPort
	port    uint16 // the source port of the probes

	packetSocket int // sends to other machines, and receives all replies
	rawSocket    int // sends to this machine
	portSocket   int // reserves port
}

func newProber(virtual netip.AddrPort) (*prober, error) {
	p := &prober{virtual: virtual, packetSocket: -1, rawSocket: -1, portSocket: -1}
	if err := p.open(); err != nil {
		p.close()
		if errors.Is(err, unix.EPERM) || errors.Is(err, unix.EAFNOSUPPORT) {
			return nil, fmt.Errorf("direct return needs the capability NET_RAW and packet sockets: %w%s", err, capabilityHint)
		}
		return nil, fmt.Errorf("open the sockets for probes: %w", err)
	}
	return p, nil
}

func (p *prober) open() (err error) {
	const flags = unix.SOCK_CLOEXEC | unix.SOCK_NONBLOCK
	if p.packetSocket, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|flags, 0); err != nil {
		return err
	}
	family := int(familyOf(p.virtual.Addr()))
	if p.rawSocket, err = unix.Socket(family, unix.SOCK_RAW|flags, unix.IPPROTO_RAW); err != nil {
		return err
	}
	// Without this, a probe would go to the holder while the address is not yet on lo.
	if err := unix.BindToDevice(p.rawSocket, "lo"); err != nil {
		return err
	}
	if p.portSocket, err = unix.Socket(family, unix.SOCK_STREAM|flags, 0); err != nil {
		return err
	}
	var anyAddr unix.Sockaddr = &unix.SockaddrInet4{}
	if family == unix.AF_INET6 {
		anyAddr = &unix.SockaddrInet6{}
	}
	if err := unix.Bind(p.portSocket, anyAddr); err != nil {
		return err
	}
	bound, err := unix.Getsockname(p.portSocket)
	if err != nil {
		return err
	}
	switch bound := bound.(type) {
	case *unix.SockaddrInet4:
		p.port = uint16(bound.Port)
	case *unix.SockaddrInet6:
		p.port = uint16(bound.Port)
	}
	if err := p.attachFilter(); err != nil {
		return err
	}
	// Both options are optimizations. The buffer holds the replies of a round from thousands of backends.
	_ = unix.SetsockoptInt(p.packetSocket, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1)
	_ = unix.SetsockoptInt(p.packetSocket, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 4<<20)
	return unix.Bind(p.packetSocket, &unix.SockaddrLinklayer{Protocol: networkOrder(unix.ETH_P_ALL)})
}

// attachFilter restricts the packet socket to ARP replies, neighbor advertisements and TCP segments
// for the source port of the probes.
func (p *prober) attachFilter() error {
	accept, reject := bpf.RetConstant{Val: maxReplySize}, bpf.RetConstant{}
	acceptIf := func(value uint32) []bpf.Instruction {
		return []bpf.Instruction{bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipFalse: 1}, accept, reject}
	}
	// when runs the instructions, which must return, if the accumulator has the value.
	when := func(value uint32, parts ...[]bpf.Instruction) []bpf.Instruction {
		body := slices.Concat(parts...)
		return append([]bpf.Instruction{bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipFalse: uint8(len(body))}}, body...)
	}
	load := func(offset uint32, size int) []bpf.Instruction {
		return []bpf.Instruction{bpf.LoadAbsolute{Off: offset, Size: size}}
	}
	// Offsets from the start of the network header.
	const (
		ipv4Protocol   = 9
		ipv6NextHeader = 6
		ipv6TCPPort    = 42 // the destination port
		icmpv6Type     = 40
		arpOperation   = 6
	)
	// The IPv4 header has a variable length, which LoadMemShift reads.
	loadIPv4Port := []bpf.Instruction{bpf.LoadMemShift{}, bpf.LoadIndirect{Off: 2, Size: 2}}
	otherwise := []bpf.Instruction{reject}
	program, err := bpf.Assemble(slices.Concat(
		[]bpf.Instruction{bpf.LoadExtension{Num: bpf.ExtProto}},
		when(etherTypeIPv4, load(ipv4Protocol, 1), when(protoTCP, loadIPv4Port, acceptIf(uint32(p.port))), otherwise),
		when(etherTypeIPv6, load(ipv6NextHeader, 1),
			when(protoTCP, load(ipv6TCPPort, 2), acceptIf(uint32(p.port))),
			when(protoICMPv6, load(icmpv6Type, 1), acceptIf(neighborAdvertisement)), otherwise),
		when(etherTypeARP, load(arpOperation, 2), acceptIf(arpReply)),
		otherwise,
	))
	if err != nil {
		return err
	}
	filter := make([]unix.SockFilter, len(program))
	for i, instruction := range program {
		filter[i] = unix.SockFilter{Code: instruction.Op, Jt: instruction.Jt, Jf: instruction.Jf, K: instruction.K}
	}
	return unix.SetsockoptSockFprog(p.packetSocket, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
}

// maxReplySize covers all headers that the prober reads.
const maxReplySize = 128

// networkOrder converts between the byte orders of the host and the network.
func networkOrder(n uint16) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, n))
}

func (p *prober) close() {
	for _, socket := range []int{p.packetSocket, p.rawSocket, p.portSocket} {
		if socket >= 0 {
			_ = unix.Close(socket)
		}
	}
}

// probe sends the packets of one round to a backend: a SYN and, if its MAC address is unknown or it
// missed the last SYN, a request for its MAC address. A packet that cannot be sent counts as a
// missed reply.
func (p *prober) probe(l *link, t *target) {
	known := t.mac != macAddr{}
	if t.local || known {
		p.sendSYN(l, t)
	}
	if t.local || (known && t.missed == 0) {
		return
	}
	if src, ok := l.sourceFor(t.ip); ok {
		etherType, dst, request := neighborRequest(l.mac, src, t.ip)
		if known && t.unheard == 0 { // it replied to something in the last round, so avoid a broadcast
			dst = t.mac
		}
		p.sendFrame(l, etherType, dst, request)
	}
}

func (p *prober) sendSYN(l *link, t *target) {
	virtual := p.virtual.Addr()
	src, ok := l.sourceFor(t.ip)
	if !ok || src.Is4() != virtual.Is4() {
		src = l.anySourceFor(virtual)
	}
	if !src.IsValid() {
		return
	}
	p.sendSegment(l, t.local, t.mac, tcpPacket(netip.AddrPortFrom(src, p.port), p.virtual, t.seq, tcpSYN))
}

// sendSegment sends a packet for the virtual address to this machine, or else to a MAC address.
func (p *prober) sendSegment(l *link, local bool, mac macAddr, packet []byte) {
	switch virtual := p.virtual.Addr(); {
	case !local:
		p.sendFrame(l, etherTypeOf(virtual), mac, packet)
	case virtual.Is4():
		_ = unix.Sendto(p.rawSocket, packet, 0, &unix.SockaddrInet4{Addr: virtual.As4()})
	default:
		_ = unix.Sendto(p.rawSocket, packet, 0, &unix.SockaddrInet6{Addr: virtual.As16()})
	}
}

func (p *prober) sendFrame(l *link, etherType uint16, dst macAddr, packet []byte) {
	to := &unix.SockaddrLinklayer{Protocol: networkOrder(etherType), Ifindex: l.index, Halen: uint8(len(dst))}
	copy(to.Addr[:], dst[:])
	_ = unix.Sendto(p.packetSocket, packet, 0, to)
}

// maxRepliesPerRound keeps a flood of packets from blocking the Balancer.
const maxRepliesPerRound = 1 << 14

// collect returns the replies since the last call, and resets the connections that the probes opened.
func (p *prober) collect(l *link, targets map[netip.Addr]*target) map[netip.Addr]roundResult {
	// Each target has its own sequence number, so the acknowledgment identifies the sender of a
	// reply.
	byAck := make(map[uint32]*target, len(targets))
	for _, t := range targets {
		byAck[t.seq+1] = t
	}
	results := map[netip.Addr]roundResult{}
	buf := make([]byte, maxReplySize)
	for range maxRepliesPerRound {
		n, from, err := unix.Recvfrom(p.packetSocket, buf, 0)
		frame, ok := from.(*unix.SockaddrLinklayer)
		if err != nil || !ok {
			break
		}
		etherType, packet := networkOrder(frame.Protocol), buf[:n]
		if ip, mac, ok := parseNeighborReply(etherType, macAddr(frame.Addr[:]), packet); ok && frame.Ifindex == l.index {
			result := results[ip]
			result.macs = append(result.macs, mac)
			results[ip] = result
		}
		reply, ok := parseTCPReply(etherType, packet)
		if !ok || reply.src != p.virtual {
			continue
		}
		// Replies to earlier probes are reset too. A half-open connection that was left behind would
		// otherwise block all probes of its backend for a minute.
		local := frame.Ifindex == loopbackIndex
		if reply.flags&(tcpACK|tcpRST) == tcpACK && (local || frame.Ifindex == l.index) {
			p.sendSegment(l, local, macAddr(frame.Addr[:]), tcpPacket(netip.AddrPortFrom(reply.dst, p.port), p.virtual, reply.ack, tcpRST))
		}
		if t := byAck[reply.ack]; t != nil {
			result := results[t.ip]
			result.accepted = result.accepted || reply.flags&tcpSYN != 0
			result.refused = result.refused || reply.flags&tcpRST != 0
			results[t.ip] = result
		}
	}
	return results
}
