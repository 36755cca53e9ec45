package admin

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Role is a part of the process whose state the listener reports. Its methods must be safe for
// concurrent use.
type Role interface {
	Status() any              // JSON-encodable, shown under the role's name
	Addrs() map[string]string // bound addresses by listener name
}

// Readier is a Role that is not always ready to serve.
type Readier interface {
	Ready() error // nil, or a short reason why it cannot serve now
}

// Config configures a Server.
type Config struct {
	Listener net.Listener // bound by the caller; closed by Run or Close
	Name     string       // this node's name
	Version  string       // shown in /status and in the metric pingd_build_info
	Secrets  []string     // any of these gives access; if empty, there is no authentication

	// TLS enables TLS if it is not nil. It must accept clients without a certificate, for health
	// checks.
	TLS *tls.Config
	// ClientCerts restricts clients without a certificate to /healthz and /readyz.
	ClientCerts bool
	// NodeCerts, together with ClientCerts, accepts only node certificates, not application certificates.
	NodeCerts bool

	// Hosts are the host names that requests may use, besides IP addresses, localhost and
	// Name.
	Hosts []string

	// RecordHistory keeps the status of every second of the last hour, for /status/past.
	RecordHistory bool
	// Actions allows requests under /api/ that change something. They always need a secret.
	Actions bool

	// Shared propagates logouts between the nodes of a cluster. It is nil for a single node.
	Shared Shared

	Registry *prometheus.Registry // served at /metrics; may be nil
	Logger   *slog.Logger         // may be nil
	Output   *Output              // served at /log; may be nil
}

// Limits of the listener. At maxConns, a new connection replaces the connection that has been idle
// or sending an incomplete request for longest (see limitedListener).
const (
	maxConns        = 256
	maxHeader       = 16 << 10 // bytes
	headerTimeout   = 5 * time.Second
	requestTimeout  = 10 * time.Second
	responseTimeout = 30 * time.Second // does not apply to the page, which may stream
	idleTimeout     = time.Minute
	drainTimeout    = time.Second
)

// Server serves the admin listener. Add the roles before calling Run.
type Server struct {
	cfg         Config
	started     time.Time
	auth        *authenticator
	history     *statusLog
	fullStatus  statusCache     // for /status
	briefStatus statusCache     // for /status?brief, which monitors request
	hosts       map[string]bool // the host names that requests may use

	mu       sync.Mutex
	roles    []namedRole
	page     http.Handler
	proxy    http.Handler
	program  http.Handler
	stopping bool
}

type namedRole struct {
	name string
	role Role
}

// New returns a server on cfg.Listener.
func New(cfg Config) (*Server, error) {
	if cfg.Listener == nil {
		return nil, errors.New("admin: no listener")
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Server{cfg: cfg, started: time.Now(), auth: newAuthenticator(cfg.Secrets), hosts: knownHosts(cfg)}
	s.auth.log = cfg.Logger
	// With a shared store, logouts on other nodes are unknown until sessions.follow has read them.
	s.auth.sessions = sessions{shared: cfg.Shared, log: cfg.Logger, unsynced: cfg.Shared != nil}
	if cfg.Registry != nil {
		if err := cfg.Registry.Register(s.auth.wrongSecrets); err != nil {
			return nil, fmt.Errorf("admin: %w", err)
		}
	}
	s.history = &statusLog{status: func() ([]byte, error) { return json.Marshal(s.recordedStatus()) }}
	return s, nil
}

// AddRole adds a role, whose status is reported under name.
func (s *Server) AddRole(name string, role Role) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.roles = append(s.roles, namedRole{name, role})
}

// MountPage serves the monitor page at /, subject to the same checks as the other paths.
func (s *Server) MountPage(page http.Handler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.page = page
}

// MountProxy serves the proxy's API under /proxy/.
func (s *Server) MountProxy(api http.Handler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.proxy = api
}

// MountProgram serves the API of "pingd run" under /program/.
func (s *Server) MountProgram(api http.Handler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.program = api
}

// MarkStopping makes /readyz report that the process is stopping.
func (s *Server) MarkStopping() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = true
}

// Addr returns the bound address.
func (s *Server) Addr() string { return s.cfg.Listener.Addr().String() }

// Close closes the listener of a server that was never run.
func (s *Server) Close() error { return s.cfg.Listener.Close() }

// Run serves until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	// The context of requests ends with ctx, so that streams do not delay the stop.
	srv := &http.Server{
		Handler:           s.Handler(),
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       requestTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeader,
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ConnContext:       withSlot,
		ErrorLog:          slog.NewLogLogger(s.cfg.Logger.Handler(), slog.LevelDebug),
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	serving, stopTasks := context.WithCancel(ctx)
	defer stopTasks()
	if s.cfg.RecordHistory {
		tasks.Go(func() { s.history.run(serving) })
	}
	if s.cfg.Shared != nil && len(s.cfg.Secrets) > 0 {
		tasks.Go(func() { s.auth.sessions.follow(serving) })
	}
	tasks.Go(func() {
		<-serving.Done()
		drainCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
		defer cancel()
		if srv.Shutdown(drainCtx) != nil {
			_ = srv.Close() // do not wait for slow clients
		}
	})
	ln := net.Listener(&limitedListener{Listener: s.cfg.Listener, max: maxConns})
	if s.cfg.TLS != nil {
		ln = tls.NewListener(ln, s.cfg.TLS) // must be outermost, so that http.Server recognizes TLS connections
	}
	err := srv.Serve(ln)
	if ctx.Err() != nil && errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serve admin on %s: %w", s.Addr(), err)
}
