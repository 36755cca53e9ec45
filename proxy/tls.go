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
	// Addr is an optional additional host:port to listen on.
	Addr string
	// HTTP3 also serves HTTP/3 on the UDP port of Addr.
	HTTP3 bool
	// Advertised is the port at which clients reach HTTP/3, if it differs from the bound port.
	Advertised string
	// Certificates are files and directories with certificates and their keys. They are
	// reloaded when they change.
	Certificates []string
}

// ACME configures automatic certificates (RFC 8555); see package acme.
type ACME struct {
	// Names are the host names. Each gets its own certificate.
	Names []string
	// Directory is the CA's directory URL, by default that of Let's Encrypt. Email is the account's
	// contact address.
	Directory, Email string
	// Binding is an optional file with the key ID and HMAC key for external account binding.
	Binding string
	// Challenge is "http-01" (port 80) or "tls-alpn-01" (port 443). If it is empty, both are tried
	// in turn.
	Challenge string
}

// newRenewer creates the ACME client.
func (p *Proxy) newRenewer(a *ACME) (*acme.Renewer, error) {
	return acme.NewRenewer(acme.Config{
		Names: a.Names, Directory: a.Directory, Email: a.Email, Binding: a.Binding, Challenge: a.Challenge,
		Store: p.cfg.Store, Proxy: p.cfg.Name, Secrets: p.cfg.Secrets, Certificates: p.tls.certs, Logger: p.log,
	})
}

// tlsState holds the certificates and configurations that all TLS listeners share.
type tlsState struct {
	certs *tlscert.Certificates
	files *tlscert.Files
	cfg   *tls.Config // for TCP
	http3 *tls.Config
}

// newTLSState loads the certificates and builds the TLS configurations.
func (p *Proxy) newTLSState(t *TLS) (*tlsState, error) {
	s := &tlsState{certs: tlscert.New()}
	var err error
	if s.files, err = tlscert.NewFiles(s.certs, t.Certificates, p.log); err != nil {
		return nil, fmt.Errorf("%w\nhint: --proxy-cert=/etc/ssl/shop.pem names a file with certificate and key, or a directory of them", err)
	}
	s.cfg = s.certs.Config()
	s.http3 = s.cfg.Clone()
	s.http3.MinVersion = tls.VersionTLS13
	s.http3.NextProtos = []string{"h3"}
	s.http3.GetConfigForClient = nil
	s.limitHTTP2(p.http2Gate)
	return s, nil
}

// limitHTTP2 makes new clients use HTTP/1.1 while the limit on HTTP/2, which needs more memory, has
// been reached. gate enforces that limit. A client that speaks only HTTP/2 is still offered HTTP/2.
func (s *tlsState) limitHTTP2(gate *exchange.Gate) {
	http1Only := s.cfg.Clone()
	http1Only.NextProtos = []string{"http/1.1"}
	http1Only.GetConfigForClient = nil

	// The original callback returns a configuration only for an ACME challenge, and otherwise nil.
	challengeConfig := s.cfg.GetConfigForClient
	s.cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if c, err := challengeConfig(hello); c != nil || err != nil {
			return c, err
		}
		if gate.Full() && slices.Contains(hello.SupportedProtos, "http/1.1") {
			return http1Only, nil // it still uses the session ticket keys of s.cfg
		}
		return nil, nil // use s.cfg
	}
}
