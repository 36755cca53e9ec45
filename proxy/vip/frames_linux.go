package vip

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// This file builds the raw Ethernet frames that announce and probe a virtual address, and the socket
// filters that select the replies.

// Sizes of headers, and offsets within an ARP packet and within the IP headers.
const (
	ethernetHeaderLen = 14
	ipv4HeaderLen     = 20
	ipv6HeaderLen     = 40

	arpOperationOffset = 6
	arpSenderMACOffset = 8
	arpSenderOffset    = 14
	arpTargetOffset    = 24

	ipv4ProtocolOffset   = 9
	ipv4ChecksumOffset   = 10
	ipv4SourceOffset     = 12
	ipv6NextHeaderOffset = 6
	ipv6SourceOffset     = 8
)

// Types of ARP, ICMP and ICMPv6 messages.
const (
	arpRequest             = 1
	echoReply              = 0
	echoRequest            = 8
	echoRequest6           = 128
	echoReply6             = 129
	neighbourSolicitation  = 135
	neighbourAdvertisement = 136
)

// networkOrder converts a protocol number for a packet socket.
func networkOrder(n uint16) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, n))
}

// ethernetFrame returns a frame, padded to the minimum size.
func ethernetFrame(from, to net.HardwareAddr, protocol uint16, parts ...[]byte) []byte {
	const minFrameLen = 60
	frame := slices.Concat([]byte(to), from, binary.BigEndian.AppendUint16(nil, protocol), slices.Concat(parts...))
	return append(frame, make([]byte, max(minFrameLen-len(frame), 0))...)
}

// arpFrame returns a broadcast request for the target. It is an announcement if the sender is the
// target, and a probe if the sender is 0.0.0.0 (RFC 5227).
func arpFrame(mac net.HardwareAddr, sender, target netip.Addr) []byte {
	broadcast := net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	// Hardware type (2 bytes), protocol type IPv4 (2), the sizes of both kinds of address,
	// operation (2).
	header := []byte{0, unix.ARPHRD_ETHER, 0x08, 0, 6, 4, 0, arpRequest}
	return ethernetFrame(mac, broadcast, unix.ETH_P_ARP, header, mac, sender.AsSlice(), make([]byte, 6), target.AsSlice())
}

// advertisementFrame tells all neighbours that mac has an IPv6 address (RFC 4861).
func advertisementFrame(mac net.HardwareAddr, ip netip.Addr) []byte {
	const overrideFlag, targetMACOption = 0x20, 2
	// Type, code, checksum (2 bytes), flags (4), the address, and an option of one 8-byte unit with
	// the MAC.
	body := slices.Concat([]byte{neighbourAdvertisement, 0, 0, 0, overrideFlag, 0, 0, 0}, ip.AsSlice(), []byte{targetMACOption, 1}, mac)
	allNodes := netip.IPv6LinkLocalAllNodes()
	return icmp6Frame(mac, multicastMAC(allNodes), ip, allNodes, body)
}

// solicitationFrame asks who has an IPv6 address, as duplicate address detection does.
func solicitationFrame(mac net.HardwareAddr, ip netip.Addr) []byte {
	// The solicited-node multicast group ends in the last three bytes of the address.
	groupBytes := netip.MustParseAddr("ff02::1:ff00:0").As16()
	copy(groupBytes[13:], ip.AsSlice()[13:])
	group := netip.AddrFrom16(groupBytes)
	body := append([]byte{neighbourSolicitation, 0, 0, 0, 0, 0, 0, 0}, ip.AsSlice()...) // 8 bytes of ICMPv6 header
	return icmp6Frame(mac, multicastMAC(group), netip.IPv6Unspecified(), group, body)
}

// pingFrame returns an echo request to one hardware address. The ICMP message has 8 bytes: the
// type, the code, the checksum, and an identifier and sequence number of 0.
func pingFrame(fromMAC, toMAC net.HardwareAddr, from, to netip.Addr) []byte {
	if to.Is6() {
		return icmp6Frame(fromMAC, toMAC, from, to, []byte{echoRequest6, 0, 0, 0, 0, 0, 0, 0})
	}
	body := []byte{echoRequest, 0, 0, 0, 0, 0, 0, 0}
	binary.BigEndian.PutUint16(body[2:], checksum(body))
	const ttl = 1 // a router that answers ARP for the address must not forward the ping
	// Version 4 with 5 words of header, type of service, length (2 bytes), no fragmentation (4),
	// TTL, protocol, checksum (2), addresses.
	header := slices.Concat([]byte{0x45, 0, 0, byte(ipv4HeaderLen + len(body)), 0, 0, 0, 0, ttl, unix.IPPROTO_ICMP, 0, 0}, from.AsSlice(), to.AsSlice())
	binary.BigEndian.PutUint16(header[ipv4ChecksumOffset:], checksum(header))
	return ethernetFrame(fromMAC, toMAC, unix.ETH_P_IP, header, body)
}

// multicastMAC returns the Ethernet address of an IPv6 multicast group (RFC 2464, section 7).
func multicastMAC(group netip.Addr) net.HardwareAddr {
	return append(net.HardwareAddr{0x33, 0x33}, group.AsSlice()[12:]...)
}

// icmp6Frame returns a frame with an ICMPv6 message, whose checksum it fills in.
func icmp6Frame(fromMAC, toMAC net.HardwareAddr, from, to netip.Addr, body []byte) []byte {
	addresses := slices.Concat(from.AsSlice(), to.AsSlice())
	pseudoHeader := slices.Concat(addresses, []byte{0, 0, 0, byte(len(body)), 0, 0, 0, unix.IPPROTO_ICMPV6})
	binary.BigEndian.PutUint16(body[2:], checksum(slices.Concat(pseudoHeader, body)))
	// Version 6 and flow label (4 bytes), payload length (2), next header, hop limit.
	header := []byte{0x60, 0, 0, 0, 0, byte(len(body)), unix.IPPROTO_ICMPV6, 255}
	return ethernetFrame(fromMAC, toMAC, unix.ETH_P_IPV6, header, addresses, body)
}

// checksum returns the checksum of RFC 1071 for an even number of bytes.
func checksum(b []byte) uint16 {
	var sum uint32
	for i := 0; i+1 < len(b); i += 2 {
		sum += uint32(b[i])<<8 | uint32(b[i+1])
	}
	for sum>>16 != 0 {
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}

// frameFilter selects the frames of one protocol in which all fields have the given values.
type frameFilter struct {
	protocol uint16
	fields   []frameField
}

// frameField is a value at an offset from the start of the network header.
type frameField struct {
	size   uint16 // unix.BPF_B or unix.BPF_W
	offset uint32
	value  uint32
}

// byteField returns the field for one byte at an offset.
func byteField(offset, value uint32) frameField {
	return frameField{size: unix.BPF_B, offset: offset, value: value}
}

// addressFields returns the fields for an IP address at an offset.
func addressFields(offset uint32, ip netip.Addr) (fields []frameField) {
	for word := range slices.Chunk(ip.AsSlice(), 4) {
		fields = append(fields, frameField{size: unix.BPF_W, offset: offset, value: binary.BigEndian.Uint32(word)})
		offset += 4
	}
	return fields
}

// claimFilter selects ARP packets from an address, or neighbour advertisements for it.
func claimFilter(ip netip.Addr) frameFilter {
	if ip.Is4() {
		return frameFilter{protocol: unix.ETH_P_ARP, fields: addressFields(arpSenderOffset, ip)}
	}
	const targetOffset = ipv6HeaderLen + 8 // the advertised address follows the ICMPv6 header
	isAdvertisement := []frameField{byteField(ipv6NextHeaderOffset, unix.IPPROTO_ICMPV6), byteField(ipv6HeaderLen, neighbourAdvertisement)}
	return frameFilter{protocol: unix.ETH_P_IPV6, fields: append(isAdvertisement, addressFields(targetOffset, ip)...)}
}

// echoReplyFilter selects echo replies from an address.
func echoReplyFilter(ip netip.Addr) frameFilter {
	if ip.Is4() {
		isReply := []frameField{byteField(ipv4ProtocolOffset, unix.IPPROTO_ICMP), byteField(ipv4HeaderLen, echoReply)}
		return frameFilter{protocol: unix.ETH_P_IP, fields: append(isReply, addressFields(ipv4SourceOffset, ip)...)}
	}
	isReply := []frameField{byteField(ipv6NextHeaderOffset, unix.IPPROTO_ICMPV6), byteField(ipv6HeaderLen, echoReply6)}
	return frameFilter{protocol: unix.ETH_P_IPV6, fields: append(isReply, addressFields(ipv6SourceOffset, ip)...)}
}

// program returns the filter as a classic BPF program. Each field takes two instructions, a load
// and a comparison. The last two instructions accept and reject the frame.
func (f frameFilter) program() []unix.SockFilter {
	var program []unix.SockFilter
	for i, field := range f.fields {
		toReject := uint8(2*(len(f.fields)-i-1) + 1) // the distance to the last instruction
		program = append(program,
			unix.SockFilter{Code: unix.BPF_LD | unix.BPF_ABS | field.size, K: ethernetHeaderLen + field.offset},
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: field.value, Jf: toReject})
	}
	return append(program, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: capturedLen}, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K})
}
