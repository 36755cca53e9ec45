package acme

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/acme"

	"pingd/proxy/tlscert"
)

// letsEncryptURL is the directory URL of the default CA.
const letsEncryptURL = acme.LetsEncryptURL

const (
	acmePrefix  = "/pingd/proxy/acme/"
	accountKey  = acmePrefix + "account"
	lockKey     = acmePrefix + "lock"
	certPrefix  = acmePrefix + "cert/"
	tokenPrefix = acmePrefix + "token/"
	proofPrefix = acmePrefix + "proof/"

	tokenTTL = 10 * time.Minute
	// lockTTL must exceed obtainTimeout, because the lock is held while one certificate is
	// obtained.
	lockTTL           = 3 * time.Minute
	obtainTimeout     = 2 * time.Minute
	renewPollInterval = time.Minute

	// cleanupTimeout limits the writes to the store that follow an order.
	cleanupTimeout = 2 * time.Second

	// propagationDelay is the time allowed for other proxies to receive a challenge response.
	propagationDelay = 2 * time.Second
)

// Store is the store that the proxies share. Its methods are documented at peers.Store.
type Store interface {
	Watch(ctx context.Context, prefix string, fn func(map[string]string)) error
	Set(ctx context.Context, key, value string, life time.Duration) error
	Add(ctx context.Context, key, value string, life time.Duration) (added bool, err error)
	Delete(ctx context.Context, key string) error
}

// Config configures a Renewer. Names, Store, Certificates and Proxy are required.
type Config struct {
	// Names are the host names. Each gets its own certificate.
	Names []string
	// Directory is the CA's directory URL, by default that of Let's Encrypt. Email is the account's
	// contact address.
	Directory, Email string
	// Store is the shared store, and Proxy is the unique name of this proxy.
	Store Store
	Proxy string
	// Secrets encrypt the private keys in the store. Without a secret, no certificate is ordered.
	Secrets tlscert.Secrets
	// Certificates receives the certificates.
	Certificates *tlscert.Certificates
	// Binding is the path of a file with the credentials for external account binding, or empty.
	Binding string
	// Challenge is "http-01" or "tls-alpn-01". If it is empty, both are tried in turn.
	Challenge string
	// HTTP is the client for requests to the CA. The default is http.DefaultClient.
	HTTP *http.Client
	// Logger may be nil.
	Logger *slog.Logger
}

// Renewer obtains and renews certificates. Create it with NewRenewer.
type Renewer struct {
	cfg              Config
	log              *slog.Logger
	box              *tlscert.SecretBox                // encrypts ("seals") the private keys in the store
	tokens           atomic.Pointer[map[string]string] // http-01 responses by token
	wake             chan struct{}                     // wakes Run when the store has first been read
	propagationDelay time.Duration                     // the constant, except in tests

	// mu protects the fields below, which mostly mirror the store.
	mu               sync.Mutex
	storeLoaded      bool // the watch has delivered the keys at least once
	sealedAccountKey string
	sealed           map[string]string           // the encrypted account key and certificates, by key in the store
	certs            map[string]*tls.Certificate // by host name
	schedule         schedule                    // by host name: failed orders, and renewal times that the CA has suggested
	awaited          map[string]chan struct{}    // each channel is closed when its key appears in the store
}

// NewRenewer returns a Renewer. It does nothing until Run is called.
func NewRenewer(cfg Config) (*Renewer, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Directory == "" {
		cfg.Directory = letsEncryptURL
	}
	if cfg.Binding != "" {
		if _, err := readBinding(cfg.Binding); err != nil {
			return nil, fmt.Errorf("read --proxy-acme-eab: %w", err)
		}
	}
	box, err := tlscert.NewSecretBox(cfg.Secrets, "acme")
	if err != nil {
		return nil, err
	}
	return &Renewer{
		cfg: cfg, log: cfg.Logger, box: box, wake: make(chan struct{}, 1), propagationDelay: propagationDelay,
		certs: map[string]*tls.Certificate{}, awaited: map[string]chan struct{}{},
	}, nil
}

// ChallengeResponse returns the response to the http-01 challenge with the given token, if any
// proxy has published one.
func (r *Renewer) ChallengeResponse(token string) (response string, ok bool) {
	if tokens := r.tokens.Load(); tokens != nil {
		response, ok = (*tokens)[token]
	}
	return response, ok
}

// Run watches the store, and obtains and renews certificates, until ctx is done.
func (r *Renewer) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		if err := r.cfg.Store.Watch(ctx, acmePrefix, r.applyStore); err != nil && ctx.Err() == nil {
			r.log.Error("certificate renewal stopped: lost the watch on the store", "err", err)
		}
	})
	tick := time.NewTicker(renewPollInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-r.wake:
		case <-ctx.Done():
			return
		}
		r.reencryptKeys(ctx)
		for _, name := range r.dueNames(time.Now()) {
			if r.mayOrder(time.Now()) {
				r.renew(ctx, name)
			}
		}
		r.updateRenewalTimes(ctx, time.Now())
	}
}

// applyStore is called by the watch with all ACME keys in the store. It installs the certificates
// and challenge responses.
func (r *Renewer) applyStore(values map[string]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	tokens := map[string]string{}
	certs, proofs := map[string]*tls.Certificate{}, map[string]*tls.Certificate{} // proofs are for tls-alpn-01
	for key, value := range values {
		if token, ok := strings.CutPrefix(key, tokenPrefix); ok {
			tokens[token] = value
		}
		for prefix, byName := range map[string]map[string]*tls.Certificate{certPrefix: certs, proofPrefix: proofs} {
			name, ok := strings.CutPrefix(key, prefix)
			if !ok || !slices.Contains(r.cfg.Names, name) {
				continue
			}
			c, err := r.decryptCertificate(value)
			if err != nil {
				r.log.Warn("could not read a certificate from the store", "name", name, "err", err)
				if prefix == certPrefix && r.certs[name] != nil {
					certs[name] = r.certs[name] // keep the last readable certificate
				}
				continue
			}
			byName[name] = c
		}
	}
	r.tokens.Store(&tokens)
	r.cfg.Certificates.SetChallengeCerts(proofs)
	for key, c := range r.awaited {
		if _, present := values[key]; present {
			close(c)
			delete(r.awaited, key)
		}
	}
	if text := values[scheduleKey]; text != "" {
		r.schedule = parseSchedule(text)
	}
	r.sealedAccountKey = values[accountKey]
	r.certs = certs
	r.sealed = map[string]string{}
	for key, value := range values {
		if key == accountKey || strings.HasPrefix(key, certPrefix) {
			r.sealed[key] = value
		}
	}
	var list []*tls.Certificate
	for _, name := range r.cfg.Names { // the first is the default for clients without a server name
		if c := certs[name]; c != nil {
			list = append(list, c)
		}
	}
	r.cfg.Certificates.Replace("acme", list)
	if !r.storeLoaded {
		r.storeLoaded = true
		select {
		case r.wake <- struct{}{}:
		default:
		}
	}
}

// reencryptKeys rewrites the private keys in the store that are not encrypted with the current
// secret, so that an old secret can be retired.
func (r *Renewer) reencryptKeys(ctx context.Context) {
	stale := map[string]string{}
	r.mu.Lock()
	for key, text := range r.sealed {
		if renewed, ok := r.box.Reseal(text); ok {
			stale[key] = renewed
		}
	}
	r.mu.Unlock()
	if len(stale) == 0 {
		return
	}
	err := r.withStoreLock(ctx, func(ctx context.Context) error {
		for key, text := range stale {
			if err := r.cfg.Store.Set(ctx, key, text, 0 /* no expiry */); err != nil {
				return err
			}
		}
		r.log.Info("re-encrypted private keys with the current secret", "keys", len(stale))
		return nil
	})
	if err != nil {
		r.log.Warn("could not re-encrypt private keys with the current secret; will retry", "err", err)
	}
}

// dueNames returns the names whose certificates should be ordered now. The names with the fewest
// consecutive failures come first.
func (r *Renewer) dueNames(now time.Time) (names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.storeLoaded {
		return nil
	}
	for _, name := range r.cfg.Names {
		if r.schedule.isDue(name, r.certs[name], now) && now.Unix() >= r.schedule[name].RetryAt {
			names = append(names, name)
		}
	}
	slices.SortStableFunc(names, func(a, b string) int { return r.schedule[a].Failed - r.schedule[b].Failed })
	return names
}

// mayOrder reports whether few enough names have failed recently to allow another order. The CA
// limits the orders of an account.
func (r *Renewer) mayOrder(now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.schedule.recentFailures(now) < maxFailing
}

// needsRenewal reports whether at most a third of a certificate's lifetime is left.
func needsRenewal(notBefore, notAfter, now time.Time) bool {
	return now.After(notAfter.Add(-notAfter.Sub(notBefore) / 3))
}

// retryDelay returns the delay after a number of consecutive failures. It starts at a minute and
// doubles up to an hour.
func retryDelay(failed int) time.Duration { return min(time.Minute<<min(failed-1, 10), time.Hour) }

// errLocked is returned by withStoreLock if another proxy holds the lock.
var errLocked = errors.New("another proxy has the lock")

// withStoreLock calls write while holding the cluster-wide lock in the store. It does not wait for
// the lock.
func (r *Renewer) withStoreLock(ctx context.Context, write func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, obtainTimeout)
	defer cancel()
	locked, err := r.cfg.Store.Add(ctx, lockKey, r.cfg.Proxy, lockTTL)
	if err != nil {
		return err
	}
	if !locked {
		return errLocked
	}
	defer func() {
		if err := r.deleteKey(ctx, lockKey); err != nil {
			r.log.Debug("could not release the lock; it will expire", "err", err)
		}
	}()
	return write(ctx)
}

// renew obtains the certificate for a name and records the result, unless another proxy holds the
// lock.
func (r *Renewer) renew(ctx context.Context, name string) {
	err := tlscert.ErrNoSecret
	recorded := false
	if r.box.HasSecret() {
		err = r.withStoreLock(ctx, func(orderCtx context.Context) error {
			err := r.obtainCertificate(orderCtx, name)
			if ctx.Err() == nil {
				r.recordResult(ctx, name, err, true /* share */)
			}
			recorded = true
			return err
		})
	}
	switch {
	case errors.Is(err, errLocked), ctx.Err() != nil:
		return // Run tries again in a minute
	case !recorded:
		r.recordResult(ctx, name, err, false /* share */)
	}
}

// recordResult logs the result of an order and updates the schedule. share publishes the schedule,
// which requires the lock in the store. The other proxies need to know of failures, because the CA
// blocks an account whose orders fail too often.
func (r *Renewer) recordResult(ctx context.Context, name string, err error, share bool) {
	r.mu.Lock()
	updated := r.schedule.clone()
	if err == nil {
		delete(updated, name)
		r.log.Info("certificate obtained", "name", name, "authority", r.cfg.Directory)
	} else {
		wait := updated.recordFailure(name, time.Now(), err)
		r.log.Error("could not obtain a certificate", "name", name, "authority", r.cfg.Directory, "err", err, "again_in", wait)
	}
	r.mu.Unlock()
	r.setSchedule(ctx, updated, share)
}

// setSchedule replaces this proxy's schedule. If share is true, it also writes the schedule to the
// store.
func (r *Renewer) setSchedule(ctx context.Context, updated schedule, share bool) {
	r.mu.Lock()
	r.schedule = updated
	r.mu.Unlock()
	if !share {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	if err := r.cfg.Store.Set(ctx, scheduleKey, updated.String(), 0 /* no expiry */); err != nil {
		r.log.Warn("could not share the certificate renewal schedule with other proxies", "err", err)
	}
}

// deleteKey deletes a key even if ctx is done. It waits only briefly for the store, because the key
// expires anyway.
func (r *Renewer) deleteKey(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	return r.cfg.Store.Delete(ctx, key)
}

// isFresh reports whether the name has a certificate that needs no renewal. Another proxy may have
// obtained one just before this proxy got the lock.
func (r *Renewer) isFresh(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.schedule.isDue(name, r.certs[name], time.Now())
}

// decryptCertificate decodes a certificate chain and private key from their form in the store.
func (r *Renewer) decryptCertificate(text string) (*tls.Certificate, error) {
	plain, err := r.box.OpenAny(text)
	if err != nil {
		return nil, err
	}
	c, err := tls.X509KeyPair(plain, plain)
	if err != nil {
		return nil, fmt.Errorf("read certificate: %w", err)
	}
	return &c, nil
}
