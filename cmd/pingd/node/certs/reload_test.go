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

func TestDialSelf(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a, b := newTestCA(t, "a"), newTestCA(t, "b")
		files := func(a *testCA) Files {
			cert, key := a.sign(forNodes, func(c *x509.Certificate) { c.IPAddresses = nil }, "node1.example")
			f := write(t, cert, key, a.pem)
			return Files{f[0], f[1], f[2]}
		}
		server := open(t, Config{Files: files(a), Serves: true})
		addr := echo(t, server, RequiredCert)
		self := func(k *Reloader) error {
			return talk(testkit.Context(t), func(ctx context.Context) (net.Conn, error) { return k.DialSelf(ctx, addr) })
		}
		if err := self(server); err != nil {
			t.Errorf("its own certificate: %v", err)
		}
		if err := self(open(t, Config{Files: files(a), Serves: true})); err != nil {
			t.Errorf("the certificate of another node: %v", err)
		}
		if err := self(open(t, Config{Files: files(b), Serves: true})); !isType[x509.UnknownAuthorityError](err) {
			t.Errorf("a server with another authority: %v", err)
		}
	})
}

// When a certificate is renewed in place, open connections continue and new connections get the new
// certificate.
func TestFilesAreReadAgain(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a := newTestCA(t, "a")
		var log bytes.Buffer
		files := a.filesOf(forNodes)
		server := open(t, Config{Files: files, Serves: true, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		addr := echo(t, server, RequiredCert)
		client := open(t, Config{Files: a.filesOf(forNodes)})
		shown := func() string {
			t.Helper()
			time.Sleep(checkInterval)
			c, err := client.Dial(testkit.Context(t), addr, "")
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if err := hello(c); err != nil {
				t.Fatal(err)
			}
			return c.(*clientConn).ConnectionState().PeerCertificates[0].SerialNumber.String()
		}
		standing, err := client.Dial(testkit.Context(t), addr, "")
		if err != nil {
			t.Fatal(err)
		}
		defer standing.Close()
		if err := hello(standing); err != nil {
			t.Fatal(err)
		}
		first := shown()

		cert, key := a.sign(forNodes, nil)
		replace(t, files.Cert, cert) // the key is still the old one
		if shown() != first {
			t.Error("a certificate without its new key was used")
		}
		shown()
		if n := strings.Count(log.String(), "could not reload the certificate files"); n != 1 {
			t.Errorf("logged %d times:\n%s", n, &log)
		}
		replace(t, files.Key, key)
		second := shown()
		if second == first {
			t.Error("the new certificate is not shown")
		}
		if err := os.Remove(files.Cert); err != nil {
			t.Fatal(err)
		}
		if shown() != second {
			t.Error("a missing file changed the certificate")
		}
		replace(t, files.Cert, cert)

		// Rotate the CA: first trust both CAs, then issue new node certificates, then trust only
		// the new CA.
		b := newTestCA(t, "b")
		both := append(append([]byte{}, a.pem...), b.pem...)
		replace(t, files.CA, both)
		if shown() != second {
			t.Error("another certificate")
		}
		replace(t, client.cfg.CA, both)
		cert, key = b.sign(forNodes, nil)
		replace(t, files.Cert, cert)
		replace(t, files.Key, key)
		if shown() == second {
			t.Error("the certificate of the new authority is not shown")
		}
		replace(t, files.CA, b.pem)
		time.Sleep(checkInterval)
		if err := talk(testkit.Context(t), func(ctx context.Context) (net.Conn, error) { return client.Dial(ctx, addr, "") }); err == nil {
			t.Error("a certificate of the old authority is accepted")
		}
		if err := hello(standing); err != nil {
			t.Errorf("a connection open all the time: %v", err)
		}
	})
}

// The files are not checked without handshakes, and only once a second with many handshakes.
func TestFilesAreCheckedOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestCA(t, "a")
		files := a.filesOf(forNodes)
		k := open(t, Config{Files: files, Serves: true})
		was := k.current()
		cert, key := a.sign(forNodes, nil)
		replace(t, files.Cert, cert)
		replace(t, files.Key, key)
		if k.current() != was {
			t.Error("checked at once")
		}
		<-time.After(checkInterval)
		if k.current() == was {
			t.Error("not checked after a second")
		}
	})
}

func TestMetrics(t *testing.T) {
	a := newTestCA(t, "a")
	k := open(t, Config{Files: a.filesOf(forNodes), Serves: true})
	r := prometheus.NewPedanticRegistry()
	if err := k.Register(r); err != nil {
		t.Fatal(err)
	}
	if n, err := testutil.GatherAndCount(r); n != 2 || err != nil {
		t.Errorf("%d metrics, %v", n, err)
	}
}
