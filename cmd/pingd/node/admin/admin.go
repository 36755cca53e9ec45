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

// Role is a part of the process whose state the listener shows. Its methods must be safe for
// concurrent use.
type Role interface {
	Status() any              // JSON-encodable, shown under the role's name
	Addrs() map[string]string // listener's name -> bound address
}

// Readier is a Role that is not always ready to serve.
type Readier interface {
	Ready() error // nil, or a short reason why it cannot serve now
}

// Config of a Server.
type Config struct {
	Listener net.Listener // bound by the caller; closed by Run or Close
	Name     string       // this node's name
	Version  string       // shown in /status and in the metric pingd_build_info
	Secrets  []string     // any of them gives access; none: no authentication

	// TLS is the configuration of the server; nil: no TLS. It must accept clients without a
	// certificate, for health checks. With ClientCerts these get only /healthz and /readyz.
	TLS         *tls.Config
	ClientCerts bool
	NodeCerts   bool // with ClientCerts: only those of nodes, not of applications

	// Hosts are the host names that requests may use, besides IP addresses, localhost and
	// Name.
	Hosts []string

	// Remember records the status of each second for an hour, for /status/past.
	Remember bool
	// Actions allows requests that change something below /api/, with the secret. Without a
	// secret they are refused.
	Actions bool

	// Shared tells the other nodes which sessions of browsers were ended; nil: this is the only
	// one.
	Shared Shared

	Registry *prometheus.Registry // gathered by /metrics; nil: none
	Logger   *slog.Logger         // nil: silent
	Output   *Output              // served at /log; nil: not kept
}

// Limits of the listener.
const (
	maxConns       = 256
	maxHeader      = 16 << 10 // bytes
	headerTimeout  = 5 * time.Second
	requestTimeout = 10 * time.Second
	answerTimeout  = 30 * time.Second // for all responses but those of the page, which may stream
	idleTimeout    = time.Minute
	drainTimeout   = time.Second
)

// Server is the admin listener. Roles are added before Run.
type Server struct {
	cfg     Config
	started time.Time
	auth    *authenticator
	history *statusLog
	full    picture // of /status
	brief   picture // the same for monitors
	hosts   map[string]bool

	mu      sync.Mutex
	roles   []named
	page    http.Handler
	proxy   http.Handler
	program http.Handler
	closing bool
}

type named struct {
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
	s.auth.sessions = sessions{shared: cfg.Shared, log: cfg.Logger, unheard: cfg.Shared != nil}
	if cfg.Registry != nil {
		if err := cfg.Registry.Register(s.auth.wrong); err != nil {
			return nil, fmt.Errorf("admin: %w", err)
		}
	}
	s.history = &statusLog{status: func() ([]byte, error) { return json.Marshal(s.recordedStatus()) }}
	return s, nil
}

// Add shows role under name.
func (s *Server) Add(name string, role Role) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.roles = append(s.roles, named{name, role})
}

// Mount serves page at /, with the same checks as everything else.
func (s *Server) Mount(page http.Handler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.page = page
}

// MountProxy serves the API of the proxy below /proxy/.
func (s *Server) MountProxy(api http.Handler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.proxy = api
}

// MountProgram serves the API of the user's program below /program/.
func (s *Server) MountProgram(api http.Handler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.program = api
}

// Stopping makes /readyz report that the process stops.
func (s *Server) Stopping() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closing = true
}

// Addr returns the bound address.
func (s *Server) Addr() string { return s.cfg.Listener.Addr().String() }

// Close closes the listener of a server that is not run.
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
	stopped := make(chan struct{})
	defer func() { <-stopped }()
	serving, done := context.WithCancel(ctx)
	defer done()
	if s.cfg.Remember {
		remembering := make(chan struct{})
		defer func() { <-remembering }()
		go func() { // ends with serving; Run waits for remembering
			defer close(remembering)
			s.history.run(serving)
		}()
	}
	if s.cfg.Shared != nil && len(s.cfg.Secrets) > 0 {
		following := make(chan struct{})
		defer func() { <-following }()
		go func() { // ends with serving; Run waits for following
			defer close(following)
			s.auth.sessions.follow(serving)
		}()
	}
	go func() { // ends with serving; Run waits for stopped
		defer close(stopped)
		<-serving.Done()
		bound, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
		defer cancel()
		if srv.Shutdown(bound) != nil {
			_ = srv.Close() // a client reads slowly; it need not get all
		}
	}()
	ln := net.Listener(&limitedListener{Listener: s.cfg.Listener, max: maxConns})
	if s.cfg.TLS != nil {
		ln = tls.NewListener(ln, s.cfg.TLS) // outermost, because http.Server looks for TLS connections
	}
	err := srv.Serve(ln)
	if ctx.Err() != nil && errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serve admin on %s: %w", s.Addr(), err)
}
