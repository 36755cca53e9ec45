package upstream

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"time"

	"pingd/proxy/proxyproto"
	"pingd/proxy/rawconn"
	"pingd/proxy/tlscert"
)

// TLS configures the encryption of connections to a backend. The zero value means no TLS.
type TLS struct {
	// On is set for https://.
	On bool
	// Name is sent as SNI and must be in the backend's certificate (tls-name; empty: the host in
	// the backend's address).
	Name string
	// CA is a PEM file with the trusted CAs (tls-ca; empty: the system's CAs).
	CA string
	// Cert and Key are PEM files with the proxy's client certificate and its key (tls-cert,
	// tls-key). If Key is empty, Cert must contain the key too.
	Cert, Key string
	// Unverified accepts any certificate (tls-verify=off).
	Unverified bool
}

// applyOption applies an option whose name begins with "tls-". It returns a message for the user if
// the value is invalid. known is false if there is no such option.
func (t *TLS) applyOption(key, value string) (problem string, known bool) {
	if !strings.HasPrefix(key, "tls-") {
		return "", false
	}
	text, err := url.PathUnescape(value)
	if err != nil || text == "" {
		return fmt.Sprintf("%s %q is empty or not valid percent-encoding; write %%20 for a space", key, value), true
	}
	switch key {
	case "tls-name":
		t.Name = text
	case "tls-ca":
		t.CA = text
	case "tls-cert":
		t.Cert = text
	case "tls-key":
		t.Key = text
	case "tls-verify":
		t.Unverified = value == "off"
		if !t.Unverified {
			return fmt.Sprintf("tls-verify %q is invalid: the only value is off; omit the option to verify certificates", value), true
		}
	default:
		return "", false
	}
	return "", true
}

// validate returns a message for the user if the options do not fit together, and "" otherwise.
func (t *TLS) validate(addr string) string {
	switch {
	case !t.On && *t != TLS{}:
		return "tls- options are for a backend with TLS: https://" + addr
	case t.Key != "" && t.Cert == "":
		return "tls-key needs tls-cert"
	}
	return ""
}

// Check reads the CA, certificate and key files, and returns any error.
func (t *TLS) Check() error {
	_, err := t.config("")
	return err
}

// config returns the client configuration for a backend at host.
func (t *TLS) config(host string) (*tls.Config, error) {
	c := &tls.Config{
		ServerName: t.Name, MinVersion: tls.VersionTLS12, ClientSessionCache: tls.NewLRUClientSessionCache(0),
		InsecureSkipVerify: t.Unverified, //nolint:gosec // only if the operator says so
	}
	if c.ServerName == "" {
		c.ServerName = strings.TrimSuffix(host, ".")
	}
	if t.CA != "" {
		text, err := os.ReadFile(t.CA)
		if err != nil {
			return nil, fmt.Errorf("tls-ca: %w", err)
		}
		plain, err := tlscert.DecodeText(text)
		if err != nil {
			return nil, fmt.Errorf("tls-ca=%s: %w", t.CA, err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM([]byte(plain)) {
			return nil, fmt.Errorf("tls-ca=%s: %w", t.CA, errNoPEM)
		}
	}
	if t.Cert != "" {
		key := t.Key
		if key == "" {
			key = t.Cert
		}
		pair, err := tls.LoadX509KeyPair(t.Cert, key)
		if err != nil {
			return nil, fmt.Errorf("tls-cert=%s: %w", t.Cert, err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

var (
	errNoPEM = errors.New("contains no PEM certificate")
	errNoH2  = errors.New("the backend does not speak HTTP/2 over TLS; remove proto=h2")
)

// tlsError means that the TCP connection was established but the TLS handshake failed.
type tlsError struct{ err error }

func (e tlsError) Unwrap() error { return e.err }

// Error returns the reason in one line, and names the option that would fix it if there is one.
func (e tlsError) Error() string {
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(e.err, &unknown):
		return "certificate signed by an unknown authority; use tls-ca=FILE to trust its CA"
	case errors.As(e.err, &name):
		names := name.Certificate.DNSNames
		if len(names) == 0 {
			return fmt.Sprintf("certificate is not for %s", name.Host)
		}
		return fmt.Sprintf("certificate is not for %s; try tls-name=%s", name.Host, sanitize(names[0]))
	case errors.As(e.err, &invalid) && invalid.Reason == x509.Expired:
		return "certificate has expired or is not valid yet: " + invalid.Cert.NotBefore.Format(time.DateOnly) + " to " + invalid.Cert.NotAfter.Format(time.DateOnly)
	}
	return sanitize(e.err.Error())
}

// sanitize replaces control characters, with which a backend could forge a log line.
func sanitize(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || (r >= 0x7f && r < 0xa0) { // the control characters C0, DEL and C1
			return '?'
		}
		return r
	}, s)
}

// connect connects to the backend at addr for a request from the client src to the local address
// dst. It then sends the PROXY protocol header and performs the TLS handshake, if the backend
// expects them.
func (s *Server) connect(ctx context.Context, addr string, b *Backend, src, dst netip.AddrPort) (net.Conn, error) {
	c, err := s.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	if b.SendProxy != proxyproto.Off {
		if _, err = c.Write(b.SendProxy.Append(nil, src, dst)); err != nil {
			_ = c.Close()
			return nil, err
		}
	}
	if !b.TLS.On {
		return c, nil
	}
	tlsConn, err := s.handshakeTLS(ctx, b, c)
	if err != nil {
		_ = c.Close()
		return nil, tlsError{err}
	}
	return tlsConn, nil
}

// handshakeTLS performs the TLS handshake on c.
func (s *Server) handshakeTLS(ctx context.Context, b *Backend, c net.Conn) (net.Conn, error) {
	cfg := s.tls.Load()
	if cfg == nil {
		host, _, _ := net.SplitHostPort(s.addr)
		var err error
		cfg, err = b.TLS.config(host)
		if err != nil {
			return nil, err
		}
		if b.HTTP2 {
			cfg.NextProtos = []string{"h2"}
		}
		s.tls.Store(cfg)
	}
	// A Carrier lets an event loop take over the socket below TLS later.
	if carrier := rawconn.NewCarrier(rawconn.New(c)); carrier != nil {
		c = carrier
	}
	tlsConn := tls.Client(c, cfg)
	err := tlsConn.HandshakeContext(ctx)
	if err == nil && b.HTTP2 && tlsConn.ConnectionState().NegotiatedProtocol != "h2" {
		err = errNoH2
	}
	if err != nil {
		s.tls.Store(nil) // read the files again next time, because they may have changed
		return nil, err
	}
	return tlsConn, nil
}
