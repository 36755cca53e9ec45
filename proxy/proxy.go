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
	cfg         Config
	log         *slog.Logger
	ports       []httpPort
	tcpPorts    []*tcpPort
	directPorts []directPort

	// Limits on resources.
	budget     fileBudget
	gate       *exchange.Gate  // limits client connections and requests to MaxConn
	http2Gate  *exchange.Gate  // limits HTTP/2, which needs more memory
	tcpGate    *exchange.Gate  // limits TCP clients, so that a tenth of gate is left for HTTP
	spares     *rawconn.Spares // limits idle backend connections
	checkSlots chan struct{}   // semaphore for concurrent health checks

	// The two HTTP engines.
	perConn *perconn.Engine
	loops   *eventloop.Engine // nil if event loops are unsupported or disabled

	router   *router.Router
	services []*router.Service // the default service is first
	sources  []Source          // sources[i] provides the backends of services[i]

	// Each of these is nil if its feature is off.
	watcher     *liveness.Watcher // detects backends that no longer respond at the TCP level
	compressor  *compress.Compressor
	accessLog   *accessLog
	rateLimiter *ratelimit.Limiter
	tls         *tlsState
	acme        *acme.Renewer
	peerSync    *peers.Sync // shares state with the other proxies through the store

	began     chan struct{} // closed when Run starts serving
	closeOnce sync.Once
	durations upstream.Histogram // of complete requests
	history   *requestHistory    // for perConn; each event loop has its own

	mu        sync.Mutex                     // protects the fields below
	overrides map[string]map[string]Override // by service and backend; used only if peerSync is nil
	histories []*requestHistory
}

// New validates cfg and binds the listeners. Nothing is served before Run. A Proxy that
// never runs must be closed.
func New(cfg Config) (*Proxy, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		closeListeners(cfg.Listeners)
		return nil, err
	}
	ports, err := bindPorts(&cfg)
	if err != nil {
		return nil, err
	}
	p := &Proxy{
		cfg: cfg, log: cfg.Logger.With("component", "proxy"), ports: ports, began: make(chan struct{}), overrides: map[string]map[string]Override{},
	}
	p.history = p.newHistory()
	if cfg.RateLimit != (Rate{}) {
		p.rateLimiter = ratelimit.NewLimiter(cfg.RateLimit, rand.Uint64(), rateReportInterval, 1 /* proxies */)
	}
	if limit := maxConnForMemory(cfg.Memory); cfg.MaxConn > limit {
		p.log.Info("maxconn reduced to fit the memory of the process", "maxconn", limit, "configured", cfg.MaxConn, "memory", cfg.Memory)
		cfg.MaxConn = limit
	}
	p.budget = divideFiles(cfg.Files, cfg.MaxConn)
	if p.budget.requests < cfg.MaxConn {
		level := slog.LevelInfo
		if p.budget.requests < lowMaxConn {
			level = slog.LevelWarn
		}
		p.log.Log(context.Background(), level, "maxconn reduced to fit the limit on open files", "maxconn", p.budget.requests, "configured", cfg.MaxConn,
			"hint", "ulimit -n 65536, or LimitNOFILE=65536 in its service unit")
	}
	p.gate = exchange.NewGate(p.budget.requests)
	p.http2Gate = newHTTP2Gate(cfg.Memory)
	p.tcpGate = exchange.NewGate(max(len(cfg.TCP), p.budget.requests*9/10))
	if cfg.Dial == nil {
		p.watcher = liveness.NewWatcher(cfg.LostTimeout)
	}
	p.spares = rawconn.NewSpares(p.budget.spares)
	p.checkSlots = make(chan struct{}, min(p.budget.checks, 1<<16))
	router, err := p.buildRouter()
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	if cfg.AccessLog != nil {
		p.accessLog = newAccessLog(cfg.AccessLog, cfg.AccessLogJSON, p.log)
	}
	exchangeCfg, err := p.exchangeConfig(router)
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	p.perConn = perconn.New(exchangeCfg)
	if eventloop.Supported && cfg.Loops > 0 {
		p.loops, err = eventloop.New(eventloop.Config{
			Exchange: exchangeCfg,
			Loops:    cfg.Loops,
			Spares:   p.spares,
			Sets:     p.sets(),
			Adopt:    p.perConn.Adopt, // takes the connections that a loop cannot serve
			Recorder: p.newLoopRecorder,
		}, p.eventLoopPorts()...)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("serve %s: %w", p.joinAddrs(false /* secure */), err), p.Close())
		}
		// The goroutine engine offers each TLS client to the event loops after its handshake.
		p.perConn.Offload(p.loops.Admit)
	}
	if err := p.initOptionalParts(&exchangeCfg); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// exchangeConfig returns the configuration that both engines share.
func (p *Proxy) exchangeConfig(router exchange.Router) (exchangeCfg exchange.Config, err error) {
	cfg := &p.cfg
	exchangeCfg = exchange.Config{
		Router: router, NoRequestID: cfg.NoRequestID, ProxyProtocolFrom: cfg.Announced, Limits: cfg.Limits, Timeouts: cfg.Timeouts, Gate: p.gate, HTTP2: p.http2Gate, Queue: cfg.Queue,
		Retry:  exchange.RetryPolicy{Connects: cfg.Retries, Replays: min(cfg.Retries, 1)},
		Budget: exchange.NewRetryBudget(cfg.RetryPercent, 100 /* floor: 10 per second, in a window of 10 s */), Trusted: cfg.Trusted, Logger: p.log, Record: p.record,
	}
	if exchangeCfg.Pages, err = p.router.LoadPages(cfg.Errors); err != nil {
		return exchangeCfg, fmt.Errorf("error pages: %w", err)
	}
	if !cfg.NoVia {
		exchangeCfg.Via = "pingd"
	}
	if cfg.Compress != nil {
		if p.compressor, err = compress.New(*cfg.Compress); err != nil {
			return exchangeCfg, err
		}
		exchangeCfg.Compress = p.compressor
	}
	return exchangeCfg, nil
}

// initOptionalParts sets up TLS, the TCP and direct ports, ACME, the exchange of state with other
// proxies, and the metrics, as far as they are configured.
func (p *Proxy) initOptionalParts(exchangeCfg *exchange.Config) (err error) {
	cfg := &p.cfg
	if cfg.TLS != nil {
		if p.tls, err = p.newTLSState(cfg.TLS); err != nil {
			return err
		}
	}
	for _, t := range cfg.TCP {
		if err := p.addTCPPort(t, exchangeCfg); err != nil {
			return err
		}
	}
	for _, d := range cfg.Direct {
		if err := p.addDirectPort(d); err != nil {
			return err
		}
	}
	if cfg.ACME != nil {
		if p.acme, err = p.newRenewer(cfg.ACME); err != nil {
			return err
		}
	}
	if cfg.Store != nil {
		if err := p.initSync(); err != nil {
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

// rateReportInterval is how often proxies report their busiest clients to each other, so that the
// rate limit applies across the cluster.
const rateReportInterval = 250 * time.Millisecond

// publishCheckResults tells the other proxies that this proxy's health check results have changed.
func (p *Proxy) publishCheckResults() {
	if p.peerSync != nil {
		p.peerSync.Publish()
	}
}

// newHistory returns a new request history and registers it for Explain.
func (p *Proxy) newHistory() *requestHistory {
	history := newRequestHistory()
	p.mu.Lock()
	p.histories = append(p.histories, history)
	p.mu.Unlock()
	return history
}

// initSync sets up the exchange of state with the other proxies.
func (p *Proxy) initSync() (err error) {
	cfg := peers.Config{
		Name: p.cfg.Name, Store: p.cfg.Store, Sets: map[string]*upstream.Set{}, Limit: p.rateLimiter, Router: p.router, ReportInterval: rateReportInterval, Secrets: p.cfg.Secrets, Logger: p.log,
	}
	for _, s := range p.services {
		cfg.Sets[s.Name] = s.Set
	}
	if p.tls != nil {
		cfg.OnTicketKeys = func(k tlscert.TicketKeys) {
			p.tls.cfg.SetSessionTicketKeys(k.Secrets())
			p.tls.http3.SetSessionTicketKeys(k.Secrets())
		}
	}
	p.peerSync, err = peers.New(cfg)
	return err
}

// Addrs returns the bound addresses of the listeners, except Unix sockets. The keys are "proxy" and
// "proxy-tls" for the first HTTP listener of each kind, "proxy NAME" and "proxy-tls NAME" with a
// listener's name or port for the others, and "proxy-tcp SERVICE" for TCP listeners.
func (p *Proxy) Addrs() map[string]string {
	addrs := map[string]string{}
	seenSecure := map[bool]bool{}
	for _, l := range p.ports {
		if l.On.Port != l.addr { // they are equal for a Unix socket
			first := !seenSecure[l.secure]
			addrs[l.addrsKey(first)] = l.addr
			seenSecure[l.secure] = true
		}
	}
	for _, t := range p.tcpPorts {
		addrs["proxy-tcp "+t.name] = t.addr
	}
	return addrs
}

// Close closes the listeners of a Proxy that never ran.
func (p *Proxy) Close() error {
	var err error
	p.closeOnce.Do(func() {
		for _, l := range p.ports {
			if !l.usesEventLoop || p.loops == nil {
				err = errors.Join(err, l.Close())
			}
			if l.quic != nil {
				err = errors.Join(err, l.quic.close())
			}
		}
		for _, t := range p.tcpPorts {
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

// Run serves until ctx is done, and then shuts down and returns nil. It returns an error if serving
// becomes impossible.
//
// The shutdown closes the listeners and idle connections first, and gives requests in flight the
// grace period to finish. Health checks and sources keep running until then, because those requests
// may still need a backend.
func (p *Proxy) Run(ctx context.Context) error {
	serving, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()

	var wg sync.WaitGroup
	wg.Go(func() { p.watchServices(background, fail) })
	if p.peerSync != nil {
		wg.Go(func() { p.peerSync.Run(background) })
	}
	wg.Go(func() { p.router.Run(background, p.log) })
	for _, d := range p.directPorts {
		wg.Go(func() { d.Run(background) })
	}
	if p.acme != nil {
		wg.Go(func() { p.acme.Run(background) })
	}
	if p.accessLog != nil {
		wg.Go(func() { p.accessLog.Run(background) })
	}
	if p.cfg.Settle > 0 {
		settling, cancel := context.WithTimeout(serving, p.cfg.Settle)
		if !p.Settle(settling) && ctx.Err() == nil {
			p.log.Warn("starting before all backends were health-checked")
		}
		cancel()
	}
	close(p.began)
	p.log.Info("proxy serving", "addr", p.joinAddrs(false /* secure */))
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

// serve runs the listeners until ctx is done and all clients have disconnected. If one listener
// fails, the others stop.
func (p *Proxy) serve(ctx context.Context) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var wg sync.WaitGroup
	if p.tls != nil {
		wg.Go(func() { p.tls.files.Run(ctx) })
	}
	for _, t := range p.tcpPorts {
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
