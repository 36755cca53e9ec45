//go:build unix

package proxy

import (
	"net"
	"syscall"
)

// receiveBuffer returns the size of a socket's receive buffer, or 0 if it is unknown.
func receiveBuffer(c net.PacketConn) (size int) {
	s, ok := c.(syscall.Conn)
	if !ok {
		return 0
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) {
		size, _ = syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF)
	})
	return size
}
