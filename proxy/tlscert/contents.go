package tlscert

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// maxFileSize limits the files that are read. A real chain has a few kilobytes.
const maxFileSize = 1 << 20

// Errors about a single file.
var (
	errNotRegular     = errors.New("not a regular file")
	errTooLarge       = errors.New("too large for a certificate")
	errEmpty          = errors.New("the file is empty")
	errTruncated      = errors.New("the file is truncated or damaged: a PEM block is incomplete")
	errSigningRequest = errors.New("this is a certificate signing request, not the certificate that the CA issued for it")
	errUnknownFormat  = errors.New("neither PEM nor DER")
)

// contents holds the certificates and private keys of one file.
type contents struct {
	certs           []*x509.Certificate
	keys            []crypto.Signer
	hasEncryptedKey bool // the file has a key that needs a passphrase
}

// readContents reads a file in DER, or in PEM with any text around the blocks. It fails if any part
// of the file is damaged.
func readContents(file string) (c contents, err error) {
	info, err := os.Stat(file) // check first, because opening a named pipe would block
	switch {
	case err != nil:
		return c, err
	case !info.Mode().IsRegular():
		return c, errNotRegular
	}
	f, err := os.Open(file)
	if err != nil {
		return c, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFileSize+1))
	if err != nil {
		return c, err
	}
	if len(data) > maxFileSize {
		return c, errTooLarge
	}
	return parseContents(file, data)
}

// parseContents parses the data of a file. The file name is used only to suggest commands in error
// messages.
func parseContents(file string, data []byte) (c contents, err error) {
	switch {
	case len(bytes.TrimSpace(data)) == 0:
		return c, errEmpty
	case data[0] == 0x30: // an ASN.1 sequence
		return parseDER(file, data)
	}
	text := normalizePEM(data)
	blocks, hasSigningRequest := 0, false
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks++
		switch {
		case block.Type == "CERTIFICATE" || block.Type == "X509 CERTIFICATE":
			cert, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return c, fmt.Errorf("certificate %d in the file is damaged: %w", len(c.certs)+1, err)
			}
			c.certs = append(c.certs, cert)
		case strings.HasSuffix(block.Type, "CERTIFICATE REQUEST"):
			hasSigningRequest = true
		case block.Type == "PKCS7":
			return c, errPKCS7(file, "")
		case block.Type == "ENCRYPTED PRIVATE KEY" || block.Headers["DEK-Info"] != "":
			c.hasEncryptedKey = true
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			key, err := parseKey(block.Bytes)
			if err != nil {
				return c, fmt.Errorf("the private key in the file cannot be used: %w", err)
			}
			c.keys = append(c.keys, key)
		}
	}
	switch {
	case blocks < bytes.Count(text, []byte("-----BEGIN ")):
		return c, errTruncated
	case blocks == 0:
		return c, errUnknownFormat
	case hasSigningRequest && len(c.certs) == 0:
		return c, errSigningRequest
	}
	return c, nil
}

// normalizePEM converts PEM text to what encoding/pem accepts. It decodes UTF-16 and removes a byte
// order mark, indentation and Windows line endings. It also removes quotes and expands literal \n,
// which appear in text copied from JSON or from an environment variable.
func normalizePEM(data []byte) []byte {
	text, _ := DecodeText(data) // a truncated last character does not matter here
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n", `\r\n`, "\n", `\n`, "\n", `"`, "").Replace(text)
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = strings.TrimSpace(line)
	}
	return []byte(strings.Join(lines, "\n") + "\n")
}

// These DER fragments identify container formats. oidSignedData, the object identifier
// 1.2.840.113549.1.7.2, appears near the start of a PKCS #7 file. pfxVersion, the integer 3,
// appears near the start of a PKCS #12 file.
var (
	oidSignedData = []byte{0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x07, 0x02}
	pfxVersion    = []byte{0x02, 0x01, 0x03}
)

// parseDER parses certificates or one private key in DER. For container formats that it cannot
// read, the error explains how to convert the file.
func parseDER(file string, data []byte) (c contents, err error) {
	c.certs, err = x509.ParseCertificates(data)
	if err == nil {
		return c, nil
	}
	if key, err := parseKey(data); err == nil {
		return contents{keys: []crypto.Signer{key}}, nil
	}
	start := data[:min(len(data), 24)]
	switch {
	case bytes.Contains(start, oidSignedData):
		return contents{}, errPKCS7(file, " -inform DER")
	case bytes.Contains(start, pfxVersion):
		return contents{}, fmt.Errorf("certificate and key are in a PKCS #12 file; convert it with: openssl pkcs12 -in %s -nodes -out %s", shellQuote(file), shellQuote(withExtension(file, ".pem")))
	}
	return contents{}, fmt.Errorf("truncated or damaged: %w", err)
}

// errPKCS7 returns the error for a PKCS #7 file. form holds the openssl option for the file's
// encoding, and is empty for PEM.
func errPKCS7(file, form string) error {
	return fmt.Errorf("the certificate is in a PKCS #7 file; convert it with: openssl pkcs7 -print_certs%s -in %s -out %s", form, shellQuote(file), shellQuote(withExtension(file, ".crt")))
}

// parseKey parses a private key in any of its usual forms.
func parseKey(der []byte) (crypto.Signer, error) {
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, err
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a key of type %T cannot sign", key)
	}
	return signer, nil
}

// withExtension returns the name of a file with another extension.
func withExtension(file, ext string) string {
	return strings.TrimSuffix(file, filepath.Ext(file)) + ext
}

// shellQuote quotes a file name for the shell if necessary.
func shellQuote(file string) string {
	needsQuoting := func(r rune) bool {
		alphanumeric := ('0' <= r && r <= '9') || ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
		return !alphanumeric && !strings.ContainsRune("/._-+@%", r)
	}
	if !strings.ContainsFunc(file, needsQuoting) {
		return file
	}
	return "'" + strings.ReplaceAll(file, "'", `'\''`) + "'"
}
