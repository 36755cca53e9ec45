package transport

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// setSendTimeout makes a TCP connection fail once sent data is unacknowledged for timeout; 0 removes the limit.
// The other end may have gone without closing it (its container moved, a firewall dropped the connection), and
// by default the kernel retries for 15 minutes.
func setSendTimeout(c net.Conn, timeout time.Duration) {
	setTCPOption(c, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
}

// setLinearRetransmits keeps the kernel from doubling the time between the first retransmissions on a connection
// with few packets in flight. Otherwise three lost packets in a row would stall it for 1.4 s instead of 0.6 s.
func setLinearRetransmits(c net.Conn) { setTCPOption(c, unix.TCP_THIN_LINEAR_TIMEOUTS, 1) }

// setTCPOption ignores errors: the connection works without the options.
func setTCPOption(c net.Conn, option, value int) {
	withDescriptor(c, func(fd int) { _ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, option, value) })
}

// segmentsOf returns the kernel's counts since c was opened; zero if c is closed or not a TCP
// connection. A retransmitted segment counts as lost unless the receiver has reported it as a
// duplicate (DSACK).
func segmentsOf(c net.Conn) (s Segments) {
	withDescriptor(c, func(fd int) {
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			s.Sent = uint64(info.Data_segs_out)
			s.Lost = uint64(info.Total_retrans - min(info.Dsack_dups, info.Total_retrans))
		}
	})
	return s
}

// withDescriptor calls f if c is an open TCP connection.
func withDescriptor(c net.Conn, f func(fd int)) {
	t, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := t.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { f(int(fd)) })
	}
}
