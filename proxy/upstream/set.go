package upstream

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"pingd/proxy/balance"
	"pingd/proxy/health"
	"pingd/proxy/http2"
	"pingd/proxy/liveness"
	"pingd/proxy/rawconn"
	"pingd/proxy/sticky"
)

// Errors of Acquire. The client gets 503 for both.
var (
	// ErrNoServer means that no backend may get traffic.
	ErrNoServer = errors.New("no backend is available")
	// ErrQueue means that no slot became free in time.
	ErrQueue = errors.New("no backend had a free slot in time")
)

// Config configures a Set. Zero fields take their defaults.
type Config struct {
	// Name is the name of the service, or empty for the unnamed default service.
	Name string
	// Balance creates a balancer (nil: round robin). load returns the number of requests that a
	// backend has in flight.
	Balance func(load func(*Server) int64) balance.Balancer[*Server]
	// StickyKeys are the secrets from which the values of sticky cookies are derived. New cookies
	// use the first key, and all keys are accepted.
	StickyKeys []string
	// SlowStart is the time that a backend takes to reach its full weight after coming up (default
	// 0; HAProxy's "slowstart").
	SlowStart time.Duration
	// Changed, if not nil, is called when this proxy's own checks find that a backend has gone down
	// or come up. Any goroutine may call it.
	Changed func()
	// Health holds the intervals and thresholds of checks.
	Health health.Config
	// Queue limits how long a request waits for a slot. At startup it also limits the wait for the
	// list of backends and their first checks (default 5s).
	Queue time.Duration
	// Hold is how long after the last backend has gone down requests wait for one to come back
	// (default 0: they fail at once).
	Hold time.Duration
	// IdleTime is how long an idle connection is kept (default 30s).
	IdleTime time.Duration
	// MaxIdle is the number of idle connections to keep for each backend (default 1024).
	MaxIdle int
	// Spares limits the idle connections to all backends of the proxy (nil: no limit).
	Spares *rawconn.Spares
	// Checks is a semaphore that limits the concurrent health checks of the entire proxy (nil: no
	// limit).
	Checks chan struct{}
	// Logger receives each change of a backend's state (nil: none).
	Logger *slog.Logger
	// Dial replaces the function that opens connections, if it is not nil.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Watcher detects backends that have gone silent (nil: only checks and timeouts detect them).
	Watcher *liveness.Watcher
	// OwnerPort returns a port of the pingd process that has registered b, or 0 (nil: always 0).
	OwnerPort func(b *Backend) uint16
}

// Set holds the backends of one service. Create it with NewSet. It is safe for concurrent use.
type Set struct {
	cfg Config
	log *slog.Logger

	mu      sync.Mutex // guards this group of fields, and the last group
	known   bool       // Update has been called
	members []*Server
	leaving []*Server // removed, but with requests in flight
	picker  *Picker
	waiters []*Waiter
	ctx     context.Context // the context of Run; nil before Run
	began   time.Time       // when Run started, or when the Set was created if it has not
	wg      sync.WaitGroup

	list               atomic.Pointer[membership] // current members, for Pickers
	queueLen           atomic.Int64               // len(waiters), plus requests that are about to be queued
	needsGeneralEngine atomic.Bool                // a member cannot be used by an event loop
	outage             outage                     // since when no backend has been up; see Config.Hold
	connectReports     chan connectReport         // outcomes of connection attempts, which Run processes
	rampStarted        chan struct{}              // signals that a slow start is in progress
	onChange           []func()

	retired           []*http2.Pool // HTTP/2 pools of removed backends
	overrides         map[string]Override
	votes             func(server string) health.Votes
	downBeforeRestart map[string]bool // by name
}

// NewSet returns an empty Set.
func NewSet(cfg Config) *Set {
	cfg.Health = cfg.Health.WithDefaults()
	cfg.Queue = orDefault(cfg.Queue, 5*time.Second)
	cfg.IdleTime = orDefault(cfg.IdleTime, 30*time.Second)
	if cfg.MaxIdle <= 0 {
		cfg.MaxIdle = 1024
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	// began is set here too, so that a request that arrives before Run waits.
	s := &Set{cfg: cfg, log: cfg.Logger, began: time.Now(), connectReports: make(chan connectReport, 256), rampStarted: make(chan struct{}, 1)}
	s.list.Store(&membership{})
	s.picker = s.NewPicker()
	return s
}

func orDefault(d, def time.Duration) time.Duration {
	if d <= 0 {
		return def
	}
	return d
}

// Run checks the members and closes stale idle connections until ctx ends. The checks of members
// that were added earlier start now.
func (s *Set) Run(ctx context.Context) {
	s.mu.Lock()
	s.ctx, s.began = ctx, time.Now()
	for _, m := range s.members {
		s.startChecks(m)
	}
	s.mu.Unlock()

	tick := time.NewTicker(s.cfg.IdleTime / 6)
	defer tick.Stop()
	ramping := time.NewTimer(0)
	defer ramping.Stop()
	for ctx.Err() == nil {
		select {
		case <-s.rampStarted:
			ramping.Reset(rampTick)
		case <-ramping.C:
			s.mu.Lock()
			// publish gives the Pickers the current weights, and signals rampStarted again while a
			// slow start lasts.
			s.publish()
			s.mu.Unlock()
		case <-tick.C:
			before := rawconn.Now() - rawconn.Instant(s.cfg.IdleTime)
			for _, m := range s.Servers() {
				m.closeIdleBefore(before)
			}
		case report := <-s.connectReports:
			report.apply()
		case <-ctx.Done():
		}
	}
	s.wg.Wait()
}

// Close removes all members and closes their connections. Call it after Run has returned
// and the last request has ended.
func (s *Set) Close() {
	s.Update(nil)
	s.mu.Lock()
	pools := s.retired
	s.mu.Unlock()
	for _, p := range pools {
		p.Close()
	}
}

// Servers returns the current members in the order of the list.
func (s *Set) Servers() []*Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]*Server(nil), s.members...)
}

// Leaving returns removed backends that still have requests in flight.
func (s *Set) Leaving() []*Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]*Server(nil), s.leaving...)
}

// Waiting returns the length of the queue.
func (s *Set) Waiting() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.waiters)
}

// Update replaces the members with list. A backend keeps its state and connections as long as its
// name, address and TLS settings stay the same. If several backends have the same name, the first
// is used.
func (s *Set) Update(list []Backend) {
	s.mu.Lock()
	old := make(map[string]*Server, len(s.members))
	for _, m := range s.members {
		old[m.name] = m
	}
	var added, members []*Server
	seen := make(map[string]bool, len(list))
	for i := range list {
		b := list[i]
		if seen[b.Name] {
			continue
		}
		seen[b.Name] = true
		server := old[b.Name]
		if server == nil || server.addr != b.Addr || server.Backend().TLS != b.TLS {
			server = s.newServer(&b)
			added = append(added, server)
		} else {
			delete(old, b.Name)
			server.setBackend(&b)
		}
		members = append(members, server)
	}
	s.members, s.known = members, true
	for _, m := range old {
		s.remove(m)
	}
	s.publish()
	s.updateOutage()
	if s.ctx != nil {
		for _, m := range added {
			s.startChecks(m)
		}
	}
	s.serveWaiting()
	s.mu.Unlock()
	for _, m := range added {
		s.log.Info("backend added", "backend", m.name, "addr", m.addr)
	}
	for _, m := range old {
		m.retire()
		s.log.Info("backend removed", "backend", m.name, "addr", m.addr)
	}
	for _, changed := range s.onChange {
		changed()
	}
}

func (s *Set) newServer(b *Backend) *Server {
	server := &Server{addr: b.Addr, name: b.Name, set: s, machine: health.NewMachine(s.cfg.Health), checkNow: make(chan struct{}, 1), changedAt: time.Now()}
	keys := s.cfg.StickyKeys
	if len(keys) == 0 {
		keys = []string{""}
	}
	for _, key := range keys {
		server.stickyMarks = append(server.stickyMarks, sticky.MarkOf([]byte(key), s.cfg.Name, b.Name))
	}
	server.id = xxhash.Sum64String(b.Name)
	server.h2Pool = http2.NewPool(http2.PoolConfig{
		Dial: func(ctx context.Context) (net.Conn, error) {
			return server.connect(ctx, server.addr, server.Backend(), netip.AddrPort{}, netip.AddrPort{})
		},
		IdleTimeout: s.cfg.IdleTime, Spares: s.cfg.Spares,
	})
	server.override = s.overrides[server.name]
	server.drained.Store(server.override.Drain)
	server.resolved.Store(parseLiteralAddr(b.Addr))
	server.setBackend(b)
	server.startWatching()
	server.votes = s.votesAbout(server, s.votes)
	if s.downBeforeRestart[server.name] {
		server.machine.Restore()
		server.state.Store(uint32(server.votes.Decide(server.machine.State())))
	}
	return server
}

// remove stops the checks of m and takes it out of service. The caller must hold s.mu.
func (s *Set) remove(m *Server) {
	m.removed.Store(true)
	m.liveness.Remove()
	if m.stopChecks != nil {
		m.stopChecks()
	}
	if m.active.Load() > 0 {
		s.leaving = append(s.leaving, m)
	}
	m.h2Pool.Retire()
	s.retired = append(slices.DeleteFunc(s.retired, func(p *http2.Pool) bool { return p.Conns() == 0 }), m.h2Pool)
}

// startChecks starts the health checks of m, unless Run's context has ended. The caller must hold
// s.mu.
func (s *Set) startChecks(m *Server) {
	if s.ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithCancel(s.ctx)
	m.stopChecks = cancel
	s.wg.Go(func() {
		defer cancel()
		m.checkLoop(ctx)
	})
}

// stateChanged logs a change of the state of m, starts its slow start if it has come up, and serves
// the queue. A backend that was only Refusing gets no slow start.
func (s *Set) stateChanged(m *Server, from, to health.State, why string) {
	log := s.log.Warn
	if to == health.Up {
		log = s.log.Info
	}
	log("backend state changed", "backend", m.name, "addr", m.addr,
		"from", from.String(), "to", to.String(), "why", why)
	if to == health.Up && from != health.Refusing {
		s.markUp(m)
	}
	s.wakeWaiting()
}

// wakeWaiting serves the queue after a backend's state has changed.
func (s *Set) wakeWaiting() {
	s.mu.Lock()
	s.updateOutage()
	s.serveWaiting()
	s.mu.Unlock()
}
