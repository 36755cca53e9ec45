//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	be "encoding/binary"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// startDNS starts a DNS server on TCP that resolves every name to 127.0.0.1, and returns its
// address.
func startDNS(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				defer conn.Close()
				_ = conn.SetDeadline(time.Now().Add(10 * time.Second)) // pebble closes the connection after each query
				for answerDNS(conn) == nil {
				}
			})
		}
	})
	t.Cleanup(func() { _ = ln.Close(); wg.Wait() })
	return ln.Addr().String()
}

// answerDNS answers one query (RFC 1035 section 4.2.2).
func answerDNS(conn net.Conn) error {
	length := make([]byte, 2)
	if _, err := io.ReadFull(conn, length); err != nil {
		return err
	}
	text := make([]byte, be.BigEndian.Uint16(length))
	if _, err := io.ReadFull(conn, text); err != nil {
		return err
	}
	var m dnsmessage.Message
	if err := m.Unpack(text); err != nil {
		return err
	}
	m.Response, m.Additionals = true, nil
	for _, q := range m.Questions {
		if q.Type == dnsmessage.TypeA {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Type: q.Type, Class: q.Class, TTL: 1},
				Body:   &dnsmessage.AResource{A: [4]byte{127, 0, 0, 1}},
			})
		}
	}
	response, err := m.Pack()
	if err != nil {
		return err
	}
	_, err = conn.Write(append(be.BigEndian.AppendUint16(nil, uint16(len(response))), response...))
	return err
}

// startCA starts Pebble, an ACME server for tests. Pebble validates http-01 challenges at the port
// of httpChallengeAddr, and tls-alpn-01 challenges at the port of tlsChallengeAddr, both on
// 127.0.0.1. extraSettings is appended to its JSON configuration. startCA returns the URL of the
// ACME directory and the file with Pebble's certificate.
func startCA(t *testing.T, lab *procs.Lab, httpChallengeAddr, tlsChallengeAddr, extraSettings string) (url, root string, p *procs.Process) {
	t.Helper()
	path := testkit.Need(t, "pebble", "(none: go install github.com/letsencrypt/pebble/v2/cmd/pebble@v2.10.1)")
	dir, err := lab.Dir("authority")
	if err != nil {
		t.Fatal(err)
	}
	if root, err = thirdparty.Certificate(dir); err != nil {
		t.Fatal(err)
	}
	var addrs [2]string
	for i := range addrs {
		if addrs[i], err = lab.Addr(); err != nil {
			t.Fatal(err)
		}
	}
	_, port, _ := strings.Cut(httpChallengeAddr, ":")
	_, portTLS, _ := strings.Cut(tlsChallengeAddr, ":")
	conf := fmt.Sprintf(`{"pebble": {"listenAddress": %q, "managementListenAddress": %q, "certificate": %q, "privateKey": %q, "httpPort": %s, "tlsPort": %s%s}}`,
		addrs[0], addrs[1], root, root, port, portTLS, extraSettings)
	file := filepath.Join(dir, "pebble.json")
	if err := os.WriteFile(file, []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	p, err = lab.Start(testkit.Context(t), procs.Spec{
		Name: "authority", Path: path, Args: []string{"-config", file, "-dnsserver", startDNS(t)}, Env: []string{"PEBBLE_VA_NOSLEEP=1"},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := p.WaitReady(testkit.Context(t), procs.Listens(addrs[0])); err != nil {
		t.Fatal(err)
	}
	return "https://" + addrs[0] + "/dir", root, p
}

// presentedCert returns the certificate that a proxy presents for a host name.
func presentedCert(ctx context.Context, addr, name string) (*x509.Certificate, error) {
	d := tls.Dialer{Config: &tls.Config{ServerName: name, InsecureSkipVerify: true}} //nolint:gosec // the CA exists only in this test
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0], nil
}

// Proxies share the certificates that they obtain through ACME, so that they do not exhaust the
// CA's rate limits. A certificate is ordered once, whichever proxy the CA connects to, and a proxy
// that starts later uses it too.
func TestACMECertificates(t *testing.T) {
	t.Parallel()
	lab := procs.ForTest(t)
	challengeAddr, err := lab.Addr()
	if err != nil {
		t.Fatal(err)
	}
	directory, root, _ := startCA(t, lab, challengeAddr, ":1" /* no TLS challenge */, "" /* no extra settings */)
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("correct horse battery staple"), 0o600); err != nil {
		t.Fatal(err)
	}
	names := []string{"shop.example.org", "www.example.org"}
	// start starts a proxy that trusts the CA. join is the store's address, or empty for the store
	// itself.
	start := func(name, roles, join string, extraArgs ...string) (p *singleProcess, tlsAddr string) {
		t.Helper()
		if tlsAddr, err = lab.Addr(); err != nil {
			t.Fatal(err)
		}
		args := []string{
			"--secret-file=" + secret, "--backend=127.0.0.1:9", "--proxy-tls-addr=" + tlsAddr, "--proxy-acme=" + strings.Join(names, ","),
			"--proxy-acme-directory=" + directory, "--proxy-acme-email=ops@example.org",
		}
		if join != "" {
			args = append(args, "--join="+join)
		}
		args = append(args, extraArgs...)
		return startUnder(t, lab, []string{"/usr/bin/env", "SSL_CERT_FILE=" + root}, name, roles, args...), tlsAddr
	}
	store, err := lab.Addr()
	if err != nil {
		t.Fatal(err)
	}
	// The CA always connects to the second proxy.
	second, secondAddr := start("p2", "proxy", store, "--proxy-addr="+challengeAddr)
	if err := second.WaitReady(testkit.Context(t), procs.Listens(challengeAddr)); err != nil {
		t.Fatal(err)
	}
	first, firstAddr := start("p1", "store,proxy", "", "--redis-addr="+store)
	var serial string
	for _, name := range names {
		// A failed order is retried after a minute.
		ctx := testkit.Context(t)
		err := testkit.Poll(ctx, func(ctx context.Context) error {
			one, err := presentedCert(ctx, firstAddr, name)
			if err != nil {
				return err
			}
			two, err := presentedCert(ctx, secondAddr, name)
			if err == nil && (one.VerifyHostname(name) != nil || !one.Equal(two)) {
				err = fmt.Errorf("the proxies present %v and %v for %s", one.DNSNames, two.DNSNames, name)
			}
			serial = fmt.Sprint(one.SerialNumber)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	_, thirdAddr := start("p3", "proxy", store)
	testkit.Await(t, func(ctx context.Context) error {
		c, err := presentedCert(ctx, thirdAddr, names[1])
		if err == nil && fmt.Sprint(c.SerialNumber) != serial {
			err = errors.New("the third proxy presents a different certificate")
		}
		return err
	})
	if err := second.Terminate(testkit.Context(t)); err != nil {
		t.Error(err)
	}
	// Private keys are encrypted in the store.
	for _, key := range []string{"account", "cert/" + names[0]} {
		text := redisCLI(t, store, "-a", "correct horse battery staple", "--no-auth-warning", "GET", "/pingd/proxy/acme/"+key)
		if block, _ := pem.Decode([]byte(text)); block != nil || !strings.HasPrefix(text, "sealed:") {
			t.Errorf("%s is not encrypted: %.40s", key, text)
		}
	}
	checkCertificateStatus(t, first.Admin, names)
}

// A site that the CA can reach only on the TLS port gets its certificate through tls-alpn-01. Every
// proxy presents the challenge certificate, and only to the CA. In this test the CA also requires
// an external account binding, and the certificate is renewed when its renewal time has come.
func TestACMEOverTLS(t *testing.T) {
	t.Parallel()
	lab := procs.ForTest(t)
	const name = "shop.example.org"
	var addrs [3]string
	for i := range addrs {
		var err error
		if addrs[i], err = lab.Addr(); err != nil {
			t.Fatal(err)
		}
	}
	challengeAddr, otherAddr, store := addrs[0], addrs[1], addrs[2]
	const mac = "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W"
	directory, root, ca := startCA(t, lab, ":1" /* no HTTP challenge */, challengeAddr, `, "externalAccountBindingRequired": true, "externalAccountMACKeys": {"kid-1": "`+mac+`"}`)
	binding := filepath.Join(t.TempDir(), "eab")
	if err := os.WriteFile(binding, []byte("kid-1\n"+mac+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"--backend=127.0.0.1:9", "--proxy-acme=" + name, "--proxy-acme-directory=" + directory, "--proxy-acme-challenge=tls-alpn-01", "--proxy-acme-eab=" + binding}
	env := []string{"/usr/bin/env", "SSL_CERT_FILE=" + root, "PINGD_SECRET=correct horse battery staple"}
	startUnder(t, lab, env, "p2", "proxy", append(args, "--proxy-tls-addr="+challengeAddr, "--join="+store)...)
	startUnder(t, lab, env, "p1", "store,proxy", append(args, "--proxy-tls-addr="+otherAddr, "--redis-addr="+store)...)
	ctx := testkit.Context(t) // long enough for a failed order to be retried
	err := testkit.Poll(ctx, func(ctx context.Context) error {
		one, err := presentedCert(ctx, otherAddr, name)
		if err != nil {
			return err
		}
		two, err := presentedCert(ctx, challengeAddr, name)
		if err == nil && (one.VerifyHostname(name) != nil || !one.Equal(two) || len(one.UnhandledCriticalExtensions) > 0) {
			err = fmt.Errorf("the proxies present %v and %v", one.DNSNames, two.DNSNames)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	redis := func(args ...string) string {
		return strings.TrimSpace(redisCLI(t, store, append([]string{"-a", "correct horse battery staple", "--no-auth-warning"}, args...)...))
	}
	const schedule = "/pingd/proxy/acme/schedule"
	renewal := regexp.MustCompile(`"renew":\d+`)
	var plan string
	testkit.Await(t, func(context.Context) error {
		plan = redis("GET", schedule)
		if !renewal.MatchString(plan) {
			return fmt.Errorf("the schedule has no renewal time: %s", plan)
		}
		return nil
	})
	before, err := presentedCert(testkit.Context(t), otherAddr, name)
	if err != nil {
		t.Fatal(err)
	}
	// Move the renewal time into the past, and start another proxy, which reads the schedule.
	redis("SET", schedule, renewal.ReplaceAllString(plan, `"renew":1`))
	third, err := lab.Addr()
	if err != nil {
		t.Fatal(err)
	}
	startUnder(t, lab, env, "p3", "proxy", append(args, "--proxy-tls-addr="+third, "--join="+store)...)
	err = testkit.Poll(ctx, func(ctx context.Context) error {
		current, err := presentedCert(ctx, otherAddr, name)
		if err == nil && current.Equal(before) {
			err = errors.New("the certificate has not been renewed")
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if log := ca.Tail(500); !strings.Contains(log, "is a replacement of") {
		t.Errorf("the order does not name the certificate that it replaces:\n%s", log)
	}
}

// checkCertificateStatus checks that the status lists the certificates.
func checkCertificateStatus(t *testing.T, admin string, names []string) {
	t.Helper()
	req, err := http.NewRequestWithContext(testkit.Context(t), http.MethodGet, "http://"+admin+"/status", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	req.Header.Set("Authorization", "Bearer correct horse battery staple")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	var status struct {
		Roles struct {
			Proxy struct {
				TLS struct {
					Certificates []struct {
						Names  []string
						Source string
					}
				}
			}
		}
	}
	if err := json.NewDecoder(res.Body).Decode(&status); err != nil {
		t.Fatal(err)
	}
	if list := status.Roles.Proxy.TLS.Certificates; len(list) != len(names) || list[0].Names[0] != names[0] || list[0].Source != "acme" {
		t.Errorf("the status lists the certificates %+v, want %v from ACME", list, names)
	}
}
