package vip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// neighbours announces a virtual address on an Ethernet interface, and finds other users of it.
//
// An ARP reply or a neighbour advertisement does not prove that another machine uses the address.
// Switches with ARP suppression reply on behalf of the last holder until they learn of the move,
// and routers with proxy ARP reply for everyone. So neighbours sends a ping to the hardware address
// in the reply, and verifies the claim only if the machine there reacts.
type neighbours struct {
	ip     netip.Addr
	device *netlink.LinkAttrs

	// Packet sockets; -1 if closed. They stay open because closing one takes many milliseconds.
	sender      int // sends all frames
	claims      int // receives ARP packets and neighbour advertisements for the address
	echoReplies int // receives the replies to pings

	pinged net.HardwareAddr // the latest machine that was sent a ping since the last probe
}

const (
	// capturedLen is the part of a frame that is read.
	capturedLen = 128
	// maxFrames bounds the frames that are read at once, so that a flood cannot delay a renewal.
	maxFrames = 1000
)

// sourceMAC returns the sender of an Ethernet frame. The header consists of the destination (6
// bytes), the source (6) and the protocol (2).
func sourceMAC(frame []byte) net.HardwareAddr { return frame[6:12] }

func newNeighbours(a Address) neighbours {
	return neighbours{ip: a.Addr(), sender: -1, claims: -1, echoReplies: -1}
}

func (n *neighbours) open() (err error) {
	n.sender, err = packetSocket()
	return err
}

func (n *neighbours) close() {
	closeSocket(&n.sender)
	n.useDevice(nil)
}

// useDevice changes the interface.
func (n *neighbours) useDevice(device *netlink.LinkAttrs) {
	n.device = device
	closeSocket(&n.claims)
	closeSocket(&n.echoReplies)
}

// isEthernet is false for an interface without neighbours, such as a tunnel.
func (n *neighbours) isEthernet() bool { return len(n.device.HardwareAddr) == 6 }

// announce tells all neighbours that this machine has the address.
func (n *neighbours) announce() error {
	switch {
	case !n.isEthernet():
		return nil
	case n.ip.Is6():
		return n.send(advertisementFrame(n.device.HardwareAddr, n.ip))
	}
	return n.send(arpFrame(n.device.HardwareAddr, n.ip, n.ip))
}

// probe forgets all earlier claims, and asks who has the address.
func (n *neighbours) probe() error {
	if !n.isEthernet() {
		return nil
	}
	n.pinged = nil
	readFrames(&n.claims, func([]byte) {})
	readFrames(&n.echoReplies, func([]byte) {})
	if err := n.listen(&n.claims, n.device.Index, claimFilter(n.ip)); err != nil {
		return err
	}
	if n.ip.Is6() {
		return n.send(solicitationFrame(n.device.HardwareAddr, n.ip))
	}
	return n.send(arpFrame(n.device.HardwareAddr, netip.IPv4Unspecified(), n.ip))
}

// readClaim returns the strongest claim since the last call. It answers a new claim with a ping
// from pingSource, if that is valid, so a later call may verify the claim.
func (n *neighbours) readClaim(pingSource netip.Addr) (claim Claim) {
	// Linux answers ARP for all its addresses on each of its interfaces.
	links := sync.OnceValues(netlink.LinkList)
	isOwn := func(mac net.HardwareAddr) bool {
		all, _ := links()
		return slices.ContainsFunc(all, func(link netlink.Link) bool { return slices.Equal(link.Attrs().HardwareAddr, mac) })
	}
	var toPing []net.HardwareAddr
	readFrames(&n.claims, func(frame []byte) {
		from, isRequest := sourceMAC(frame), false
		if n.ip.Is4() {
			packet := frame[ethernetHeaderLen:]
			from = packet[arpSenderMACOffset:][:6]
			isRequest = binary.BigEndian.Uint16(packet[arpOperationOffset:]) == arpRequest
		}
		if claim.Verified || isOwn(from) {
			return
		}
		// A machine that wants to reply to the ping may first have to ask for the sender.
		claim = Claim{From: from.String(), Verified: isRequest && slices.Equal(from, n.pinged)}
		if !isRequest && !slices.ContainsFunc(toPing, func(mac net.HardwareAddr) bool { return slices.Equal(mac, from) }) {
			toPing = append(toPing, slices.Clone(from))
		}
	})
	readFrames(&n.echoReplies, func(frame []byte) {
		if from := sourceMAC(frame); n.pinged != nil && !isOwn(from) {
			claim = Claim{From: from.String(), Verified: true}
		}
	})
	for _, mac := range toPing {
		const anyInterface = 0 // the reply may go to a second interface in the same network
		if pingSource.IsValid() && n.listen(&n.echoReplies, anyInterface, echoReplyFilter(n.ip)) == nil {
			n.pinged = mac
			_ = n.send(pingFrame(n.device.HardwareAddr, mac, pingSource, n.ip)) // the next probe tries again
		}
	}
	return claim
}

// send sends a frame to the destination and with the protocol that its Ethernet header names.
func (n *neighbours) send(frame []byte) error {
	to := unix.SockaddrLinklayer{Ifindex: n.device.Index, Halen: 6, Protocol: binary.NativeEndian.Uint16(frame[12:])}
	copy(to.Addr[:], frame[:6])
	if err := unix.Sendto(n.sender, frame, 0, &to); err != nil {
		return fmt.Errorf("send on %s: %w", n.device.Name, err)
	}
	return nil
}

// packetSocket returns a socket that receives nothing until it is bound.
func packetSocket() (int, error) {
	s, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return -1, fmt.Errorf("open a packet socket: %w", err)
	}
	return s, nil
}

// listen opens a socket for the frames that pass a filter, unless the socket is open.
func (n *neighbours) listen(socket *int, interfaceIndex int, filter frameFilter) (err error) {
	if *socket >= 0 {
		return nil
	}
	if *socket, err = packetSocket(); err != nil {
		return err
	}
	program := filter.program()
	err = unix.SetsockoptSockFprog(*socket, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]})
	if err == nil {
		err = unix.Bind(*socket, &unix.SockaddrLinklayer{Protocol: networkOrder(filter.protocol), Ifindex: interfaceIndex})
	}
	if err != nil {
		closeSocket(socket)
		return fmt.Errorf("listen on %s: %w", n.device.Name, err)
	}
	return nil
}

// readFrames calls use for each frame that is waiting. The socket's filter guarantees that a frame
// is long enough for the fields that it has checked.
func readFrames(socket *int, use func(frame []byte)) {
	frame := make([]byte, capturedLen)
	for i := 0; *socket >= 0 && i < maxFrames; i++ {
		size, from, err := unix.Recvfrom(*socket, frame, 0)
		if errors.Is(err, unix.EAGAIN) {
			return
		}
		if err != nil {
			closeSocket(socket) // the interface went down; the next probe listens again
			return
		}
		// Frames of other VLANs, and those that a promiscuous interface overhears, do not count.
		if link, ok := from.(*unix.SockaddrLinklayer); ok && link.Hatype == unix.ARPHRD_ETHER && link.Pkttype != unix.PACKET_OTHERHOST {
			use(frame[:size])
		}
	}
}
