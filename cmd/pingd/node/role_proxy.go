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

// newProxy returns the proxy.
func newProxy(p *process) (role, error) {
	access, err := p.accessLog()
	if err != nil {
		return nil, err
	}
	cfg, err := p.proxyConfig(access)
	if err != nil {
		return nil, err
	}
	r, err := proxy.New(cfg)
	if err != nil {
		return nil, err // not r: a nil *Proxy would be a role that is not nil
	}
	return r, nil
}

// accessLog opens the access log; nil when it is off.
func (p *process) accessLog() (io.Writer, error) {
	switch p.o.AccessLog {
	case config.Off:
		return nil, nil
	case "-":
		return p.stdout, nil
	}
	f, err := openLogFile(p.o.AccessLog)
	if err != nil {
		return nil, fmt.Errorf("--access-log=%s: %w\nhint: --access-log=-", p.o.AccessLog, err)
	}
	p.accessFile = f
	return f, nil // open for the life of the process
}

// proxyConfig translates the settings of role proxy.
func (p *process) proxyConfig(access io.Writer) (proxy.Config, error) {
	o := &p.o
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
		cfg.Name, cfg.Store = o.Name, awaitedState{SharedState{p.store}, &p.awaited}
	}
	if p.listeners.inherited != nil || p.listeners.restarted {
		// Until then the previous process serves, or the kernel queues the connections.
		cfg.Settle, cfg.AwaitsBackends = settleTimeout, p.awaited.incomplete
		if o.Run {
			cfg.Settle = max(cfg.Settle, o.AppStartTimeout)
		}
	}
	if c, on := o.Compression(); on {
		cfg.Compress = &c
	}
	if err := p.proxyParsed(&cfg); err != nil {
		return cfg, err
	}
	p.proxyTLS(&cfg)
	p.proxyRoutes(&cfg)
	return cfg, nil
}

// graceWithin shortens the proxy's grace time so that the proxy can close the remaining connections
// before the whole stop times out. Otherwise one idle WebSocket would make a stop fail.
func graceWithin(grace, shutdown time.Duration) time.Duration {
	return min(grace, shutdown-min(time.Second, shutdown/4))
}

// proxyParsed sets what is parsed, or read from files.
func (p *process) proxyParsed(cfg *proxy.Config) (err error) {
	if cfg.Secrets, err = sealSecrets(&p.o); err != nil {
		return err
	}
	if cfg.Balance, err = proxy.ParseBalance(p.o.Balance); err != nil {
		return err
	}
	if p.o.RateLimit != "" {
		if cfg.RateLimit, err = proxy.ParseRate(p.o.RateLimit); err != nil {
			return err
		}
	}
	cfg.Source, err = p.defaultSource()
	return err
}

// proxyRoutes adds the routes and the listeners of the TCP mode.
func (p *process) proxyRoutes(cfg *proxy.Config) {
	for _, s := range p.o.Routes() {
		r := proxy.Route{Pattern: s.Pattern, Rules: s.Rules, If: s.If, Guard: s.Guard, Errors: s.Errors, Files: s.Files}
		if !s.Default() {
			r.Service = p.service(&s)
		}
		cfg.Routes = append(cfg.Routes, r)
	}
	for _, l := range p.o.TCPListeners() {
		if l.Direct.IsValid() {
			cfg.Direct = append(cfg.Direct, p.directPort(&l))
			continue
		}
		addr := p.o.HostPort(l.Addr)
		key := config.Listener{Flag: "proxy-tcp", Addr: addr}.Key()
		cfg.TCP = append(cfg.TCP, proxy.TCP{Listener: p.listeners.take(key), Addr: addr, Service: p.service(&l.Spec), Names: l.ServerNames})
	}
}

// httpListeners returns the listeners for HTTP, with and without TLS.
func (p *process) httpListeners() (all []proxy.Listener) {
	for _, l := range p.o.HTTPListeners() {
		all = append(all, proxy.Listener{Listener: p.listeners.take(l.Key()), Packets: p.listeners.takePackets(l.Key()), TLS: l.TLS, Name: l.Name, Announced: l.ProxyProtocolFrom})
	}
	return all
}

// proxyTLS adds the settings of TLS and ACME.
func (p *process) proxyTLS(cfg *proxy.Config) {
	o := &p.o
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

// service returns the service of a route.
func (p *process) service(s *router.Spec) proxy.Service {
	service := proxy.Service{Name: s.Name, Balance: s.Balance, Cookie: s.Cookie, Source: proxy.Static(s.Servers)}
	if s.Prefix != "" {
		service.Source = p.registeredServers(s.Prefix)
	}
	return service
}

// defaultSource returns the servers for requests that match no route: those of --backend,
// and those registered in the store if there is one.
func (p *process) defaultSource() (proxy.Source, error) {
	var own []proxy.Backend
	for _, value := range p.o.Backend {
		b, err := proxy.ParseBackend("", value)
		if err != nil {
			return nil, err
		}
		own = append(own, b)
	}
	sources := []proxy.Source{proxy.Static(own)}
	if p.store != nil {
		sources = append(sources, p.registeredServers(p.o.Prefix))
	}
	return proxy.Merge(sources...), nil
}

// proxyLoops returns the number of event loops, and raises GOMAXPROCS by it. A loop keeps
// its thread while it works. With a thread for each loop besides those for goroutines, the
// kernel schedules both, and neither a Raft heartbeat nor a request waits for the other's
// time slice. A process that also runs a store or a counter has a loop for half of the
// processors, and the other half for these.
func (p *process) proxyLoops() int {
	n := p.o.ProxyLoops
	if _, on := p.o.Compression(); on {
		return -1 // compression would block all clients of a loop
	}
	processors := runtime.GOMAXPROCS(0)
	switch {
	case n < 0:
		return n
	case n == 0 && (p.o.Starts(config.Store) || p.o.Starts(config.Counter)):
		n = max(1, processors/2)
	case n == 0:
		n = processors
	}
	runtime.GOMAXPROCS(processors + n)
	return n
}

// noneIfZero converts a 0 that means none to -1, because 0 selects the default of a role.
func noneIfZero(n int) int {
	if n == 0 {
		return -1
	}
	return n
}

// foreverIfZero converts a 0 that means no limit.
func foreverIfZero(d time.Duration) time.Duration {
	if d == 0 {
		return exchange.Forever
	}
	return d
}

// registeredServers is the list of servers that are registered in the store.
type registeredServers struct {
	store  *client.Client
	prefix string
	files  []string // that registrations may name
	log    *slog.Logger

	hasOwn  bool   // this process registers a server under the prefix
	arrived func() // reports that the list is complete, see firstValues
}

func (p *process) registeredServers(prefix string) registeredServers {
	return registeredServers{
		store: p.store, prefix: prefix, files: p.o.ProxyRegisteredFiles, log: p.log, arrived: p.awaited.expectList(prefix),
		hasOwn: prefix == p.o.Prefix && (p.o.Starts(config.Counter) || p.program != nil),
	}
}

func (r registeredServers) Watch(ctx context.Context, fn func([]proxy.Backend)) error {
	return r.store.WatchServers(ctx, r.prefix, func(values map[string]string) {
		list := make([]proxy.Backend, 0, len(values))
		for key, value := range values {
			b, err := proxy.ParseRegistered(strings.TrimPrefix(key, r.prefix), value, r.files)
			if err != nil {
				// One mistyped key must not affect the other servers.
				r.log.Warn("ignored an invalid server registration", "key", key, "err", err)
				continue
			}
			list = append(list, b)
		}
		fn(list)
		if len(list) > 0 || !r.hasOwn {
			r.arrived()
		}
	})
}
