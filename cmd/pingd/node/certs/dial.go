package certs

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
)

// Dial connects to addr and verifies that the server has a certificate for Config.Name, or else
// for name (empty: the host of addr). Its errors have hints.
func (r *Reloader) Dial(ctx context.Context, addr, name string) (net.Conn, error) {
	return r.dial(ctx, addr, r.client(addr, name))
}

// DialNode is Dial for the traffic between nodes.
func (r *Reloader) DialNode(ctx context.Context, addr string) (net.Conn, error) {
	cfg := r.client(addr, "")
	cfg.MinVersion = minVersion(NodeCert)
	return r.dial(ctx, addr, cfg)
}

// DialSelf connects to this machine. Its certificate need not name the loopback address: this
// process's own one, or that of any node, is accepted.
func (r *Reloader) DialSelf(ctx context.Context, addr string) (net.Conn, error) {
	cfg := r.client(addr, "")
	cfg.InsecureSkipVerify = true // VerifyConnection verifies
	cfg.VerifyConnection = r.anyNode
	return r.dial(ctx, addr, cfg)
}

// client returns the configuration of a client.
func (r *Reloader) client(addr, name string) *tls.Config {
	m := r.current()
	if r.cfg.Name != "" {
		name = r.cfg.Name
	}
	if name == "" {
		name, _, _ = net.SplitHostPort(addr) // dialling an invalid address fails anyway
	}
	return &tls.Config{
		MinVersion:                  tls.VersionTLS12,
		RootCAs:                     m.roots,
		ServerName:                  name,
		DynamicRecordSizingDisabled: true,
		// Send the certificate even if the server names other authorities: its error then
		// says why it refuses it.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if m.cert == nil || !allows(m.cert.Leaf, x509.ExtKeyUsageClientAuth) {
				return new(tls.Certificate), nil
			}
			return m.cert, nil
		},
	}
}

// anyNode verifies everything in a server's certificate but its name.
func (r *Reloader) anyNode(s tls.ConnectionState) error {
	m := r.current()
	if own := m.leaf(); own != nil && bytes.Equal(own.Raw, s.PeerCertificates[0].Raw) {
		return nil
	}
	between := x509.NewCertPool()
	for _, c := range s.PeerCertificates[1:] {
		between.AddCert(c)
	}
	_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: m.roots, Intermediates: between})
	return err
}

func (r *Reloader) dial(ctx context.Context, addr string, cfg *tls.Config) (net.Conn, error) {
	raw, err := r.dialTCP(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	below := &line{Conn: raw}
	c := tls.Client(below, cfg)
	if err := c.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return nil, fmt.Errorf("TLS with %s: %w", addr, explain(err))
	}
	return &outgoing{c, below}, nil
}

// outgoing is a connection that Dial made.
type outgoing struct {
	*tls.Conn
	line *line
}

// NetConn returns the connection below TLS. Closing that sends no final message.
func (o *outgoing) NetConn() net.Conn { return o.line.Conn }

// Close sends the final message of TLS if that is possible at once.
func (o *outgoing) Close() error {
	o.line.closing.Store(true)
	return o.Conn.Close()
}

// Read explains why the server refused this process's certificate: in TLS 1.3 that error comes
// after the handshake.
func (o *outgoing) Read(p []byte) (int, error) {
	n, err := o.Conn.Read(p)
	if err != nil && refusedBy(err) != "" {
		err = explain(err)
	}
	return n, err
}

// refusedBy returns the text of the other side's alert, "" if err is not an alert.
func refusedBy(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return op.Err.Error()
	}
	return ""
}

// explain adds a hint.
func explain(err error) error {
	var hint string
	alert := refusedBy(err)
	switch {
	case isType[tls.RecordHeaderError](err):
		return fmt.Errorf("the other side does not speak TLS: %w\nhint: start it with --tls-cert, --tls-key and --tls-ca, or leave them out here", err)
	case isType[x509.UnknownAuthorityError](err):
		hint = "--tls-ca=FILE with the authority that signed the other side's certificate"
	case isType[x509.HostnameError](err):
		hint = "sign the certificate for that name (subjectAltName); or --tls-name=NAME, a name in the certificates of all nodes"
	case isType[x509.CertificateInvalidError](err):
		hint = "renew the other side's certificate, or correct the clock"
	case strings.Contains(alert, "certificate required"):
		hint = "the other side requires a certificate: --tls-cert=FILE --tls-key=FILE"
	case strings.Contains(alert, "certificate"):
		hint = "the other side does not accept --tls-cert: it must be valid, signed by an authority in its --tls-ca, and that of a node to join the cluster"
	case strings.Contains(alert, "protocol version"):
		hint = "the two sides have no version of TLS in common"
	case errors.Is(err, io.EOF):
		hint = "the other side may not speak TLS: start it with --tls-cert, --tls-key and --tls-ca"
	default:
		return err
	}
	return fmt.Errorf("%w\nhint: %s", err, hint)
}

func isType[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}
