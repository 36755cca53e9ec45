package http2

import (
	"net"
	"time"

	"pingd/proxy/rawconn"
)

// This file has the methods of net.Conn, other than Read, Write and Close, for a stream. st.shared
// is the HTTP/2 connection that carries the stream.

// LocalAddr returns the local address of the connection.
func (st *stream) LocalAddr() net.Addr { return st.shared.conn.LocalAddr() }

// RemoteAddr returns the remote address of the connection.
func (st *stream) RemoteAddr() net.Addr { return st.shared.conn.RemoteAddr() }

// Base returns the underlying connection.
func (st *stream) Base() net.Conn { return st.shared.conn.Conn }

// DelayedByOthers reports whether a write that has timed out was waiting for other streams. On a
// slow link, a client with many requests gets some responses late, and that is no reason to fail
// them. If the client reads nothing at all, the write to the connection times out instead.
func (st *stream) DelayedByOthers() bool {
	conn := st.shared
	conn.mu.Lock()
	defer conn.mu.Unlock()
	// A stream that has not been opened, has used up its own window, or has failed is not waiting for others.
	if st.state == nil || st.state.sendWindow <= 0 || st.writeError() != nil {
		return false
	}
	// Other streams are in the way if the connection's output is full, or has moved recently.
	return len(conn.machine.Output()) >= outputLimit || rawconn.Now().Sub(conn.lastDataAt) < conn.writeTimeout
}

// SetDeadline implements net.Conn.
func (st *stream) SetDeadline(t time.Time) error {
	st.setDeadline(reading, t)
	st.setDeadline(writing, t)
	return nil
}

// SetReadDeadline implements net.Conn.
func (st *stream) SetReadDeadline(t time.Time) error {
	st.setDeadline(reading, t)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (st *stream) SetWriteDeadline(t time.Time) error {
	st.setDeadline(writing, t)
	return nil
}

func (st *stream) setDeadline(direction int, t time.Time) {
	st.shared.mu.Lock()
	defer st.shared.mu.Unlock()
	st.deadline[direction] = t
	if direction == reading {
		st.wakeReader() // a waiting Read checks its deadline again
	} else {
		st.wakeWriter()
	}
}
