package rawconn

import (
	"net"
	"syscall"
	"time"
)

// Presence detects that the peer is leaving, without reading from the connection. Only one Presence
// may be in use at a time, and no other goroutine may read from the connection meanwhile.
// Conn.Interrupt ends a wait.
type Presence struct {
	conn *Conn
	raw  syscall.RawConn
}

// Presence returns a Presence for the peer, or nil if the system or the connection does not support
// it.
func (c *Conn) Presence() *Presence {
	conn := c.Conn
	for { // unwrap TLS and other layers
		inner, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		conn = inner.NetConn()
	}
	tcp, ok := conn.(*net.TCPConn)
	if !ok || !rawCalls {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nil
	}
	return &Presence{conn: c, raw: raw}
}

// WaitClosing waits until the peer has closed its sending side. It returns false if the wait was
// interrupted.
func (p *Presence) WaitClosing() bool { return p.wait(peerClosing | peerGone) }

// WaitGone waits until the connection has failed. It returns false if the wait was interrupted.
func (p *Presence) WaitGone() bool { return p.wait(peerGone) }

// wait waits until poll reports one of the events for the socket. raw.Read reads nothing here: it
// only calls the function again each time Go's poller wakes up for the socket.
func (p *Presence) wait(events int16) (seen bool) {
	p.conn.in.deadline = 0
	_ = p.conn.SetReadDeadline(time.Time{})
	if p.conn.readInterrupted.Load() { // see Read
		return false
	}
	_ = p.raw.Read(func(fd uintptr) bool {
		seen = pollState(fd)&events != 0
		return seen
	})
	return seen
}
