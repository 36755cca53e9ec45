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

// processIO holds the logging and output facilities, which exist before any role is started.
type processIO struct {
	log      *slog.Logger
	logLevel *slog.LevelVar // the level of log
	stdout   io.Writer
	output   *admin.Output    // keeps the last lines of the log and of the user's programs
	reopen   <-chan os.Signal // signals that log files have been rotated
}

// process holds the settings and the shared resources from which the roles are built.
type process struct {
	processIO
	opts      config.Options
	metrics   *prometheus.Registry
	build     buildinfo.Info
	advertise string // the host at which other machines reach this node
	listeners *listeners
	files     fileBudget
	memory    memoryLimits
	certs     *certs.Reloader // nil without TLS
	store     *client.Client  // the roles' client of the cluster; nil without --join and without a store
	admin     *admin.Server   // nil if the admin listener is off

	accessFile     *logFile // nil unless the access log is a file
	program        *program // nil without pingd run
	proxy          *proxy.Proxy
	loopback       *direct.Loopback // the addresses for which this machine is a backend with direct return
	proxyVersions  *proxyVersions   // whether the cluster has a proxy of an older version
	owners         backendOwners    // the other pingd processes, which the proxy probes
	pendingWatches pendingWatches   // what the proxy has yet to read from the store

	announced atomic.Pointer[clusterstatus.Announcement] // set when all roles are built
	takenOver chan struct{}                              // closed when another process has taken over the listeners
}

// listenerAddr returns the address at which other machines reach the listener of a flag, or "" if
// the listener is off.
func (p *process) listenerAddr(flag string) string {
	bound, ok := p.listeners.addrs[flag]
	if !ok {
		return ""
	}
	return p.advertisedAddr(strings.TrimSuffix(flag, "-addr"), bound)
}

// runProcess starts the roles of o and blocks until all have stopped.
func runProcess(ctx context.Context, o config.Options, pio processIO) (err error) {
	log := pio.log
	// With --data-slots, several stores share one data directory, and each claims a subdirectory.
	if o.DataSlots {
		var done func(error) error
		o, done, err = useSlot(o, log)
		if err != nil {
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
	o = withStoredName(o, log)
	p := &process{
		processIO: pio, opts: o, build: buildinfo.Current(), metrics: prometheus.NewRegistry(), advertise: advertise,
		listeners: bound, certs: certificates, takenOver: make(chan struct{}), proxyVersions: newProxyVersions(),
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
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	components, err := p.buildComponents(stop)
	if err != nil {
		return err
	}
	if o.Starts(config.Store) {
		defer func() { err = errors.Join(err, dataowner.KeepOwner(o.Data)) }()
	}
	err = runGroup(ctx, groupConfig{timeout: o.ShutdownTimeout, stopping: func() { p.beginStop(context.Cause(ctx)) }, log: log}, components...)
	if err == nil {
		log.Info("pingd has stopped")
	}
	return err
}

// buildComponents returns the roles and background tasks of this process, in the order in which
// they start. stop is called when another process has taken over in a hot restart.
func (p *process) buildComponents(stop func()) ([]component, error) {
	components, started, err := p.buildRoles()
	if err != nil {
		return nil, err
	}
	if p.listeners.offer != nil {
		components = append(components, component{name: "handover", run: func(ctx context.Context) error { return p.runHotRestart(ctx, started, stop) }})
	}
	components = append(components, component{name: "signals", run: p.reopenOnSignal})
	announcement := p.announcement(started)
	p.announced.Store(&announcement)
	// The notifier starts first and stops last, so that systemd's watchdog is fed while the other
	// components stop.
	notifier := newServiceNotifier(started, p.log)
	first := []component{{name: "supervisor", run: notifier.run}}
	// Backends register in an older format while the cluster has an older proxy, so a process with
	// backends follows the announcements of the proxies.
	if p.store != nil && (p.opts.Starts(config.Counter) || p.program != nil) {
		first = append(first, component{name: "registry", run: p.followProxies})
	}
	if len(p.opts.DirectBackend) > 0 {
		first = append(first, component{name: "direct-backend", run: p.keepBackendAddresses})
	}
	components = append(first, components...)
	components = append(components, component{name: "readiness", run: readinessLog{notifier.reasons, p.log}.run})
	// Announcements are keys under /pingd/, which a process that has only the password of
	// applications may not use.
	if p.store != nil && !p.opts.HasOnlyAppRights() {
		a := &announcer{store: p.store, announcement: announcement, log: p.log}
		components = append(components, component{name: "announcement", run: a.run})
		if p.opts.Starts(config.Proxy) {
			// The proxy probes the processes that have registered its backends, to tell a frozen machine
			// from a slow application.
			components = append(components, component{name: "owners", run: p.followOwners})
		}
		// A store at its memory limit accepts registrations only under the prefixes that it knows.
		components = append(components, component{name: "registries", run: p.declareRegistries})
	}
	p.logStart(&announcement)
	return components, nil
}

// logStart writes the first lines of the log.
func (p *process) logStart(a *clusterstatus.Announcement) {
	p.log.Info("pingd starts", "name", p.opts.Name, "version", p.build.Short(), "roles", p.opts.StartedRoles(), "addrs", a.Addrs, "admin", a.Admin)
	if pages := p.describeURLs(); pages != "" {
		p.log.Info("open " + pages)
	}
	if url := p.etcdURL(); url != "" {
		p.log.Info("serving etcd's API", "url", url, "shared_with_redis", p.opts.EtcdSettings().Bridged)
	}
	if p.opts.AppsUseClusterSecret() {
		p.log.Info("applications log in with the cluster's secret, which gives all rights", "better", "--app-secret-file=FILE, see docs/security.md")
	}
}

// describeURLs returns a phrase with the URLs of the site and the monitor page, for the log.
func (p *process) describeURLs() string {
	var pages []string
	if addr := p.listenerAddr("proxy-addr"); addr != "" && !strings.Contains(addr, "/") { // not a Unix socket
		pages = append(pages, "http://"+addr+"/ for the site")
	}
	if addr := p.listenerAddr("admin-addr"); addr != "" && p.opts.Starts(config.Monitor) {
		scheme := "http://"
		if p.certs != nil && p.opts.TLSCert != "" {
			scheme = "https://"
		}
		pages = append(pages, scheme+addr+"/ for the monitor")
	}
	return strings.Join(pages, ", ")
}

// announcement describes this process to the rest of the cluster. The roles must have been built.
func (p *process) announcement(started []role) clusterstatus.Announcement {
	a := clusterstatus.Announcement{
		Name: p.opts.Name, Roles: p.opts.StartedRoles(), Admin: p.listenerAddr("admin-addr"), Addrs: map[string]string{}, Container: host.OwnContainerID("/proc/self"),
		ServerOptions: p.opts.Starts(config.Proxy),
	}
	for _, r := range started {
		for name, addr := range r.Addrs() {
			a.Addrs[name] = p.advertisedAddr(name, addr)
		}
	}
	return a
}

// buildRoles builds the admin server and every role, in start order. If building one fails, it
// closes those already built.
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
	p.files = divideOpenFiles(&p.opts, p.log)
	p.memory = limitMemory()
	for _, def := range roles {
		if !p.opts.Starts(def.name) {
			continue
		}
		r, err := def.make(p)
		if err != nil {
			return nil, started, fmt.Errorf("%s: %w", def.name, err)
		}
		if r, ok := r.(*proxy.Proxy); ok {
			p.proxy = r
		}
		started = append(started, r)
		components = append(components, component{name: def.name, run: r.Run})
		if p.admin == nil {
			continue
		}
		p.admin.AddRole(def.name, r)
		if page, ok := r.(interface{ Handler() http.Handler }); ok {
			p.admin.MountPage(page.Handler())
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

// adminConfig returns the configuration of the admin server.
func (p *process) adminConfig(ln net.Listener) admin.Config {
	cfg := admin.Config{
		Listener: ln, Name: p.opts.Name, Version: p.build.Short(), Secrets: p.opts.OperatorPasswords(),
		Hosts:    p.adminHosts(),
		Registry: p.metrics, Logger: p.log, Output: p.output,
		RecordHistory: p.store != nil, Actions: p.opts.MonitorActions && p.opts.Starts(config.Monitor),
	}
	if p.store != nil && !p.opts.HasOnlyAppRights() {
		cfg.Shared = SharedState{p.store}
	}
	if p.certs != nil && p.opts.TLSCert != "" {
		cfg.TLS = p.certs.ServerConfig(adminClientAuth(p.opts))
		cfg.ClientCerts = p.opts.AuthClients() == config.AuthYes
		cfg.NodeCerts = p.opts.TLSLimitClients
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
				// blocks if the role is deadlocked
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

// passwords returns the passwords that the Redis, Sentinel and etcd listeners accept.
func (p *process) passwords() session.Passwords {
	all := session.Passwords{Full: p.opts.OperatorPasswords(), Apps: p.opts.AppSecret.Lines()}
	if p.opts.TLSLimitClients {
		all.Limited = certs.IsApplication
	}
	return all
}

// adminHosts returns the host names that the admin listener accepts, besides IP addresses
// and localhost.
func (p *process) adminHosts() []string {
	hosts := append([]string{p.opts.Bind, p.advertise, p.opts.Name}, p.opts.AdminHost...)
	if p.opts.TLSName != "" {
		hosts = append(hosts, p.opts.TLSName)
	}
	return hosts
}

// beginStop is called once, before the first component is stopped. cause is nil if a component has
// failed.
func (p *process) beginStop(cause error) {
	notifyStopping()
	if p.admin != nil {
		p.admin.MarkStopping()
	}
	if errors.Is(cause, errRestart) {
		// Let systemd hold the proxy's sockets until the next process runs.
		p.keepSocketsForRestart()
	}
	p.listeners.closeSocketCopies()
}

// storeAddrs returns the Redis addresses of the cluster, starting with this process's own store.
func (p *process) storeAddrs() []string {
	addrs := p.opts.JoinAddrs()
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
