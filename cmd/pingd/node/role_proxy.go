package node

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"runtime"
	"strings"
	"time"

	"pingd/cmd/pingd/config"
	"pingd/kv/client"
	"pingd/proxy"
	"pingd/proxy/exchange"
	"pingd/proxy/router"
)

// newProxy builds the proxy role.
func newProxy(p *process) (role, error) {
	access, err := p.openAccessLog()
	if err != nil {
		return nil, err
	}
	cfg, err := p.proxyConfig(access)
	if err != nil {
		return nil, err
	}
	r, err := proxy.New(cfg)
	if err != nil {
		return nil, err // a nil *Proxy would be a non-nil role
	}
	return r, nil
}

// openAccessLog opens the access log. It returns nil if the access log is off.
func (p *process) openAccessLog() (io.Writer, error) {
	switch p.opts.AccessLog {
	case config.Off:
		return nil, nil
	case "-":
		return p.stdout, nil
	}
	f, err := openLogFile(p.opts.AccessLog)
	if err != nil {
		return nil, fmt.Errorf("--access-log=%s: %w\nhint: --access-log=-", p.opts.AccessLog, err)
	}
	p.accessFile = f
	return f, nil // stays open until the process exits
}

// proxyConfig converts the settings to the proxy's configuration.
func (p *process) proxyConfig(access io.Writer) (proxy.Config, error) {
	o := &p.opts
	cfg := proxy.Config{
		Listeners:   p.httpListeners(),
		ServiceName: strings.Trim(o.Prefix, "/"),
		Cookie:      o.Sticky,
		SlowStart:   o.Slowstart,
		Trusted:     o.TrustedProxies(),
		Announced:   o.ProxyProtocolSources(),
		NoRequestID: !o.RequestID,
		NoVia:       !o.ProxyVia,
		Errors:      o.ErrorPages,

		ReadyWithoutServers: o.Starts(config.Store),

		Checks: proxy.Checks{
			Interval: o.CheckInterval, FastInterval: o.CheckFastInterval, DownInterval: o.CheckDownInterval,
			Timeout: o.CheckTimeout, Rise: o.CheckRise, Fall: o.CheckFall,
		},
		Timeouts: proxy.Timeouts{
			Connect: o.TimeoutConnect, Response: o.TimeoutResponse, Silence: foreverIfZero(o.TimeoutSilence), Body: o.TimeoutClient, Grace: graceWithin(o.ProxyGrace, o.ShutdownTimeout),
		},
		Queue:         o.TimeoutQueue,
		Hold:          o.TimeoutRestart,
		LostTimeout:   o.TimeoutLost,
		OwnerPort:     p.owners.port,
		MaxConn:       o.ProxyMaxconn,
		Files:         p.files.proxy,
		Memory:        p.memory.soft,
		Loops:         p.proxyLoops(),
		Retries:       noneIfZero(o.ProxyRetries),
		AccessLog:     access,
		AccessLogJSON: o.AccessLogFormat == "json",
		Logger:        p.log, Metrics: p.metrics,
	}
	if p.store != nil && !o.HasOnlyAppRights() {
		// The proxies share their state through the store. pendingWatches counts the watches that
		// have not delivered their initial values yet.
		cfg.Name = o.Name
		cfg.Store = trackedState{SharedState{p.store}, &p.pendingWatches}
	}
	if p.listeners.inherited != nil || p.listeners.restarted {
		// After a restart, the proxy delays serving until it knows its backends. Meanwhile the
		// previous process serves, or the kernel queues the connections.
		cfg.Settle, cfg.AwaitsBackends = settleTimeout, p.pendingWatches.incomplete
		if o.Run {
			cfg.Settle = max(cfg.Settle, o.AppStartTimeout)
		}
	}
	if c, on := o.Compression(); on {
		cfg.Compress = &c
	}
	if err := p.setParsedProxySettings(&cfg); err != nil {
		return cfg, err
	}
	p.setProxyTLS(&cfg)
	p.addProxyRoutes(&cfg)
	return cfg, nil
}

// graceWithin shortens the proxy's grace time so that the proxy can close the remaining connections
// before the complete stop times out. It leaves a second for that, or a quarter of a short shutdown
// timeout. Otherwise one idle WebSocket would make a stop fail.
func graceWithin(grace, shutdown time.Duration) time.Duration {
	return min(grace, shutdown-min(time.Second, shutdown/4))
}

// setParsedProxySettings sets the parts of cfg that must be parsed or read from files, and so may
// fail.
func (p *process) setParsedProxySettings(cfg *proxy.Config) (err error) {
	cfg.Secrets, err = sealSecrets(&p.opts)
	if err != nil {
		return err
	}
	cfg.Balance, err = proxy.ParseBalance(p.opts.Balance)
	if err != nil {
		return err
	}
	if p.opts.RateLimit != "" {
		cfg.RateLimit, err = proxy.ParseRate(p.opts.RateLimit)
		if err != nil {
			return err
		}
	}
	cfg.Source, err = p.defaultSource()
	return err
}

// addProxyRoutes adds the HTTP routes and the TCP listeners to cfg.
func (p *process) addProxyRoutes(cfg *proxy.Config) {
	for _, s := range p.opts.Routes() {
		r := proxy.Route{Pattern: s.Pattern, Rules: s.Rules, If: s.If, Guard: s.Guard, Errors: s.Errors, Files: s.Files}
		if !s.UsesDefaultService() {
			r.Service = p.service(&s)
		}
		cfg.Routes = append(cfg.Routes, r)
	}
	for _, l := range p.opts.TCPListeners() {
		if l.Direct.IsValid() {
			cfg.Direct = append(cfg.Direct, p.directPort(&l))
			continue
		}
		addr := p.opts.HostPort(l.Addr)
		key := config.Listener{Flag: "proxy-tcp", Addr: addr}.Key()
		cfg.TCP = append(cfg.TCP, proxy.TCP{Listener: p.listeners.take(key), Addr: addr, Service: p.service(&l.Spec), Names: l.ServerNames})
	}
}

// httpListeners takes the HTTP and HTTPS listeners for the proxy.
func (p *process) httpListeners() (all []proxy.Listener) {
	for _, l := range p.opts.HTTPListeners() {
		all = append(all, proxy.Listener{Listener: p.listeners.take(l.Key()), Packets: p.listeners.takePackets(l.Key()), TLS: l.TLS, Name: l.Name, Announced: l.ProxyProtocolFrom})
	}
	return all
}

// setProxyTLS sets the TLS and ACME parts of cfg.
func (p *process) setProxyTLS(cfg *proxy.Config) {
	o := &p.opts
	if o.ServesTLS() {
		cfg.TLS = &proxy.TLS{Certificates: o.ProxyCert}
		cfg.TLS.Advertised, _ = o.HTTP3()
		cfg.RedirectPort = o.RedirectHTTPS
	}
	if len(o.ProxyACME) > 0 {
		trustPublicRoots()
		cfg.ACME = &proxy.ACME{Names: o.ProxyACME, Directory: o.ProxyACMEDirectory, Email: o.ProxyACMEEmail, Binding: o.ProxyACMEEAB}
		if o.ProxyACMEChallenge != "any" {
			cfg.ACME.Challenge = o.ProxyACMEChallenge
		}
	}
}

// service returns the service of a route: its backends and how they are balanced.
func (p *process) service(s *router.Spec) proxy.Service {
	service := proxy.Service{Name: s.Name, Balance: s.Balance, Cookie: s.Cookie, Source: proxy.Static(s.Servers)}
	if s.Prefix != "" {
		service.Source = p.registeredBackends(s.Prefix)
	}
	return service
}

// defaultSource returns the backends for requests that match no route: the --backend values and, if
// there is a store, the backends registered under --prefix.
func (p *process) defaultSource() (proxy.Source, error) {
	var static []proxy.Backend
	for _, value := range p.opts.Backend {
		b, err := proxy.ParseBackend("", value)
		if err != nil {
			return nil, err
		}
		static = append(static, b)
	}
	sources := []proxy.Source{proxy.Static(static)}
	if p.store != nil {
		sources = append(sources, p.registeredBackends(p.opts.Prefix))
	}
	return proxy.Merge(sources...), nil
}

// proxyLoops returns the number of event loops, and raises GOMAXPROCS by that number. A negative
// number means no loops: each connection then has its own goroutine.
//
// A loop occupies its thread while it works. With a thread per loop in addition to the threads for
// goroutines, the kernel schedules both kinds of work, and neither a Raft heartbeat nor a request
// has to wait for the other's Go time slice. By default there is a loop per CPU, or half as many if
// the process also runs a store or a counter.
func (p *process) proxyLoops() int {
	n := p.opts.ProxyLoops
	if _, on := p.opts.Compression(); on {
		return -1 // compression would block all clients of a loop
	}
	cpus := runtime.GOMAXPROCS(0)
	switch {
	case n < 0:
		return n
	case n == 0 && (p.opts.Starts(config.Store) || p.opts.Starts(config.Counter)):
		n = max(1, cpus/2)
	case n == 0:
		n = cpus
	}
	runtime.GOMAXPROCS(cpus + n)
	return n
}

// noneIfZero converts a setting's 0, which means none, to -1, because in the proxy's configuration
// 0 selects the default.
func noneIfZero(n int) int {
	if n == 0 {
		return -1
	}
	return n
}

// foreverIfZero converts a setting's 0, which means no timeout, to the proxy's value for that.
func foreverIfZero(d time.Duration) time.Duration {
	if d == 0 {
		return exchange.Forever
	}
	return d
}

// registeredBackends is a proxy.Source of the backends that are registered under a prefix in the
// store.
type registeredBackends struct {
	store  *client.Client
	prefix string
	files  []string // the files that a registration may name
	log    *slog.Logger

	registersHere bool   // this process registers a backend under the prefix
	arrived       func() // reports that the initial list is complete; see pendingWatches
}

func (p *process) registeredBackends(prefix string) registeredBackends {
	return registeredBackends{
		store: p.store, prefix: prefix, files: p.opts.ProxyRegisteredFiles, log: p.log, arrived: p.pendingWatches.expectList(prefix),
		registersHere: prefix == p.opts.Prefix && (p.opts.Starts(config.Counter) || p.program != nil),
	}
}

func (r registeredBackends) Watch(ctx context.Context, fn func([]proxy.Backend)) error {
	return r.store.WatchServers(ctx, r.prefix, func(values map[string]string) {
		list := make([]proxy.Backend, 0, len(values))
		for key, value := range values {
			b, err := proxy.ParseRegistered(strings.TrimPrefix(key, r.prefix), value, r.files)
			if err != nil {
				// One mistyped key must not affect the other backends.
				r.log.Warn("ignored an invalid backend registration", "key", key, "err", err)
				continue
			}
			list = append(list, b)
		}
		fn(list)
		// If this process registers a backend, an empty list is not complete yet.
		if len(list) > 0 || !r.registersHere {
			r.arrived()
		}
	})
}
