package peers

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"pingd/proxy/health"
	"pingd/proxy/ratelimit"
	"pingd/proxy/rawconn"
	"pingd/proxy/router"
	"pingd/proxy/tlscert"
	"pingd/proxy/upstream"
)

// Store is the store that the proxies share. Implementations must be safe for concurrent use.
type Store interface {
	// Watch calls fn with all keys that begin with prefix, once at the start and again after each
	// change, until ctx is done. fn is not called while the store is unavailable.
	Watch(ctx context.Context, prefix string, fn func(map[string]string)) error
	// Set sets a key that expires after life; 0 means never.
	Set(ctx context.Context, key, value string, life time.Duration) error
	// Add is like Set, but only if the key does not exist. It reports whether it set the key.
	Add(ctx context.Context, key, value string, life time.Duration) (added bool, err error)
	// Delete removes a key.
	Delete(ctx context.Context, key string) error
}

// Config configures a Sync. Name, Store and Sets are required.
type Config struct {
	// Name is the unique name of this proxy.
	Name string
	// Store is the shared store.
	Store Store
	// Sets holds the backends of each service, by service name.
	Sets map[string]*upstream.Set
	// Router, if not nil, receives the closures for maintenance.
	Router *router.Router
	// Limit, if not nil, is the rate limiter to share. ReportInterval is the interval between the
	// reports of its busy clients.
	Limit          *ratelimit.Limiter
	ReportInterval time.Duration
	// OnTicketKeys, if not nil, is called with the TLS session ticket keys whenever they change.
	OnTicketKeys func(tlscert.TicketKeys)
	// Secrets encrypt the ticket keys in the store. Without a secret, each proxy keeps its own
	// keys.
	Secrets tlscert.Secrets
	// Now returns the time on the clock that the callers of Limit use. The default is the monotonic
	// clock of this process.
	Now func() time.Duration
	// Logger may be nil.
	Logger *slog.Logger
}

// Sync synchronizes this proxy with its peers. Create it with New.
type Sync struct {
	cfg          Config
	log          *slog.Logger
	box          *tlscert.SecretBox // encrypts the ticket keys
	changed      chan struct{}      // signals a change of this proxy's check results
	restored     chan struct{}      // closed when the state from before a restart has been read
	restoredOnce sync.Once

	mu              sync.Mutex // protects the fields below
	peers           peerTable
	beat            int64 // the last proxyState.Beat
	ticketKeys      tlscert.TicketKeys
	ticketKeysStale bool              // the stored keys are encrypted with an old secret
	overrides       map[string]string // as in the store, without serversPrefix
}

// New returns a Sync. It does nothing until Run is called.
func New(cfg Config) (*Sync, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Now == nil {
		cfg.Now = func() time.Duration { return time.Duration(rawconn.Now()) }
	}
	box, err := tlscert.NewSecretBox(cfg.Secrets, "tickets")
	if err != nil {
		return nil, err
	}
	s := &Sync{cfg: cfg, log: cfg.Logger, box: box, changed: make(chan struct{}, 1), restored: make(chan struct{})}
	s.peers.self = cfg.Name
	return s, nil
}

// Publish asks Run to publish this proxy's health check results now. It does not block.
func (s *Sync) Publish() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// Run exchanges state with the other proxies until ctx is done, and then withdraws this proxy's
// votes.
func (s *Sync) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { s.watch(ctx, statePrefix, s.applyStates) })
	wg.Go(func() { s.watch(ctx, serversPrefix, s.applyOverrides) })
	wg.Go(func() { s.publishState(ctx) })
	if s.cfg.Router != nil {
		wg.Go(func() { s.watch(ctx, maintenancePrefix, s.applyClosures) })
	}
	if s.cfg.OnTicketKeys != nil {
		wg.Go(func() { s.watch(ctx, ticketsKey, s.applyTickets) })
		wg.Go(func() { s.rotateTicketKeys(ctx) })
	}
	if s.cfg.Limit != nil {
		lastReport := map[string]int64{}
		wg.Go(func() { s.watch(ctx, ratePrefix, func(v map[string]string) { s.applyUsage(v, lastReport) }) })
		wg.Go(func() { s.publishUsage(ctx) })
	}
	wg.Wait()
}

// watch calls fn with the keys below prefix, without the prefix.
func (s *Sync) watch(ctx context.Context, prefix string, fn func(map[string]string)) {
	err := s.cfg.Store.Watch(ctx, prefix, func(values map[string]string) {
		trimmed := make(map[string]string, len(values))
		for key, value := range values {
			trimmed[strings.TrimPrefix(key, prefix)] = value
		}
		fn(trimmed)
	})
	if err != nil && ctx.Err() == nil {
		s.log.Error("lost the watch on shared proxy state", "prefix", prefix, "err", err)
	}
}

// writeTimeout limits each write to the store.
const writeTimeout = 2 * time.Second

// trySet writes a key and only logs a failure, because a proxy keeps serving without the store.
func (s *Sync) trySet(ctx context.Context, key, value string, life time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if err := s.cfg.Store.Set(ctx, key, value, life); err != nil {
		s.log.Debug("could not update shared proxy state", "key", key, "err", err)
	}
}

// publishState writes this proxy's state periodically and whenever it changes. It first waits until
// the state from before a restart has been read, which it would otherwise overwrite.
func (s *Sync) publishState(ctx context.Context) {
	select {
	case <-s.restored:
	case <-ctx.Done():
		return
	}
	renew := time.NewTicker(renewEvery)
	defer renew.Stop()
	daily := time.NewTicker(24 * time.Hour)
	defer daily.Stop()
	for {
		s.trySet(ctx, statePrefix+s.cfg.Name, s.currentState(true /* serving */).Encode(), stateTTL)
		s.applyVotes() // drop the votes that have expired
		select {
		case <-renew.C:
		case <-s.changed:
		case <-daily.C:
			s.renewOverrides(ctx)
		case <-ctx.Done():
			s.trySet(context.WithoutCancel(ctx), statePrefix+s.cfg.Name, s.currentState(false /* serving */).Encode(), stateTTL)
			return
		}
	}
}

// currentState returns the state to publish. serving is false when the proxy is stopping.
func (s *Sync) currentState(serving bool) proxyState {
	s.mu.Lock()
	s.beat++
	st := proxyState{Beat: s.beat, Down: map[string][]string{}}
	s.mu.Unlock()
	for service, set := range s.cfg.Sets {
		if serving {
			st.Services = append(st.Services, service)
		}
		if down := set.DownNames(); len(down) > 0 {
			st.Down[service] = sorted(down)
		}
	}
	slices.Sort(st.Services)
	return st
}

// applyStates is called with the states of all proxies. The first call restores this proxy's own
// health check results.
func (s *Sync) applyStates(values map[string]string) {
	s.mu.Lock()
	own := s.peers.update(values, s.cfg.Now())
	s.mu.Unlock()
	for service, names := range own.Down {
		if set := s.cfg.Sets[service]; set != nil {
			down := map[string]bool{}
			for _, n := range names {
				down[n] = true
			}
			set.Restore(down)
		}
	}
	s.restoredOnce.Do(func() { close(s.restored) })
	s.applyVotes()
}

// applyVotes passes the current votes of the other proxies to the backends, and the number of
// proxies to the rate limiter.
func (s *Sync) applyVotes() {
	s.mu.Lock()
	states := s.peers.liveStates(s.cfg.Now())
	s.mu.Unlock()
	tally := countVotes(states)
	for service, set := range s.cfg.Sets {
		set.ApplyVotes(func(server string) health.Votes { return tally.Votes(service, server) })
	}
	if s.cfg.Limit != nil {
		s.cfg.Limit.SetSharing(s.cfg.ReportInterval, len(states)+1)
	}
}

// applyOverrides applies the operators' overrides.
func (s *Sync) applyOverrides(values map[string]string) {
	s.mu.Lock()
	s.overrides = values
	s.mu.Unlock()
	overrides, errs := parseOverrides(values)
	for key, err := range errs {
		s.log.Warn("ignored an invalid backend override", "key", key, "err", err)
	}
	for service, set := range s.cfg.Sets {
		set.Override(overrides[service])
	}
}

// renewOverrides extends the lifetime of the overrides whose backends still exist.
func (s *Sync) renewOverrides(ctx context.Context) {
	s.mu.Lock()
	overrides := s.overrides
	s.mu.Unlock()
	for rest, text := range overrides {
		service, server, ok := splitServerKey(rest)
		if set := s.cfg.Sets[service]; ok && set != nil && set.Has(server) {
			s.trySet(ctx, serversPrefix+rest, text, overrideTTL)
		}
	}
}

// Override stores an operator's override for all proxies; the zero Override deletes it.
func (s *Sync) Override(ctx context.Context, service, server string, o upstream.Override) error {
	return storeOverride(ctx, s.cfg.Store, service, server, o)
}

// applyTickets applies new session ticket keys.
func (s *Sync) applyTickets(values map[string]string) {
	text, ok := values[""] // watch has removed the prefix, which is the entire key
	if !ok {
		return
	}
	plain, err := s.box.Open(text)
	var keys tlscert.TicketKeys
	if err == nil {
		keys, err = tlscert.ParseTicketKeys(plain)
	}
	if err != nil {
		s.log.Warn("could not read the shared TLS ticket keys", "err", err)
		return
	}
	_, stale := s.box.Reseal(text)
	s.mu.Lock()
	s.ticketKeys, s.ticketKeysStale = keys, stale
	s.mu.Unlock()
	if len(keys) > 0 {
		s.cfg.OnTicketKeys(keys)
	}
}

// ticketKeysTTL is the lifetime of the ticket keys in the store.
const ticketKeysTTL = 2 * 24 * time.Hour

// rotateTicketKeys adds a new ticket key when the newest is too old. If two proxies rotate at once,
// both adopt the later write.
func (s *Sync) rotateTicketKeys(ctx context.Context) {
	tick := time.NewTicker(time.Minute)
	defer tick.Stop()
	settle := time.NewTimer(time.Second) // gives the watch time to deliver existing keys
	defer settle.Stop()
	for {
		select {
		case <-tick.C:
		case <-settle.C:
		case <-ctx.Done():
			return
		}
		s.mu.Lock()
		keys, changed := s.ticketKeys.Rotate(time.Now())
		changed = changed || s.ticketKeysStale
		if changed && !s.box.HasSecret() {
			s.ticketKeys = keys
		}
		s.mu.Unlock()
		switch {
		case !changed:
			continue
		case !s.box.HasSecret(): // without encryption, the keys must stay out of the store
			s.cfg.OnTicketKeys(keys)
			continue
		}
		text, err := keys.Encode()
		if err == nil {
			var sealed string
			sealed, err = s.box.Seal(text)
			if err == nil {
				s.trySet(ctx, ticketsKey, sealed, ticketKeysTTL)
			}
		}
		if err != nil {
			s.log.Error("could not rotate the TLS ticket keys", "err", err)
		}
	}
}

// publishUsage publishes the request counts of busy clients.
func (s *Sync) publishUsage(ctx context.Context) {
	tick := time.NewTicker(s.cfg.ReportInterval)
	defer tick.Stop()
	// Starting from the current time keeps the sequence numbers unique across restarts.
	for sequence := time.Now().UnixNano(); ; sequence++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if uses := s.cfg.Limit.Drain(); len(uses) > 0 {
			s.trySet(ctx, ratePrefix+s.cfg.Name, encodeUsage(sequence, uses), rateTTL)
		}
	}
}

// applyUsage charges the rate limiter with the requests that other proxies admitted. lastReport
// holds the sequence number of each proxy's latest report, so that no report is counted twice.
func (s *Sync) applyUsage(values map[string]string, lastReport map[string]int64) {
	for proxy := range lastReport {
		if _, present := values[proxy]; !present {
			delete(lastReport, proxy)
		}
	}
	now := s.cfg.Now()
	for proxy, text := range values {
		sequence, uses, err := parseUsage(text)
		if err != nil || proxy == s.cfg.Name || lastReport[proxy] == sequence {
			continue
		}
		lastReport[proxy] = sequence
		for _, u := range uses {
			s.cfg.Limit.Charge(u.Client, int(u.Count), now)
		}
	}
}
