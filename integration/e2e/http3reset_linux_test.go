//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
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

// http3Address is a second address of the proxy's machine, which can move to another machine. A
// QUIC server that receives a packet of an unknown connection responds with a stateless reset (RFC
// 9000, section 10.3). The client accepts the reset only if it ends with the connection's 16-byte
// token.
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
	err = p.WaitReady(testkit.Context(t), func(ctx context.Context) error {
		_, err := m.Run(ctx, "pingd health")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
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
	// 0x43 begins a packet with a short header. The following bytes are its connection ID.
	if _, err := socket.WriteToUDPAddrPort(bytes.Repeat([]byte{0x43}, 200), netip.MustParseAddrPort(addr)); err != nil {
		t.Fatal(err)
	}
	n, err := socket.Read(response)
	if err != nil || n < 16 {
		t.Fatalf("no stateless reset from %s: %d bytes, %v", addr, n, err)
	}
	return response[n-16 : n]
}

// http3Client is one connection to http3Address.
type http3Client struct {
	conn   *quic.Conn
	client *http3.ClientConn
}

func dialHTTP3(t *testing.T, from *procs.Machine) http3Client {
	t.Helper()
	transport := &quic.Transport{Conn: udpSocketOn(t, from)}
	t.Cleanup(func() { _ = transport.Close() })
	conn, err := transport.Dial(testkit.Context(t), net.UDPAddrFromAddrPort(netip.MustParseAddrPort(http3Address)),
		&tls.Config{InsecureSkipVerify: true, ServerName: "localhost", NextProtos: []string{http3.NextProtoH3}},
		&quic.Config{HandshakeIdleTimeout: testkit.Patience, MaxIdleTimeout: testkit.Patience})
	if err != nil {
		t.Fatal(err)
	}
	return http3Client{conn: conn, client: new(http3.Transport).NewClientConn(conn)}
}

func (c http3Client) send(t *testing.T, method, path string, body io.Reader) (string, error) {
	req, _ := http.NewRequestWithContext(t.Context(), method, "https://localhost"+path, body)
	resp, err := c.client.RoundTrip(req)
	if err != nil {
		return "", errors.Join(err, context.Cause(c.conn.Context()))
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

func (c http3Client) mustGet(t *testing.T) {
	t.Helper()
	if text, err := c.send(t, http.MethodGet, "/a-page", nil); err != nil || !strings.HasPrefix(text, "ok") {
		t.Fatalf("response %q, error %v", text, err)
	}
}

// expectReset opens a connection and calls replaceProxy. The next request on the connection has to end with
// a stateless reset, and a new connection has to work.
func expectReset(t *testing.T, from *procs.Machine, replaceProxy func()) {
	t.Helper()
	client := dialHTTP3(t, from)
	client.mustGet(t)
	replaceProxy()
	began := time.Now()
	_, err := client.send(t, http.MethodGet, "/a-page", nil)
	if _, reset := errors.AsType[*quic.StatelessResetError](err); !reset {
		t.Fatalf("the request ended with %v, want a stateless reset", err)
	}
	dialHTTP3(t, from).mustGet(t)
	testkit.CheckDuration(t, "the reset and the retried request", time.Since(began), 500*time.Millisecond)
}

// During a hot restart, the new process receives packets of the old process's connections and has
// the same reset key. It must not reset those connections.
func TestHotRestartResetsNoHTTP3Connection(t *testing.T) {
	t.Parallel()
	lan := procs.NewLAN(t)
	h1, client := lan.AddMachine("h1"), lan.AddMachine("client")
	h1.Install(pingdPath(t), "pingd")
	if _, err := h1.Run(testkit.Context(t), "ip address add 10.0.0.100/32 dev eth0"); err != nil {
		t.Fatal(err)
	}
	var listener net.Listener
	if err := client.InNetwork(func() (err error) { listener, err = net.Listen("tcp4", ":8000"); return err }); err != nil {
		t.Fatal(err)
	}
	uploading := make(chan struct{})
	backend := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			close(uploading)
		}
		n, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n)
	})}
	go func() { _ = backend.Serve(listener) }()
	defer backend.Close()

	const flags = "--secret-file=/etc/pingd.secret --proxy-handover=/run/pingd.sock --proxy-grace=1m --shutdown-timeout=2m --timeout-client=1m --route=/upload/=10.0.0.2:8000"
	old := startHTTP3Proxy(t, h1, flags)
	uploader := dialHTTP3(t, client)
	testkit.Eventually(t, "the backend", func() bool { text, _ := uploader.send(t, http.MethodGet, "/upload/", nil); return text == "0" })
	const partSize = 1 << 20
	rest, finish := io.Pipe()
	defer finish.Close()
	response := make(chan string, 1)
	go func() {
		text, err := uploader.send(t, http.MethodPost, "/upload/", io.MultiReader(bytes.NewReader(make([]byte, partSize)), rest))
		response <- fmt.Sprint(text, " ", err)
	}()
	testkit.Eventually(t, "the upload to begin", func() bool {
		select {
		case <-uploading:
			return true
		default:
			return false
		}
	})
	// The second process takes over through --proxy-handover while the upload is half done.
	startHTTP3Proxy(t, h1, flags)
	testkit.Eventually(t, "the new process to take over", func() bool { return strings.Contains(old.Tail(100), "another process has taken over") })
	dialHTTP3(t, client).mustGet(t)
	_, _ = finish.Write(make([]byte, partSize)) // a failure shows in the response
	_ = finish.Close()
	if got, want := <-response, fmt.Sprint(2*partSize, " <nil>"); got != want {
		t.Errorf("the upload got %q, want %q", got, want)
	}
	_ = uploader.conn.CloseWithError(0, "")
	if err := old.Terminated(testkit.Context(t)); err != nil {
		t.Error(err)
	}
}

// A client learns at once that its connection is gone when the proxy was restarted or the address
// moved to another machine, instead of waiting for a timeout. A reset token is valid for one
// address only.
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
	h1.Install(pingdPath(t), "pingd")
	h2.Install(pingdPath(t), "pingd")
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
			t.Errorf("%s sends valid resets for connections to %s", other, http3Address)
		}
	}
	expectReset(t, client, func() {
		run(h1, "ip address delete 10.0.0.100/32 dev eth0")
		run(h2, "ip address add 10.0.0.100/32 dev eth0")
		run(client, "ip neighbour flush all")
	})
}
