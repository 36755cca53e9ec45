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

// Dial connects to addr with TLS. It verifies the server's certificate for Config.Name if that is
// set, otherwise for name, or for the host of addr if name is empty. Its errors include hints.
func (r *Reloader) Dial(ctx context.Context, addr, name string) (net.Conn, error) {
	return r.dial(ctx, addr, r.clientConfig(addr, name))
}

// DialNode is like Dial, for connections between nodes.
func (r *Reloader) DialNode(ctx context.Context, addr string) (net.Conn, error) {
	cfg := r.clientConfig(addr, "")
	cfg.MinVersion = minVersion(NodeCert)
	return r.dial(ctx, addr, cfg)
}

// DialSelf connects to a listener on this machine. The certificate need not name the loopback
// address: DialSelf accepts this process's own certificate, or any server certificate from a
// trusted CA.
func (r *Reloader) DialSelf(ctx context.Context, addr string) (net.Conn, error) {
	cfg := r.clientConfig(addr, "")
	cfg.InsecureSkipVerify = true // VerifyConnection does the verification instead
	cfg.VerifyConnection = r.verifyIgnoringName
	return r.dial(ctx, addr, cfg)
}

// clientConfig returns the TLS configuration for dialing addr.
func (r *Reloader) clientConfig(addr, name string) *tls.Config {
	loaded := r.current()
	if r.cfg.Name != "" {
		name = r.cfg.Name
	}
	if name == "" {
		name, _, _ = net.SplitHostPort(addr) // dialling an invalid address fails anyway
	}
	return &tls.Config{
		MinVersion:                  tls.VersionTLS12,
		RootCAs:                     loaded.roots,
		ServerName:                  name,
		DynamicRecordSizingDisabled: true,
		// Send the certificate even if the server asks for other CAs, so that the server's error
		// says why it is refused.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if loaded.cert == nil || !allowsUsage(loaded.cert.Leaf, x509.ExtKeyUsageClientAuth) {
				return new(tls.Certificate), nil
			}
			return loaded.cert, nil
		},
	}
}

// verifyIgnoringName verifies a server's certificate, except for its name.
func (r *Reloader) verifyIgnoringName(s tls.ConnectionState) error {
	loaded := r.current()
	if own := loaded.leaf(); own != nil && bytes.Equal(own.Raw, s.PeerCertificates[0].Raw) {
		return nil
	}
	intermediates := x509.NewCertPool()
	for _, c := range s.PeerCertificates[1:] {
		intermediates.AddCert(c)
	}
	_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: loaded.roots, Intermediates: intermediates})
	return err
}

func (r *Reloader) dial(ctx context.Context, addr string, cfg *tls.Config) (net.Conn, error) {
	raw, err := r.dialTCP(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	wrapped := &rawConn{Conn: raw}
	c := tls.Client(wrapped, cfg)
	if err := c.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return nil, fmt.Errorf("TLS with %s: %w", addr, withHint(err))
	}
	return &clientConn{c, wrapped}, nil
}

// clientConn is a TLS connection made by Dial.
type clientConn struct {
	*tls.Conn
	raw *rawConn
}

// NetConn returns the underlying connection. Closing it sends no close_notify alert.
func (c *clientConn) NetConn() net.Conn { return c.raw.Conn }

// Close sends the close_notify alert if it can do so without waiting, and closes the connection.
func (c *clientConn) Close() error {
	c.raw.closing.Store(true)
	return c.Conn.Close()
}

// Read adds a hint if the server refused this process's certificate. In TLS 1.3 that error arrives
// after the handshake.
func (c *clientConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil && remoteAlert(err) != "" {
		err = withHint(err)
	}
	return n, err
}

// remoteAlert returns the text of the TLS alert that the peer sent, or "" if err is not an alert.
func remoteAlert(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return op.Err.Error()
	}
	return ""
}

// withHint adds a hint to a TLS error if the likely cause is known.
func withHint(err error) error {
	var hint string
	alert := remoteAlert(err)
	switch {
	case isType[tls.RecordHeaderError](err):
		return fmt.Errorf("the other side does not speak TLS: %w\nhint: start it with --tls-cert, --tls-key and --tls-ca, or leave them out here", err)
	case isType[x509.UnknownAuthorityError](err):
		hint = "--tls-ca=FILE with the CA that signed the other side's certificate"
	case isType[x509.HostnameError](err):
		hint = "sign the certificate for that name (subjectAltName); or --tls-name=NAME, a name in the certificates of all nodes"
	case isType[x509.CertificateInvalidError](err):
		hint = "renew the other side's certificate, or correct the clock"
	case strings.Contains(alert, "certificate required"):
		hint = "the other side requires a certificate: --tls-cert=FILE --tls-key=FILE"
	case strings.Contains(alert, "certificate"):
		hint = "the other side does not accept --tls-cert: it must be valid, be signed by a CA in its --tls-ca and, to join the cluster, be a node certificate"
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
