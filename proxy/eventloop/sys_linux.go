//go:build amd64 || arm64

package eventloop

import (
	"net/netip"
	"syscall"
	"unsafe"
)

// A loop makes raw system calls, which bypass the Go scheduler. On non-blocking descriptors they
// return at once, and notifying the scheduler of each call would cost more than parsing a request.
// Only a long wait for events notifies the scheduler.

const (
	readable   = syscall.EPOLLIN
	writable   = syscall.EPOLLOUT
	peerClosed = syscall.EPOLLRDHUP // the peer has closed its sending side
	broken     = syscall.EPOLLERR | syscall.EPOLLHUP
	exclusive  = 1 << 28 // EPOLLEXCLUSIVE: wake one loop, not all
)

// event is an epoll event. Its Fd field holds the descriptor. Its Pad field holds the socket's
// generation, a number that distinguishes it from an earlier socket with the same descriptor.
type event = syscall.EpollEvent

// epollWait waits for events for up to ms milliseconds (-1: no limit) and returns their number.
// Unless notifyScheduler is true, the thread keeps its P while it waits.
func epollWait(ep int32, events []event, ms int, notifyScheduler bool) (int, syscall.Errno) {
	call := syscall.RawSyscall6
	if notifyScheduler {
		call = syscall.Syscall6
	}
	n, _, errno := call(syscall.SYS_EPOLL_PWAIT, uintptr(ep), uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), uintptr(ms), 0, 0)
	if errno != 0 { // EINTR
		return 0, errno
	}
	return int(n), 0
}

func epollCtl(ep int32, op int, fd int32, gen, mask uint32) error {
	ev := event{Events: mask, Fd: fd, Pad: int32(gen)}
	_, _, errno := syscall.RawSyscall6(syscall.SYS_EPOLL_CTL, uintptr(ep), uintptr(op), uintptr(fd), uintptr(unsafe.Pointer(&ev)), 0, 0)
	if errno != 0 {
		return errno
	}
	return nil
}

// read reads once from fd. It returns (0, 0) once the peer has closed its sending side.
func read(fd int32, p []byte) (int, syscall.Errno) {
	for {
		n, _, errno := syscall.RawSyscall6(syscall.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), 0, 0, 0)
		if errno == syscall.EINTR {
			continue
		}
		if errno != 0 {
			return 0, errno
		}
		return int(n), 0
	}
}

// write writes as much of a and then b as the socket accepts. A full socket is not an error.
func write(fd int32, a, b []byte) (n int, errno syscall.Errno) {
	if len(a) == 0 {
		a, b = b, nil
	}
	for {
		var r uintptr
		if len(b) == 0 {
			r, _, errno = syscall.RawSyscall6(syscall.SYS_SENDTO, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(a))), uintptr(len(a)), syscall.MSG_NOSIGNAL, 0, 0)
		} else {
			v := [2]syscall.Iovec{{Base: &a[0], Len: uint64(len(a))}, {Base: &b[0], Len: uint64(len(b))}}
			r, _, errno = syscall.RawSyscall(syscall.SYS_WRITEV, uintptr(fd), uintptr(unsafe.Pointer(&v[0])), 2)
		}
		switch errno {
		case 0:
			return int(r), 0
		case syscall.EINTR:
			continue
		case syscall.EAGAIN:
			return 0, 0
		}
		return 0, errno
	}
}

// isQuiet reports whether the connection is open and has nothing to read.
func isQuiet(fd int32) bool {
	var b [1]byte
	_, _, errno := syscall.RawSyscall6(syscall.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(&b[0])), 1, syscall.MSG_PEEK|syscall.MSG_DONTWAIT, 0, 0)
	return errno == syscall.EAGAIN
}

// accept accepts a connection from a non-blocking listener.
func accept(fd int32) (conn int32, from netip.Addr, errno syscall.Errno) {
	var sa syscall.RawSockaddrAny
	size := uint32(unsafe.Sizeof(sa))
	r, _, errno := syscall.RawSyscall6(syscall.SYS_ACCEPT4, uintptr(fd), uintptr(unsafe.Pointer(&sa)), uintptr(unsafe.Pointer(&size)),
		syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0, 0)
	if errno != 0 {
		return -1, netip.Addr{}, errno
	}
	switch sa.Addr.Family {
	case syscall.AF_INET:
		from = netip.AddrFrom4((*syscall.RawSockaddrInet4)(unsafe.Pointer(&sa)).Addr)
	case syscall.AF_INET6:
		from = netip.AddrFrom16((*syscall.RawSockaddrInet6)(unsafe.Pointer(&sa)).Addr).Unmap()
	}
	return int32(r), from, 0
}

// connect starts to connect to addr without waiting. Unless it fails at once, epoll reports the
// outcome. The error is errOutOfResources if the process has run out of descriptors, ports or
// memory.
func connect(addr netip.AddrPort) (fd int32, err error) {
	family, sa := syscall.AF_INET, syscall.Sockaddr(nil)
	if ip := addr.Addr(); ip.Is4() {
		sa = &syscall.SockaddrInet4{Port: int(addr.Port()), Addr: ip.As4()}
	} else {
		family = syscall.AF_INET6
		sa = &syscall.SockaddrInet6{Port: int(addr.Port()), Addr: ip.As16()}
	}
	s, err := syscall.Socket(family, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, errOutOfResources
	}
	_ = syscall.SetsockoptInt(s, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1)
	enableKeepAlive(s)
	switch err := syscall.Connect(s, sa); err {
	case nil, syscall.EINPROGRESS, syscall.EINTR:
		return int32(s), nil
	case syscall.EADDRNOTAVAIL, syscall.EAGAIN, syscall.ENOBUFS: // no local port
		_ = syscall.Close(s)
		return -1, errOutOfResources
	default:
		_ = syscall.Close(s)
		return -1, err
	}
}

// enableKeepAlive makes the kernel detect within two minutes that a silent peer has vanished.
// Sockets that are accepted from a listener inherit the setting.
func enableKeepAlive(fd int) {
	_ = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_KEEPALIVE, 1)
	const idleSeconds, secondsBetweenProbes, probes = 60, 15, 4
	_ = syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_KEEPIDLE, idleSeconds)
	_ = syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_KEEPINTVL, secondsBetweenProbes)
	_ = syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_KEEPCNT, probes)
}

// socketError returns the pending error of a socket.
func socketError(fd int32) error {
	n, err := syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_ERROR)
	if err == nil && n != 0 {
		err = syscall.Errno(n)
	}
	return err
}

// closeFD closes fd. If reset is true, a linger time of 0 makes the kernel send a TCP reset instead
// of a FIN.
func closeFD(fd int32, reset bool) {
	if reset {
		_ = syscall.SetsockoptLinger(int(fd), syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1})
	}
	syscall.RawSyscall(syscall.SYS_CLOSE, uintptr(fd), 0, 0)
}

func halfClose(fd int32) {
	syscall.RawSyscall(syscall.SYS_SHUTDOWN, uintptr(fd), syscall.SHUT_WR, 0)
}

// unackedBytes returns the number of bytes in the socket's send buffer that the peer has not
// acknowledged.
func unackedBytes(fd int32) int32 {
	var n int32
	syscall.RawSyscall(syscall.SYS_IOCTL, uintptr(fd), syscall.TIOCOUTQ, uintptr(unsafe.Pointer(&n)))
	return n
}
