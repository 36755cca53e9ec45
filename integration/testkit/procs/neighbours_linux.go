package procs

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Neighbours sends ARP requests to find out which machines claim an IPv4 address. It belongs to the
// network namespace of the thread that opened it, and is not safe for concurrent use.
type Neighbours struct {
	sockets  []arpSocket
	requests byte
}

// arpSocket is a packet socket on one interface, with the interface's index and hardware address.
type arpSocket struct {
	socket, index int
	mac           net.HardwareAddr
}

// The layout of an Ethernet frame with an ARP message (RFC 826).
const (
	sourceMACOffset = 6
	operationOffset = 21 // the low byte
	senderIPOffset  = 28
	targetIPOffset  = 38
	arpFrameSize    = 42

	arpReply = 2 // the operation of a reply
)

// OpenNeighbours listens on these interfaces. It needs root.
func OpenNeighbours(devices ...string) (*Neighbours, error) {
	n := &Neighbours{}
	for _, name := range devices {
		d, err := net.InterfaceByName(name)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("listen on %s: %w", name, err), n.Close())
		}
		s, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("listen on %s: %w", name, err), n.Close())
		}
		n.sockets = append(n.sockets, arpSocket{socket: s, index: d.Index, mac: d.HardwareAddr})
		// 0x0806 is the EtherType of ARP, in network byte order.
		if err := unix.Bind(s, &unix.SockaddrLinklayer{Protocol: binary.NativeEndian.Uint16([]byte{0x08, 0x06}), Ifindex: d.Index}); err != nil {
			return nil, errors.Join(fmt.Errorf("listen on %s: %w", name, err), n.Close())
		}
	}
	return n, nil
}

// Close closes the sockets.
func (n *Neighbours) Close() error {
	var errs []error
	for _, p := range n.sockets {
		errs = append(errs, unix.Close(p.socket))
	}
	return errors.Join(errs...)
}

// Ask sends one ARP request for ip on each interface, and returns the hardware addresses of all
// machines that reply within d.
func (n *Neighbours) Ask(ip netip.Addr, d time.Duration) (all []string) {
	end := time.Now().Add(d)
	// Each request uses the next of 16 sender addresses, which a reply repeats. A late reply is
	// therefore not mistaken for a reply to the next request.
	n.requests++
	sender := append(ip.AsSlice()[:3], 200+n.requests%16)
	poll := make([]unix.PollFd, len(n.sockets))
	for i, p := range n.sockets {
		poll[i] = unix.PollFd{Fd: int32(p.socket), Events: unix.POLLIN}
		// An Ethernet broadcast frame with an ARP request. After the two MAC addresses come the
		// EtherType, the hardware type (Ethernet), the protocol (IPv4), their address lengths, the
		// operation (request), and the MAC and IP addresses of the sender and the target.
		f := append([]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, p.mac...)
		f = append(append(f, 0x08, 0x06, 0, 1, 0x08, 0, 6, 4, 0, 1), p.mac...)
		f = append(append(append(f, sender...), 0, 0, 0, 0, 0, 0), ip.AsSlice()...)
		// a failed send shows as a missing reply
		_ = unix.Sendto(p.socket, f, 0, &unix.SockaddrLinklayer{Ifindex: p.index, Halen: 6})
	}
	frame := make([]byte, 128)
	for {
		left := time.Until(end)
		if left <= 0 {
			return all
		}
		if ready, err := unix.Poll(poll, int(left/time.Millisecond)+1); err != nil || ready == 0 {
			continue
		}
		for _, p := range n.sockets {
			size, _, err := unix.Recvfrom(p.socket, frame, unix.MSG_DONTWAIT)
			if err != nil || size < arpFrameSize {
				continue
			}
			isReply := frame[operationOffset] == arpReply
			senderIP, targetIP := frame[senderIPOffset:][:net.IPv4len], frame[targetIPOffset:][:net.IPv4len]
			if !isReply || !bytes.Equal(senderIP, ip.AsSlice()) || !bytes.Equal(targetIP, sender) {
				continue
			}
			if mac := net.HardwareAddr(frame[sourceMACOffset:][:6]).String(); !slices.Contains(all, mac) {
				all = append(all, mac)
			}
		}
	}
}
