package tlscert

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
)

// handshakeCert, which these tests use, connects with a server name and returns the common name of
// the certificate that it gets and the ALPN protocol, as in "a.example h2".

// loadFilesWithLog loads dir into set, and returns the buffer that receives the log.
func loadFilesWithLog(t testing.TB, set *Certificates, dir string) (*Files, *bytes.Buffer) {
	t.Helper()
	log := new(bytes.Buffer)
	f, err := NewFiles(set, []string{dir}, slog.New(slog.NewTextHandler(log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	return f, log
}

// TestBadPairAffectsOnlyItself: while one certificate is truncated or does not match its key, its
// previous version stays in use, the other certificates are reloaded, and the log names the file
// once.
func TestBadPairAffectsOnlyItself(t *testing.T) {
	c1, k1 := testPair(t, false /* useRSA */, "a.example")
	c2, k2 := testPair(t, false /* useRSA */, "b.example")
	for name, damage := range map[string]func(dir string){
		"key of another certificate": func(dir string) { writeFile(t, filepath.Join(dir, "b.key"), k1) },
		"truncated":                  func(dir string) { writeFile(t, filepath.Join(dir, "b.crt"), c2[:len(c2)/2]) },
		"empty":                      func(dir string) { writeFile(t, filepath.Join(dir, "b.crt")) },
		"without a key":              func(dir string) { _ = os.Remove(filepath.Join(dir, "b.key")) },
	} {
		t.Run(name, func(t *testing.T) {
			dir, set := t.TempDir(), New()
			writeFile(t, filepath.Join(dir, "a.pem"), c1, k1)
			writeFile(t, filepath.Join(dir, "b.crt"), c2)
			writeFile(t, filepath.Join(dir, "b.key"), k2)
			f, log := loadFilesWithLog(t, set, dir)
			damage(dir)
			f.reload()
			f.reload()
			if strings.Count(log.String(), "\n") != 1 || !strings.Contains(log.String(), "b.crt") || !strings.Contains(log.String(), "the previous one stays") {
				t.Errorf("want exactly one line about b.crt, got: %s", log)
			}
			renewed, k := testPair(t, false /* useRSA */, "renewed", "a.example")
			writeFile(t, filepath.Join(dir, "a.pem"), renewed, k)
			f.reload()
			for server, want := range map[string]string{"a.example": "renewed h2", "b.example": "b.example h2"} {
				if got := handshakeCert(t, set, server, nil); got != want {
					t.Errorf("%s gets the certificate %s", server, got)
				}
			}
			restarted := New()
			_, restartLog := loadFilesWithLog(t, restarted, dir)
			if handshakeCert(t, restarted, "a.example", nil) != "renewed h2" || !strings.Contains(restartLog.String(), "b.crt") {
				t.Errorf("after a restart: %s", restartLog)
			}
			writeFile(t, filepath.Join(dir, "b.crt"), c2)
			writeFile(t, filepath.Join(dir, "b.key"), k2)
			log.Reset()
			f.reload()
			if strings.Contains(log.String(), "WARN") || !strings.Contains(log.String(), "replaced") {
				t.Errorf("after the repair: %s", log)
			}
			_ = os.Remove(filepath.Join(dir, "b.crt"))
			f.reload()
			if got := handshakeCert(t, set, "b.example", nil); got != "renewed h2" {
				t.Errorf("removed: %s", got)
			}
		})
	}
}

// TestUnchangedFilesAreNotRead: a file is reread only if its modification time or size has changed.
func TestUnchangedFilesAreNotRead(t *testing.T) {
	c, k := testPair(t, false /* useRSA */, "a.example")
	dir := t.TempDir()
	file := writeFile(t, filepath.Join(dir, "a.pem"), c, k)
	f, log := loadFilesWithLog(t, New(), dir)
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, file, bytes.Repeat([]byte("x"), int(info.Size())))
	if err := os.Chtimes(file, time.Time{}, info.ModTime()); err != nil {
		t.Fatal(err)
	}
	f.reload()
	if log.Len() > 0 || f.anyPathChanged() {
		t.Errorf("the file was reread: %s", log)
	}
	if err := os.Rename(writeFile(t, filepath.Join(t.TempDir(), "b.pem"), c, k), filepath.Join(dir, "b.pem")); err != nil {
		t.Fatal(err)
	}
	if !f.anyPathChanged() {
		t.Error("a new file is not noticed at once")
	}
}

// newChain returns a certificate for name, its intermediate and root CA certificates, and its key,
// all in PEM.
func newChain(t testing.TB, name string) (leaf, middle, root, key []byte) {
	t.Helper()
	var issuer *x509.Certificate
	var signer *ecdsa.PrivateKey
	var out [][]byte
	for i, cn := range []string{"root", "middle", name} {
		k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		c := &x509.Certificate{
			SerialNumber: big.NewInt(int64(i + 1)), Subject: pkix.Name{CommonName: cn}, IsCA: i < 2, BasicConstraintsValid: true,
			NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), DNSNames: []string{cn},
		}
		if issuer == nil {
			issuer, signer = c, k
		}
		der, err := x509.CreateCertificate(rand.Reader, c, issuer, k.Public(), signer)
		if err != nil {
			t.Fatal(err)
		}
		if issuer, err = x509.ParseCertificate(der); err != nil {
			t.Fatal(err)
		}
		signer = k
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	der, err := x509.MarshalECPrivateKey(signer)
	if err != nil {
		t.Fatal(err)
	}
	return out[2], out[1], out[0], pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})
}

func joined(parts ...[]byte) []byte { return bytes.Join(parts, nil) }

func pemToDER(text []byte) []byte { b, _ := pem.Decode(text); return b.Bytes }

func asUTF16(text []byte) []byte {
	out := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(string(text))) {
		out = append(out, byte(u), byte(u>>8))
	}
	return out
}

// TestFileFormats: every supported format yields the certificate with its chain in order.
func TestFileFormats(t *testing.T) {
	leaf, middle, root, key := newChain(t, "a.example")
	all := joined(key, leaf, middle, root)
	replaced := func(old, by string) []byte { return bytes.ReplaceAll(all, []byte(old), []byte(by)) }
	for name, files := range map[string]map[string][]byte{
		"one file":             {"a.pem": all},
		"text around":          {"a.pem": joined([]byte("Bag Attributes\n  friendlyName: a\n"), leaf, []byte("subject=CN = x\n"), middle, root, key, []byte("sent by mail"))},
		"wrong order":          {"a.pem": joined(root, middle, leaf, key)},
		"CRLF":                 {"a.pem": replaced("\n", "\r\n")},
		"CR":                   {"a.pem": replaced("\n", "\r")},
		"UTF-8 with BOM":       {"a.pem": joined([]byte("\uFEFF"), all)},
		"UTF-16":               {"a.pem": asUTF16(all)},
		"indented":             {"a.pem": joined([]byte("    "), replaced("\n", "\n    "))},
		"from JSON":            {"a.pem": joined([]byte(`"`), replaced("\n", `\n`), []byte(`"`))},
		"separate key file":    {"a.crt": joined(leaf, middle, root), "a.key": key},
		"upper case":           {"A.CRT": joined(leaf, middle, root), "A.KEY": key},
		"Windows' extension":   {"a.cer": joined(leaf, middle, root), "a.key": key},
		"cert.pem and key.pem": {"cert.pem": joined(leaf, middle, root), "key.pem": key},
		"Kubernetes":           {"tls.crt": joined(leaf, middle, root), "tls.key": key},
		"DER":                  {"a.der": joined(pemToDER(leaf), pemToDER(middle), pemToDER(root)), "a.key": pemToDER(key)},
		"expired one first":    {"a.pem": joined(olderCertificateFor(t, key), leaf, middle, root, key)},
		"curve before the key": {"a.pem": joined([]byte("-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n"), all)},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for file, text := range files {
				writeFile(t, filepath.Join(dir, file), text)
			}
			certs, err := loadPath(dir)
			if err != nil || len(certs) != 1 {
				t.Fatalf("%d certificates, %v", len(certs), err)
			}
			got := ""
			for _, raw := range certs[0].Certificate {
				c, err := x509.ParseCertificate(raw)
				if err != nil {
					t.Fatal(err)
				}
				got += c.Subject.CommonName + " "
			}
			if got != "a.example middle root " {
				t.Error(got)
			}
		})
	}
}

// olderCertificateFor returns a certificate for the same key that expires earlier.
func olderCertificateFor(t testing.TB, key []byte) []byte {
	t.Helper()
	k, err := x509.ParseECPrivateKey(pemToDER(key))
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{SerialNumber: big.NewInt(9), Subject: pkix.Name{CommonName: "old"}, NotAfter: time.Now().Add(-time.Hour)}
	raw, err := x509.CreateCertificate(rand.Reader, c, c, k.Public(), k)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw})
}

// TestFilesThatNeedConversion: the error contains the command that converts the file.
func TestFilesThatNeedConversion(t *testing.T) {
	leaf, _, _, key := newChain(t, "a.example")
	encrypted := pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: pemToDER(key)})
	legacyEncrypted := pem.EncodeToMemory(&pem.Block{
		Type: "RSA PRIVATE KEY", Bytes: pemToDER(key), Headers: map[string]string{"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES-256-CBC,00"},
	})
	pkcs7 := joined([]byte{0x30, 0x82, 1, 0}, oidSignedData) // the start of an ASN.1 sequence, and the content type
	for _, c := range []struct {
		// files holds the contents of a directory, and want a part of the error, in which DIR
		// stands for that directory.
		files map[string][]byte
		want  string
	}{
		{map[string][]byte{"a.crt": leaf, "a.key": encrypted}, "openssl pkey -in DIR/a.key -out DIR/a.crt.key"},
		{map[string][]byte{"a b.crt": leaf, "a b.key": legacyEncrypted}, "openssl pkey -in 'DIR/a b.key' -out 'DIR/a b.crt.key'"},
		{map[string][]byte{"a.pem": joined(leaf, encrypted)}, "openssl pkey -in DIR/a.pem -out DIR/a.pem.key"},
		{map[string][]byte{"a.pfx": {0x30, 0x82, 1, 0, 2, 1, 3}}, "openssl pkcs12 -in DIR/a.pfx -nodes -out DIR/a.pem"},
		{map[string][]byte{"a.p7b": pkcs7}, "openssl pkcs7 -print_certs -inform DER -in DIR/a.p7b -out DIR/a.crt"},
		{map[string][]byte{"a.p7b": pem.EncodeToMemory(&pem.Block{Type: "PKCS7", Bytes: pkcs7})}, "openssl pkcs7 -print_certs -in DIR/a.p7b -out DIR/a.crt"},
		{map[string][]byte{"a.pem": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: pkcs7})}, errSigningRequest.Error()},
		{map[string][]byte{"a.pem": []byte("hello")}, errUnknownFormat.Error()},
	} {
		dir := t.TempDir()
		for file, text := range c.files {
			writeFile(t, filepath.Join(dir, file), text)
		}
		want := strings.ReplaceAll(c.want, "DIR", dir)
		if _, err := loadPath(dir); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got  %v\nwant %s", err, want)
		}
	}
	// The suggested command for an encrypted key works, because its output file takes precedence.
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "a.pem"), leaf, encrypted)
	writeFile(t, filepath.Join(dir, "a.pem.key"), key)
	if _, err := loadPath(dir); err != nil {
		t.Error(err)
	}
}

// Arbitrary file contents never crash the parser or produce a chain with additional certificates.
func FuzzContents(f *testing.F) {
	leaf, middle, _, key := newChain(f, "a.example")
	for _, seed := range [][]byte{leaf, joined(leaf, middle, key), pemToDER(leaf), pemToDER(key), asUTF16(key), leaf[:100]} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := parseContents("x", data)
		if err != nil || len(c.certs) == 0 || len(c.keys) == 0 {
			return
		}
		pair, err := buildChain(c.certs, c.keys)
		if err == nil && (pair.Leaf == nil || len(pair.Certificate) > len(c.certs)) {
			t.Errorf("%d certificates of %d", len(pair.Certificate), len(c.certs))
		}
	})
}

// BenchmarkUnchangedFiles measures the periodic check of a directory.
func BenchmarkUnchangedFiles(b *testing.B) {
	c, k := testPair(b, false /* useRSA */, "a.example")
	for _, n := range []int{100, 1000, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			dir := b.TempDir()
			for i := range n {
				writeFile(b, filepath.Join(dir, fmt.Sprintf("%d.crt", i)), c)
				writeFile(b, filepath.Join(dir, fmt.Sprintf("%d.key", i)), k)
			}
			f, _ := loadFilesWithLog(b, New(), dir)
			b.ReportAllocs()
			for b.Loop() {
				f.reload()
			}
		})
	}
}

// TestExplicitKeyFile: key= names the key file, and both files are reloaded.
func TestExplicitKeyFile(t *testing.T) {
	dir, set := t.TempDir(), New()
	cert, key := filepath.Join(dir, "a.pem"), filepath.Join(dir, "secret.txt")
	c, k := testPair(t, false /* useRSA */, "a.example")
	writeFile(t, cert, c)
	writeFile(t, key, k)
	f, _ := loadFilesWithLog(t, set, cert+" key="+key)
	if got := handshakeCert(t, set, "a.example", nil); got != "a.example h2" {
		t.Error(got)
	}
	c, k = testPair(t, false /* useRSA */, "renewed", "a.example")
	writeFile(t, cert, c)
	writeFile(t, key, k)
	f.reload()
	if got := handshakeCert(t, set, "a.example", nil); got != "renewed h2" {
		t.Error(got)
	}
	if _, err := NewFiles(New(), []string{dir + " key=" + key}, slog.New(slog.DiscardHandler)); !errors.Is(err, errKeyForDirectory) {
		t.Error(err)
	}
}
