package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"pingd/cmd/pingd/buildinfo"
	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node/admin"
	"pingd/cmd/pingd/node/certs"
	"pingd/cmd/pingd/node/dataowner"
	"pingd/kv/client"
	"pingd/kv/resp/session"
	"pingd/monitor/clusterstatus"
	"pingd/monitor/host"
	"pingd/proxy"
	"pingd/proxy/direct"
)

// surroundings are what a process has before it starts a role.
type surroundings struct {
	log      *slog.Logger
	logLevel *slog.LevelVar // of log
	stdout   io.Writer
	output   *admin.Output    // the last lines of log, and of the programs
	reopen   <-chan os.Signal // each means that log files have been renamed
}

// process holds what the roles are built from.
type process struct {
	surroundings
	o         config.Options
	metrics   *prometheus.Registry
	build     buildinfo.Info
	advertise string // host that others reach this node at
	listeners *listeners
	files     files
	memory    memoryLimits
	certs     *certs.Reloader // nil: no TLS
	store     *client.Client  // client of the cluster for the other roles; nil without --join and role store
	admin     *admin.Server   // nil when it is off

	accessFile *logFile // nil without a file
	program    *program // nil without pingd run
	proxy      *proxy.Proxy
	loopback   *direct.Loopback // the addresses for which this machine is a backend with direct return
	proxies    *proxyVersions   // of the whole cluster
	owners     backendOwners
	awaited    firstValues // what the proxy has yet to read from the store

	announced atomic.Pointer[clusterstatus.Announcement] // set when all roles are built
	succeeded chan struct{}                              // closed when another process has taken over the listeners
}

// addr returns the address of a listener as others reach it, empty when it is off.
func (p *process) addr(flag string) string {
	bound, ok := p.listeners.addrs[flag]
	if !ok {
		return ""
	}
	return p.reach(strings.TrimSuffix(flag, "-addr"), bound)
}

// serve starts the roles of o and blocks until all have stopped.
func serve(ctx context.Context, o config.Options, with surroundings) (err error) {
	log := with.log
	if o.DataSlots {
		var done func(error) error
		if o, done, err = useSlot(o, log); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, done(err)) }()
	}
	certificates, err := OpenCerts(o, log)
	if err != nil {
		return err
	}
	bound, err := listen(ctx, o, certificates, log)
	if err != nil {
		return err
	}
	defer bound.close()
	advertise := advertisedHost(ctx, o)
	o = keepName(o, log)
	p := &process{
		surroundings: with, o: o, build: buildinfo.Current(), metrics: prometheus.NewRegistry(), advertise: advertise,
		listeners: bound, certs: certificates, succeeded: make(chan struct{}), proxies: newProxyVersions(),
	}
	if err := p.registerMetrics(); err != nil {
		return err
	}
	if addrs := p.storeAddrs(); len(addrs) > 0 {
		p.store, err = client.New(client.Config{Addrs: addrs, Secrets: o.StoreLogins(), Dial: StoreDialer(certificates), Logger: log})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, p.store.Close()) }()
	}
	p.loopback = direct.NewLoopback(p.hasSuccessor)
	defer func() { err = errors.Join(err, p.loopback.Close()) }()
	if err := p.addBackendAddresses(o.DirectBackendAddresses()); err != nil {
		return err
	}
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	components, err := p.components(leave)
	if err != nil {
		return err
	}
	if o.Starts(config.Store) {
		defer func() { err = errors.Join(err, dataowner.KeepOwner(o.Data)) }()
	}
	err = runGroup(ctx, groupConfig{timeout: o.ShutdownTimeout, stopping: func() { p.stopping(context.Cause(ctx)) }, log: log}, components...)
	if err == nil {
		log.Info("pingd has stopped")
	}
	return err
}

// components returns everything that runs in this process, in the order in which it starts. leave is called
// when another process has taken over from this one.
func (p *process) components(leave func()) ([]component, error) {
	components, started, err := p.buildRoles()
	if err != nil {
		return nil, err
	}
	if p.listeners.offer != nil {
		components = append(components, component{name: "handover", run: func(ctx context.Context) error { return p.handOver(ctx, started, leave) }})
	}
	components = append(components, component{name: "signals", run: p.reopenOnSignal})
	announcement := p.announcement(started)
	p.announced.Store(&announcement)
	// The notifier starts first and stops last, so that systemd's watchdog is fed while the
	// others stop.
	notifier := newServiceNotifier(started, p.log)
	first := []component{{name: "supervisor", run: notifier.run}}
	if p.store != nil && (p.o.Starts(config.Counter) || p.program != nil) {
		first = append(first, component{name: "registry", run: p.followProxies})
	}
	if len(p.o.DirectBackend) > 0 {
		first = append(first, component{name: "direct-backend", run: p.keepBackendAddresses})
	}
	components = append(first, components...)
	components = append(components, component{name: "readiness", run: readinessLog{notifier.reasons, p.log}.run})
	if p.store != nil && !p.o.HasOnlyAppRights() {
		a := &announcer{store: p.store, announcement: announcement, log: p.log}
		components = append(components, component{name: "announcement", run: a.run})
		if p.o.Starts(config.Proxy) {
			components = append(components, component{name: "owners", run: p.followOwners})
		}
		components = append(components, component{name: "registries", run: p.declareRegistries})
	}
	p.logStart(&announcement)
	return components, nil
}

// logStart writes the first lines of the log.
func (p *process) logStart(a *clusterstatus.Announcement) {
	p.log.Info("pingd starts", "name", p.o.Name, "version", p.build.Short(), "roles", p.o.Started(), "addrs", a.Addrs, "admin", a.Admin)
	if pages := p.pages(); pages != "" {
		p.log.Info("open " + pages)
	}
	if p.o.AppsUseClusterSecret() {
		p.log.Info("applications log in by the cluster's secret, which gives all rights", "better", "--app-secret-file=FILE, see docs/security.md")
	}
}

// pages returns the addresses to open in a browser, in words.
func (p *process) pages() string {
	var pages []string
	if addr := p.addr("proxy-addr"); addr != "" && !strings.Contains(addr, "/") { // not a Unix socket
		pages = append(pages, "http://"+addr+"/ for the site")
	}
	if addr := p.addr("admin-addr"); addr != "" && p.o.Starts(config.Monitor) {
		scheme := "http://"
		if p.certs != nil && p.o.TLSCert != "" {
			scheme = "https://"
		}
		pages = append(pages, scheme+addr+"/ for the monitor")
	}
	return strings.Join(pages, ", ")
}

// announcement describes this process to the others once its roles are built.
func (p *process) announcement(started []role) clusterstatus.Announcement {
	a := clusterstatus.Announcement{
		Name: p.o.Name, Roles: p.o.Started(), Admin: p.addr("admin-addr"), Addrs: map[string]string{}, Container: host.OwnContainerID("/proc/self"),
		ServerOptions: p.o.Starts(config.Proxy),
	}
	for _, r := range started {
		for name, addr := range r.Addrs() {
			a.Addrs[name] = p.reach(name, addr)
		}
	}
	return a
}

// buildRoles builds the admin listener and every role, in the order of their start. If one
// of them fails, it closes the others.
func (p *process) buildRoles() (components []component, started []role, err error) {
	defer func() {
		if err != nil {
			for _, r := range started {
				err = errors.Join(err, r.Close())
			}
			if p.admin != nil {
				err = errors.Join(err, p.admin.Close())
			}
		}
	}()
	if ln := p.listeners.take("admin-addr"); ln != nil {
		p.admin, err = admin.New(p.adminConfig(ln))
		if err != nil {
			return nil, nil, err
		}
		components = append(components, component{name: "admin", run: p.runAdmin})
	}
	p.files, p.memory = divideOpenFiles(&p.o, p.log), limitMemory()
	for _, m := range roles {
		if !p.o.Starts(m.name) {
			continue
		}
		r, err := m.make(p)
		if err != nil {
			return nil, started, fmt.Errorf("%s: %w", m.name, err)
		}
		if r, ok := r.(*proxy.Proxy); ok {
			p.proxy = r
		}
		started = append(started, r)
		components = append(components, component{name: m.name, run: r.Run})
		if p.admin == nil {
			continue
		}
		p.admin.Add(m.name, r)
		if page, ok := r.(interface{ Handler() http.Handler }); ok {
			p.admin.Mount(page.Handler())
		}
		switch r := r.(type) {
		case *proxy.Proxy:
			p.admin.MountProxy(r.API())
		case *program:
			p.admin.MountProgram(r)
		}
	}
	return components, started, nil
}

// adminConfig translates the settings of the admin listener.
func (p *process) adminConfig(ln net.Listener) admin.Config {
	cfg := admin.Config{
		Listener: ln, Name: p.o.Name, Version: p.build.Short(), Secrets: p.o.OperatorPasswords(),
		Hosts:    p.adminHosts(),
		Registry: p.metrics, Logger: p.log, Output: p.output,
		Remember: p.store != nil, Actions: p.o.MonitorActions && p.o.Starts(config.Monitor),
	}
	if p.store != nil && !p.o.HasOnlyAppRights() {
		cfg.Shared = SharedState{p.store}
	}
	if p.certs != nil && p.o.TLSCert != "" {
		cfg.TLS, cfg.ClientCerts = p.certs.Server(adminClientAuth(p.o)), p.o.AuthClients() == config.AuthYes
		cfg.NodeCerts = p.o.TLSLimitClients
	}
	return cfg
}

// newServiceNotifier returns the notifier that reports the state of the roles to systemd.
func newServiceNotifier(started []role, log *slog.Logger) *serviceNotifier {
	return &serviceNotifier{
		reasons: func() (all []string) {
			for _, r := range started {
				if ready, ok := r.(admin.Readier); ok {
					if err := ready.Ready(); err != nil {
						all = append(all, err.Error())
					}
				}
			}
			return all
		},
		check: func() (err error) {
			for _, r := range started {
				r.Status()
				if r, ok := r.(interface{ Live() error }); ok {
					err = errors.Join(err, r.Live())
				}
			}
			return err
		},
		log: log,
	}
}

// passwords returns those of the Redis and Sentinel listeners.
func (p *process) passwords() session.Passwords {
	all := session.Passwords{Full: p.o.OperatorPasswords(), Apps: p.o.AppSecret.Lines()}
	if p.o.TLSLimitClients {
		all.Limited = certs.IsApplication
	}
	return all
}

// adminHosts returns the host names that the admin listener accepts, besides IP addresses
// and localhost.
func (p *process) adminHosts() []string {
	hosts := append([]string{p.o.Bind, p.advertise, p.o.Name}, p.o.AdminHost...)
	if p.o.TLSName != "" {
		hosts = append(hosts, p.o.TLSName)
	}
	return hosts
}

// stopping is called once when the stop begins. cause is nil if a component has failed.
func (p *process) stopping(cause error) {
	notifyStopping()
	if p.admin != nil {
		p.admin.Stopping()
	}
	if errors.Is(cause, errRestart) {
		p.keepSocketsForRestart()
	}
	p.listeners.endOffer()
}

// storeAddrs returns the Redis addresses of the cluster, that of this process first.
func (p *process) storeAddrs() []string {
	addrs := p.o.JoinAddrs()
	if bound, ok := p.listeners.addrs["redis-addr"]; ok {
		addrs = append([]string{LocalAddr(bound)}, addrs...)
	}
	return addrs
}

// registerMetrics registers the metrics of the process itself.
func (p *process) registerMetrics() error {
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "pingd_build_info", Help: "Version, commit and Go version of this binary; always 1.",
		ConstLabels: prometheus.Labels{"version": p.build.Version, "commit": p.build.Commit, "goversion": p.build.Go},
	})
	info.Set(1)
	p.metrics.MustRegister(info, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	if p.certs == nil {
		return nil
	}
	return p.certs.Register(p.metrics)
}
