package direct

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// This file builds the nftables rules that forward packets. A rule is a concatenation of small
// helpers, which end the file. networkField and transportField take the offset and size of a header
// field; in TCP, the source port is at offset 0, the destination port at 2 and the flags at 13.
//
// The rules use these maps: open and closing hold the backend of each flow that this proxy has seen,
// shared the flows that other proxies have published, buckets the backend of each bucket, macs the
// MAC address of each remote backend, and local the backends on this machine.

// The chains of the table. "nft list ruleset" shows their rules. While a packet passes through them, its
// mark holds the ID of its backend.
const (
	// chainIngress is hooked to the interface and selects the packets for the virtual address and port.
	chainIngress = "ingress"
	// chainSegment finds the backend of a TCP segment.
	chainSegment = "segment"
	// chainConnect starts a flow for a SYN.
	chainConnect = "connect"
	// chainRefresh extends or ends a flow.
	chainRefresh = "refresh"
	// chainICMP passes on ICMP errors, such as "fragmentation needed".
	chainICMP = "icmp_error"
	// chainDeliver passes a packet to its backend.
	chainDeliver = "deliver"
)

// Registers of the nftables virtual machine. A flow's key occupies up to five 32-bit registers, which
// overlap NFT_REG_1 and NFT_REG_2.
const (
	regKey  = unix.NFT_REG_1
	regData = unix.NFT_REG_3
)

// dynsetDelete is NFT_DYNSET_OP_DELETE.
const dynsetDelete = 2

// rule is a sequence of expressions.
type rule = []expr.Any

// headerLayout has the offsets of fields in the header of IPv4 or IPv6.
type headerLayout struct {
	ttl, proto, src, dst uint32
	addrSize, size       uint32
}

var (
	ipv4Layout = headerLayout{ttl: 8, proto: 9, src: 12, dst: 16, addrSize: 4, size: 20}
	ipv6Layout = headerLayout{ttl: 7, proto: 6, src: 8, dst: 24, addrSize: 16, size: 40}
)

// icmpHeaderSize is the offset of the packet that an ICMP error quotes.
const icmpHeaderSize = 8

// ruleBuilder creates the rules for one virtual address and port.
type ruleBuilder struct {
	virtual   netip.AddrPort
	byClient  bool
	probePort uint16
	ip        headerLayout
	sets      *sets
}

// ingressRules returns the rules of chainIngress. An inactive table forwards nothing.
func (b *ruleBuilder) ingressRules(active bool) []rule {
	address, port := b.virtual.Addr().AsSlice(), bigEndian16(b.virtual.Port())
	// The prober has already seen the replies to its probes. The kernel would log them as martians.
	rules := []rule{slices.Concat(b.isTCP(),
		equals(networkField(b.ip.src, b.ip.addrSize), address...),
		equals(transportField(0, 2), port...), equals(transportField(2, 2), bigEndian16(b.probePort)...),
		verdict(expr.VerdictDrop))}
	if !active {
		return rules
	}
	toVirtual := slices.Concat(equals(networkField(b.ip.dst, b.ip.addrSize), address...), equals(meta(expr.MetaKeyPKTTYPE), unix.PACKET_HOST))
	isError := equals(transportField(0, 1), 3) // destination unreachable
	if b.virtual.Addr().Is6() {
		isError = compare(transportField(0, 1), expr.CmpOpLte, 2) // destination unreachable, packet too big
	}
	return append(rules,
		slices.Concat(b.isTCP(), toVirtual, equals(transportField(2, 2), port...), goTo(chainSegment)),
		slices.Concat(b.isICMP(), toVirtual, isError,
			equals(transportField(icmpHeaderSize+b.ip.proto, 1), protoTCP),
			equals(transportField(icmpHeaderSize+b.ip.size, 2), port...), goTo(chainICMP)))
}

// flowRules returns the rules of the chains that do not depend on the interface.
func (b *ruleBuilder) flowRules() map[string][]rule {
	s, tcp, key := b.sets, b.isTCP(), b.clientKey()
	// A new flow is unconfirmed: its first packet may be forged, so it gets a short timeout until
	// the client sends another packet. The entry is first created with the longest timeout that it
	// may get, or else nft cannot load its listing.
	addUnconfirmed := slices.Concat(changeFlow(unix.NFT_DYNSET_OP_UPDATE, s.open, key, openTimeout), changeFlow(unix.NFT_DYNSET_OP_UPDATE, s.open, key, unconfirmedTimeout))
	// A SYN replaces an old flow: its client may have reused the port, or its backend may be gone.
	connect := []rule{
		slices.Concat(tcp, b.markByBucket(), changeFlow(dynsetDelete, s.open, key, 0), changeFlow(dynsetDelete, s.closing, key, 0),
			addUnconfirmed),
		slices.Concat(tcp, b.markByBucket(), meta(expr.MetaKeyMARK),
			rule{&expr.Dynset{Operation: unix.NFT_DYNSET_OP_UPDATE, SetName: s.totals.Name, SrcRegKey: regKey, Exprs: rule{&expr.Counter{}}}}),
		goTo(chainDeliver),
	}
	// Closing flows have their own map, or else the client's last ACK would keep the flow for an hour.
	// An update of a full map ends its rule, so no verdict shares a rule with an update.
	ends, continues := hasFlags(tcpFIN|tcpRST, expr.CmpOpNeq, 0), hasFlags(tcpFIN|tcpRST, expr.CmpOpEq, 0)
	refresh := []rule{
		slices.Concat(tcp, continues, changeFlow(unix.NFT_DYNSET_OP_UPDATE, s.open, key, openTimeout)),
		slices.Concat(tcp, ends, changeFlow(dynsetDelete, s.open, key, 0), changeFlow(unix.NFT_DYNSET_OP_UPDATE, s.closing, key, closingTimeout)),
		goTo(chainDeliver),
	}
	segment := append(b.alreadyForwarded(),
		slices.Concat(tcp, hasFlags(tcpSYN|tcpACK, expr.CmpOpEq, tcpSYN), goTo(chainConnect)),
		slices.Concat(tcp, markFrom(s.open, key), goTo(chainRefresh)),
		slices.Concat(tcp, markFrom(s.closing, key), changeFlow(unix.NFT_DYNSET_OP_UPDATE, s.closing, key, closingTimeout)),
		slices.Concat(tcp, markFrom(s.closing, key), goTo(chainDeliver)),
		slices.Concat(tcp, markFrom(s.shared, key), goTo(chainRefresh)),
		slices.Concat(tcp, b.markByBucket(), continues, addUnconfirmed),
		goTo(chainDeliver),
	)
	return map[string][]rule{chainSegment: segment, chainConnect: connect, chainRefresh: refresh}
}

// maxICMPPerSecond limits the ICMP errors that are copied to all backends.
const maxICMPPerSecond = 1000

// icmpRules returns the rules of chainICMP. Every backend gets a copy of the error, and ignores it unless
// it has the quoted connection. Looking the connection up in the maps would work too, but nft cannot parse
// its own listing of such a rule, so a saved ruleset would fail to load.
func (b *ruleBuilder) icmpRules(l *link, macs map[backendID]macAddr) []rule {
	limit := &expr.Limit{Type: expr.LimitTypePkts, Rate: maxICMPPerSecond, Burst: maxICMPPerSecond, Unit: expr.LimitTimeSecond, Over: true}
	rules := append(b.alreadyForwarded(),
		append(rule{limit}, verdict(expr.VerdictDrop)...),
		slices.Concat(b.isIP(), isEthernet(), b.setForwardedTTL(), immediate(l.mac[:]...), setMAC(sourceMAC)))
	last := expr.VerdictDrop
	for _, mac := range macs {
		if mac == (macAddr{}) { // a backend on this machine, which gets the original packet
			last = expr.VerdictAccept
		} else {
			rules = append(rules, slices.Concat(isEthernet(), immediate(mac[:]...), setMAC(destinationMAC), sendCopy(l)))
		}
	}
	return append(rules, verdict(last))
}

// deliverRules returns the rules of chainDeliver.
func (b *ruleBuilder) deliverRules(l *link) []rule {
	finish := slices.Concat(b.setForwardedTTL(), immediate(0, 0, 0, 0), setMark()) // and clear the mark
	toLocal := slices.Concat(b.isIP(), meta(expr.MetaKeyMARK), rule{&expr.Lookup{SourceRegister: regKey, SetName: b.sets.local.Name}},
		finish, verdict(expr.VerdictAccept))
	// The nftables library lacks the statement fwd. A dup followed by a drop has the same effect.
	toRemote := slices.Concat(b.isIP(), isEthernet(), meta(expr.MetaKeyMARK), lookUp(b.sets.macs), setMAC(destinationMAC),
		immediate(l.mac[:]...), setMAC(sourceMAC), finish, sendCopy(l), verdict(expr.VerdictDrop))
	// If the flow's backend is lost, the backend of its bucket resets the connection for the client.
	rehash := slices.Concat(b.isTCP(), b.markByBucket())
	return []rule{toLocal, toRemote, rehash, toLocal, toRemote, verdict(expr.VerdictDrop)}
}

// alreadyForwarded returns the rules for packets that another balancer has forwarded. A packet with a
// lower TTL has been routed back by a backend that lacks the virtual address.
func (b *ruleBuilder) alreadyForwarded() []rule {
	return []rule{
		slices.Concat(b.isIP(), equals(networkField(b.ip.ttl, 1), ForwardedTTL), verdict(expr.VerdictAccept)),
		slices.Concat(b.isIP(), compare(networkField(b.ip.ttl, 1), expr.CmpOpLt, ForwardedTTL), verdict(expr.VerdictDrop)),
	}
}

// isIP matches the address family. Rules repeat it, and isTCP, so that nft can print the names of fields.
func (b *ruleBuilder) isIP() rule {
	return equals(meta(expr.MetaKeyPROTOCOL), bigEndian16(etherTypeOf(b.virtual.Addr()))...)
}

func (b *ruleBuilder) isTCP() rule {
	return slices.Concat(b.isIP(), equals(meta(expr.MetaKeyL4PROTO), protoTCP))
}

func (b *ruleBuilder) isICMP() rule {
	proto := byte(protoICMP)
	if b.virtual.Addr().Is6() {
		proto = protoICMPv6
	}
	return slices.Concat(b.isIP(), equals(meta(expr.MetaKeyL4PROTO), proto))
}

// clientKey loads the flow key of a TCP segment.
func (b *ruleBuilder) clientKey() rule {
	port := &expr.Payload{Base: expr.PayloadBaseTransportHeader, Len: 2, DestRegister: unix.NFT_REG32_00 + b.ip.addrSize/4}
	return append(networkField(b.ip.src, b.ip.addrSize), port)
}

// markByBucket sets the mark to the backend of the client's bucket. bucketOf computes the same bucket.
func (b *ruleBuilder) markByBucket() rule {
	key, length := b.clientKey(), b.ip.addrSize+4
	if b.byClient {
		key, length = key[:1], b.ip.addrSize // load only the address
	}
	hash := &expr.Hash{Type: expr.HashTypeJenkins, SourceRegister: regKey, DestRegister: regKey, Length: length, Modulus: bucketCount, Seed: hashSeed}
	// The hash passes through the mark, so that nft lists the lookup with the type of the map.
	return slices.Concat(key, rule{hash}, setMark(), markFrom(b.sets.buckets, meta(expr.MetaKeyMARK)))
}

func (b *ruleBuilder) setForwardedTTL() rule {
	write := &expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: regKey, Base: expr.PayloadBaseNetworkHeader, Offset: b.ip.ttl, Len: 1}
	if b.virtual.Addr().Is6() {
		return append(immediate(ForwardedTTL), write)
	}
	// The checksum of the IPv4 header is updated in words, so the write includes the protocol.
	write.Len, write.CsumType, write.CsumOffset = 2, expr.CsumTypeInet, 10
	replaceTTL := &expr.Bitwise{SourceRegister: regKey, DestRegister: regKey, Len: 2, Mask: []byte{0, 0xff}, Xor: []byte{ForwardedTTL, 0}}
	return append(networkField(b.ip.ttl, 2), replaceTTL, write)
}

// markFrom sets the mark to the value of a key in a map, or ends the rule if the key is missing.
func markFrom(set *nftables.Set, key rule) rule { return slices.Concat(key, lookUp(set), setMark()) }

// changeFlow updates or deletes the entry that maps a key to the mark.
func changeFlow(operation uint32, set *nftables.Set, key rule, timeout time.Duration) rule {
	return slices.Concat(key, rule{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: regData},
		&expr.Dynset{Operation: operation, SetName: set.Name, SrcRegKey: regKey, SrcRegData: regData, Timeout: timeout},
	})
}

func lookUp(set *nftables.Set) rule {
	return rule{&expr.Lookup{SourceRegister: regKey, SetName: set.Name, DestRegister: regKey, IsDestRegSet: true}}
}

// hasFlags compares the TCP flags in mask with value.
func hasFlags(mask byte, op expr.CmpOp, value byte) rule {
	masked := &expr.Bitwise{SourceRegister: regKey, DestRegister: regKey, Len: 1, Mask: []byte{mask}, Xor: []byte{0}}
	return compare(append(transportField(13, 1), masked), op, value)
}

func equals(load rule, value ...byte) rule { return compare(load, expr.CmpOpEq, value...) }

func compare(load rule, op expr.CmpOp, value ...byte) rule {
	return append(load, &expr.Cmp{Op: op, Register: regKey, Data: value})
}

func networkField(offset, length uint32) rule {
	return rule{&expr.Payload{Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: length, DestRegister: regKey}}
}

func transportField(offset, length uint32) rule {
	return rule{&expr.Payload{Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: length, DestRegister: regKey}}
}

func isEthernet() rule {
	return equals(meta(expr.MetaKeyIIFTYPE), binary.NativeEndian.AppendUint16(nil, unix.ARPHRD_ETHER)...)
}

// sendCopy transmits a copy of the packet.
func sendCopy(l *link) rule {
	return append(immediate(binary.NativeEndian.AppendUint32(nil, uint32(l.index))...), &expr.Dup{RegDev: regKey, IsRegDevSet: true})
}

// Offsets in the Ethernet header.
const (
	destinationMAC = 0
	sourceMAC      = 6
)

func setMAC(offset uint32) rule {
	return rule{&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: regKey, Base: expr.PayloadBaseLLHeader, Offset: offset, Len: 6}}
}

func setMark() rule {
	return rule{&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: regKey}}
}

func meta(key expr.MetaKey) rule         { return rule{&expr.Meta{Key: key, Register: regKey}} }
func immediate(data ...byte) rule        { return rule{&expr.Immediate{Register: regKey, Data: data}} }
func verdict(kind expr.VerdictKind) rule { return rule{&expr.Verdict{Kind: kind}} }
func goTo(chain string) rule             { return rule{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}} }
func bigEndian16(n uint16) []byte        { return binary.BigEndian.AppendUint16(nil, n) }
