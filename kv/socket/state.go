package socket

import (
	"errors"
	"net"
	"os"
	"syscall"
)

// BelowTLS returns the underlying connection of a TLS connection, and any other conn unchanged.
// Closing the result never blocks, whereas closing a TLS connection first sends an alert to the
// peer.
func BelowTLS(conn net.Conn) net.Conn {
	if secured, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return secured.NetConn()
	}
	return conn
}

// State is the result of Peek.
type State uint8

// The states of a connection.
const (
	Unknown State = iota // conn is not a socket
	Quiet                // open, with nothing to read
	Input                // unread input is available
	Ended                // closed, by either side
)

// Peek returns the state of a connection without reading from it. For a TLS connection, pass the
// result of BelowTLS. A closed connection is reported as Input while unread input remains.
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

// AwaitInput blocks, without reading, until conn has input or is closed. It returns false if the
// read deadline passes first. For a TLS connection, pass the result of BelowTLS.
func AwaitInput(conn net.Conn) bool {
	s, ok := conn.(syscall.Conn)
	if !ok {
		other, ok := conn.(awaiter)
		return !ok || other.AwaitInput() // if there is no way to wait, assume input
	}
	raw, err := s.SyscallConn()
	if err == nil {
		err = raw.Read(func(fd uintptr) bool { return peek(fd) != Quiet })
	}
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

// AwaitEnd blocks, without reading, until conn is closed. It returns false if the read deadline
// passes first, and returns false immediately if conn is neither a socket nor an awaiter. No other
// goroutine may read from conn in the meantime. For a TLS connection, pass the result of BelowTLS.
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
