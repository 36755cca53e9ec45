package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	handshakeTimeout = 10 * time.Second
	// closeTimeout is how long Close waits to send the close_notify alert.
	closeTimeout = 20 * time.Millisecond
	// handshakeLogInterval is the minimum time between log lines about failed handshakes, so that
	// clients cannot fill the log.
	handshakeLogInterval = 10 * time.Second
)

// Listen wraps ln in TLS with the client certificate policy auth. The handshake runs in a
// connection's first Read or Write. A client that does not speak TLS is sent plaintextReply before
// its connection is closed. protocols are offered with ALPN, the preferred protocol first.
func (r *Reloader) Listen(ln net.Listener, auth ClientAuth, plaintextReply string, protocols ...string) net.Listener {
	return &listener{Listener: ln, certs: r, cfg: r.ServerConfig(auth, protocols...), plaintextReply: plaintextReply}
}

type listener struct {
	net.Listener
	certs          *Reloader
	cfg            *tls.Config
	plaintextReply string
}

// Accept returns a connection before its handshake, so that a slow client does not delay the
// others.
func (l *listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	in := &serverConn{raw: &rawConn{Conn: raw}, listener: l}
	in.Conn = tls.Server(in.raw, l.cfg)
	return in, nil
}

// rawConn is the connection underneath TLS.
type rawConn struct {
	net.Conn
	closing atomic.Bool
}

// SetWriteDeadline shortens the deadline that crypto/tls sets for the close_notify alert, because
// the peer may have stopped reading.
func (c *rawConn) SetWriteDeadline(t time.Time) error {
	if end := time.Now().Add(closeTimeout); c.closing.Load() && end.Before(t) {
		t = end
	}
	return c.Conn.SetWriteDeadline(t)
}

// serverConn is an accepted TLS connection.
type serverConn struct {
	*tls.Conn
	raw      *rawConn
	listener *listener

	once sync.Once
	err  error // of the handshake
}

// Read completes the handshake if necessary, and then reads.
func (c *serverConn) Read(p []byte) (int, error) {
	if err := c.handshake(); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

// Write completes the handshake if necessary, and then writes.
func (c *serverConn) Write(p []byte) (int, error) {
	if err := c.handshake(); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// NetConn returns the underlying connection. Closing it sends no close_notify alert.
func (c *serverConn) NetConn() net.Conn { return c.raw.Conn }

// Close sends the close_notify alert if it can do so without waiting, and closes the connection.
func (c *serverConn) Close() error {
	c.raw.closing.Store(true)
	return c.Conn.Close()
}

func (c *serverConn) handshake() error {
	c.once.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
		defer cancel()
		c.err = c.Conn.HandshakeContext(ctx)
		if c.err != nil {
			c.listener.handshakeFailed(c.raw, c.err)
		}
	})
	return c.err
}

// handshakeFailed counts and logs a failed handshake, and closes the connection.
func (l *listener) handshakeFailed(raw net.Conn, err error) {
	l.certs.failedHandshakes.Inc()
	if notTLS, ok := errors.AsType[tls.RecordHeaderError](err); ok && notTLS.Conn != nil && l.plaintextReply != "" {
		_ = raw.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = io.WriteString(raw, l.plaintextReply) // the client may be gone
	}
	_ = raw.Close()
	if errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) {
		return // a port scan, or the health check of a load balancer
	}
	r := l.certs
	now := time.Now().UnixNano()
	if last := r.lastHandshakeLog.Load(); now-last >= int64(handshakeLogInterval) && r.lastHandshakeLog.CompareAndSwap(last, now) {
		r.log.Warn("TLS handshake failed", "addr", l.Addr().String(), "client", raw.RemoteAddr().String(), "err", err)
	}
}
