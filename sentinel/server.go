package sentinel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/resp/session"
	"pingd/kv/socket"
)

// DefaultAddr is Redis Sentinel's address on loopback.
const DefaultAddr = "127.0.0.1:26379"

// failoverTimeout limits SENTINEL FAILOVER.
const failoverTimeout = 5 * time.Second

// Config configures a Server. Zero fields take their defaults.
type Config struct {
	// Listener accepts connections. If it is nil, New listens on Addr.
	Listener net.Listener
	// Addr is host:port to listen on when Listener is nil (default DefaultAddr).
	Addr string
	// Cluster is the store to describe; required.
	Cluster Cluster
	// MasterName is the name by which clients ask for the cluster, as in Redis's "sentinel monitor
	// <master-name>". It must not contain spaces or commas. The default is "master".
	MasterName string
	// Passwords authenticate clients, like Redis's requirepass. An application password does not
	// permit commands that change the endpoint, the leader or other connections.
	Passwords session.Passwords
	// MaxClients limits concurrent connections, like Redis's maxclients (default 10000). Further
	// connections get an error.
	MaxClients int
	// WriteTimeout is how long a client may leave a reply unread before it is
	// disconnected (default 10 s).
	WriteTimeout time.Duration
	// Logger, if not nil, receives the events in the format of Redis Sentinel's log.
	Logger *slog.Logger
}

// Server is a Sentinel endpoint. It is safe for concurrent use.
type Server struct {
	cfg      Config
	log      *slog.Logger
	listener net.Listener
	hub      *hub
	// subcommands holds the subcommands of each command that has any.
	subcommands map[string]map[string]command
	session     *session.Server
	logLimit    session.LogLimiter
	clients     *session.Registry
	id          string    // used if the endpoint does not belong to a node
	started     time.Time // for uptime

	accepted        atomic.Uint64
	refused         atomic.Uint64
	commands        atomic.Uint64
	errors          atomic.Uint64 // error replies
	failoverRunning atomic.Bool   // SENTINEL FAILOVER is in progress

	// mu guards the fields below. It is held while events are published, so that every
	// subscriber gets them in the same order.
	mu       sync.Mutex
	state    state
	settings settings
	// unknownMasters holds the wrong master names that have been logged.
	unknownMasters map[string]bool
}

// New validates cfg and binds the listener. Call Run to serve clients, or Close to release the
// listener.
func New(cfg Config) (*Server, error) {
	if cfg.Addr == "" {
		cfg.Addr = DefaultAddr
	}
	if cfg.MasterName == "" {
		cfg.MasterName = "master"
	}
	if cfg.MaxClients <= 0 {
		cfg.MaxClients = 10000
	}
	if cfg.WriteTimeout <= 0 {
		cfg.WriteTimeout = 10 * time.Second
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Cluster == nil {
		return nil, errors.New("sentinel: no cluster given\nhint: --join=127.0.0.1:6379")
	}
	// Spaces separate the parts of an event, and commas the parts of INFO's master0 line.
	if strings.ContainsAny(cfg.MasterName, " \t\r\n,") {
		return nil, fmt.Errorf("sentinel: master name %q contains a space or a comma\nhint: --master-name=master", cfg.MasterName)
	}
	s := &Server{
		cfg: cfg, log: cfg.Logger.With("component", "sentinel"), listener: cfg.Listener, hub: newHub(),
		started: time.Now(), settings: defaultSettings(), clients: session.NewRegistry(), subcommands: subcommandTables(), unknownMasters: map[string]bool{},
	}
	s.session = session.NewServer(cfg.Passwords, s.log, "sentinel", nil)
	if s.listener == nil {
		var err error
		if s.listener, err = net.Listen("tcp", cfg.Addr); err != nil {
			return nil, fmt.Errorf("listen on %s: %w\nhint: --sentinel-addr=:0 takes any free port", cfg.Addr, err)
		}
	}
	s.listener = socket.Retry(s.listener, s.log)
	s.id = sentinelID(s.listener.Addr().String())
	return s, nil
}

// Addr returns the bound address.
func (s *Server) Addr() net.Addr { return s.listener.Addr() }

// Addrs returns the bound addresses by listener name: "sentinel".
func (s *Server) Addrs() map[string]string {
	return map[string]string{"sentinel": s.listener.Addr().String()}
}

// Close releases the listener of a Server that is never Run.
func (s *Server) Close() error { return s.listener.Close() }

// Run serves clients until ctx ends, then closes all connections and returns nil.
func (s *Server) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { s.watchCluster(ctx) })
	wg.Go(func() {
		<-ctx.Done()
		_ = s.listener.Close()
		s.clients.Close()
		s.clients.CutAll("server stops")
	})
	s.log.Info("sentinel endpoint started", "addr", s.listener.Addr().String(), "master", s.cfg.MasterName)
	err := s.accept(ctx, &wg)
	cancel()
	wg.Wait()
	return err
}

// accept serves connections until ctx ends or the listener is closed; only the latter is
// an error.
func (s *Server) accept(ctx context.Context, wg *sync.WaitGroup) error {
	for {
		conn, err := s.listener.Accept()
		switch {
		case ctx.Err() != nil:
			if err == nil {
				_ = conn.Close()
			}
			return nil
		case err != nil:
			return fmt.Errorf("accept on %s: %w", s.listener.Addr(), err)
		}
		s.accepted.Add(1)
		c := newClient(s, conn)
		// At the limit, a new client displaces a client that has not authenticated. Either kind of
		// rejection counts as refused.
		added, displaced := s.clients.Add(c.ID, c, int64(s.cfg.MaxClients), c.replaceable)
		if displaced {
			s.refused.Add(1)
		}
		if !added {
			s.refused.Add(1)
			wg.Go(c.rejectOverLimit)
			continue
		}
		wg.Go(func() {
			c.serve(ctx)
			s.clients.Remove(c.ID)
		})
	}
}

// watchCluster refreshes the state whenever the cluster changes. It also does so every second, to
// cover changes that have no notification, such as the time since the last contact with a node.
func (s *Server) watchCluster(ctx context.Context) {
	changes := s.cfg.Cluster.Changes(ctx)
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		s.refresh()
		select {
		case <-ctx.Done():
			return
		case _, ok := <-changes:
			if !ok {
				changes = nil // the ticker remains
			}
		case <-tick.C:
		}
	}
}

// refresh takes a new View of the cluster, publishes the resulting events, and returns the current
// state and settings. Commands call it too, so that a reply is never older than its request.
func (s *Server) refresh() (state, settings) {
	view := s.cfg.Cluster.View()
	s.mu.Lock()
	defer s.mu.Unlock()
	var events []Event
	s.state, events = nextState(s.state, view, time.Now(), s.cfg.MasterName)
	s.hub.publish(events)
	for _, e := range events {
		s.logEvent(e)
	}
	return s.state, s.settings
}

// logEvent logs an event in the words of Redis Sentinel, which operators search for.
func (s *Server) logEvent(e Event) {
	log := s.log.Info
	switch e.Channel {
	case "+sdown", "+odown", "+switch-master":
		log = s.log.Warn
	}
	log(e.Channel + " " + e.Text)
}

// publish publishes an event that does not come from a change of the cluster.
func (s *Server) publish(e Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hub.publish([]Event{e})
	s.logEvent(e)
}

// failover transfers leadership to another node. It returns errInProgress if another call is
// running.
func (s *Server) failover(ctx context.Context) error {
	if !s.failoverRunning.CompareAndSwap(false, true) {
		return errInProgress
	}
	defer s.failoverRunning.Store(false)
	ctx, cancel := context.WithTimeout(ctx, failoverTimeout)
	defer cancel()
	return s.cfg.Cluster.Failover(ctx)
}

var errInProgress = errors.New("INPROG Failover already in progress")
