package proxy

import (
	"crypto/tls"
	"fmt"
	"slices"

	"pingd/proxy/acme"
	"pingd/proxy/exchange"
	"pingd/proxy/tlscert"
)

// TLS configures the listeners with TLS.
type TLS struct {
	// Addr is a further host:port to listen on (empty: none).
	Addr string
	// HTTP3 serves HTTP/3 at the UDP port of Addr as well.
	HTTP3 bool
	// Advertised is the port at which visitors reach HTTP/3 (empty: the one that is bound).
	Advertised string
	// Certificates are files and directories with certificates and their keys. They are
	// reloaded when they change.
	Certificates []string
}

// ACME configures an authority that issues certificates (RFC 8555).
type ACME struct {
	// Names are the host names, each with its own certificate.
	Names []string
	// Directory is the URL of the authority (default Let's Encrypt), Email the contact
	// address.
	Directory, Email string
	// Binding is a file with the key ID and HMAC key of external account binding (empty: none).
	Binding string
	// Challenge is http-01 (port 80) or tls-alpn-01 (port 443); empty: both in turn.
	Challenge string
}

// newRenewer creates the ACME client.
func (p *Proxy) newRenewer(a *ACME) (*acme.Renewer, error) {
	return acme.NewRenewer(acme.Config{
		Names: a.Names, Directory: a.Directory, Email: a.Email, Binding: a.Binding, Challenge: a.Challenge, Store: p.cfg.Store, Proxy: p.cfg.Name, Secrets: p.cfg.Secrets,
		Certificates: p.secure.certs, Logger: p.log,
	})
}

// secure is what the listeners with TLS share.
type secure struct {
	certs *tlscert.Certificates
	files *tlscert.Files
	cfg   *tls.Config
	http3 *tls.Config
}

// newSecure loads the certificates.
func (p *Proxy) newSecure(t *TLS) (*secure, error) {
	s := &secure{certs: tlscert.New()}
	var err error
	if s.files, err = tlscert.NewFiles(s.certs, t.Certificates, p.log); err != nil {
		return nil, fmt.Errorf("%w\nhint: --proxy-cert=/etc/ssl/shop.pem names a file with certificate and key, or a directory of them", err)
	}
	s.cfg = s.certs.Config()
	s.http3 = s.cfg.Clone()
	s.http3.MinVersion, s.http3.NextProtos, s.http3.GetConfigForClient = tls.VersionTLS13, []string{"h3"}, nil
	s.limitHTTP2(p.http2)
	return s, nil
}

// limitHTTP2 offers only HTTP/1.1 to clients that speak it while gate is full.
func (s *secure) limitHTTP2(gate *exchange.Gate) {
	choose, plain := s.cfg.GetConfigForClient, s.cfg.Clone()
	plain.NextProtos, plain.GetConfigForClient = []string{"http/1.1"}, nil
	s.cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := choose(hello)
		if c == nil && err == nil && gate.Full() && slices.Contains(hello.SupportedProtos, "http/1.1") {
			c = plain // with the ticket keys of s.cfg
		}
		return c, err
	}
}
