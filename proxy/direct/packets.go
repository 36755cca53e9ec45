package direct

import (
	"encoding/binary"
	"net/netip"
	"slices"
)

// Protocol numbers and flags of the packets that the probes use. All packets begin at the network header.
const (
	etherTypeIPv4 = 0x0800
	etherTypeARP  = 0x0806
	etherTypeIPv6 = 0x86dd

	protoICMP   = 1
	protoTCP    = 6
	protoICMPv6 = 58

	tcpFIN = 0x01
	tcpSYN = 0x02
	tcpRST = 0x04
	tcpACK = 0x10

	arpRequest            = 1
	arpReply              = 2
	neighborSolicitation  = 135
	neighborAdvertisement = 136
)

// The functions below use these byte offsets:
//
//	IPv4 header             9 protocol, 10 checksum, 12 source, 16 destination; 20 bytes without options
//	IPv6 header             6 next header, 7 hop limit, 8 source, 24 destination; 40 bytes
//	TCP header              0 and 2 ports, 4 sequence, 8 acknowledgment, 12 size, 13 flags, 16 checksum
//	ARP packet              6 operation, 8 sender MAC, 14 sender address; 28 bytes
//	neighbor advertisement  40 type, 48 target, 64 first option, counted from the IPv6 header

var broadcastMAC = macAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

func etherTypeOf(ip netip.Addr) uint16 {
	if ip.Is4() {
		return etherTypeIPv4
	}
	return etherTypeIPv6
}

// checksum returns the Internet checksum of data, whose length is even.
func checksum(data []byte) uint16 {
	var sum uint32
	for i := 0; i < len(data); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(data[i:]))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

// ipPacket puts an IP header before a short payload, and writes the payload's checksum at checksumOffset.
func ipPacket(src, dst netip.Addr, proto, ttl byte, payload []byte, checksumOffset int) []byte {
	addrs := slices.Concat(src.AsSlice(), dst.AsSlice())
	length := byte(len(payload))
	// The checksum also covers a pseudo-header with the addresses, the protocol and the length.
	binary.BigEndian.PutUint16(payload[checksumOffset:], checksum(slices.Concat(addrs, []byte{0, proto, 0, length}, payload)))
	if src.Is6() {
		return slices.Concat([]byte{0x60 /* version 6 */, 0, 0, 0, 0, length, proto, ttl}, addrs, payload)
	}
	const dontFragment = 0x40
	// Version 4 with 5 words of header, type of service, length (2 bytes), ID (2), flags (2), TTL,
	// protocol, checksum (2).
	header := slices.Concat([]byte{0x45, 0, 0, 20 + length, 0, 0, dontFragment, 0, ttl, proto, 0, 0}, addrs)
	binary.BigEndian.PutUint16(header[10:], checksum(header))
	return append(header, payload...)
}

// tcpPacket returns a segment without data that looks as if a balancer had forwarded it.
func tcpPacket(src, dst netip.AddrPort, seq uint32, flags byte) []byte {
	segment := make([]byte, 20)
	binary.BigEndian.PutUint16(segment[0:], src.Port())
	binary.BigEndian.PutUint16(segment[2:], dst.Port())
	binary.BigEndian.PutUint32(segment[4:], seq)
	segment[12] = 5 << 4 // the size of the header, in words
	segment[13] = flags
	binary.BigEndian.PutUint16(segment[14:], 0xffff) // the window
	return ipPacket(src.Addr(), dst.Addr(), protoTCP, ForwardedTTL, segment, 16 /* checksumOffset */)
}

// neighborRequest returns an ARP request or a neighbor solicitation for ip, and the group MAC address
// that reaches ip.
func neighborRequest(srcMAC macAddr, src, ip netip.Addr) (etherType uint16, group macAddr, packet []byte) {
	if ip.Is4() {
		// Hardware type Ethernet (2 bytes), protocol type (2), the sizes of both kinds of address,
		// operation (2).
		header := []byte{0, 1, etherTypeIPv4 >> 8, 0, 6, 4, 0, arpRequest}
		return etherTypeARP, broadcastMAC, slices.Concat(header, srcMAC[:], src.AsSlice(), make([]byte, 6), ip.AsSlice())
	}
	wanted := ip.As16()
	// The multicast group ff02::1:ffXX:XXXX, which ends in the last three bytes of the address.
	solicitedNode := netip.AddrFrom16([16]byte{0: 0xff, 1: 0x02, 11: 0x01, 12: 0xff, 13: wanted[13], 14: wanted[14], 15: wanted[15]})
	sourceLinkOption := []byte{1, 1} // type, and length in units of 8 bytes
	message := slices.Concat([]byte{neighborSolicitation, 0, 0, 0, 0, 0, 0, 0}, wanted[:], sourceLinkOption, srcMAC[:])
	group = macAddr{0x33, 0x33, 0xff, wanted[13], wanted[14], wanted[15]}
	return etherTypeIPv6, group, ipPacket(src, solicitedNode, protoICMPv6, 255 /* ttl */, message, 2 /* checksumOffset */)
}

// parseNeighborReply reads an ARP reply or a neighbor advertisement that came from the MAC address sender.
func parseNeighborReply(etherType uint16, sender macAddr, packet []byte) (ip netip.Addr, mac macAddr, ok bool) {
	isARPReply := etherType == etherTypeARP && len(packet) >= 28 && packet[7] == arpReply
	// A hop limit of 255 proves that no router has forwarded the packet.
	isLocalICMPv6 := etherType == etherTypeIPv6 && len(packet) >= 64 && packet[6] == protoICMPv6 && packet[7] == 255
	switch {
	case isARPReply:
		ip, mac = netip.AddrFrom4([4]byte(packet[14:])), macAddr(packet[8:])
	case isLocalICMPv6 && packet[40] == neighborAdvertisement:
		ip, mac = netip.AddrFrom16([16]byte(packet[48:])), sender
		const targetLinkOption = 2
		if len(packet) >= 72 && packet[64] == targetLinkOption {
			mac = macAddr(packet[66:])
		}
	}
	isGroup := mac[0]&1 != 0
	return ip, mac, mac != macAddr{} && !isGroup
}

// tcpReply is a received TCP segment.
type tcpReply struct {
	src   netip.AddrPort
	dst   netip.Addr
	ack   uint32
	flags byte
}

func parseTCPReply(etherType uint16, packet []byte) (reply tcpReply, ok bool) {
	var src, dst netip.Addr
	var segment []byte
	switch {
	case etherType == etherTypeIPv4 && len(packet) >= 20 && packet[9] == protoTCP:
		src, dst = netip.AddrFrom4([4]byte(packet[12:])), netip.AddrFrom4([4]byte(packet[16:]))
		headerLen := 4 * int(packet[0]&0xf)
		segment = packet[min(len(packet), headerLen):]
	case etherType == etherTypeIPv6 && len(packet) >= 40 && packet[6] == protoTCP:
		src, dst = netip.AddrFrom16([16]byte(packet[8:])), netip.AddrFrom16([16]byte(packet[24:]))
		segment = packet[40:]
	}
	if len(segment) < 20 {
		return reply, false
	}
	return tcpReply{
		src:   netip.AddrPortFrom(src, binary.BigEndian.Uint16(segment)),
		dst:   dst,
		ack:   binary.BigEndian.Uint32(segment[8:]),
		flags: segment[13],
	}, true
}
