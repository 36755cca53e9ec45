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

// letsEncryptURL is the default authority's directory.
const letsEncryptURL = acme.LetsEncryptURL

const (
	acmePrefix  = "/pingd/proxy/acme/"
	accountKey  = acmePrefix + "account"
	lockKey     = acmePrefix + "lock"
	certPrefix  = acmePrefix + "cert/"
	tokenPrefix = acmePrefix + "token/"
	proofPrefix = acmePrefix + "proof/"

	tokenTTL = 10 * time.Minute
	// The lock is held for one certificate, so it must last longer than obtaining one.
	lockTTL           = 3 * time.Minute
	obtainTimeout     = 2 * time.Minute
	renewPollInterval = time.Minute

	// cleanupTimeout bounds the deletion of a key that is no longer needed.
	cleanupTimeout = 2 * time.Second

	// propagationDelay is the time for other proxies to receive a challenge response.
	propagationDelay = 2 * time.Second
)

// Store is the shared store; see package peers.
type Store interface {
	Watch(ctx context.Context, prefix string, fn func(map[string]string)) error
	Set(ctx context.Context, key, value string, life time.Duration) error
	Add(ctx context.Context, key, value string, life time.Duration) (added bool, err error)
	Delete(ctx context.Context, key string) error
}

// Config configures a Renewer. Names, Store, Book and Proxy are required.
type Config struct {
	// Names are the host names, each with its own certificate.
	Names []string
	// Directory is the URL of the authority (default Let's Encrypt), Email the contact
	// address.
	Directory, Email string
	// Store is the shared store, Proxy the unique name of this proxy.
	Store Store
	Proxy string
	// Secrets encrypt private keys; without any no certificate is obtained.
	Secrets tlscert.Secrets
	// Book receives the certificates.
	Certificates *tlscert.Certificates
	// Binding is a file for ReadBinding (empty: none).
	Binding string
	// Challenge is http-01 or tls-alpn-01 (empty: both in turn).
	Challenge string
	// HTTP is the client for the authority (nil: http.DefaultClient).
	HTTP *http.Client
	// Logger receives successes and failures (nil: none).
	Logger *slog.Logger
}

// Renewer obtains certificates from an ACME authority and renews them. Create it with
// NewRenewer.
type Renewer struct {
	cfg    Config
	log    *slog.Logger
	box    *tlscert.SecretBox
	tokens atomic.Pointer[map[string]string]
	wake   chan struct{}
	settle time.Duration

	mu      sync.Mutex
	read    bool // the store has been read
	account string
	sealed  map[string]string           // private keys as they are in the store
	certs   map[string]*tls.Certificate // by name
	plan    schedule
	seen    map[string]chan struct{} // closed when the key is in the store
}

// NewRenewer returns a Renewer that does nothing before Run.
func NewRenewer(cfg Config) (*Renewer, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Directory == "" {
		cfg.Directory = letsEncryptURL
	}
	if cfg.Binding != "" {
		if _, err := ReadBinding(cfg.Binding); err != nil {
			return nil, fmt.Errorf("read --proxy-acme-eab: %w", err)
		}
	}
	box, err := tlscert.NewSecretBox(cfg.Secrets, "acme")
	if err != nil {
		return nil, err
	}
	return &Renewer{
		cfg: cfg, log: cfg.Logger, box: box, wake: make(chan struct{}, 1), settle: propagationDelay,
		certs: map[string]*tls.Certificate{}, seen: map[string]chan struct{}{},
	}, nil
}

// Answer returns the response to an http-01 challenge, if its token is known.
func (k *Renewer) Answer(token string) (answer string, ok bool) {
	if tokens := k.tokens.Load(); tokens != nil {
		answer, ok = (*tokens)[token]
	}
	return answer, ok
}

// Run renews certificates until ctx ends.
func (k *Renewer) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		if err := k.cfg.Store.Watch(ctx, acmePrefix, k.applyStore); err != nil && ctx.Err() == nil {
			k.log.Error("certificate renewal stopped: lost the watch on the store", "err", err)
		}
	})
	tick := time.NewTicker(renewPollInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-k.wake:
		case <-ctx.Done():
			return
		}
		k.reseal(ctx)
		for _, name := range k.due(time.Now()) {
			if k.mayOrder(time.Now()) {
				k.renew(ctx, name)
			}
		}
		k.askTimes(ctx, time.Now())
	}
}

// applyStore applies the certificates and challenge responses in the store.
func (k *Renewer) applyStore(values map[string]string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	tokens := map[string]string{}
	certs, proofs := map[string]*tls.Certificate{}, map[string]*tls.Certificate{}
	for key, value := range values {
		if token, ok := strings.CutPrefix(key, tokenPrefix); ok {
			tokens[token] = value
		}
		for from, to := range map[string]map[string]*tls.Certificate{certPrefix: certs, proofPrefix: proofs} {
			name, ok := strings.CutPrefix(key, from)
			if !ok || !slices.Contains(k.cfg.Names, name) {
				continue
			}
			c, err := k.decode(value)
			if err != nil {
				k.log.Warn("could not read a certificate from the store", "name", name, "err", err)
				if from == certPrefix && k.certs[name] != nil {
					certs[name] = k.certs[name] // the last one that could be read
				}
				continue
			}
			to[name] = c
		}
	}
	k.tokens.Store(&tokens)
	k.cfg.Certificates.PutProofs(proofs)
	for key, c := range k.seen {
		if _, there := values[key]; there {
			close(c)
			delete(k.seen, key)
		}
	}
	if text := values[scheduleKey]; text != "" {
		k.plan = parseSchedule(text)
	}
	k.account, k.certs, k.sealed = values[accountKey], certs, map[string]string{}
	for key, value := range values {
		if key == accountKey || strings.HasPrefix(key, certPrefix) {
			k.sealed[key] = value
		}
	}
	var list []*tls.Certificate
	for _, name := range k.cfg.Names { // the first is the default for clients without a server name
		if c := certs[name]; c != nil {
			list = append(list, c)
		}
	}
	k.cfg.Certificates.Replace("acme", list)
	if !k.read {
		k.read = true
		select {
		case k.wake <- struct{}{}:
		default:
		}
	}
}

// reseal encrypts what is in the store with the present secret, so that the one before can be
// forgotten.
func (k *Renewer) reseal(ctx context.Context) {
	stale := map[string]string{}
	k.mu.Lock()
	for key, text := range k.sealed {
		if renewed, ok := k.box.Renew(text); ok {
			stale[key] = renewed
		}
	}
	k.mu.Unlock()
	if len(stale) == 0 {
		return
	}
	err := k.locked(ctx, func(ctx context.Context) error {
		for key, text := range stale {
			if err := k.cfg.Store.Set(ctx, key, text, 0); err != nil {
				return err
			}
		}
		k.log.Info("private keys are encrypted with the present secret", "keys", len(stale))
		return nil
	})
	if err != nil {
		k.log.Warn("could not encrypt private keys with the present secret, retrying", "err", err)
	}
}

// due returns the names whose certificates must be obtained now, those that failed often last.
func (k *Renewer) due(now time.Time) (names []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.read {
		return nil
	}
	for _, name := range k.cfg.Names {
		if k.plan.renews(name, k.certs[name], now) && now.Unix() >= k.plan[name].Next {
			names = append(names, name)
		}
	}
	slices.SortStableFunc(names, func(a, b string) int { return k.plan[a].Failed - k.plan[b].Failed })
	return names
}

// mayOrder reports whether few enough orders have failed for another one.
func (k *Renewer) mayOrder(now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.plan.failing(now) < maxFailing
}

// needsRenewal reports whether at most a third of a certificate's lifetime is left.
func needsRenewal(begins, ends, now time.Time) bool {
	return now.After(ends.Add(-ends.Sub(begins) / 3))
}

// retryDelay returns the delay after a number of consecutive failures.
func retryDelay(failed int) time.Duration { return min(time.Minute<<min(failed-1, 10), time.Hour) }

// errLocked is the result of locked while another proxy writes.
var errLocked = errors.New("another proxy has the lock")

// locked calls write while no other proxy writes private keys.
func (k *Renewer) locked(ctx context.Context, write func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, obtainTimeout)
	defer cancel()
	locked, err := k.cfg.Store.Add(ctx, lockKey, k.cfg.Proxy, lockTTL)
	if err != nil {
		return err
	}
	if !locked {
		return errLocked
	}
	defer func() {
		if err := k.remove(ctx, lockKey); err != nil {
			k.log.Debug("could not release the lock, it will expire", "err", err)
		}
	}()
	return write(ctx)
}

// renew obtains the certificate for a name, unless another proxy is doing so.
func (k *Renewer) renew(ctx context.Context, name string) {
	err := tlscert.ErrNoSecret
	noted := false
	if k.box.Seals() {
		err = k.locked(ctx, func(ordering context.Context) error {
			err := k.obtain(ordering, name)
			if ctx.Err() == nil {
				k.note(ctx, name, err, true)
			}
			noted = true
			return err
		})
	}
	switch {
	case errors.Is(err, errLocked), ctx.Err() != nil:
		return // checked again in a minute
	case !noted:
		k.note(ctx, name, err, false)
	}
}

// note records the outcome of an order, for all proxies if shared is set. Those must know that a
// name fails: an authority refuses an account whose orders fail too often.
func (k *Renewer) note(ctx context.Context, name string, err error, shared bool) {
	k.mu.Lock()
	plan := k.plan.clone()
	if err == nil {
		delete(plan, name)
		k.log.Info("certificate obtained", "name", name, "authority", k.cfg.Directory)
	} else {
		wait := plan.fail(name, time.Now(), err)
		k.log.Error("certificate not obtained", "name", name, "authority", k.cfg.Directory, "err", err, "again_in", wait)
	}
	k.mu.Unlock()
	k.keep(ctx, plan, shared)
}

// keep makes plan the present schedule, and that of all proxies if shared is set.
func (k *Renewer) keep(ctx context.Context, plan schedule, shared bool) {
	k.mu.Lock()
	k.plan = plan
	k.mu.Unlock()
	if !shared {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	if err := k.cfg.Store.Set(ctx, scheduleKey, plan.String(), 0); err != nil {
		k.log.Warn("could not tell other proxies when to order certificates", "err", err)
	}
}

// remove deletes a key even if ctx has ended, but does not wait long for the store: the
// keys expire.
func (k *Renewer) remove(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	return k.cfg.Store.Delete(ctx, key)
}

// isFresh reports whether there is a certificate that need not be renewed: another proxy
// may have just obtained it.
func (k *Renewer) isFresh(name string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return !k.plan.renews(name, k.certs[name], time.Now())
}

// decode decrypts a certificate with its key.
func (k *Renewer) decode(text string) (*tls.Certificate, error) {
	plain, err := k.box.OpenAny(text)
	if err != nil {
		return nil, err
	}
	c, err := tls.X509KeyPair(plain, plain)
	if err != nil {
		return nil, fmt.Errorf("read certificate: %w", err)
	}
	return &c, nil
}
