package acme

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"golang.org/x/crypto/acme"

	"pingd/proxy/tlscert"
)

// Errors of external account binding.
var (
	errNoBinding       = errors.New("the file must contain the key ID and HMAC key that the CA issued for external account binding (EAB)")
	errHMACKey         = errors.New("the HMAC key is not valid base64; the file must contain the key ID first, then the HMAC key")
	errBindingRequired = errors.New("the CA requires external account binding; save the key ID and HMAC key from its website in a file and pass --proxy-acme-eab=FILE")
)

// These patterns match the labels that CAs print, such as "keyId: x", "EAB HMAC Key: y" and
// {"eab_kid":"x","eab_hmac_key":"y"}.
var (
	keyIDLine = regexp.MustCompile(`(?i)(?:key[-_ ]?id|kid)["']?[\s:=]+["']?([^\s"',\]}]+)`)
	macLine   = regexp.MustCompile(`(?i)h?mac(?:[-_ ]?key)?["']?[\s:=]+["']?([^\s"',\]}]+)`)
)

// readBinding reads the key ID and HMAC key for external account binding, which links an ACME
// account to a customer account at the CA (RFC 8555 section 7.3.4). The file contains either just
// the two values in this order, or the labelled values as the CA printed them.
func readBinding(path string) (*acme.ExternalAccountBinding, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	const maxFileSize = 64 << 10
	text, err := io.ReadAll(io.LimitReader(f, maxFileSize))
	if err != nil {
		return nil, err
	}
	b, err := parseBinding(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

func parseBinding(data []byte) (*acme.ExternalAccountBinding, error) {
	text, err := tlscert.DecodeText(data)
	if err != nil {
		return nil, err
	}
	id, mac := keyIDLine.FindStringSubmatch(text), macLine.FindStringSubmatch(text)
	words := strings.Fields(text)
	switch {
	case id != nil && mac != nil:
		words = []string{id[1], mac[1]}
	case len(words) != 2:
		return nil, errNoBinding
	}
	// Accept both base64 alphabets, with or without padding.
	key, err := base64.RawURLEncoding.DecodeString(strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(words[1]))
	const minKeySize = 16
	if err != nil || len(key) < minKeySize {
		return nil, errHMACKey
	}
	return &acme.ExternalAccountBinding{KID: words[0], Key: key}, nil
}

// register creates an account at the CA for the client's key, unless the account exists.
func (r *Renewer) register(ctx context.Context, client *acme.Client) error {
	account := &acme.Account{}
	if r.cfg.Email != "" {
		account.Contact = []string{"mailto:" + r.cfg.Email}
	}
	if r.cfg.Binding != "" {
		// Some CAs accept a binding only once, so look for an existing account first.
		if known, err := client.GetReg(ctx, ""); err == nil {
			client.KID = acme.KeyID(known.URI)
			return nil
		}
		var err error
		if account.ExternalAccountBinding, err = readBinding(r.cfg.Binding); err != nil {
			return err
		}
	} else if dir, err := client.Discover(ctx); err == nil && dir.ExternalAccountRequired {
		return errBindingRequired
	}
	_, err := client.Register(ctx, account, acme.AcceptTOS)
	if errors.Is(err, acme.ErrAccountAlreadyExists) {
		return nil
	}
	return err
}
