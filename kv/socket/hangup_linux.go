package socket

import "golang.org/x/sys/unix"

// hungUp reports whether the peer has closed the connection, even if unread input remains.
func hungUp(fd uintptr) bool {
	p := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
	n, err := unix.Poll(p, 0)
	return err == nil && n > 0
}
