//go:build e2e

package node

import (
	"crypto/x509"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// On a system without a CA bundle, such as the container images, webhooks, mail servers and ACME
// CAs can still be verified. The test runs in a child process, because a process reads the system's
// bundle only once.
func TestPublicRoots(t *testing.T) {
	const child = "PINGD_TEST_NO_ROOTS"
	if os.Getenv(child) == "" {
		cmd := exec.Command(os.Args[0], "-test.run=^TestPublicRoots$", "-test.count=1")
		cmd.Env = append(os.Environ(), child+"=1", "SSL_CERT_FILE=/nowhere", "SSL_CERT_DIR="+t.TempDir())
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	p := &process{}
	p.opts.MonitorWebhook = "https://hooks.example/1"
	if _, err := p.alertChannels(); err != nil {
		t.Fatal(err)
	}
	for r := range bundle.Roots() {
		c, err := x509.ParseCertificate(r.Certificate)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Verify(x509.VerifyOptions{CurrentTime: c.NotBefore.AddDate(0, 1, 0)}); err != nil {
			t.Errorf("%s: %v", c.Subject, err)
		}
	}
}
