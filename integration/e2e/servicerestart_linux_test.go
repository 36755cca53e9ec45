//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// Under the shipped unit, a restart and a package upgrade fail no request on any port of the proxy. A stop,
// a failed start and a change of the settings close the ports.
func TestServiceRestart(t *testing.T) {
	t.Parallel()
	testkit.Need(t, "openssl", "openssl")
	h := newServiceHost(t, procs.NewLAN(t).AddMachine("h1"), packageName+".deb")
	h.run(`cd /etc/pingd
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout site.key -out site.crt -subj /CN=h1 -addext subjectAltName=DNS:h1 -days 90
cat site.crt site.key >site.pem; chgrp pingd site.pem; chmod 640 site.pem
(umask 077; head -c 24 /dev/urandom | base64 >/etc/pingd.secret)`)
	h.writeFile("/etc/pingd.conf", `bind = 0.0.0.0
proxy-addr = :80
proxy-addr = unix:/run/pingd/http.sock
proxy-tls-addr = :443
proxy-http3 = on
proxy-cert = /etc/pingd/site.pem
proxy-tcp = :7000=/app/servers/
proxy-tcp = :7001=127.0.0.1:6379
route = unused.example.org/=/app/unused/
`)
	h.run("systemctl start pingd")
	// wait until the counter has registered
	h.run("curl -fsS --retry 60 --retry-delay 1 --retry-all-errors h1 h1:7000")
	h.run("pingd status") // root needs no flag for the secret

	anyCertificate := func() *tls.Config { return &tls.Config{InsecureSkipVerify: true} } //nolint:gosec // self-signed
	// Visit the counter in the background over every protocol. w.check fails the test if a visit
	// has failed or a number was repeated.
	w := newWorkload(t)
	for name, url := range map[string]string{"HTTP": "http://h1:80/", "TLS": "https://h1:443/", "TCP mode": "http://h1:7000/"} {
		w.repeat(name, 10*time.Millisecond, w.visit(&http.Transport{DialContext: h.lan.Dial, TLSClientConfig: anyCertificate(), DisableKeepAlives: true}, url))
	}
	for name, url := range map[string]string{"keep-alive": "http://h1:80/", "HTTP/2": "https://h1:443/"} {
		transport := &http.Transport{DialContext: h.lan.Dial, TLSClientConfig: anyCertificate(), ForceAttemptHTTP2: true}
		t.Cleanup(transport.CloseIdleConnections)
		w.repeat(name, 10*time.Millisecond, w.visit(transport, url))
	}
	w.repeat("HTTP/3", 30*time.Millisecond, func(ctx context.Context) error {
		var socket net.PacketConn
		if err := h.lan.InNetwork(func() (err error) { socket, err = net.ListenPacket("udp4", ":0"); return err }); err != nil {
			return err
		}
		defer socket.Close()
		settings := anyCertificate()
		settings.NextProtos = []string{http3.NextProtoH3}
		conn, err := quic.Dial(ctx, socket, &net.UDPAddr{IP: net.ParseIP(h.lan.IP), Port: 443}, settings, &quic.Config{HandshakeIdleTimeout: testkit.Patience})
		if err != nil {
			return err
		}
		defer func() { _ = conn.CloseWithError(0, "") }()
		return w.visit(new(http3.Transport).NewClientConn(conn), "https://h1/")(ctx)
	})
	w.check("the start")

	h.run("systemctl restart pingd")
	w.check("a restart")
	h.run(dpkg + "-i /mnt/" + packageName + ".deb")
	w.check("an upgrade")

	// An idle connection does not make new clients wait for the full --proxy-grace.
	idle, err := h.lan.Dial(testkit.Context(t), "tcp", "h1:7001")
	if err != nil {
		t.Fatal(err)
	}
	defer idle.Close()
	_ = idle.SetDeadline(time.Now().Add(testkit.Patience))
	_, _ = io.WriteString(idle, "AUTH "+h.run("cat /etc/pingd.secret")+"\r\n")
	if _, err := idle.Read(make([]byte, 100)); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	h.run("systemctl restart pingd")
	testkit.CheckDuration(t, "a restart with an idle TCP connection", time.Since(began), 8*time.Second)
	w.stop("a restart with an idle TCP connection")
	h.run("curl -fsS --unix-socket /run/pingd/http.sock http://h1/")

	awaitRefusal := func(addr string) {
		t.Helper()
		testkit.Await(t, func(ctx context.Context) error {
			conn, err := h.lan.Dial(ctx, "tcp", addr)
			if errors.Is(err, syscall.ECONNREFUSED) {
				return nil
			}
			if err == nil {
				err = errors.Join(fmt.Errorf("%s accepts connections", addr), conn.Close())
			}
			return err
		})
	}

	// Port 80 moves from all addresses to one, and port 443 is no longer needed.
	h.writeFile("/etc/pingd.conf", "bind = 0.0.0.0\nproxy-addr = "+h.lan.IP+":80\n")
	h.run("systemctl restart pingd; curl -fsS h1")
	awaitRefusal("127.0.0.1:80")
	awaitRefusal("h1:443")

	h.run("systemctl restart pingd; systemctl stop pingd")
	awaitRefusal("h1:80")

	// The ports are closed even while systemd keeps restarting a program that fails.
	h.run("systemctl start pingd; ln -sf /bin/false /usr/bin/pingd; systemctl restart pingd || true")
	awaitRefusal("h1:80")
}
