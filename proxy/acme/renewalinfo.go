package acme

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/crypto/acme"
)

// Authorities suggest when to renew each certificate (RFC 9773), to spread the load and to have
// those replaced in time that they must revoke.

const (
	userAgent = "pingd"
	// askAgain is how long a suggestion counts if the authority does not say so (RFC 9773
	// section 4.3.2 suggests 6 hours).
	askAgain    = 6 * time.Hour
	maxResponse = 1 << 20
)

var errNoRenewalTime = errors.New("no valid renewal time")

// identifier returns what names a certificate to its authority (RFC 9773 section 4.1), empty if
// it does not name its issuer's key.
func identifier(c *x509.Certificate) string {
	if len(c.AuthorityKeyId) == 0 || c.SerialNumber == nil {
		return ""
	}
	serial := c.SerialNumber.Bytes()
	if len(serial) == 0 || serial[0]&0x80 != 0 {
		serial = append([]byte{0}, serial...) // as in DER
	}
	return base64.RawURLEncoding.EncodeToString(c.AuthorityKeyId) + "." + base64.RawURLEncoding.EncodeToString(serial)
}

// askTimes asks the authority when to renew certificates, for all proxies.
func (k *Renewer) askTimes(ctx context.Context, now time.Time) {
	k.mu.Lock()
	plan := k.plan.clone()
	ids := map[string]string{}
	for _, name := range k.cfg.Names {
		c := k.certs[name]
		if c == nil || !k.box.Seals() {
			continue
		}
		id := identifier(c.Leaf)
		if e := plan[name]; id != "" && (e.Certificate != id || now.Unix() >= e.Ask) {
			ids[name] = id
		}
	}
	k.mu.Unlock()
	if len(ids) == 0 {
		return
	}
	err := k.locked(ctx, func(ctx context.Context) error {
		url, err := k.renewalURL(ctx)
		for name, id := range ids {
			e := plan[name]
			if e.Certificate != id {
				e.Certificate, e.Renew = id, 0
			}
			e.Ask = now.Add(askAgain).Unix()
			if err == nil && url != "" {
				if err := k.suggestion(ctx, url+"/"+id, &e, now); err != nil {
					k.log.Debug("the authority suggests no time of renewal", "name", name, "err", err)
				}
			}
			plan[name] = e
		}
		k.keep(ctx, plan, true)
		return err
	})
	if err != nil && !errors.Is(err, errLocked) {
		k.log.Debug("could not ask when to renew certificates", "authority", k.cfg.Directory, "err", err)
	}
}

// renewalURL returns where the authority answers questions about renewal, or "".
func (k *Renewer) renewalURL(ctx context.Context) (string, error) {
	var directory struct {
		RenewalInfo string `json:"renewalInfo"`
	}
	_, err := k.get(ctx, k.cfg.Directory, &directory)
	return strings.TrimSuffix(directory.RenewalInfo, "/"), err
}

// suggestion asks for the time of a certificate and notes a random one within the suggested
// window, unless the one before still is.
func (k *Renewer) suggestion(ctx context.Context, url string, e *entry, now time.Time) error {
	var info struct {
		SuggestedWindow struct{ Start, End time.Time } `json:"suggestedWindow"`
		ExplanationURL  string                         `json:"explanationURL"`
	}
	head, err := k.get(ctx, url, &info)
	if err != nil {
		return err
	}
	from, to := info.SuggestedWindow.Start.Unix(), info.SuggestedWindow.End.Unix()
	if info.SuggestedWindow.Start.IsZero() || to <= from {
		return errNoRenewalTime
	}
	if seconds, err := strconv.Atoi(head.Get("Retry-After")); err == nil {
		e.Ask = now.Add(min(max(time.Duration(seconds)*time.Second, time.Minute), 24*time.Hour)).Unix()
	}
	if e.Renew >= from && e.Renew < to {
		return nil
	}
	e.Renew = from + mathrand.Int64N(to-from) //nolint:gosec // spreads load, no secret
	if info.ExplanationURL != "" {
		k.log.Warn("the authority has a reason to replace a certificate", "read", info.ExplanationURL, "renewal", time.Unix(e.Renew, 0).UTC())
	}
	return nil
}

// get reads a JSON resource.
func (k *Renewer) get(ctx context.Context, url string, into any) (http.Header, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("User-Agent", userAgent)
	resp, err := k.http().Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s", url, resp.Status)
	}
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	return resp.Header, err
}

func (k *Renewer) http() *http.Client {
	if k.cfg.HTTP != nil {
		return k.cfg.HTTP
	}
	return http.DefaultClient
}

// order orders the certificate for a name. If the authority knows the present one, the order
// says that it replaces that: then limits do not count it (RFC 9773 section 5).
func (k *Renewer) order(ctx context.Context, client *acme.Client, name string) (*acme.Order, error) {
	k.mu.Lock()
	e, c := k.plan[name], k.certs[name]
	k.mu.Unlock()
	key, ok := client.Key.(*ecdsa.PrivateKey)
	if !ok || c == nil || e.Renew == 0 || e.Certificate != identifier(c.Leaf) {
		return client.AuthorizeOrder(ctx, acme.DomainIDs(name))
	}
	dir, err := client.Discover(ctx)
	if err != nil {
		return nil, err
	}
	plain := k.http()
	changed := *plain
	changed.Transport = &replacing{next: plain.Transport, key: key, orders: dir.OrderURL, id: e.Certificate}
	client.HTTPClient = &changed
	order, err := client.AuthorizeOrder(ctx, acme.DomainIDs(name))
	client.HTTPClient = plain
	var refused *acme.Error
	if errors.As(err, &refused) && refused.StatusCode != http.StatusTooManyRequests { // replaced already, for example
		return client.AuthorizeOrder(ctx, acme.DomainIDs(name))
	}
	return order, err
}

// replacing adds "replaces" to new orders, which the package acme cannot do, and signs them again.
type replacing struct {
	next       http.RoundTripper // nil: http.DefaultTransport
	key        *ecdsa.PrivateKey // P-256
	orders, id string
}

// RoundTrip implements http.RoundTripper.
func (r *replacing) RoundTrip(req *http.Request) (*http.Response, error) {
	next := r.next
	if next == nil {
		next = http.DefaultTransport
	}
	if req.Method != http.MethodPost || req.URL.String() != r.orders {
		return next.RoundTrip(req)
	}
	text, err := io.ReadAll(req.Body)
	_ = req.Body.Close()
	if err == nil {
		text, err = r.sign(text)
	}
	if err != nil {
		return nil, fmt.Errorf("add what the order replaces: %w", err)
	}
	changed := req.Clone(req.Context())
	changed.Body, changed.ContentLength, changed.GetBody = io.NopCloser(bytes.NewReader(text)), int64(len(text)), nil
	return next.RoundTrip(changed)
}

// sign returns a signed order (RFC 7515 section 7.2.2) with "replaces".
func (r *replacing) sign(text []byte) ([]byte, error) {
	var signed struct {
		Protected string `json:"protected"`
		Payload   string `json:"payload"`
		Signature string `json:"signature"`
	}
	if err := json.Unmarshal(text, &signed); err != nil {
		return nil, err
	}
	payload, err := base64.RawURLEncoding.DecodeString(signed.Payload)
	if err != nil {
		return nil, err
	}
	order := map[string]any{}
	if err := json.Unmarshal(payload, &order); err != nil {
		return nil, err
	}
	order["replaces"] = r.id
	if payload, err = json.Marshal(order); err != nil {
		return nil, err
	}
	signed.Payload = base64.RawURLEncoding.EncodeToString(payload)
	digest := sha256.Sum256([]byte(signed.Protected + "." + signed.Payload))
	a, b, err := ecdsa.Sign(rand.Reader, r.key, digest[:])
	if err != nil {
		return nil, err
	}
	signature := make([]byte, 64)
	a.FillBytes(signature[:32])
	b.FillBytes(signature[32:])
	signed.Signature = base64.RawURLEncoding.EncodeToString(signature)
	return json.Marshal(signed)
}
