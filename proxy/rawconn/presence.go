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
	c   *Conn
	raw syscall.RawConn
}

// Presence returns a Presence for the peer, or nil if the system or the connection does not support
// it.
func (c *Conn) Presence() *Presence {
	conn := c.Conn
	for {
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
	return &Presence{c, raw}
}

// WaitClosing waits until the peer has closed its sending side. It returns false if the wait was
// interrupted.
func (p *Presence) WaitClosing() bool { return p.wait(peerClosing | peerGone) }

// WaitGone waits until the connection has failed. It returns false if the wait was interrupted.
func (p *Presence) WaitGone() bool { return p.wait(peerGone) }

func (p *Presence) wait(events int16) (seen bool) {
	p.c.in.deadline = 0
	_ = p.c.SetReadDeadline(time.Time{})
	if p.c.readInterrupted.Load() { // see Read
		return false
	}
	_ = p.raw.Read(func(fd uintptr) bool {
		seen = pollState(fd)&events != 0
		return seen
	})
	return seen
}
