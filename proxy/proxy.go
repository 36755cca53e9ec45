package proxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"pingd/proxy/acme"
	"pingd/proxy/compress"
	"pingd/proxy/eventloop"
	"pingd/proxy/exchange"
	"pingd/proxy/liveness"
	"pingd/proxy/peers"
	"pingd/proxy/perconn"
	"pingd/proxy/ratelimit"
	"pingd/proxy/rawconn"
	"pingd/proxy/router"
	"pingd/proxy/tlscert"
	"pingd/proxy/upstream"
)

// Proxy is the proxy role. Create it with New.
type Proxy struct {
	cfg        Config
	log        *slog.Logger
	ports      []port
	files      fileShares
	gate       *exchange.Gate
	http2      *exchange.Gate // see exchange.Config
	tcpShare   *exchange.Gate // leaves a tenth of gate to HTTP
	spares     *rawconn.Spares
	watcher    *liveness.Watcher    // nil: silent backends are not detected
	checks     chan struct{}        // see upstream.Config
	compressor *compress.Compressor // nil: no compression
	perConn    *perconn.Engine      // serves any client
	loops      *eventloop.Engine    // serve HTTP/1.x and pass other clients to front; nil: none

	began     chan struct{} // closed when Run serves
	accessLog *accessLog    // nil: none
	durations upstream.Histogram
	closed    sync.Once

	router   *router.Router
	services []*router.Service  // the default service first
	sources  []Source           // of services
	limit    *ratelimit.Limiter // nil: none
	secure   *secure            // nil: none
	tcps     []*tcp
	acme     *acme.Renewer // nil: none
	sync     *peers.Sync   // nil: this proxy decides alone

	directPorts []directPort

	mu        sync.Mutex
	overrides map[string]map[string]Override // by service and server, if there is no sync
	histories []*requestHistory
	history   *requestHistory // for workers other than event loops
}

// New validates cfg and binds the listeners. Nothing is served before Run. A Proxy that
// never runs must be closed.
func New(cfg Config) (*Proxy, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		closeAll(cfg.Listeners)
		return nil, err
	}
	ports, err := bind(&cfg)
	if err != nil {
		return nil, err
	}
	p := &Proxy{
		cfg: cfg, log: cfg.Logger.With("component", "proxy"), ports: ports, began: make(chan struct{}), overrides: map[string]map[string]Override{},
	}
	p.history = p.newHistory()
	if cfg.RateLimit != (Rate{}) {
		p.limit = ratelimit.NewLimiter(cfg.RateLimit, rand.Uint64(), limitEvery, 1)
	}
	if most := mostRequests(cfg.Memory); cfg.MaxConn > most {
		p.log.Info("maxconn reduced to the memory of the process", "maxconn", most, "configured", cfg.MaxConn, "memory", cfg.Memory)
		cfg.MaxConn = most
	}
	p.files = divideFiles(cfg.Files, cfg.MaxConn)
	if p.files.requests < cfg.MaxConn {
		level := slog.LevelInfo
		if p.files.requests < fewRequests {
			level = slog.LevelWarn
		}
		p.log.Log(context.Background(), level, "maxconn reduced to the limit of open files", "maxconn", p.files.requests, "configured", cfg.MaxConn,
			"hint", "ulimit -n 65536, or LimitNOFILE=65536 in its service unit")
	}
	p.gate, p.http2 = exchange.NewGate(p.files.requests), http2Gate(cfg.Memory)
	p.tcpShare = exchange.NewGate(max(len(cfg.TCP), p.files.requests*9/10))
	if cfg.Dial == nil {
		p.watcher = liveness.NewWatcher(cfg.LostTimeout)
	}
	p.spares, p.checks = rawconn.NewSpares(p.files.spares), make(chan struct{}, min(p.files.checks, 1<<16))
	router, err := p.makeServices()
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	if cfg.AccessLog != nil {
		p.accessLog = newAccessLog(cfg.AccessLog, cfg.AccessLogJSON, p.log)
	}
	ec, err := p.exchange(router)
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	p.perConn = perconn.New(ec)
	if eventloop.Supported && cfg.Loops > 0 {
		p.loops, err = eventloop.New(eventloop.Config{Exchange: ec, Loops: cfg.Loops, Spares: p.spares, Sets: p.sets(), Adopt: p.perConn.Adopt, Recorder: p.recorder}, p.looped()...)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("serve %s: %w", p.addrs(false), err), p.Close())
		}
		p.perConn.Offload(p.loops.Admit)
	}
	if err := p.complete(&ec); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// exchange returns the configuration of both engines.
func (p *Proxy) exchange(router exchange.Router) (ec exchange.Config, err error) {
	cfg := &p.cfg
	ec = exchange.Config{
		Router: router, NoRequestID: cfg.NoRequestID, Announced: cfg.Announced, Limits: cfg.Limits, Timeouts: cfg.Timeouts, Gate: p.gate, HTTP2: p.http2, Queue: cfg.Queue,
		Retry:  exchange.RetryPolicy{Connects: cfg.Retries, Replays: min(cfg.Retries, 1)},
		Budget: exchange.NewRetryBudget(cfg.RetryPercent, 100), Trusted: cfg.Trusted, Logger: p.log, Record: p.record,
	}
	if ec.Pages, err = p.router.Pages(cfg.Errors); err != nil {
		return ec, fmt.Errorf("pages for errors: %w", err)
	}
	if !cfg.NoVia {
		ec.Via = "pingd"
	}
	if cfg.Compress != nil {
		if p.compressor, err = compress.New(*cfg.Compress); err != nil {
			return ec, err
		}
		ec.Compress = p.compressor
	}
	return ec, nil
}

// complete creates the optional parts.
func (p *Proxy) complete(ec *exchange.Config) (err error) {
	cfg := &p.cfg
	if cfg.TLS != nil {
		if p.secure, err = p.newSecure(cfg.TLS); err != nil {
			return err
		}
	}
	for _, t := range cfg.TCP {
		if err := p.newTCP(t, ec); err != nil {
			return err
		}
	}
	for _, d := range cfg.Direct {
		if err := p.newDirectPort(d); err != nil {
			return err
		}
	}
	if cfg.ACME != nil {
		if p.acme, err = p.newRenewer(cfg.ACME); err != nil {
			return err
		}
	}
	if cfg.Store != nil {
		if err := p.newSync(); err != nil {
			return err
		}
	}
	if cfg.Metrics != nil {
		if err := cfg.Metrics.Register(collector{p}); err != nil {
			return fmt.Errorf("register proxy metrics: %w", err)
		}
	}
	return nil
}

// limitEvery is the interval at which proxies report busy clients to each other.
const limitEvery = 250 * time.Millisecond

// checksChanged publishes a change of this proxy's check results.
func (p *Proxy) checksChanged() {
	if p.sync != nil {
		p.sync.Publish()
	}
}

// newHistory returns the request history of a worker.
func (p *Proxy) newHistory() *requestHistory {
	g := newRequestHistory()
	p.mu.Lock()
	p.histories = append(p.histories, g)
	p.mu.Unlock()
	return g
}

// newSync creates the synchronization with other proxies.
func (p *Proxy) newSync() (err error) {
	cc := peers.Config{
		Name: p.cfg.Name, Store: p.cfg.Store, Sets: map[string]*upstream.Set{}, Limit: p.limit, Router: p.router, Every: limitEvery, Secrets: p.cfg.Secrets, Logger: p.log,
	}
	for _, s := range p.services {
		cc.Sets[s.Name] = s.Set
	}
	if p.secure != nil {
		cc.Tickets = func(k tlscert.TicketKeys) {
			p.secure.cfg.SetSessionTicketKeys(k.Secrets())
			p.secure.http3.SetSessionTicketKeys(k.Secrets())
		}
	}
	p.sync, err = peers.New(cc)
	return err
}

// Addrs returns the bound addresses of the listeners: "proxy" and "proxy-tls", for further ones
// with a space and their name or port, and "proxy-tcp NAME" with the name of a service. Unix sockets
// are not among them.
func (p *Proxy) Addrs() map[string]string {
	addrs := map[string]string{}
	seen := map[bool]bool{}
	for _, l := range p.ports {
		if l.On.Port != l.addr {
			addrs[l.name(!seen[l.secure])] = l.addr
			seen[l.secure] = true
		}
	}
	for _, t := range p.tcps {
		addrs["proxy-tcp "+t.name] = t.addr
	}
	return addrs
}

// Close closes the listeners of a Proxy that never ran.
func (p *Proxy) Close() error {
	var err error
	p.closed.Do(func() {
		for _, l := range p.ports {
			if !l.looped || p.loops == nil {
				err = errors.Join(err, l.Close())
			}
			if l.quic != nil {
				err = errors.Join(err, l.quic.close())
			}
		}
		for _, t := range p.tcps {
			err = errors.Join(err, t.ln.Close())
		}
		for _, d := range p.directPorts {
			err = errors.Join(err, d.Close())
		}
		if p.loops != nil {
			p.loops.Close() // closes the other listeners
		}
	})
	return err
}

// Began returns a channel that is closed when Run begins to serve.
func (p *Proxy) Began() <-chan struct{} { return p.began }

// Run serves until ctx ends, lets requests in flight finish within the grace time and
// returns nil. It returns an error if serving became impossible.
//
// It stops the listeners and idle clients first, then waits for requests in flight. Health
// checks and sources go on meanwhile, because requests may still need a server.
func (p *Proxy) Run(ctx context.Context) error {
	serving, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	behind, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()

	var wg sync.WaitGroup
	wg.Go(func() { p.watchServices(behind, fail) })
	if p.sync != nil {
		wg.Go(func() { p.sync.Run(behind) })
	}
	wg.Go(func() { p.router.Run(behind, p.log) })
	for _, d := range p.directPorts {
		wg.Go(func() { d.Run(behind) })
	}
	if p.acme != nil {
		wg.Go(func() { p.acme.Run(behind) })
	}
	if p.accessLog != nil {
		wg.Go(func() { p.accessLog.Run(behind) })
	}
	if p.cfg.Settle > 0 {
		settling, cancel := context.WithTimeout(serving, p.cfg.Settle)
		if !p.Settle(settling) && ctx.Err() == nil {
			p.log.Warn("starting before all backends were health-checked")
		}
		cancel()
	}
	close(p.began)
	p.log.Info("proxy serving", "addr", p.addrs(false))
	err := p.serve(serving)
	stop()
	wg.Wait()
	for _, s := range p.services {
		s.Set.Close()
	}
	if err == nil && ctx.Err() == nil {
		err = context.Cause(serving)
	}
	if err != nil {
		return fmt.Errorf("serve proxy: %w", err)
	}
	return nil
}

// serve runs the listeners until ctx ends and all clients are gone. If one fails, the
// others stop.
func (p *Proxy) serve(ctx context.Context) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var wg sync.WaitGroup
	if p.secure != nil {
		wg.Go(func() { p.secure.files.Run(ctx) })
	}
	for _, t := range p.tcps {
		wg.Go(func() {
			if err := t.serve(ctx); err != nil {
				fail(err)
			}
		})
	}
	err := p.serveHTTP(ctx)
	fail(nil)
	wg.Wait()
	if cause := context.Cause(ctx); err == nil && cause != context.Canceled {
		err = cause
	}
	return err
}
