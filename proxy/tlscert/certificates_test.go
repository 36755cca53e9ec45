package tlscert

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testPair returns a self-signed certificate for names and its key, in PEM.
func testPair(t testing.TB, useRSA bool, names ...string) (certificate, key []byte) {
	t.Helper()
	var signer crypto.Signer
	var err error
	if useRSA {
		signer, err = rsa.GenerateKey(rand.Reader, 1024) // larger keys take much longer to generate
	} else {
		signer, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	if err != nil {
		t.Fatal(err)
	}
	serial, _ := rand.Int(rand.Reader, big.NewInt(1<<62))
	tmpl := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: names[0]},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
	}
	for _, n := range names {
		if ip := net.ParseIP(n); ip != nil {
			tmpl.IPAddresses = append(tmpl.IPAddresses, ip)
		} else {
			tmpl.DNSNames = append(tmpl.DNSNames, n)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, signer.Public(), signer)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := x509.MarshalPKCS8PrivateKey(signer)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: raw})
}

func writeFile(t testing.TB, path string, parts ...[]byte) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, bytes.Join(parts, nil), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// loadPath loads a path in the same way as a proxy at startup.
func loadPath(path string) ([]*tls.Certificate, error) {
	set := New()
	_, err := NewFiles(set, []string{path}, slog.New(slog.DiscardHandler))
	return set.sources[path], err
}

// The loader finds certificates and keys in each conventional layout, skips other files, and
// reports what is missing. The map lists the host names that each path must yield.
func TestLoad(t *testing.T) {
	dir := t.TempDir()
	c1, k1 := testPair(t, false /* useRSA */, "one.example")
	c2, k2 := testPair(t, false /* useRSA */, "two.example")
	ca, _ := testPair(t, false /* useRSA */, "authority")
	both := writeFile(t, filepath.Join(dir, "a.pem"), k1, c1, ca)
	crt := writeFile(t, filepath.Join(dir, "b.crt"), c2)
	writeFile(t, filepath.Join(dir, "b.key"), k2)
	certbot := writeFile(t, filepath.Join(dir, "live", "fullchain.pem"), c1, ca)
	writeFile(t, filepath.Join(dir, "live", "privkey.pem"), k1)
	writeFile(t, filepath.Join(dir, "live", "chain.pem"), ca)
	writeFile(t, filepath.Join(dir, "ca.pem"), ca) // without a key: not a server's certificate
	writeFile(t, filepath.Join(dir, "dhparam.pem"), []byte("-----BEGIN DH PARAMETERS-----\nAAAA\n-----END DH PARAMETERS-----\n"))
	writeFile(t, filepath.Join(dir, "README"), []byte("hello"))
	haproxy := writeFile(t, filepath.Join(t.TempDir(), "x.pem"), c1)
	writeFile(t, haproxy+".key", k1)
	for path, want := range map[string]string{
		both: "one.example", crt: "two.example", certbot: "one.example", haproxy: "one.example", filepath.Join(dir, "live"): "one.example", dir: "one.example two.example one.example",
	} {
		certs, err := loadPath(path)
		var got []string
		for _, c := range certs {
			got = append(got, namesOf(c.Leaf)...)
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: %v, %v", path, got, err)
		}
	}
	alone := writeFile(t, filepath.Join(t.TempDir(), "alone.pem"), c1)
	if _, err := loadPath(alone); !errors.Is(err, errNoKey) {
		t.Error(err)
	}
	if _, err := loadPath(t.TempDir()); !errors.Is(err, errNoCertificateFile) {
		t.Error(err)
	}
	if _, err := loadPath(filepath.Join(dir, "nowhere")); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
	if _, err := loadPath(writeFile(t, filepath.Join(t.TempDir(), "wrong.pem"), c1, k2)); err == nil {
		t.Error("the key of another certificate is accepted")
	}
}

// handshakeCert performs a handshake for the server name with set. It returns "COMMON-NAME
// PROTOCOL" for the certificate and the ALPN protocol that the client gets, or "error". change, if
// not nil, modifies the client's configuration.
func handshakeCert(t testing.TB, set *Certificates, name string, change func(*tls.Config)) string {
	t.Helper()
	clientConn, serverConn := net.Pipe()
	done := make(chan error, 1)
	go func() {
		srv := tls.Server(serverConn, set.Config())
		done <- srv.Handshake()
		_, _ = io.Copy(io.Discard, srv)
		_ = serverConn.Close()
	}()
	cfg := &tls.Config{ServerName: name, InsecureSkipVerify: true, NextProtos: []string{"h2", "http/1.1"}}
	if change != nil {
		change(cfg)
	}
	c := tls.Client(clientConn, cfg)
	err := c.Handshake()
	_ = clientConn.Close()
	<-done
	if err != nil {
		return "error"
	}
	s := c.ConnectionState()
	return s.PeerCertificates[0].Subject.CommonName + " " + s.NegotiatedProtocol
}

// newCertificatesFor returns a set with one certificate for each list of names. A certificate has
// an RSA key if its first name begins with "rsa".
func newCertificatesFor(t testing.TB, names ...[]string) *Certificates {
	t.Helper()
	set := New()
	for i, n := range names {
		c, k := testPair(t, strings.HasPrefix(n[0], "rsa"), n...)
		certs, err := loadPath(writeFile(t, filepath.Join(t.TempDir(), "c.pem"), c, k))
		if err != nil {
			t.Fatal(err)
		}
		set.Replace(string(rune('z'-i)), certs) // sources z, y, ...: precedence must not depend on their names
	}
	return set
}

// A client gets the certificate for its server name, or a wildcard for one label, or else the first
// certificate.
func TestCertificateSelectionByName(t *testing.T) {
	set := newCertificatesFor(t, []string{"first.example"}, []string{"two.example", "*.two.example"}, []string{"www.two.example"}, []string{"10.0.0.1"})
	for name, want := range map[string]string{
		"first.example":     "first.example h2",
		"FIRST.example":     "first.example h2",
		"two.example":       "two.example h2",
		"a.two.example":     "two.example h2",
		"a.b.two.example":   "first.example h2",
		"www.two.example":   "www.two.example h2",
		"unknown.example":   "first.example h2",
		"first.example.org": "first.example h2",
		"":                  "first.example h2",
	} {
		if got := handshakeCert(t, set, name, nil); got != want {
			t.Errorf("%q gets %q, want %q", name, got, want)
		}
	}
	if infos := set.List(); len(infos) != 4 || infos[0].Names[0] != "first.example" || infos[3].Names[0] != "10.0.0.1" || infos[1].Ends.Before(time.Now()) {
		t.Errorf("%+v", infos)
	}
	if got := handshakeCert(t, New(), "x", nil); got != "error" {
		t.Errorf("without certificates: %s", got)
	}
}

// A client gets a certificate whose key type it supports.
func TestCertificateSelectionByKeyType(t *testing.T) {
	set := newCertificatesFor(t, []string{"ecdsa", "x.example"}, []string{"rsa", "x.example"})
	if got := handshakeCert(t, set, "x.example", nil); got != "ecdsa h2" {
		t.Error(got)
	}
	if got := handshakeCert(t, set, "x.example", func(c *tls.Config) {
		c.MaxVersion, c.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256}
	}); got != "rsa h2" {
		t.Error(got)
	}
}

// Old TLS versions, weak cipher suites and unknown ALPN protocols are refused. A client without
// ALPN is accepted.
func TestRefusedHandshakes(t *testing.T) {
	set := newCertificatesFor(t, []string{"rsa"})
	for name, change := range map[string]func(*tls.Config){
		"TLS 1.1": func(c *tls.Config) { c.MinVersion, c.MaxVersion = tls.VersionTLS10, tls.VersionTLS11 },
		"CBC": func(c *tls.Config) {
			c.MaxVersion, c.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA}
		},
		"RSA exchange": func(c *tls.Config) {
			c.MaxVersion, c.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_RSA_WITH_AES_128_GCM_SHA256}
		},
		"other protocol": func(c *tls.Config) { c.NextProtos = []string{"smtp"} },
	} {
		if got := handshakeCert(t, set, "rsa", change); got != "error" {
			t.Errorf("%s: %s", name, got)
		}
	}
	if got := handshakeCert(t, set, "rsa", func(c *tls.Config) { c.NextProtos = nil }); got != "rsa " {
		t.Error(got)
	}
}

// A certificate is replaced only when both its files are usable, and stays in use if its file is
// removed.
func TestReload(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.crt")
	key := strings.TrimSuffix(path, ".crt") + ".key"
	c1, k1 := testPair(t, false /* useRSA */, "old.example")
	writeFile(t, path, c1)
	writeFile(t, key, k1)
	set := New()
	var log bytes.Buffer
	f, err := NewFiles(set, []string{path}, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	f.reload()
	if log.Len() > 0 {
		t.Errorf("a reload without changes logs: %s", &log)
	}
	c2, k2 := testPair(t, false /* useRSA */, "new.example")
	writeFile(t, path, c2)
	f.reload()
	if got := handshakeCert(t, set, "", nil); got != "old.example h2" || !strings.Contains(log.String(), "stays in use") {
		t.Errorf("certificate without its new key: %s, %s", got, &log)
	}
	writeFile(t, key, k2)
	f.reload()
	if got := handshakeCert(t, set, "", nil); got != "new.example h2" {
		t.Errorf("replaced: %s, %s", got, &log)
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	f.reload()
	if got := handshakeCert(t, set, "", nil); got != "new.example h2" {
		t.Errorf("removed: %s", got)
	}
	if _, err := NewFiles(set, []string{path}, slog.New(slog.DiscardHandler)); err == nil {
		t.Error("a missing file is accepted at startup")
	}
}

// Key files are found under their conventional names.
func TestKeyNames(t *testing.T) {
	for cert, key := range map[string]string{
		"/a/shop.pem": "/a/shop.key", "/a/cert.crt": "/a/key.key", "/etc/ssl/certs/shop.crt": "/etc/ssl/private/shop.key", "/a/fullchain.pem": "/a/privkey.pem",
		"/a/certificate.pem": "/a/key.pem", "/certs/shop_certificate.pem": "/certs/shop_key.pem", "/a/shop.cert.pem": "/a/shop.key.pem",
	} {
		if !slices.Contains(keyNames(cert), key) {
			t.Errorf("%s: %v", cert, keyNames(cert))
		}
	}
}
