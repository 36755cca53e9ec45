//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

const http3Address = "10.0.0.100:8443"

// startHTTP3Proxy starts a proxy that listens on all addresses of m, and waits until it serves.
func startHTTP3Proxy(t *testing.T, m *procs.Machine, flags string) *procs.Process {
	t.Helper()
	m.WriteFile("/etc/pingd.secret", "the-secret-of-both-proxies", 0o600)
	p, err := m.Start(t.Context(), "pingd", "pingd --role=proxy --proxy-tls-addr=0.0.0.0:8443 --proxy-cert=self-signed "+
		"--proxy-http3=on --route='/ answer=200:ok' --data=/var/lib/pingd "+flags)
	if err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, func(ctx context.Context) error {
		_, err := m.Run(ctx, "pingd health "+flags)
		return err
	})
	return p
}

func udpSocketOn(t *testing.T, m *procs.Machine) (socket *net.UDPConn) {
	t.Helper()
	if err := m.InNetwork(func() (err error) { socket, err = net.ListenUDP("udp4", nil); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = socket.Close() })
	return socket
}

// resetToken returns the token of the stateless reset that addr sends for a fixed connection ID.
func resetToken(t *testing.T, from *procs.Machine, addr string) []byte {
	t.Helper()
	socket, response := udpSocketOn(t, from), make([]byte, 1500)
	_ = socket.SetDeadline(time.Now().Add(testkit.Patience))
	if _, err := socket.WriteToUDPAddrPort(bytes.Repeat([]byte{0x43}, 200), netip.MustParseAddrPort(addr)); err != nil {
		t.Fatal(err)
	}
	n, err := socket.Read(response)
	if err != nil || n < 16 {
		t.Fatalf("no stateless reset from %s: %d bytes, %v", addr, n, err)
	}
	return response[n-16 : n]
}

// expectReset opens a connection to http3Address and calls replaceProxy. The next request on the connection has
// to end with a stateless reset, and a new connection has to work.
func expectReset(t *testing.T, from *procs.Machine, replaceProxy func()) {
	t.Helper()
	transport := &quic.Transport{Conn: udpSocketOn(t, from)}
	defer transport.Close()
	connect := func() *quic.Conn {
		conn, err := transport.Dial(testkit.Context(t), net.UDPAddrFromAddrPort(netip.MustParseAddrPort(http3Address)),
			&tls.Config{InsecureSkipVerify: true, ServerName: "localhost", NextProtos: []string{http3.NextProtoH3}},
			&quic.Config{HandshakeIdleTimeout: testkit.Patience, MaxIdleTimeout: testkit.Patience})
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	get := func(client *http3.ClientConn) error {
		req, _ := http.NewRequestWithContext(testkit.Context(t), http.MethodGet, "https://localhost/a-page", nil)
		resp, err := client.RoundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		_, err = io.ReadAll(resp.Body)
		return err
	}
	conn := connect()
	client := new(http3.Transport).NewClientConn(conn)
	if err := get(client); err != nil {
		t.Fatal(err)
	}
	replaceProxy()
	began := time.Now()
	err := get(client)
	if _, reset := errors.AsType[*quic.StatelessResetError](errors.Join(err, context.Cause(conn.Context()))); !reset {
		t.Fatalf("the request ended with %v, want a stateless reset", err)
	}
	if err := get(new(http3.Transport).NewClientConn(connect())); err != nil {
		t.Fatal(err)
	}
	testkit.CheckDuration(t, "the reset and the repeated request", time.Since(began), 500*time.Millisecond)
}

func TestHTTP3StatelessReset(t *testing.T) {
	t.Parallel()
	const withSecret = "--secret-file=/etc/pingd.secret"
	lan := procs.NewLAN(t)
	h1, h2, client := lan.AddMachine("h1"), lan.AddMachine("h2"), lan.AddMachine("client")
	run := func(m *procs.Machine, script ...string) {
		t.Helper()
		if _, err := m.Run(testkit.Context(t), strings.Join(script, "\n")); err != nil {
			t.Fatal(err)
		}
	}
	h1.Install(pingd(t), "pingd")
	h2.Install(pingd(t), "pingd")
	run(h1, "ip address add 10.0.0.100/32 dev eth0")

	for _, flags := range []string{"", withSecret} {
		proxy := startHTTP3Proxy(t, h1, flags)
		expectReset(t, client, func() {
			_ = proxy.Kill()
			proxy = startHTTP3Proxy(t, h1, flags)
		})
		_ = proxy.Kill()
	}

	startHTTP3Proxy(t, h1, withSecret)
	startHTTP3Proxy(t, h2, withSecret)
	token := resetToken(t, client, http3Address)
	for _, other := range []string{"10.0.0.1:8443", "10.0.0.2:8443"} {
		if bytes.Equal(resetToken(t, client, other), token) {
			t.Errorf("%s hands out resets for connections to %s", other, http3Address)
		}
	}
	expectReset(t, client, func() {
		run(h1, "ip address delete 10.0.0.100/32 dev eth0")
		run(h2, "ip address add 10.0.0.100/32 dev eth0")
		run(client, "ip neighbour flush all")
	})
}
