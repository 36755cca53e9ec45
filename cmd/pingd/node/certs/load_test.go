package certs

import (
	"bytes"
	"crypto/x509"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// Open refuses files that cannot work, and its error names the flag to fix. good and other are two
// CAs. forNodes, forServers and forClients are extended key usages; a node needs both serverAuth
// and clientAuth. The files of each case are the certificate, the key and the CA.
func TestOpenNamesTheWrongFlag(t *testing.T) {
	good, other := newTestCA(t, "good"), newTestCA(t, "other")
	cert, key := good.sign(forNodes, nil)
	_, otherKey := good.sign(forNodes, nil)
	server, serverKey := good.sign(forServers, nil)
	client, clientKey := good.sign(forClients, nil)
	anyUse, anyUseKey := good.sign(nil, nil)
	file := func(text []byte) string { return writeFiles(t, text)[0] }
	var (
		certFile, keyFile, otherKeyFile = file(cert), file(key), file(otherKey)
		caFile, otherCAFile             = file(good.pem), file(other.pem)
		serverFile, serverKeyFile       = file(server), file(serverKey)
		clientFile, clientKeyFile       = file(client), file(clientKey)
		textFile                        = file([]byte("hello"))
		encryptedKeyFile                = file([]byte("-----BEGIN ENCRYPTED PRIVATE KEY-----\nMAA=\n-----END ENCRYPTED PRIVATE KEY-----\n"))
	)
	tests := []struct {
		name  string
		files Files
		want  []string // parts of the error; nil if none is expected
	}{
		{"valid", Files{certFile, keyFile, caFile}, nil},
		{"no CA", Files{certFile, keyFile, ""}, nil},
		{"only a CA", Files{"", "", caFile}, nil},
		{"CA file with a BOM", Files{certFile, keyFile, file(append([]byte("\ufeff"), good.pem...))}, nil},
		{"any usage", Files{file(anyUse), file(anyUseKey), caFile}, nil},
		{"missing certificate", Files{"/nowhere", keyFile, caFile}, []string{"--tls-cert=/nowhere: there is no such file"}},
		{"missing key", Files{certFile, "/nowhere", caFile}, []string{"--tls-key=/nowhere: there is no such file"}},
		{"missing CA", Files{certFile, keyFile, "/nowhere"}, []string{"--tls-ca=/nowhere: there is no such file"}},
		{"a directory", Files{"/", keyFile, caFile}, []string{"--tls-cert=/: read /: is a directory"}},
		{"another key", Files{certFile, otherKeyFile, caFile}, []string{"--tls-key=" + otherKeyFile + ": is not the key of --tls-cert=" + certFile}},
		{"the key as certificate", Files{keyFile, keyFile, caFile}, []string{"--tls-cert=" + keyFile, "contains no PEM certificate"}},
		{"text as CA", Files{certFile, keyFile, textFile}, []string{"--tls-ca=" + textFile, "contains no PEM certificate"}},
		{"another CA", Files{certFile, keyFile, otherCAFile}, []string{"--tls-cert=" + certFile + ": was not signed by a CA in --tls-ca=" + otherCAFile}},
		{"for servers only", Files{serverFile, serverKeyFile, caFile}, []string{"lacks clientAuth", "hint: "}},
		{"for servers only, from a public CA", Files{serverFile, serverKeyFile, ""}, nil},
		{"for clients only, from a public CA", Files{clientFile, clientKeyFile, ""}, []string{"lacks serverAuth"}},
		{"for clients only", Files{clientFile, clientKeyFile, caFile}, []string{"lacks serverAuth", "hint: "}},
		{"a key with a password", Files{certFile, encryptedKeyFile, caFile}, []string{"--tls-key=" + encryptedKeyFile}},
	}
	for _, tt := range tests {
		reloader, err := Open(Config{Files: tt.files, Serves: true})
		if (err == nil) != (tt.want == nil) || (reloader == nil) == (err == nil) {
			t.Errorf("%s: got %v", tt.name, err)
			continue
		}
		for _, w := range tt.want {
			if !strings.Contains(err.Error(), w) {
				t.Errorf("%s: got %v, want %q", tt.name, err, w)
			}
		}
	}
	if _, err := Open(Config{Files: Files{clientFile, clientKeyFile, caFile}}); err != nil {
		t.Errorf("a subcommand needs only a client's certificate: %v", err)
	}
}

// A certificate that has expired, expires within two weeks or is not valid yet does not prevent a
// start, but causes a warning. change modifies the certificate before the test CA signs it.
func TestWarnings(t *testing.T) {
	a := newTestCA(t, "a")
	tests := []struct {
		name   string
		change func(*x509.Certificate)
		want   string
	}{
		{"fine", nil, ""},
		{"expired", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Second) }, "other nodes refuse it"},
		{"expires soon", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(13 * 24 * time.Hour) }, "expires on "},
		{"not valid yet", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) }, "is the clock right?"},
	}
	for _, tt := range tests {
		cert, key := a.sign(forNodes, tt.change)
		f := writeFiles(t, cert, key, a.pem)
		got := strings.Join(openReloader(t, Config{Files: Files{Cert: f[0], Key: f[1], CA: f[2]}, Serves: true}).Warnings(), "\n")
		if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q", tt.name, got)
		}
	}
}

// A running process logs a warning about its certificate once a day.
func TestWarningsAreRepeated(t *testing.T) {
	a := newTestCA(t, "a")
	cert, key := a.sign(forNodes, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(13 * 24 * time.Hour) })
	f := writeFiles(t, cert, key, a.pem)
	var log bytes.Buffer
	reloader := openReloader(t, Config{Files: Files{Cert: f[0], Key: f[1], CA: f[2]}, Serves: true, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	countWarnings := func() int {
		log.Reset()
		for range 3 {
			reloader.lastCheck = time.Now().Add(-checkInterval)
			reloader.current()
		}
		return strings.Count(log.String(), "expires on")
	}
	if n := countWarnings(); n != 0 {
		t.Errorf("%d warnings right after the start, which logs its own: %s", n, log.String())
	}
	reloader.lastWarning = time.Now().Add(-warnInterval)
	if n := countWarnings(); n != 1 {
		t.Errorf("%d warnings after a day: %s", n, log.String())
	}
}
