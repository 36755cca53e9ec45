package rawconn

import (
	"bytes"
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
	"testing"
	"time"

	"pingd/integration/testkit"
)

// carrierOf returns a Carrier for c. A Carrier is the net.Conn underneath a TLS connection, and can
// combine several writes into one. Unlike NewCarrier, carrierOf also accepts a connection without
// raw system calls, such as a simulated connection.
func carrierOf(c *Conn) *Carrier {
	if carrier := NewCarrier(c); carrier != nil {
		return carrier
	}
	return &Carrier{Conn: c.Conn, conn: c}
}

// tlsPair returns the server's and the client's end of a TLS connection. The server's end uses a
// Carrier.
func tlsPair(t *testing.T) (*Conn, *tls.Conn) {
	t.Helper()
	c, peer := pair(t) // the two ends of a TCP connection
	carrier := carrierOf(c)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"a"}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	server := tls.Server(carrier, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
	client := tls.Client(peer, &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // made for this test
	failed := make(chan error, 1)
	go func() { failed <- client.Handshake() }()
	if err := server.Handshake(); err != nil {
		t.Fatal(err)
	}
	if err := <-failed; err != nil {
		t.Fatal(err)
	}
	return New(server), client
}

// TestOverCarrier: data of all sizes arrives in both directions, and the connection still works after a read
// has timed out.
func TestOverCarrier(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		c, client := tlsPair(t)
		buf := make([]byte, 100)
		if _, err := c.Read(buf, deadlineIn(30*time.Millisecond)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("nothing to read: %v", err)
		}
		done := make(chan struct{})
		go func() { defer close(done); _, _ = io.Copy(client, io.LimitReader(client, 1+20<<10+300<<10)) }() // an echo
		for _, size := range []int{1, 20 << 10, 300 << 10} {
			sent := bytes.Repeat([]byte{byte(size), 7, byte(size >> 8)}, size/3+1)[:size]
			wrote := make(chan error, 1)
			go func() { wrote <- c.Write(sent, testkit.Patience) }()
			got := make([]byte, size)
			for n := 0; n < size; {
				m, err := c.Read(got[n:], deadlineIn(testkit.Patience))
				if err != nil {
					t.Fatalf("%d bytes of %d: %v", n, size, err)
				}
				n += m
			}
			if err := <-wrote; err != nil || !bytes.Equal(got, sent) {
				t.Errorf("%d bytes: %v, the same: %v", size, err, bytes.Equal(got, sent))
			}
		}
		<-done
		c.Interrupt()
		if _, err := c.Read(buf, deadlineIn(testkit.Patience)); !errors.Is(err, ErrInterrupted) {
			t.Error(err)
		}
		c.Resume()
		if _, err := client.Write([]byte("still here")); err != nil {
			t.Fatal(err)
		}
		if n, err := c.Read(buf, deadlineIn(testkit.Patience)); string(buf[:n]) != "still here" {
			t.Errorf("%q, %v", buf[:n], err)
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		if n, err := client.Read(buf); n != 0 || err != io.EOF {
			t.Errorf("%d, %v after a proper end", n, err)
		}
	})
}

// TestCarrierStalls: a write fails if the client reads nothing.
func TestCarrierStalls(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		c, _ := tlsPair(t)
		began := time.Now()
		err := c.Write(make([]byte, 64<<20), 50*time.Millisecond) // more than the sockets buffer
		if !timedOut(t, err, time.Since(began), 50*time.Millisecond) {
			t.Errorf("%v after %v", err, time.Since(began))
		}
		c.Abort()
	})
}

// TestCarrierBuffersWrites: several writes of TLS become one.
func TestCarrierBuffersWrites(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		c, peer := pair(t)
		carrier := carrierOf(c)
		var _ net.Conn = carrier
		carrier.startBuffering(testkit.Patience)
		for _, part := range []string{"one ", "and ", "the other"} {
			if n, err := carrier.Write([]byte(part)); n != len(part) || err != nil {
				t.Fatal(n, err)
			}
		}
		_ = peer.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
		buf := make([]byte, 100)
		if n, err := peer.Read(buf); err == nil {
			t.Errorf("%q has been sent already", buf[:n])
		}
		_ = peer.SetReadDeadline(time.Now().Add(testkit.Patience))
		if err := carrier.finishBuffering(); err != nil {
			t.Fatal(err)
		}
		if n, err := peer.Read(buf); string(buf[:n]) != "one and the other" {
			t.Errorf("%q, %v", buf[:n], err)
		}
		// Later writes are sent at once.
		if _, err := carrier.Write([]byte("at once")); err != nil {
			t.Fatal(err)
		}
		if n, err := peer.Read(buf); string(buf[:n]) != "at once" {
			t.Errorf("%q, %v", buf[:n], err)
		}
		if carrier.buffered != nil {
			t.Error("the write buffer was not released")
		}
	})
}
