package simnet

import (
	"net"
	"net/netip"
	"strconv"
)

// The network chooses ports from this range, for clients and for listeners on port 0.
const firstPort, lastPort = 32768, 60999

// choosePort returns a port on which the machine does not listen. n.mu is held.
func (n *Network) choosePort(machine string) int {
	for {
		n.lastPort++
		if n.lastPort > lastPort {
			n.lastPort = firstPort
		}
		if n.listeners[makeAddr(machine, n.lastPort).String()] == nil {
			return n.lastPort
		}
	}
}

// namedAddr is the address of a machine whose name is not an IP address.
type namedAddr string

func (namedAddr) Network() string  { return "tcp" }
func (a namedAddr) String() string { return string(a) }

func makeAddr(machine string, port int) net.Addr {
	if ip, err := netip.ParseAddr(machine); err == nil {
		return net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, uint16(port)))
	}
	return namedAddr(net.JoinHostPort(machine, strconv.Itoa(port)))
}

// splitAddr splits "host:port". An empty host and "localhost" stand for the machine of h.
func (h *Host) splitAddr(addr string) (machine string, port int, err error) {
	machine, digits, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	number, err := strconv.ParseUint(digits, 10, 16)
	if err != nil {
		return "", 0, &net.AddrError{Err: "invalid port", Addr: addr}
	}
	if machine == "" || machine == "localhost" {
		machine = h.machine
	}
	return machine, int(number), nil
}
