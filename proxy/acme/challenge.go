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

// challengeTypes returns the challenge types to try for a name, in order of preference. Unless one
// type is configured, the order alternates after each failure, because the CA may be able to reach
// only one of the two ports.
func (r *Renewer) challengeTypes(name string) []string {
	if r.cfg.Challenge != "" {
		return []string{r.cfg.Challenge}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.schedule[name].Failed%2 == 1 {
		return []string{challengeTLSALPN01, challengeHTTP01}
	}
	return []string{challengeHTTP01, challengeTLSALPN01}
}

// authorize proves control of a name to the CA, with the first of the given challenge types that
// the CA offers. url identifies the authorization.
func (r *Renewer) authorize(ctx context.Context, client *acme.Client, url string, kinds []string) error {
	a, err := client.GetAuthorization(ctx, url)
	if err != nil {
		return fmt.Errorf("fetch the challenges: %w", err)
	}
	if a.Status == acme.StatusValid {
		return nil
	}
	for _, kind := range kinds {
		i := slices.IndexFunc(a.Challenges, func(c *acme.Challenge) bool { return c.Type == kind })
		if i < 0 {
			continue
		}
		return r.completeChallenge(ctx, client, url, a.Identifier.Value, a.Challenges[i])
	}
	return fmt.Errorf("%w: %v", errNoChallenge, kinds)
}

// completeChallenge publishes the response to a challenge and waits for the CA to validate it.
func (r *Renewer) completeChallenge(ctx context.Context, client *acme.Client, url, name string, c *acme.Challenge) error {
	key, value, target, err := r.prepareResponse(client, name, c)
	if err != nil {
		return fmt.Errorf("prepare the response to challenge %s: %w", c.Type, err)
	}
	if err := r.publishResponse(ctx, key, value); err != nil {
		return err
	}
	defer func() { _ = r.deleteKey(ctx, key) }() // if this fails, the key expires
	if _, err := client.Accept(ctx, c); err != nil {
		return fmt.Errorf("accept the challenge %s: %w", c.Type, err)
	}
	if _, err := client.WaitAuthorization(ctx, url); err != nil {
		return fmt.Errorf("the CA could not validate %s: %w", target, err)
	}
	return nil
}

// prepareResponse returns the key and value under which the response to a challenge is stored, and
// the address to which the CA will connect.
func (r *Renewer) prepareResponse(client *acme.Client, name string, c *acme.Challenge) (key, value, target string, err error) {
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
	value, err = r.box.Seal(text) // encrypt it, because it includes a private key
	return proofPrefix + name, value, name + ":443", err
}

// publishResponse writes a challenge response to the store. It waits until the response arrives
// through this proxy's own watch, and then a little longer so that the other proxies have it too.
func (r *Renewer) publishResponse(ctx context.Context, key, value string) error {
	// The watch on the store (applyStore) closes the channel when the key appears.
	seen := make(chan struct{})
	r.mu.Lock()
	r.awaited[key] = seen
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		delete(r.awaited, key)
		r.mu.Unlock()
	}()
	if err := r.cfg.Store.Set(ctx, key, value, tokenTTL); err != nil {
		return fmt.Errorf("publish the challenge response: %w", err)
	}
	select {
	case <-seen:
	case <-ctx.Done():
		return fmt.Errorf("publish the challenge response: %w", ctx.Err())
	}
	propagation := time.NewTimer(r.propagationDelay)
	defer propagation.Stop()
	select {
	case <-propagation.C:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("publish the challenge response: %w", ctx.Err())
	}
}
