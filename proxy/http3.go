package proxy

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"pingd/proxy/perconn"
)

// udpBuffer is the size of the buffers that HTTP/3 needs for fast connections.
const udpBuffer = 7 << 20

// quicPort is a socket for HTTP/3.
type quicPort struct {
	packets   net.PacketConn
	resetKeys resetKeys
	ln        perconn.QUICListener
	closer    io.Closer // of ln and its connections; nil before listenHTTP3
}

// advertise returns the field that tells clients of HTTP/1 and HTTP/2 about HTTP/3 (RFC 7838).
func advertise(port string) string { return `Alt-Svc: h3=":` + port + `"; ma=86400` + "\r\n" }

// listenHTTP3 begins to read the sockets for HTTP/3, which another process may have read until now.
func (p *Proxy) listenHTTP3() error {
	for i := range p.ports {
		q := p.ports[i].quic
		if q == nil {
			continue
		}
		_ = os.Setenv("QUIC_GO_DISABLE_RECEIVE_BUFFER_WARNING", "true") // it is ours below
		if err := p.listenQUIC(q); err != nil {
			return fmt.Errorf("listen for HTTP/3 on %s: %w", q.packets.LocalAddr(), err)
		}
		if n := receiveBuffer(q.packets); n > 0 && n < udpBuffer {
			p.log.Warn("HTTP/3 may be slow: the system limits the buffers of UDP", "addr", q.packets.LocalAddr().String(), "bytes", n,
				"hint", fmt.Sprintf("sysctl -w net.core.rmem_max=%d net.core.wmem_max=%[1]d", udpBuffer))
		}
	}
	return nil
}

// listenQUIC begins to accept connections on q.
func (p *Proxy) listenQUIC(q *quicPort) error {
	var bound netip.AddrPort
	if addr, ok := q.packets.LocalAddr().(*net.UDPAddr); ok {
		bound = addr.AddrPort()
	}
	// A socket that goes from process to process tells their connections apart by the IDs.
	ids, _ := q.packets.(quic.ConnectionIDGenerator)
	recent := new(handshakes)
	listen := func(conn net.PacketConn, local netip.Addr) (*quic.Transport, *quic.Listener, error) {
		transport := &quic.Transport{
			Conn: conn, VerifySourceAddress: recent.many, ConnectionIDGenerator: ids,
			StatelessResetKey: q.resetKeys.forAddress(netip.AddrPortFrom(local, bound.Port())),
		}
		ln, err := transport.Listen(p.secure.quicConfig(), p.perConn.QUIC())
		if err != nil {
			return nil, nil, errors.Join(err, transport.Close())
		}
		return transport, ln, nil
	}
	if socket, ok := q.packets.(quic.OOBCapablePacketConn); ok && bound.Addr().Unmap().IsUnspecified() {
		ln, err := listenSplit(socket, listen)
		if err == nil {
			q.ln, q.closer = ln, ln
		}
		return err
	}
	transport, ln, err := listen(q.packets, bound.Addr())
	if err == nil {
		q.ln, q.closer = ln, transport
	}
	return err
}

// close closes the socket and all connections.
func (q *quicPort) close() (err error) {
	if q.closer != nil {
		err = q.closer.Close()
	}
	return errors.Join(err, q.packets.Close())
}

// handshakes counts those that were begun in a second.
type handshakes struct{ second, n atomic.Int64 }

// mostHandshakes is how many clients a second need no proof of their address, which costs them a round
// trip. Packets with forged addresses make the proxy begin handshakes for nothing.
const mostHandshakes = 100

func (h *handshakes) many(net.Addr) bool {
	if now := time.Now().Unix(); h.second.Swap(now) != now {
		h.n.Store(0)
	}
	return h.n.Add(1) > mostHandshakes
}

// quicConfig returns the TLS configuration of HTTP/3. Its session keys are those of s.http3 at the time
// of each handshake.
func (s *secure) quicConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: s.http3.NextProtos, GetCertificate: s.certs.Get,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.http3, nil },
	}
}

// portOf returns the port of an address.
func portOf(a net.Addr) string {
	if u, ok := a.(*net.UDPAddr); ok {
		return strconv.Itoa(u.Port)
	}
	return ""
}
