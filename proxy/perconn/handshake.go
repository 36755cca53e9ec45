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

// SecureStats are sums over all TLS connections.
type SecureStats struct {
	Handshakes int64 // completed
	Resumed    int64 // of them, those that resumed a session
	Failed     int64
}

type secureStats struct{ handshakes, resumed, failed atomic.Int64 }

// SecureStats returns the current sums.
func (e *Engine) SecureStats() SecureStats {
	return SecureStats{e.secure.handshakes.Load(), e.secure.resumed.Load(), e.secure.failed.Load()}
}

// handshake reads the PROXY protocol header and makes the TLS handshake, as far as the client is
// expected to send them. It returns false if the client must not be served.
func (c *client) handshake(secure *tls.Config) bool {
	limit := time.Now().Add(c.e.cfg.Timeouts.Head)
	c.awaits(handshake)
	defer c.awaits(nothing)
	conn := c.conn.Conn
	if _, known := conn.(*proxyproto.Conn); !known && c.from.IsValid() && c.on.Announces(&c.e.cfg, c.from.Addr()) && len(c.early) == 0 {
		p, err := proxyproto.Accept(conn, limit)
		if err != nil {
			c.e.log.Debug("refused a connection", "from", c.from, "err", err)
			return false
		}
		c.setAddr(p.RemoteAddr())
		c.replace(rawconn.New(p))
		conn = p
	}
	if secure == nil {
		return true
	}
	by := rawconn.NewCarrier(c.conn)
	if by != nil {
		conn = by
	}
	over := tls.Server(conn, secure)
	ctx, cancel := context.WithDeadline(c.e.cutoff, limit)
	parted := c.e.parting(ctx, func() {
		if by == nil || !by.Heard() { // else the handshake is under way, perhaps over a slow line
			cancel()
		}
	})
	err := over.HandshakeContext(ctx)
	parted()
	cancel()
	if err != nil {
		c.e.secure.failed.Add(1)
		c.e.log.Debug("TLS handshake failed", "from", c.from, "err", err)
		return false
	}
	c.e.secure.handshakes.Add(1)
	if over.ConnectionState().DidResume {
		c.e.secure.resumed.Add(1)
	}
	if over.ConnectionState().NegotiatedProtocol == tlscert.ProtocolACME {
		_ = over.Close()
		return false
	}
	c.secure = true
	c.replace(rawconn.New(over))
	return true
}

// offloaded offers a client to the event loops after its handshake, and reports whether they have taken it
// over.
func (c *client) offloaded() bool {
	e := c.e
	over, ok := c.conn.Conn.(*tls.Conn)
	if e.offload == nil || !ok || e.draining.Load() {
		return false
	}
	by, ok := over.NetConn().(*rawconn.Carrier)
	if !ok {
		return false
	}
	var lane exchange.StreamSlots
	if c.speaksHTTP2() {
		l := e.lend(c.on)
		if l == nil {
			return false
		}
		defer func() {
			if !c.left {
				l.takeBack()
			}
		}()
		lane = l
	}
	// The loops may use the connection from now on.
	e.mu.Lock()
	delete(e.clients, c)
	e.mu.Unlock()
	if c.left = e.offload(over, by, c.from.Addr(), c.on, lane); c.left {
		return true
	}
	e.mu.Lock()
	e.clients[c] = struct{}{}
	e.mu.Unlock()
	if c.cutoff.Err() != nil {
		c.cut()
	}
	return false
}

// parting calls cancel once the engine stops and the parting time is over, unless ctx has ended
// or the returned function has been called before.
func (e *Engine) parting(ctx context.Context, cancel func()) (stop func() bool) {
	return context.AfterFunc(e.stopping, func() {
		t := time.NewTimer(exchange.Parting)
		defer t.Stop()
		select {
		case <-t.C:
			cancel()
		case <-ctx.Done():
		}
	})
}

// replace makes conn the client's connection.
func (c *client) replace(conn *rawconn.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conn = conn
	if c.cutoff.Err() != nil { // cut has closed only the previous connection
		_ = conn.Close()
	}
}

// isSecure reports whether conn, or the connection that it is a stream of, uses TLS.
func isSecure(conn net.Conn) bool {
	if overHTTP3(conn) {
		return true
	}
	if part, ok := conn.(interface{ Base() net.Conn }); ok {
		conn = part.Base()
	}
	_, ok := conn.(*tls.Conn)
	return ok
}

// speaksHTTP2 reports whether the handshake agreed on HTTP/2.
func (c *client) speaksHTTP2() bool {
	over, ok := c.conn.Conn.(*tls.Conn)
	return ok && over.ConnectionState().NegotiatedProtocol == "h2"
}
