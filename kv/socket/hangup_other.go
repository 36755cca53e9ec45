//go:build !linux

package socket

// hungUp reports whether the peer has closed the connection. Without POLLRDHUP, that cannot be
// detected while unread input remains.
func hungUp(fd uintptr) bool { return peek(fd) == Ended }
