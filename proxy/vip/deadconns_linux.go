package vip

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"
)

// AbortDeadConnections aborts the TCP connections of this process at an address that this machine no
// longer has, and returns their number. It does nothing while the machine has the address, and it
// leaves connections to direct-return ports alone. It may be called at any time, also after Close.
//
// The kernel keeps such connections open, although they can neither send nor receive. Their clients
// cannot even close them, so they would occupy backends and delay a stop until a timeout ends them.
// Every role may have some, so they are found through the descriptors of the process.
func (h *Host) AbortDeadConnections(a Address) (aborted int, err error) {
	configs, err := readAddressConfigs(a)
	if err != nil {
		return 0, err
	}
	hasAddress := len(configs.ours) > 0 || len(configs.foreign) > 0 // added by pingd, or by another program
	if hasAddress {
		return 0, nil
	}
	var directPorts []uint16
	if h.cfg.DirectPorts != nil {
		directPorts = h.cfg.DirectPorts(a.Addr())
	}
	isDead := func(fd int) bool {
		local := connectedTCPAddress(fd)
		return local.Addr() == a.Addr().WithZone("") && !slices.Contains(directPorts, local.Port())
	}
	descriptors, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return 0, fmt.Errorf("list the connections of this process: %w", err)
	}
	for _, descriptor := range descriptors {
		fd, errName := strconv.Atoi(descriptor.Name())
		if errName != nil || !isDead(fd) {
			continue
		}
		// The owner may close the descriptor, and its number may be reused. A duplicate cannot change.
		duplicate, errDup := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		if errDup != nil {
			continue
		}
		if isDead(duplicate) && disconnect(duplicate) == nil {
			aborted++
		}
		err = errors.Join(err, unix.Close(duplicate))
	}
	return aborted, err
}

// connectedTCPAddress returns the local address of a TCP connection, and the zero value for any other descriptor.
func connectedTCPAddress(fd int) netip.AddrPort {
	protocol, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PROTOCOL)
	if err != nil || (protocol != unix.IPPROTO_TCP && protocol != unix.IPPROTO_MPTCP) {
		return netip.AddrPort{}
	}
	if _, err := unix.Getpeername(fd); err != nil { // a listener
		return netip.AddrPort{}
	}
	local, _ := unix.Getsockname(fd) // nil after an error
	switch local := local.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(local.Addr), uint16(local.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(local.Addr).Unmap(), uint16(local.Port))
	}
	return netip.AddrPort{}
}

// disconnect aborts a connection by connecting it to AF_UNSPEC, as described in connect(2). Its owner
// gets ECONNRESET. With shutdown(2) the owner would see an orderly half-close, and a tunnel would stay open.
func disconnect(fd int) error {
	unspecified := unix.RawSockaddr{Family: unix.AF_UNSPEC}
	if _, _, errno := unix.Syscall(unix.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&unspecified)), unsafe.Sizeof(unspecified)); errno != 0 {
		return errno
	}
	return nil
}
