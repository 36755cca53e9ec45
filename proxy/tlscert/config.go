package tlscert

import (
	"crypto/tls"
	"strings"
)

// cipherSuites are the TLS 1.2 cipher suites with forward secrecy and authenticated encryption.
var cipherSuites = []uint16{
	tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
	tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
	tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
}

// ProtocolACME is the ALPN protocol of tls-alpn-01 challenges (RFC 8737). No data follows
// the handshake.
const ProtocolACME = "acme-tls/1"

// Config returns a server configuration for TLS 1.2 and 1.3 that offers HTTP/2 and HTTP/1.1 and
// uses the certificates in set. A handshake for ProtocolACME gets a certificate from
// SetChallengeCerts instead.
func (set *Certificates) Config() *tls.Config {
	challengeConfig := &tls.Config{
		MinVersion: tls.VersionTLS12, CipherSuites: cipherSuites, GetCertificate: set.getChallengeCert,
		NextProtos: []string{ProtocolACME}, SessionTicketsDisabled: true,
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12, CipherSuites: cipherSuites, GetCertificate: set.Get,
		NextProtos: []string{"h2", "http/1.1"},
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if len(hello.SupportedProtos) == 1 && hello.SupportedProtos[0] == ProtocolACME {
				return challengeConfig, nil
			}
			return nil, nil
		},
	}
}

// SetChallengeCerts replaces the certificates for tls-alpn-01 challenges. The keys of the map are
// host names.
func (set *Certificates) SetChallengeCerts(certs map[string]*tls.Certificate) {
	set.challengeCerts.Store(&certs)
}

// getChallengeCert returns the certificate for a tls-alpn-01 challenge. If no challenge is pending,
// the handshake fails, because no other certificate would satisfy the CA.
func (set *Certificates) getChallengeCert(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if certs := set.challengeCerts.Load(); certs != nil {
		if c := (*certs)[strings.ToLower(hello.ServerName)]; c != nil {
			return c, nil
		}
	}
	return nil, errNoCertificate
}
