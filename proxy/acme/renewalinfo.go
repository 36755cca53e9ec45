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

// This file implements ACME Renewal Information (RFC 9773). The CA suggests a time window for
// renewing each certificate, to spread its load and to get certificates replaced before it has to
// revoke them. The results are kept in the schedule entry of each host name: Certificate identifies
// the certificate, RenewAt is the chosen time within the window, and AskAt is when to ask the CA
// again.

const (
	userAgent = "pingd"
	// defaultRecheckInterval is the time until the CA is asked again if it sends no Retry-After
	// header (RFC 9773 section 4.3.2).
	defaultRecheckInterval = 6 * time.Hour
	maxResponse            = 1 << 20
)

var errNoRenewalTime = errors.New("no valid renewal time")

// certificateID returns the identifier by which the CA knows a certificate (RFC 9773 section 4.1).
// It returns "" if the certificate has no authority key identifier.
func certificateID(c *x509.Certificate) string {
	if len(c.AuthorityKeyId) == 0 || c.SerialNumber == nil {
		return ""
	}
	serial := c.SerialNumber.Bytes()
	if len(serial) == 0 || serial[0]&0x80 != 0 {
		serial = append([]byte{0}, serial...) // DER encodes a positive integer with a clear top bit
	}
	return base64.RawURLEncoding.EncodeToString(c.AuthorityKeyId) + "." + base64.RawURLEncoding.EncodeToString(serial)
}

// updateRenewalTimes asks the CA when to renew the certificates that are new or due for a recheck,
// and records the results in the shared schedule.
func (r *Renewer) updateRenewalTimes(ctx context.Context, now time.Time) {
	r.mu.Lock()
	updated := r.schedule.clone()
	ids := map[string]string{} // the certificates to ask about, by host name
	for _, name := range r.cfg.Names {
		c := r.certs[name]
		if c == nil || !r.box.HasSecret() {
			continue
		}
		id := certificateID(c.Leaf)
		if e := updated[name]; id != "" && (e.Certificate != id || now.Unix() >= e.AskAt) {
			ids[name] = id
		}
	}
	r.mu.Unlock()
	if len(ids) == 0 {
		return
	}
	err := r.withStoreLock(ctx, func(ctx context.Context) error {
		url, err := r.renewalInfoURL(ctx)
		for name, id := range ids {
			e := updated[name]
			if e.Certificate != id {
				e.Certificate, e.RenewAt = id, 0
			}
			e.AskAt = now.Add(defaultRecheckInterval).Unix()
			if err == nil && url != "" {
				if err := r.fetchRenewalTime(ctx, url+"/"+id, &e, now); err != nil {
					r.log.Debug("the CA did not suggest a renewal time", "name", name, "err", err)
				}
			}
			updated[name] = e
		}
		r.setSchedule(ctx, updated, true /* share */)
		return err
	})
	if err != nil && !errors.Is(err, errLocked) {
		r.log.Debug("could not ask when to renew certificates", "authority", r.cfg.Directory, "err", err)
	}
}

// renewalInfoURL returns the CA's renewalInfo endpoint, or "" if it has none.
func (r *Renewer) renewalInfoURL(ctx context.Context) (string, error) {
	var directory struct {
		RenewalInfo string `json:"renewalInfo"`
	}
	_, err := r.getJSON(ctx, r.cfg.Directory, &directory)
	return strings.TrimSuffix(directory.RenewalInfo, "/"), err
}

// fetchRenewalTime fetches the suggested renewal window of a certificate and sets e.RenewAt to a
// random time in it. It keeps the previous time if that is still in the window.
func (r *Renewer) fetchRenewalTime(ctx context.Context, url string, e *scheduleEntry, now time.Time) error {
	var info struct {
		SuggestedWindow struct{ Start, End time.Time } `json:"suggestedWindow"`
		ExplanationURL  string                         `json:"explanationURL"`
	}
	header, err := r.getJSON(ctx, url, &info)
	if err != nil {
		return err
	}
	from, to := info.SuggestedWindow.Start.Unix(), info.SuggestedWindow.End.Unix()
	if info.SuggestedWindow.Start.IsZero() || to <= from {
		return errNoRenewalTime
	}
	if seconds, err := strconv.Atoi(header.Get("Retry-After")); err == nil {
		e.AskAt = now.Add(min(max(time.Duration(seconds)*time.Second, time.Minute), 24*time.Hour)).Unix()
	}
	if e.RenewAt >= from && e.RenewAt < to {
		return nil
	}
	e.RenewAt = from + mathrand.Int64N(to-from) //nolint:gosec // spreads load, no secret
	if info.ExplanationURL != "" {
		r.log.Warn("the CA suggests a new renewal time for a certificate and has published an explanation", "read", info.ExplanationURL, "renewal", time.Unix(e.RenewAt, 0).UTC())
	}
	return nil
}

// getJSON fetches url and decodes the JSON response.
func (r *Renewer) getJSON(ctx context.Context, url string, into any) (http.Header, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("User-Agent", userAgent)
	resp, err := r.httpClient().Do(req)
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

func (r *Renewer) httpClient() *http.Client {
	if r.cfg.HTTP != nil {
		return r.cfg.HTTP
	}
	return http.DefaultClient
}

// placeOrder creates an order for a name. If the CA has suggested a renewal time for the current
// certificate, the order declares that it replaces that certificate, which exempts it from rate
// limits (RFC 9773 section 5).
func (r *Renewer) placeOrder(ctx context.Context, client *acme.Client, name string) (*acme.Order, error) {
	r.mu.Lock()
	e, c := r.schedule[name], r.certs[name]
	r.mu.Unlock()
	key, ok := client.Key.(*ecdsa.PrivateKey)
	if !ok || c == nil || e.RenewAt == 0 || e.Certificate != certificateID(c.Leaf) {
		return client.AuthorizeOrder(ctx, acme.DomainIDs(name))
	}
	dir, err := client.Discover(ctx)
	if err != nil {
		return nil, err
	}
	original := r.httpClient()
	wrapped := *original
	wrapped.Transport = &replacesTransport{next: original.Transport, key: key, orderURL: dir.OrderURL, certID: e.Certificate}
	client.HTTPClient = &wrapped
	order, err := client.AuthorizeOrder(ctx, acme.DomainIDs(name))
	client.HTTPClient = original
	var refused *acme.Error
	// If the CA refuses, for example because the certificate was already replaced, place an
	// ordinary order.
	if errors.As(err, &refused) && refused.StatusCode != http.StatusTooManyRequests {
		return client.AuthorizeOrder(ctx, acme.DomainIDs(name))
	}
	return order, err
}

// replacesTransport adds the field "replaces" to new orders and signs them again, because
// golang.org/x/crypto/acme cannot set that field.
type replacesTransport struct {
	next             http.RoundTripper // nil means http.DefaultTransport
	key              *ecdsa.PrivateKey // P-256
	orderURL, certID string
}

// RoundTrip implements http.RoundTripper.
func (t *replacesTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	next := t.next
	if next == nil {
		next = http.DefaultTransport
	}
	if req.Method != http.MethodPost || req.URL.String() != t.orderURL {
		return next.RoundTrip(req)
	}
	text, err := io.ReadAll(req.Body)
	_ = req.Body.Close()
	if err == nil {
		text, err = t.addReplaces(text)
	}
	if err != nil {
		return nil, fmt.Errorf("add \"replaces\" to the order: %w", err)
	}
	changed := req.Clone(req.Context())
	changed.Body = io.NopCloser(bytes.NewReader(text))
	changed.ContentLength = int64(len(text))
	changed.GetBody = nil
	return next.RoundTrip(changed)
}

// addReplaces adds "replaces" to the payload of a signed order (a JWS, RFC 7515 section 7.2.2) and
// returns the order with a new signature.
func (t *replacesTransport) addReplaces(text []byte) ([]byte, error) {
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
	order["replaces"] = t.certID
	if payload, err = json.Marshal(order); err != nil {
		return nil, err
	}
	signed.Payload = base64.RawURLEncoding.EncodeToString(payload)
	digest := sha256.Sum256([]byte(signed.Protected + "." + signed.Payload))
	a, b, err := ecdsa.Sign(rand.Reader, t.key, digest[:])
	if err != nil {
		return nil, err
	}
	// An ES256 signature consists of the two numbers, each padded to 32 bytes (RFC 7518 section
	// 3.4).
	signature := make([]byte, 64)
	a.FillBytes(signature[:32])
	b.FillBytes(signature[32:])
	signed.Signature = base64.RawURLEncoding.EncodeToString(signature)
	return json.Marshal(signed)
}
