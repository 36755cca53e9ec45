package socket

import (
	"errors"
	"net"
	"os"
	"syscall"
)

// BelowTLS returns the connection that a TLS connection uses, or else conn. Closing it
// waits for nothing, whereas TLS first sends a message to the other side.
func BelowTLS(conn net.Conn) net.Conn {
	if secured, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return secured.NetConn()
	}
	return conn
}

// State is what Peek found.
type State uint8

// The states.
const (
	Unknown State = iota // conn is not a socket
	Quiet                // open, with nothing to read
	Input                // there is input that has not been read
	Ended                // closed, by either side
)

// Peek looks at a connection, the one below TLS, without reading from it. Input that has
// not been read hides the end of the connection.
func Peek(conn net.Conn) State {
	s, ok := conn.(syscall.Conn)
	if !ok {
		return Unknown
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return Ended
	}
	state := Ended
	err = raw.Control(func(fd uintptr) { state = peek(fd) })
	if err != nil {
		return Ended
	}
	return state
}

func peek(fd uintptr) State {
	var b [1]byte
	n, _, err := syscall.Recvfrom(int(fd), b[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	switch {
	case n > 0:
		return Input
	case errors.Is(err, syscall.EAGAIN), errors.Is(err, syscall.EINTR):
		return Quiet
	}
	return Ended
}

// awaiter is a connection that is not a socket and can wait without reading, such as a simulated
// connection in tests.
type awaiter interface {
	AwaitInput() bool
	AwaitEnd() bool
}

// AwaitInput waits, without reading, until there is input or a connection, the one below TLS, has
// ended. It returns false if the connection's read deadline passes before.
func AwaitInput(conn net.Conn) bool {
	s, ok := conn.(syscall.Conn)
	if !ok {
		other, ok := conn.(awaiter)
		return !ok || other.AwaitInput()
	}
	raw, err := s.SyscallConn()
	if err == nil {
		err = raw.Read(func(fd uintptr) bool { return peek(fd) != Quiet })
	}
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

// AwaitEnd waits, without reading, until a connection, the one below TLS, has ended. It
// returns false if the connection's read deadline passes before, and at once for a conn that is neither
// a socket nor an awaiter. No other goroutine may read from the connection meanwhile.
func AwaitEnd(conn net.Conn) bool {
	s, ok := conn.(syscall.Conn)
	if !ok {
		other, ok := conn.(awaiter)
		return ok && other.AwaitEnd()
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return true
	}
	err = raw.Read(hungUp)
	return !errors.Is(err, os.ErrDeadlineExceeded)
}
