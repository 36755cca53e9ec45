package tlscert

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
)

var (
	// errDecrypt is returned for text that is damaged, or was encrypted with another secret or
	// for another purpose.
	errDecrypt = errors.New("encrypted with another secret, or damaged")
	// ErrNoSecret is returned by Seal if there is no secret. Private keys are never stored
	// unencrypted, because anyone with access to the store could read them.
	ErrNoSecret = errors.New("there is no secret to encrypt private keys with\n" +
		"hint: start all processes with --secret-file=FILE; create the file with (umask 077; head -c 24 /dev/urandom | base64 > FILE)")
)

// The stored form of a private key is one of these prefixes, followed by base64. "Sealed" means
// encrypted.
const (
	unsealedPrefix = "open:" // written by early versions that had no secret
	sealedPrefix   = "sealed:"
)

// Secrets are the secrets from which the encryption keys are derived.
type Secrets struct {
	// Cluster holds the secrets that all proxies share. There are several while the secret is being
	// rotated. The first encrypts, and all of them decrypt.
	Cluster []string
	// Own is a secret that only this process knows. It encrypts if Cluster is empty.
	Own string
}

// SecretBox encrypts private keys that proxies share in the store, with AES-256-GCM and a
// key derived from a secret (RFC 5869). Create it with NewSecretBox. It is safe for concurrent use.
type SecretBox struct {
	aeads            []cipher.AEAD // the first encrypts
	hasClusterSecret bool
}

// NewSecretBox returns a SecretBox. Each purpose has its own key.
func NewSecretBox(s Secrets, purpose string) (*SecretBox, error) {
	b := &SecretBox{hasClusterSecret: len(s.Cluster) > 0}
	secrets := s.Cluster
	if s.Own != "" {
		secrets = append(slices.Clone(secrets), s.Own)
	}
	for _, secret := range secrets {
		aead, err := newAEAD(secret, purpose)
		if err != nil {
			return nil, fmt.Errorf("derive a key for %s: %w", purpose, err)
		}
		b.aeads = append(b.aeads, aead)
	}
	return b, nil
}

func newAEAD(secret, purpose string) (cipher.AEAD, error) {
	const aes256KeySize = 32
	key, err := hkdf.Key(sha256.New, []byte(secret), nil /* salt */, "pingd "+purpose, aes256KeySize)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// HasSecret reports whether there is a secret to encrypt with.
func (b *SecretBox) HasSecret() bool { return len(b.aeads) > 0 }

// Seal returns the encrypted form of plain, or ErrNoSecret.
func (b *SecretBox) Seal(plain []byte) (string, error) {
	if !b.HasSecret() {
		return "", ErrNoSecret
	}
	return sealedPrefix + base64.StdEncoding.EncodeToString(b.aeads[0].Seal(nil, nil, plain, nil)), nil
}

// Open decrypts the result of Seal. If there is a secret, Open rejects unencrypted text, because
// anyone with access to the store could have written it.
func (b *SecretBox) Open(text string) ([]byte, error) {
	if !b.HasSecret() {
		return decodeUnsealed(text)
	}
	for _, aead := range b.aeads {
		if plain, err := openWith(aead, text); err == nil {
			return plain, nil
		}
	}
	return nil, errDecrypt
}

// OpenAny is like Open, but also accepts unencrypted text that was stored before there was a
// secret.
func (b *SecretBox) OpenAny(text string) ([]byte, error) {
	if plain, err := decodeUnsealed(text); err == nil {
		return plain, nil
	}
	return b.Open(text)
}

// Reseal re-encrypts text with the current cluster secret. stale is false if text is already
// encrypted with that secret or cannot be opened. It is also false if there is no cluster secret,
// so that older versions can still read the text.
func (b *SecretBox) Reseal(text string) (resealed string, stale bool) {
	if !b.hasClusterSecret {
		return "", false
	}
	if _, err := openWith(b.aeads[0], text); err == nil {
		return "", false
	}
	plain, err := b.OpenAny(text)
	if err != nil {
		return "", false
	}
	resealed, err = b.Seal(plain)
	return resealed, err == nil
}

func openWith(aead cipher.AEAD, text string) ([]byte, error) {
	raw, err := decodePrefixed(text, sealedPrefix)
	if err != nil {
		return nil, err
	}
	return aead.Open(nil, nil, raw, nil)
}

func decodeUnsealed(text string) ([]byte, error) { return decodePrefixed(text, unsealedPrefix) }

func decodePrefixed(text, prefix string) ([]byte, error) {
	rest, ok := strings.CutPrefix(text, prefix)
	raw, err := base64.StdEncoding.DecodeString(rest)
	if !ok || err != nil {
		return nil, errDecrypt
	}
	return raw, nil
}
