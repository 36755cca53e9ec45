package proxyproto

import (
	"errors"
	"net"
	"time"
)

// Conn is a connection whose PROXY protocol header has been read. It reports the addresses from the
// header as its own.
type Conn struct {
	net.Conn
	Header
	buffered []byte // data that was read together with the header
}

// Accept reads the header at the start of conn, and waits for it until deadline. It returns
// ErrMalformed if there is no valid header.
func Accept(conn net.Conn, deadline time.Time) (*Conn, error) {
	if err := conn.SetReadDeadline(deadline); err != nil {
		return nil, err
	}
	var buf []byte
	for {
		var b [512]byte
		n, err := conn.Read(b[:])
		buf = append(buf, b[:n]...)
		h, size, perr := Parse(buf)
		switch {
		case perr != nil:
			return nil, perr
		case size > 0:
			_ = conn.SetReadDeadline(time.Time{}) // fails only if conn is closed, which the next call reports
			return &Conn{Conn: conn, Header: h, buffered: buf[size:]}, nil
		case err != nil:
			return nil, errors.Join(ErrMalformed, err)
		}
	}
}

// Read reads the data after the header.
func (c *Conn) Read(p []byte) (int, error) {
	if len(c.buffered) > 0 {
		n := copy(p, c.buffered)
		c.buffered = c.buffered[n:]
		return n, nil
	}
	return c.Conn.Read(p)
}

// RemoteAddr returns the client's address.
func (c *Conn) RemoteAddr() net.Addr {
	if !c.Source.IsValid() {
		return c.Conn.RemoteAddr()
	}
	return net.TCPAddrFromAddrPort(c.Source)
}

// LocalAddr returns the address that the client connected to.
func (c *Conn) LocalAddr() net.Addr {
	if !c.Destination.IsValid() {
		return c.Conn.LocalAddr()
	}
	return net.TCPAddrFromAddrPort(c.Destination)
}

// NetConn returns the underlying connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// CloseWrite shuts down the writing side.
func (c *Conn) CloseWrite() error {
	if h, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return h.CloseWrite()
	}
	return nil
}
