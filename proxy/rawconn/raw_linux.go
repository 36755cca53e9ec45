//go:build !386 && !s390x

package rawconn

import (
	"io"
	"os"
	"syscall"
	"unsafe"
)

// rawCalls is true because this platform supports raw system calls.
const rawCalls = true

// rawRead reads into c.in.buf, or into a buffer from c.in.lease, and stores the result in c.in. The
// runtime's poller calls it until it returns true. The system call cannot block, so the scheduler
// need not be notified of it.
func (c *Conn) rawRead(fd uintptr) bool {
	if c.in.lease != nil {
		c.in.buf = c.in.lease.Take()
	}
	for {
		n, _, errno := syscall.RawSyscall(syscall.SYS_READ, fd,
			uintptr(unsafe.Pointer(unsafe.SliceData(c.in.buf))), uintptr(len(c.in.buf)))
		switch {
		case errno == syscall.EINTR:
			continue
		case errno == syscall.EAGAIN:
			if c.in.lease != nil {
				c.in.buf = nil
				c.in.lease.Return()
			}
			return false
		case errno != 0:
			c.in.err = os.NewSyscallError("read", errno)
		case n == 0 && len(c.in.buf) > 0:
			c.in.err = io.EOF
		default:
			c.in.n = int(n)
		}
		return true
	}
}

// rawWrite is the counterpart of rawRead for writing.
func (c *Conn) rawWrite(fd uintptr) bool {
	for c.out.n < len(c.out.buf) {
		rest := c.out.buf[c.out.n:]
		n, _, errno := syscall.RawSyscall(syscall.SYS_WRITE, fd,
			uintptr(unsafe.Pointer(unsafe.SliceData(rest))), uintptr(len(rest)))
		switch {
		case errno == syscall.EINTR:
		case errno == syscall.EAGAIN:
			return c.out.partialOK && c.out.n > 0
		case errno != 0:
			c.out.err = os.NewSyscallError("write", errno)
			return true
		default:
			c.out.n += int(n)
		}
	}
	return true
}

// Quiet reports whether the connection is open and has nothing to read. An idle backend connection
// must be quiet before it is reused. Only one goroutine may call Quiet at a time.
func (c *Conn) Quiet() bool {
	if c.carrier != nil { // pending data may be TLS control messages, so check only that it is open
		open := false
		err := c.carrier.conn.raw.Control(func(fd uintptr) { open = pollState(fd) == 0 })
		return err == nil && open
	}
	if c.raw == nil {
		return true
	}
	c.quiet = false
	err := c.raw.Control(c.peek)
	return err == nil && c.quiet
}

// rawPeek sets c.quiet by peeking at one byte. EAGAIN means that there is neither data nor an end
// of the input.
func (c *Conn) rawPeek(fd uintptr) {
	_, _, errno := syscall.RawSyscall6(syscall.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(&c.peeked[0])), 1,
		syscall.MSG_PEEK|syscall.MSG_DONTWAIT, 0, 0)
	c.quiet = errno == syscall.EAGAIN
}

// The poll events that show that a peer is leaving.
const (
	peerClosing = 0x2000     // POLLRDHUP
	peerGone    = 0x8 | 0x10 // POLLERR and POLLHUP
)

// pollState returns the peerClosing and peerGone events that are pending on fd, without waiting.
func pollState(fd uintptr) int16 {
	p := struct { // struct pollfd
		fd              int32
		events, revents int16
	}{fd: int32(fd), events: peerClosing}
	var now syscall.Timespec // a timeout of zero
	_, _, _ = syscall.RawSyscall6(syscall.SYS_PPOLL, uintptr(unsafe.Pointer(&p)), 1, uintptr(unsafe.Pointer(&now)), 0, 0, 0)
	return p.revents
}
