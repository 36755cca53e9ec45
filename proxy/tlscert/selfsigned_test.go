package tlscert

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"os"
	"testing"
)

// A self-signed certificate is valid for the local names, and a certificate from a file takes
// precedence.
func TestSelfSigned(t *testing.T) {
	t.Chdir(t.TempDir())
	set := New()
	if _, err := NewFiles(set, []string{SelfSigned}, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	c, err := set.Get(&tls.ClientHelloInfo{})
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(c.Leaf)
	for _, name := range []string{"localhost", "shop.localhost", "127.0.0.1", "::1"} {
		if _, err := c.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: name}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if got := handshakeCert(t, set, name, nil); got != "pingd self-signed h2" { // common name and ALPN protocol
			t.Errorf("%s: %s", name, got)
		}
	}
	if other, err := newSelfSigned(c.Leaf.NotBefore); err != nil || other.Leaf.SerialNumber.Cmp(c.Leaf.SerialNumber) == 0 {
		t.Errorf("two certificates have the same serial number: %v", err)
	}
	// A file with the special name "self-signed" is loaded like any other file.
	cert, key := testPair(t, false /* useRSA */, "file.example")
	if err := os.WriteFile(SelfSigned, append(cert, key...), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := NewFiles(set, []string{SelfSigned}, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	if got := handshakeCert(t, set, "file.example", nil); got != "file.example h2" {
		t.Errorf("a file of that name: %s", got)
	}
}
