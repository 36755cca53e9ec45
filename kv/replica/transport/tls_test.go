package transport

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// certificate returns a TLS configuration with a self-signed certificate. It verifies no
// certificates, because that is not the job of this package.
func certificate(t *testing.T) *tls.Config {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, InsecureSkipVerify: true,
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
	}
}

// startTLS is like startBus, but with TLS.
func startTLS(t *testing.T, id Identity, secret string) (*Bus, string) {
	t.Helper()
	b, addr := startBus(t, id, secret, func(c *Config) {
		cfg := certificate(t)
		c.Listener = tls.NewListener(c.Listener, cfg)
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := testkit.Dialer(t)(ctx, addr)
			if err != nil {
				return nil, err
			}
			client := tls.Client(conn, cfg)
			if err := client.HandshakeContext(ctx); err != nil {
				_ = conn.Close()
				return nil, err
			}
			return client, nil
		}
	})
	return b, addr
}

func TestHandshakeOverTLS(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a, _ := startTLS(t, Identity{Cluster: "c", Name: "a", Instance: "1"}, "s")
		_, addr := startTLS(t, Identity{Cluster: "c", Name: "b", Instance: "2"}, "s")
		cl, err := a.Connect(testkit.Context(t), addr, Forward)
		if err != nil || cl.Peer.Name != "b" {
			t.Fatal(err)
		}
		defer cl.Close()
		if reply, err := cl.Call(testkit.Context(t), 1, []byte("hello")); err != nil || string(reply) != "a:hello" {
			t.Errorf("%q %v", reply, err)
		}
		wrong, _ := startTLS(t, Identity{Cluster: "c", Name: "w", Instance: "3"}, "S")
		if _, _, err := wrong.Dial(testkit.Context(t), addr, Forward); !errors.Is(err, ErrSecret) {
			t.Errorf("another secret: %v", err)
		}
	})
}

// A man in the middle, with a certificate that both nodes accept, relays the handshake. Without the
// secret, the relayed handshake must fail.
func TestProofsCannotBeRelayed(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a, _ := startTLS(t, Identity{Cluster: "c", Name: "a", Instance: "1"}, "s")
		_, addr := startTLS(t, Identity{Cluster: "c", Name: "b", Instance: "2"}, "s")
		cfg := certificate(t)
		plain := testkit.Listen(t)
		out := tls.Client(testkit.Dial(t, addr), cfg)
		middle := tls.NewListener(plain, cfg)
		done := make(chan struct{})
		go func() {
			defer close(done)
			in, err := middle.Accept()
			if err != nil {
				return
			}
			defer in.Close()
			if err := out.Handshake(); err != nil {
				t.Error(err)
				return
			}
			defer out.Close()
			back := make(chan struct{})
			go func() { defer close(back); _, _ = io.Copy(in, out) }()
			_, _ = io.Copy(out, in)
			_ = out.Close()
			<-back
		}()
		if _, _, err := a.Dial(testkit.Context(t), plain.Addr().String(), Forward); !errors.Is(err, ErrSecret) {
			t.Errorf("relayed handshake: %v", err)
		}
		_ = middle.Close()
		<-done
	})
}

// lineWriter sends each line of a log to a channel.
type lineWriter chan string

func (l lineWriter) Write(b []byte) (int, error) {
	l <- string(b)
	return len(b), nil
}

func TestOneSideWithoutTLS(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		logged := make(chan string, 10)
		without, addr := startBus(t, Identity{Cluster: "c", Name: "a", Instance: "1"}, "s", func(c *Config) {
			c.Logger = slog.New(slog.NewTextHandler(lineWriter(logged), nil))
		})
		with, _ := startTLS(t, Identity{Cluster: "c", Name: "b", Instance: "2"}, "s")
		if _, _, err := with.Dial(testkit.Context(t), addr, Control); err == nil {
			t.Error("a node with TLS reached one without")
		}
		if line := <-logged; !strings.Contains(line, "refused bus connection") || !strings.Contains(line, "speaks TLS") {
			t.Errorf("log: %s", line)
		}

		// A listener with TLS responds to a dialer without TLS with one byte.
		ln := testkit.Listen(t)
		go func() {
			c, err := ln.Accept()
			if err == nil {
				_, _ = io.ReadFull(c, make([]byte, 5))
				_, _ = io.WriteString(c, WantsTLS)
				_ = c.Close()
			}
		}()
		_, _, err := without.Dial(testkit.Context(t), ln.Addr().String(), Control)
		if !errors.Is(err, ErrTLS) || !strings.Contains(err.Error(), "hint: ") {
			t.Errorf("dialing a TLS listener without TLS: %v, want ErrTLS with a hint", err)
		}
	})
}
