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

// TLS is how connections to a server are encrypted. The zero value is not at all.
type TLS struct {
	// On is set for https://.
	On bool
	// Name is sent to the server and must be in its certificate (tls-name; empty: the host in
	// its address).
	Name string
	// CA is a PEM file with the authorities that may have signed the certificate (tls-ca; empty:
	// the system's).
	CA string
	// Cert and Key are PEM files with the certificate that the proxy shows (tls-cert, tls-key;
	// empty: none, and Cert has the key too).
	Cert, Key string
	// Unverified accepts any certificate (tls-verify=off).
	Unverified bool
}

// tlsOption applies an option whose name begins with "tls-".
func (t *TLS) option(key, value string) (rule string, known bool) {
	text, err := url.PathUnescape(value)
	if err != nil || text == "" {
		return fmt.Sprintf("%s %q is not a text in which %%20 stands for a space", key, value), true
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
		if t.Unverified = value == "off"; !t.Unverified {
			return fmt.Sprintf("tls-verify %q is not off; leave it out to verify certificates", value), true
		}
	default:
		return "", false
	}
	return "", true
}

// rule returns what is wrong with the combination of options, or "".
func (t *TLS) rule(addr string) string {
	switch {
	case !t.On && *t != TLS{}:
		return "tls- options are for a server with TLS: https://" + addr
	case t.Key != "" && t.Cert == "":
		return "tls-key needs tls-cert"
	}
	return ""
}

// Check reads the files and returns what is wrong with them.
func (t *TLS) Check() error {
	_, err := t.config("")
	return err
}

// config returns the configuration for a server at host.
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
		if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM([]byte(plain)) {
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
	errNoPEM = errors.New("has no certificate in PEM")
	errNoH2  = errors.New("the server does not speak HTTP/2 over TLS; leave proto=h2 out")
)

// tlsError is the reason why a connection was made but TLS on it was not.
type tlsError struct{ err error }

func (e tlsError) Unwrap() error { return e.err }

// Error returns the reason in one line, with what to type if an option helps.
func (e tlsError) Error() string {
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(e.err, &unknown):
		return "certificate of an unknown authority; tls-ca=FILE names it"
	case errors.As(e.err, &name):
		names := name.Certificate.DNSNames
		if len(names) == 0 {
			return fmt.Sprintf("certificate without the name %s", name.Host)
		}
		return fmt.Sprintf("certificate is not for %s; tls-name=%s would fit", name.Host, printed(names[0]))
	case errors.As(e.err, &invalid) && invalid.Reason == x509.Expired:
		return "certificate has expired or is not valid yet: " + invalid.Cert.NotBefore.Format(time.DateOnly) + " to " + invalid.Cert.NotAfter.Format(time.DateOnly)
	}
	return printed(e.err.Error())
}

// printed replaces what could forge a line of a log: some of the text is the server's.
func printed(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r >= 0x7f && r < 0xa0 {
			return '?'
		}
		return r
	}, s)
}

// connect makes a connection to the server at addr for a client at src that connected to dst: TCP, then
// the PROXY protocol header and TLS if the server expects them.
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
	over, err := s.encrypt(ctx, b, c)
	if err != nil {
		_ = c.Close()
		return nil, tlsError{err}
	}
	return over, nil
}

// encrypt makes the TLS handshake on c.
func (s *Server) encrypt(ctx context.Context, b *Backend, c net.Conn) (net.Conn, error) {
	cfg := s.tls.Load()
	if cfg == nil {
		host, _, _ := net.SplitHostPort(s.addr)
		var err error
		if cfg, err = b.TLS.config(host); err != nil {
			return nil, err
		}
		if b.HTTP2 {
			cfg.NextProtos = []string{"h2"}
		}
		s.tls.Store(cfg)
	}
	if by := rawconn.NewCarrier(rawconn.New(c)); by != nil {
		c = by
	}
	over := tls.Client(c, cfg)
	err := over.HandshakeContext(ctx)
	if err == nil && b.HTTP2 && over.ConnectionState().NegotiatedProtocol != "h2" {
		err = errNoH2
	}
	if err != nil {
		s.tls.Store(nil) // the files may have changed
		return nil, err
	}
	return over, nil
}
