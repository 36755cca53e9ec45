package certs

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"pingd/integration/testkit"
)

const plaintextReply = "-ERR this port speaks TLS\r\n"

// startEchoServer runs an echo server with TLS until the test ends.
func startEchoServer(t *testing.T, k *Reloader, c ClientAuth) (addr string) {
	t.Helper()
	ln := testkit.Listen(t)
	secured := k.Listen(ln, c, plaintextReply)
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := secured.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				_, _ = io.Copy(conn, conn)
				_ = conn.Close()
			})
		}
	})
	t.Cleanup(func() { _ = ln.Close(); serving.Wait() })
	return ln.Addr().String()
}

// dialAndGreet dials, sends a greeting and expects it back.
func dialAndGreet(ctx context.Context, dial func(context.Context) (net.Conn, error)) error {
	c, err := dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	return greet(c)
}

func greet(c net.Conn) error {
	if _, err := io.WriteString(c, "hello"); err != nil {
		return err
	}
	var got [5]byte
	if _, err := io.ReadFull(c, got[:]); err != nil {
		return err
	}
	if string(got[:]) != "hello" {
		return fmt.Errorf("got %q", got)
	}
	return nil
}

// Each client certificate policy accepts exactly the kinds of clients that are listed for it, and a
// refused client gets a hint. filesOf issues a certificate with the given extended key usages; nil
// allows any usage.
func TestClientAuth(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ours, theirs := newTestCA(t, "ours"), newTestCA(t, "theirs")
		server := openReloader(t, Config{Files: ours.filesOf(forNodes), Serves: true})
		withCA := func(f Files) Files { f.CA = writeFiles(t, ours.pem)[0]; return f }
		expired, expiredKey := ours.sign(forNodes, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Second) })
		f := writeFiles(t, expired, expiredKey, ours.pem)
		clients := map[string]Files{
			"none":    {CA: writeFiles(t, ours.pem)[0]},
			"client":  ours.filesOf(forClients),
			"node":    ours.filesOf(forNodes),
			"any use": ours.filesOf(nil),
			"expired": {f[0], f[1], f[2]},
			"foreign": theirs.filesOf(forNodes), // does not trust our CA
		}
		foreign := withCA(theirs.filesOf(forNodes)) // has a certificate from another CA
		accepted := map[ClientAuth][]string{
			NoCert:       {"none", "client", "node", "any use", "expired"},
			OptionalCert: {"none", "client", "node", "any use"},
			RequiredCert: {"client", "node", "any use"},
			NodeCert:     {"node", "any use"},
		}
		for kind, acceptedClients := range accepted {
			addr := startEchoServer(t, server, kind)
			for name, files := range clients {
				k := openReloader(t, Config{Files: files})
				err := dialAndGreet(testkit.Context(t), func(ctx context.Context) (net.Conn, error) { return k.Dial(ctx, addr, "") })
				want := slices.Contains(acceptedClients, name)
				if (err == nil) != want {
					t.Errorf("listener for %d, %s: %v", kind, name, err)
				}
				if err != nil && !strings.Contains(err.Error(), "\nhint: ") {
					t.Errorf("listener for %d, %s: no hint in %q", kind, name, err)
				}
			}
			// A client whose certificate was not signed by its own CA. Open would refuse these
			// files.
			k := &Reloader{cfg: Config{Files: foreign}, dialTCP: testkit.Dialer(t).DialContext}
			m, err := (Files{CA: foreign.CA}).load(false /* serves */)
			if err != nil {
				t.Fatal(err)
			}
			pair, err := tls.LoadX509KeyPair(foreign.Cert, foreign.Key)
			if err != nil {
				t.Fatal(err)
			}
			m.cert = &pair
			m.version = foreign.version()
			k.lastCheck = time.Now().Add(time.Hour) // prevents a reload
			k.loaded.Store(m)
			err = dialAndGreet(testkit.Context(t), func(ctx context.Context) (net.Conn, error) { return k.Dial(ctx, addr, "") })
			if (err == nil) != (kind == NoCert) {
				t.Errorf("listener for %d, a certificate from another CA: %v", kind, err)
			}
		}
	})
}

// The server's certificate must contain Config.Name (config in the table) if that is set, otherwise
// the name that is passed to Dial, or else the dialed host.
func TestNamesAreVerified(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a := newTestCA(t, "a")
		server := openReloader(t, Config{Files: a.filesOf(forNodes, "node1.example", "nodes.example"), Serves: true})
		addr := startEchoServer(t, server, NoCert)
		for _, tt := range []struct {
			config, name string
			ok           bool
		}{
			{"", "", true}, // 127.0.0.1
			{"", "node1.example", true},
			{"", "node2.example", false},
			{"nodes.example", "node2.example", true}, // the address may be anything
			{"nodes.example", "", true},
			{"other.example", "node1.example", false},
		} {
			k := openReloader(t, Config{Files: Files{CA: writeFiles(t, a.pem)[0]}, Name: tt.config})
			err := dialAndGreet(testkit.Context(t), func(ctx context.Context) (net.Conn, error) { return k.Dial(ctx, addr, tt.name) })
			if (err == nil) != tt.ok {
				t.Errorf("%+v: %v", tt, err)
			}
			if err != nil && (!isType[x509.HostnameError](err) || !strings.Contains(err.Error(), "--tls-name")) {
				t.Errorf("%+v: %v", tt, err)
			}
		}
	})
}

// With Config.Name a node's certificate must have that name.
func TestNodesNeedTheName(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a := newTestCA(t, "a")
		server := openReloader(t, Config{Files: a.filesOf(forNodes, "nodes.example"), Serves: true, Name: "nodes.example"})
		addr := startEchoServer(t, server, NodeCert)
		for name, ok := range map[string]bool{"nodes.example": true, "web.example": false} {
			k := openReloader(t, Config{Files: a.filesOf(forNodes, name), Serves: true, Name: "nodes.example"})
			err := dialAndGreet(testkit.Context(t), func(ctx context.Context) (net.Conn, error) { return k.DialNode(ctx, addr) })
			if (err == nil) != ok {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// Listeners require TLS 1.2, and TLS 1.3 between nodes.
func TestVersions(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a := newTestCA(t, "a")
		server := openReloader(t, Config{Files: a.filesOf(forNodes), Serves: true})
		for kind, minimum := range map[ClientAuth]uint16{NoCert: tls.VersionTLS12, RequiredCert: tls.VersionTLS12, NodeCert: tls.VersionTLS13} {
			addr := startEchoServer(t, server, kind)
			for _, v := range []uint16{tls.VersionTLS10, tls.VersionTLS11, tls.VersionTLS12, tls.VersionTLS13} {
				k := openReloader(t, Config{Files: a.filesOf(forNodes), Serves: true})
				err := dialAndGreet(testkit.Context(t), func(ctx context.Context) (net.Conn, error) {
					cfg := k.clientConfig(addr, "")
					cfg.MinVersion, cfg.MaxVersion = v, v
					return k.dial(ctx, addr, cfg)
				})
				if (err == nil) != (v >= minimum) {
					t.Errorf("listener for %d, %s: %v", kind, tls.VersionName(v), err)
				}
			}
		}
	})
}

// When only one side speaks TLS, the client gets an error that says so.
func TestPlainClientsAndServers(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a := newTestCA(t, "a")
		k := openReloader(t, Config{Files: a.filesOf(forNodes), Serves: true})
		c := testkit.Dial(t, startEchoServer(t, k, NoCert))
		if _, err := io.WriteString(c, "*1\r\n$4\r\nPING\r\n"); err != nil {
			t.Fatal(err)
		}
		if got, _ := io.ReadAll(c); string(got) != plaintextReply {
			t.Errorf("without TLS: %q", got)
		}
		for _, reply := range []string{"-ERR unknown command\r\n", ""} { // a server without TLS sends an error, or closes the connection
			ln := testkit.Listen(t)
			done := make(chan struct{})
			go func() {
				defer close(done)
				c, err := ln.Accept()
				if err != nil {
					return
				}
				_, _ = c.Read(make([]byte, 4096))
				_, _ = io.WriteString(c, reply)
				_ = c.Close()
			}()
			_, err := k.Dial(testkit.Context(t), ln.Addr().String(), "")
			if err == nil || (!strings.Contains(err.Error(), "speak TLS: start it with") && !strings.Contains(err.Error(), "does not speak TLS")) {
				t.Errorf("to a server that replies %q: %v", reply, err)
			}
			<-done
			_ = ln.Close()
		}
	})
}

// pipeListener is a listener for in-memory connections.
type pipeListener chan net.Conn

func (p pipeListener) Accept() (net.Conn, error) { return <-p, nil }
func (pipeListener) Close() error                { return nil }
func (pipeListener) Addr() net.Addr              { return &net.UnixAddr{} }

func TestHandshakeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestCA(t, "a")
		var log bytes.Buffer
		k := openReloader(t, Config{Files: a.filesOf(forNodes), Serves: true, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		p := make(pipeListener, 1)
		ln := k.Listen(p, NoCert, plaintextReply)
		for _, first := range []string{"", "\x16\x03\x01\x02\x00"} { // nothing, or the beginning of a handshake
			here, there := net.Pipe()
			p <- there
			in, err := ln.Accept()
			if err != nil {
				t.Fatal(err)
			}
			go func() { _, _ = io.WriteString(here, first) }()
			start := time.Now()
			_, err = in.Read(make([]byte, 1))
			if !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != handshakeTimeout {
				t.Errorf("after %s: %v", time.Since(start), err)
			}
			if _, err := in.Write([]byte("x")); err == nil {
				t.Error("writing succeeded")
			}
			_ = here.Close()
			synctest.Wait()
		}
		if got := testutil.ToFloat64(k.failedHandshakes); got != 2 {
			t.Errorf("%v handshakes failed, not 2", got)
		}
		if n := strings.Count(log.String(), "TLS handshake failed"); n != 2 { // handshakeLogInterval apart
			t.Errorf("%d lines in the log:\n%s", n, &log)
		}
	})
}

// Closing the connection of a client that does not read takes at most closeTimeout.
func TestCloseDoesNotWait(t *testing.T) {
	a := newTestCA(t, "a")
	k := openReloader(t, Config{Files: a.filesOf(forNodes), Serves: true})
	synctest.Test(t, func(t *testing.T) {
		k := openReloader(t, k.cfg)
		p := make(pipeListener, 1)
		ln := k.Listen(p, NoCert, plaintextReply)
		here, there := net.Pipe() // a write waits for its reader
		p <- there
		in, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = in.Read(make([]byte, 1)) }()
		cfg := k.clientConfig("127.0.0.1:1", "")
		cfg.InsecureSkipVerify = true // the certificate is not valid at the fake time
		if err := tls.Client(here, cfg).HandshakeContext(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		start := time.Now()
		_ = in.Close()
		if took := time.Since(start); took > closeTimeout {
			t.Errorf("Close took %s", took)
		}
		_ = here.Close()
	})
}

// FuzzIncoming sends any input to a listener: reading must fail and return nothing.
func FuzzIncoming(f *testing.F) {
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Add([]byte("\x16\x03\x01\x00\x05hello"))
	f.Add([]byte{0x16, 3, 1, 0xff, 0xff})
	t := new(testing.T)
	a := newTestCA(t, "a")
	cert, key := a.sign(forNodes, nil)
	dir := f.TempDir()
	files := Files{dir + "/c", dir + "/k", dir + "/a"}
	for name, text := range map[string][]byte{files.Cert: cert, files.Key: key, files.CA: a.pem} {
		if err := os.WriteFile(name, text, 0o600); err != nil {
			f.Fatal(err)
		}
	}
	k, err := Open(Config{Files: files, Serves: true})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		here, there := net.Pipe()
		p := make(pipeListener, 1)
		p <- there
		in, err := k.Listen(p, RequiredCert, plaintextReply).Accept()
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = io.Copy(io.Discard, here) }()
		go func() { _, _ = here.Write(input); _ = here.Close() }()
		if n, err := in.Read(make([]byte, 1)); n != 0 || err == nil {
			t.Errorf("read %d bytes, %v", n, err)
		}
		_ = in.Close()
	})
}
