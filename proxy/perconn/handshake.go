package perconn

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/proxyproto"
	"pingd/proxy/rawconn"
	"pingd/proxy/tlscert"
)

// TLSStats counts the TLS handshakes of an Engine.
type TLSStats struct {
	Handshakes int64 // completed
	Resumed    int64 // completed handshakes that resumed a session
	Failed     int64
}

type tlsCounters struct{ handshakes, resumed, failed atomic.Int64 }

// TLSStats returns the current counters.
func (e *Engine) TLSStats() TLSStats {
	return TLSStats{Handshakes: e.tlsStats.handshakes.Load(), Resumed: e.tlsStats.resumed.Load(), Failed: e.tlsStats.failed.Load()}
}

// handshake reads the PROXY protocol header and performs the TLS handshake, if the client is
// expected to send them. It returns false if the client must not be served.
func (c *client) handshake(secure *tls.Config) bool {
	deadline := time.Now().Add(c.engine.cfg.Timeouts.Headers)
	c.setWaitReason(waitHandshake)
	defer c.setWaitReason(notWaiting)
	conn := c.conn.Conn
	_, hasHeader := conn.(*proxyproto.Conn)
	expectsHeader := c.from.IsValid() && c.listener.ExpectsProxyHeader(&c.engine.cfg, c.from.Addr())
	if expectsHeader && !hasHeader && len(c.early) == 0 {
		p, err := proxyproto.Accept(conn, deadline)
		if err != nil {
			c.engine.log.Debug("refused a connection", "from", c.from, "err", err)
			return false
		}
		c.setAddr(p.RemoteAddr())
		c.replaceConn(rawconn.New(p))
		conn = p
	}
	if secure == nil {
		return true
	}
	// A Carrier lets an event loop take over the socket underneath TLS later. Not every connection can have one.
	carrier := rawconn.NewCarrier(c.conn)
	if carrier != nil {
		conn = carrier
	}
	tlsConn := tls.Server(conn, secure)
	ctx, cancel := context.WithDeadline(c.engine.cutoff, deadline)
	stopWatching := c.engine.afterIdleGrace(ctx, func() {
		if carrier == nil || !carrier.ReceivedData() { // a handshake that has begun may finish; the link may just be slow
			cancel()
		}
	})
	err := tlsConn.HandshakeContext(ctx)
	stopWatching()
	cancel()
	if err != nil {
		c.engine.tlsStats.failed.Add(1)
		c.engine.log.Debug("TLS handshake failed", "from", c.from, "err", err)
		return false
	}
	c.engine.tlsStats.handshakes.Add(1)
	if tlsConn.ConnectionState().DidResume {
		c.engine.tlsStats.resumed.Add(1)
	}
	if tlsConn.ConnectionState().NegotiatedProtocol == tlscert.ProtocolACME { // a CA has validated a domain, and sends no request
		_ = tlsConn.Close()
		return false
	}
	c.secure = true
	c.replaceConn(rawconn.New(tlsConn))
	return true
}

// tryOffload offers a client to the event loops after its handshake, and reports whether they have
// taken it over. If the loops decline, the client is added to this engine again. The grace period
// of a shutdown (c.cutoff) may have ended in the meantime, in which case the client is aborted.
func (c *client) tryOffload() bool {
	e := c.engine
	tlsConn, ok := c.conn.Conn.(*tls.Conn)
	if e.offload == nil || !ok || e.draining.Load() {
		return false
	}
	carrier, ok := tlsConn.NetConn().(*rawconn.Carrier)
	if !ok {
		return false
	}
	var slots exchange.StreamSlots
	if c.speaksHTTP2() {
		l := e.newLoopSlots(c.listener)
		if l == nil {
			return false
		}
		defer func() {
			if !c.offloaded {
				l.discard()
			}
		}()
		slots = l
	}
	// Remove the client first, so that this engine does not touch the connection while a loop uses
	// it.
	e.mu.Lock()
	delete(e.clients, c)
	e.mu.Unlock()
	c.offloaded = e.offload(tlsConn, carrier, c.from.Addr(), c.listener, slots)
	if c.offloaded {
		return true
	}
	e.mu.Lock()
	e.clients[c] = struct{}{}
	e.mu.Unlock()
	if c.cutoff.Err() != nil {
		c.abort()
	}
	return false
}

// afterIdleGrace calls cancel when exchange.ShutdownIdleGrace has passed since the shutdown began.
// It does not do so if ctx ends first, or if stop is called before the shutdown.
func (e *Engine) afterIdleGrace(ctx context.Context, cancel func()) (stop func() bool) {
	return context.AfterFunc(e.stopping, func() {
		t := time.NewTimer(exchange.ShutdownIdleGrace)
		defer t.Stop()
		select {
		case <-t.C:
			cancel()
		case <-ctx.Done():
		}
	})
}

// replaceConn makes conn the client's connection.
func (c *client) replaceConn(conn *rawconn.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conn = conn
	if c.cutoff.Err() != nil { // abort may have run already, and has closed only the previous connection
		_ = conn.Close()
	}
}

// isSecure reports whether conn uses TLS. For a stream it examines the underlying connection.
func isSecure(conn net.Conn) bool {
	if overHTTP3(conn) {
		return true
	}
	if stream, ok := conn.(interface{ Base() net.Conn }); ok {
		conn = stream.Base()
	}
	_, ok := conn.(*tls.Conn)
	return ok
}

// speaksHTTP2 reports whether the handshake agreed on HTTP/2.
func (c *client) speaksHTTP2() bool {
	tlsConn, ok := c.conn.Conn.(*tls.Conn)
	return ok && tlsConn.ConnectionState().NegotiatedProtocol == "h2"
}
