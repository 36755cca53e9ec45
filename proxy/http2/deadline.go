package http2

import (
	"net"
	"time"

	"pingd/proxy/rawconn"
)

// LocalAddr returns the local address of the connection.
func (st *stream) LocalAddr() net.Addr { return st.s.conn.LocalAddr() }

// RemoteAddr returns the remote address of the connection.
func (st *stream) RemoteAddr() net.Addr { return st.s.conn.RemoteAddr() }

// Base returns the underlying connection.
func (st *stream) Base() net.Conn { return st.s.conn.Conn }

// DelayedByOthers reports whether a write that met its deadline has waited for other streams: over a slow
// line, a client with many requests gets some responses later. A client that takes nothing ends
// the connection.
func (st *stream) DelayedByOthers() bool {
	s := st.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if st.hs == nil || st.hs.send <= 0 || st.writeError() != nil {
		return false
	}
	return len(s.m.Output()) >= outputLimit || rawconn.Now().Sub(s.moved) < s.stall
}

// SetDeadline implements net.Conn.
func (st *stream) SetDeadline(t time.Time) error {
	st.limit(reading, t)
	st.limit(writing, t)
	return nil
}

// SetReadDeadline implements net.Conn.
func (st *stream) SetReadDeadline(t time.Time) error {
	st.limit(reading, t)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (st *stream) SetWriteDeadline(t time.Time) error {
	st.limit(writing, t)
	return nil
}

func (st *stream) limit(direction int, t time.Time) {
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	st.deadline[direction] = t
	if direction == reading {
		st.wakeReader() // a waiting Read checks its deadline again
	} else {
		st.wakeWriter()
	}
}
