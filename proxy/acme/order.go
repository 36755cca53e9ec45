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

var (
	errNoChallenge = errors.New("the CA offers none of the allowed challenges")
	errAccountKey  = errors.New("unexpected type of the account's key")
)

// obtainCertificate orders the certificate for a name and writes it to the store. The caller holds
// the lock in the store.
func (r *Renewer) obtainCertificate(ctx context.Context, name string) error {
	if r.isFresh(name) {
		return nil
	}
	client, err := r.newClient(ctx)
	if err != nil {
		return err
	}
	order, err := r.placeOrder(ctx, client, name)
	if err != nil {
		return fmt.Errorf("order a certificate: %w", err)
	}
	for _, url := range order.AuthzURLs {
		if err := r.authorize(ctx, client, url, r.challengeTypes(name)); err != nil {
			return err
		}
	}
	orderURL := order.URI // later responses may lack the URI
	if order, err = client.WaitOrder(ctx, orderURL); err != nil {
		return fmt.Errorf("wait for the order: %w", err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return fmt.Errorf("generate a private key: %w", err)
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}}, key)
	if err != nil {
		return fmt.Errorf("create the certificate signing request: %w", err)
	}
	chain, _, err := client.CreateOrderCert(ctx, order.FinalizeURL, request, true /* with the chain */)
	if err != nil {
		// x/crypto/acme expects the order's URL in the response, which RFC 8555 section 7.4
		// does not require.
		if done, err2 := client.WaitOrder(ctx, orderURL); err2 == nil && done.CertURL != "" {
			chain, err = client.FetchCert(ctx, done.CertURL, true /* with the chain */)
		}
	}
	if err != nil {
		return fmt.Errorf("fetch the certificate: %w", err)
	}
	text, err := encodePEM(key, chain)
	if err != nil {
		return err
	}
	value, err := r.box.Seal(text) // encrypts with the cluster's secret
	if err != nil {
		return err
	}
	if _, err := r.decryptCertificate(value); err != nil {
		return fmt.Errorf("invalid certificate from the CA: %w", err)
	}
	if err := r.cfg.Store.Set(ctx, certPrefix+name, value, 0 /* no expiry */); err != nil {
		return fmt.Errorf("store the certificate: %w", err)
	}
	return nil
}

// requestBackoff returns the delay before the nth retry of a request to the CA. The delay starts at
// one second and doubles up to ten seconds. It is 0, which means no retry, if the CA reports a rate
// limit.
func requestBackoff(n int, _ *http.Request, res *http.Response) time.Duration {
	if res.StatusCode == http.StatusTooManyRequests {
		return 0
	}
	return min(time.Second<<min(n-1, 10), 10*time.Second)
}

// newClient returns an ACME client for the account that the proxies share.
func (r *Renewer) newClient(ctx context.Context) (*acme.Client, error) {
	key, err := r.loadAccountKey(ctx)
	if err != nil {
		return nil, err
	}
	client := &acme.Client{Key: key, DirectoryURL: r.cfg.Directory, HTTPClient: r.cfg.HTTP, UserAgent: userAgent, RetryBackoff: requestBackoff}
	if err := r.register(ctx, client); err != nil {
		return nil, fmt.Errorf("register with %s: %w", r.cfg.Directory, err)
	}
	return client, nil
}

// loadAccountKey returns the account key from the store, or creates and stores a new key. The
// caller holds the lock in the store. A key that cannot be decrypted, for example because the
// secret has changed, is replaced, since a new account costs nothing (RFC 8555 section 7.3).
func (r *Renewer) loadAccountKey(ctx context.Context) (crypto.Signer, error) {
	r.mu.Lock()
	text := r.sealedAccountKey
	r.mu.Unlock()
	if text != "" {
		key, err := r.decryptAccountKey(text)
		if err == nil {
			return key, nil
		}
		r.log.Warn("could not read the ACME account key; registering a new account", "authority", r.cfg.Directory, "err", err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate the account key: %w", err)
	}
	plain, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode the account key: %w", err)
	}
	if text, err = r.box.Seal(plain); err != nil {
		return nil, err
	}
	if err := r.cfg.Store.Set(ctx, accountKey, text, 0 /* no expiry */); err != nil {
		return nil, fmt.Errorf("store the account key: %w", err)
	}
	r.mu.Lock()
	r.sealedAccountKey = text
	r.mu.Unlock()
	return key, nil
}

func (r *Renewer) decryptAccountKey(text string) (*ecdsa.PrivateKey, error) {
	plain, err := r.box.OpenAny(text)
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
