package certs

import (
	"bytes"
	"context"
	"crypto/x509"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"pingd/integration/testkit"
)

// DialSelf reaches a listener on loopback although its certificate does not name 127.0.0.1, but it
// still requires a trusted CA. a and b are two CAs, and dialAndGreet checks that a connection
// echoes a greeting.
func TestDialSelf(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a, b := newTestCA(t, "a"), newTestCA(t, "b")
		files := func(a *testCA) Files {
			cert, key := a.sign(forNodes, func(c *x509.Certificate) { c.IPAddresses = nil }, "node1.example")
			f := writeFiles(t, cert, key, a.pem)
			return Files{Cert: f[0], Key: f[1], CA: f[2]}
		}
		server := openReloader(t, Config{Files: files(a), Serves: true})
		addr := startEchoServer(t, server, RequiredCert)
		self := func(k *Reloader) error {
			return dialAndGreet(testkit.Context(t), func(ctx context.Context) (net.Conn, error) { return k.DialSelf(ctx, addr) })
		}
		if err := self(server); err != nil {
			t.Errorf("its own certificate: %v", err)
		}
		if err := self(openReloader(t, Config{Files: files(a), Serves: true})); err != nil {
			t.Errorf("the certificate of another node: %v", err)
		}
		if err := self(openReloader(t, Config{Files: files(b), Serves: true})); !isType[x509.UnknownAuthorityError](err) {
			t.Errorf("a server with another CA: %v", err)
		}
	})
}

// When a certificate is renewed in place, open connections continue and new connections get the new
// certificate.
func TestFilesAreReloaded(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a := newTestCA(t, "a")
		var log bytes.Buffer
		files := a.filesOf(forNodes)
		server := openReloader(t, Config{Files: files, Serves: true, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		addr := startEchoServer(t, server, RequiredCert)
		client := openReloader(t, Config{Files: a.filesOf(forNodes)})
		// servedSerial waits until the files are checked again, and returns the serial number of
		// the certificate that a new connection gets.
		servedSerial := func() string {
			t.Helper()
			time.Sleep(checkInterval)
			c, err := client.Dial(testkit.Context(t), addr, "")
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if err := greet(c); err != nil {
				t.Fatal(err)
			}
			return c.(*clientConn).ConnectionState().PeerCertificates[0].SerialNumber.String()
		}
		longLived, err := client.Dial(testkit.Context(t), addr, "")
		if err != nil {
			t.Fatal(err)
		}
		defer longLived.Close()
		if err := greet(longLived); err != nil {
			t.Fatal(err)
		}
		first := servedSerial()

		cert, key := a.sign(forNodes, nil)
		replaceFile(t, files.Cert, cert) // the key is still the old one
		if servedSerial() != first {
			t.Error("a certificate without its new key was used")
		}
		servedSerial() // a second check of the same files must not log the error again
		if n := strings.Count(log.String(), "could not reload the certificate files"); n != 1 {
			t.Errorf("logged %d times:\n%s", n, &log)
		}
		replaceFile(t, files.Key, key)
		second := servedSerial()
		if second == first {
			t.Error("the new certificate is not served")
		}
		if err := os.Remove(files.Cert); err != nil {
			t.Fatal(err)
		}
		if servedSerial() != second {
			t.Error("a missing file changed the certificate")
		}
		replaceFile(t, files.Cert, cert)

		// Rotate the CA: first trust both CAs, then issue new node certificates, then trust only
		// the new CA.
		b := newTestCA(t, "b")
		both := append(append([]byte{}, a.pem...), b.pem...)
		replaceFile(t, files.CA, both)
		if servedSerial() != second {
			t.Error("trusting a second CA changed the certificate")
		}
		replaceFile(t, client.cfg.CA, both)
		cert, key = b.sign(forNodes, nil)
		replaceFile(t, files.Cert, cert)
		replaceFile(t, files.Key, key)
		if servedSerial() == second {
			t.Error("the certificate from the new CA is not served")
		}
		replaceFile(t, files.CA, b.pem)
		time.Sleep(checkInterval)
		if err := dialAndGreet(testkit.Context(t), func(ctx context.Context) (net.Conn, error) { return client.Dial(ctx, addr, "") }); err == nil {
			t.Error("a certificate from the old CA is accepted")
		}
		if err := greet(longLived); err != nil {
			t.Errorf("the connection that was opened before the changes: %v", err)
		}
	})
}

// The files are not checked without handshakes, and only once a second with many handshakes.
func TestFilesAreCheckedOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestCA(t, "a")
		files := a.filesOf(forNodes)
		k := openReloader(t, Config{Files: files, Serves: true})
		before := k.current()
		cert, key := a.sign(forNodes, nil)
		replaceFile(t, files.Cert, cert)
		replaceFile(t, files.Key, key)
		if k.current() != before {
			t.Error("checked at once")
		}
		<-time.After(checkInterval)
		if k.current() == before {
			t.Error("not checked after a second")
		}
	})
}

func TestMetrics(t *testing.T) {
	a := newTestCA(t, "a")
	k := openReloader(t, Config{Files: a.filesOf(forNodes), Serves: true})
	r := prometheus.NewPedanticRegistry()
	if err := k.Register(r); err != nil {
		t.Fatal(err)
	}
	if n, err := testutil.GatherAndCount(r); n != 2 || err != nil {
		t.Errorf("%d metrics, %v", n, err)
	}
}
