package acme

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/crypto/acme"
)

// The supported challenges.
const (
	// challengeHTTP01 is a request to port 80 (RFC 8555 section 8.3).
	challengeHTTP01 = "http-01"
	// challengeTLSALPN01 is a TLS handshake with port 443 (RFC 8737).
	challengeTLSALPN01 = "tls-alpn-01"
)

var errChallengeKey = errors.New("unexpected type of the challenge's key")

// kinds returns the challenges to use for a name, in order of preference. Without a
// configured one they take turns, because the authority may reach only one of the ports.
func (k *Renewer) kinds(name string) []string {
	if k.cfg.Challenge != "" {
		return []string{k.cfg.Challenge}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.plan[name].Failed%2 == 1 {
		return []string{challengeTLSALPN01, challengeHTTP01}
	}
	return []string{challengeHTTP01, challengeTLSALPN01}
}

// authorize completes an authorization.
func (k *Renewer) authorize(ctx context.Context, client *acme.Client, url string, kinds []string) error {
	a, err := client.GetAuthorization(ctx, url)
	if err != nil {
		return fmt.Errorf("ask for the challenges: %w", err)
	}
	if a.Status == acme.StatusValid {
		return nil
	}
	for _, kind := range kinds {
		i := slices.IndexFunc(a.Challenges, func(c *acme.Challenge) bool { return c.Type == kind })
		if i < 0 {
			continue
		}
		return k.answer(ctx, client, url, a.Identifier.Value, a.Challenges[i])
	}
	return fmt.Errorf("%w: %v", errNoChallenge, kinds)
}

// answer completes a challenge and waits for its validation.
func (k *Renewer) answer(ctx context.Context, client *acme.Client, url, name string, c *acme.Challenge) error {
	key, value, asks, err := k.proof(client, name, c)
	if err != nil {
		return fmt.Errorf("answer the challenge %s: %w", c.Type, err)
	}
	if err := k.publish(ctx, key, value); err != nil {
		return err
	}
	defer func() { _ = k.remove(ctx, key) }() // otherwise it expires
	if _, err := client.Accept(ctx, c); err != nil {
		return fmt.Errorf("accept the challenge %s: %w", c.Type, err)
	}
	if _, err := client.WaitAuthorization(ctx, url); err != nil {
		return fmt.Errorf("the authority asks %s: %w", asks, err)
	}
	return nil
}

// proof returns the key and value of a challenge response in the store, and the address
// that the authority connects to.
func (k *Renewer) proof(client *acme.Client, name string, c *acme.Challenge) (key, value, asks string, err error) {
	if c.Type == challengeHTTP01 {
		value, err = client.HTTP01ChallengeResponse(c.Token)
		return tokenPrefix + c.Token, value, "http://" + name + "/.well-known/acme-challenge/", err
	}
	cert, err := client.TLSALPN01ChallengeCert(c.Token, name)
	if err != nil {
		return "", "", "", err
	}
	private, ok := cert.PrivateKey.(*ecdsa.PrivateKey)
	if !ok {
		return "", "", "", errChallengeKey
	}
	text, err := encodePEM(private, cert.Certificate)
	if err != nil {
		return "", "", "", err
	}
	value, err = k.box.Seal(text)
	return proofPrefix + name, value, name + ":443", err
}

// publish stores a challenge response and waits until this proxy has received it from the
// store, and a little longer for the others.
func (k *Renewer) publish(ctx context.Context, key, value string) error {
	seen := make(chan struct{})
	k.mu.Lock()
	k.seen[key] = seen
	k.mu.Unlock()
	defer func() {
		k.mu.Lock()
		delete(k.seen, key)
		k.mu.Unlock()
	}()
	if err := k.cfg.Store.Set(ctx, key, value, tokenTTL); err != nil {
		return fmt.Errorf("publish the answer: %w", err)
	}
	select {
	case <-seen:
	case <-ctx.Done():
		return fmt.Errorf("publish the answer: %w", ctx.Err())
	}
	others := time.NewTimer(k.settle)
	defer others.Stop()
	select {
	case <-others.C:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("publish the answer: %w", ctx.Err())
	}
}
