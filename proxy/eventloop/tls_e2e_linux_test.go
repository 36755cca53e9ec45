//go:build e2e && (amd64 || arm64)

package eventloop

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/proxy/rawconn"
)

// tlsPair returns both ends of a TLS connection after the handshake, each with the connection
// underneath it.
func tlsPair(t *testing.T) (server *tls.Conn, carrier *rawconn.Carrier, client *tls.Conn, tcp *net.TCPConn) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"a"}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	ln := testkit.Listen(t)
	defer ln.Close()
	a := testkit.Dial(t, ln.Addr().String())
	_ = a.SetDeadline(time.Now().Add(testkit.Patience))
	b, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	carrier = rawconn.NewCarrier(rawconn.New(b))
	server = tls.Server(carrier, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
	client = tls.Client(a, &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // made for this test
	failed := make(chan error, 1)
	go func() { failed <- client.Handshake() }()
	if err := server.Handshake(); err != nil {
		t.Fatal(err)
	}
	if err := <-failed; err != nil {
		t.Fatal(err)
	}
	return server, carrier, client, a.(*net.TCPConn)
}

// dialTLS connects a TLS client to the engine. It does the work of package perconn: it performs the
// handshake, takes a slot of the Gate, which limits the number of clients, and passes the
// connection to Admit.
func (l *testEngine) dialTLS() (*tls.Conn, *net.TCPConn) {
	l.t.Helper()
	server, carrier, client, tcp := tlsPair(l.t)
	if !l.gate.TryEnter() {
		l.t.Fatal("the Gate has no free slot")
	}
	l.gate.Accepted()
	if !l.engine.Admit(server, carrier, netip.MustParseAddr("192.0.2.7"), nil, nil) {
		l.t.Fatal("not admitted")
	}
	return client, tcp
}

// patternBackend starts a backend that responds to one request on each connection with size bytes,
// whose values depend on their position.
func patternBackend(t *testing.T, size int) string {
	t.Helper()
	ln := testkit.Listen(t)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				defer c.Close()
				if n, _ := c.Read(make([]byte, 4096)); n > 0 {
					_, _ = fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", size)
					_, _ = c.Write(pattern(size))
				}
			})
		}
	})
	t.Cleanup(func() { _ = ln.Close(); wg.Wait() })
	return ln.Addr().String()
}

func pattern(size int) []byte {
	p := make([]byte, size)
	for i := range p {
		p[i] = byte(i ^ i>>8 ^ i>>16)
	}
	return p
}

// TestTLSSlowReader: a client that reads late and little at a time gets all bytes in order, although the
// socket takes only parts of the encrypted data.
func TestTLSSlowReader(t *testing.T) {
	const size = 6 << 20
	l := newTestEngine(t, 1 /* loops */, nil, patternBackend(t, size))
	c, tcp := l.dialTLS()
	_ = tcp.SetReadBuffer(64 << 10)
	if _, err := io.WriteString(c, "GET /x HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	time.Sleep(50 * time.Millisecond) // until the socket is full
	got, err := io.ReadAll(c)
	_, body, _ := bytes.Cut(got, []byte("\r\n\r\n"))
	if err != nil || !bytes.Equal(body, pattern(size)) {
		t.Errorf("%d of %d bytes, %v", len(body), size, err)
	}
	_ = c.Close()
	l.awaitIdle()
}

// TestTLSInvalidRecords: invalid TLS records end only their own connection, both between requests and
// in the middle of the headers.
func TestTLSInvalidRecords(t *testing.T) {
	l := newTestEngine(t, 1 /* loops */, nil, echoBackend(t))
	other, _ := l.dialTLS()
	for _, before := range []string{"", "GET /x HT", "POST /x HTTP/1.1\r\nHost: h\r\nConte"} {
		c, tcp := l.dialTLS()
		if _, err := io.WriteString(c, before); before != "" && err != nil {
			t.Fatal(err)
		}
		// The header of a record with 31 bytes of application data, which cannot be decrypted.
		_, _ = tcp.Write([]byte("\x17\x03\x03\x00\x1fthis is not what they agreed on"))
		if _, err := io.ReadAll(c); err == nil {
			t.Errorf("after %q: the connection ended without an error", before)
		}
		_ = c.Close()
	}
	_, _ = io.WriteString(other, "GET /still HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
	if got, err := io.ReadAll(other); err != nil || !strings.HasSuffix(string(got), "/still") {
		t.Errorf("%q, %v", got, err)
	}
	_ = other.Close()
	l.awaitIdle()
}

// TestTLSCloseNotify: several requests in one record are all served, and both sides end with
// close_notify. After the shutdown, Admit accepts no client.
func TestTLSCloseNotify(t *testing.T) {
	l := newTestEngine(t, 2 /* loops */, nil, echoBackend(t))
	c, _ := l.dialTLS()
	var three string
	for _, path := range []string{"/a", "/b", "/c"} {
		three += "GET " + path + " HTTP/1.1\r\nHost: h\r\n\r\n"
	}
	_, _ = io.WriteString(c, three)
	_ = c.CloseWrite()
	got, err := io.ReadAll(c)
	if err != nil || strings.Count(string(got), "HTTP/1.1 200 OK") != 3 || !strings.HasSuffix(string(got), "/c") {
		t.Errorf("%q, %v", got, err)
	}
	_ = c.Close()
	l.awaitIdle()

	idle, _ := l.dialTLS()
	late, carrier, _, _ := tlsPair(t)
	l.stop()
	if b, err := io.ReadAll(idle); len(b) != 0 || err != nil {
		t.Errorf("%q, %v at the end", b, err)
	}
	if l.engine.Admit(late, carrier, netip.Addr{}, nil, nil) {
		t.Error("admitted after the end")
	}
	_ = late.Close()
}

// TestTLSEngineSwitch: a WebSocket upgrade moves the TLS connection to package perconn, together
// with the part of the request that was read. The test's stand-in for perconn writes "adopted" to
// the client, and sends the bytes that it was given to the channel adopted.
func TestTLSEngineSwitch(t *testing.T) {
	l := newTestEngine(t, 1 /* loops */, nil, echoBackend(t))
	c, _ := l.dialTLS()
	request := "GET /ws HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nand more"
	_, _ = io.WriteString(c, request)
	got, err := io.ReadAll(c)
	if string(got) != "adopted" || (err != nil && !errors.Is(err, io.ErrUnexpectedEOF)) {
		t.Errorf("%q, %v", got, err)
	}
	if got := <-l.adopted; got != request {
		t.Errorf("adopted with %q", got)
	}
}
