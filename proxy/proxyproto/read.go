package proxyproto

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net/netip"
	"strconv"
)

// ErrMalformed is returned for data that is not a header.
var ErrMalformed = errors.New("not a PROXY protocol header")

// Header holds the addresses in a header.
type Header struct {
	// Source and Destination are the addresses of the client and of its target. They are
	// invalid if the connection is the proxy's own, such as a health check (LOCAL), or has
	// no such addresses (UNKNOWN). The addresses of the connection itself apply then.
	Source, Destination netip.AddrPort
}

// Version 1.
const (
	v1Signature = "PROXY "
	maxLine     = 107 // including CRLF
)

// Version 2. The fixed part of the header consists of the signature, a byte with the version and
// the command, a byte with the address family and the transport, and the length of the body.
const (
	v2Signature = "\r\n\r\n\x00\r\nQUIT\n"
	fixedLen    = 16
	maxBody     = 4 << 10 // addresses and extensions

	commandLocal = 0x20 // the connection is the sending proxy's own
	commandProxy = 0x21 // the connection is relayed for a client

	familyUnspecified = 0x00
	familyTCP4        = 0x11
	familyTCP6        = 0x21

	// The body starts with the source and destination addresses, followed by the two ports.
	tcp4AddressesLen = 2*4 + 2*2
	tcp6AddressesLen = 2*16 + 2*2
)

// maxLen is the size of the largest header of either version.
const maxLen = fixedLen + maxBody

// Parse parses a header at the start of buf. It returns its length, 0 if more bytes are
// needed, or ErrMalformed at the first invalid byte.
func Parse(buf []byte) (h Header, n int, err error) {
	switch {
	case len(buf) == 0:
		return h, 0, nil
	case buf[0] == v1Signature[0]:
		return parseText(buf)
	case buf[0] == v2Signature[0]:
		return parseBinary(buf)
	}
	return h, 0, ErrMalformed
}

// parseText parses version 1: "PROXY TCP4 192.0.2.1 192.0.2.2 56324 443\r\n".
func parseText(buf []byte) (h Header, n int, err error) {
	if k := min(len(buf), len(v1Signature)); string(buf[:k]) != v1Signature[:k] {
		return h, 0, ErrMalformed
	}
	end := bytes.IndexByte(buf[:min(len(buf), maxLine)], '\n')
	if end < 0 {
		if len(buf) >= maxLine {
			return h, 0, ErrMalformed
		}
		return h, 0, nil
	}
	if buf[end-1] != '\r' {
		return h, 0, ErrMalformed
	}
	words := bytes.Split(buf[len(v1Signature):end-1], []byte(" "))
	n = end + 1
	if string(words[0]) == "UNKNOWN" {
		return h, n, nil // the rest must be ignored
	}
	isIPv4 := string(words[0]) == "TCP4"
	if (!isIPv4 && string(words[0]) != "TCP6") || len(words) != 5 {
		return h, 0, ErrMalformed
	}
	src, ok1 := parseAddrPort(words[1], words[3], isIPv4)
	dst, ok2 := parseAddrPort(words[2], words[4], isIPv4)
	if !ok1 || !ok2 {
		return h, 0, ErrMalformed
	}
	return Header{Source: src, Destination: dst}, n, nil
}

func parseAddrPort(host, port []byte, isIPv4 bool) (netip.AddrPort, bool) {
	ip, err := netip.ParseAddr(string(host))
	if err != nil || ip.Zone() != "" || ip.Is4() != isIPv4 {
		return netip.AddrPort{}, false
	}
	n, err := strconv.ParseUint(string(port), 10, 16)
	leadingZero := len(port) > 1 && port[0] == '0'
	if err != nil || leadingZero {
		return netip.AddrPort{}, false
	}
	return netip.AddrPortFrom(ip.Unmap(), uint16(n)), true
}

// parseBinary parses version 2.
func parseBinary(buf []byte) (h Header, n int, err error) {
	if k := min(len(buf), len(v2Signature)); string(buf[:k]) != v2Signature[:k] {
		return h, 0, ErrMalformed
	}
	if len(buf) < fixedLen {
		return h, 0, nil
	}
	command, family := buf[12], buf[13]
	size := int(binary.BigEndian.Uint16(buf[14:]))
	knownCommand := command == commandLocal || command == commandProxy
	addressFamily, transport := family>>4, family&0x0f
	knownFamily := addressFamily <= 3 && transport <= 2 // up to AF_UNIX and DGRAM
	if !knownCommand || !knownFamily || size > maxBody {
		return h, 0, ErrMalformed
	}
	n = fixedLen + size
	if len(buf) < n {
		return h, 0, nil
	}
	body := buf[fixedLen:n]
	if command == commandLocal {
		return h, n, nil
	}
	switch family {
	case familyTCP4:
		if len(body) < tcp4AddressesLen {
			return h, 0, ErrMalformed
		}
		h.Source = netip.AddrPortFrom(netip.AddrFrom4([4]byte(body)), binary.BigEndian.Uint16(body[8:]))
		h.Destination = netip.AddrPortFrom(netip.AddrFrom4([4]byte(body[4:])), binary.BigEndian.Uint16(body[10:]))
	case familyTCP6:
		if len(body) < tcp6AddressesLen {
			return h, 0, ErrMalformed
		}
		h.Source = netip.AddrPortFrom(netip.AddrFrom16([16]byte(body)).Unmap(), binary.BigEndian.Uint16(body[32:]))
		h.Destination = netip.AddrPortFrom(netip.AddrFrom16([16]byte(body[16:])).Unmap(), binary.BigEndian.Uint16(body[34:]))
	}
	return h, n, nil // other families have no usable address
}
