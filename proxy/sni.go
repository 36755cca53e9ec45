package proxy

import (
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"pingd/proxy/upstream"
)

// sniRoute sends the TLS connections for some server names (SNI) to their own backends.
type sniRoute struct {
	names []string // in lower case; *.example.org matches all subdomains
	set   *upstream.Set
}

// matches reports whether the route applies to a server name.
func (r *sniRoute) matches(name string) bool {
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	return slices.ContainsFunc(r.names, func(n string) bool {
		suffix, wildcard := strings.CutPrefix(n, "*")
		return n == name || (wildcard && len(name) > len(suffix) && strings.HasSuffix(name, suffix))
	})
}

// helloRecorder lets crypto/tls parse a ClientHello without affecting the connection. It keeps a
// copy of what is read and discards what is written.
type helloRecorder struct {
	net.Conn
	received []byte
}

// Read implements io.Reader.
func (h *helloRecorder) Read(p []byte) (int, error) {
	n, err := h.Conn.Read(p)
	h.received = append(h.received, p[:n]...)
	return n, err
}

// Write discards the alert that crypto/tls sends when the handshake is aborted.
func (h *helloRecorder) Write(p []byte) (int, error) { return len(p), nil }

// errHelloReceived aborts the handshake as soon as the ClientHello has been parsed.
var errHelloReceived = errors.New("ClientHello received")

// peekServerName reads a TLS ClientHello from conn and returns its server name. The name is empty
// if the client sends something else, or nothing before the deadline. The caller must forward the
// returned bytes, which were consumed from conn.
func peekServerName(conn net.Conn, deadline time.Time) (name string, consumed []byte) {
	h := &helloRecorder{Conn: conn}
	_ = conn.SetReadDeadline(deadline)
	_ = tls.Server(h, &tls.Config{GetConfigForClient: func(c *tls.ClientHelloInfo) (*tls.Config, error) {
		name = c.ServerName
		return nil, errHelloReceived
	}}).Handshake()
	_ = conn.SetReadDeadline(time.Time{})
	return name, h.received
}
