package server

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"pingd/kv/acl"
	"pingd/kv/blocking"
	"pingd/kv/engine"
	"pingd/kv/engine/keyspace"
	"pingd/kv/migrate"
	"pingd/kv/replica"
	"pingd/kv/resp"
	"pingd/kv/resp/session"
	"pingd/kv/server/pubsub"
	"pingd/kv/server/settings"
	"pingd/kv/server/tracking"
	"pingd/kv/socket"
	"pingd/kv/spec"
)

// Config configures a Server. Listener and Store are required.
type Config struct {
	Listener net.Listener // closed by Run and Close
	Store    Store

	Dir        string            // for the RDB files of SAVE and BGSAVE
	Advertised string            // address, host:port, at which others reach this server; for CONFIG GET
	LogLevel   *slog.LevelVar    // of Logger, for CONFIG SET loglevel; default: one without effect
	Passwords  session.Passwords // of the user default
	MaxClients int               // connections at the same time (Redis setting maxclients); default 10000
	// MostClients is the highest maxclients that CONFIG SET takes: the limit of open files
	// allows no more. Default: any number.
	MostClients int
	Memory      int64        // bytes that the process may use; default: enough for everything
	MaxMemory   engine.Limit // initial values of the maxmemory settings; zero: Redis's defaults
	RunID       string       // run_id in INFO, 40 hex digits; default random
	Name        string       // of the node, for INFO

	// FollowerWrites is the policy for writes while this node does not lead; default:
	// forward them to the leader.
	FollowerWrites WritePolicy

	// WriteTimeout is how long a client may leave a reply unread before it is
	// disconnected; default 30 s.
	WriteTimeout time.Duration
	// DrainTimeout is how long Run waits for running commands after the end of its context,
	// before it closes the connections; default 5 s.
	DrainTimeout time.Duration

	Logger  *slog.Logger          // default: discarded
	Metrics prometheus.Registerer // default: none

	loops        int              // for tests: number of event loops; 0: by the number of processors; negative: none
	settledAfter int              // for tests: see the constant; negative: 0
	dialSource   migrate.DialFunc // for tests: connects to the Redis that is copied; nil: TCP
}

// Server serves the Redis protocol for one store node. Create it with New.
type Server struct {
	cfg          Config
	log          *slog.Logger
	started      time.Time
	session      *session.Server
	table        commandTable
	settings     *settings.Table
	hub          *pubsub.Hub
	events       *pubsub.Events
	clients      *session.Registry
	last         socket.Limiter // see lastPlaces
	accounts     acl.Accounts
	usersRefresh shared
	aclLog       acl.Log
	tracking     *tracking.Table
	monitors     monitorClients
	slow         *slowLog
	latency      latencyMonitor
	pause        pause
	scripts      longScripts
	blocking     *blocking.Manager
	saves        *saves
	replicas     goodReplicas
	migrator     *migrate.Migrator
	replies      *replyMemory
	messages     messageMemory
	input        *inputMemory
	rates        rates
	stats        stats
	live         liveSettings
	loops        []*loop
	running      atomic.Int64 // clients whose commands the store runs
	logLimit     session.LogLimiter
}

// New validates cfg and connects the server to its store. Run starts it.
func New(cfg Config) (*Server, error) {
	if cfg.Listener == nil || cfg.Store == nil {
		return nil, errors.New("configure Redis server: a listener and a store are required")
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.LogLevel == nil {
		cfg.LogLevel = new(slog.LevelVar)
	}
	if cfg.RunID == "" {
		cfg.RunID = randomID()
	}
	if cfg.WriteTimeout <= 0 {
		cfg.WriteTimeout = 30 * time.Second
	}
	if cfg.DrainTimeout <= 0 {
		cfg.DrainTimeout = 5 * time.Second
	}
	if cfg.settledAfter == 0 {
		cfg.settledAfter = settledAfter
	}
	cfg.settledAfter = max(cfg.settledAfter, 0)
	s := &Server{
		cfg:     cfg,
		log:     cfg.Logger.With("component", "redis"),
		started: time.Now(),
		table:   newCommandTable(),
		hub:     pubsub.NewHub(),
		clients: session.NewRegistry(),
		slow:    newSlowLog(),
		replies: newReplyMemory(cfg.Memory),
		input:   newInputMemory(),
	}
	s.messages.limit = &s.replies.limit
	s.accounts.Secrets = configuredSecrets(cfg.Passwords)
	s.clients.KnownUser = func(name string) bool { return s.accounts.Get(name) != nil }
	s.cfg.Listener = socket.Retry(cfg.Listener, s.log)
	s.session = session.NewServer(cfg.Passwords, s.log, "standalone", s.role)
	s.tracking = tracking.NewTable(s.trackingClient)
	s.events = pubsub.NewEvents(s.hub)
	s.blocking = blocking.NewManager(cfg.Store, func(ctx context.Context) { s.pause.wait(ctx, true) })
	s.saves = newSaves()
	s.migrator = migrate.New(migrate.Config{Store: cfg.Store, Dir: cfg.Dir, Logger: s.log, Dial: cfg.dialSource})
	s.configure()
	if cfg.Metrics != nil {
		if err := cfg.Metrics.Register(collector{s}); err != nil {
			return nil, err
		}
	}
	cfg.Store.Engine().OnEvents(s.applied)
	cfg.Store.Engine().OnRestore(s.restored)
	cfg.Store.Engine().OnUsers(s.usersChanged)
	cfg.Store.Engine().OnSource(s.migrator.Changed)
	s.usersChanged()
	cfg.Store.Engine().OnMessages(s.published)
	cfg.Store.Engine().ObserveScripts(scriptObserver{s})
	cfg.Store.OnPublish(s.hub.Deliver)
	return s, nil
}

// applied handles the events of a log entry, on the goroutine that applies it.
func (s *Server) applied(events []engine.Event) {
	s.tracking.Changed(events)
	s.events.Add(events)
	s.blocking.KeysChanged(events)
	for i := range events {
		if !keyspace.IsOwn(events[i].Key) {
			s.saves.changes.Add(1)
		}
	}
}

// published delivers the messages of scripts. Every node runs the scripts, and so serves its
// own subscribers.
func (s *Server) published(messages []engine.Message) {
	for _, m := range messages {
		s.hub.Publish(m.Channel, m.Payload)
	}
}

// restored is called after a snapshot has replaced all data: the changed keys are unknown.
func (s *Server) restored() {
	s.tracking.Flush()
	s.blocking.Restored()
	s.hub.CutAll("keyspace events were lost: a snapshot replaced all data")
}

// trackingClient returns the connection that is the target of CLIENT TRACKING REDIRECT.
func (s *Server) trackingClient(id int64) (tracking.Client, bool) {
	c, ok := s.clients.Get(id).(*conn)
	return c, ok
}

// role returns the role of this node in the reply to HELLO.
func (s *Server) role() string {
	if s.cfg.Store.IsLeader() {
		return "master"
	}
	return "replica"
}

func randomID() string {
	var b [20]byte
	rand.Read(b[:]) //nolint:errcheck // never fails (crypto/rand)
	return hex.EncodeToString(b[:])
}

// limits returns the limits of what an authenticated client may send at once.
func (s *Server) limits() resp.Limits {
	return resp.Limits{
		MaxBulk: int(s.live.bulkLimit.Load()), MaxTotal: int(s.live.queryLimit.Load()),
		MaxLogged: replica.MaxCommand, Logged: s.logged,
	}
}

// logged reports whether the command goes through the log.
func (s *Server) logged(name []byte) bool {
	cmd := s.table.of(spec.Find([][]byte{name}))
	return cmd != nil && cmd.Writes()
}

// Addrs returns the bound address by the name "redis".
func (s *Server) Addrs() map[string]string {
	return map[string]string{"redis": s.cfg.Listener.Addr().String()}
}

// Close releases the listener of a Server that is never Run.
func (s *Server) Close() error { return s.cfg.Listener.Close() }

// Run serves clients until ctx ends. Then it closes the listener, waits at most DrainTimeout
// for running commands, closes all connections and returns nil. It returns an error if the
// listener fails. Run may be called once.
func (s *Server) Run(ctx context.Context) error {
	if s.cfg.Metrics != nil {
		defer s.cfg.Metrics.Unregister(collector{s}) // the process may start another server
	}
	runCtx, stopRun := context.WithCancel(ctx)
	defer stopRun()
	var g errgroup.Group
	// Running commands and events for subscribers continue during the drain.
	late, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	var conns sync.WaitGroup
	s.loops = newLoops(late, s, &conns)
	for _, l := range s.loops {
		g.Go(func() error { l.run(); return nil })
	}
	g.Go(func() error { s.events.Run(late); return nil })
	g.Go(func() error { s.blocking.Run(late); return nil })
	g.Go(func() error { s.followLeadership(runCtx); return nil })
	g.Go(func() error { s.sample(runCtx); return nil })
	g.Go(func() error { s.runSaves(runCtx); return nil })
	g.Go(func() error { s.migrator.Run(runCtx); return nil })
	g.Go(func() error {
		defer stopRun() // the listener has failed
		return s.accept(runCtx, late, &conns)
	})
	<-runCtx.Done()
	s.cfg.Listener.Close() //nolint:errcheck // ends accept, which reports errors
	s.drain(&conns, stop)
	for _, l := range s.loops {
		l.stop()
	}
	return g.Wait()
}

// drain closes all connections: idle ones at once, others after their current commands.
func (s *Server) drain(conns *sync.WaitGroup, stop context.CancelCauseFunc) {
	defer stop(errStopping)
	s.clients.Close()
	s.clients.EndAll()
	done := make(chan struct{})
	go func() { // ends with the connections, which are closed below at the latest
		conns.Wait()
		close(done)
	}()
	late := time.NewTimer(s.cfg.DrainTimeout)
	defer late.Stop()
	select {
	case <-done:
	case <-late.C:
		s.log.Warn("closing connections with running commands", "waited", s.cfg.DrainTimeout)
		stop(errStopping)
		s.clients.CutAll("server stops")
		<-done
	}
}
