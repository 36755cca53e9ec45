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
	// handshakeTime is the time limit of a handshake.
	handshakeTime = 10 * time.Second
	// closeTime is how long Close waits to send the final message of TLS.
	closeTime = 20 * time.Millisecond
	// warnEvery is the minimum time between log lines, so that clients cannot fill the log.
	warnEvery = 10 * time.Second
)

// Listen returns ln with TLS that requires c from clients. The handshake happens in the first
// Read or Write of a connection. A client that does not use TLS receives the text plain before
// its connection is closed.
func (r *Reloader) Listen(ln net.Listener, c ClientAuth, plain string) net.Listener {
	return &listener{Listener: ln, certs: r, cfg: r.Server(c), plain: plain}
}

type listener struct {
	net.Listener
	certs *Reloader
	cfg   *tls.Config
	plain string
}

// Accept returns a connection before its handshake, so that a slow client does not delay the
// others.
func (l *listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	in := &incoming{line: &line{Conn: raw}, from: l}
	in.Conn = tls.Server(in.line, l.cfg)
	return in, nil
}

// line is the connection below TLS.
type line struct {
	net.Conn
	closing atomic.Bool
}

// SetWriteDeadline shortens the deadline that TLS sets for its final message, because the other
// side may have stopped reading.
func (l *line) SetWriteDeadline(t time.Time) error {
	if end := time.Now().Add(closeTime); l.closing.Load() && end.Before(t) {
		t = end
	}
	return l.Conn.SetWriteDeadline(t)
}

// incoming is the connection of a client.
type incoming struct {
	*tls.Conn
	line *line
	from *listener

	once sync.Once
	err  error // of the handshake
}

// Read reads, after the handshake.
func (c *incoming) Read(p []byte) (int, error) {
	if err := c.handshake(); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

// Write writes, after the handshake.
func (c *incoming) Write(p []byte) (int, error) {
	if err := c.handshake(); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// NetConn returns the connection below TLS. Closing that sends no final message.
func (c *incoming) NetConn() net.Conn { return c.line.Conn }

// Close sends the final message of TLS if that is possible at once.
func (c *incoming) Close() error {
	c.line.closing.Store(true)
	return c.Conn.Close()
}

func (c *incoming) handshake() error {
	c.once.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), handshakeTime)
		defer cancel()
		if c.err = c.Conn.HandshakeContext(ctx); c.err != nil {
			c.from.failed(c.line, c.err)
		}
	})
	return c.err
}

// failed closes the connection of a client whose handshake failed, and logs it.
func (l *listener) failed(raw net.Conn, err error) {
	l.certs.refused.Inc()
	if head, ok := errors.AsType[tls.RecordHeaderError](err); ok && head.Conn != nil && l.plain != "" {
		_ = raw.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = io.WriteString(raw, l.plain) // the client may be gone
	}
	_ = raw.Close()
	if errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) {
		return // a port scan, or the health check of a load balancer
	}
	r := l.certs
	now := time.Now().UnixNano()
	if last := r.failing.Load(); now-last >= int64(warnEvery) && r.failing.CompareAndSwap(last, now) {
		r.log.Warn("TLS handshake failed", "addr", l.Addr().String(), "client", raw.RemoteAddr().String(), "err", err)
	}
}
