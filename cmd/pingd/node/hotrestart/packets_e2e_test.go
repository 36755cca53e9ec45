//go:build e2e

package hotrestart

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"golang.org/x/net/ipv4"

	"pingd/integration/testkit"
)

// patientQUIC keeps QUIC's timeouts from ending a connection on a loaded machine.
var patientQUIC = &quic.Config{HandshakeIdleTimeout: testkit.Patience, MaxIdleTimeout: testkit.Patience}

// serveQUIC responds to each stream on p with name.
func serveQUIC(t *testing.T, p *Packets, name string) (stop func()) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	tmpl := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	tr := &quic.Transport{Conn: p, ConnectionIDGenerator: p}
	ln, err := tr.Listen(&tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, NextProtos: []string{"x"}}, patientQUIC)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for {
			conn, err := ln.Accept(context.Background())
			if err != nil {
				return
			}
			go func() {
				for {
					s, err := conn.AcceptStream(context.Background())
					if err != nil {
						return
					}
					_, _ = io.WriteString(s, name)
					_ = s.Close()
				}
			}()
		}
	}()
	return func() { _ = tr.Close(); _ = p.Close() }
}

// After two restarts, the first process still has a connection. Each connection stays with its
// process, and new connections go to the newest process.
func TestPackets(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	first, err := ListenPackets(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := first.LocalAddr().String()
	dial := func() *quic.Conn {
		conn, err := quic.DialAddr(t.Context(), addr, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"x"}}, patientQUIC) //nolint:gosec // the certificate is self-signed
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.CloseWithError(0, "") })
		return conn
	}
	conns := map[string]*quic.Conn{}
	check := func() {
		t.Helper()
		for name, conn := range conns {
			s, err := conn.OpenStream()
			if err != nil {
				t.Fatal(err)
			}
			_, _ = s.Write([]byte("?"))
			_ = s.SetReadDeadline(time.Now().Add(testkit.Patience))
			if got, err := io.ReadAll(s); string(got) != name {
				t.Errorf("got %q from %s, %v", got, name, err)
			}
		}
	}
	defer serveQUIC(t, first, "first")()
	conns["first"] = dial()
	check()
	current, ln := first, testkit.Listen(t)
	for _, next := range []string{"second", "third"} {
		o, err := NewOffer(map[string]net.Listener{"web": ln}, map[string]*Packets{"web": current})
		if err != nil {
			t.Fatal(err)
		}
		if err := o.Listen(path); err != nil {
			t.Fatal(err)
		}
		taken := make(chan bool, 1)
		go func() { taken <- o.Run(t.Context()) }()
		// A failed takeover changes nothing.
		i, err := Take(t.Context(), path)
		if err != nil || i.Packets("127.0.0.1:1") != nil {
			t.Fatal(err)
		}
		i.Close()
		check()
		i, err = Take(t.Context(), path)
		if err != nil {
			t.Fatal(err)
		}
		current = i.Packets(addr)
		if current == nil {
			t.Fatal("the UDP socket was not inherited")
		}
		defer serveQUIC(t, current, next)()
		if err := i.Done(); err != nil || !<-taken {
			t.Fatal("not taken over", err)
		}
		o.Close()
		conns[next] = dial()
		check()
	}
}

// Packets that arrive after the takeover are left to the next process, even if this process was
// about to read an earlier packet. yieldSocket is the takeover: from then on, p reads only the
// relay, a socket pair whose other end belongs to the next process. Packet 1 is sent before the
// takeover, and packet 2 after it.
//
// This test and the next two look for races, so they repeat their scenario. A deadline in 1970
// interrupts a read.
func TestPacketsAfterTakeover(t *testing.T) {
	for range 1000 {
		p, err := ListenPackets(t.Context(), "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		here, fd, err := newRelay()
		if err != nil {
			t.Fatal(err)
		}
		next, err := unixConn(fd)
		if err != nil {
			t.Fatal(err)
		}
		client, err := net.Dial("udp", p.LocalAddr().String())
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan byte, 1)
		go func() {
			last := byte(0)
			for {
				ms := []ipv4.Message{{Buffers: [][]byte{make([]byte, 9)}}, {Buffers: [][]byte{make([]byte, 9)}}}
				n, err := p.ReadBatch(ms, 0)
				if err != nil {
					ended <- last
					return
				}
				last = ms[n-1].Buffers[0][0]
			}
		}()
		_, _ = client.Write([]byte{1})
		p.yieldSocket(here)
		_, _ = client.Write([]byte{2})
		_ = p.SetReadDeadline(time.Unix(1, 0))
		if last := <-ended; last == 2 {
			t.Fatal("it read a packet of the next process")
		}
		_, _, _ = client.Close(), next.Close(), p.Close()
	}
}

// The next process has exited before this process yields the socket to it.
func TestPacketsWhenSuccessorHasExited(t *testing.T) {
	for range 1000 {
		p, err := ListenPackets(t.Context(), "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		here, fd, err := newRelay()
		if err != nil {
			t.Fatal(err)
		}
		_ = syscall.Close(fd)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			_, _ = p.ReadBatch([]ipv4.Message{{Buffers: [][]byte{make([]byte, 9)}}}, 0)
		}()
		p.yieldSocket(here)
		_ = p.SetReadDeadline(time.Unix(1, 0))
		<-ended
		_ = p.Close()
	}
}

// This process stops reading at the moment when the next process exits.
func TestPacketsEndWithTheNextProcess(t *testing.T) {
	for i := range 1000 {
		p, err := ListenPackets(t.Context(), "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		here, fd, err := newRelay()
		if err != nil {
			t.Fatal(err)
		}
		next, err := unixConn(fd)
		if err != nil {
			t.Fatal(err)
		}
		p.yieldSocket(here)
		ended := make(chan error, 1)
		go func() {
			_, err := p.ReadBatch([]ipv4.Message{{Buffers: [][]byte{make([]byte, 1500)}}}, 0)
			ended <- err
		}()
		time.Sleep(time.Duration(i%4) * 10 * time.Microsecond)
		_ = next.Close()
		// vary the timing
		for until := time.Now().Add(time.Duration(i) * 50 * time.Nanosecond); time.Now().Before(until); {
		}
		_ = p.SetReadDeadline(time.Unix(1, 0))
		select {
		case err := <-ended:
			if !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatal(err)
			}
		case <-time.After(testkit.Patience):
			t.Fatal("ReadBatch did not return")
		}
		_ = p.Close()
	}
}
