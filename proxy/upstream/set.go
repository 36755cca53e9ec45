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
	// ErrNoServer means that no server may get traffic. It is returned at once.
	ErrNoServer = errors.New("no server is available")
	// ErrQueue means that no slot became free in time.
	ErrQueue = errors.New("no server had a free slot in time")
)

// Config of a Set. Zero fields take their defaults.
type Config struct {
	// Name is the name of the service, empty for the only one.
	Name string
	// Balance returns a balancer (nil: round robin). load returns the number of requests
	// that a server has in flight.
	Balance func(load func(*Server) int64) balance.Balancer[*Server]
	// StickyKeys are the keys for the marks of servers in sticky cookies: the first makes them, all
	// are accepted.
	StickyKeys []string
	// SlowStart is the time in which a server that came up reaches its full weight (default
	// 0; HAProxy keyword "slowstart").
	SlowStart time.Duration
	// Changed is called by any goroutine when a server went down or came up by this proxy's
	// own checks (nil: not called).
	Changed func()
	// Health holds the intervals and thresholds of checks.
	Health health.Config
	// Queue is the time limit for waiting for a slot, and at startup for the list of servers and their first
	// checks (default 5s).
	Queue time.Duration
	// Hold is how long after the last server went down requests wait for one to come back (default
	// 0: they fail at once).
	Hold time.Duration
	// IdleTime is how long an idle connection is kept (default 30s).
	IdleTime time.Duration
	// MaxIdle is the number of idle connections to keep for each server (default 1024).
	MaxIdle int
	// Spares limits the idle connections to all servers of the proxy (nil: no limit).
	Spares *rawconn.Spares
	// Checks has room for as many health checks as may run at once in the proxy (nil: no
	// limit).
	Checks chan struct{}
	// Logger receives each change of a server's state (nil: none).
	Logger *slog.Logger
	// Dial makes connections (nil: TCP).
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Watcher detects servers that have become silent (nil: only checks and timeouts do).
	Watcher *liveness.Watcher
	// OwnerPort returns a port of the pingd process that has registered b, or 0 (nil: always 0).
	OwnerPort func(b *Backend) uint16
}

// Set holds the current members. Create it with NewSet. It is safe for concurrent use.
type Set struct {
	cfg Config
	log *slog.Logger

	mu      sync.Mutex
	known   bool // Update has been called
	members []*Server
	leaving []*Server // removed, but with requests in flight
	picker  *Picker
	waiting []*Waiter
	ctx     context.Context // context of Run; nil before
	began   time.Time       // creation of the Set, then start of Run
	wg      sync.WaitGroup

	list    atomic.Pointer[membership] // current members, for Pickers
	queue   atomic.Int64               // len(waiting), plus requests about to be queued
	special atomic.Bool                // a member is Special
	out     outage
	signals chan connectReport
	ramp    chan struct{} // signals that a slow start has begun
	changed []func()

	retired   []*http2.Pool // HTTP/2 pools of removed servers
	overrides map[string]Override
	votes     func(server string) health.Votes
	downs     map[string]bool // servers that were down before a restart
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
	// A request that comes before Run waits for it.
	s := &Set{cfg: cfg, log: cfg.Logger, began: time.Now(), signals: make(chan connectReport, 256), ramp: make(chan struct{}, 1)}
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

// Run checks the members and closes stale connections until ctx ends. Members added before
// are checked at its start.
func (s *Set) Run(ctx context.Context) {
	s.mu.Lock()
	s.ctx, s.began = ctx, time.Now()
	for _, m := range s.members {
		s.launch(m)
	}
	s.mu.Unlock()

	tick := time.NewTicker(s.cfg.IdleTime / 6)
	defer tick.Stop()
	ramping := time.NewTimer(0)
	defer ramping.Stop()
	for ctx.Err() == nil {
		select {
		case <-s.ramp:
			ramping.Reset(rampTick)
		case <-ramping.C:
			s.mu.Lock()
			s.publish()
			s.mu.Unlock()
		case <-tick.C:
			before := rawconn.Now() - rawconn.Instant(s.cfg.IdleTime)
			for _, m := range s.Servers() {
				m.sweep(before)
			}
		case g := <-s.signals:
			g.apply()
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

// Leaving returns removed servers that still have requests in flight.
func (s *Set) Leaving() []*Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]*Server(nil), s.leaving...)
}

// Waiting returns the length of the queue.
func (s *Set) Waiting() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.waiting)
}

// Update replaces the members with list. A server keeps its state and connections while its
// name and address stay the same. Of several with the same name the first counts.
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
		m := old[b.Name]
		if m == nil || m.addr != b.Addr || m.Backend().TLS != b.TLS {
			m = s.newServer(&b)
			added = append(added, m)
		} else {
			delete(old, b.Name)
			m.setBackend(&b)
		}
		members = append(members, m)
	}
	s.members, s.known = members, true
	for _, m := range old {
		s.remove(m)
	}
	s.publish()
	s.watchOutage()
	if s.ctx != nil {
		for _, m := range added {
			s.launch(m)
		}
	}
	s.serveWaiting()
	s.mu.Unlock()
	for _, m := range added {
		s.log.Info("backend added", "backend", m.name, "addr", m.addr)
	}
	for _, m := range old {
		m.closeIdle()
		s.log.Info("backend removed", "backend", m.name, "addr", m.addr)
	}
	for _, changed := range s.changed {
		changed()
	}
}

func (s *Set) newServer(b *Backend) *Server {
	m := &Server{addr: b.Addr, name: b.Name, set: s, machine: health.NewMachine(s.cfg.Health), checkNow: make(chan struct{}, 1), changed: time.Now()}
	keys := s.cfg.StickyKeys
	if len(keys) == 0 {
		keys = []string{""}
	}
	for _, key := range keys {
		m.stickyMarks = append(m.stickyMarks, sticky.MarkOf([]byte(key), s.cfg.Name, b.Name))
	}
	m.id = xxhash.Sum64String(b.Name)
	m.pool = http2.NewPool(http2.PoolConfig{
		Dial: func(ctx context.Context) (net.Conn, error) {
			return m.connect(ctx, m.addr, m.Backend(), netip.AddrPort{}, netip.AddrPort{})
		},
		Idle: s.cfg.IdleTime, Spares: s.cfg.Spares,
	})
	m.override = s.overrides[m.name]
	m.drained.Store(m.override.Drain)
	m.resolved.Store(literal(b.Addr))
	m.setBackend(b)
	m.watch()
	m.votes = s.votesAbout(m, s.votes)
	if s.downs[m.name] {
		m.machine.Restore()
		m.state.Store(uint32(m.votes.Decide(m.machine.State())))
	}
	return m
}

// remove removes m. s.mu is held.
func (s *Set) remove(m *Server) {
	m.removed.Store(true)
	m.liveness.Remove()
	if m.stop != nil {
		m.stop()
	}
	if m.active.Load() > 0 {
		s.leaving = append(s.leaving, m)
	}
	m.pool.Retire()
	s.retired = append(slices.DeleteFunc(s.retired, func(p *http2.Pool) bool { return p.Conns() == 0 }), m.pool)
}

// launch starts the health checks of m. s.mu is held, and Run has not stopped waiting for
// s.wg.
func (s *Set) launch(m *Server) {
	if s.ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithCancel(s.ctx)
	m.stop = cancel
	s.wg.Go(func() {
		defer cancel()
		m.checkLoop(ctx)
	})
}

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

func (s *Set) wakeWaiting() {
	s.mu.Lock()
	s.watchOutage()
	s.serveWaiting()
	s.mu.Unlock()
}
