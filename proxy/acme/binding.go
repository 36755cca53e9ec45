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
	errNoBinding  = errors.New("the file has no key ID and HMAC key, as the authority gives them for external account binding (EAB)")
	errHMACKey    = errors.New("the HMAC key is not in base64; the file has the key ID first, then the HMAC key")
	errBindingDue = errors.New("the authority asks for external account binding: --proxy-acme-eab=FILE, a file with the key ID and HMAC key from its web site")
)

// What authorities print: "keyId: x", "EAB HMAC Key: y", {"eab_kid":"x","eab_hmac_key":"y"}.
var (
	keyIDLine = regexp.MustCompile(`(?i)(?:key[-_ ]?id|kid)["']?[\s:=]+["']?([^\s"',\]}]+)`)
	macLine   = regexp.MustCompile(`(?i)h?mac(?:[-_ ]?key)?["']?[\s:=]+["']?([^\s"',\]}]+)`)
)

// ReadBinding reads a file with the key ID and the HMAC key that bind an ACME account to one at
// the authority (RFC 8555 section 7.3.4), in this order or with the labels that authorities
// print.
func ReadBinding(path string) (*acme.ExternalAccountBinding, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, 1<<16))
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
	text, err := tlscert.Text(data)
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
	key, err := base64.RawURLEncoding.DecodeString(strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(words[1]))
	if err != nil || len(key) < 16 {
		return nil, errHMACKey
	}
	return &acme.ExternalAccountBinding{KID: words[0], Key: key}, nil
}

// register makes sure that the authority has an account for the client's key.
func (k *Renewer) register(ctx context.Context, client *acme.Client) error {
	account := &acme.Account{}
	if k.cfg.Email != "" {
		account.Contact = []string{"mailto:" + k.cfg.Email}
	}
	if k.cfg.Binding != "" {
		// Some authorities accept a binding once only.
		if known, err := client.GetReg(ctx, ""); err == nil {
			client.KID = acme.KeyID(known.URI)
			return nil
		}
		var err error
		if account.ExternalAccountBinding, err = ReadBinding(k.cfg.Binding); err != nil {
			return err
		}
	} else if dir, err := client.Discover(ctx); err == nil && dir.ExternalAccountRequired {
		return errBindingDue
	}
	_, err := client.Register(ctx, account, acme.AcceptTOS)
	if errors.Is(err, acme.ErrAccountAlreadyExists) {
		return nil
	}
	return err
}
