package simnet

import (
	"io"
	"net"
	"sync"
	"syscall"
	"time"
)

// Conn is one end of a connection. It implements net.Conn.
type Conn struct {
	host          *Host // the process that owns this end
	local, remote net.Addr
	in, out       *stream // the two directions, which are shared with the peer
	closeOnce     sync.Once
}

func (c *Conn) wrap(op string, err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.in.read(b)
	return n, c.wrap("read", err)
}

// Write implements net.Conn. As with TCP, the first write after the peer has closed succeeds, and
// writes fail once the peer's reset has come back.
func (c *Conn) Write(b []byte) (int, error) {
	if c.host.hasEnded() {
		return 0, c.wrap("write", net.ErrClosed)
	}
	n, err := c.out.write(b)
	return n, c.wrap("write", err)
}

// CloseWrite ends the outgoing direction: the peer reads io.EOF after the bytes in flight.
func (c *Conn) CloseWrite() error {
	if !c.host.hasEnded() {
		c.out.finish(io.EOF)
	}
	return nil
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	// A process that has ended sends nothing, although its goroutines still clean up.
	if !c.host.hasEnded() {
		c.close(io.EOF)
	}
	return nil
}

// Reset closes the connection so that the peer reads ECONNRESET after the bytes in flight, as a
// socket with a linger time of 0 does.
func (c *Conn) Reset() { c.close(syscall.ECONNRESET) }

// close closes both directions and removes c from the network's open connections. After the bytes
// in flight, the peer reads the error peerReads.
func (c *Conn) close(peerReads error) {
	c.closeOnce.Do(func() {
		c.in.closeReader(peerReads != io.EOF /* reset */)
		c.out.closeWriter(peerReads)
		c.host.net.takeConns(func(other *Conn) bool { return other == c })
	})
}

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	c.in.setReadDeadline(t)
	c.out.setWriteDeadline(t)
	return nil
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	c.in.setReadDeadline(t)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.out.setWriteDeadline(t)
	return nil
}
