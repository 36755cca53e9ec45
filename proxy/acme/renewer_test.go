package acme

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"errors"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/acme"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/proxy/tlscert"
)

// fakeStore is an in-memory Store.
type fakeStore struct {
	mu          sync.Mutex
	values      map[string]string
	onChange    func(map[string]string)
	unavailable bool
}

var errStoreDown = errors.New("the store is unavailable")

func (s *fakeStore) Watch(ctx context.Context, _ string, fn func(map[string]string)) error {
	s.mu.Lock()
	s.onChange = fn
	s.notifyWatch()
	s.mu.Unlock()
	<-ctx.Done()
	return ctx.Err()
}

func (s *fakeStore) notifyWatch() {
	snapshot := map[string]string{}
	for k, v := range s.values {
		snapshot[k] = v
	}
	if s.onChange != nil {
		s.onChange(snapshot)
	}
}

func (s *fakeStore) Set(_ context.Context, key, value string, _ time.Duration) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unavailable {
		return errStoreDown
	}
	s.values[key] = value
	s.notifyWatch()
	return nil
}

func (s *fakeStore) Add(ctx context.Context, key, value string, life time.Duration) (bool, error) {
	s.mu.Lock()
	_, exists := s.values[key]
	s.mu.Unlock()
	if exists {
		return false, nil
	}
	return true, s.Set(ctx, key, value, life)
}

func (s *fakeStore) Delete(_ context.Context, key string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.values, key)
	s.notifyWatch()
	return nil
}

// noRequests is a transport that fails the test if it is used.
type noRequests struct{ t *testing.T }

func (n noRequests) RoundTrip(r *http.Request) (*http.Response, error) {
	n.t.Errorf("unexpected request for %s", r.URL)
	return nil, errors.ErrUnsupported
}

// newTestRenewer returns a Renewer for a.example.org and b.example.org that must not contact a CA.
// Its current secret is "s", and "before" is an older secret. change, if not nil, modifies the
// configuration.
func newTestRenewer(t *testing.T, store *fakeStore, change func(*Config)) *Renewer {
	t.Helper()
	cfg := Config{Names: []string{"a.example.org", "b.example.org"}, Store: store, Proxy: "p1", Secrets: tlscert.Secrets{Cluster: []string{"s", "before"}}, Certificates: tlscert.New()}
	cfg.HTTP = &http.Client{Transport: noRequests{t}}
	if change != nil {
		change(&cfg)
	}
	r, err := NewRenewer(cfg)
	if err != nil {
		t.Fatal(err)
	}
	r.propagationDelay = time.Millisecond
	return r
}

func mustSeal(t *testing.T, box *tlscert.SecretBox, plain string) string {
	t.Helper()
	sealed, err := box.Seal([]byte(plain))
	if err != nil {
		t.Fatal(err)
	}
	return sealed
}

// newCertificatePEM returns a private key and a certificate for name that is valid for 90 days.
func newCertificatePEM(t *testing.T, name string, from time.Time) []byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{name}, NotBefore: from, NotAfter: from.Add(90 * 24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	text, err := encodePEM(key, [][]byte{der})
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// A certificate for 90 days is due after 60 days. The delay after a failed order doubles from a
// minute to an hour.
func TestRenewalAndRetryTimes(t *testing.T) {
	begins := time.Unix(1e9, 0)
	ends := begins.Add(90 * 24 * time.Hour)
	for days, want := range map[int]bool{-1: false, 0: false, 59: false, 61: true, 89: true, 91: true} {
		if got := needsRenewal(begins, ends, begins.Add(time.Duration(days)*24*time.Hour)); got != want {
			t.Errorf("after %d days: %v", days, got)
		}
	}
	for failed, want := range map[int]time.Duration{1: time.Minute, 2: 2 * time.Minute, 6: 32 * time.Minute, 7: time.Hour, 1000: time.Hour} {
		if got := retryDelay(failed); got != want {
			t.Errorf("after %d failures: %v, want %v", failed, got, want)
		}
	}
}

// TestApplyStore: a proxy uses the certificates in the store that it can decrypt.
func TestApplyStore(t *testing.T) {
	store := &fakeStore{values: map[string]string{}}
	r := newTestRenewer(t, store, nil)
	now := time.Now()
	if names := r.dueNames(now); names != nil {
		t.Errorf("%v are due before the store has been read", names)
	}
	put := func(r *Renewer, name string, from time.Time) {
		store.values[certPrefix+name] = mustSeal(t, r.box, string(newCertificatePEM(t, name, from)))
	}
	put(r, "a.example.org", now.Add(-80*24*time.Hour))
	put(r, "b.example.org", now)
	put(r, "c.example.org", now) // no longer configured
	store.values[tokenPrefix+"tok"] = "tok.answer"
	r.applyStore(store.values)
	if names := r.dueNames(now); len(names) != 1 || names[0] != "a.example.org" || r.isFresh("a.example.org") || !r.isFresh("b.example.org") {
		t.Errorf("%v are due", names)
	}
	if a, ok := r.ChallengeResponse("tok"); a != "tok.answer" || !ok {
		t.Errorf("response %q", a)
	}
	if _, ok := r.ChallengeResponse("other"); ok {
		t.Error("a response for an unknown token")
	}
	for _, name := range []string{"a.example.org", "b.example.org"} {
		c, err := r.cfg.Certificates.Get(&tls.ClientHelloInfo{ServerName: name})
		if err != nil || c.Leaf.DNSNames[0] != name {
			t.Errorf("%s: %v, %v", name, c, err)
		}
	}
	if n := len(r.cfg.Certificates.List()); n != 2 {
		t.Errorf("%d certificates", n)
	}
	// One certificate is encrypted with another secret and one is damaged. Their last readable
	// versions stay in use.
	put(newTestRenewer(t, store, func(c *Config) { c.Secrets.Cluster = []string{"guess"} }), "b.example.org", now)
	store.values[certPrefix+"a.example.org"] = "junk"
	r.applyStore(store.values)
	if names := r.dueNames(now); len(names) != 1 || len(r.cfg.Certificates.List()) != 2 {
		t.Errorf("%v are due", names)
	}
	fresh := newLoadedRenewer(t, store)
	if names := fresh.dueNames(now); len(names) != 2 || len(fresh.cfg.Certificates.List()) != 0 {
		t.Errorf("%v are due after a restart", names)
	}
}

// TestCAFails: a failure is logged and retried later, and the lock is released. No
// order is made while another proxy holds the lock.
func TestCAFails(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		requests := 0
		ca := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			requests++
			http.Error(w, "closed today", http.StatusForbidden)
		}))
		store := &fakeStore{values: map[string]string{}}
		r := newTestRenewer(t, store, func(c *Config) { c.Directory, c.HTTP = ca.URL, simhttp.Client(t) })
		r.applyStore(store.values)
		store.onChange = r.applyStore

		store.values[lockKey] = "p2"
		r.renew(t.Context(), "a.example.org")
		if requests != 0 || len(r.dueNames(time.Now())) != 2 {
			t.Error("ordered while another proxy holds the lock")
		}
		delete(store.values, lockKey)
		r.renew(t.Context(), "a.example.org")
		if names := r.dueNames(time.Now()); requests == 0 || len(names) != 1 || names[0] != "b.example.org" {
			t.Errorf("%d requests to the CA, %v are due", requests, names)
		}
		if names := r.dueNames(time.Now().Add(time.Minute + time.Second)); len(names) != 2 {
			t.Errorf("%v are due a minute later", names)
		}
		if _, locked := store.values[lockKey]; locked || store.values[accountKey] == "" {
			t.Errorf("%v", store.values)
		}
		// The account stays the same.
		first, err := r.loadAccountKey(t.Context())
		again, err2 := newLoadedRenewer(t, store).loadAccountKey(t.Context())
		if err != nil || err2 != nil || !first.Public().(*ecdsa.PublicKey).Equal(again.Public()) {
			t.Errorf("another account: %v, %v", err, err2)
		}
		store.unavailable = true
		r.renew(t.Context(), "b.example.org")
		if len(r.dueNames(time.Now())) != 0 {
			t.Error("the order is retried at once although the store is unavailable")
		}
	})
}

// newLoadedRenewer returns a Renewer that has read the contents of store, as after a restart.
func newLoadedRenewer(t *testing.T, store *fakeStore) *Renewer {
	r := newTestRenewer(t, store, nil)
	r.applyStore(store.values)
	return r
}

// TestDamagedAccount: an account key that cannot be read, for example because the secret was
// replaced without a transition, is replaced.
func TestDamagedAccount(t *testing.T) {
	store := &fakeStore{values: map[string]string{}}
	r := newTestRenewer(t, store, nil)
	elsewhere := newTestRenewer(t, store, func(c *Config) { c.Secrets.Cluster = []string{"forgotten"} })
	if _, err := elsewhere.loadAccountKey(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"junk", mustSeal(t, r.box, "junk"), store.values[accountKey]} {
		r.sealedAccountKey = text
		key, err := r.loadAccountKey(t.Context())
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		if again, err := r.loadAccountKey(t.Context()); err != nil || !key.Public().(*ecdsa.PublicKey).Equal(again.Public()) || store.values[accountKey] != r.sealedAccountKey {
			t.Errorf("the new key is not kept: %v", err)
		}
	}
}

// TestReseal: keys that were encrypted with an old secret are re-encrypted with the current secret.
func TestReseal(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := &fakeStore{values: map[string]string{}}
		before := newTestRenewer(t, store, func(c *Config) { c.Secrets.Cluster = []string{"before"} })
		if _, err := before.loadAccountKey(t.Context()); err != nil {
			t.Fatal(err)
		}
		store.values[certPrefix+"a.example.org"] = mustSeal(t, before.box, string(newCertificatePEM(t, "a.example.org", time.Now())))
		r := newLoadedRenewer(t, store)
		r.reencryptKeys(t.Context())
		after := newTestRenewer(t, store, func(c *Config) { c.Secrets.Cluster = []string{"s"} })
		after.applyStore(store.values)
		if !after.isFresh("a.example.org") {
			t.Error("the certificate cannot be read with the current secret alone")
		}
		if _, err := after.decryptAccountKey(store.values[accountKey]); err != nil {
			t.Error(err)
		}
		if _, held := store.values[lockKey]; held {
			t.Error("the lock is held")
		}
	})
}

// TestNoCertificateWithoutSecret: no certificate is ordered if its key could only be stored
// unencrypted.
func TestNoCertificateWithoutSecret(t *testing.T) {
	var log strings.Builder
	store := &fakeStore{values: map[string]string{}}
	r := newTestRenewer(t, store, func(c *Config) {
		c.Secrets, c.Logger = tlscert.Secrets{}, slog.New(slog.NewTextHandler(&log, nil))
	})
	r.applyStore(store.values)
	r.renew(t.Context(), "a.example.org")
	if !strings.Contains(log.String(), "--secret-file=FILE") || len(store.values) != 0 {
		t.Errorf("%v\n%s", store.values, log.String())
	}
}

// TestPublishWaits: publishResponse returns when the response has come back from the store, or when
// the context is done.
func TestPublishWaits(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := &fakeStore{values: map[string]string{}}
		r := newTestRenewer(t, store, nil)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := r.publishResponse(ctx, tokenPrefix+"t", "a"); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		store.onChange = r.applyStore
		if err := r.publishResponse(t.Context(), tokenPrefix+"t2", "a2"); err != nil {
			t.Error(err)
		}
		if a, _ := r.ChallengeResponse("t2"); a != "a2" {
			t.Errorf("%q", a)
		}
	})
}

// unreachableStore is a Store whose Delete blocks until its context ends.
type unreachableStore struct{ *fakeStore }

func (unreachableStore) Delete(ctx context.Context, _ string) error {
	<-ctx.Done()
	return ctx.Err()
}

// TestStoreUnavailableAtShutdown: a proxy that stops during an order waits only briefly for an unavailable store.
func TestStoreUnavailableAtShutdown(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		ca := simhttp.NewServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			stop()
			<-r.Context().Done()
		}))
		r := newTestRenewer(t, nil, func(c *Config) {
			c.Store, c.Directory, c.HTTP = unreachableStore{&fakeStore{values: map[string]string{}}}, ca.URL, simhttp.Client(t)
		})
		began := time.Now()
		r.renew(ctx, "a.example.org")
		if took := time.Since(began); took != cleanupTimeout {
			t.Errorf("the order ended after %v, want %v", took, cleanupTimeout)
		}
	})
}

// TestChallengeTypes: both challenges take turns, unless one is configured.
func TestChallengeTypes(t *testing.T) {
	r := newTestRenewer(t, &fakeStore{values: map[string]string{}}, nil)
	for failed, want := range []string{challengeHTTP01, challengeTLSALPN01, challengeHTTP01, challengeTLSALPN01} {
		r.schedule = schedule{"a.example.org": {Failed: failed}}
		if got := r.challengeTypes("a.example.org"); len(got) != 2 || got[0] != want {
			t.Errorf("after %d failures: %v", failed, got)
		}
	}
	for _, kind := range []string{challengeHTTP01, challengeTLSALPN01} {
		r.cfg.Challenge = kind
		if got := r.challengeTypes("a.example.org"); len(got) != 1 || got[0] != kind {
			t.Errorf("%s: %v", kind, got)
		}
	}
}

// TestTLSALPNChallenge: every proxy presents the certificate of a tls-alpn-01 challenge, but only
// for that protocol and only during the challenge.
func TestTLSALPNChallenge(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := &fakeStore{values: map[string]string{}}
		r, other := newTestRenewer(t, store, nil), newTestRenewer(t, store, nil)
		account, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		key, value, target, err := r.prepareResponse(&acme.Client{Key: account}, "a.example.org", &acme.Challenge{Type: challengeTLSALPN01, Token: "tok"})
		if err != nil || !strings.HasPrefix(value, "sealed:") || target != "a.example.org:443" {
			t.Fatalf("%q, %q, %v", value, target, err)
		}
		handshake := func(protos ...string) (*tls.Certificate, string, error) {
			a, b := net.Pipe()
			defer a.Close()
			defer b.Close()
			server := tls.Server(a, other.cfg.Certificates.Config())
			failed := make(chan error, 1)
			go func() { failed <- server.Handshake() }()
			client := tls.Client(b, &tls.Config{ServerName: "a.example.org", NextProtos: protos, InsecureSkipVerify: true}) //nolint:gosec // made for this test
			if err := client.Handshake(); err != nil {
				_ = b.Close()
				<-failed
				return nil, "", err
			}
			s := client.ConnectionState()
			return &tls.Certificate{Leaf: s.PeerCertificates[0]}, s.NegotiatedProtocol, <-failed
		}
		store.values[certPrefix+"a.example.org"] = mustSeal(t, r.box, string(newCertificatePEM(t, "a.example.org", time.Now())))
		other.applyStore(store.values)
		if c, _, err := handshake(tlscert.ProtocolACME); err == nil {
			t.Errorf("a challenge certificate before the challenge: %v", c.Leaf.DNSNames)
		}
		store.values[key] = value
		store.values[proofPrefix+"elsewhere.example.org"] = value
		other.applyStore(store.values)
		isChallengeCert := func(c *tls.Certificate) bool {
			// This is the acmeIdentifier extension (RFC 8737, section 6.1).
			return slices.ContainsFunc(c.Leaf.Extensions, func(e pkix.Extension) bool { return e.Id.String() == "1.3.6.1.5.5.7.1.31" })
		}
		if c, proto, err := handshake(tlscert.ProtocolACME); err != nil || !isChallengeCert(c) || proto != tlscert.ProtocolACME {
			t.Errorf("no challenge certificate: %v, %q", err, proto)
		}
		for _, protos := range [][]string{nil, {"h2"}, {"http/1.1", tlscert.ProtocolACME}} {
			if c, proto, err := handshake(protos...); err != nil || isChallengeCert(c) || proto == tlscert.ProtocolACME {
				t.Errorf("%v: %v, %q", protos, err, proto)
			}
		}
		delete(store.values, key)
		other.applyStore(store.values)
		if _, _, err := handshake(tlscert.ProtocolACME); err == nil {
			t.Error("a challenge certificate after the challenge")
		}
	})
}

// Users paste whatever the CA's website or tool prints.
func TestParseBinding(t *testing.T) {
	const mac = "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W"
	for _, text := range []string{
		"kid-1 " + mac, "\ufeffkid-1\r\n" + mac + "==\r\n", "EAB KID: kid-1\nEAB HMAC Key: " + mac, "hmac=" + mac + "\nkid=kid-1\n",
		"Created an external account key\n[b64MacKey: " + mac + "\nkeyId: kid-1]\n", `{"success":true,"eab_kid":"kid-1","eab_hmac_key":"` + mac + `"}`,
		"--eab-kid kid-1 --eab-hmac-key " + mac,
	} {
		b, err := parseBinding([]byte(text))
		if err != nil || b.KID != "kid-1" || base64.RawURLEncoding.EncodeToString(b.Key) != mac {
			t.Errorf("%q: %+v, %v", text, b, err)
		}
	}
	for text, want := range map[string]error{"": errNoBinding, "kid-1": errNoBinding, "a b c": errNoBinding, mac + " kid-1": errHMACKey, "keyId: x": errHMACKey} {
		if _, err := parseBinding([]byte(text)); !errors.Is(err, want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// FuzzParseBinding: an accepted binding has a usable key, and a key ID that occurs in the file.
func FuzzParseBinding(f *testing.F) {
	f.Add("kid-1 zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W")
	f.Add("[b64MacKey: zWNDZM6eQGHWpSRTPal5eA==\nkeyId: kid-1]")
	f.Fuzz(func(t *testing.T, text string) {
		plain, _ := tlscert.DecodeText([]byte(text))
		if b, err := parseBinding([]byte(text)); err == nil && (b.KID == "" || !strings.Contains(plain, b.KID) || len(b.Key) < 16) {
			t.Errorf("%q: %+v", text, b)
		}
	})
}

// TestSharedFailures: an order that failed on one proxy is not retried early by another, and many
// failing names together stay within the CA's rate limits.
func TestSharedFailures(t *testing.T) {
	if testing.Short() {
		t.Skip("slow under the race detector")
	}
	testkit.Simulate(t, func(t *testing.T) {
		ca := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/limited" {
				w.Header().Set("Retry-After", "7200")
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(http.StatusTooManyRequests)
				_, _ = w.Write([]byte(`{"type":"urn:ietf:params:acme:error:rateLimited","detail":"too many"}`))
				return
			}
			http.Error(w, "closed today", http.StatusForbidden)
		}))
		store := &fakeStore{values: map[string]string{}}
		one := newTestRenewer(t, store, func(c *Config) { c.Directory, c.HTTP = ca.URL, simhttp.Client(t) })
		one.applyStore(store.values)
		one.renew(t.Context(), "a.example.org")
		now := time.Now()
		other := newLoadedRenewer(t, store)
		if names := other.dueNames(now); len(names) != 1 || names[0] != "b.example.org" {
			t.Errorf("%v are due at another proxy", names)
		}
		other.cfg.Directory, other.cfg.HTTP = ca.URL, simhttp.Client(t)
		other.renew(t.Context(), "a.example.org")
		if other.schedule["a.example.org"].Failed != 2 {
			t.Errorf("%+v after two failures", other.schedule)
		}
		other.cfg.Directory = ca.URL + "/limited"
		other.renew(t.Context(), "b.example.org")
		if other.schedule["b.example.org"].RetryAt < now.Add(time.Hour).Unix() {
			t.Errorf("%+v after too many requests", other.schedule)
		}
		if n := len(newLoadedRenewer(t, store).dueNames(now.Add(59 * time.Minute))); n != 1 {
			t.Errorf("%d are due in an hour", n)
		}

		// 199 names fail, the last one does not.
		var names []string
		for i := range 200 {
			names = append(names, strconv.Itoa(i))
		}
		r := newTestRenewer(t, &fakeStore{}, func(c *Config) { c.Names = names })
		r.storeLoaded, r.schedule = true, schedule{}
		orders, lastNameOrdered := 0, false
		for minute := range 600 {
			at := now.Add(time.Duration(minute) * time.Minute)
			for _, name := range r.dueNames(at) {
				switch {
				case !r.mayOrder(at):
				case name == names[199]:
					lastNameOrdered = true
				default:
					r.schedule.recordFailure(name, at, errStoreDown)
					orders++
				}
			}
			if minute == 180 && orders > 250 {
				t.Errorf("%d orders in three hours", orders)
			}
		}
		if !lastNameOrdered {
			t.Error("the failing names starve the last name")
		}
	})
}

// TestRenewalTime: the CA's suggested time applies only to the certificate for which it was given.
// Without a suggestion, a certificate is due after two thirds of its lifetime. It is due after 90 %
// at the latest, even if the CA suggests a later time.
func TestRenewalTime(t *testing.T) {
	begins := time.Now().Truncate(time.Second)
	leaf := &x509.Certificate{SerialNumber: big.NewInt(0x87654321), AuthorityKeyId: []byte{1, 2}, NotBefore: begins, NotAfter: begins.Add(100 * time.Hour)}
	c := &tls.Certificate{Leaf: leaf}
	if id := certificateID(leaf); id != "AQI.AIdlQyE" {
		t.Errorf("identifier %s", id)
	}
	for _, tc := range []struct {
		renew, at int64  // the suggested time (0 for none) and the current time, in hours of the certificate's 100
		id        string // the certificate for which the time was suggested
		want      bool   // whether a renewal is due
	}{
		{0, 60, "", false},
		{0, 67, "", true},
		{10, 9, certificateID(leaf), false},
		{10, 10, certificateID(leaf), true},
		{10, 11, "AQI.another", false},
		{80, 70, certificateID(leaf), false},
		{80, 81, certificateID(leaf), true},
		{200, 89, certificateID(leaf), false},
		{200, 91, certificateID(leaf), true},
	} {
		plan := schedule{"a": {Certificate: tc.id, RenewAt: begins.Add(time.Duration(tc.renew) * time.Hour).Unix()}}
		if tc.renew == 0 {
			plan = nil
		}
		if got := plan.isDue("a", c, begins.Add(time.Duration(tc.at)*time.Hour)); got != tc.want {
			t.Errorf("%+v: %v", tc, got)
		}
	}
	if s := parseSchedule("damaged"); len(s) != 0 || s == nil {
		t.Error("a damaged schedule is not empty")
	}
}
