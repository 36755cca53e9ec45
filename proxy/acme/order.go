package acme

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/crypto/acme"
)

// Errors of orders.
var (
	// errNoChallenge is returned if the authority offers none of the allowed challenges.
	errNoChallenge = errors.New("the authority offers none of the allowed challenges")
	errAccountKey  = errors.New("unexpected type of the account's key")
)

// obtain orders the certificate for a name and stores it.
func (k *Renewer) obtain(ctx context.Context, name string) error {
	if k.isFresh(name) {
		return nil
	}
	client, err := k.client(ctx)
	if err != nil {
		return err
	}
	order, err := k.order(ctx, client, name)
	if err != nil {
		return fmt.Errorf("order a certificate: %w", err)
	}
	for _, url := range order.AuthzURLs {
		if err := k.authorize(ctx, client, url, k.kinds(name)); err != nil {
			return err
		}
	}
	at := order.URI // later responses may lack the URI
	if order, err = client.WaitOrder(ctx, at); err != nil {
		return fmt.Errorf("wait for the order: %w", err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return fmt.Errorf("make a key: %w", err)
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}}, key)
	if err != nil {
		return fmt.Errorf("make a request: %w", err)
	}
	chain, _, err := client.CreateOrderCert(ctx, order.FinalizeURL, request, true)
	if err != nil {
		// x/crypto/acme expects the order's URL in the response, which RFC 8555 section 7.4
		// does not require.
		if done, err2 := client.WaitOrder(ctx, at); err2 == nil && done.CertURL != "" {
			chain, err = client.FetchCert(ctx, done.CertURL, true)
		}
	}
	if err != nil {
		return fmt.Errorf("fetch the certificate: %w", err)
	}
	text, err := encodePEM(key, chain)
	if err != nil {
		return err
	}
	value, err := k.box.Seal(text)
	if err != nil {
		return err
	}
	if _, err := k.decode(value); err != nil {
		return fmt.Errorf("invalid certificate from the authority: %w", err)
	}
	if err := k.cfg.Store.Set(ctx, certPrefix+name, value, 0); err != nil {
		return fmt.Errorf("store the certificate: %w", err)
	}
	return nil
}

// pause is the delay before a request to the authority is repeated. One that is refused because
// there were too many is not.
func pause(n int, _ *http.Request, res *http.Response) time.Duration {
	if res.StatusCode == http.StatusTooManyRequests {
		return 0
	}
	return min(time.Second<<min(n-1, 10), 10*time.Second)
}

// client returns a client with the account that the proxies share.
func (k *Renewer) client(ctx context.Context) (*acme.Client, error) {
	key, err := k.accountKey(ctx)
	if err != nil {
		return nil, err
	}
	client := &acme.Client{Key: key, DirectoryURL: k.cfg.Directory, HTTPClient: k.cfg.HTTP, UserAgent: userAgent, RetryBackoff: pause}
	if err := k.register(ctx, client); err != nil {
		return nil, fmt.Errorf("register with %s: %w", k.cfg.Directory, err)
	}
	return client, nil
}

// accountKey returns the account key in the store. The proxy that holds the lock creates
// it. One that cannot be read, because the secret before was forgotten, is replaced: an account
// costs nothing (RFC 8555 section 7.3).
func (k *Renewer) accountKey(ctx context.Context) (crypto.Signer, error) {
	k.mu.Lock()
	text := k.account
	k.mu.Unlock()
	if text != "" {
		key, err := k.readAccountKey(text)
		if err == nil {
			return key, nil
		}
		k.log.Warn("could not read the key of the account, registering another", "authority", k.cfg.Directory, "err", err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make the account's key: %w", err)
	}
	plain, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode the account's key: %w", err)
	}
	if text, err = k.box.Seal(plain); err != nil {
		return nil, err
	}
	if err := k.cfg.Store.Set(ctx, accountKey, text, 0); err != nil {
		return nil, fmt.Errorf("keep the account's key: %w", err)
	}
	k.mu.Lock()
	k.account = text
	k.mu.Unlock()
	return key, nil
}

func (k *Renewer) readAccountKey(text string) (*ecdsa.PrivateKey, error) {
	plain, err := k.box.OpenAny(text)
	if err != nil {
		return nil, err
	}
	key, err := x509.ParsePKCS8PrivateKey(plain)
	if err != nil {
		return nil, err
	}
	if signer, ok := key.(*ecdsa.PrivateKey); ok {
		return signer, nil
	}
	return nil, errAccountKey
}

// encodePEM returns key and chain in PEM.
func encodePEM(key *ecdsa.PrivateKey, chain [][]byte) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode the key: %w", err)
	}
	var b bytes.Buffer
	_ = pem.Encode(&b, &pem.Block{Type: "PRIVATE KEY", Bytes: der}) // writing to a Buffer does not fail
	for _, c := range chain {
		_ = pem.Encode(&b, &pem.Block{Type: "CERTIFICATE", Bytes: c})
	}
	return b.Bytes(), nil
}
