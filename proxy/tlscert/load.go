package tlscert

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

var (
	// errNoCertificateFile is returned for a path without certificates.
	errNoCertificateFile = errors.New("no certificate found")
	// errNoKey is returned for a certificate without a private key.
	errNoKey = errors.New("no private key in the file or in a matching key file")
	// errKeyForDirectory is returned if key= is given for a directory.
	errKeyForDirectory = errors.New("key= needs a single certificate file, but this is a directory")
	// errKeyMismatch is returned if the private key matches none of the certificates.
	errKeyMismatch = errors.New("the private key belongs to another certificate")
)

// filePair names a file that may hold a certificate, and its separate key file.
type filePair struct {
	cert string
	key  string // empty if there is no separate key file
}

// findFilePairs returns the files at path that may hold certificates, sorted by name.
func findFilePairs(path string) ([]filePair, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		for _, key := range keyNames(path) {
			if _, err := os.Stat(key); !errors.Is(err, fs.ErrNotExist) {
				return []filePair{{cert: path, key: key}}, nil
			}
		}
		return []filePair{{cert: path}}, nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	names := make(map[string]bool, len(entries))
	for _, e := range entries {
		names[filepath.Join(path, e.Name())] = true
	}
	var found []filePair
	for _, e := range entries {
		file, isSymlink := filepath.Join(path, e.Name()), e.Type()&fs.ModeSymlink != 0
		switch {
		case strings.HasPrefix(e.Name(), ".."): // skip the hidden directories of a Kubernetes secret volume
		case mayHoldCertificate(file, names) && (isSymlink || e.Type().IsRegular()):
			found = append(found, filePair{cert: file, key: firstExisting(keyNames(file), names)})
		case isSymlink || e.IsDir(): // certbot has a subdirectory for each certificate
			pair := filePair{cert: filepath.Join(file, "fullchain.pem"), key: filepath.Join(file, "privkey.pem")}
			if _, err := os.Stat(pair.cert); err != nil {
				continue
			}
			if _, err := os.Stat(pair.key); errors.Is(err, fs.ErrNotExist) {
				pair.key = ""
			}
			found = append(found, pair)
		}
	}
	slices.SortFunc(found, func(a, b filePair) int { return strings.Compare(a.cert, b.cert) })
	return found, nil
}

// mayHoldCertificate reports whether file should be loaded. names holds the paths of all files in
// its directory.
func mayHoldCertificate(file string, names map[string]bool) bool {
	switch filepath.Base(file) {
	case "chain.pem", "privkey.pem", "key.pem":
		return false
	case "cert.pem":
		return !names[filepath.Join(filepath.Dir(file), "fullchain.pem")] // certbot's cert.pem lacks the chain
	}
	switch strings.ToLower(filepath.Ext(file)) {
	case ".pem", ".crt", ".cer", ".der":
		return !strings.HasSuffix(file, "-key.pem")
	case ".pfx", ".p12", ".p7b": // load these only to report how to convert them, unless they have been converted
		return !names[withExtension(file, ".pem")] && !names[withExtension(file, ".crt")]
	}
	return false
}

// keyNames returns the conventional names of the key file for a certificate file, in order of
// preference.
func keyNames(file string) []string {
	names := []string{file + ".key", withExtension(file, ".key"), withExtension(file, ".KEY"), withExtension(file, "-key.pem")}
	dir, base := filepath.Split(file)
	switch base {
	case "fullchain.pem":
		names = append(names, dir+"privkey.pem")
	case "cert.pem":
		names = append(names, dir+"key.pem", dir+"privkey.pem")
	case "cert.crt":
		names = append(names, dir+"key.key", dir+"key.pem")
	}
	for _, word := range []string{"certificate", "cert"} { // shop_certificate.pem and shop_key.pem
		if i := strings.LastIndex(base, word); i >= 0 && strings.HasSuffix(base, ".pem") {
			names = append(names, dir+base[:i]+"key"+base[i+len(word):])
			break
		}
	}
	if parent, ok := strings.CutSuffix(dir, "/certs/"); ok { // Debian's layout: /etc/ssl/certs and /etc/ssl/private
		names = append(names, parent+"/private/"+withExtension(base, ".key"))
	}
	return names
}

// firstExisting returns the first of wanted that is in names, or "".
func firstExisting(wanted []string, names map[string]bool) string {
	for _, w := range wanted {
		if names[w] {
			return w
		}
	}
	return ""
}

// load loads a certificate with its key.
func (p filePair) load() (*tls.Certificate, error) {
	c, err := readContents(p.cert)
	if err != nil {
		return nil, err
	}
	if len(c.certs) == 0 {
		return nil, errNoCertificateFile
	}
	keys, encryptedKeyFile := c.keys, ""
	if c.hasEncryptedKey {
		encryptedKeyFile = p.cert
	}
	if len(keys) == 0 && p.key != "" {
		keyFile, err := readContents(p.key)
		if err != nil {
			return nil, fmt.Errorf("key file %s: %w", p.key, err)
		}
		keys = keyFile.keys
		if keyFile.hasEncryptedKey {
			encryptedKeyFile = p.key
		}
	}
	switch {
	case len(keys) > 0:
		return buildChain(c.certs, keys)
	case encryptedKeyFile != "":
		return nil, fmt.Errorf("its private key needs a passphrase; to save it without one: openssl pkey -in %s -out %s", shellQuote(encryptedKeyFile), shellQuote(p.cert+".key"))
	}
	return nil, fmt.Errorf("%w (%s)", errNoKey, strings.Join(keyNames(p.cert)[:2], ", "))
}

// buildChain finds the first certificate that matches one of keys, and returns it with the other
// certificates in handshake order, where each is followed by its issuer. If several certificates
// match the same key, the one that expires last is used.
func buildChain(certs []*x509.Certificate, keys []crypto.Signer) (*tls.Certificate, error) {
	var leaf *x509.Certificate
	var private crypto.Signer
	rest := make([]*x509.Certificate, 0, len(certs))
	for _, c := range certs {
		if private == nil {
			if i := slices.IndexFunc(keys, func(k crypto.Signer) bool { return samePublicKey(k, c) }); i >= 0 {
				leaf, private = c, keys[i]
				continue
			}
		}
		switch {
		case private == nil || !samePublicKey(private, c):
			rest = append(rest, c)
		case c.NotAfter.After(leaf.NotAfter):
			leaf = c
		}
	}
	if leaf == nil {
		return nil, errKeyMismatch
	}
	out := &tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: private, Leaf: leaf}
	for last := leaf; len(rest) > 0; {
		// Append the issuer of the last certificate or, if it is missing, the next certificate in the file.
		i := max(0, slices.IndexFunc(rest, func(c *x509.Certificate) bool { return string(c.RawSubject) == string(last.RawIssuer) }))
		last = rest[i]
		out.Certificate = append(out.Certificate, last.Raw)
		rest = slices.Delete(rest, i, i+1)
	}
	return out, nil
}

func samePublicKey(key crypto.Signer, c *x509.Certificate) bool {
	public, ok := key.Public().(interface{ Equal(x crypto.PublicKey) bool })
	return ok && public.Equal(c.PublicKey)
}
