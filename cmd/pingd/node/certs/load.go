package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"pingd/proxy/tlscert"
)

// Files names PEM files. Cert and Key are set together. CA alone is enough for a process that only
// dials.
type Files struct {
	Cert string // this process's certificate, followed by any intermediate certificates
	Key  string // its private key
	CA   string // the CAs to trust; if empty, the system's CAs
}

// loadedCerts is the parsed content of one version of the files.
type loadedCerts struct {
	cert    *tls.Certificate // nil if the process has no certificate
	roots   *x509.CertPool   // nil means the system's CAs
	version filesVersion
}

// leaf returns this process's own certificate, or nil if it has none.
func (m *loadedCerts) leaf() *x509.Certificate {
	if m.cert == nil {
		return nil
	}
	return m.cert.Leaf
}

// filesVersion identifies a version of the files without reading them. Symbolic links are followed,
// so the version also changes when a link is pointed elsewhere.
type filesVersion []fs.FileInfo

func (f Files) version() filesVersion {
	var s filesVersion
	for _, name := range []string{f.Cert, f.Key, f.CA} {
		info, err := os.Stat(name)
		if err != nil {
			info = nil // missing, or not configured
		}
		s = append(s, info)
	}
	return s
}

func (s filesVersion) equal(other filesVersion) bool {
	return slices.EqualFunc(s, other, func(a, b fs.FileInfo) bool {
		if a == nil || b == nil {
			return a == nil && b == nil
		}
		return os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size()
	})
}

// load reads the files and checks that they belong together. serves is true if the certificate is
// used for a server as well as for a client.
func (f Files) load(serves bool) (*loadedCerts, error) {
	loaded := &loadedCerts{version: f.version()}
	if f.CA != "" {
		text, err := readFile("ca", f.CA)
		if err != nil {
			return nil, err
		}
		loaded.roots = x509.NewCertPool()
		if !loaded.roots.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("--tls-ca=%s: contains no PEM certificate\nhint: it begins with -----BEGIN CERTIFICATE-----", f.CA)
		}
	}
	if f.Cert == "" {
		return loaded, nil
	}
	cert, err := readFile("cert", f.Cert)
	if err != nil {
		return nil, err
	}
	key, err := readFile("key", f.Key)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, pairError(f, cert, err)
	}
	loaded.cert = &pair
	return loaded, loaded.validate(f, serves)
}

func readFile(flag, name string) ([]byte, error) {
	text, err := os.ReadFile(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("--tls-%s=%s: there is no such file", flag, name)
	case err != nil:
		return nil, fmt.Errorf("--tls-%s=%s: %w", flag, name, err)
	}
	plain, err := tlscert.DecodeText(text)
	if err != nil {
		return nil, fmt.Errorf("--tls-%s=%s: %w", flag, name, err)
	}
	return []byte(plain), nil
}

// pairError explains an error from tls.X509KeyPair and names the file that is at fault.
func pairError(f Files, cert []byte, err error) error {
	switch {
	case strings.Contains(err.Error(), "private key does not match"):
		return fmt.Errorf("--tls-key=%s: is not the key of --tls-cert=%s", f.Key, f.Cert)
	case !bytes.Contains(cert, []byte("-----BEGIN CERTIFICATE-----")):
		return fmt.Errorf("--tls-cert=%s: contains no PEM certificate\nhint: it begins with -----BEGIN CERTIFICATE-----", f.Cert)
	case strings.Contains(err.Error(), "encrypted"):
		return fmt.Errorf("--tls-key=%s: is protected by a password\nhint: openssl pkey -in %[1]s -out key.pem", f.Key)
	}
	return fmt.Errorf("--tls-cert=%s, --tls-key=%s: %w", f.Cert, f.Key, err)
}

// validate returns an error if other nodes would refuse the certificate. The clientAuth usage is
// required only with --tls-ca: without it nodes do not ask for client certificates, which public
// CAs do not issue.
func (m *loadedCerts) validate(f Files, serves bool) error {
	leaf := m.leaf()
	var uses []x509.ExtKeyUsage
	if f.CA != "" {
		uses = append(uses, x509.ExtKeyUsageClientAuth)
	}
	if serves {
		uses = append(uses, x509.ExtKeyUsageServerAuth)
	}
	for _, use := range uses {
		if !allowsUsage(leaf, use) {
			return fmt.Errorf("--tls-cert=%s: cannot be used as a %s certificate: its extended key usage lacks %sAuth\nhint: sign it with extendedKeyUsage = serverAuth, clientAuth; a certificate from a public CA needs no --tls-ca",
				f.Cert, useName(use), useName(use))
		}
	}
	if m.roots == nil {
		return nil
	}
	err := verify(m.cert, m.roots, time.Now())
	if isExpired(err) {
		// Expiry is only a warning, because a wrong clock must not prevent a start. Check the
		// signature at a time when the certificate was valid.
		err = verify(m.cert, m.roots, leaf.NotBefore.Add(time.Second))
	}
	if isExpired(err) {
		return nil
	}
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
		return fmt.Errorf("--tls-cert=%s: was not signed by a CA in --tls-ca=%s: %w", f.Cert, f.CA, err)
	}
	if err != nil {
		return fmt.Errorf("--tls-cert=%s: %w", f.Cert, err)
	}
	return nil
}

func useName(use x509.ExtKeyUsage) string {
	if use == x509.ExtKeyUsageClientAuth {
		return "client"
	}
	return "server"
}

// allowsUsage reports whether a certificate permits an extended key usage. A certificate that lists
// none permits all (RFC 5280, section 4.2.1.12).
func allowsUsage(c *x509.Certificate, use x509.ExtKeyUsage) bool {
	if len(c.ExtKeyUsage) == 0 && len(c.UnknownExtKeyUsage) == 0 {
		return true
	}
	return slices.Contains(c.ExtKeyUsage, use) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// verify checks that a certificate chains to a CA in roots.
func verify(c *tls.Certificate, roots *x509.CertPool, now time.Time) error {
	chain := x509.VerifyOptions{
		Roots: roots, Intermediates: x509.NewCertPool(), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}
	for _, der := range c.Certificate[1:] {
		if intermediate, err := x509.ParseCertificate(der); err == nil {
			chain.Intermediates.AddCert(intermediate)
		}
	}
	_, err := c.Leaf.Verify(chain)
	return err
}

// isExpired reports whether err means that a certificate has expired or is not valid yet.
func isExpired(err error) bool {
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	return ok && invalid.Reason == x509.Expired
}

// Warnings returns problems that do not prevent a start: a key that all users can read, and a
// certificate that has expired, expires soon or is not valid yet.
func (r *Reloader) Warnings() []string {
	var all []string
	if info, err := os.Stat(r.cfg.Key); r.cfg.Key != "" && err == nil && info.Mode().Perm()&0o004 != 0 {
		all = append(all, fmt.Sprintf("key file %s is readable by all users of this machine; chmod o-r %[1]s", r.cfg.Key))
	}
	leaf := r.current().leaf()
	if leaf == nil {
		return all
	}
	switch left := time.Until(leaf.NotAfter); {
	case left <= 0:
		all = append(all, fmt.Sprintf("certificate %s expired on %s; other nodes refuse it", r.cfg.Cert, leaf.NotAfter.Format(time.RFC3339)))
	case time.Until(leaf.NotBefore) > 0:
		all = append(all, fmt.Sprintf("certificate %s is not valid before %s; is the clock right?", r.cfg.Cert, leaf.NotBefore.Format(time.RFC3339)))
	case left < warnBefore:
		all = append(all, fmt.Sprintf("certificate %s expires on %s", r.cfg.Cert, leaf.NotAfter.Format(time.RFC3339)))
	}
	return all
}

// warnBefore is how long before a certificate expires a warning is logged.
const warnBefore = 14 * 24 * time.Hour
