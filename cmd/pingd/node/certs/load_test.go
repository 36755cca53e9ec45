package certs

import (
	"bytes"
	"crypto/x509"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestOpenNamesTheWrongFlag(t *testing.T) {
	good, other := newTestCA(t, "good"), newTestCA(t, "other")
	cert, key := good.sign(forNodes, nil)
	_, otherKey := good.sign(forNodes, nil)
	server, serverKey := good.sign(forServers, nil)
	client, clientKey := good.sign(forClients, nil)
	any, anyKey := good.sign(nil, nil)
	f := write(t, cert, key, good.pem, otherKey, other.pem, []byte("hello"), server, serverKey, client, clientKey, any, anyKey,
		[]byte("-----BEGIN ENCRYPTED PRIVATE KEY-----\nMAA=\n-----END ENCRYPTED PRIVATE KEY-----\n"), append([]byte("\ufeff"), good.pem...))
	tests := []struct {
		name  string
		files Files
		want  []string // parts of the error; nil if none is expected
	}{
		{"valid", Files{f[0], f[1], f[2]}, nil},
		{"no authorities", Files{f[0], f[1], ""}, nil},
		{"authorities alone", Files{"", "", f[2]}, nil},
		{"authorities saved by Windows", Files{f[0], f[1], f[13]}, nil},
		{"any use", Files{f[10], f[11], f[2]}, nil},
		{"no certificate", Files{"/nowhere", f[1], f[2]}, []string{"--tls-cert=/nowhere: there is no such file"}},
		{"no key", Files{f[0], "/nowhere", f[2]}, []string{"--tls-key=/nowhere: there is no such file"}},
		{"no authority", Files{f[0], f[1], "/nowhere"}, []string{"--tls-ca=/nowhere: there is no such file"}},
		{"a directory", Files{"/", f[1], f[2]}, []string{"--tls-cert=/: read /: is a directory"}},
		{"another key", Files{f[0], f[3], f[2]}, []string{"--tls-key=" + f[3] + ": is not the key of --tls-cert=" + f[0]}},
		{"the key as certificate", Files{f[1], f[1], f[2]}, []string{"--tls-cert=" + f[1], "contains no PEM certificate"}},
		{"text as authority", Files{f[0], f[1], f[5]}, []string{"--tls-ca=" + f[5], "contains no PEM certificate"}},
		{"another authority", Files{f[0], f[1], f[4]}, []string{"--tls-cert=" + f[0] + ": was not signed by a CA in --tls-ca=" + f[4]}},
		{"for servers only", Files{f[6], f[7], f[2]}, []string{"lacks clientAuth", "hint: "}},
		{"for servers only, of a public authority", Files{f[6], f[7], ""}, nil},
		{"for clients only, of a public authority", Files{f[8], f[9], ""}, []string{"lacks serverAuth"}},
		{"for clients only", Files{f[8], f[9], f[2]}, []string{"lacks serverAuth", "hint: "}},
		{"a key with a password", Files{f[0], f[12], f[2]}, []string{"--tls-key=" + f[12]}},
	}
	for _, tt := range tests {
		k, err := Open(Config{Files: tt.files, Serves: true})
		if (err == nil) != (tt.want == nil) || (k == nil) == (err == nil) {
			t.Errorf("%s: got %v", tt.name, err)
			continue
		}
		for _, w := range tt.want {
			if !strings.Contains(err.Error(), w) {
				t.Errorf("%s: got %v, want %q", tt.name, err, w)
			}
		}
	}
	if _, err := Open(Config{Files: Files{f[8], f[9], f[2]}}); err != nil {
		t.Errorf("a command needs only a client's certificate: %v", err)
	}
}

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
		f := write(t, cert, key, a.pem)
		got := strings.Join(open(t, Config{Files: Files{f[0], f[1], f[2]}, Serves: true}).Warnings(), "\n")
		if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q", tt.name, got)
		}
	}
}

// A running process logs a warning about its certificate once a day.
func TestWarningsAreRepeated(t *testing.T) {
	a := newTestCA(t, "a")
	cert, key := a.sign(forNodes, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(13 * 24 * time.Hour) })
	f := write(t, cert, key, a.pem)
	var log bytes.Buffer
	k := open(t, Config{Files: Files{f[0], f[1], f[2]}, Serves: true, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	handshakes := func() int {
		log.Reset()
		for range 3 {
			k.lastCheck = time.Now().Add(-checkInterval)
			k.current()
		}
		return strings.Count(log.String(), "expires on")
	}
	if n := handshakes(); n != 0 {
		t.Errorf("%d warnings right after the start, which logs its own: %s", n, log.String())
	}
	k.lastWarning = time.Now().Add(-warnInterval)
	if n := handshakes(); n != 1 {
		t.Errorf("%d warnings after a day: %s", n, log.String())
	}
}
