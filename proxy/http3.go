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

// wantedUDPBuffer is the socket buffer size that HTTP/3 needs on fast networks.
const wantedUDPBuffer = 7 << 20

// quicPort is the UDP socket of a listener with HTTP/3.
type quicPort struct {
	packets   net.PacketConn
	resetKeys resetKeys // derives the keys for QUIC's stateless resets
	ln        perconn.QUICListener
	closer    io.Closer // closes ln and its connections; nil before listenHTTP3
}

// altSvcHeader returns the header line that advertises HTTP/3 to HTTP/1 and HTTP/2 clients (RFC
// 7838). Clients may remember it for a day (ma, the maximum age in seconds).
func altSvcHeader(port string) string { return `Alt-Svc: h3=":` + port + `"; ma=86400` + "\r\n" }

// listenHTTP3 starts reading the UDP sockets. New does not do this, because during a hot restart
// the old process reads them until this process serves.
func (p *Proxy) listenHTTP3() error {
	for i := range p.ports {
		q := p.ports[i].quic
		if q == nil {
			continue
		}
		_ = os.Setenv("QUIC_GO_DISABLE_RECEIVE_BUFFER_WARNING", "true") // replaced by the warning below
		if err := p.listenQUIC(q); err != nil {
			return fmt.Errorf("listen for HTTP/3 on %s: %w", q.packets.LocalAddr(), err)
		}
		if n := receiveBuffer(q.packets); n > 0 && n < wantedUDPBuffer {
			p.log.Warn("HTTP/3 may be slow: the system limits the size of UDP buffers", "addr", q.packets.LocalAddr().String(), "bytes", n,
				"hint", fmt.Sprintf("sysctl -w net.core.rmem_max=%d net.core.wmem_max=%[1]d", wantedUDPBuffer))
		}
	}
	return nil
}

// listenQUIC starts accepting connections on q.
func (p *Proxy) listenQUIC(q *quicPort) error {
	var bound netip.AddrPort
	if addr, ok := q.packets.LocalAddr().(*net.UDPAddr); ok {
		bound = addr.AddrPort()
	}
	// A socket that is shared during a hot restart generates the connection IDs, so that it can
	// route each packet to the right process.
	ids, _ := q.packets.(quic.ConnectionIDGenerator)
	handshakes := new(handshakeRate)
	listen := func(conn net.PacketConn, local netip.Addr) (*quic.Transport, *quic.Listener, error) {
		transport := &quic.Transport{
			Conn: conn, VerifySourceAddress: handshakes.exceeded, ConnectionIDGenerator: ids,
			StatelessResetKey: q.resetKeys.forAddress(netip.AddrPortFrom(local, bound.Port())),
		}
		ln, err := transport.Listen(p.tls.quicConfig(), p.perConn.QUICConfig())
		if err != nil {
			return nil, nil, errors.Join(err, transport.Close())
		}
		return transport, ln, nil
	}
	// Each local address needs its own key for stateless resets. A socket on a wildcard address is
	// therefore split into one transport for each local address at which packets arrive.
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

// handshakeRate counts the QUIC handshakes that began in the current second.
type handshakeRate struct {
	second atomic.Int64 // Unix time
	count  atomic.Int64
}

// maxUnverifiedHandshakes is how many clients per second may connect without proving their address.
// The proof costs a round trip, but without it packets with forged addresses make the proxy do the
// work of a handshake.
const maxUnverifiedHandshakes = 100

// exceeded counts a handshake and reports whether its client must prove its address.
func (h *handshakeRate) exceeded(net.Addr) bool {
	now := time.Now().Unix()
	if previous := h.second.Swap(now); previous != now {
		h.count.Store(0)
	}
	return h.count.Add(1) > maxUnverifiedHandshakes
}

// quicConfig returns the TLS configuration for HTTP/3. It refers to s.http3 for each handshake, so
// that rotated session ticket keys take effect.
func (s *tlsState) quicConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: s.http3.NextProtos, GetCertificate: s.certs.Get,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.http3, nil },
	}
}

// udpPortOf returns the port of a UDP address, or "" for any other address.
func udpPortOf(a net.Addr) string {
	if u, ok := a.(*net.UDPAddr); ok {
		return strconv.Itoa(u.Port)
	}
	return ""
}
