package proxyproto

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"strconv"
)

// Version is a version of the PROXY protocol.
type Version uint8

// The versions. Off writes nothing.
const (
	Off Version = iota
	V1          // a line of text
	V2          // binary
)

// ParseVersion parses "v1" or "v2".
func ParseVersion(s string) (Version, error) {
	switch s {
	case "v1":
		return V1, nil
	case "v2":
		return V2, nil
	}
	return Off, fmt.Errorf("%q is neither v1 nor v2", s)
}

// String returns the text that ParseVersion parses. Off is empty.
func (v Version) String() string { return [...]string{"", "v1", "v2"}[min(v, V2)] }

// Append appends the header for a connection from src to dst. If the addresses are of different
// families, both are written as IPv6. If either is invalid, the header has no addresses.
func (v Version) Append(b []byte, src, dst netip.AddrPort) []byte {
	known := src.IsValid() && dst.IsValid()
	srcIP, dstIP := src.Addr().Unmap().WithZone(""), dst.Addr().Unmap().WithZone("")
	isIPv4 := known && srcIP.Is4() && dstIP.Is4()
	switch {
	case v == V1 && !known:
		return append(b, "PROXY UNKNOWN\r\n"...)
	case v == V1:
		return appendText(b, srcIP, dstIP, src.Port(), dst.Port(), isIPv4)
	case v == V2 && !known:
		const noAddresses = 0 // the high and low byte of the length
		return append(append(b, v2Signature...), commandLocal, familyUnspecified, noAddresses, noAddresses)
	case v == V2:
		return appendBinary(b, srcIP, dstIP, src.Port(), dst.Port(), isIPv4)
	}
	return b
}

func appendText(b []byte, src, dst netip.Addr, srcPort, dstPort uint16, isIPv4 bool) []byte {
	if isIPv4 {
		b = append(b, "PROXY TCP4 "...)
	} else {
		b = append(b, "PROXY TCP6 "...)
		src, dst = netip.AddrFrom16(src.As16()), netip.AddrFrom16(dst.As16())
	}
	b = append(src.AppendTo(b), ' ')
	b = append(dst.AppendTo(b), ' ')
	b = strconv.AppendUint(b, uint64(srcPort), 10)
	b = append(b, ' ')
	b = strconv.AppendUint(b, uint64(dstPort), 10)
	return append(b, '\r', '\n')
}

// appendBinary appends a version 2 header: the signature, the command, the address family, the
// length of the body in two bytes (of which the first is 0 here), and the addresses and ports.
func appendBinary(b []byte, src, dst netip.Addr, srcPort, dstPort uint16, isIPv4 bool) []byte {
	b = append(b, v2Signature...)
	if isIPv4 {
		b = append(b, commandProxy, familyTCP4, 0, tcp4AddressesLen)
		b = append(append(b, src.AsSlice()...), dst.AsSlice()...)
	} else {
		s16, d16 := src.As16(), dst.As16()
		b = append(b, commandProxy, familyTCP6, 0, tcp6AddressesLen)
		b = append(append(b, s16[:]...), d16[:]...)
	}
	b = binary.BigEndian.AppendUint16(b, srcPort)
	return binary.BigEndian.AppendUint16(b, dstPort)
}
